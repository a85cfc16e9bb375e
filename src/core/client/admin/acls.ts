/** Lists, creates and deletes ACL entries, converting between names and protocol codes. */

import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../protocol/access/access.ts';
import { CreateAcls } from '../../protocol/messages/create-acls.ts';
import { DeleteAcls } from '../../protocol/messages/delete-acls.ts';
import { DescribeAcls, type DescribeAclsResponse } from '../../protocol/messages/describe-acls.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { ClientError } from '../errors.ts';
import { check, only } from './retry.ts';
import type { AclEntry, NewAclEntry } from './types.ts';

type Numbers = Readonly<Record<string, number>>;

/** Returns the protocol code for a name. @throws ClientError if the name is unknown */
function numberOf(numbers: Numbers, word: string): number {
  const number = Object.hasOwn(numbers, word) ? numbers[word] : undefined;
  if (number !== undefined) return number;
  const known = Object.keys(numbers).join(', ');
  throw new ClientError(
    'INVALID_CONFIG',
    `admin: invalid ACL entry: ${JSON.stringify(word)} is not one of ${known}`,
  );
}

const wordOf = (numbers: Numbers, number: number): string =>
  Object.entries(numbers).find(([, each]) => each === number)?.[0] ?? String(number);

interface Listed {
  readonly resourceType: number;
  readonly resourceName: string;
  readonly patternType: number;
  readonly principal: string;
  readonly host: string;
  readonly operation: number;
  readonly permissionType: number;
  readonly keyPattern?: string | undefined;
}

const entryOf = (acl: Listed): AclEntry =>
  ({
    permission: wordOf(PERMISSION, acl.permissionType),
    principal: acl.principal,
    operation: wordOf(OPERATION, acl.operation),
    resource: wordOf(RESOURCE, acl.resourceType),
    name: acl.resourceName,
    pattern: wordOf(PATTERN, acl.patternType),
    host: acl.host,
    ...(acl.keyPattern && { keys: acl.keyPattern }),
  }) as AclEntry;

export function filterOf(wanted: Partial<AclEntry>) {
  const { permission = 'any', operation = 'any', resource = 'any', pattern = 'any' } = wanted;
  return {
    resourceTypeFilter: numberOf(RESOURCE, resource),
    resourceNameFilter: wanted.name ?? null,
    patternTypeFilter: numberOf(PATTERN, pattern),
    principalFilter: wanted.principal ?? null,
    keyPatternFilter: wanted.keys ?? null,
    hostFilter: wanted.host ?? null,
    operation: numberOf(OPERATION, operation),
    permissionType: numberOf(PERMISSION, permission),
  };
}

export async function listAcls(cluster: Cluster, wanted: Partial<AclEntry>): Promise<AclEntry[]> {
  const response = await cluster.sendHedged(DescribeAcls, filterOf(wanted));
  return entriesIn(response);
}

export function entriesIn(response: DescribeAclsResponse): AclEntry[] {
  check(response);
  return response.resources.flatMap(({ acls, ...resource }) =>
    acls.map((acl) => entryOf({ ...resource, ...acl })),
  );
}

/** An empty or misspelled pattern would allow all keys, so both are rejected. */
function keyPatternOf(entry: NewAclEntry): string {
  const isMisspelled = Object.keys(entry).some(
    (name) => name !== 'keys' && /^key(Prefix|Pattern)/.test(name),
  );
  if (isMisspelled || (entry.keys !== undefined && !entry.keys))
    throw new ClientError(
      'INVALID_CONFIG',
      'admin: to restrict an ACL entry, set keys to a pattern such as {sub}',
    );
  return entry.keys ?? '';
}

export async function createAcls(
  cluster: Cluster,
  entries: readonly NewAclEntry[],
  attempt: Attempt,
): Promise<void> {
  const creations = entries.map(({ pattern = 'literal', host = '*', ...entry }) => ({
    resourceType: numberOf(RESOURCE, entry.resource),
    resourceName: entry.name,
    resourcePatternType: numberOf(PATTERN, pattern),
    principal: entry.principal,
    host,
    operation: numberOf(OPERATION, entry.operation),
    permissionType: numberOf(PERMISSION, entry.permission),
    keyPattern: keyPatternOf(entry),
  }));
  const { results } = await cluster.sendAny(CreateAcls, { creations }, attempt);
  for (const result of results) check(result);
}

export async function deleteAcls(
  cluster: Cluster,
  wanted: Partial<AclEntry>,
  attempt: Attempt,
): Promise<AclEntry[]> {
  const { filterResults } = await cluster.sendAny(DeleteAcls, { filters: [filterOf(wanted)] }, attempt);
  const result = only(filterResults);
  check(result);
  return result.matchingAcls.map(entryOf);
}
