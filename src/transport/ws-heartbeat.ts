import type { Timer, Timers } from '../platform/ports.ts';

/**
 * The interval between WebSocket pings. Both sides send pings: a side that has paused reading cannot respond
 * to the other's, so its own pings show that it is alive.
 */
const PING_INTERVAL_MS = 2000;
/** An outgoing connection is considered dead, and is closed, if nothing arrives from the node for this long. */
const NODE_SILENCE_MS_MAX = 6000;
/**
 * An accepted connection is closed after this long without received data. The limit is generous because a
 * client that blocks its event loop cannot respond to pings. It exceeds a consumer's default session timeout,
 * so a blocked consumer stays connected for its whole session. If its process exits meanwhile, the
 * coordinator sees the connection close.
 */
export const CALLER_SILENCE_MS_MAX = 60_000;
/**
 * A connection is closed if it has unsent data and the peer reads none of it for this many ping intervals.
 * The count starts only once the kernel's socket buffers, which hold several megabytes, are full.
 */
const STALLED_INTERVALS_MAX = 15;

/** The part of a connection that the heartbeat needs. */
export interface MonitoredConnection {
  ping(): void;
  /** A counter that increases with any received data, including pongs. */
  receiveProgress(): number;
  /** A counter that increases when a send backlog drains, which shows that the peer is reading. */
  drainedBytes(): number;
  /** Bytes not yet written to the kernel. */
  readonly bufferedBytes: number;
  /** The number of messages sent and received. */
  readonly messages: number;
  /** False while reading is paused, during which silence is expected. */
  readonly reading: boolean;
  timedOut(message: string): void;
}

interface State {
  receiveProgress: number;
  drained: number;
  messages: number;
  silentIntervals: number;
  stalledIntervals: number;
  idleIntervals: number;
}

/**
 * Monitors all connections of a dialer or listener with one timer. It closes connections whose peer is silent
 * or has stopped reading, and idle ones if `idleTimeoutMs` is set.
 */
export class Heartbeat {
  readonly #watched = new Map<MonitoredConnection, State>();
  readonly #timers: Timers;
  readonly #idleIntervalsMax: number;
  readonly #silentIntervalsMax: number;
  /**
   * A peer is pinged once it has been silent for this many intervals: one for a node, and 24 for a client,
   * since pings are the main cost of thousands of idle connections.
   */
  readonly #pingAfterIntervals: number;
  #timer: Timer | undefined;

  constructor(timers: Timers, idleTimeoutMs = Number.POSITIVE_INFINITY, silenceMsMax = NODE_SILENCE_MS_MAX) {
    this.#silentIntervalsMax = Math.ceil(silenceMsMax / PING_INTERVAL_MS);
    this.#pingAfterIntervals = Math.max(1, Math.floor((this.#silentIntervalsMax * 5) / 6) - 1);
    this.#timers = timers;
    this.#idleIntervalsMax = Math.ceil(idleTimeoutMs / PING_INTERVAL_MS);
  }

  add(connection: MonitoredConnection): void {
    this.#watched.set(connection, {
      receiveProgress: connection.receiveProgress(),
      drained: connection.drainedBytes(),
      messages: connection.messages,
      silentIntervals: 0,
      stalledIntervals: 0,
      idleIntervals: 0,
    });
    if (this.#timer === undefined) this.#arm();
  }

  remove(connection: MonitoredConnection): void {
    this.#watched.delete(connection);
    if (this.#watched.size > 0 || this.#timer === undefined) return;
    this.#timers.clear(this.#timer);
    this.#timer = undefined;
  }

  #arm(): void {
    this.#timer = this.#timers.set(PING_INTERVAL_MS, () => this.#beat());
  }

  #beat(): void {
    this.#arm();
    for (const [connection, state] of this.#watched) {
      observe(connection, state);
      const cause = this.#causeToEnd(connection, state);
      if (cause !== undefined) connection.timedOut(cause);
      // Ping a peer that has been silent for a while. Also ping while this side has paused reading:
      // it cannot respond to the peer's pings then, so the peer would otherwise consider it dead.
      else if (state.silentIntervals >= this.#pingAfterIntervals || !connection.reading) connection.ping();
    }
  }

  #causeToEnd({ bufferedBytes }: MonitoredConnection, state: State): string | undefined {
    const { silentIntervals, stalledIntervals, idleIntervals } = state;
    if (silentIntervals >= this.#silentIntervalsMax)
      return `nothing received from the peer for ${silentIntervals * PING_INTERVAL_MS} ms`;
    if (stalledIntervals >= STALLED_INTERVALS_MAX)
      return `the peer read none of ${bufferedBytes} bytes for ${stalledIntervals * PING_INTERVAL_MS} ms`;
    if (idleIntervals >= this.#idleIntervalsMax)
      return `no message sent or received for ${idleIntervals * PING_INTERVAL_MS} ms`;
    return undefined;
  }
}

function observe(connection: MonitoredConnection, state: State): void {
  const receiveProgress = connection.receiveProgress();
  const drained = connection.drainedBytes();
  const { messages } = connection;
  const isHeard =
    receiveProgress !== state.receiveProgress || drained !== state.drained || !connection.reading;
  const isStalled = connection.bufferedBytes > 0 && drained === state.drained;
  state.silentIntervals = isHeard ? 0 : state.silentIntervals + 1;
  state.stalledIntervals = isStalled ? state.stalledIntervals + 1 : 0;
  state.idleIntervals = messages === state.messages ? state.idleIntervals + 1 : 0;
  state.receiveProgress = receiveProgress;
  state.drained = drained;
  state.messages = messages;
}
