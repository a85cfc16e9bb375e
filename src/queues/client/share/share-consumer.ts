/** The public face of the share consumer. `member.ts` describes how it fetches. */

import { type CloseOptions, closeWithin } from '../../../core/client/close-limit.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import { ClientError, closedError } from '../../../core/client/errors.ts';
import { withLimits } from '../../../core/client/limits.ts';
import {
  check,
  checkedLater,
  deserializer,
  knownOptions,
  type Rules,
} from '../../../core/client/option-rules.ts';
import { type Abortable, bounded, type CallOptions } from '../../../core/client/waiting.ts';
import type { SharePoller } from './share-poller.ts';
import type { ShareConsumerOptions, ShareRecord } from './types.ts';

export const SHARE_CONSUMER_RULES: Rules<ShareConsumerOptions> = {
  group: checkedLater,
  topics: checkedLater,
  key: deserializer,
  value: deserializer,
  pollRecordsMax: checkedLater,
};

/**
 * Reads records as a member of a share group (KIP-932), in which each record goes to one member and is
 * acknowledged individually. Create one with `client.shareConsumer()`. For jobs, `client.queue()` is simpler.
 *
 * ```ts
 * const consumer = client.shareConsumer({ group: 'resizers', topics: ['images'] });
 * const records = await consumer.poll();
 * await Promise.all(records.map((record) => resize(record).then(() => consumer.accept(record))));
 * ```
 *
 * Concurrent acknowledgements share a request. Each resolves once the leader has confirmed it, and rejects with
 * `LOCK_LOST` if the record may be delivered again.
 */
export class ShareConsumer<K = Uint8Array, V = Uint8Array> {
  readonly #cluster: Cluster;
  readonly #options: ShareConsumerOptions<K, V>;
  readonly #recordsMax: number;
  #poller: SharePoller<K, V> | undefined;
  #state: 'open' | 'closing' | 'closed' = 'open';

  /** @internal Use `client.shareConsumer()`. */
  constructor(cluster: Cluster, options: ShareConsumerOptions<K, V>) {
    const { group, topics } = options;
    const isName = (name: unknown) => typeof name === 'string' && name !== '';
    if (!Array.isArray(topics) || topics.length === 0 || ![group, ...topics].every(isName))
      throw new ClientError(
        'INVALID_CONFIG',
        'shareConsumer: { group: name, topics: [name, ...] } is required',
      );
    check('shareConsumer', knownOptions(SHARE_CONSUMER_RULES), options);
    this.#cluster = cluster;
    this.#options = options;
    const ranges = { pollRecordsMax: { min: 1, max: 100_000 } };
    this.#recordsMax = withLimits('shareConsumer', { pollRecordsMax: 500 }, options, ranges).pollRecordsMax;
  }

  /** True once `close` has completed. */
  get closed(): boolean {
    return this.#state === 'closed';
  }

  /**
   * Acquires up to `pollRecordsMax` records, or returns an empty array after `timeoutMs` (default 1,000). The
   * first call joins the group. Records of earlier calls stay locked until you acknowledge them. A record's last
   * retry is returned alone, so releasing a whole poll because of one record does not give up the others.
   *
   * @throws DeserializationError for an unreadable record, which is released; the next call continues
   * @throws KafkaError if a fetch or heartbeat failed with a non-retriable error
   */
  async poll(timeoutMs = 1_000, { signal }: Abortable = {}): Promise<ShareRecord<K, V>[]> {
    if (this.#state !== 'open') throw closedError('share consumer');
    if (!(timeoutMs >= 0))
      throw new ClientError('INVALID_CONFIG', 'poll: timeoutMs must be a number, 0 or more');
    if (this.#poller === undefined) {
      const { SharePoller } = await import('../engine.ts');
      if (this.#state !== 'open') return [];
      this.#poller ??= new SharePoller(this.#cluster, this.#options, this.#recordsMax);
    }
    const { tracer, clock } = this.#cluster.runtime;
    const polling = this.#poller.poll(timeoutMs, signal);
    return tracer?.consumer(this.#options.group).poll(polling, clock.wallMs()) ?? polling;
  }

  /** Marks a record as processed, so that it is never delivered again. */
  accept(record: ShareRecord<K, V>, options?: CallOptions): Promise<void> {
    return bounded(this.#cluster, options, () => this.#acknowledge(record, 'accept'));
  }

  /** Fails this attempt. The record is delivered again after the group's backoff, up to its delivery limit. */
  release(record: ShareRecord<K, V>, error?: unknown, options?: CallOptions): Promise<void> {
    return bounded(this.#cluster, options, () => this.#acknowledge(record, 'release', error));
  }

  /** Fails a record permanently. If the group has a dead-letter topic, the record moves there with `error`. */
  reject(record: ShareRecord<K, V>, error?: unknown, options?: CallOptions): Promise<void> {
    return bounded(this.#cluster, options, () => this.#acknowledge(record, 'reject', error));
  }

  /** Restarts a record's lock, which lasts for the group's `share.record.lock.duration.ms` (KIP-1222). */
  renew(record: ShareRecord<K, V>, options?: CallOptions): Promise<void> {
    return bounded(this.#cluster, options, () => this.#acknowledge(record, 'renew'));
  }

  /**
   * Sends pending acknowledgements, releases all other records without counting an attempt, and leaves the group.
   * `timeoutMs` defaults to 10,000.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    if (this.#state === 'open') this.#state = 'closing';
    await closeWithin(this.#cluster, options, async (signal) =>
      this.#poller?.close(options.timeoutMs, signal),
    );
    this.#state = 'closed';
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #acknowledge(
    record: unknown,
    type: 'accept' | 'release' | 'reject' | 'renew',
    error?: unknown,
  ): Promise<void> {
    return (
      this.#poller?.acknowledge(record, type, error) ??
      Promise.reject(new ClientError('INVALID_STATE', 'call poll() first'))
    );
  }
}
