/**
 * Detects dead peers and half-open WebSocket connections. Each ping of a client wakes the node, which costs about four
 * times as much as one write among many. An idle subscriber therefore asks the node for keepalives, and pings only if
 * one is late. See docs/internals/keepalives.md.
 */

import type { ConnectionUse, Timer, Timers } from '../../platform/ports.ts';
import { nodeClock } from '../../platform/time/clock.ts';

/**
 * The interval between WebSocket pings. Both sides send pings: a side that has paused reading cannot respond
 * to the other's, so its own pings show that it is alive.
 */
const PING_INTERVAL_MS = 2000;
/** An active outgoing connection is considered dead, and is closed, if nothing arrives from the node for this long. */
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
/** An unused connection lets the node ping first, but still pings within the 50 s idle timeout that Debian sets for HAProxy. */
const UNUSED_INTERVALS = 23;
/** A listener sends about this many keepalives per interval. With more subscribers, each gets them less often. */
const KEEPALIVES_PER_INTERVAL = 300;
/** This period exceeds `PUSH_KEEPALIVE_MS`, so the subscriptions' own keepalives make further ones unnecessary. */
const KEEPALIVE_INTERVALS_MAX = 14;
/** A longer gap between two beats means that the process was frozen or blocked. */
const GAP_MS_MAX = 10_000;

/** The part of a connection that the heartbeat needs. */
export interface MonitoredConnection {
  ping(): void;
  /** Sends a ping that asks the peer for keepalives. An older node only responds with a pong. */
  requestKeepalives(): void;
  /** Sends a keepalive, which promises that this side is never silent for more than `intervals` from now on. */
  sendKeepalive(intervals: number): void;
  readonly use: ConnectionUse;
  /** A counter that increases with any received data, including pongs. */
  receiveProgress(): number;
  /** A counter that increases when a send backlog drains, which shows that the peer is reading. */
  drainedBytes(): number;
  /** Bytes not yet written to the kernel. */
  readonly bufferedBytes: number;
  /** The number of messages sent and received. */
  readonly messages: number;
  readonly messagesSent: number;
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
  /** The number of silent intervals since a ping became due, including the one in which it did. */
  overdueIntervals: number;
  /** The keepalive period that the peer has promised. */
  promisedIntervals: number;
}

/** The state of a peer that has asked for keepalives. */
interface Subscriber {
  messagesSent: number;
  /** An upper bound of the time since anything was sent. */
  quietIntervals: number;
  /** The keepalive period that this side has promised, or 0 before the first keepalive. */
  promisedIntervals: number;
}

/**
 * Monitors all connections of a dialer or listener with one timer. It closes connections whose peer is silent
 * or has stopped reading, and idle ones if `idleTimeoutMs` is set.
 */
export class Heartbeat {
  readonly #watched = new Map<MonitoredConnection, State>();
  readonly #subscribers = new Map<MonitoredConnection, Subscriber>();
  readonly #timers: Timers;
  readonly #idleIntervalsMax: number;
  readonly #unansweredPingsMax: number;
  /**
   * The peer of an active connection is pinged after this many silent intervals: one for a node, and 21 for a
   * client, since pings are the main cost of thousands of idle connections.
   */
  readonly #pingAfterIntervals: number;
  #timer: Timer | undefined;
  /** The wall-clock times of the last beat, and of the first beat after the last gap. */
  #beatAtMs = 0;
  #resumedAtMs = 0;

