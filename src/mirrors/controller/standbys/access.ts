/**
 * Makes a standby follow the users, ACLs and quotas of its source, without locking out those who run it: the mirror,
 * the super users, and the principals to which the standby's own ACLs give ALTER on the cluster.
 */

import { removeEntries } from '../../../core/cluster/controller/access/acls.ts';
import { alterQuotas } from '../../../core/cluster/controller/access/client-quotas.ts';
import { checkCredential, credentialRecord } from '../../../core/cluster/controller/access/scram-users.ts';
import type { Draft } from '../../../core/cluster/controller/draft.ts';
import { type AclImage, aclProblem, isWildcard } from '../../../core/cluster/metadata/acls.ts';
import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import type { RecordOf } from '../../../core/cluster/metadata/records.ts';
import {
  additionOf,
  entryAt,
  isFeeder,
  removalsOf,
  roleIn,
  rolesIn,
} from '../../../core/cluster/metadata/roles.ts';
import { aclKey } from '../../../core/cluster/metadata/sections/acls.ts';
import { quotaEntityKey } from '../../../core/cluster/metadata/sections/client-quotas.ts';
import { markerOf } from '../../../core/cluster/metadata/sections/roles.ts';
import { credentialKey } from '../../../core/cluster/metadata/sections/scram-credentials.ts';
import { OPERATION, PERMISSION, RESOURCE } from '../../../core/protocol/access/access.ts';
import { isEqual } from '../../../core/protocol/access/scram.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { ACL_PREFIX } from '../../metadata/followed-items.ts';
import type { StandbyCutImage } from '../../metadata/sections/standby-cuts.ts';

/** What the source has done to a user or an ACL. */
export interface AccessChange {
  readonly isRemoved: boolean;
  /** True if the standby had it before it followed the source. */
  readonly isOwn: boolean;
  isKept(principal: string): boolean;
}

const ADMINISTERING: readonly number[] = [OPERATION.all, OPERATION.alter];

export const isAdministrator = ({ resourceType, permissionType, operation }: AclImage): boolean =>
  resourceType === RESOURCE.cluster &&
  permissionType === PERMISSION.allow &&
  ADMINISTERING.includes(operation);

export const feedersOf = ({ roles }: Pick<MetadataImage, 'roles'>): string[] =>
  [...roles.values()].filter(isFeeder).map(({ principal }) => principal);

/** Revokes the role that feeds a mirror. Its holder could otherwise go on writing the users of a primary. */
export function dismissFeeders(draft: Draft, mirror: string): void {
  removeEntries(
    draft,
    rolesIn(draft.image)
      .filter((role) => isFeeder(role) && role.name === mirror)
      .map(markerOf),
  );
}

/** Returns the principals that must keep their access to the standby. */
export function keptPrincipalsOf(
  { acls, roles }: MetadataImage,
  { keptPrincipals, items }: StandbyCutImage,
): Set<string> {
  const kept = new Set([...keptPrincipals, ...feedersOf({ roles })]);
  for (const [key, acl] of acls)
    if (isAdministrator(acl) && items.get(ACL_PREFIX + key)?.isOwn !== false) kept.add(acl.principal);
  return kept;
}

const lockout = (what: string, principal: string) =>
  new KafkaError(
    'POLICY_VIOLATION',
    `${what}: it could lock ${principal} out of the standby; if you want it, make the change there`,
  );

/** @throws KafkaError */
export function followUser(
  draft: Draft,
  credential: RecordOf<'ScramCredential'>,
  { isRemoved, isOwn, isKept }: AccessChange,
): void {
  const { user, mechanism } = credential;
  const stored = draft.image.scramCredentials.get(credentialKey(credential));
  if (stored && isOwn && isKept(`User:${user}`)) {
    if (isRemoved) throw lockout(`the removal of the user ${user}`, `User:${user}`);
    return;
  }
  const record = credentialRecord(draft.base, credential);
  const isSame =
    stored &&
    isEqual(stored.storedKey, record.storedKey) &&
    stored.previous?.passwordId === record.previous?.passwordId;
  if (isRemoved ? !stored : isSame) return;
  checkCredential(credential);
  draft.push(isRemoved ? { type: 'RemoveScramCredential', user, mechanism } : record);
  draft.note({ user, isRemoved }, 'Followed a change to a user of the source');
}

/** @throws KafkaError */
export function followAcl(
  draft: Draft,
  { type, ...acl }: RecordOf<'AccessControlEntry'>,
  { isRemoved, isOwn, isKept }: AccessChange,
): void {
  if ((entryAt(draft.image, aclKey(acl)) !== undefined) !== isRemoved || isFeeder(roleIn(acl))) return;
  const { principal, resourceType, resourceName, permissionType, operation } = acl;
  const problem = aclProblem(acl);
  if (problem) throw new KafkaError('INVALID_REQUEST', `an ACL of ${principal}: ${problem}`);
  const isAllow = permissionType === PERMISSION.allow;
  const isOnCluster = resourceType === RESOURCE.cluster;
  // A mirror and a promotion use only the cluster and the topics of the target.
  if (isOnCluster || resourceType === RESOURCE.topic) {
    if (isAllow && isRemoved && isOwn && isKept(principal))
      throw lockout(`the removal of an ACL on ${resourceName}`, principal);
    // Only a token says who is in a group, so any group may include an operator.
    const coversOthers = isWildcard(principal) || principal.startsWith('Group@');
    const stopsOperators =
      (coversOthers && isOnCluster && [...ADMINISTERING, OPERATION.describe].includes(operation)) ||
      (!isWildcard(principal) && isKept(principal));
    if (!isAllow && !isRemoved && stopsOperators) throw lockout(`a deny ACL on ${resourceName}`, principal);
  }
  draft.pushAll(isRemoved ? removalsOf(draft.image, acl) : [additionOf(draft.image, acl)]);
  draft.note({ ...acl, isRemoved }, 'Followed a change to an ACL of the source');
}

/** Makes `quotas` the only ones of an entity. @throws KafkaError */
export function followQuotas(
  draft: Draft,
  { entity }: RecordOf<'ClientQuota'>,
  quotas: readonly RecordOf<'ClientQuota'>[],
): void {
  const stored = [...(draft.image.clientQuotas.get(quotaEntityKey(entity))?.values.keys() ?? [])];
  const removed = stored.filter((key) => !quotas.some((each) => each.key === key));
  alterQuotas(draft, {
    entity: [...entity],
    ops: [
      ...removed.map((key) => ({ key, value: 0, remove: true })),
      ...quotas.map(({ key, value }) => ({ key, value, remove: false })),
    ],
  });
}
