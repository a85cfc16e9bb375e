import type { AccessControlOptions } from '../broker/access-control.ts';
import { nodeDigests } from '../platform/crypto/digests.ts';
import type { Platform, Random } from '../platform/ports.ts';
import { mappingOf } from '../security/mapping-rules.ts';
import { CLUSTER_SECRET, NODE, type Principal, USER } from '../security/principal.ts';
import { ScramClient } from '../security/scram-client.ts';
import { escapedTwice } from '../security/subject-names.ts';
import type { TokenCheck } from '../security/tokens.ts';
import { issuerKeys } from '../transport/issuer-keys.ts';
import { type Login, saslLogin } from '../transport/login.ts';
import type { NodeConfig } from './config.ts';
import { listenerConfigs, NODE_LISTENER } from './listener-config.ts';

/**
 * The proof by which a node shows another that it belongs to the cluster: both know the secret, and neither sends it.
 * While only some nodes have it, they talk to the others without a proof.
 */
export function nodeLogin({ nodeId, security }: NodeConfig, random: Random): Login | undefined {
  const { clusterSecret: password, acceptUnprovenNodes: isOptional } = security;
  if (password === undefined) return undefined;
  const scram = new ScramClient({ username: `node-${nodeId}`, password }, nodeDigests, random);
  return saslLogin({ mechanism: CLUSTER_SECRET, messages: () => scram.messages(), isOptional });
}

/** Finds out who shows a certificate: a node, or a user. One that no rule fits is anonymous. */
export function certificatePrincipal({ principalMapping, nodeSubject }: NodeConfig['security']['tls']) {
  const nameOf = mappingOf(principalMapping);
  const ofNodes = nodeSubject === undefined ? undefined : new RegExp(`^(?:${nodeSubject})$`);
  return (subject: string): Principal | undefined => {
    if (ofNodes?.test(subject) || ofNodes?.test(escapedTwice(subject))) return { type: NODE, name: subject };
    const name = nameOf(subject);
    return name === undefined ? undefined : { type: USER, name };
  };
}

/** Returns whether nodes are known by more than their names. */
export const haveNodesProof = ({ security }: NodeConfig): boolean =>
  security.clusterSecret !== undefined || security.tls.nodeSubject !== undefined;

/** Returns whether only its principal makes a caller a node. Otherwise its client id is enough. */
export const mustNodesAuthenticate = (config: NodeConfig): boolean =>
  haveNodesProof(config) && !config.security.acceptUnprovenNodes;

/**
 * Returns a function that tells on which listeners every caller has to prove who it is. Nodes connect to one of
 * them, and may have no proof.
 */
export function mustLogIn(config: NodeConfig): (listener: string) => boolean {
  const names = listenerConfigs(config)
    .filter(
      ({ name, loginRequired }) => loginRequired && (name !== NODE_LISTENER || mustNodesAuthenticate(config)),
    )
    .map(({ name }) => name);
  return (listener) => names.includes(listener);
}

/** The part of a node's config by which it decides who may do what. */
export function accessRules(config: NodeConfig): AccessControlOptions {
  const loginRequiredAt = new Map(
    listenerConfigs(config).map(({ name, loginRequired }) => [name, loginRequired]),
  );
  return { ...config.security, haveNodesProof: haveNodesProof(config), loginRequiredAt };
}

/** The part of a node's config by which it checks logins. */
export function loginRules(
  { security, limits }: NodeConfig,
  { clock, pbkdf2 }: Pick<Platform, 'clock' | 'pbkdf2'>,
) {
  const { clusterSecret, acceptedClusterSecrets, connectionsMaxReauthMs, oauthBearer } = security;
  const { jwksEndpointUrl, ...rules } = oauthBearer;
  const tokens: TokenCheck | undefined =
    jwksEndpointUrl === undefined ? undefined : { rules, keys: issuerKeys(jwksEndpointUrl, clock), clock };
  const clusterSecrets = clusterSecret === undefined ? [] : [clusterSecret, ...acceptedClusterSecrets];
  return { clusterSecrets, connectionsMaxReauthMs, tokens, limits, pbkdf2 };
}
