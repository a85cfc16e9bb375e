import type { Server, Socket } from 'node:net';
import { nextTick } from '../../platform/time/timers.ts';
import { reasonOfSocketError } from './close-reason.ts';

/** Linux's default for `net.core.somaxconn`, which caps it. A client beyond it retries only after a second or more. */
export const LISTEN_BACKLOG = 4096;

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

/**
 * Calls `onReset` if a write finds that the peer has gone. Node.js would destroy the socket instead, together with
 * the requests that the kernel has received and the process has not read. The end of those closes the socket.
 */
export function readAfterReset(socket: Socket, onReset: () => void): void {
  const { _write, _writev } = socket;
  const tolerant = (done: (error?: Error | null) => void) => (error?: Error | null) => {
    const isReset = error && reasonOfSocketError(error).code === 'reset';
    done(isReset ? null : error);
    if (isReset) nextTick(onReset);
  };
  socket._write = (chunk, encoding, done) => _write.call(socket, chunk, encoding, tolerant(done));
  if (_writev) socket._writev = (chunks, done) => _writev.call(socket, chunks, tolerant(done));
}

export const systemSockets: Sockets = {
  listen: (server, address) => {
    server.listen(address);
  },
  dialed: () => {},
};
