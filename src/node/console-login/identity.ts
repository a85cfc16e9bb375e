/** Finds the name and the groups of a user among what an OpenID Connect provider returns for a login. */

import { compactVerify, decodeJwt, type JWTPayload } from 'jose';
import { fitsInSession } from '../../core/cluster/controller/access/console-sessions.ts';
import type { Logger } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  denyOnlyGroup,
  GROUP,
  type Principal,
  principalText,
  typeAt,
} from '../../core/security/principal.ts';
import {
  groupsIn,
  type Issuer,
  isForCluster,
  mentionsGroups,
  tokenPrincipal,
  unmetClaim,
} from '../../core/security/tokens.ts';
import { type ProviderLogin, reasonOf } from './provider.ts';

const USER_INFO = 'UserInfo response';

/** Entra ID knows a scope as `api://ID/NAME` in requests and responses, but as `NAME` in tokens. */
const isUriOf = (name: string, scope: string): boolean => scope.includes('://') && scope.endsWith(`/${name}`);

export function requestedScopes(scopes: readonly string[], { requiredScope }: Issuer): string[] {
  const isMissing = requiredScope !== undefined && !scopes.some((scope) => isUriOf(requiredScope, scope));
  return [...new Set(['openid', ...scopes, ...(isMissing ? [requiredScope] : [])])];
}

/**
 * Each claim comes from the ID token, or else from UserInfo. The groups can also come from the access token, which is
 * the only place where Keycloak puts roles by default. Only the first source with the claim grants access, because a
 * provider may filter that list on purpose. The groups of later sources count for deny entries.
 */
export async function loginPrincipal(
  login: ProviderLogin,
  issuer: Issuer,
  logger: Logger,
): Promise<Principal> {
  const { idToken, claims, grantedScopes, accessToken } = login;
  const { keys, requiredScope, subClaimName, groupsClaimName } = issuer;
  await compactVerify(idToken, keys);
  if (
    requiredScope !== undefined &&
    !grantedScopes.some((scope) => scope === requiredScope || isUriOf(requiredScope, scope))
  )
    throw new Error(`the provider did not grant the scope ${requiredScope}`);

  const hasGroups = (source: object) =>
    groupsClaimName === undefined || mentionsGroups(source, groupsClaimName);
  // Amazon Cognito names the client as `client_id` in access tokens, but only as the audience in ID tokens.
  const client = issuer.requiredClaims && typeof claims.aud === 'string' ? { client_id: claims.aud } : {};
  const isComplete =
    Boolean(claims[subClaimName]) && hasGroups(claims) && !unmetClaim(issuer, { ...client, ...claims });
  const userInfo = isComplete ? {} : await login.userInfo();
  const access = claimsIn(accessToken);
  // Entra ID's UserInfo accepts only tokens for Microsoft Graph. A token for the cluster has all that a client would get.
  if (!userInfo && !(access && isForCluster(issuer, access)))
    throw new Error("the provider's UserInfo endpoint has rejected the access token");
  const verifyAccessToken = () => compactVerify(accessToken, keys);
  if (!userInfo) await verifyAccessToken().catch((error) => rejectAs('access token', error));

  const configKey = `security.issuers.${issuer.name}.groupsClaimName`;
  const ignore = (source: string, error: unknown): undefined =>
    void logger.warn(
      { source, subject: claims.sub, reason: reasonOf(error), configKey },
      'A console login ignores a source of groups, so deny entries may not apply',
    );
  let groups: LoginGroups | undefined;
  if (groupsClaimName !== undefined) {
    const info = isComplete ? await login.userInfo().catch((error) => ignore(USER_INFO, error)) : userInfo;
    const sources = [
      { name: 'ID token', claims },
      { name: USER_INFO, claims: info },
      { name: 'access token', claims: access, verify: verifyAccessToken },
    ];
    groups = await groupsOfAll(sources, groupsClaimName, ignore);
  }

  try {
    const principal = tokenPrincipal(issuer, { ...client, ...userInfo, ...claims }, groups?.first);
    // Most providers omit an empty list, so this is no reason to reject the login.
    if (groupsClaimName !== undefined && !groups)
      logger.warn(
        { principal: principalText(principal), configKey },
        'The provider sent no groups for a console login',
      );
    if (!groups?.later.length) return principal;
    const denyOnly = groups.later.map((name) => denyOnlyGroup(`${typeAt(GROUP, issuer.name)}:${name}`));
    const all = [...(principal.groups ?? []), ...denyOnly];
    if (fitsInSession(principalText(principal), all)) return { ...principal, groups: all };
    ignore('all but the first', new Error('the groups do not fit into a session; filter them at the issuer'));
    return principal;
  } catch (error) {
    return rejectAs('ID token', error);
  }
}

interface GroupSource {
  readonly name: string;
  readonly claims: object | undefined;
  readonly verify?: () => Promise<unknown>;
}

interface LoginGroups {
  /** The groups of the first source that has the claim. */
  readonly first: readonly string[];
  /** The groups that only later sources have. */
  readonly later: readonly string[];
}

/**
 * Returns undefined if no source has the claim. Only an unusable first source fails the login, because a provider may
 * filter the groups of the ID token alone, or sign access tokens with other keys.
 */
async function groupsOfAll(
  sources: readonly GroupSource[],
  claimName: string,
  ignore: (source: string, error: unknown) => void,
): Promise<LoginGroups | undefined> {
  let first: string[] | undefined;
  let all: string[] = [];
  for (const { name, claims, verify } of sources) {
    if (!claims || !mentionsGroups(claims, claimName)) continue;
    try {
      await verify?.();
      all = groupsIn(claims, claimName, all);
      first ??= all;
    } catch (error) {
      if (!first) rejectAs(name, error);
      ignore(name, error);
    }
  }
  return first && { first, later: all.filter((group) => !first.includes(group)) };
}

/** A `KafkaError` means that the issuer's keys are unavailable, which is no fault of the token. */
function rejectAs(source: string, error: unknown): never {
  throw error instanceof KafkaError ? error : new Error(`invalid ${source}: ${reasonOf(error)}`);
}

/** Returns undefined for an opaque token. */
function claimsIn(token: string): JWTPayload | undefined {
  try {
    return decodeJwt(token);
  } catch {
    return undefined;
  }
}
