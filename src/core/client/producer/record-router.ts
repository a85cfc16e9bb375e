/**
 * Routes records to partitions. A record whose topic or partition is unknown waits here for at most
 * `maxBlockMs`, and the delay is reported. It does not block records for other partitions.
 */

import { asError } from '../../platform/as-error.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { partitionOfKey } from '../../protocol/keys/murmur2.ts';
import type { ClientEvents } from '../client-events.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { TopicMetadata } from '../cluster/metadata-cache.ts';
import type { ConsumerRecord } from '../consumer/options.ts';
import { ClientError, closedError, isRetriable } from '../errors.ts';
import { checkedLater, type Rules, shown, unknownOptions } from '../option-rules.ts';
import { REPORT_BACKOFF_FACTOR } from './delay-reporter.ts';
import { type Partitioner, StickyPartition, type StickyView } from './partitioning.ts';
import type { ProducerRecord } from './record.ts';
import { copyRecord, type Entry } from './record-buffer.ts';
import { isSerialized } from './record-serializer.ts';

/** Includes the fields of a consumed record, so that it can be resent unchanged. */
const RECORD_RULES: Rules<ProducerRecord<never, never> & ConsumerRecord<never, never>> = {
  topic: checkedLater,
  key: checkedLater,
  value: checkedLater,
  partition: checkedLater,
  timestamp: checkedLater,
  headers: checkedLater,
  offset: checkedLater,
  leaderEpoch: checkedLater,
  expectedEndOffset: checkedLater,
};

/** The parts of the producer that the router uses. */
export interface RouterSink<K, V> {
  append(topic: string, partition: number, entry: Entry<K, V>): void;
  drop(entries: readonly Entry<K, V>[], error: Error): void;
  /** Removes a topic's pending records from their batches, so that they can be repartitioned. */
  takeBack(topic: string): readonly Entry<K, V>[];
  /**
   * Called when a record starts waiting for topic metadata, so that the producer id can be requested in
   * parallel.
   */
  prepare(): void;
  /** Returns the uncompressed size of a full batch, after which the sticky partitioner switches partitions. */
  batchBytes(topic: string): number;
  backlog(topic: string, partition: number): number;
  report(waiting: ClientEvents['waiting']): void;
}

/**
 * The time in milliseconds after which the producer first reports an unknown topic as missing. It allows the
 * metadata of a newly created topic to reach every node.
 */
const MISSING_AFTER_MS = 700;

/** Records that are waiting for their topic or partition to appear in the metadata. */
interface Wait<K, V> {
  readonly entries: Entry<K, V>[];
  /** The lookup error, set once the cluster has reported that the topic or partition does not exist. */
  missing?: Error;
}

interface Route<K, V> {
  readonly topic: string;
  /** The records that are waiting for the topic's metadata. */
  readonly pending: Wait<K, V>;
  /** The records that wait for a partition that is not in the metadata yet. */
  readonly byPartition: Map<number, Wait<K, V>>;
  /** True while the topic's metadata is being looked up. */
  isAwaited?: boolean;
  readonly sticky: StickyPartition;
  readonly view: StickyView;
  /**
   * The topic id and partition count at the time when the pending records were partitioned, used to detect
   * that they must be repartitioned. A cluster restore clears the id to force that check.
   */
  layout?: { readonly topicId: string | undefined; readonly partitions: number };
}

export class RecordRouter<K, V> {
  readonly #cluster: Cluster;
  readonly #partitioner: Partitioner<K, V> | undefined;
  readonly #maxBlockMs: number;
  readonly #sink: RouterSink<K, V>;
  readonly #routes = new Map<string, Route<K, V>>();
  #isClosing = false;

  constructor(
    cluster: Cluster,
    partitioner: Partitioner<K, V> | undefined,
    maxBlockMs: number,
    sink: RouterSink<K, V>,
  ) {
    this.#cluster = cluster;
    this.#partitioner = partitioner;
    this.#maxBlockMs = maxBlockMs;
    this.#sink = sink;
  }

