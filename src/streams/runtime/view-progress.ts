/** Reports how far a task of a consistent application is, and warns when it stands still. */

import { progressTopicOf } from '../../core/protocol/reading/progress.ts';
import { UNKNOWN } from '../topology/clocks.ts';
import type { TaskCuts } from '../topology/time.ts';
import type { Context } from './context.ts';
import type { ViewMetrics } from './telemetry.ts';

/** A source publishes a watermark every second, and a failover takes about 10 s. */
const STALL_MS = 30_000;

const REASONS = {
  unpublished:
    'A consistent view waits for an input that has no watermarks. Only a PostgreSQL source publishes them: check that ' +
    'one writes the topic, and that its progress topic is readable, or remove the option consistent',
  snapshot: 'A consistent view waits for the end of a snapshot. See the status of the source',
  stopped:
    'A consistent view has not advanced for 30 s. Check that the source runs and is not in a long transaction, and ' +
    'that no instance is down',
} as const;

export class ViewProgress {
  readonly #context: Context;
  readonly #cuts: TaskCuts;
  readonly #partition: number;
  #time = UNKNOWN;
  #movedAtMs: number;
  #warnAtMs: number;

  constructor(context: Context, cuts: TaskCuts, partition: number) {
    this.#context = context;
    this.#cuts = cuts;
    this.#partition = partition;
    this.#movedAtMs = this.#nowMs();
    this.#warnAtMs = this.#movedAtMs + STALL_MS;
  }

  check(): void {
    const nowMs = this.#nowMs();
    const cuts = this.#cuts;
    if (cuts.time > this.#time) {
      this.#time = cuts.time;
      this.#movedAtMs = nowMs;
      this.#warnAtMs = nowMs + STALL_MS;
    }
    if (nowMs < this.#warnAtMs) return;
    this.#warnAtMs = nowMs + STALL_MS;
    const { slowestInput: topic, stalledMs } = this.metrics();
    const state = cuts.sourceStateOf(topic);
    this.#context.telemetry.warn(
      {
        topic,
        partition: this.#partition,
        stalledMs,
        ...(state && { progressTopic: progressTopicOf(topic) }),
      },
      REASONS[state === 'unpublished' || state === 'snapshot' ? state : 'stopped'],
    );
  }

  metrics(): ViewMetrics {
    const { shown, slowestInput, buffered } = this.#cuts;
    return {
      time: shown === UNKNOWN ? undefined : (shown - 1) / 1000,
      stalledMs: Math.round(this.#nowMs() - this.#movedAtMs),
      slowestInput,
      buffered,
    };
  }

  #nowMs(): number {
    return this.#context.cluster.runtime.clock.monotonicMs();
  }
}
