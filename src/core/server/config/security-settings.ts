import type { UserRules } from '../../cluster/controller/access/scram-users.ts';
import { nodeDigests } from '../../platform/crypto/digests.ts';
import { editionAdvice } from '../../platform/editions.ts';
import type { Logger, Platform, Random } from '../../platform/ports.ts';
import { isLoopback } from '../../platform/text/address.ts';
import { mappingOf } from '../../security/mapping-rules.ts';
import { CLUSTER_SECRET, DEFAULT_ISSUER, NODE, type Principal, USER } from '../../security/principal.ts';
import { ScramClient } from '../../security/scram-client.ts';
import { escapedTwice } from '../../security/subject-names.ts';
import type { TokenCheck } from '../../security/tokens.ts';
import { issuerKeys } from '../../transport/http/issuer-keys.ts';
import { configuredKeys } from '../../transport/http/token-keys.ts';
import { type ClientAuthenticator, saslAuthenticator } from '../../transport/rpc/sasl-client.ts';
import type { AccessControlOptions } from '../apis/auth/access-control.ts';
import type { PlaintextRule } from '../apis/auth/authenticator.ts';
import type { AppliedConfig } from './compared-settings.ts';
import type { NodeConfig } from './config.ts';
import { type ListenerConfig, listenerConfigs, NODE_LISTENER } from './listener-config.ts';
import { type IssuerConfig, issuersOf } from './oauth-config.ts';

/**
 * Returns the SASL client with which this node authenticates to other nodes. SCRAM never sends the cluster
 * secret itself. With `acceptUnprovenNodes`, nodes that do not have the secret yet are contacted without
 * authentication.
 */
export function nodeAuthentication(config: NodeConfig, random: Random): ClientAuthenticator | undefined {
  const { clusterSecret } = config.security;
  return clusterSecret === undefined ? undefined : secretAuthentication(config, random, clusterSecret);
}

/** Like `nodeAuthentication`, with the given cluster secret. */
export function secretAuthentication(
  { nodeId, security }: NodeConfig,
  random: Random,
  password: string,
): ClientAuthenticator {
  const { acceptUnprovenNodes: isOptional } = security;
  const scram = new ScramClient({ username: `node-${nodeId}`, password }, nodeDigests, random);
  return saslAuthenticator({ mechanism: CLUSTER_SECRET, messages: () => scram.messages(), isOptional });
}

/**
 * Returns a function that maps a certificate subject to a node or user principal, or to undefined if no rule
 * matches.
 */
export function certificatePrincipal({ principalMapping, nodeSubject }: NodeConfig['security']['tls']) {
  const nameOf = mappingOf(principalMapping);
  const ofNodes = nodeSubject === undefined ? undefined : new RegExp(`^(?:${nodeSubject})$`);
  return (subject: string): Principal | undefined => {
    if (ofNodes?.test(subject) || ofNodes?.test(escapedTwice(subject))) return { type: NODE, name: subject };
    const name = nameOf(subject);
    return name === undefined ? undefined : { type: USER, name, credential: { kind: 'certificate' } };
  };
}

/** Returns whether nodes have credentials: a cluster secret or node certificates. */
const hasNodeCredentials = ({ security }: NodeConfig): boolean =>
  security.clusterSecret !== undefined || security.tls.nodeSubject !== undefined;

/**
 * Returns whether a caller must authenticate to be treated as a node. Otherwise a node's client id is enough.
 */
export const mustNodesAuthenticate = (config: NodeConfig): boolean =>
  hasNodeCredentials(config) && !config.security.acceptUnprovenNodes;

/**
 * Like `mustNodesAuthenticate`. A node that accepts tokens or trusts proxies probably faces strangers, so even
 * without node credentials it does not take a browser or the client of a proxy for a node.
 */
export function mustPeersAuthenticate(config: NodeConfig): boolean | 'ifRelayed' {
  if (mustNodesAuthenticate(config)) return true;
  return (config.security.trustedProxies.length > 0 || issuersOf(config).length > 0) && 'ifRelayed';
}

/**
 * Returns a predicate for the listeners on which every connection must authenticate. The inter-node listener
 * qualifies only if nodes must authenticate too.
 */
export function requiresAuthentication(config: NodeConfig): (listener: string) => boolean {
  const names = listenerConfigs(config)
    .filter(
      ({ name, loginRequired }) => loginRequired && (name !== NODE_LISTENER || mustNodesAuthenticate(config)),
    )
    .map(({ name }) => name);
  return (listener) => names.includes(listener);
}

/** Extracts the authorization settings from a node's config. */
export function authorizationOptions(config: AppliedConfig): AccessControlOptions {
  const loginRequiredAt = new Map(
    listenerConfigs(config).map(({ name, loginRequired }) => [name, loginRequired]),
  );
  const hasEndUserIssuer = issuersOf(config).some(({ endUsersOnly }) => endUsersOnly);
  return {
    ...config.security,
    hasEndUserIssuer,
    hasNodeCredentials: hasNodeCredentials(config),
    loginRequiredAt,
    ...(config.strictest && { strictest: authorizationOptions(config.strictest) }),
  };
}

/**
 * Extracts the authentication settings from a node's config.
 * @param currentIssuers returns the issuers of `config` in the same order, with the checks that apply now
 */
