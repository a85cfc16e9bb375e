/** Token authentication (OAUTHBEARER, RFC 7628): validates a JWT signed by an issuer that the cluster trusts. */

import type { JWTPayload, JWTVerifyGetKey } from 'jose';
import { truncated } from '../platform/logging/bounded-logger.ts';
import type { Clock } from '../platform/ports.ts';
import { registerTwin } from '../platform/process/twin-classes.ts';
import { TIME_NOT_AGREED } from '../platform/time/agreed-time.ts';
import { fromBase64, textOf } from '../protocol/access/scram.ts';
import { KafkaError } from '../protocol/errors/errors.ts';
import { claimOf, claimsOf, hasClaimValue } from './claims.ts';
import { type AsyncExchange, AuthenticationError, checkAuthorizationId } from './mechanisms.ts';
import { ANONYMOUS, DEFAULT_ISSUER, GROUP, type Principal, typeAt, USER } from './principal.ts';
import { SEPARATOR } from './token-client.ts';

export interface TokenRules {
  /** The issuer's namespace. Without one, its users share the names of those with passwords. */
  readonly name?: string | undefined;
  readonly groupsClaimName?: string | undefined;
  readonly endUsersOnly?: boolean;
  /** Each is `CLAIM=VALUE`. A token needs one of the values of each claim. */
  readonly requiredClaims?: readonly string[] | undefined;
  /** The time by which the issuer sets `iat` into the past. */
  readonly iatBackdateMs?: number | undefined;
  /** A token's audience must include one of these. If the list is empty, the audience is not checked. */
  readonly expectedAudience: readonly string[];
  readonly expectedIssuer?: string | undefined;
  readonly scopeClaimName: string;
  readonly requiredScope?: string | undefined;
  readonly subClaimName: string;
  /** The rules with the checks that only a minority of other nodes has. */
  readonly strictest?: TokenRules | undefined;
}

export interface Issuer extends TokenRules {
  /** Looks up the key that a token was signed with. */
  readonly keys: JWTVerifyGetKey;
}

export interface TokenCheck {
  readonly issuers: readonly Issuer[];
  readonly clock: Clock;
}

/** A token may be valid, but the issuer's keys or the time are not available to check it. The client should try again. */
export class TokenUncheckedError extends KafkaError {
  constructor(reason: string) {
    super('REQUEST_TIMED_OUT', `the token cannot be checked now: ${truncated(reason)}`);
  }
}
registerTwin('TokenUncheckedError', TokenUncheckedError);

/** The tolerated clock skew between the issuer and this node, as in Kafka. */
const CLOCK_SKEW_SECONDS = 30;
/**
 * The maximum number of key-value pairs parsed from a message. No client sends this many, even with
 * extensions.
 */
const PAIRS_MAX = 64;
/** Each group adds to the cost of an authorization. Entra ID puts up to 200 into a token. */
const GROUPS_MAX = 256;
const GROUPS_CHARS_MAX = 8192;

export async function* bearerExchange(check: TokenCheck): AsyncExchange {
  const { header, token } = partsOf(yield new Uint8Array(0));
  if (token === undefined)
    throw new AuthenticationError('', 'the OAUTHBEARER message contains no bearer token');
  const { principal, untilMs } = await verified(token, check);
  const user = principal.name;
  checkAuthorizationId(user, /^[ny],a=(.*),$/s.exec(header)?.[1] ?? '');
  return { user, untilMs, principal, response: new Uint8Array(0) };
}

function partsOf(message: Uint8Array): { header: string; token: string | undefined } {
  const [header = '', ...pairs] = textOf(message).split(SEPARATOR, PAIRS_MAX);
  return { header, token: pairs.map((pair) => /^auth=Bearer +(\S+)$/i.exec(pair)?.[1]).find(Boolean) };
}

/**
 * Returns the principal that the token in a SASL message names, or undefined if there is no token. Nothing is
 * verified, so believe it only once another node has accepted the message.
 */
export function claimedPrincipal(message: Uint8Array, issuers: readonly TokenRules[]): Principal | undefined {
  const { token } = partsOf(message);
  if (token === undefined) return undefined;
  try {
    const base64 = (token.split('.', 2)[1] ?? '').replaceAll('-', '+').replaceAll('_', '/');
    const payload: JWTPayload = JSON.parse(textOf(fromBase64(base64)));
    return {
      ...tokenPrincipal(
        issuerOf(issuers, () => payload),
        payload,
      ),
      claims: new Map(),
    };
  } catch {
    return { type: USER, name: '', claims: new Map() };
  }
}

