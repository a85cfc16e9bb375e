/** Tells the owners of tracked jobs that their dead letters were redriven or purged. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import type { ProducerRecord, RecordMetadata } from '../../../core/client/producer/record.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { commandRecord, type Tracking, trackingOf, trackingText } from '../../protocol/job-tracking.ts';
import { JOB_COMMAND, JOB_VERDICT } from '../../protocol/messages/update-jobs.ts';
import { withoutTracking } from '../adding/job-options.ts';
import { hasStatusTopic, StatusTopic } from '../tracking/status-topic.ts';
import type { DeadLetter } from './types.ts';

const APPLY_WAIT_MS = 2_000;

type Bytes = Uint8Array;

export class LetterOwners {
  readonly #calls: AdminCalls;
  readonly #queue: string;
  /** The status topic of each queue that a dead letter names, if it has one. */
  readonly #owners = new Map<string, StatusTopic | undefined>();

  constructor(calls: AdminCalls, queue: string) {
    this.#calls = calls;
    this.#queue = queue;
  }

  /** Returns the commands for the transaction that has written the dead letters to the given positions. */
  async commandsFor(
    letters: readonly DeadLetter[],
    written: readonly RecordMetadata[],
  ): Promise<ProducerRecord<Bytes, Bytes>[]> {
    const records: ProducerRecord<Bytes, Bytes>[] = [];
    for (const [at, letter] of letters.entries()) {
      const [tracking, owner] = await this.#ownerOf(letter);
      if (!tracking || !owner) continue;
      const { id, key, value, headers } = letter;
      const { topic, partition, offset } = written[at] as RecordMetadata;
      const queue = this.#queue;
      // The job may have to wait for its id or its children, and its record may lack the content.
      const needsContent = tracking.children > 0 || tracking.turn === 0;
      const command = commandRecord(`${topic}:${partition}:${offset}:redriven`, {
        type: JOB_COMMAND.redriven,
        id,
        token: tracking.token,
        queue,
        topic,
        partition,
        offset,
        tracking: trackingText(tracking),
        jobs: needsContent ? [{ queue, topic, key, value, headers: [...withoutTracking(headers)] }] : [],
      });
      records.push({ topic: owner.name, partition: 0, ...command });
    }
    return records;
  }

  /** Waits briefly until the committed commands have run. A leader of an earlier release does not do that for a lookup. */
  async applied(): Promise<void> {
    const { cluster, signal } = this.#calls;
    const deadlineMs = cluster.runtime.clock.monotonicMs() + APPLY_WAIT_MS;
    for (const owner of this.#owners.values()) {
      const attempt = async () => {
        if ((await owner?.flush()) === JOB_VERDICT.busy) throw new KafkaError('CONCURRENT_TRANSACTIONS');
      };
      // The redrive has succeeded in any case, and the statuses follow.
      await cluster.retry(deadlineMs, attempt, signal).catch(() => {});
    }
  }

  /** Lets the jobs expire. This is not part of the purge, which requires no permission on the status topic. */
  async onPurged(letters: readonly DeadLetter[]): Promise<void> {
    try {
      const sent: Promise<unknown>[] = [];
      for (const letter of letters) {
        const [tracking, owner] = await this.#ownerOf(letter);
        if (!tracking || !owner) continue;
        if (!owner.hasRecords && !(await owner.countIfSupported())) return;
        const { token } = tracking;
        const command = { type: JOB_COMMAND.purged, id: letter.id, token, tracking: trackingText(tracking) };
        sent.push(owner.send(command).catch((error) => this.#warn(error)));
      }
      await Promise.all(sent);
    } catch (error) {
      this.#warn(error);
    }
  }

  #warn(error: unknown): void {
    this.#calls.cluster.warnOnce(
      `The purged tracked jobs of ${this.#queue} stay listed as failed until queue.clean removes them: ${asError(error).message}`,
    );
  }

  async #ownerOf({ id, headers }: DeadLetter): Promise<[Tracking, StatusTopic | undefined] | []> {
    const tracking = trackingOf(headers);
    if (!tracking || id.length > 1024) return [];
    const { owner } = tracking;
    if (!this.#owners.has(owner)) {
      const exists = await hasStatusTopic(this.#calls, owner);
      this.#owners.set(owner, exists ? new StatusTopic(this.#calls, owner) : undefined);
    }
    return [tracking, this.#owners.get(owner)];
  }
}
