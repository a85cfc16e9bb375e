import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import { ProxyConnection } from '../../../protocol/messages/proxy-connection.ts';
import { serves } from '../serves.ts';

/**
 * Accepts a connection on which another node proxies one of its clients. The client's address and certificate
 * subject are used only if the proxy is trusted. Otherwise the client gets the proxy's address, and can still
 * authenticate with SASL.
 */
export const proxyConnection = serves(ProxyConnection, ({ access }, original, { caller }) => {
  const { remote, listener } = caller;
  const isTrusted = access.isTrustedProxy(caller.principal);
  caller.handOver(isTrusted ? original : { remote, listener, isEncrypted: false, subject: null });
  return { errorCode: ERROR_CODE.NONE };
});
