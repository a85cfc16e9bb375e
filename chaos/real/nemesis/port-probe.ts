import { connect } from 'node:net';

const RETRY_MS = 15;
const LOOK_TIMEOUT_MS = 1000;

/** The result of a connection attempt. `silent` is inconclusive. */
type ProbeResult = 'listens' | 'refuses' | 'silent';

/**
 * Tracks whether a node is listening, so that its proxies listen only while it does. Connections to a dead
 * node must be refused even through a proxy, because fast failure detection depends on that.
 */
export class PortProbe {
  readonly host: string;
  readonly port: number;
  isUp = true;
  readonly #onChange = new Set<() => void>();
  #looking: Promise<void> | undefined;
  #timer: NodeJS.Timeout | undefined;
  #closed = false;

  constructor(host: string, port: number) {
    this.host = host;
    this.port = port;
  }

  onChange(listener: () => void): void {
    this.#onChange.add(listener);
  }

  /** Probes the node's port. Called when a connection closes or fails. */
  look(): Promise<void> {
    this.#looking ??= this.#look().finally(() => {
      this.#looking = undefined;
    });
    return this.#looking;
  }

  close(): void {
    this.#closed = true;
    clearTimeout(this.#timer);
  }

  async #look(): Promise<void> {
    const response = await this.#probe();
    if (this.#closed) return;
    clearTimeout(this.#timer);
    if (response !== 'silent' && this.isUp !== (response === 'listens')) {
      this.isUp = response === 'listens';
      for (const listener of this.#onChange) listener();
    }
    if (!this.isUp) this.#timer = setTimeout(() => void this.look(), RETRY_MS);
  }

  #probe(): Promise<ProbeResult> {
    return new Promise((resolve) => {
      const socket = connect({ host: this.host, port: this.port, timeout: LOOK_TIMEOUT_MS });
      const response = (what: ProbeResult) => {
        socket.destroy();
        resolve(what);
      };
      socket.once('connect', () => response('listens'));
      socket.once('timeout', () => response('silent'));
      socket.once('error', ({ code }: NodeJS.ErrnoException) =>
        response(code === 'ECONNREFUSED' ? 'refuses' : 'silent'),
      );
    });
  }
}