  constructor(timers: Timers, idleTimeoutMs = Number.POSITIVE_INFINITY, silenceMsMax = NODE_SILENCE_MS_MAX) {
    const silentIntervalsMax = Math.ceil(silenceMsMax / PING_INTERVAL_MS);
    this.#pingAfterIntervals = Math.max(1, Math.floor((silentIntervalsMax * 3) / 4) - 1);
    this.#unansweredPingsMax = silentIntervalsMax - this.#pingAfterIntervals;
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
      overdueIntervals: 0,
      promisedIntervals: 1,
    });
    if (this.#timer === undefined) this.#arm();
  }

  remove(connection: MonitoredConnection): void {
    this.#watched.delete(connection);
    this.#subscribers.delete(connection);
    if (this.#watched.size > 0 || this.#timer === undefined) return;
    this.#timers.clear(this.#timer);
    this.#timer = undefined;
  }

  onKeepalivesRequested(connection: MonitoredConnection): void {
    if (!this.#watched.has(connection) || this.#subscribers.has(connection)) return;
    this.#subscribers.set(connection, { messagesSent: 0, quietIntervals: 0, promisedIntervals: 0 });
  }

  onKeepalive(connection: MonitoredConnection, intervals: number): void {
    const state = this.#watched.get(connection);
    if (state) state.promisedIntervals = Math.max(1, Math.min(intervals, KEEPALIVE_INTERVALS_MAX));
  }

  hasRunSince(wallMs: number): boolean {
    return this.#resumedAtMs <= wallMs && nodeClock.wallMs() - this.#beatAtMs < GAP_MS_MAX;
  }

  #arm(): void {
    const nowMs = nodeClock.wallMs();
    if (nowMs - this.#beatAtMs >= GAP_MS_MAX) this.#resumedAtMs = nowMs;
    this.#beatAtMs = nowMs;
    this.#timer = this.#timers.set(PING_INTERVAL_MS, () => this.#beat());
  }

  #beat(): void {
    this.#arm();
    for (const [connection, state] of this.#watched) {
      observe(connection, state);
      state.overdueIntervals = this.#isOverdue(connection, state) ? state.overdueIntervals + 1 : 0;
      const cause = this.#causeToEnd(connection, state);
      if (cause !== undefined) connection.timedOut(cause);
      // Ping a peer that has been silent for a while. Also ping while this side has paused reading:
      // it cannot respond to the peer's pings then, so the peer would otherwise consider it dead.
      else if (state.overdueIntervals > 0 || !connection.reading) {
        if (connection.use === 'subscribed') connection.requestKeepalives();
        else connection.ping();
      }
    }
    this.#sendKeepalives();
  }

  #isOverdue(connection: MonitoredConnection, state: State): boolean {
    if (state.silentIntervals < this.#pingAfterIntervals) return false;
    const { use } = connection;
    // A ping needs its pong even if the call that caused it has timed out since.
    if (use === 'active' || state.overdueIntervals > 0) return true;
    return state.silentIntervals >= (use === 'unused' ? UNUSED_INTERVALS : state.promisedIntervals);
  }

  #sendKeepalives(): void {
    const period = Math.min(
      Math.ceil(this.#subscribers.size / KEEPALIVES_PER_INTERVAL),
      KEEPALIVE_INTERVALS_MAX,
    );
    for (const [connection, subscriber] of this.#subscribers) {
      const { messagesSent } = connection;
      subscriber.quietIntervals =
        messagesSent === subscriber.messagesSent ? subscriber.quietIntervals + 1 : 1;
      subscriber.messagesSent = messagesSent;
      // A shorter period is announced at once, because a subscriber that receives messages is never due.
      const { quietIntervals, promisedIntervals } = subscriber;
      if (quietIntervals < promisedIntervals && period >= promisedIntervals) continue;
      subscriber.quietIntervals = 0;
      subscriber.promisedIntervals = period;
      connection.sendKeepalive(period);
    }
  }

  #causeToEnd(connection: MonitoredConnection, state: State): string | undefined {
    const { silentIntervals, stalledIntervals, idleIntervals } = state;
    if (state.overdueIntervals > this.#unansweredPingsMax)
      return `nothing received from the peer for ${silentIntervals * PING_INTERVAL_MS} ms`;
    if (stalledIntervals >= STALLED_INTERVALS_MAX)
      return `the peer read none of ${connection.bufferedBytes} bytes for ${stalledIntervals * PING_INTERVAL_MS} ms`;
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
