/**
 * The loop shared by sinks and stream processing: it polls a consumer, passes each partition's records to the
 * task that owns the partition, and commits periodically. Its steps never overlap.
 */

import type { Clock } from '../platform/ports.ts';
import type { Consumer } from './consumer/consumer.ts';
import type { ConsumerRecord } from './consumer/options.ts';
import { ClientError } from './errors.ts';
import { keyOf, type TopicPartition } from './topic-partition.ts';

export type PolledRecord = ConsumerRecord<Uint8Array, Uint8Array>;

interface TaskSteps<P> {
  /** Runs before each poll, and returns the longest time for which that poll may wait. */
  prepare(): number | Promise<number>;
  /** Processes a poll. Partitions without records are absent. */
  process(polled: ReadonlyMap<P, PolledRecord[]>): void | Promise<void>;
  commit(): void | Promise<void>;
  /** Recovers from the failure of a poll, or throws to stop the loop. */
  onPollError(error: unknown): void;
}

/** `P` is the state that the user of the loop keeps for each partition. */
export class TaskLoop<P extends TopicPartition> {
  readonly #consumer: Consumer;
  readonly #clock: Clock;
  readonly #commitIntervalMs: number;
  readonly #owned = new Map<string, P>();
  #wakeUp = new AbortController();
  #commitAtMs = 0;

  constructor(consumer: Consumer, clock: Clock, commitIntervalMs: number) {
    this.#consumer = consumer;
    this.#clock = clock;
    this.#commitIntervalMs = commitIntervalMs;
  }

  get partitions(): P[] {
    return [...this.#owned.values()];
  }

  get({ topic, partition }: TopicPartition): P | undefined {
    return this.#owned.get(keyOf(topic, partition));
  }

  add(owned: P): void {
    this.#owned.set(keyOf(owned.topic, owned.partition), owned);
  }

  remove({ topic, partition }: TopicPartition): void {
    this.#owned.delete(keyOf(topic, partition));
  }

  /** Ends the current or next poll early. */
  wake(): void {
    // Without a reason, every call would create an exception with a stack trace.
    this.#wakeUp.abort(null);
  }

  /** Runs until `signal` fires or a step throws. The final commit is left to the caller. */
  async run(steps: TaskSteps<P>, signal: AbortSignal): Promise<void> {
    const wake = (): void => this.wake();
    signal.addEventListener('abort', wake);
    try {
      while (!signal.aborted) {
        if (this.#wakeUp.signal.aborted) this.#wakeUp = new AbortController();
        const waitMs = Math.min(await steps.prepare(), this.#commitAtMs - this.#clock.monotonicMs());
        await steps.process(this.#byPartition(await this.#poll(Math.max(0, waitMs), steps)));
        if (this.#clock.monotonicMs() < this.#commitAtMs) continue;
        await steps.commit();
        this.#commitAtMs = this.#clock.monotonicMs() + this.#commitIntervalMs;
      }
    } finally {
      signal.removeEventListener('abort', wake);
    }
  }

  async #poll(waitMs: number, steps: TaskSteps<P>): Promise<PolledRecord[]> {
    const { signal } = this.#wakeUp;
    try {
      // Frequent wake-ups must not keep the loop from taking records or from yielding to the event loop.
      return await (signal.aborted || waitMs === 0
        ? this.#consumer.poll(0)
        : this.#consumer.poll(Math.ceil(waitMs), { signal }));
    } catch (error) {
      if (!(error instanceof ClientError && error.code === 'ABORTED')) steps.onPollError(error);
      return [];
    }
  }

  #byPartition(records: readonly PolledRecord[]): Map<P, PolledRecord[]> {
    const polled = new Map<P, PolledRecord[]>();
    let previous: PolledRecord | undefined;
    let list: PolledRecord[] = [];
    for (const record of records) {
      // The records of a batch are adjacent, so one lookup serves them all.
      if (record.partition !== previous?.partition || record.topic !== previous.topic) {
        const owned = this.get(record);
        list = (owned && polled.get(owned)) ?? [];
        if (owned) polled.set(owned, list);
        previous = record;
      }
      list.push(record);
    }
    return polled;
  }
}