  route(entry: Entry<K, V>): void {
    const route = this.#routeOf(entry);
    const { pending } = route;
    const topic = pending.entries.length === 0 ? this.#cluster.metadata.topic(route.topic) : undefined;
    if (topic !== undefined) {
      this.#routeToPartition(topic, route, entry);
      return;
    }
    copyRecord(entry);
    pending.entries.push(entry);
    if (this.#isClosing && pending.missing !== undefined) this.#failIfMissing(pending);
    else if (!route.isAwaited) {
      void this.#awaitTopic(route);
      this.#sink.prepare();
    }
  }

  /**
   * Repartitions a topic's pending records if it was recreated with a different partition count. Otherwise
   * they could wait for a partition that no longer exists, or land in a different partition than later
   * records with the same key.
   */
  onMetadata(): void {
    for (const route of this.#routes.values()) {
      const topic = this.#cluster.metadata.topic(route.topic);
      if (topic === undefined) continue;
      const before = route.layout;
      route.layout = layoutOf(topic);
      if (!before || before.topicId === topic.topicId || before.partitions === topic.partitions.length)
        continue;
      for (const entry of this.#sink.takeBack(topic.name)) this.#routeToPartition(topic, route, entry);
    }
  }

  usesAny(topics: ReadonlySet<string>): boolean {
    for (const topic of this.#routes.keys()) if (topics.has(topic)) return true;
    return false;
  }

  /**
   * Forgets the topic ids, so that the next metadata update rechecks the partition counts. A topic restored
   * from a backup keeps its id but may have fewer partitions.
   */
  onClusterReset(): void {
    for (const route of this.#routes.values())
      if (route.layout) route.layout = { topicId: undefined, partitions: route.layout.partitions };
  }

  /** Returns the `number` of the oldest record that is waiting for metadata, or infinity if there is none. */
  oldestRecordNumber(): number {
    let oldest = Number.POSITIVE_INFINITY;
    for (const { entries } of this.#waits()) oldest = Math.min(oldest, entries[0]?.number ?? oldest);
    return oldest;
  }

  /**
   * Starts closing: fails records whose topic or partition is known not to exist. Other records keep waiting
   * for metadata.
   */
  close(): void {
    this.#isClosing = true;
    for (const wait of this.#waits()) this.#failIfMissing(wait);
  }

  /**
   * The error that explains why records are waiting for metadata, if their topic or partition is known to be
   * missing.
   */
  get delayCause(): Error | undefined {
    return this.#waits().find(({ missing }) => missing !== undefined)?.missing;
  }

  /** Drops the records that have timed out. One behind a record that still waits is dropped with or after that one. */
  dropWithdrawn(): void {
    for (const { entries } of this.#waits()) {
      const kept = entries.findIndex(({ delivery, tag }) => !delivery.isWithdrawn?.(tag));
      if (kept !== 0)
        this.#sink.drop(entries.splice(0, kept < 0 ? entries.length : kept), closedError('send'));
    }
  }

  /** Removes and returns all records that are waiting for metadata. */
  clear(): Entry<K, V>[] {
    return this.#waits().flatMap(({ entries }) => entries.splice(0));
  }

  #waits(): Wait<K, V>[] {
    return [...this.#routes.values()].flatMap(({ pending, byPartition }) => [
      pending,
      ...byPartition.values(),
    ]);
  }

  #failIfMissing({ entries, missing }: Wait<K, V>): void {
    if (missing === undefined) return;
    const error = new ClientError('CLOSED', `the producer is closed: ${missing.message}`, { cause: missing });
    this.#sink.drop(entries.splice(0), error);
  }

  #routeOf(entry: Entry<K, V>): Route<K, V> {
    const { topic, source } = entry;
    let route = this.#routes.get(topic);
    if (route === undefined) {
      const sink = this.#sink;
      const view: StickyView = {
        random: this.#cluster.runtime.random,
        get batchBytes() {
          return sink.batchBytes(topic);
        },
        backlog: (partition) => sink.backlog(topic, partition),
      };
      const pending = { entries: [] };
      route = { topic, pending, byPartition: new Map(), sticky: new StickyPartition(), view };
      this.#routes.set(topic, route);
      // Copy the record out of the serializer's reusable buffer before the warnings below are logged. The
      // application's logger may itself call `send`, which would overwrite that buffer.
      copyRecord(entry);
      this.#cluster.useTopic(topic);
      // Check only the first record of each topic for unknown fields, because later ones usually come from
      // the same code.
      if (!isSerialized(source))
        for (const problem of unknownOptions('record', RECORD_RULES, source)) this.#cluster.warnOnce(problem);
    }
    return route;
  }

  async #awaitTopic(route: Route<K, V>): Promise<void> {
    const { topic: name, pending } = route;
    route.isAwaited = true;
    try {
      const topic = await this.#find(pending, { topic: name }, (untilMs) =>
        this.#cluster.topic(name, untilMs, 'toWrite'),
      );
      route.isAwaited = false;
      for (const entry of pending.entries.splice(0)) this.#routeToPartition(topic, route, entry);
    } catch (error) {
      route.isAwaited = false;
      this.#sink.drop(pending.entries.splice(0), asClientError(error));
    }
  }

