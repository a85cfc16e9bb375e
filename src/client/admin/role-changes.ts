/** Lists, grants and revokes roles, for the CLI and the console. */

import { createAcls, deleteAcls, entriesIn, filterOf } from '../../core/client/admin/acls.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import type { AclEntry } from '../../core/client/admin/types.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import { OPERATION, PATTERN, RESOURCE } from '../../core/protocol/access/access.ts';
import { callPermissionsOf } from '../../core/protocol/access/roles.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL, levelMessage } from '../../core/protocol/feature-levels.ts';
import { AlterRole } from '../../core/protocol/messages/alter-role.ts';
import { DescribeAcls, type DescribeAclsResponse } from '../../core/protocol/messages/describe-acls.ts';
import {
  entriesOf,
  type Grant,
  identityOf,
  type Revocation,
  recordOf,
  revocationOf,
  storedGrantOf,
} from './roles.ts';

export interface AccessListing {
  /** The ACL entries, and the markers of the roles. */
  readonly entries: AclEntry[];
  /** Nodes of earlier releases omit it. */
  readonly bypass: DescribeAclsResponse['bypass'];
}

export function listAccess(cluster: Cluster, wanted: Partial<AclEntry> = {}): Promise<AccessListing> {
  return new AdminCalls(cluster, {}).retry(async () => {
    const response = await cluster.sendHedged(DescribeAcls, { ...filterOf(wanted), withRoles: true });
    return { entries: entriesIn(response), bypass: response.bypass };
  });
}

export async function planRevocation(
  cluster: Cluster,
  principal: string,
  { role, name }: Grant,
): Promise<Revocation> {
  return revocationOf((await listAccess(cluster, { principal })).entries, role, name);
}

/**
 * Returns the entries that only an earlier grant of this role and name needs. They are removed with that grant, unless
 * `replaces` is false: then both grants are stored.
 */
export async function grantRole(
  cluster: Cluster,
  principal: string,
  grant: Grant,
  { replaces = true } = {},
): Promise<AclEntry[]> {
  const earlier = await planRevocation(cluster, principal, grant);
  const added = entriesOf(principal, grant);
  const wanted = new Set([recordOf(principal, grant), ...added].map(identityOf));
  const isOutdated = (entry: AclEntry) => !wanted.has(identityOf(entry));
  const removed = earlier.removed.filter(isOutdated);
  if (removed.length > 0 && !replaces)
    await new AdminCalls(cluster, {}).retry((attempt) =>
      createAcls(cluster, [recordOf(principal, grant), ...added], attempt),
    );
  else
    await alter(cluster, principal, grant, { removed, records: earlier.records.filter(isOutdated) }, added);
  return removed;
}

export async function revokeRole(cluster: Cluster, principal: string, grant: Grant): Promise<Revocation> {
  const revocation = await planRevocation(cluster, principal, grant);
  if (revocation.records.length > 0) await alter(cluster, principal, grant, revocation, undefined);
  return revocation;
}

const encoded = ({ resource, name, pattern, operation, keys = '' }: AclEntry) => ({
  resourceType: RESOURCE[resource],
  resourceName: name,
  patternType: PATTERN[pattern],
  operation: OPERATION[operation],
  keyPattern: keys,
});

/** `added` is undefined for a revocation. */
async function alter(
  cluster: Cluster,
  principal: string,
  grant: Grant,
  { removed, records }: Pick<Revocation, 'removed' | 'records'>,
  added: readonly AclEntry[] | undefined,
): Promise<void> {
  const calls = new AdminCalls(cluster, {});
  const stored = storedGrantOf(grant);
  const request = {
    ...stored,
    principal,
    options: added ? stored.options : null,
    added: added?.map(encoded) ?? [],
    removed: removed.map(encoded),
  };
  try {
    await calls.retry((attempt) => cluster.sendAny(AlterRole, request, attempt));
  } catch (error) {
    if (!(error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION')) throw error;
    if (added && callPermissionsOf(stored).length > 0)
      throw new KafkaError(error.code, levelMessage(FEATURE_LEVEL.roles, `the role ${grant.role} requires`));
    // An older cluster needs several requests. Markers come first and go last, so an interrupted change can be repeated.
    if (added)
      await calls.retry((attempt) => createAcls(cluster, [recordOf(principal, grant), ...added], attempt));
    // Without `keys`, a filter would also match the entries with a key pattern.
    for (const entry of [...removed, ...records])
      await calls.retry((attempt) => deleteAcls(cluster, { keys: '', ...entry }, attempt));
  }
}
