/** Describes whether a consumer is working, for a liveness or readiness probe. */

import type { TopicPartition } from '../topic-partition.ts';
import type { UnfinishedRecord } from './ledger.ts';
import type { PartitionState } from './partition-state.ts';

/** The result of `consumer.health()`. */
export interface ConsumerHealth {
  /**
   * - `idle`: the application is not reading.
   * - `joining`: the consumer is not a member of its group, or its heartbeats are failing.
   * - `active`: the consumer is reading, although it may have no partitions or no records.
   * - `failed`: `run` has rejected, or the group has rejected the consumer. See `error`.
   * - `closed`: `close` was called.
   */
  readonly state: 'idle' | 'joining' | 'active' | 'failed' | 'closed';
  /**
   * The number of unfinished records in all assigned partitions, as of their last fetches. Undefined unless the consumer
   * is `active` and has partitions, all of which have been fetched and are not paused.
   */
  readonly lag: number | undefined;
  /** The time since a record was last finished, in milliseconds. Undefined before the first one. */
  readonly sinceProgressMs: number | undefined;
  /** The unfinished record whose handler started first. It may be running, or waiting for a retry or a commit. */
  readonly oldest:
    | (TopicPartition & {
        /** The record's offset. */
        readonly offset: number;
        /** The time since its first attempt began, in milliseconds. */
        readonly ageMs: number;
        /** The number of its attempts that have failed. */
        readonly failures: number;
      })
    | undefined;
  /** The reason for the state `failed`, or else the latest error of `oldest`. */
  readonly error: Error | undefined;
}

/** Returns the part of the health that follows from the ledgers. */
export function progressOf(
  states: readonly PartitionState[],
  nowMs: number,
): Pick<ConsumerHealth, 'lag' | 'oldest' | 'error'> {
  let lag = states.length > 0 ? 0 : undefined;
  let oldest: ConsumerHealth['oldest'];
  let error: UnfinishedRecord['error'];
  for (const state of states) {
    const { topic, partition, ledger } = state;
    const own = state.paused ? undefined : state.lag;
    lag = lag === undefined || own === undefined ? undefined : lag + own;
    for (const record of ledger.unfinished) {
      const { offset, failures, startedAtMs } = record;
      if (startedAtMs === undefined || nowMs - startedAtMs <= (oldest?.ageMs ?? -1)) continue;
      oldest = { topic, partition, offset, ageMs: nowMs - startedAtMs, failures };
      ({ error } = record);
    }
  }
  return { lag, oldest, error };
}
