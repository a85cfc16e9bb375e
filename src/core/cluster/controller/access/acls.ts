/** Handles CreateAcls, DeleteAcls and AlterRole. */

import { OPERATION, PATTERN, PERMISSION, RESOURCE, WILDCARD } from '../../../protocol/access/access.ts';
import type { RequestOf, ResponseOf } from '../../../protocol/api.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import type { AlterRole } from '../../../protocol/messages/alter-role.ts';
import type { CreateAclsRequest, CreateAclsResponse } from '../../../protocol/messages/create-acls.ts';
import type { DeleteAclsRequest, DeleteAclsResponse } from '../../../protocol/messages/delete-acls.ts';
import {
  type AclFilter,
  type AclImage,
  aclProblem,
  filterProblem,
  isWildcard,
  matchesFilter,
  overlapWarning,
} from '../../metadata/acls.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import { claimsProblem } from '../../metadata/key-pattern.ts';
import { additionOf, entriesIn, entryAt, removalsOf, roleIn, rolesIn } from '../../metadata/roles.ts';
import { aclKey } from '../../metadata/sections/acls.ts';
import { markerOf } from '../../metadata/sections/roles.ts';
import { type Decision, Draft } from '../draft.ts';
import { attempt, groupBy } from '../responses.ts';

/** The number of ACLs is bounded because every node keeps them in memory and consults them for each request. */
const ACLS_MAX = 100_000;

export function createAcls(image: MetadataImage, request: CreateAclsRequest): Decision<CreateAclsResponse> {
  const draft = new Draft(image);
  const results = addEntries(draft, request);
  return { draft, reply: () => ({ throttleTimeMs: 0, results }) };
}

export function alterRole(
  image: MetadataImage,
  { principal, role, name, options, added, removed }: RequestOf<typeof AlterRole>,
): Decision<ResponseOf<typeof AlterRole>> {
  requireLevel(image, FEATURE_LEVEL.roles, `the role ${role} requires`);
  const draft = new Draft(image);
  const allowing = (entry: (typeof added)[number]): AclImage => ({
    ...entry,
    principal,
    host: WILDCARD,
    permissionType: PERMISSION.allow,
  });
  const earlier = rolesIn(image).filter(
    (each) => each.principal === principal && each.role === role && each.name === name,
  );
  removeEntries(draft, [...earlier.map(markerOf), ...removed.map(allowing)]);
  const wanted =
    options === null ? [] : [markerOf({ principal, role, name, options }), ...added.map(allowing)];
  const creations = wanted.map(({ patternType, ...entry }) => ({
    ...entry,
    resourcePatternType: patternType,
  }));
  const failure = addEntries(draft, { creations }).find(({ errorCode }) => errorCode !== ERROR_CODE.NONE);
  if (failure) throw errorFor(failure.errorCode, failure.errorMessage);
  return { draft, reply: () => ({}) };
}

/** Removes ACL entries, and the roles whose markers are given. */
export function removeEntries(draft: Draft, entries: readonly AclImage[]): void {
  const distinct = new Map(entries.map((entry) => [aclKey(entry), entry]));
  const stored = [...distinct.values()].filter((entry) => removalsOf(draft.image, entry).length > 0);
  draft.pushAll(stored.flatMap((entry) => removalsOf(draft.image, entry)));
  for (const entry of stored) {
    const role = roleIn(entry);
    if (role) draft.note({ role }, 'Revoked a role');
    else draft.note(entry, 'Removed an access control entry');
  }
}

function addEntries(
  draft: Draft,
  { creations, isRestored }: CreateAclsRequest,
): CreateAclsResponse['results'] {
  const { image } = draft;
  const withPatterns = creations.some(({ keyPattern }) => keyPattern)
    ? [...image.acls.values()].filter(({ keyPattern, principal }) => keyPattern && isWildcard(principal))
    : [];
  return creations.map(({ resourcePatternType: patternType, ...rest }) =>
    attempt(() => {
      const acl = { ...rest, patternType };
      const problem = aclProblem(acl);
      if (problem) throw new KafkaError('INVALID_REQUEST', problem);
      if (acl.keyPattern) requireLevel(image, FEATURE_LEVEL.keyAcls, 'key patterns require');
      if (entryAt(draft.image, aclKey(acl))) return;
      const unusable = !isRestored && claimsProblem(acl.keyPattern ?? '');
      if (unusable) throw new KafkaError('INVALID_REQUEST', unusable);
      if (draft.image.acls.size + draft.image.roles.size >= ACLS_MAX)
        throw new KafkaError(
          'POLICY_VIOLATION',
          `the cluster has reached its limit of ${ACLS_MAX} ACLs; delete unused ones`,
        );
      draft.push(additionOf(image, acl));
      const role = roleIn(acl);
      if (role) draft.note({ role }, 'Granted a role');
      else draft.note(acl, 'Added an access control entry');
      const reason = overlapWarning(acl, withPatterns);
      if (reason) draft.note({ reason }, 'Two key patterns overlap', 'warn');
      if (acl.keyPattern) withPatterns.push(acl);
    }),
  );
}

export function deleteAcls(
  image: MetadataImage,
  { filters }: DeleteAclsRequest,
): Decision<DeleteAclsResponse> {
  const draft = new Draft(image);
  const removed = new Set<AclImage>();
  const candidatesFor = aclFinder(image);
  const filterResults = filters.map((filter) => {
    const matching: AclImage[] = [];
    const outcome = attempt(() => {
      const problem = filterProblem(filter);
      if (problem) throw new KafkaError('INVALID_REQUEST', problem);
      for (const acl of candidatesFor(filter))
        if (!removed.has(acl) && matchesFilter(acl, filter) && (!roleIn(acl) || selectsRoles(filter)))
          matching.push(acl);
    });
    for (const acl of matching) removed.add(acl);
    return {
      ...outcome,
      matchingAcls: matching.map((acl) => ({ errorCode: 0, errorMessage: null, ...acl })),
    };
  });
  removeEntries(draft, [...removed]);
  return { draft, reply: () => ({ throttleTimeMs: 0, filterResults }) };
}

/** A filter removes a role if it names its marker, or selects everything of a principal. One for deny entries does not. */
const selectsRoles = ({
  resourceNameFilter,
  resourceTypeFilter,
  operation,
  permissionType,
}: AclFilter): boolean =>
  resourceNameFilter !== null ||
  (resourceTypeFilter === RESOURCE.any && operation === OPERATION.any && permissionType === PERMISSION.any);

/**
 * Bounds the cost of one DeleteAcls request: its filters may examine `SCANS_MAX * ACLS_MAX` entries in total.
 */
const SCANS_MAX = 20;

/**
 * Returns a function that finds the ACLs that a filter may match. The function throws once the filters of one
 * request have scanned too many ACLs.
 */
function aclFinder(image: MetadataImage): (filter: AclFilter) => readonly AclImage[] {
  const all = entriesIn(image);
  const byName = groupBy(all, ({ resourceName }) => resourceName);
  const byPrincipal = groupBy(all, ({ principal }) => principal);
  let left = SCANS_MAX * ACLS_MAX;
  return ({ resourceNameFilter: name, patternTypeFilter, principalFilter: principal }) => {
    const named = name === null || patternTypeFilter === PATTERN.match ? all : (byName.get(name) ?? []);
    const owned = principal === null ? all : (byPrincipal.get(principal) ?? []);
    const candidates = named.length < owned.length ? named : owned;
    if (candidates.length > left)
      throw new KafkaError(
        'INVALID_REQUEST',
        'the request has too many broad filters; send this one in another request',
      );
    left -= candidates.length;
    return candidates;
  };
}
