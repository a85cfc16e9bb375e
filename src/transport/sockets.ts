import type { Server, Socket } from 'node:net';
import type { ListenOptions } from '../platform/ports.ts';

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly backlog: number;
}

/**
 * Hooks into a node's sockets. `odradek/testing` gives each in-process node its own implementation, which
 * listens on a reserved port and can close or freeze all of the node's sockets to simulate a killed or
 * stopped process.
 */
export interface Sockets {
  /** Makes the server listen; its `listening` or `error` event follows. */
  listen(server: Server, address: ListenAddress): void;
  /** Called for each outgoing socket. */
  dialed(socket: Socket): void;
}

export const remoteOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress}:${remotePort}`;

/** Headroom above `connectionsMax` for health checks and handshakes in progress. */
const SOCKETS_EXTRA = 64;

/** Applies connection limits as sockets are accepted, before anything is read from them. */
export function limitSockets(server: Server, { onSocket, connectionsMax }: ListenOptions): void {
  if (onSocket === undefined) {
    server.maxConnections = connectionsMax + SOCKETS_EXTRA;
    return;
  }
  server.prependListener('connection', (socket: Socket) =>
    onSocket({
      remote: remoteOf(socket),
      destroy: () => socket.destroy(),
      onClose: (fn) => socket.once('close', fn),
    }),
  );
}

export const systemSockets: Sockets = {
  listen: (server, address) => {
    server.listen(address);
  },
  dialed: () => {},
};
