import { isLoopback } from '../platform/text/address.ts';
import type { NodeConfig } from './config.ts';
import { type ListenerConfig, listenerConfigs } from './listener-config.ts';
import { haveNodesProof } from './node-login.ts';

/**
 * Returns the names of the listeners that are reachable from other machines and do not require
 * authentication.
 */
export function openListeners(config: NodeConfig): string[] {
  const { acls, allowEveryoneIfNoAclFound, acceptUnprovenNodes } = config.security;
  const isAnybodyANode = !haveNodesProof(config) || acceptUnprovenNodes;
  const isOpen = ({ host, encoding, tls, loginRequired }: ListenerConfig) => {
    if (isLoopback(host) || (tls?.isRequired && tls.clientCertificates === 'required')) return false;
    const isAnybodyAClient = !loginRequired && (!acls || allowEveryoneIfNoAclFound);
    return isAnybodyAClient || (encoding === 'websocket' && isAnybodyANode);
  };
  return listenerConfigs(config)
    .filter(isOpen)
    .map(({ name }) => name);
}
