/**
 * The clock of a node. Its `wallMs` returns a time that a majority of the nodes supports, so one machine with a wrong
 * clock neither deletes nor dates anything by it. `clock-exchange.ts` supplies the other clocks; this file does no I/O.
 *
 * Every time is kept as an offset from the monotonic clock, which does not jump. The states are:
 *
 * 1. `unknown`: too few clocks were read since the start, or they are too far apart and none of their nodes has an
 *    agreed time. Nothing expires, and the latest of those clocks dates new data.
 * 2. `agreed`: a majority supports the time. If the other nodes become unreachable, the monotonic clock carries it on.
 * 3. `jumped`: the majority itself has jumped, as a single node can. Until the jump has lasted, the later of the two
 *    times is used, and nothing expires. A date that is too late only delays an expiry.
 */

import type { Clock, TimeAdvance, TimeAgreement } from '../../platform/ports.ts';

/** Clocks that differ by less than this agree. */
const TOLERANCE_MS = 5_000;
/** A first agreement between two clocks accepts this difference, so that a little drift does not stop retention. */
const FIRST_SPREAD_MS_MAX = 60_000;
/** A jump counts after a thousandth of its size, because a larger one destroys more. NTP corrects a clock sooner. */
const CONFIRMATION = { share: 1 / 1000, msMin: 10_000, msMax: 600_000 };
/** Jobs wait for a jump at most this long, which is below a producer's delivery timeout. So does a jump back. */
const WAIT_MS_MAX = 90_000;
/** If the clocks are too far apart, requests that store a date wait this long for a further clock. */
const GUESS_MS_MAX = 10_000;
/** After a restart, a longer gap since the stored time counts as a jump. */
const DOWNTIME_MS_MAX = 2 * 3_600_000;

/** The clocks that count. `offsetsMs` has those of the other nodes that are known. */
export interface Electorate {
  readonly size: number;
  readonly includesSelf: boolean;
  readonly offsetsMs: readonly number[];
  /** The agreed time of one of those nodes, which a majority supported when more clocks could be read. */
  readonly agreedOffsetMs?: number | undefined;
  /** The most by which one of those readings can be off. */
  readonly errorMs?: number;
}

interface Jump {
  readonly offsetMs: number;
  readonly confirmedAtMs: number;
  /** Until then, delayed jobs follow the earlier time. */
  readonly delaysJobsUntilMs: number;
}

type State =
  | { readonly name: 'unknown' }
  | { readonly name: 'agreed'; readonly offsetMs: number; readonly sinceMs: number }
  | { readonly name: 'jumped'; readonly offsetMs: number; readonly sinceMs: number; readonly jump: Jump };

export class ClusterClock implements Clock, TimeAgreement {
  readonly machine: Clock;
  readonly timeAdvance: TimeAdvance | undefined;
  readonly agreement: TimeAgreement = this;
  /** Called when the machine's clock has jumped. It must not read this clock before it returns. */
  onMachineJump: () => void = () => {};
  /** The last agreed time before this start. It counts only while no other clock does. */
  readonly #storedMs: number | undefined;
  #state: State = { name: 'unknown' };
  #electorate: Electorate | undefined;
  #machineOffsetMs: number;
  #guessesUntilMs = Number.POSITIVE_INFINITY;
  /** The error of the readings that last set the time. Later readings can support that time without improving it. */
  #errorMs = 0;

  constructor(machine: Clock, storedMs?: number) {
    this.machine = machine;
    this.timeAdvance = machine.timeAdvance;
    this.#storedMs = storedMs;
    this.#machineOffsetMs = machine.wallMs() - machine.monotonicMs();
  }

  // Callers detach these two from the clock.
  readonly monotonicMs = (): number => this.machine.monotonicMs();

  readonly wallMs = (): number => {
    const machineMs = this.machine.wallMs();
    const nowMs = this.#observe(machineMs);
    return this.#skewMs === 0 ? machineMs : Math.floor(nowMs + this.#offsetMs);
  };

  get state(): State['name'] {
    this.#observe();
    return this.#state.name;
  }

  get isAgreed(): boolean {
    return this.state === 'agreed';
  }

  get isGuessed(): boolean {
    // A cluster with one wrong clock and one node down must still serve. The later of two clocks is not behind.
    return this.state === 'unknown' && this.machine.monotonicMs() < this.#guessesUntilMs;
  }

  get isDisputed(): boolean {
    return this.state === 'unknown' && this.unconfirmedMs > 0;
  }

  get skewMs(): number {
    this.#observe();
    return this.#skewMs;
  }

  get readingErrorMs(): number {
    const isOwnClock = beyondTolerance(this.skewMs + this.unconfirmedMs) === 0;
    return isOwnClock ? 0 : this.#errorMs;
  }