export function authenticationOptions(
  config: NodeConfig,
  { clock, pbkdf2 }: Pick<Platform, 'clock' | 'pbkdf2'>,
  currentIssuers: () => readonly IssuerConfig[],
) {
  const { security, limits, isDevelopment = false } = config;
  const { clusterSecret, acceptedClusterSecrets, connectionsMaxReauthMs } = security;
  const keySets = issuersOf(config).map(({ jwksEndpointUrl, publicKey, secret, acceptedSecrets }) =>
    jwksEndpointUrl === undefined
      ? configuredKeys(publicKey, secret, acceptedSecrets)
      : issuerKeys(jwksEndpointUrl, clock),
  );
  const check: TokenCheck = {
    clock,
    get issuers() {
      return currentIssuers().flatMap(
        ({ jwksEndpointUrl, publicKey, secret, acceptedSecrets, ...rules }, at) => {
          const keys = keySets[at];
          return keys ? [{ ...rules, keys }] : [];
        },
      );
    },
  };
  const tokens = keySets.some(Boolean) ? check : undefined;
  const clusterSecrets = clusterSecret === undefined ? [] : [clusterSecret, ...acceptedClusterSecrets];
  // A developer who has enabled access control wants to see what production would do.
  const ignoresTokens =
    isDevelopment && !security.acls && !listenerConfigs(config).some(({ loginRequired }) => loginRequired);
  return {
    clusterSecrets,
    connectionsMaxReauthMs,
    tokens,
    ignoresTokens,
    limits,
    pbkdf2,
    plaintextRuleOf: plaintextRules(config),
  };
}

export function userRulesOf(config: NodeConfig): UserRules {
  const hasEdition = config.edition !== undefined;
  const hasCertificates = listenerConfigs(config).some(({ tls }) => tls && tls.clientCertificates !== 'none');
  return {
    endsReplacedSessions: hasEdition,
    // A certificate may have the user's name, and the last ACL of a resource may be all that keeps others out.
    removesGrants: hasEdition && !hasCertificates && !config.security.allowEveryoneIfNoAclFound,
  };
}

const isGuarded = (config: NodeConfig): boolean =>
  config.security.acls || listenerConfigs(config).some(({ loginRequired }) => loginRequired);

export function isolatedSessionMsOf(config: NodeConfig): number {
  const { edition, security, limits } = config;
  return (
    security.isolatedSessionMsMax ??
    (edition !== undefined && isGuarded(config) ? Math.max(4000, 4 * limits.electionTimeoutMs) : 0)
  );
}

export function warnOfIsolation(config: NodeConfig, logger: Logger): void {
  const { edition, security, voters, nodeId } = config;
  const isChosen = (edition ?? security.isolatedSessionMsMax) !== undefined;
  if (!isChosen && isGuarded(config) && voters.some(({ id }) => id !== nodeId))
    logger.warn(
      { configKey: 'security.isolatedSessionMsMax', advice: editionAdvice('security.isolatedSessionMsMax') },
      'Without contact to the quorum, this node keeps the sessions of removed users',
    );
}

export function warnOfSharedNames(config: NodeConfig, logger: Logger): void {
  if (config.security.acls && issuersOf(config).some(({ name }) => name === DEFAULT_ISSUER))
    logger.info(
      { configKey: 'security.oauthBearer' },
      'ACLs and security.superUsers must name the user of a token as User@oauth:NAME',
    );
  if (config.security.acls && issuersOf(config).some(({ name }) => name === undefined))
    logger.warn(
      { configKey: 'security.oauthBearer', advice: editionAdvice('security.issuers instead') },
      'A token can name any user, including a super user',
    );
  for (const [name, { subClaimName, requiredClaims = [] }] of Object.entries(config.security.issuers ?? {}))
    if (
      subClaimName === 'email' &&
      !requiredClaims.some((pair) => /^(email_verified|xms_edov)=true$/.test(pair))
    )
      logger.warn(
        {
          configKey: `security.issuers.${name}.requiredClaims`,
          advice: 'require email_verified=true, or for Entra ID set subClaimName to oid',
        },
        'An email address becomes a user name even if its token does not mark it as verified',
      );
}

/** The main port, and the HTTP endpoints that belong to no listener, have only the key under `security`. */
function plaintextRules(config: NodeConfig): (listener: string) => PlaintextRule {
  const common = {
    isAllowed: config.security.allowPlaintextCredentials,
    configKey: 'security.allowPlaintextCredentials',
  };
  const rules = new Map(
    listenerConfigs(config)
      .filter(({ name }) => name !== NODE_LISTENER)
      .map(({ name, portKey, allowPlaintextCredentials: isAllowed }) => [
        name,
        { isAllowed, configKey: portKey.replace(/port$/, 'allowPlaintextCredentials') },
      ]),
  );
  return (listener) => rules.get(listener) ?? common;
}

/** Returns the names of the listeners on which other machines may send passwords and tokens without TLS. */
export const plaintextCredentialListeners = (config: NodeConfig): string[] =>
  listenerConfigs(config)
    .filter(
      ({ allowPlaintextCredentials, host, tls }) =>
        allowPlaintextCredentials && !isLoopback(host) && !tls?.isRequired,
    )
    .map(({ name }) => name);

/**
 * Returns the names of the listeners that are reachable from other machines and do not require
 * authentication.
 */
export function openListeners(config: NodeConfig): string[] {
  const { acls, allowEveryoneIfNoAclFound, acceptUnprovenNodes } = config.security;
  const isAnybodyANode = !hasNodeCredentials(config) || acceptUnprovenNodes;
  const isOpen = ({ host, encoding, tls, loginRequired }: ListenerConfig) => {
    if (isLoopback(host) || (tls?.isRequired && tls.clientCertificates === 'required')) return false;
    const isAnybodyAClient = !loginRequired && (!acls || allowEveryoneIfNoAclFound);
    return isAnybodyAClient || (encoding === 'websocket' && isAnybodyANode);
  };
  return listenerConfigs(config)
    .filter(isOpen)
    .map(({ name }) => name);
}