/** Selects the only issuer whose keys may verify a token. Issuers with the same `iss` differ in their audiences. */
function issuerOf<Rules extends TokenRules>(issuers: readonly Rules[], payload: () => JWTPayload): Rules {
  if (issuers.length === 1) return issuers[0] as Rules;
  const { iss, aud } = payload();
  const candidates =
    [
      issuers.filter(({ expectedIssuer }) => expectedIssuer === iss),
      issuers.filter(({ expectedIssuer }) => expectedIssuer === undefined),
      issuers.filter((rules) => hasIssuer(rules, iss)),
    ].find(({ length }) => length > 0) ?? [];
  const [issuer, other] = candidates.filter(
    ({ expectedAudience }) =>
      candidates.length === 1 || expectedAudience.some((each) => [aud].flat().includes(each)),
  );
  if (!issuer || other)
    throw new Error(`its claims iss and aud match ${other ? 'more than one' : 'no'} issuer of this cluster`);
  return issuer;
}

/** The URL of a bare host is the same with and without its slash, as in the console's discovery of the provider. */
function spellingsOf(issuer: string): string[] {
  const [, host] = /^(https?:\/\/[^/?#]+)\/?$/.exec(issuer) ?? [];
  return host === undefined ? [issuer] : [host, `${host}/`];
}

const hasIssuer = ({ expectedIssuer }: TokenRules, iss: string | undefined): boolean =>
  expectedIssuer === undefined || spellingsOf(expectedIssuer).some((each) => each === iss);

const hasAudience = ({ expectedAudience }: TokenRules, { aud }: JWTPayload): boolean =>
  expectedAudience.length === 0 || expectedAudience.some((each) => [aud].flat().includes(each));

/** True if a token is meant for this cluster. Its signature and its times are not checked. */
export const isForCluster = (rules: TokenRules, payload: JWTPayload): boolean =>
  hasIssuer(rules, payload.iss) &&
  hasAudience(rules, payload) &&
  hasScope(rules, payload) &&
  unmetClaim(rules, payload) === undefined;

/** Describes the first of `requiredClaims` that a payload does not meet. */
export function unmetClaim({ requiredClaims }: TokenRules, payload: JWTPayload): string | undefined {
  if (!requiredClaims) return undefined;
  const claims = claimsOf(payload);
  const pairs = requiredClaims.map((pair) => pair.split(/=(.*)/s, 2) as [name: string, value: string]);
  for (const name of new Set(pairs.map(([each]) => each))) {
    const values = pairs.filter(([each]) => each === name).map(([, value]) => value);
    if (!values.some((value) => hasClaimValue(claims, name, value)))
      return `its claim ${name} must be ${values.join(' or ')}`;
  }
  return undefined;
}

const issuedAtMsOf = ({ iatBackdateMs = 0 }: TokenRules, iat: number): number => iat * 1000 + iatBackdateMs;

/**
 * Returns the principal of a token's payload.
 * @param groups the user's groups, if they do not come from the payload alone
 * @throws Error if its name or its groups are unusable, or it lacks a required claim
 */
export function tokenPrincipal(
  rules: TokenRules,
  payload: JWTPayload,
  groups?: readonly string[],
): Principal {
  const name = nameIn(payload, rules.subClaimName);
  if (name === '*' && rules.name !== undefined) throw new Error('the user name * is reserved');
  // Amazon Cognito sends the flag as a string.
  if (
    rules.name !== undefined &&
    rules.subClaimName === 'email' &&
    String(payload.email_verified) === 'false'
  )
    throw new Error(
      'the provider has not verified the email address; have it do so, or set subClaimName to sub',
    );
  const unmet = unmetClaim(rules, payload);
  if (unmet) throw new Error(unmet);
  const principal: Principal = {
    type: typeAt(USER, rules.name),
    name,
    claims: claimsOf(payload),
    credential: {
      kind: 'token',
      ...(payload.iat !== undefined && { issuedAtMs: issuedAtMsOf(rules, payload.iat) }),
    },
    ...(rules.endUsersOnly && { isEndUser: true }),
    ...(isDisputed(rules, payload) && { isDisputed: true }),
  };
  if (rules.groupsClaimName === undefined) return principal;
  const names = groups ?? groupsIn(payload, rules.groupsClaimName);
  return { ...principal, groups: names.map((group) => `${typeAt(GROUP, rules.name)}:${group}`) };
}

const hasScope = ({ scopeClaimName, requiredScope }: TokenRules, payload: JWTPayload): boolean =>
  requiredScope === undefined ||
  [payload[scopeClaimName]].flat().some((scope) => String(scope).split(' ').includes(requiredScope));

/** True if another node would reject a token that this one accepts, or would limit it to an end user. */
function isDisputed({ strictest, endUsersOnly }: TokenRules, payload: JWTPayload): boolean {
  if (!strictest) return false;
  const isLimited = strictest.endUsersOnly === true && !endUsersOnly;
  return isLimited || !isForCluster(strictest, payload);
}

const holderOf = (payload: object): Principal => ({ ...ANONYMOUS, claims: claimsOf(payload) });

/** True if a payload lists groups, or says that it omits them. */
export function mentionsGroups(payload: object, claimName: string): boolean {
  const holder = holderOf(payload);
  return claimOf(holder, claimName) !== undefined || omitsGroups(holder, claimName);
}

/**
 * Entra ID omits a long list. It then says where to fetch the claim (OpenID Connect Core 5.6.2), or in the implicit flow
 * only sets `hasgroups`.
 */
const omitsGroups = (holder: Principal, claimName: string): boolean =>
  claimOf(holder, `_claim_names.${claimName}`) !== undefined ||
  (claimName === 'groups' &&
    !claimOf(holder, claimName)?.values.length &&
    hasClaimValue(holder.claims ?? new Map(), 'hasgroups', 'true'));

/**
 * Returns the groups of a payload together with `others`.
 * @throws Error if they are not all known, because a group that is left out could have a DENY entry
 */
export function groupsIn(payload: object, claimName: string, others: readonly string[] = []): string[] {
  const holder = holderOf(payload);
  const { values: own = [], hasOtherType = false } = claimOf(holder, claimName) ?? {};
  const values = [...new Set([...others, ...own])];
  if (hasOtherType) throw new Error(`its claim ${claimName} must be a string or a list of strings`);
  const isOmitted = omitsGroups(holder, claimName);
  if (isOmitted || values.length > GROUPS_MAX || values.join('').length > GROUPS_CHARS_MAX)
    throw new Error(
      `its claim ${claimName} must list all groups, at most ${GROUPS_MAX} with ${GROUPS_CHARS_MAX} characters; filter them at the issuer`,
    );
  return values.filter((group) => group !== '*').sort();
}

async function verified(token: string, { issuers, clock }: TokenCheck) {
  const { decodeJwt, jwtVerify } = await import('./jose.ts');
  const nowMs = clock.wallMs();
  let issuer: Issuer | undefined;
  try {
    issuer = issuerOf(issuers, () => decodeJwt(token));
    const {
      name = DEFAULT_ISSUER,
      keys,
      expectedAudience,
      expectedIssuer,
      subClaimName,
      requiredScope,
    } = issuer;
    const { payload } = await jwtVerify(token, keys, {
      ...(expectedAudience.length > 0 && { audience: [...expectedAudience] }),
      ...(expectedIssuer !== undefined && { issuer: spellingsOf(expectedIssuer) }),
      clockTolerance: CLOCK_SKEW_SECONDS,
      currentDate: new Date(nowMs),
      // A token without `iat` cannot be revoked, but `security.oauthBearer` has always accepted it.
      requiredClaims: ['exp', subClaimName, ...(name === DEFAULT_ISSUER ? [] : ['iat'])],
    });
    const untilMs = Number(payload.exp) * 1000;
    // The verification above accepts a token that expired within the clock tolerance. Reject it here, because
    // the tolerance is meant only for tokens that are not yet valid.
    if (untilMs <= nowMs) throw new Error('it has expired');
    // Such a token would outlive an end of its user's sessions.
    if (
      issuer.name !== undefined &&
      issuedAtMsOf(issuer, payload.iat ?? 0) > nowMs + CLOCK_SKEW_SECONDS * 1000
    )
      throw new Error(
        issuer.iatBackdateMs
          ? 'its claim iat plus iatBackdateMs is in the future; lower iatBackdateMs unless the issuer backdates all tokens by that time, or check the clocks of the issuer and this node'
          : 'its claim iat is in the future; check the clocks of the issuer and this node',
      );
    if (!hasScope(issuer, payload)) throw new Error(`it lacks the scope ${requiredScope}`);
    return { principal: tokenPrincipal(issuer, payload), untilMs };
  } catch (error) {
    if (error instanceof TokenUncheckedError) throw error;
    // The token may have expired only by the later of two possible times.
    if (clock.agreement?.isDisputed && (error as { code?: unknown }).code === 'ERR_JWT_EXPIRED')
      throw new TokenUncheckedError(TIME_NOT_AGREED);
    throw new AuthenticationError(
      claimed(() => nameIn(decodeJwt(token), issuer?.subClaimName ?? 'sub')),
      reasonOf(error) + claimed(() => adviceFor(decodeJwt(token), issuer)),
    );
  }
}

function nameIn(payload: JWTPayload, claim: string): string {
  const name = payload[claim];
  if (typeof name !== 'string' || name === '')
    throw new Error(`its claim ${claim} must be a non-empty string`);
  return name;
}

const reasonOf = (error: unknown) => `invalid token: ${truncated((error as Error).message)}`;

/** Names the remedy if a provider's default settings are why its token selects no issuer, or does not fit its issuer. */
function adviceFor({ iss, aud }: JWTPayload, issuer: TokenRules | undefined): string {
  if (iss?.startsWith('https://sts.windows.net/') && !(issuer && hasIssuer(issuer, iss)))
    return "; for Entra ID's version 2 tokens, set requestedAccessTokenVersion to 2 in the manifest of the API";
  return aud === undefined && issuer?.expectedAudience.length
    ? '; add the claim aud at the provider, or replace expectedAudience with requiredClaims for azp or client_id'
    : '';
}

/** Returns a text from the unverified claims of an invalid token, or nothing if they cannot be read. */
function claimed(text: () => string): string {
  try {
    return text();
  } catch {
    return '';
  }
}
