/**
 * Proxies connections for clients that can reach only one address, such as a browser behind a reverse proxy.
 * The client names the node that it wants. The receiving node connects to that node, identifies the client,
 * and relays all messages in both directions. Closing either connection closes the other.
 */

import type { Connection, ConnectionHandlers, Logger } from '../../platform/ports.ts';
import { PROXIED_CALLER_TIMED_OUT } from '../../transport/tcp/close-reason.ts';
import type { Peers } from '../peers/peers.ts';

/**
 * The proxy stops reading from one connection while more than this many bytes wait to be sent on the other
 * (backpressure).
 */
const BUFFERED_BYTES_MAX = 1024 * 1024;

export class ConnectionProxy {
  readonly #peers: Pick<Peers, 'connectFor'>;
  readonly #logger: Logger;

  constructor(peers: Pick<Peers, 'connectFor'>, logger: Logger) {
    this.#peers = peers;
    this.#logger = logger;
  }

  /** Proxies a client's connection to the node `nodeId`. */
  connect(caller: Connection, nodeId: number, listener: string): ConnectionHandlers {
    const { remote, tls } = caller;
    let node: Connection | undefined;
    let isClosed = false;
    const end = (reason: string) => {
      if (isClosed) return;
      this.#logger.info(
        { peerId: nodeId, remote, reason },
        'A proxied connection to another node was closed',
      );
      caller.close(`node ${nodeId}: ${reason}`);
    };
    const original = { remote, listener, isEncrypted: tls !== undefined, subject: tls?.subject ?? null };
    caller.setReading(false);
    this.#peers
      .connectFor(nodeId, original, {
        onMessage: (parts) => node && relay(parts, node, caller),
        onDrain: () => {
          caller.retain?.(0);
          caller.setReading(true);
        },
        onClose: ({ message }) => end(message),
      })
      .then(
        (connection) => {
          node = connection;
          if (isClosed) node.close();
          else caller.setReading(true);
        },
        (error: Error) => end(error.message),
      );
    return {
      onMessage: (parts) => {
        if (!node) return;
        relay(parts, caller, node);
        caller.retain?.(node.bufferedBytes);
      },
      onDrain: () => node?.setReading(true),
      // The remaining requests are still relayed, and their responses are dropped.
      onHangUp: () => node?.setReading(true),
      onClose: ({ code }) => {
        isClosed = true;
        node?.close(code === 'timeout' ? PROXIED_CALLER_TIMED_OUT : undefined);
      },
    };
  }
}

function relay(parts: Uint8Array[], from: Connection, to: Connection): void {
  to.send(parts);
  if (to.bufferedBytes > BUFFERED_BYTES_MAX) from.setReading(false);
}
