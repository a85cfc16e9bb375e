import type { Clock, Timer, Timers } from '../../platform/ports.ts';
import {
  addressOf,
  type ConnectionLimit,
  type ConnectionLimiter,
  type ConnectionLimits,
} from './connection-limiter.ts';
import { Groups } from './groups.ts';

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
  /**
   * Counts a trusted proxy's socket against the limits of the client that it now carries, which may set
   * `exceeded`. Returns a function to call when that client is done. It has no effect on other sockets.
   */
  carry(client: string): () => void;
  /** Sets whether the caller has shown who it is. Until then, its socket may be closed to make room for another. */
  setEstablished(isEstablished: boolean): void;
  /**
   * Passes the slot from the socket to its connection, which may outlive it. The connection must call `release`, and
   * `close` is called if it is refused later.
   */
  adopt(close: () => void): void;
  /** Releases the slot unless a connection has adopted it. */
  onSocketClosed(): void;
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
  /** Whether a socket comes from a trusted proxy, whose own address is not limited. */
  readonly isProxy?: (remote: string) => boolean;
  /** Whether a full listener closes a socket that is not established, rather than refuse a new one. */
  readonly makesRoom?: () => boolean;
  readonly onRefused: (limit: ConnectionLimit, remote: string) => void;
}

interface Entry {
  /** The socket's address, or that of the last client that a proxy has carried on it. */
  remote: string;
  /** Whether `remote` is counted against the limits of its address. */
  isCounted: boolean;
  hasCarried: boolean;
  readonly close: () => void;
  /** Set once a connection has adopted the slot. */
  closeConnection: (() => void) | undefined;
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
 *
 * On a node that serves end users, strangers must not lock out services either. When its listener is full, the
 * oldest socket that is not established, from the address with the most, makes room for a new one.
 */
export class ConnectionGate {
  readonly #options: ConnectionGateOptions;
  readonly #slots = new Map<string, Slot>();
  /** The over-limit sockets that may still identify themselves as nodes, keyed by IP address, oldest first. */
  readonly #onProbation = new Groups<Entry>();
  /** The admitted sockets whose callers have not shown who they are, by IP address. */
  readonly #unestablished = new Groups<Entry>();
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
    const isProxy = this.#options.isProxy?.(remote) ?? false;
    const exceeded = this.#count(remote, isProxy);
    const entry: Entry = {
      remote,
      isCounted: !isProxy && !exceeded,
      hasCarried: false,
      close,
      closeConnection: undefined,
      state: exceeded ? 'probation' : 'client',
      exceeded,
      timer: undefined,
      isReported: false,
    };
    const forget = (name: string) => this.#slots.get(name) === slot && this.#slots.delete(name);
    const slot: Slot = {
      get exceeded() {
        return entry.exceeded;
      },
      admitAsPeer: () => this.#admitAsPeer(entry),
      carry: (client) => {
        if (!isProxy || entry.state !== 'client') return () => {};
        this.#slots.set(client, slot);
        this.#carry(entry, client);
        return () => {
          if (client !== remote) forget(client);
          if (entry.remote === client) this.#uncount(entry);
        };
      },
      setEstablished: (isEstablished) => {
        if (isEstablished) this.#unestablished.delete(addressOf(entry.remote), entry);
        else if (entry.state === 'client') this.#unestablished.add(addressOf(entry.remote), entry);
      },
      adopt: (closeConnection) => {
        entry.closeConnection = closeConnection;
      },
      onSocketClosed: () => {
        if (!entry.closeConnection) slot.release();
      },
      reportRefusal: () => this.#report(entry),
      release: () => {
        forget(remote);
        forget(entry.remote);
        this.#release(entry);
      },
    };
    this.#slots.set(remote, slot);
    if (exceeded) this.#beginProbation(entry);
    else slot.setEstablished(false);
    return slot;
  }

  /** Counts a client's socket, or returns the limit that it would exceed. */
  #count(remote: string, isProxy: boolean): ConnectionLimit | undefined {
    const { limiter, limitsOf, clock } = this.#options;
    const limits = limitsOf(remote);
    const nowMs = clock.monotonicMs();
    const exceeded =
      (isProxy ? limiter.accepted(limits, nowMs) : limiter.opened(remote, limits, nowMs)) ??
      (this.#admitted < limits.connectionsMax || this.#makeRoom() ? undefined : 'connectionsMax');
    if (!exceeded) this.#admitted++;
    else if (!isProxy) limiter.closed(remote);
    return exceeded;
  }

  #makeRoom(): boolean {
    const oldest = this.#options.makesRoom?.() ? this.#unestablished.oldestOfLargest : undefined;
    if (oldest === undefined) return false;
    oldest.exceeded = 'connectionsMax';
    this.#refuse(oldest);
    return true;
  }

  #carry(entry: Entry, client: string): void {
    const { limiter, limitsOf, clock } = this.#options;
    this.#uncount(entry);
    this.#unestablished.delete(addressOf(entry.remote), entry);
    this.#unestablished.add(addressOf(client), entry);
    // Further HTTP requests on a kept socket are not new connections.
    const isNew = !entry.hasCarried;
    entry.remote = client;
    entry.hasCarried = true;
    entry.isCounted = true;
    entry.exceeded = limiter.openedFrom(client, limitsOf(client), clock.monotonicMs(), isNew);
    if (entry.exceeded === undefined) return;
    this.#release(entry);
    entry.state = 'probation';
    this.#beginProbation(entry);
  }

  #uncount(entry: Entry): void {
    if (entry.isCounted) this.#options.limiter.closed(entry.remote);
    entry.isCounted = false;
  }

  #beginProbation(entry: Entry): void {
    const { timers, probationMs } = this.#options;
    if (probationMs === 0) {
      this.#refuse(entry);
      return;
    }
    entry.timer = timers.set(probationMs, () => this.#refuse(entry));
    const waiting = this.#onProbation;
    waiting.add(addressOf(entry.remote), entry);
    const isCrowded =
      waiting.size > PROBATION_SOCKETS_MAX || waiting.largestSize > PROBATION_SOCKETS_PER_ADDRESS_MAX;
    const oldest = waiting.oldestOfLargest;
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
    entry.closeConnection?.();
  }

  #report(entry: Entry): void {
    if (entry.isReported || entry.exceeded === undefined) return;
    entry.isReported = true;
    this.#options.onRefused(entry.exceeded, entry.remote);
  }

  #release(entry: Entry): void {
    const { state, remote, timer } = entry;
    entry.state = 'released';
    this.#uncount(entry);
    this.#unestablished.delete(addressOf(remote), entry);
    if (state === 'client' || state === 'peer') this.#admitted--;
    if (state !== 'probation') return;
    if (timer) this.#options.timers.clear(timer);
    this.#onProbation.delete(addressOf(remote), entry);
  }
}
