/** Matches and validates ACLs for Kafka's admin APIs. */

import {
  CLUSTER_NAME,
  OPERATION,
  PATTERN,
  PERMISSION,
  RESOURCE,
  WILDCARD,
} from '../../protocol/access/access.ts';
import { clashOf, keyPatternProblem, parseKeyPattern } from './key-pattern.ts';
import type { AclImage } from './sections/acls.ts';

export type { AclImage } from './sections/acls.ts';

/** The principal of an ACL that applies to all users. */
export const EVERYBODY = `User:${WILDCARD}`;

/** True for `User:*`, and for the wildcard of a token issuer, such as `User@customers:*`. */
export const isWildcard = (principal: string): boolean => /^User(@[^:]+)?:\*$/.test(principal);

/** Selects ACLs. A field that is null or has Kafka's ANY code matches every value. */
export interface AclFilter {
  readonly resourceTypeFilter: number;
  readonly resourceNameFilter: string | null;
  readonly patternTypeFilter: number;
  readonly principalFilter: string | null;
  readonly hostFilter: string | null;
  readonly operation: number;
  readonly permissionType: number;
  readonly keyPatternFilter?: string | null | undefined;
}

/** Returns whether an ACL matches a filter, like Kafka's AclBindingFilter. */
export function matchesFilter(acl: AclImage, filter: AclFilter): boolean {
  return (
    fits(filter.resourceTypeFilter, acl.resourceType, RESOURCE.any) &&
    matchesPatternFilter(acl, filter) &&
    fits(filter.principalFilter, acl.principal, null) &&
    fits(filter.keyPatternFilter ?? null, acl.keyPattern ?? '', null) &&
    fits(filter.hostFilter, acl.host, null) &&
    fits(filter.operation, acl.operation, OPERATION.any) &&
    fits(filter.permissionType, acl.permissionType, PERMISSION.any)
  );
}

const fits = <T>(wanted: T, value: T, any: T): boolean => wanted === any || wanted === value;

function matchesPatternFilter(
  acl: AclImage,
  { resourceNameFilter: name, patternTypeFilter: type }: AclFilter,
) {
  if (type !== PATTERN.any && type !== PATTERN.match && type !== acl.patternType) return false;
  if (name === null || name === acl.resourceName) return true;
  return type === PATTERN.match && coversName(acl, name);
}

/** Returns whether an ACL's resource pattern matches a resource name. */
function coversName({ patternType, resourceName }: KeyEntry, name: string): boolean {
  if (patternType === PATTERN.prefixed) return name.startsWith(resourceName);
  return resourceName === name || resourceName === WILDCARD;
}

type KeyEntry = Pick<AclImage, 'principal' | 'patternType' | 'resourceName' | 'keyPattern'>;

/** Returns a warning if an ACL for all users lets one claim reach the keys that another ACL gives to another claim. */
export function overlapWarning(acl: KeyEntry, others: Iterable<KeyEntry>): string | undefined {
  if (!acl.keyPattern || !isWildcard(acl.principal)) return undefined;
  const pattern = parseKeyPattern(acl.keyPattern);
  for (const other of others) {
    if (!other.keyPattern || !isWildcard(other.principal)) continue;
    if (!coversName(acl, other.resourceName) && !coversName(other, acl.resourceName)) continue;
    if (other.principal !== acl.principal && other.keyPattern === acl.keyPattern && pattern.claims.length > 0)
      return `on the topic ${acl.resourceName}, ${acl.keyPattern} grants the same keys to ${acl.principal} and ${other.principal}, whose users may have the same names. Put fixed text before the claim of each`;
    const clash = clashOf(pattern, parseKeyPattern(other.keyPattern));
    if (clash)
      return `on the topic ${acl.resourceName}, ${acl.keyPattern} and ${other.keyPattern} grant the same keys if a value of ${clash[0]} equals a value of ${clash[1]}. If users can choose either value, put fixed text before one claim, as in team/{${clash[0]}}`;
  }
  return undefined;
}

const isNumberIn = (numbers: Readonly<Record<string, number>>, number: number): boolean =>
  Object.values(numbers).includes(number);

/** No ACL can have these codes of Kafka, but tools that list ACLs by every code expect empty results. */
const UNSUPPORTED_RESOURCE = { delegationToken: 6, user: 7 };
const UNSUPPORTED_OPERATION = { createTokens: 13, describeTokens: 14, twoPhaseCommit: 15 };

/** Returns an error message if the filter is invalid. */
export function filterProblem(filter: AclFilter): string | undefined {
  if (!isNumberIn({ ...RESOURCE, ...UNSUPPORTED_RESOURCE }, filter.resourceTypeFilter))
    return `there is no resource type ${filter.resourceTypeFilter}`;
  if (!isNumberIn(PATTERN, filter.patternTypeFilter))
    return `there is no pattern type ${filter.patternTypeFilter}`;
  if (!isNumberIn({ ...OPERATION, ...UNSUPPORTED_OPERATION }, filter.operation))
    return `there is no operation ${filter.operation}`;
  if (!isNumberIn(PERMISSION, filter.permissionType))
    return `there is no permission type ${filter.permissionType}`;
  return undefined;
}

/** Returns an error message if the ACL is invalid. */
export function aclProblem(acl: AclImage): string | undefined {
  const { resourceType, resourceName, patternType, principal, host, operation, permissionType } = acl;
  if (!isNumberIn(RESOURCE, resourceType) || resourceType === RESOURCE.any)
    return `resource type ${resourceType} does not support ACLs; use topic (2), group (3), cluster (4) or transactional id (5)`;
  if (resourceName === '') return 'the name of the resource is empty';
  if (resourceType === RESOURCE.cluster && resourceName !== CLUSTER_NAME)
    return `the cluster resource must be named ${CLUSTER_NAME}, not ${JSON.stringify(resourceName)}`;
  if (patternType !== PATTERN.literal && patternType !== PATTERN.prefixed)
    return `the pattern type must be literal (3) or prefixed (4), not ${patternType}`;
  if (!/^[^:]+:./.test(principal))
    return `${JSON.stringify(principal)} is not a valid principal; use the form User:alice, or User:* for all users`;
  if (host === '') return `the host is empty; use ${WILDCARD} for any host`;
  if (!isNumberIn(OPERATION, operation) || operation === OPERATION.any)
    return `there is no operation ${operation}`;
  if (permissionType !== PERMISSION.allow && permissionType !== PERMISSION.deny)
    return `the permission type must be deny (2) or allow (3), not ${permissionType}`;
  if (!acl.keyPattern) return undefined;
  const isReadOrWrite = operation === OPERATION.read || operation === OPERATION.write;
  if (resourceType !== RESOURCE.topic || permissionType !== PERMISSION.allow || !isReadOrWrite)
    return 'only an entry that allows read or write on a topic can have a key pattern';
  return keyPatternProblem(acl.keyPattern);
}
