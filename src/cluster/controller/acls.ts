/** Handles CreateAcls and DeleteAcls. */

import { PATTERN } from '../../protocol/access.ts';
import { KafkaError } from '../../protocol/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../protocol/feature-levels.ts';
import type { CreateAclsRequest, CreateAclsResponse } from '../../protocol/messages/create-acls.ts';
import type { DeleteAclsRequest, DeleteAclsResponse } from '../../protocol/messages/delete-acls.ts';
import {
  type AclFilter,
  type AclImage,
  aclProblem,
  filterProblem,
  isWildcard,
  matchesFilter,
  overlapWarning,
} from '../metadata/acls.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { claimsProblem } from '../metadata/key-pattern.ts';
import { aclKey } from '../metadata/sections/acls.ts';
import { type Decision, Draft } from './draft.ts';
import { attempt, groupBy } from './responses.ts';

/** The number of ACLs is bounded because every node keeps them in memory and consults them for each request. */
const ACLS_MAX = 100_000;

export function createAcls(
  image: MetadataImage,
  { creations, isRestored }: CreateAclsRequest,
): Decision<CreateAclsResponse> {
  const draft = new Draft(image);
  const withPatterns = creations.some(({ keyPattern }) => keyPattern)
    ? [...image.acls.values()].filter(({ keyPattern, principal }) => keyPattern && isWildcard(principal))
    : [];
  const results = creations.map(({ resourcePatternType: patternType, ...rest }) =>
    attempt(() => {
      const acl = { ...rest, patternType };
      const problem = aclProblem(acl);
      if (problem) throw new KafkaError('INVALID_REQUEST', problem);
      if (acl.keyPattern) requireLevel(image, FEATURE_LEVEL.keyAcls, 'key patterns require');
      if (draft.image.acls.has(aclKey(acl))) return;
      const unusable = !isRestored && claimsProblem(acl.keyPattern ?? '');
      if (unusable) throw new KafkaError('INVALID_REQUEST', unusable);
      if (draft.image.acls.size >= ACLS_MAX)
        throw new KafkaError(
          'POLICY_VIOLATION',
          `the cluster has reached its limit of ${ACLS_MAX} ACLs; delete unused ones`,
        );
      draft.push({ type: 'AccessControlEntry', ...acl });
      draft.note(acl, 'Added an access control entry');
      const reason = overlapWarning(acl, withPatterns);
      if (reason) draft.note({ reason }, 'Two key patterns overlap', 'warn');
      if (acl.keyPattern) withPatterns.push(acl);
    }),
  );
  return { draft, reply: () => ({ throttleTimeMs: 0, results }) };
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
        if (!removed.has(acl) && matchesFilter(acl, filter)) matching.push(acl);
    });
    for (const acl of matching) removed.add(acl);
    return {
      ...outcome,
      matchingAcls: matching.map((acl) => ({ errorCode: 0, errorMessage: null, ...acl })),
    };
  });
  draft.pushAll([...removed].map((acl) => ({ type: 'RemoveAccessControlEntry' as const, ...acl })));
  for (const acl of removed) draft.note(acl, 'Removed an access control entry');
  return { draft, reply: () => ({ throttleTimeMs: 0, filterResults }) };
}

/**
 * Bounds the cost of one DeleteAcls request: its filters may examine `SCANS_MAX * ACLS_MAX` entries in total.
 */
const SCANS_MAX = 20;

/**
 * Returns a function that finds the ACLs that a filter may match. The function throws once the filters of one
 * request have scanned too many ACLs.
 */
function aclFinder({ acls }: MetadataImage): (filter: AclFilter) => readonly AclImage[] {
  const all = [...acls.values()];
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
