/** The watermark of one operator, and the work that waits for it. */

import { lowestHeld, lowestTime, NEVER, type Progress, UNKNOWN } from '../topology/clocks.ts';
import type { Schedule, TaskContext } from '../topology/context.ts';
import type { Operator, TimeUse } from '../topology/node.ts';

export interface Timing {
  readonly graceMs: number;
  readonly idleMs: number | undefined;
}

/** Tells the topology how an operator uses event time. An operator with an `EventClock` requires the default. */
export const timed = (operator: Operator, time: TimeUse = { kind: 'clock' }): Operator =>
  Object.assign(operator, { time });

interface EventSchedule extends Schedule {
  /** Returns a lower bound for the timestamps of the results that the operator has yet to emit, or Infinity. */
  held?(): number;
}

/**
 * Tracks the watermark: the lowest time of the operator's inputs, minus the grace period. Storing it keeps closed
 * windows closed when a new version of the application has a longer grace period.
 */
export class EventClock {
  readonly #context: TaskContext;
  readonly #inputs: readonly Progress[];
  readonly #watermark: { value: number };
  readonly #graceMs: number;
  readonly #schedule: EventSchedule;
  #newest = { value: UNKNOWN };
  #isActive = false;
  /** True if no input limits the time, as behind `late()`. The operator then goes by the records that it sees. */
  #isUnlimited = false;

  constructor(context: TaskContext, store: string, { graceMs, idleMs }: Timing, schedule: EventSchedule) {
    const { host, time } = context;
    this.#context = context;
    this.#inputs = time.inputs.flat();
    this.#watermark = context.register(store, 'watermark', UNKNOWN);
    this.#graceMs = graceMs;
    this.#schedule = schedule;
    // A release without the bound may have stored a watermark that would make all records late.
    if (host.isMigrated && this.watermark > host.wallMs() + host.timestampAheadMsMax)
      this.#watermark.value = UNKNOWN;
    const closeIdle = idleMs === undefined ? undefined : this.#idleCloser(store, idleMs);
    const { output } = time;
    context.on({
      advance: (isTick) => {
        const inputTime = lowestTime(this.#inputs);
        this.#isUnlimited = inputTime === NEVER;
        if (!this.#isUnlimited) this.#raise(inputTime - graceMs);
        if (isTick) closeIdle?.();
        const isDone = context.fire(schedule, this.watermark);
        output.held = Math.min(lowestHeld(this.#inputs), schedule.held?.() ?? NEVER);
        output.time = Math.min(this.#isUnlimited ? NEVER : this.watermark, output.held);
        return isDone;
      },
    });
  }

  get watermark(): number {
    return this.#watermark.value;
  }

  /** Notes a record of the operator. */
  observe(timestamp: number): void {
    this.#isActive = true;
    if (timestamp > this.#newest.value) this.#newest.value = timestamp;
    if (!this.#isUnlimited) return;
    this.#raise(timestamp - this.#graceMs);
    this.#context.fire(this.#schedule, this.watermark);
  }

  #raise(watermark: number): void {
    if (watermark > this.#watermark.value) this.#watermark.value = watermark;
  }

  /** Returns a function that lets the wall clock close what is due. The quiet period is stored, so it spans restarts. */
  #idleCloser(store: string, idleMs: number): () => void {
    const context = this.#context;
    const { host, time } = context;
    const route = time.routeTo();
    const quietSince = context.register(store, 'quietSince', UNKNOWN);
    this.#newest = context.register(store, 'newest', UNKNOWN);
    if (quietSince.value === UNKNOWN) this.observe(this.watermark + this.#graceMs);
    let inputTime = lowestTime(this.#inputs);
    const noteActivity = (): void => {
      // A filter may leave few records of a busy input, whose time can advance more slowly than the wall clock.
      if (time.followsInputs && lowestTime(this.#inputs) > inputTime) {
        const isFirst = inputTime === UNKNOWN;
        inputTime = lowestTime(this.#inputs);
        if (!isFirst && inputTime < NEVER) this.observe(inputTime);
      }
      if (this.#isActive) quietSince.value = host.wallMs();
      this.#isActive = false;
    };
    context.on({ save: noteActivity });
    return () => {
      noteActivity();
      const due = this.#schedule.nextDue();
      const start = this.#newest.value - this.#graceMs;
      const atMs = quietSince.value + Math.max(idleMs, due - start);
      if (due <= this.watermark || atMs > host.wallMs() || due > lowestHeld(this.#inputs)) return;
      if (!host.isCaughtUp(route, atMs)) return;
      // The watermark moves only as far as it closes something, so that as few records as possible become late.
      this.#raise(due);
      context.tickAgain = true;
    };
  }
}
