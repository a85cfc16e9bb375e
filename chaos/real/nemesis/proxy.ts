import { connect, createServer, type Server, type Socket } from 'node:net';
import type { PortProbe } from './port-probe.ts';
import { CLEAR, type Conditions, Stream } from './stream.ts';

/** `forward` is from the connecting side to the node, and `backward` is the reverse. */
export type Direction = 'forward' | 'backward';

interface Carried {
  readonly dialer: Socket;
  readonly target: Socket;
  readonly forward: Stream;
  readonly backward: Stream;
}

/** A TCP proxy for all connections from one node or client to one node. */
export class LinkProxy {
  readonly from: string;
  readonly to: string;
  /** The address at which it listens. */
  readonly host: string;
  readonly port: number;
  readonly #dialsFrom: string | undefined;
  readonly #probe: PortProbe;
  readonly #random: () => number;
  #conditions: Record<Direction, Conditions> = { forward: CLEAR, backward: CLEAR };
  readonly #carried = new Set<Carried>();
  /** Connections accepted while the link is blocked. They behave like unanswered connection attempts. */
  readonly #waiting = new Set<Socket>();
  #server: Server | undefined;

  constructor(o: {
    readonly from: string;
    readonly to: string;
    readonly host: string;
    readonly port: number;
    /** The source address of outgoing connections. By default the kernel chooses it. */
    readonly dialsFrom?: string | undefined;
    readonly probe: PortProbe;
    readonly random: () => number;
  }) {
    this.from = o.from;
    this.to = o.to;
    this.port = o.port;
    this.host = o.host;
    this.#dialsFrom = o.dialsFrom;
    this.#probe = o.probe;
    this.#random = o.random;
    o.probe.onChange(() => this.#listenOrNot());
  }

  get name(): string {
    return `${this.from}->${this.to}`;
  }

  /** Probes the node, and starts listening if it is up. */
  async open(): Promise<void> {
    await this.#probe.look();
    await this.#listenOrNot();
  }

  close(): void {
    this.#server?.close();
    this.#server = undefined;
    for (const socket of this.#waiting) socket.destroy();
    for (const { dialer, target } of this.#carried) {
      dialer.destroy();
      target.destroy();
    }
  }

  /** Updates the given conditions for a direction and keeps the others. */
  set(direction: Direction | 'both', conditions: Partial<Conditions>): void {
    for (const each of directionsOf(direction)) {
      this.#conditions = { ...this.#conditions, [each]: { ...this.#conditions[each], ...conditions } };
    }
    for (const { forward, backward } of this.#carried) {
      forward.update();
      backward.update();
    }
    void this.#listenOrNot();
    if (!this.#isCut) for (const socket of this.#waiting) this.#admit(socket);
  }

  cut(direction: Direction | 'both' = 'both'): void {
    this.set(direction, { cut: true });
  }

  /** Restores normal conditions. Half-open connections stay half-open. */
  heal(): void {
    this.set('both', CLEAR);
  }

  /** Resets all open connections. */
  drop(): void {
    for (const { dialer, target } of this.#carried) {
      dialer.resetAndDestroy();
      target.resetAndDestroy();
    }
  }

  /**
   * Makes existing connections silently discard data, as after the reboot of a firewall between the two ends.
   * New connections are not affected.
   */
  halfOpen(): void {
    for (const { forward, backward } of this.#carried) {
      forward.swallow();
      backward.swallow();
    }
  }

  /** The number of half-open connections that the connecting side has not closed yet. */
  get halfOpenConnections(): number {
    const isTrusted = ({ dialer }: Carried) => !dialer.readableEnded && !dialer.destroyed;
    return [...this.#carried].filter((carried) => carried.forward.swallows && isTrusted(carried)).length;
  }

  get #isCut(): boolean {
    return this.#conditions.forward.cut || this.#conditions.backward.cut;
  }

  /**
   * Listens while the node is up. A blocked link also listens, because it must not reveal that the node is
   * dead.
   */
  async #listenOrNot(): Promise<void> {
    const shall = this.#isCut || this.#probe.isUp;
    if (!shall) {
      this.#server?.close();
      this.#server = undefined;
    } else if (this.#server === undefined) {
      const server = createServer({ allowHalfOpen: true }, (socket) => this.#accept(socket));
      this.#server = server;
      await new Promise<void>((resolve, reject) => {
        server.once('error', reject);
        server.listen({ host: this.host, port: this.port, backlog: 1024 }, resolve);
      });
    }
  }

  #accept(dialer: Socket): void {
    dialer.on('error', () => {});
    if (!this.#isCut) {
      this.#connect(dialer);
      return;
    }
    this.#waiting.add(dialer);
    dialer.on('close', () => this.#waiting.delete(dialer));
  }

  #admit(dialer: Socket): void {
    this.#waiting.delete(dialer);
    if (!dialer.destroyed) this.#connect(dialer);
  }

  #connect(dialer: Socket): void {
    const { host, port } = this.#probe;
    const from = this.#dialsFrom === undefined ? {} : { localAddress: this.#dialsFrom };
    const target = connect({ host, port, allowHalfOpen: true, ...from });
    for (const socket of [dialer, target]) socket.setNoDelay(true);
    const looked = () => this.#probe.look();
    const reset = () => {
      dialer.resetAndDestroy();
      target.resetAndDestroy();
    };
    const stream = (direction: Direction, from: Socket, to: Socket, beforeEnd: () => Promise<void>) =>
      new Stream({
        from,
        to,
        conditions: () => this.#conditions[direction],
        random: this.#random,
        beforeEnd,
        onReset: reset,
      });
    const carried: Carried = {
      dialer,
      target,
      forward: stream('forward', dialer, target, async () => {}),
      backward: stream('backward', target, dialer, looked),
    };
    this.#carried.add(carried);
    const forget = () => {
      if (dialer.destroyed && target.destroyed) this.#carried.delete(carried);
    };
    dialer.on('close', forget);
    target.on('close', forget);
  }
}

const directionsOf = (direction: Direction | 'both'): Direction[] =>
  direction === 'both' ? ['forward', 'backward'] : [direction];
