import type { Clock, Timer, Timers } from '../platform/ports.ts';
import {
  addressOf,
  type ConnectionLimit,
  type ConnectionLimiter,
  type ConnectionLimits,
} from './connection-limiter.ts';

/**
 * The maximum number of sockets "on probation" per listener. Such a socket exceeds a connection limit, but
 * stays open briefly in case it comes from another node (see `ConnectionGate`).
 */
export const PROBATION_SOCKETS_MAX = 64;
/**
 * The maximum number of sockets from one IP address that stay open despite exceeding a connection limit, in
 * case they come from other nodes. It is large enough for several nodes on one machine to reconnect
 * simultaneously.
 */
const PROBATION_SOCKETS_PER_ADDRESS_MAX = 16;

/** A handle that tracks how one socket counts against the connection limits. */
export interface Slot {
  /**
   * The connection limit that the socket exceeds, if any. Such a socket is closed soon unless it identifies
   * itself as a node.
   */
  readonly exceeded: ConnectionLimit | undefined;
  /**
   * Admits the socket as an inter-node connection, even if it exceeded a limit. The socket no longer counts
   * against the per-address limit.
   */
  admitAsPeer(): void;
  /** Logs and counts the socket as refused. Repeated calls have no effect. */
  reportRefusal(): void;
  /** Removes the socket from the connection counts. Repeated calls have no effect. */
  release(): void;
}

export interface ConnectionGateOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  /**
   * The per-address connection counts. A node's listeners share them, because per-address limits apply across
   * all listeners.
   */
  readonly limiter: ConnectionLimiter;
  readonly limitsOf: (remote: string) => ConnectionLimits;
  /**
   * How long a socket that exceeds a connection limit stays open so that it can identify itself as another
   * node, since nodes are exempt. With 0 it is closed immediately.
   */
  readonly probationMs: number;
  readonly onRefused: (limit: ConnectionLimit, remote: string) => void;
}

interface Entry {
  readonly remote: string;
  readonly close: () => void;
  state: 'client' | 'peer' | 'probation' | 'released';
  exceeded: ConnectionLimit | undefined;
  timer: Timer | undefined;
  isReported: boolean;
}

/**
 * Applies the connection limits to a listener's sockets from the moment they are accepted.
 *
 * An over-limit socket may belong to another node or a health check, which is known only after a handshake.
 * It is therefore kept open briefly, "on probation". If too many sockets are on probation, the oldest one
 * from the address with the most is closed, so that a connection flood cannot lock out a node.
 */
export class ConnectionGate {
  readonly #options: ConnectionGateOptions;
  readonly #slots = new Map<string, Slot>();
  /** The over-limit sockets that may still identify themselves as nodes, keyed by IP address, oldest first. */
  readonly #onProbation = new Map<string, Set<Entry>>();
  #admitted = 0;

  constructor(options: ConnectionGateOptions) {
    this.#options = options;
  }

  /** Returns the connection-limit state of the open socket with the given remote address. */
  slotOf(remote: string): Slot | undefined {
    return this.#slots.get(remote);
  }

  /** Counts a new socket. If it is refused, `close` is called, possibly synchronously. */
  enter(remote: string, close: () => void): Slot {
    const exceeded = this.#count(remote);
    const state = exceeded ? 'probation' : 'client';
    const entry: Entry = { remote, close, state, exceeded, timer: undefined, isReported: false };
    const slot: Slot = {
      get exceeded() {
        return entry.exceeded;
      },
      admitAsPeer: () => this.#admitAsPeer(entry),
      reportRefusal: () => this.#report(entry),
      release: () => {
        if (this.#slots.get(remote) === slot) this.#slots.delete(remote);
        this.#release(entry);
      },
    };
    this.#slots.set(remote, slot);
    if (exceeded) this.#beginProbation(entry);
    return slot;
  }

  /** Counts a client's socket, or returns the limit that it would exceed. */
  #count(remote: string): ConnectionLimit | undefined {
    const { limiter, limitsOf, clock } = this.#options;
    const limits = limitsOf(remote);
    const exceeded =
      limiter.opened(remote, limits, clock.monotonicMs()) ??
      (this.#admitted >= limits.connectionsMax ? 'connectionsMax' : undefined);
    if (exceeded) limiter.closed(remote);
    else this.#admitted++;
    return exceeded;
  }

  #beginProbation(entry: Entry): void {
    const { timers, probationMs } = this.#options;
    if (probationMs === 0) {
      this.#refuse(entry);
      return;
    }
    entry.timer = timers.set(probationMs, () => this.#refuse(entry));
    const address = addressOf(entry.remote);
    this.#onProbation.set(address, (this.#onProbation.get(address) ?? new Set<Entry>()).add(entry));
    const groups = [...this.#onProbation.values()];
    const total = groups.reduce((sum, { size }) => sum + size, 0);
    const largest = groups.reduce((most, group) => (group.size > most.size ? group : most));
    const [oldest] = largest;
    const isCrowded = total > PROBATION_SOCKETS_MAX || largest.size > PROBATION_SOCKETS_PER_ADDRESS_MAX;
    if (isCrowded && oldest) this.#refuse(oldest);
  }

  #admitAsPeer(entry: Entry): void {
    if (entry.state === 'peer' || entry.state === 'released') return;
    this.#release(entry);
    entry.state = 'peer';
    entry.exceeded = undefined;
    this.#admitted++;
  }

  #refuse(entry: Entry): void {
    this.#report(entry);
    this.#release(entry);
    entry.close();
  }

  #report(entry: Entry): void {
    if (entry.isReported || entry.exceeded === undefined) return;
    entry.isReported = true;
    this.#options.onRefused(entry.exceeded, entry.remote);
  }

  #release(entry: Entry): void {
    const { state, remote, timer } = entry;
    entry.state = 'released';
    if (state === 'client') this.#options.limiter.closed(remote);
    if (state === 'client' || state === 'peer') this.#admitted--;
    if (state !== 'probation') return;
    if (timer) this.#options.timers.clear(timer);
    const group = this.#onProbation.get(addressOf(remote));
    group?.delete(entry);
    if (group?.size === 0) this.#onProbation.delete(addressOf(remote));
  }
}
