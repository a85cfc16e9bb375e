/** Writes the output, changelogs and input offsets of all tasks of an instance in one transaction (KIP-447). */

import type { Commit } from '../../core/client/consumer/offset-committer.ts';
import type { Delivery } from '../../core/client/producer/accumulator.ts';
import type { SerializedRecord } from '../../core/client/producer/record-serializer.ts';
import { TransactionalProducer } from '../../core/client/producer/transactional-producer.ts';
import { assert } from '../../core/platform/assert.ts';
import type { Context } from './context.ts';
import type { Member } from './member.ts';

/** Processing pauses while this many bytes are unacknowledged. */
const BUFFERED_BYTES_MAX = 8_388_608;
/** Results are invisible until the commit, which flushes them, so sending small batches sooner gains nothing. */
const LINGER_MS = 100;
const BATCH_BYTES = 262_144;
const ABORT_MS = 2_000;

export class Writer {
  readonly #context: Context;
  readonly #member: Member;
  readonly #transactionTimeoutMs: number;
  readonly #producer: TransactionalProducer;
  readonly #fencing = new Map<string, Promise<void>>();
  readonly #output = this.delivery(() => {});
  #failure: Error | undefined;

  constructor(context: Context, member: Member, transactionTimeoutMs: number) {
    this.#transactionTimeoutMs = transactionTimeoutMs;
    this.#context = context;
    this.#member = member;
    this.#producer = this.#producerOf(member.id);
  }

  get isFull(): boolean {
    return this.#producer.bufferedBytes >= BUFFERED_BYTES_MAX;
  }

  /** Begins a transaction. The first call also ends any that this instance left open before a recovery. */
  begin(): Promise<void> {
    return this.#producer.begin();
  }

  /** Aborts the open transaction of another member, which would otherwise block its readers until it times out. */
  fence(memberId: string): Promise<void> {
    if (memberId === this.#member.id) return Promise.resolve();
    let fencing = this.#fencing.get(memberId);
    if (!fencing) {
      const producer = this.#producerOf(memberId);
      fencing = producer.begin().finally(() => {
        this.#fencing.delete(memberId);
        return producer.close();
      });
      this.#fencing.set(memberId, fencing);
    }
    return fencing;
  }

  /** Returns a receiver for `write` that reports the offsets of acknowledged records, and their errors. */
  delivery(
    onOffset: (offset: number, partition: number) => void,
    onError?: (error: Error) => void,
  ): Delivery {
    return {
      delivered: (_tag, _topic, partition, offset) => onOffset(offset, partition),
      failed: (_tag, error) => {
        this.#failure ??= error;
        onError?.(error);
      },
    };
  }

  write(record: SerializedRecord, timestamp: number, delivery = this.#output): void {
    this.#producer.write(record, timestamp, delivery);
  }

  /** Waits until all records are acknowledged, and throws if any of the transaction's records has failed. */
  async flush(signal: AbortSignal): Promise<void> {
    if (!this.#failure) await this.#producer.flush({ signal });
    if (this.#failure) throw this.#failure;
  }

  /** Commits the flushed records. The offsets are what lets the coordinator reject a removed member. */
  async commit(commits: readonly Commit[]): Promise<void> {
    assert(commits.length > 0 && !this.#failure, 'a transaction commits with offsets and no failed record');
    const consumed = {
      groupId: this.#context.settings.applicationId,
      identity: this.#member.identity,
      commits,
      hasTopicIds: true,
    };
    await this.#producer.sendOffsets({ consumed: () => consumed });
    await this.#producer.commit();
  }

  /** Aborts the open transaction if the coordinator is reachable. */
  close(): Promise<void> {
    return this.#producer.close({ timeoutMs: ABORT_MS });
  }

  #producerOf(memberId: string): TransactionalProducer {
    const { applicationId, transactionTimeoutMs, compression } = this.#context.settings;
    const { settings, state, topology } = this.#context;
    // A restore then reads about as much as the files have. Every Node.js has gzip, and outputs stay as they are.
    const onlyChangelogs = settings.compressesChangelogs && state.diskUsage() !== undefined;
    const producer = new TransactionalProducer(this.#context.cluster, {
      transactionalId: `${applicationId}-${memberId}`,
      transactionTimeoutMs: this.#transactionTimeoutMs,
      deliveryTimeoutMs: transactionTimeoutMs,
      maxBlockMs: transactionTimeoutMs,
      ...(onlyChangelogs ? { compression: 'gzip', compressionLevel: 1 } : { compression }),
      lingerMs: LINGER_MS,
      batchBytes: BATCH_BYTES,
      // An operator cannot wait in the middle of a record, so `isFull` applies the limit between records.
      bufferBytesMax: Number.MAX_SAFE_INTEGER,
    });
    if (onlyChangelogs)
      producer.compressOnly(
        topology.subtopologies.flatMap(({ stores }) => stores.map(({ changelog }) => changelog.name)),
      );
    return producer;
  }
}
