/** Reports why records are still not acknowledged after some seconds. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import type { ClientEvents } from '../client-events.ts';
import type { ClientRuntime } from '../cluster/rpc.ts';
import type { Emitter } from '../emitter.ts';
import { Alarm } from '../waiting.ts';
import type { PartitionQueue, ProducerBatch } from './accumulator.ts';
import type { LeaderView } from './sender-types.ts';

type Wait = ClientEvents['waiting'];

const CHECK_INTERVAL_MS = 1_000;
/**
 * A delay is first reported after `REPORT_AFTER_MS`, and again each time it grows by `REPORT_BACKOFF_FACTOR`.
 */
const REPORT_AFTER_MS = 3_000;
export const REPORT_BACKOFF_FACTOR = 4;

/** Returns an error that explains why a batch is not yet acknowledged, or undefined if no cause is known. */
export function delayCauseOf(batch: ProducerBatch, leaders: LeaderView, nowMs: number): Error | undefined {
  const { topic, partition, state, sentTo, sentAtMs, lastError } = batch;
  if (leaders.leaderOf(topic, partition) === undefined) return leaders.whyNone(topic, partition);
  const silentMs = Math.round(nowMs - sentAtMs);
  if (state !== 'sent' || silentMs < REPORT_AFTER_MS) return lastError;
  const message = `node ${sentTo} has not responded for ${silentMs} ms; it may be waiting for in-sync replicas`;
  return new KafkaError('REQUEST_TIMED_OUT', message);
}

/**
 * Returns a `waiting` event for each partition whose oldest batch has been delayed long enough to be
 * reported.
 */
function delaysToReport(queues: Iterable<PartitionQueue>, leaders: LeaderView, nowMs: number): Wait[] {
  const waits: Wait[] = [];
  for (const queue of queues) {
    const { oldest, topic, partition } = queue;
    const waitedMs = oldest === undefined ? 0 : Math.round(nowMs - oldest.createdAtMs);
    if (waitedMs < REPORT_AFTER_MS || queue.reportAfterMs === 0) queue.reportAfterMs = REPORT_AFTER_MS;
    const error = oldest && waitedMs >= queue.reportAfterMs && delayCauseOf(oldest, leaders, nowMs);
    if (!error) continue;
    while (queue.reportAfterMs <= waitedMs) queue.reportAfterMs *= REPORT_BACKOFF_FACTOR;
    const records = [...queue.inFlight, ...queue.waiting].reduce((sum, { count }) => sum + count, 0);
    waits.push({ topic, partition, records, waitedMs, error });
  }
  return waits;
}

/** Checks for delayed batches every second while any batch is unacknowledged. */
export class DelayReporter {
  readonly #runtime: ClientRuntime;
  readonly #events: Emitter<ClientEvents>;
  readonly #queues: ReadonlySet<PartitionQueue>;
  readonly #leaders: LeaderView;
  readonly #alarm: Alarm;
  #isWatching = false;

  constructor(
    runtime: ClientRuntime,
    events: Emitter<ClientEvents>,
    queues: ReadonlySet<PartitionQueue>,
    leaders: LeaderView,
  ) {
    this.#runtime = runtime;
    this.#events = events;
    this.#queues = queues;
    this.#leaders = leaders;
    this.#alarm = new Alarm(runtime, () => this.#check());
  }

  /**
   * Schedules the next check for delayed batches, unless one is already scheduled. Called after batches are
   * sent.
   */
  watch(): void {
    if (this.#isWatching || this.#queues.size === 0) return;
    this.#isWatching = true;
    this.#alarm.set(this.#runtime.clock.monotonicMs() + CHECK_INTERVAL_MS);
  }

  close(): void {
    this.#alarm.clear();
  }

  /** The reason why pending batches are not being acknowledged, if known. */
  get delayCause(): Error | undefined {
    const nowMs = this.#runtime.clock.monotonicMs();
    for (const { oldest } of this.#queues) {
      const delayCause = oldest && delayCauseOf(oldest, this.#leaders, nowMs);
      if (delayCause !== undefined) return delayCause;
    }
    return undefined;
  }

  /** Emits a `waiting` event for each delayed partition, and logs a single warning for all of them. */
  report(waits: readonly Wait[]): void {
    const { logger, warnings } = this.#runtime;
    const hadListeners = waits.map((wait) => this.#events.emit('waiting', wait));
    const [first] = waits;
    if (first === undefined) return;
    const { error, ...wait } = first;
    const { advice } = error as Partial<KafkaError>;
    const fields = {
      ...wait,
      ...(waits.length > 1 && { partitions: waits.length }),
      error: error.message,
      // The advice for missing replicas does not apply to a freeze, which has the same error code.
      ...(advice && !error.message.includes('planned switch') && { advice }),
    };
    (hadListeners.includes(true) ? logger : warnings).warn(fields, 'Records are waiting to be written');
  }

  #check(): void {
    this.#isWatching = false;
    this.report(delaysToReport(this.#queues, this.#leaders, this.#runtime.clock.monotonicMs()));
    this.watch();
  }
}
