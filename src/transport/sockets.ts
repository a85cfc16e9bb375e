import type { Server, Socket } from 'node:net';
import type { ListenOptions } from '../platform/ports.ts';

export interface ListenAddress {
  readonly host: string;
  readonly port: number;
  readonly backlog: number;
}

/**
 * Provides the sockets of a node. Several nodes in one process (`odradek/testing`) each bring their own
 * provider. It binds to a port that is held already, and ends or freezes all sockets of one node, as the
 * kernel does with a process.
 */
export interface Sockets {
  /** Makes the server listen; its `listening` or `error` event follows. */
  listen(server: Server, address: ListenAddress): void;
  /** Called when a connection is being opened from here. */
  dialed(socket: Socket): void;
}

export const remoteOf = ({ remoteAddress, remotePort }: Socket): string => `${remoteAddress}:${remotePort}`;

/** Sockets beyond `connectionsMax`, for health checks and for handshakes that are under way. */
const SOCKETS_EXTRA = 64;

/** Limits the sockets of the server that has the port, before anything is read from them. */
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
