/**
 * A client that reaches one address alone, such as a page behind a proxy, names the node that it means there. The node
 * that answers opens a connection of its own to that one, says for whom it is, and passes on every message either way.
 * So the client talks to each node as though nobody were between them, and an end of either connection ends the other.
 */

import type { Connection, ConnectionHandlers, Logger } from '../platform/ports.ts';
import type { Peers } from './peers.ts';

/** Reading from one side pauses while the other has not taken this much. */
const BUFFERED_BYTES_MAX = 1024 * 1024;

export class ConnectionProxy {
  readonly #peers: Pick<Peers, 'connectFor'>;
  readonly #logger: Logger;

  constructor(peers: Pick<Peers, 'connectFor'>, logger: Logger) {
    this.#peers = peers;
    this.#logger = logger;
  }

  /** Connects a caller of this node with the other node. */
  connect(caller: Connection, nodeId: number, listener: string): ConnectionHandlers {
    const { remote, tls } = caller;
    let node: Connection | undefined;
    let isOver = false;
    const end = (reason: string) => {
      if (isOver) return;
      this.#logger.info({ peerId: nodeId, remote, reason }, 'A caller was cut off from another node');
      caller.close(`node ${nodeId}: ${reason}`);
    };
    const original = { remote, listener, isEncrypted: tls !== undefined, subject: tls?.subject ?? null };
    caller.setReading(false);
    this.#peers
      .connectFor(nodeId, original, {
        onMessage: (parts) => node && pass(parts, node, caller),
        onDrain: () => caller.setReading(true),
        onClose: ({ message }) => end(message),
      })
      .then(
        (connection) => {
          node = connection;
          if (isOver) node.close();
          else caller.setReading(true);
        },
        (error: Error) => end(error.message),
      );
    return {
      onMessage: (parts) => node && pass(parts, caller, node),
      onDrain: () => node?.setReading(true),
      onClose: () => {
        isOver = true;
        node?.close();
      },
    };
  }
}

function pass(parts: Uint8Array[], from: Connection, to: Connection): void {
  to.send(parts);
  if (to.bufferedBytes > BUFFERED_BYTES_MAX) from.setReading(false);
}
