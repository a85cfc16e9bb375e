/** Adds the jobs of outbox messages to one queue, in the transactions of one session. */

import type { Odradek, Queue, TransactionalProducer } from '../../client/node.ts';
import { bytes } from '../../core/client/serde.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { newJob } from '../../queues/protocol/job-calls.ts';
import { ValueError } from '../../values/errors.ts';
import { largestPartBytes } from '../outbox/bullmq-job.ts';
import type { JobMessage } from '../outbox/message.ts';

/** For a larger job the queue's limit is read again, because an operator may have changed it. */
const SMALL_JOB_BYTES = 64 * 1024;

export class OutboxQueue {
  readonly #queue: Queue<Uint8Array | null>;
  #bytesMax = 0;

  constructor(client: Odradek, name: string) {
    this.#queue = client.queue<Uint8Array | null>(name, { value: bytes });
  }

  /**
   * Returns the function that adds the job. The queue's owner runs a command only after the commit, when a rejection
   * would lose the job, so this method checks everything that the owner will.
   *
   * @throws ValueError if the queue would reject the job
   * @throws KafkaError `UNSUPPORTED_VERSION` if the cluster's feature level is too low for the message
   */
  async prepare(message: JobMessage): Promise<(transaction: TransactionalProducer) => Promise<unknown>> {
    const { adder, tracked } = await this.#queue.internalEngine();
    if ('options' in message) {
      const { value, options, receipt } = message;
      if (receipt === undefined) return (transaction) => adder.add(value, { ...options, transaction });
      this.#bytesMax ||= await tracked.requireCommittedJobs();
      return async (transaction) => await adder.addTracked(value, options, { transaction }, receipt);
    }
    const job = { ...message.job, addedAt: message.job.addedAt || Math.floor(nodeClock.wallMs()) };
    const [issue] = newJob.safeParse(job).error?.issues ?? [];
    if (issue) throw new ValueError(issue.path.join('.'), issue.message);
    const sizeBytes = largestPartBytes(job);
    if (!tracked.isKnown || sizeBytes > Math.min(this.#bytesMax, SMALL_JOB_BYTES))
      this.#bytesMax = await tracked.requireCommittedJobs();
    if (sizeBytes > this.#bytesMax)
      throw new ValueError(
        '',
        `the job has ${sizeBytes} bytes, but max.message.bytes of ${message.queue}.status allows ${this.#bytesMax}`,
      );
    return (transaction) => tracked.addClaimable(job, transaction);
  }

  close(options: { readonly timeoutMs: number }): Promise<void> {
    return this.#queue.close(options);
  }
}
