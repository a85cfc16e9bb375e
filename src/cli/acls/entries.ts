/** Prints ACL entries, and warnings about them. */

import type { AclEntry, NewAclEntry } from '../../client/node.ts';
import { overlapWarning } from '../../core/cluster/metadata/acls.ts';
import { printable } from '../../core/platform/text/printable.ts';
import { PATTERN } from '../../core/protocol/access/access.ts';
import { note, table } from '../output.ts';

export const entryTable = (entries: readonly AclEntry[]): string =>
  table(['principal', 'permission', 'operation', 'resource', 'name', 'host'], entries.map(cells));

export const countOf = ({ length }: readonly unknown[]): string =>
  `${length} ${length === 1 ? 'entry' : 'entries'}`;

/** Warns if one claim of an entry's key pattern can reach the keys of another claim. */
export function warnOfOverlaps(entries: readonly NewAclEntry[], others: readonly AclEntry[]): void {
  const withKeys = (all: readonly NewAclEntry[]) =>
    all
      .filter(({ keys }) => keys)
      .map(({ principal, name = '', pattern, keys = '' }) => ({
        principal,
        resourceName: name,
        patternType: pattern === 'prefixed' ? PATTERN.prefixed : PATTERN.literal,
        keyPattern: keys,
      }));
  const patterns = withKeys(others);
  for (const warning of new Set(withKeys(entries).map((acl) => overlapWarning(acl, patterns))))
    if (warning) note(`warning: ${printable(warning)}`);
}

const cells = ({ principal, permission, operation, resource, name, pattern, host, keys }: AclEntry) => [
  principal,
  permission,
  operation,
  resource,
  (pattern === 'prefixed' ? `${name}...` : name) + (keys ? ` (keys ${keys})` : ''),
  host,
];