  get unconfirmedMs(): number {
    const nowMs = this.#observe();
    const state = this.#state;
    if (state.name === 'agreed' || (state.name === 'jumped' && nowMs >= state.jump.delaysJobsUntilMs))
      return 0;
    const earliestMs =
      state.name === 'jumped'
        ? Math.min(state.offsetMs, state.jump.offsetMs)
        : Math.min(this.#machineOffsetMs, ...(this.#electorate?.offsetsMs ?? []));
    return Math.floor(beyondTolerance(this.#offsetMs - earliestMs));
  }

  /** Replaces the readings of the other clocks. */
  update(electorate: Electorate): void {
    this.#electorate = electorate;
    const nowMs = this.machine.monotonicMs();
    this.#machineOffsetMs = this.machine.wallMs() - nowMs;
    const isAlone = electorate.offsetsMs.length === 0;
    this.#guessesUntilMs = isAlone
      ? Number.POSITIVE_INFINITY
      : Math.min(this.#guessesUntilMs, nowMs + GUESS_MS_MAX);
    this.#review(nowMs);
  }

  get #offsetMs(): number {
    const state = this.#state;
    if (state.name === 'unknown')
      return Math.max(this.#machineOffsetMs, ...(this.#electorate?.offsetsMs ?? []));
    return state.name === 'agreed' ? state.offsetMs : Math.max(state.offsetMs, state.jump.offsetMs);
  }

  get #skewMs(): number {
    return beyondTolerance(this.#machineOffsetMs - this.#offsetMs);
  }

  /** Notices a jump of the machine's clock, and the end of a confirmation. Returns the monotonic time. */
  #observe(machineMs = this.machine.wallMs()): number {
    const nowMs = this.machine.monotonicMs();
    const hasJumped = beyondTolerance(machineMs - nowMs - this.#machineOffsetMs) !== 0;
    if (hasJumped) this.#machineOffsetMs = machineMs - nowMs;
    const isDue = this.#state.name === 'jumped' && nowMs >= this.#state.jump.confirmedAtMs;
    if (hasJumped || isDue) this.#review(nowMs);
    if (hasJumped) this.onMachineJump();
    return nowMs;
  }

  #review(nowMs: number): void {
    if (!this.#electorate) return;
    const { size, includesSelf, offsetsMs, agreedOffsetMs, errorMs = 0 } = this.#electorate;
    const range = supportedRange(includesSelf ? [this.#machineOffsetMs, ...offsetsMs] : offsetsMs, size);
    const state = this.#state;
    const formerMs = this.#offsetMs;
    if (state.name !== 'unknown') this.#state = follow(state, range, nowMs);
    else if (range && range.latestMs - range.earliestMs <= FIRST_SPREAD_MS_MAX)
      this.#state = firstAgreement(range.earliestMs, size === 1 ? this.#storedMs : undefined, nowMs);
    else if (range && agreedOffsetMs !== undefined)
      this.#state = follow({ name: 'agreed', offsetMs: agreedOffsetMs, sinceMs: nowMs }, range, nowMs);
    if (state.name === 'unknown' || this.#offsetMs !== formerMs) this.#errorMs = errorMs;
  }
}

const beyondTolerance = (differenceMs: number): number =>
  Math.abs(differenceMs) < TOLERANCE_MS ? 0 : differenceMs;

interface Range {
  readonly earliestMs: number;
  readonly latestMs: number;
}

/**
 * Returns the time that a majority of `size` clocks has reached, and the time that a majority has not passed. A
 * minority cannot move either beyond a right clock. With three readings of three, both are the median.
 */
function supportedRange(offsetsMs: readonly number[], size: number): Range | undefined {
  const sorted = offsetsMs.toSorted((a, b) => a - b);
  const majority = Math.floor(size / 2) + 1;
  const [earliestMs, latestMs] = [sorted[sorted.length - majority], sorted[majority - 1]];
  return earliestMs === undefined || latestMs === undefined ? undefined : { earliestMs, latestMs };
}

function firstAgreement(offsetMs: number, storedMs: number | undefined, nowMs: number): State {
  const gapMs = storedMs === undefined ? 0 : nowMs + offsetMs - storedMs;
  if (gapMs > -TOLERANCE_MS && gapMs < DOWNTIME_MS_MAX) return { name: 'agreed', offsetMs, sinceMs: nowMs };
  const confirmedAtMs = nowMs + confirmationMs(gapMs);
  // A gap forward is more likely downtime, after which the jobs that have become due should run.
  const jump = { offsetMs, confirmedAtMs, delaysJobsUntilMs: gapMs > 0 ? nowMs : confirmedAtMs };
  return { name: 'jumped', offsetMs: offsetMs - gapMs, sinceMs: Number.NEGATIVE_INFINITY, jump };
}

/** Keeps the time while the majority supports it, and otherwise moves it as little as possible. */
function follow(state: Exclude<State, { name: 'unknown' }>, range: Range | undefined, nowMs: number): State {
  const { earliestMs = Number.NEGATIVE_INFINITY, latestMs = Number.POSITIVE_INFINITY } = range ?? {};
  const nearestTo = (offsetMs: number) => Math.min(Math.max(offsetMs, earliestMs), latestMs);
  const isSupported = (offsetMs: number) => beyondTolerance(nearestTo(offsetMs) - offsetMs) === 0;
  if (state.name === 'jumped' && isSupported(state.jump.offsetMs)) {
    if (nowMs < state.jump.confirmedAtMs) return state;
    return { name: 'agreed', offsetMs: nearestTo(state.jump.offsetMs), sinceMs: nowMs };
  }
  const { sinceMs } = state;
  const offsetMs = nearestTo(state.offsetMs);
  if (isSupported(state.offsetMs)) return { name: 'agreed', offsetMs, sinceMs };
  const jumpMs = offsetMs - state.offsetMs;
  // A jump back may be the correction of a wrong time, which is not worth holding for longer than it has lasted.
  const heldMs = jumpMs < 0 ? Math.max(nowMs - sinceMs, CONFIRMATION.msMin) : Number.POSITIVE_INFINITY;
  const confirmedAtMs = nowMs + Math.min(confirmationMs(jumpMs), heldMs);
  return {
    ...state,
    name: 'jumped',
    jump: { offsetMs, confirmedAtMs, delaysJobsUntilMs: nowMs + WAIT_MS_MAX },
  };
}

function confirmationMs(jumpMs: number): number {
  const { share, msMin, msMax } = CONFIRMATION;
  return Math.min(Math.max(Math.abs(jumpMs) * share, msMin), jumpMs < 0 ? WAIT_MS_MAX : msMax);
}
