import { createServer, type Server, type Socket } from 'node:net';
import { nodeRandom } from '../core/platform/crypto/random.ts';
import { retry } from '../core/platform/time/retry.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';
import type { ListenAddress, Sockets } from '../core/transport/tcp/sockets.ts';

/**
 * Ports are chosen below the ephemeral range, so that an outgoing connection cannot take the port of a
 * stopped node before it restarts. They are above 10080, the last of the Fetch standard's "bad ports", which
 * `fetch` and browsers block.
 */
const PORT_MIN = 10_081;
const PORT_MAX = 32_000;
const DRAWS_MAX = 100;
/**
 * The time in milliseconds that a restarting node waits for its previous port to become free. Another process
 * may have bound the port while the node was down.
 */
const PORT_TIMEOUT_MS = 2000;
const PORT_RETRY_MS = 20;

/** A port that a placeholder server keeps reserved until the node starts listening on it. */
export interface HeldPort {
  readonly port: number;
  readonly server: Server;
}

/**
 * Reserves a free port by binding to it until a listener takes over. This fixes every node's address before
 * the first node starts.
 * @throws Error if no free port is found
 */
export async function holdFreePort(host: string): Promise<HeldPort> {
  for (let draw = 1; ; draw += 1) {
    const port = PORT_MIN + Math.floor(nodeRandom.float() * (PORT_MAX - PORT_MIN));
    try {
      return await bind(host, port);
    } catch (error) {
      if (draw === DRAWS_MAX) throw error;
    }
  }
}

/**
 * Reserves a node's previous ports for its restart.
 * @throws Error if a port stays in use
 */
export async function holdPorts(host: string, ports: readonly number[]): Promise<HeldPort[]> {
  const held: HeldPort[] = [];
  try {
    for (const port of ports) held.push(await holdPort(host, port));
    return held;
  } catch (error) {
    for (const { server } of held) server.close();
    throw error;
  }
}

function holdPort(host: string, port: number): Promise<HeldPort> {
  return retry(
    nodeTimers,
    () => bind(host, port),
    (error, failures) => {
      if (failures * PORT_RETRY_MS > PORT_TIMEOUT_MS) throw error;
      return PORT_RETRY_MS;
    },
  );
}

/** Reserves the given port. @throws Error if it is in use */
export function bind(host: string, port: number): Promise<HeldPort> {
  return new Promise((resolve, reject) => {
    // Connections to a node that has not started are closed at once.
    const server = createServer((socket) => socket.destroy());
    server.once('error', reject);
    server.listen({ host, port, exclusive: true }, () => {
      server.off('error', reject);
      resolve({ port, server });
    });
  });
}

/**
 * Tracks the sockets of one node, so that they can be frozen or closed as if its process were stopped or
 * killed.
 */
export class NodeSockets implements Sockets {
  readonly #held = new Map<number, Server>();
  readonly #sockets = new Set<Socket>();
  readonly #frozen = new Map<Socket, { wasReading: boolean; readonly onResume: () => void }>();
  /**
   * Callbacks that accept the connections that arrived while the node was paused. They emulate the listen
   * backlog.
   */
  readonly #accepts: (() => void)[] = [];
  #state: 'running' | 'frozen' | 'gone' = 'running';

  /** Stores the reserved ports, so that later calls to `listen` reuse their bound sockets. */
  take(held: readonly HeldPort[]): void {
    for (const { port, server } of held) {
      if (this.#state === 'gone') server.close();
      else this.#held.set(port, server);
    }
  }

  listen(server: Server, { host, port, backlog }: ListenAddress): void {
    this.#acceptThrough(server);
    const held = this.#held.get(port);
    this.#held.delete(port);
    if (held === undefined) server.listen({ host, port, backlog });
    else server.listen(held, backlog);
  }

  dialed(socket: Socket): void {
    this.#add(socket);
    if (this.#state === 'frozen') this.#freeze(socket);
  }

  /** Stops all reading and writing, though every socket stays open. */
  freeze(): void {
    if (this.#state !== 'running') return;
    this.#state = 'frozen';
    for (const socket of this.#sockets) this.#freeze(socket);
  }

  thaw(): void {
    if (this.#state !== 'frozen') return;
    this.#state = 'running';
    for (const [socket, { wasReading, onResume }] of this.#frozen) {
      socket.off('resume', onResume);
      socket.uncork();
      if (wasReading) socket.resume();
    }
    this.#frozen.clear();
    for (const accept of this.#accepts.splice(0)) accept();
  }

  /** Destroys every socket without a closing handshake, and releases the reserved ports. */
  destroy(): void {
    this.#state = 'gone';
    this.#frozen.clear();
    this.#accepts.length = 0;
    for (const socket of this.#sockets) socket.destroy();
    for (const server of this.#held.values()) server.close();
    this.#held.clear();
  }

  /**
   * Wraps the server's connection listeners, so that a paused node does not see new connections until it
   * resumes.
   */
  #acceptThrough(server: Server): void {
    const listeners = server.listeners('connection');
    server.removeAllListeners('connection');
    server.on('connection', (socket: Socket) => {
      this.#add(socket);
      const accept = () => {
        for (const listener of listeners) listener.call(server, socket);
      };
      if (this.#state === 'frozen') this.#accepts.push(accept);
      else if (this.#state === 'running') accept();
    });
  }

  #add(socket: Socket): void {
    if (this.#state === 'gone') {
      socket.destroy();
      return;
    }
    this.#sockets.add(socket);
    socket.once('close', () => {
      this.#sockets.delete(socket);
      this.#frozen.delete(socket);
    });
  }

  #freeze(socket: Socket): void {
    const state = {
      wasReading: socket.readableFlowing !== false,
      // Pause the socket again if an operation that was in flight resumes it while the node is paused.
      onResume: () => {
        state.wasReading = true;
        socket.pause();
      },
    };
    this.#frozen.set(socket, state);
    socket.cork();
    socket.pause();
    socket.on('resume', state.onResume);
  }
}
