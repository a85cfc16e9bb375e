/** The implementation of `ShareConsumer`, which is loaded on demand. */

import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { errorText } from '../../../core/client/error-report.ts';
import { ClientError, closedError, isRetriable } from '../../../core/client/errors.ts';
import { ENLIST, type TransactionParticipant } from '../../../core/client/producer/transactional-producer.ts';
import { bytes, type Deserializer, forClient, keyForClient } from '../../../core/client/serde.ts';
import { abortedError, atMostUntil, ChangeSignal } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { RecordHeader } from '../../../core/protocol/records/record-batch-builder.ts';
import { ACKNOWLEDGE_TYPE } from '../../protocol/messages/share-acknowledge.ts';
import type { Delivery } from './delivery.ts';
import { ShareMember } from './member.ts';
import type { ShareConsumerOptions, ShareRecord } from './types.ts';

class AcquiredRecord<K, V> implements ShareRecord<K, V> {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: K | null;
  readonly value: V | null;
  readonly headers: readonly RecordHeader[];
  readonly leaderEpoch: number;
  readonly deliveryCount: number;
  readonly #delivery: Delivery;

  constructor(delivery: Delivery, key: Deserializer<K>, value: Deserializer<V>) {
    this.topic = delivery.source.topic;
    this.partition = delivery.source.partition;
    this.offset = delivery.record.offset;
    this.timestamp = delivery.record.timestamp;
    this.key = delivery.deserialize('key', key);
    this.value = delivery.deserialize('value', value);
    this.headers = delivery.record.headers;
    this.leaderEpoch = delivery.leaderEpoch;
    this.deliveryCount = delivery.deliveryCount;
    this.#delivery = delivery;
  }

  static deliveryOf(record: unknown): Delivery {
    if (record instanceof AcquiredRecord) return record.#delivery;
    throw new ClientError('INVALID_STATE', 'pass a record that poll() returned, not a copy of it');
  }

  [ENLIST](): TransactionParticipant {
    return this.#delivery.enlist();
  }
}

export class SharePoller<K, V> {
  readonly #cluster: Cluster;
  readonly #member: ShareMember;
  readonly #key: Deserializer<K>;
  readonly #value: Deserializer<V>;
  readonly #recordsMax: number;
  readonly #changed: ChangeSignal;
  /** The error that the next poll throws. */
  #error: Error | undefined;
  #isPolling = false;
  /** The records for the next poll. They outlast a poll that ends while their schema `#isLoading`. */
  #taking: Promise<ShareRecord<K, V>[]> | undefined;
  #isLoading = false;
  /** True from the start of a poll until records arrive, so that even polls that do not wait cause fetches. */
  #wantsRecords = false;
  #isClosed = false;

  constructor(cluster: Cluster, options: ShareConsumerOptions<K, V>, recordsMax: number) {
    this.#cluster = cluster;
    this.#key =
      keyForClient(options.key, options.value, cluster.runtime) ??
      (bytes as Deserializer<unknown> as Deserializer<K>);
    this.#value =
      forClient(options.value, cluster.runtime) ?? (bytes as Deserializer<unknown> as Deserializer<V>);
    this.#recordsMax = recordsMax;
    this.#changed = new ChangeSignal(cluster.runtime);
    this.#member = new ShareMember(cluster, {
      groupId: options.group,
      topics: new Map(options.topics.map((topic) => [topic, 0])),
      renewsLocks: false,
      bufferedMsMax: Number.POSITIVE_INFINITY,
      demand: () => (this.#wantsRecords ? recordsMax : 0),
      onRecords: () => {
        this.#wantsRecords = false;
        this.#changed.notify();
      },
      onError: (error) => {
        if (!isRetriable(error)) this.#error ??= error;
        else
          cluster.warnOnce(
            `shareConsumer: the group ${options.group} cannot read (${Object(error).code}), and keeps trying`,
          );
        this.#changed.notify();
      },
    });
    this.#member.start();
  }

  async poll(timeoutMs: number, signal: AbortSignal | undefined): Promise<ShareRecord<K, V>[]> {
    if (this.#isPolling) throw new ClientError('INVALID_STATE', 'another poll() is in progress');
    const { clock } = this.#cluster.runtime;
    const deadlineMs = clock.monotonicMs() + timeoutMs;
    this.#isPolling = true;
    try {
      for (let hasWaited = false; !this.#isClosed; hasWaited = true) {
        if (signal?.aborted) throw abortedError(signal);
        this.#taking ??= this.#take();
        if (this.#isLoading) await atMostUntil(this.#cluster.runtime, deadlineMs, this.#taking, signal);
        if (signal?.aborted) throw abortedError(signal);
        if (this.#isLoading) break;
        const records = await this.#taking;
        this.#taking = undefined;
        if (records.length > 0) return records;
        const error = this.#error;
        this.#error = undefined;
        if (error !== undefined) throw error;
        if (this.#isClosed || (hasWaited && clock.monotonicMs() >= deadlineMs)) break;
        if (this.#member.buffer.size > 0 || signal?.aborted) continue;
        this.#wantsRecords = true;
        this.#member.wake();
        await this.#changed.next(deadlineMs, signal);
      }
      return [];
    } finally {
      this.#isPolling = false;
    }
  }

  acknowledge(
    record: unknown,
    type: 'accept' | 'release' | 'reject' | 'renew',
    reason: unknown,
  ): Promise<void> {
    return new Promise((resolve, reject) => {
      if (this.#isClosed) throw closedError('share consumer');
      const delivery = AcquiredRecord.deliveryOf(record);
      if (type === 'renew' && delivery.state === 'held')
        return resolve(delivery.source.locks.confirm(delivery));
      delivery.checkUndecided();
      delivery.observer = { onSettled: (error) => (error === undefined ? resolve() : reject(error)) };
      delivery.acknowledge(ACKNOWLEDGE_TYPE[type], reason === undefined ? null : errorText(reason));
    });
  }

  close(timeoutMs: number | undefined, signal: AbortSignal | undefined): Promise<void> {
    this.#isClosed = true;
    this.#changed.notify();
    return this.#member.close(timeoutMs, signal);
  }

  async #take(): Promise<ShareRecord<K, V>[]> {
    const { clock } = this.#cluster.runtime.realTime;
    const records: ShareRecord<K, V>[] = [];
    // A leader sends a last attempt alone, but the buffer joins the responses of several leaders.
    const mustWait = (next: Delivery) =>
      records[0] !== undefined && (this.#isLastRetry(records[0]) || this.#isLastRetry(next));
    this.#isLoading = true;
    while (records.length < this.#recordsMax && this.#error === undefined) {
      const delivery = this.#member.buffer.take(clock.monotonicMs(), mustWait);
      if (delivery === undefined) break;
      try {
        for (let loading = this.#prepare(delivery); loading; loading = this.#prepare(delivery)) await loading;
        records.push(new AcquiredRecord(delivery, this.#key, this.#value));
      } catch (error) {
        this.#error = asError(error);
        if (isRetriable(error)) delivery.acknowledge(ACKNOWLEDGE_TYPE.unprocessed);
        else delivery.acknowledge(ACKNOWLEDGE_TYPE.release, errorText(error));
      }
    }
    this.#isLoading = false;
    return records;
  }

  #isLastRetry({ deliveryCount }: { readonly deliveryCount: number }): boolean {
    const limit = this.#member.deliveryCountLimit;
    return limit > 1 && deliveryCount >= limit;
  }

  #prepare(delivery: Delivery): Promise<void> | undefined {
    return delivery.prepare('key', this.#key) ?? delivery.prepare('value', this.#value);
  }
}
