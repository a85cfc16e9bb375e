import type { Timer, Timers } from '../platform/ports.ts';

/** The interval between pings. Both sides ping, so that one which does not read is still heard from. */
const PING_INTERVAL_MS = 2000;
/** After this time without a sign of life from a node, a connection counts as half-open. */
const NODE_SILENCE_MS_MAX = 6000;
/**
 * The same for a listener's callers. An application that blocks its event loop cannot respond to pings. Its
 * connections stay open for longer than a consumer's default session, so that the end of its process is still seen.
 */
export const CALLER_SILENCE_MS_MAX = 60_000;
/** A peer may take none of its data for this many intervals; the kernels between hold some megabytes more. */
const STALLED_INTERVALS_MAX = 15;

/** The part of a connection that the heartbeat needs. */
export interface Watched {
  ping(): void;
  /** Grows with whatever is received, pongs included. */
  signsOfLife(): number;
  /** The bytes that the kernel took after it had been full. If they grow, that is a sign of life. */
  drainedBytes(): number;
  /** The bytes that the kernel has not taken. */
  readonly bufferedBytes: number;
  /** The number of messages sent and received. */
  readonly messages: number;
  /** False while this side does not read; nothing can be heard then. */
  readonly reading: boolean;
  timedOut(message: string): void;
}

interface State {
  signsOfLife: number;
  drained: number;
  messages: number;
  silentIntervals: number;
  stalledIntervals: number;
  idleIntervals: number;
}

/**
 * One timer for all connections of a dialer or a listener. It ends those whose peer vanished without a word,
 * those whose peer lives but takes nothing of what it asked for, and (with an `idleTimeoutMs`) those that
 * nobody uses.
 */
export class Heartbeat {
  readonly #watched = new Map<Watched, State>();
  readonly #timers: Timers;
  readonly #idleIntervalsMax: number;
  readonly #silentIntervalsMax: number;
  #timer: Timer | undefined;

  constructor(timers: Timers, idleTimeoutMs = Number.POSITIVE_INFINITY, silenceMsMax = NODE_SILENCE_MS_MAX) {
    this.#silentIntervalsMax = Math.ceil(silenceMsMax / PING_INTERVAL_MS);
    this.#timers = timers;
    this.#idleIntervalsMax = Math.ceil(idleTimeoutMs / PING_INTERVAL_MS);
  }

  add(connection: Watched): void {
    this.#watched.set(connection, {
      signsOfLife: connection.signsOfLife(),
      drained: connection.drainedBytes(),
      messages: connection.messages,
      silentIntervals: 0,
      stalledIntervals: 0,
      idleIntervals: 0,
    });
    if (this.#timer === undefined) this.#arm();
  }

  remove(connection: Watched): void {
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
      // A peer that was just heard need not be asked. But it may wait for a sign of this side, which answers no
      // ping while it does not read.
      else if (state.silentIntervals > 0 || !connection.reading) connection.ping();
    }
  }

  #causeToEnd({ bufferedBytes }: Watched, state: State): string | undefined {
    const { silentIntervals, stalledIntervals, idleIntervals } = state;
    if (silentIntervals >= this.#silentIntervalsMax)
      return `nothing heard from the other side for ${silentIntervals * PING_INTERVAL_MS} ms`;
    if (stalledIntervals >= STALLED_INTERVALS_MAX)
      return `the other side took none of ${bufferedBytes} bytes for ${stalledIntervals * PING_INTERVAL_MS} ms`;
    if (idleIntervals >= this.#idleIntervalsMax)
      return `no message either way for ${idleIntervals * PING_INTERVAL_MS} ms`;
    return undefined;
  }
}

function observe(connection: Watched, state: State): void {
  const signsOfLife = connection.signsOfLife();
  const drained = connection.drainedBytes();
  const { messages } = connection;
  const isHeard = signsOfLife !== state.signsOfLife || drained !== state.drained || !connection.reading;
  const isStalled = connection.bufferedBytes > 0 && drained === state.drained;
  state.silentIntervals = isHeard ? 0 : state.silentIntervals + 1;
  state.stalledIntervals = isStalled ? state.stalledIntervals + 1 : 0;
  state.idleIntervals = messages === state.messages ? state.idleIntervals + 1 : 0;
  Object.assign(state, { signsOfLife, drained, messages });
}
