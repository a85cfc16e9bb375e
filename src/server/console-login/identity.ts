/** Finds the name and the groups of a user among what an OpenID Connect provider returns for a login. */

import { compactVerify, decodeJwt, type JWTPayload } from 'jose';
import type { Logger } from '../../platform/ports.ts';
import { type Principal, principalText } from '../../security/principal.ts';
import {
  type Issuer,
  isForCluster,
  mentionsGroups,
  tokenPrincipal,
  unmetClaim,
} from '../../security/tokens.ts';
import { type ProviderLogin, reasonOf } from './provider.ts';

/** Entra ID knows a scope as `api://ID/NAME` in requests and responses, but as `NAME` in tokens. */
const isUriOf = (name: string, scope: string): boolean => scope.includes('://') && scope.endsWith(`/${name}`);

export function requestedScopes(scopes: readonly string[], { requiredScope }: Issuer): string[] {
  const isMissing = requiredScope !== undefined && !scopes.some((scope) => isUriOf(requiredScope, scope));
  return [...new Set(['openid', ...scopes, ...(isMissing ? [requiredScope] : [])])];
}

/**
 * Each claim comes from the ID token, or else from UserInfo. Only the groups can also come from the access token, which
 * is the only place where Keycloak puts roles by default. Without them, the user's deny entries would not apply.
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
  const groupsSource = [claims, userInfo, access].find((source) => source && hasGroups(source));
  if (!userInfo || (access && groupsSource === access)) await compactVerify(accessToken, keys);

  try {
    const principal = tokenPrincipal(issuer, { ...client, ...userInfo, ...claims }, groupsSource);
    // Most providers omit an empty list, so this is no reason to reject the login.
    if (!groupsSource)
      logger.warn(
        { principal: principalText(principal), configKey: `security.issuers.${issuer.name}.groupsClaimName` },
        'The provider sent no groups for a console login',
      );
    return principal;
  } catch (error) {
    throw new Error(`invalid ID token: ${reasonOf(error)}`);
  }
}

/** Returns undefined for an opaque token. */
function claimsIn(token: string): JWTPayload | undefined {
  try {
    return decodeJwt(token);
  } catch {
    return undefined;
  }
}
