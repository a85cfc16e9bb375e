/** Compares the roles of principals with the access that they really have. */

import type { AccessListing } from '../../client/admin/role-changes.ts';
import { entriesOf, type Grant, grantIn, identityOf, storedGrantOf } from '../../client/admin/roles.ts';
import type { AclEntry } from '../../client/node.ts';
import { WILDCARD } from '../../core/protocol/access/access.ts';
import { callPermissionsOf } from '../../core/protocol/access/roles.ts';
import { wildcardsOf } from '../../core/security/principal.ts';

export interface HeldRole extends Grant {
  readonly principal: string;
  readonly isSuperUser: boolean;
  /** The entries of the role that have been removed. */
  readonly missing: AclEntry[];
  readonly deniedBy: AclEntry[];
  /** The entries that allow the principal something, and belong to no role. */
  readonly extra: AclEntry[];
}

interface AccessReport {
  readonly held: HeldRole[];
  /** Like that of a role, but includes the principals that have none. */
  readonly extra: AclEntry[];
  readonly notes: string[];
}

type Needed = Pick<AclEntry, 'operation' | 'resource' | 'name'> & Partial<Pick<AclEntry, 'pattern'>>;

const covers = ({ pattern, name }: Needed, other: Needed): boolean =>
  pattern === 'prefixed' ? other.name.startsWith(name) : name === WILDCARD || name === other.name;

/** A client cannot use a resource that it may not describe. */
const denies = (entry: AclEntry, needed: Needed): boolean =>
  entry.resource === needed.resource &&
  ['all', 'describe', needed.operation].includes(entry.operation) &&
  (covers(entry, needed) || covers(needed, entry));

/** Returns the principals whose entries apply to this one. Only its token says which groups it has. */
function granteesOf(principal: string): string[] {
  const type = principal.slice(0, principal.indexOf(':')).replace(/^Group/, 'User');
  return [...new Set([principal, ...wildcardsOf({ type, name: '' })])];
}

/** `chosen` limits the report to what applies to one principal. */
export function accessReport({ entries, bypass }: AccessListing, chosen: string | undefined): AccessReport {
  const keyOf = (entry: AclEntry) => identityOf(entry) + entry.principal;
  const stored = new Set(entries.map(keyOf));
  const grants = entries.flatMap((entry) => {
    const grant = grantIn(entry);
    return grant ? { principal: entry.principal, grant, needs: entriesOf(entry.principal, grant) } : [];
  });
  const ofRoles = new Set(grants.flatMap(({ needs }) => needs.map(keyOf)));
  const others = new Map<string, AclEntry[]>();
  for (const entry of entries) {
    if (!others.has(entry.principal)) others.set(entry.principal, []);
    if (!ofRoles.has(keyOf(entry)) && !grantIn(entry)) others.get(entry.principal)?.push(entry);
  }
  const othersOf = (principals: readonly string[], permission: AclEntry['permission']) =>
    principals.flatMap((each) => others.get(each) ?? []).filter((entry) => entry.permission === permission);
  const superUsers = bypass?.superUsers.filter((each) => each === (chosen ?? each)) ?? [];
  const held = grants
    .filter(({ principal }) => principal === (chosen ?? principal))
    .map(({ principal, grant, needs }): HeldRole => {
      const needed = [...needs, ...callPermissionsOf(storedGrantOf(grant))];
      return {
        principal,
        ...grant,
        isSuperUser: superUsers.includes(principal),
        missing: needs.filter((entry) => !stored.has(keyOf(entry))),
        deniedBy: othersOf(granteesOf(principal), 'deny').filter((entry) =>
          needed.some((each) => denies(entry, each)),
        ),
        extra: othersOf(granteesOf(principal), 'allow'),
      };
    });
  const wildcards = chosen === undefined ? [] : granteesOf(chosen).slice(1);
  const notes = grants
    .filter(({ principal }) => wildcards.includes(principal))
    .map(
      ({ principal, grant }) =>
        `the role ${grant.role} of ${grant.name} applies too, because ${principal} has it`,
    );
  if (superUsers.length > 0) notes.push(`super users, who may do everything: ${superUsers.join(', ')}`);
  if (bypass?.allowEveryoneIfNoAclFound)
    notes.push('everybody may use the resources that no entry matches (security.allowEveryoneIfNoAclFound)');
  if (!bypass) notes.push('super users are not shown, because the node runs a build before 1.0.0');
  return {
    held,
    extra: othersOf(chosen === undefined ? [...others.keys()] : granteesOf(chosen), 'allow'),
    notes,
  };
}