  /** Waits up to `maxBlockMs` for the metadata of a topic or partition, and periodically reports the delay. */
  async #find(
    wait: Wait<K, V>,
    at: Pick<ClientEvents['waiting'], 'topic' | 'partition'>,
    find: (untilMs: number) => Promise<TopicMetadata>,
  ): Promise<TopicMetadata> {
    const { clock } = this.#cluster.runtime;
    const sinceMs = clock.monotonicMs();
    const deadlineMs = sinceMs + this.#maxBlockMs;
    for (let reportAfterMs = MISSING_AFTER_MS; ; reportAfterMs *= REPORT_BACKOFF_FACTOR) {
      const untilMs = Math.min(deadlineMs, sinceMs + reportAfterMs);
      try {
        const topic = await find(untilMs);
        delete wait.missing;
        return topic;
      } catch (thrown) {
        const error = asClientError(thrown);
        if (wait.entries.length === 0 || untilMs === deadlineMs || !isRetriable(error)) throw error;
        // Mark the topic or partition as missing, unless the lookup merely timed out and so gave no
        // information.
        if (error.code !== 'TIMED_OUT') wait.missing = error;
        // Do not emit a `waiting` event if the first lookup timed out. Its deadline is so short that a busy
        // event loop can miss it even when the cluster is healthy.
        else if (reportAfterMs === MISSING_AFTER_MS) continue;
        const waitedMs = Math.round(clock.monotonicMs() - sinceMs);
        this.#sink.report({ ...at, records: wait.entries.length, waitedMs, error });
        if (this.#isClosing) this.#failIfMissing(wait);
      }
    }
  }

  #routeToPartition(topic: TopicMetadata, route: Route<K, V>, entry: Entry<K, V>): void {
    route.layout ??= layoutOf(topic);
    let partition: number;
    try {
      partition = entry.partition ?? this.#choose(topic, route, entry);
    } catch (cause) {
      const message = `the partitioner failed on a record for ${topic.name}: ${asError(cause).message}`;
      this.#sink.drop([entry], new ClientError('INVALID_RECORD', message, { cause }));
      return;
    }
    if (!Number.isInteger(partition) || partition < 0)
      this.#sink.drop(
        [entry],
        new ClientError(
          'INVALID_RECORD',
          `partition must be a non-negative integer, not ${shown(partition)}`,
        ),
      );
    // Queue the record after any that are already waiting for this partition, to preserve their order.
    else if (route.byPartition.has(partition) || topic.partitions[partition] === undefined)
      this.#await(route, partition, entry);
    else this.#sink.append(topic.name, partition, entry);
  }

  #choose(topic: TopicMetadata, { sticky, view }: Route<K, V>, entry: Entry<K, V>): number {
    const { source, record, bufferBytes } = entry;
    const partitionCount = topic.partitions.length;
    if (this.#partitioner !== undefined && !isSerialized(source)) {
      const chosen = this.#partitioner({
        record: entry.heldSource?.() ?? source,
        keyBytes: record.key,
        partitionCount,
        hasLeader: (partition) => topic.partitions[partition]?.leaderId !== undefined,
      });
      if (chosen !== undefined) return chosen;
    }
    if (record.key !== null) return partitionOfKey(record.key, partitionCount);
    return sticky.choose(topic, bufferBytes, view);
  }

  /**
   * Queues a record until its partition appears in the metadata, because the partition may have just been
   * added.
   */
  #await(route: Route<K, V>, partition: number, entry: Entry<K, V>): void {
    copyRecord(entry);
    const waiting = route.byPartition.get(partition);
    if (waiting !== undefined) {
      waiting.entries.push(entry);
      if (this.#isClosing) this.#failIfMissing(waiting);
      return;
    }
    const wait: Wait<K, V> = { entries: [entry] };
    route.byPartition.set(partition, wait);
    const { topic } = route;
    const find = (untilMs: number) => this.#cluster.topicWithPartition(topic, partition, untilMs);
    this.#find(wait, { topic, partition }, find).then(
      () => {
        route.byPartition.delete(partition);
        for (const each of wait.entries.splice(0)) this.#sink.append(topic, partition, each);
      },
      (error: unknown) => {
        route.byPartition.delete(partition);
        this.#sink.drop(wait.entries.splice(0), asClientError(error));
      },
    );
  }
}

const layoutOf = ({ topicId, partitions }: TopicMetadata) => ({ topicId, partitions: partitions.length });

function asClientError(error: unknown): KafkaError | ClientError {
  if (error instanceof KafkaError || error instanceof ClientError) return error;
  return new ClientError('DELIVERY_FAILED', asError(error).message, { cause: error });
}
