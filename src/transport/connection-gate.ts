import type { Clock, Timer, Timers } from '../platform/ports.ts';
import {
  addressOf,
  type ConnectionLimit,
  type ConnectionLimiter,
  type ConnectionLimits,
} from './connection-limiter.ts';

/** The sockets that one listener keeps on probation. */
export const PROBATION_SOCKETS_MAX = 64;
/** Those from one address: enough for several nodes on one machine that reconnect at the same moment. */
const PROBATION_SOCKETS_PER_ADDRESS_MAX = 16;

/** The place of one socket in the connection limits. */
export interface Slot {
  /** The limit that the socket exceeds. While this is set, the socket is on probation. */
  readonly exceeded: ConnectionLimit | undefined;
  /** Ends the probation of another node's socket, which no longer counts against its address. */
  admitAsPeer(): void;
  /** Logs and counts that the socket is refused, once. */
  reportRefusal(): void;
  /** Stops counting the socket. It may be called more than once. */
  release(): void;
}

export interface ConnectionGateOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  /** Shared by the listeners of a node, because the limits of an address apply to all of them together. */
  readonly limiter: ConnectionLimiter;
  readonly limitsOf: (remote: string) => ConnectionLimits;
  /** The time in which a socket beyond a limit has to turn out to be a node's; 0 closes it at once. */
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
 * Applies the connection limits to the sockets of one listener, from the moment they are accepted.
 *
 * A socket beyond a limit may belong to another node or to a health check, which shows only after a handshake. It
 * is therefore kept on probation for a short time. When too many are, the address with the most of them loses its
 * oldest one, so a flood from some addresses does not keep a node out.
 */
export class ConnectionGate {
  readonly #options: ConnectionGateOptions;
  readonly #slots = new Map<string, Slot>();
  /** By address, oldest first. */
  readonly #onProbation = new Map<string, Set<Entry>>();
  #admitted = 0;

  constructor(options: ConnectionGateOptions) {
    this.#options = options;
  }

  /** Returns the slot of an open socket. */
  slotOf(remote: string): Slot | undefined {
    return this.#slots.get(remote);
  }

  /** Counts a new socket. `close` ends it, possibly before this returns. */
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

  /** Counts a client's socket, unless it exceeds a limit. Returns that limit. */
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
