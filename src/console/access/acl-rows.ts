/** Groups ACL entries by principal and resource, and searches them. */

import type { AclEntry } from '../../client/index.ts';
import { displayQueueName } from '../../queues/client/bullmq/bullmq-names.ts';
import { mappedQueueOf } from '../queues/names.ts';

/** The entries that differ only in their operation. */
export interface AclRow {
  readonly key: string;
  readonly principal: string;
  /** A `role` is the record that `odradek acls grant` keeps of a role. It allows and denies nothing. */
  readonly type: AclEntry['permission'] | 'role';
  readonly resource: string;
  readonly host: string;
  readonly entries: readonly AclEntry[];
}

const ROLE_RECORD = '__odradek.role:';

export const appliesTo = ({ resource, pattern, name }: AclEntry, topic: string): boolean =>
  resource === 'topic' && (pattern === 'prefixed' ? topic.startsWith(name) : name === topic || name === '*');

export const principalName = (principal: string): string =>
  principal === 'User:*' ? 'all users' : principal.replace(/^User:/, '');

export const operationsOf = ({ type, entries }: AclRow): string =>
  type === 'role'
    ? '–'
    : entries
        .map(({ operation }) => operation)
        .sort()
        .join(', ');

export function aclRows(entries: readonly AclEntry[]): AclRow[] {
  const groups = groupBy(entries, ({ principal, permission, resource, name, pattern, keys, host }) =>
    JSON.stringify([principal, permission, resource, name, pattern, keys, host]),
  );
  return Array.from(groups, ([key, entries]) => {
    const { principal, permission, host } = entries[0];
    const role = roleOf(entries[0]);
    return {
      key,
      principal,
      type: role ? 'role' : permission,
      resource: role ?? resourceOf(entries[0]),
      host,
      entries,
    };
  });
}

/** Returns the rows that contain all the words, in any of their columns. */
export function searchRows(rows: readonly AclRow[], words: string): AclRow[] {
  const wanted = words.toLowerCase().split(/\s+/);
  return rows.filter((row) => {
    const { principal, type, resource, host } = row;
    const text = [principal, principalName(principal), type, resource, operationsOf(row), host]
      .join(' ')
      .toLowerCase();
    return wanted.every((word) => text.includes(word));
  });
}

export const byPrincipal = (rows: readonly AclRow[]): Map<string, AclRow[]> =>
  groupBy(rows, ({ principal }) => principal);

function roleOf({ permission, operation, resource, name }: AclEntry): string | undefined {
  const isRecord = permission === 'deny' && operation === 'describe' && resource === 'transactionalId';
  if (!isRecord || !name.startsWith(ROLE_RECORD)) return undefined;
  return Array.from(
    new URLSearchParams(name.slice(ROLE_RECORD.length)),
    ([field, value]) => `${field} ${displayQueueName(value)}`,
  ).join(', ');
}

function resourceOf({ resource, name, pattern, keys }: AclEntry): string {
  if (resource === 'cluster') return 'cluster';
  // The stored name stays visible, because a group could also be called `{mail}`.
  const queue = mappedQueueOf(name);
  return `${resource} ${name}${pattern === 'prefixed' ? '*' : ''}${queue ? ` (queue ${queue})` : ''}${keys ? `, keys ${keys}` : ''}`;
}

export function groupBy<T>(items: readonly T[], keyOf: (item: T) => string): Map<string, [T, ...T[]]> {
  const groups = new Map<string, [T, ...T[]]>();
  for (const item of items) {
    const group = groups.get(keyOf(item));
    if (group) group.push(item);
    else groups.set(keyOf(item), [item]);
  }
  return groups;
}
