/** Gives redriven tracked jobs their status back, in the transaction that redrives them. */

import { KafkaError } from '../../../protocol/errors.ts';
import { commandRecord, statusTopicOf, trackingOf, trackingText } from '../../../protocol/job-tracking.ts';
import { JOB_COMMAND, JOB_VERDICT } from '../../../protocol/messages/update-jobs.ts';
import type { ProducerRecord, RecordMetadata } from '../../producer/record.ts';
import { withoutTracking } from '../../queue/job-options.ts';
import { hasStatusTopic, StatusTopic } from '../../queue/status-topic.ts';
import type { AdminCalls } from '../calls.ts';
import type { DeadLetter } from './types.ts';

const APPLY_WAIT_MS = 2_000;

type Bytes = Uint8Array;

export class RedrivenJobs {
  readonly #calls: AdminCalls;
  readonly #queue: string;
  /** Whether each queue that a dead letter names has a status topic. */
  readonly #owners = new Map<string, boolean>();

  constructor(calls: AdminCalls, queue: string) {
    this.#calls = calls;
    this.#queue = queue;
  }

  /** Returns the commands for the tracked jobs among dead letters, which were written to the given positions. */
  async commandsFor(
    letters: readonly DeadLetter[],
    written: readonly RecordMetadata[],
  ): Promise<ProducerRecord<Bytes, Bytes>[]> {
    const records: ProducerRecord<Bytes, Bytes>[] = [];
    for (const [at, { id, key, value, headers }] of letters.entries()) {
      const tracking = trackingOf(headers);
      if (!tracking || id.length > 1024) continue;
      const { owner, token, children } = tracking;
      if (!this.#owners.has(owner)) this.#owners.set(owner, await hasStatusTopic(this.#calls, owner));
      if (!this.#owners.get(owner)) continue;
      const { topic, partition, offset } = written[at] as RecordMetadata;
      const queue = this.#queue;
      // A parent may have to wait for its children again, and its status holds its content meanwhile.
      const jobs = children > 0 ? [{ queue, topic, key, value, headers: [...withoutTracking(headers)] }] : [];
      const command = commandRecord(`${topic}:${partition}:${offset}:redriven`, {
        type: JOB_COMMAND.redriven,
        id,
        token,
        queue,
        topic,
        partition,
        offset,
        tracking: trackingText(tracking),
        jobs,
      });
      records.push({ topic: statusTopicOf(owner), partition: 0, ...command });
    }
    return records;
  }

  /** Waits briefly until the committed commands have run, so that the caller's next lookup reflects them. */
  async applied(): Promise<void> {
    const { cluster, signal } = this.#calls;
    const deadlineMs = cluster.runtime.clock.monotonicMs() + APPLY_WAIT_MS;
    for (const [owner, exists] of this.#owners) {
      const attempt = async () => {
        const verdict = await new StatusTopic(this.#calls, owner).flush();
        if (verdict === JOB_VERDICT.busy) throw new KafkaError('CONCURRENT_TRANSACTIONS');
      };
      // The redrive has succeeded in any case, and the statuses follow.
      if (exists) await cluster.retry(deadlineMs, attempt, signal).catch(() => {});
    }
  }
}
