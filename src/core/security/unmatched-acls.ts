/** Finds ACLs that no caller can match. Kafka accepts them too, and an issuer may be configured later. */

import { canonicalAddress } from '../platform/text/address.ts';
import { WILDCARD } from '../protocol/access/access.ts';
import { DEFAULT_ISSUER, GROUP } from './principal.ts';
import type { TokenRules } from './tokens.ts';

type Issuers = readonly Pick<TokenRules, 'name' | 'groupsClaimName' | 'endUsersOnly'>[];

export interface Grantee {
  readonly principal: string;
  readonly host: string;
  readonly isDenial: boolean;
  readonly hasKeyPattern: boolean;
  readonly readsTopic: boolean;
}

const IPV4 = /^((25[0-5]|(2[0-4]|1\d|[1-9])?\d)\.){4}$/;
const isAddress = (host: string): boolean => IPV4.test(`${host}.`) || URL.canParse(`http://[${host}]`);

/** Returns why an ACL has no effect on the callers that it seems to name, with the remedy. */
export function unmatchedReason(
  { principal, host, isDenial, hasKeyPattern, readsTopic }: Grantee,
  issuers: Issuers,
): string | undefined {
  if (host !== WILDCARD && !isAddress(canonicalAddress(host)))
    return `the host ${host} is not one IP address or *; names and ranges are not supported`;
  const [, type, issuerName, name] = /^(User|Group)(?:@([^:]+))?:(.+)$/s.exec(principal) ?? [];
  if (type === undefined)
    return 'a principal starts with User:, User@ISSUER: or Group@ISSUER:, which are case-sensitive';
  const issuer = issuers.find((each) => each.name === issuerName);
  if (issuerName !== undefined && !issuer) return `security.issuers has no issuer ${issuerName}`;
  if (type === GROUP) {
    if (issuerName === undefined || issuerName === DEFAULT_ISSUER)
      return `a group belongs to an issuer in security.issuers that has a groupsClaimName; write Group@ISSUER:${name}`;
    if (issuer?.groupsClaimName === undefined)
      return `security.issuers.${issuerName}.groupsClaimName is not set`;
    if (name === WILDCARD) return `groups have no wildcard; write User@${issuerName}:*`;
  }
  if (issuer?.endUsersOnly && !isDenial && !hasKeyPattern && !(readsTopic && name === WILDCARD))
    return `the issuer ${issuerName} has endUsersOnly, so only grants with a key pattern apply, and read on a topic for User@${issuerName}:*`;
  const hasOnlyNamedIssuers =
    issuers.length > 0 && issuers.every((each) => (each.name ?? DEFAULT_ISSUER) !== DEFAULT_ISSUER);
  return principal === 'User:*' && hasKeyPattern && hasOnlyNamedIssuers
    ? 'its key patterns apply to no token, only to passwords and certificates; write User@ISSUER:*'
    : undefined;
}

/** Returns why a user or group of an issuer cannot be listed in `security.superUsers`. */
export function superUserProblem(principal: string, issuers: Issuers): string | undefined {
  if (principal.endsWith(`:${WILDCARD}`)) return 'name a user or a group';
  // The name must be in the config before the node adopts the edition.
  const known = [...issuers, { name: DEFAULT_ISSUER }];
  return unmatchedReason(
    { principal, host: WILDCARD, isDenial: false, hasKeyPattern: false, readsTopic: false },
    known,
  );
}
