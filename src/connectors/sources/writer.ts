/** The cluster's side of a source: its topics, and the transactions that hold its records and its state. */

import type { Odradek, TransactionalProducer } from '../../client/node.ts';
import { lineageOf } from '../../core/client/cluster/lineage.ts';
import type { Delivery } from '../../core/client/producer/accumulator.ts';
import type { ProducerRecord } from '../../core/client/producer/record.ts';
import type { Serializer, TextOrBytes } from '../../core/client/serde.ts';
import { assert } from '../../core/platform/assert.ts';
import type { Logger, Meter } from '../../core/platform/ports.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { PROGRESS_CONFIGS, progressTopicOf } from '../../core/protocol/reading/progress.ts';
import { type RecordHeader, sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { withErrorFitted } from '../../core/protocol/topics/dead-letter-size.ts';
import { SOURCE_HISTORY_MS, SOURCE_MESSAGE_BYTES_MAX } from '../../core/protocol/topics/source-topics.ts';
import { ValueError } from '../../values/errors.ts';
import type { JobMessage } from '../outbox/message.ts';
import { REASON_HEADER, shortened } from '../runtime/records.ts';
import type { OutboxStatus } from '../runtime/status.ts';
import { endOffsets } from '../runtime/topic-offsets.ts';
import { SourceError } from './errors.ts';
import { fatalOf } from './failures.ts';
import { SOURCE_METRICS } from './metrics.ts';
import { OutboxQueue } from './outbox-queue.ts';
import type { SourceProgress, TopicState } from './progress.ts';
import type { Settings, TableSettings } from './settings.ts';

export interface SourceContext {
  readonly client: Odradek;
  readonly settings: Settings;
  readonly logger: Logger;
  readonly meter: Meter;
  /** Returns what the status says about the outbox table, if the source has one. */
  readonly outboxStatus?: () => OutboxStatus;
  readonly onState?: ((state: 'running' | 'standby' | undefined, problem?: string) => void) | undefined;
  readonly isOutboxTarget?: ((kind: 'topic' | 'queue', name: string) => Promise<boolean>) | undefined;
}

export type SourceRecord = ProducerRecord<TextOrBytes, TextOrBytes>;

/** The progress of the captured tables, and the state of their snapshots. */
interface Stamping {
  readonly progress: SourceProgress;
  isInSnapshot(topic: string): boolean;
  states(): TopicState[];
}

/** An upper bound for the framing of a batch with one record. */
const FRAMING_BYTES = 100;
const HEADER_FRAMING_BYTES = 6;
/** An upper bound for the header with the commit time. */
const STAMP_BYTES = 44;
const UNACKNOWLEDGED_BYTES_MAX = 2 * 2 ** 20;
/** A request has one batch per partition, so with the default of 64 KiB, a flush of one table takes seven round trips. */
const TABLE_BATCH_BYTES = 256 * 2 ** 10;
/** A leader reads a whole batch to move one delayed job, so those must not fill the larger batches. */
const DELAYED_BYTES_MAX = 64 * 2 ** 10;
const UNACKNOWLEDGED_JOBS_MAX = 1_000;
const SLOW_FLUSH_MS = 3_000;
/** A timeout loses nothing, because the next instance completes or aborts the transaction. */
const CLOSE = { timeoutMs: 3_000 };
const LAST_COMMIT_MS = 1_000;
const ROOMY = { 'max.message.bytes': SOURCE_MESSAGE_BYTES_MAX };

/** `TextEncoder` would allocate an ArrayBuffer for each event, whereas small buffers come from a pool. */
const pooledText: Serializer<TextOrBytes> = {
  serialize: (value) => (typeof value === 'string' ? Buffer.from(value) : value),
};

/** Returns the id of a topic, or undefined if it does not exist or the principal may not describe it. */
export function findTopic(client: Odradek, topic: string): Promise<string | undefined> {
  return client
    .admin()
    .describeTopics([topic])
    .then(
      ([described]) => described?.topicId,
      (error: unknown) => (isAbsentTopic(error) ? undefined : Promise.reject(error)),
    );
}

const isAbsentTopic = (error: unknown): boolean =>
  error instanceof KafkaError &&
  ['UNKNOWN_TOPIC_OR_PARTITION', 'TOPIC_AUTHORIZATION_FAILED'].includes(error.code);

export class Writer {
  readonly #context: SourceContext;
  readonly #producer: TransactionalProducer;
  readonly #queues: Map<string, OutboxQueue>;
  /** The targets that `admit` has accepted in the open transaction. They may be revoked before the next. */
  readonly #admitted = new Set<string>();
  readonly #limits = new Map<string, { readonly bytesMax: number; readonly isCompacted: boolean }>();
  /** The number of records in the open transaction, by topic. */
  readonly #counts = new Map<string, number>();
  readonly #topicIds = new Map<string, string>();
  /** Whether the source may write each progress topic. */
  readonly #progressTopics = new Map<string, Promise<boolean>>();
  readonly #writesTables: boolean;
  #stamping: Stamping | undefined;
  #hasFenced = false;
  #jobs: Promise<unknown>[] = [];
  #jobBytes = 0;
  #delayedBytes = 0;
  #pendingJobs = 0;
  #firstWriteMs = 0;
  #failure: Error | undefined;
  readonly #deliveries = new Map<string, Delivery>();
  /** The topic of the first record that failed. */
  failedTopic: string | undefined;
  /** The offset of the last record that was written to the state topic. */
  stateOffset = -1;

  constructor(context: SourceContext, role: 'source' | 'outbox' = 'source') {
    const { client, settings } = context;
    const { transactionTimeoutMs, outbox } = settings;
    this.#context = context;
    this.#writesTables = role === 'source' && settings.tables.length > 0;
    this.#producer = client.producer({
      transactionalId: `${settings.name}.${role}`,
      transactionTimeoutMs,
      value: pooledText,
      ...(this.#writesTables && { batchBytes: TABLE_BATCH_BYTES }),
    });
    // A transaction is always open, and the next session repeats its records.
    this.#producer.warnsOfAbort = false;
    this.#queues = new Map(outbox?.queues?.map((queue) => [queue, new OutboxQueue(client, queue)]));
  }

  get isEmpty(): boolean {
    return this.#counts.size === 0;
  }

  /** The time since the first record of the open transaction. */
  get ageMs(): number {
    return this.isEmpty ? 0 : nodeClock.monotonicMs() - this.#firstWriteMs;
  }

  /** True if the caller must `flush` before it writes more. */
  get isFull(): boolean {
    return (
      this.#producer.bufferedBytes + this.#jobBytes > UNACKNOWLEDGED_BYTES_MAX ||
      this.#jobs.length > UNACKNOWLEDGED_JOBS_MAX ||
      (this.#writesTables && this.#delayedBytes > DELAYED_BYTES_MAX)
    );
  }

  hasWritten(topic: string): boolean {
    return this.#counts.has(topic);
  }

  /** Fences earlier instances. After that, the state topic shows the last state that any of them committed. */
  async fence(): Promise<void> {
    const { stateTopic: topic } = this.#context.settings;
    await this.#create(topic, 1, { ...ROOMY, 'cleanup.policy': 'compact', 'segment.bytes': 16 * 2 ** 20 });
    // This record follows the marker of the predecessor's last transaction, so a lookup sees its outcome.
    const value = JSON.stringify(new Date(nodeClock.wallMs()));
    await this.#producer.transaction((tx) => tx.send({ topic, partition: 0, key: 'started', value }));
    await this.#producer.begin();
    this.#hasFenced = true;
  }

  /** Creates the topics of the outbox and of the dead letters. */
  async createTopics(): Promise<void> {
    const { outbox, partitions, deadLetterTopic } = this.#context.settings;
    for (const topic of outbox?.topics ?? []) await this.#create(topic, partitions, {});
    await this.#create(deadLetterTopic, 1, { ...ROOMY, 'cleanup.policy': 'delete', 'retention.ms': -1 });
    const described = await this.#context.client.admin().describeTopics([...this.#limits.keys()]);
    for (const { name, topicId } of described) this.#topicIds.set(name, topicId);
  }

  /** Returns whether the outbox may write a target that its settings do not list, and prepares that target. */
  async admit(kind: 'topic' | 'queue', name: string): Promise<boolean> {
    const { client, settings, isOutboxTarget } = this.#context;
    const id = `${kind} ${name}`;
    if (!this.#admitted.has(id) && !(await isOutboxTarget?.(kind, name))) return false;
    this.#admitted.add(id);
    if (kind === 'queue' && !this.#queues.has(name)) this.#queues.set(name, new OutboxQueue(client, name));
    if (kind === 'topic' && !this.#limits.has(name)) await this.#create(name, settings.partitions, {});
    return true;
  }

  /** Gives the records of the tables their commit times, and adds their progress to each commit. */
  stampWith(stamping: Stamping): void {
    this.#stamping = stamping;
  }

  /** The ACLs of an earlier release may not cover a progress topic, which must not stop the source. */
  #createProgressTopic(name: string): Promise<boolean> {
    const create = async (): Promise<boolean> => {
      try {
        await this.#create(name, 1, PROGRESS_CONFIGS);
      } catch (error) {
        if (!(error instanceof SourceError)) {
          this.#progressTopics.delete(name);
          throw error;
        }
        this.#context.logger.warn(
          { topic: name, reason: error.message },
          'Streams applications cannot wait for the snapshots and commits of this source. Grant the role source again, and restart the source',
        );
        return false;
      }
      await this.watchTopic(name);
      return true;
    };
    const created = this.#progressTopics.get(name) ?? create();
    this.#progressTopics.set(name, created);
    return created;
  }

  /** Returns the id of the topic. */
  async createTableTopic({ topic, format }: TableSettings): Promise<string> {
    const { client, settings, logger } = this.#context;
    const known = this.#limits.has(topic) && this.#topicIds.get(topic);
    if (known) return known;
    // Retention would remove the keys of unchanged rows, for which a TRUNCATE must write tombstones.
    const compacted = { ...ROOMY, 'cleanup.policy': 'compact' };
    const configs = {
      rows: { ...compacted, 'key.index.enable': true },
      debezium: {
        ...compacted,
        'min.compaction.lag.ms': SOURCE_HISTORY_MS,
        'delete.retention.ms': SOURCE_HISTORY_MS,
      },
    };
    // An application that finds the topic must also find its progress.
    const isPublished = this.#stamping && (await this.#createProgressTopic(progressTopicOf(topic)));
    const policy = await this.#create(topic, settings.partitions, configs[format]);
    this.#stamping?.progress.track(topic, isPublished ? await endOffsets(client, topic) : undefined);
    if (format === 'rows' && policy.includes('delete'))
      logger.warn(
        { topic },
        'Rows that do not change will expire from this topic. Set cleanup.policy=compact on it',
      );
    const topicId = (await client.admin().describeTopics([topic]))[0]?.topicId ?? '';
    this.#topicIds.set(topic, topicId);
    return topicId;
  }

  /**
   * True if a topic has all the records that the stored state implies for the topic `formerId`. That is so if it was
   * promoted together with the state topic, and at a consistent cut, which only a standby has.
   */
  async continues(topic: string, formerId: string): Promise<boolean> {
    const { client, settings } = this.#context;
    if (settings.standbyMirror === undefined) return false;
    const [own, state] = await Promise.all(
      [topic, settings.stateTopic].map((name) =>
        lineageOf(client.internalCluster(), name, this.#topicIds.get(name) ?? ''),
      ),
    );
    return own.origins.at(-1)?.topicId === formerId && own.restoredMs === state.restoredMs;
  }

  /** Returns whether a topic exists. If it does, `verifyTopics` includes it. */
  async watchTopic(topic: string): Promise<boolean> {
    const topicId = this.#topicIds.get(topic) ?? (await findTopic(this.#context.client, topic));
    if (topicId !== undefined) this.#topicIds.set(topic, topicId);
    return topicId !== undefined;
  }

  /** @throws Error if a topic was deleted. The next session creates it, and takes a snapshot. */
  async verifyTopics(): Promise<void> {
    const described = await this.#context.client.admin().describeTopics([...this.#topicIds.keys()]);
    for (const { name, topicId } of described)
      if (topicId !== this.#topicIds.get(name)) throw new Error(`the topic ${name} was recreated`);
  }

  /** Returns the topic's `cleanup.policy`. */
  async #create(
    name: string,
    partitions: number | undefined,
    configs: Record<string, string | number | boolean>,
  ): Promise<string> {
    const admin = this.#context.client.admin();
    const described = await admin
      .createTopic({ name, configs, ifNotExists: true, ...(partitions && { partitions }) })
      // A principal without the CREATE permission can still use a topic that exists.
      .catch((error: unknown) => admin.describeTopics([name]).catch(() => Promise.reject(error)))
      .then(() => admin.describeConfigs({ topic: name }))
      .catch((cause: unknown) => {
        const fatal = fatalOf(cause);
        throw fatal
          ? new SourceError(fatal.code, `cannot create ${name} or describe its configs: ${fatal.message}`, {
              cause,
            })
          : cause;
      });
    const actual = new Map(described.map((each) => [each.name, each.value]));
    const policy = actual.get('cleanup.policy') ?? '';
    const historyMs = Number(actual.get('min.compaction.lag.ms'));
    if (historyMs < Number(configs['min.compaction.lag.ms']))
      this.#context.logger.info(
        { topic: name, historyMs },
        'This topic keeps every event for less than seven days, because of its min.compaction.lag.ms or the erasure deadline',
      );
    this.#limits.set(name, {
      bytesMax: Number(actual.get('max.message.bytes')),
      isCompacted: policy.includes('compact'),
    });
    return policy;
  }

  /** @throws ValueError if the topic would reject the record, which would abort the whole transaction */
  check({ topic, key, value, headers }: SourceRecord): void {
    const { bytesMax = 0, isCompacted = false } = this.#limits.get(topic) ?? {};
    if (isCompacted && (key ?? null) === null)
      throw new ValueError('key', `the compacted topic ${topic} requires a key`);
    let framing = FRAMING_BYTES + (this.#stamping?.progress.has(topic) ? STAMP_BYTES : 0);
    // The headers of a row are a list of bytes with ASCII names.
    if (Array.isArray(headers))
      for (const header of headers as RecordHeader[])
        framing += HEADER_FRAMING_BYTES + header.key.length + (header.value?.length ?? 0);
    // A UTF-16 unit takes at most three bytes in UTF-8.
    if (3 * ((key?.length ?? 0) + (value?.length ?? 0)) + framing <= bytesMax) return;
    const size = Buffer.byteLength(key ?? '') + Buffer.byteLength(value ?? '') + framing;
    if (size > bytesMax)
      throw new ValueError(
        '',
        `the record has ${size} bytes, but max.message.bytes of ${topic} is ${bytesMax}`,
      );
  }

  write(record: SourceRecord): void {
    if (this.#failure) throw this.#failure;
    this.#count(record.topic);
    this.#producer.write(this.#stamped(record), nodeClock.wallMs(), this.#deliveryTo(record.topic));
  }

  #stamped(record: SourceRecord): SourceRecord {
    const { topic } = record;
    if (!this.#stamping?.progress.has(topic)) return record;
    const stamp = this.#stamping.progress.headerOf(topic, this.#stamping.isInSnapshot(topic));
    return { ...record, headers: [...((record.headers as RecordHeader[] | undefined) ?? []), stamp] };
  }

  #deliveryTo(topic: string): Delivery {
    let delivery = this.#deliveries.get(topic);
    if (!delivery) {
      const failed = (_: number, error: Error): void => {
        if (!this.#failure) this.failedTopic = topic;
        this.#failure ??= error;
      };
      const isState = topic === this.#context.settings.stateTopic;
      const delivered: Delivery['delivered'] = (_tag, _topic, partition, offset) => {
        if (isState) this.stateOffset = Math.max(this.stateOffset, offset);
        else this.#stamping?.progress.onDelivered(topic, partition, offset);
      };
      delivery = { delivered, failed };
      this.#deliveries.set(topic, delivery);
    }
    return delivery;
  }

  /** Resolves once the job is part of the transaction. @throws ValueError if the queue would reject it */
  async addJob(message: JobMessage, sizeBytes: number): Promise<void> {
    const { queue: name } = message;
    const queue = this.#queues.get(name);
    if (this.#failure) throw this.#failure;
    if (!queue) throw new Error(`the queue ${name} is not configured`);
    const addIn = await queue.prepare(message);
    // The session may have ended meanwhile.
    if (this.#failure) throw this.#failure;
    this.#count(name);
    this.#jobBytes += sizeBytes;
    if ('options' in message && (message.options.delayMs || message.options.at))
      this.#delayedBytes += sizeBytes;
    this.#pendingJobs++;
    const added = addIn(this.#producer).finally(() => this.#pendingJobs--);
    this.#jobs.push(added.catch((error: Error) => this.#deliveryTo(name).failed(0, error)));
  }

  /** Writes a dead letter with the same headers as those of a sink. It shortens the reason before it omits the content. */
  deadLetter(key: string, content: TextOrBytes, cause: string): void {
    const { settings, logger } = this.#context;
    const topic = settings.deadLetterTopic;
    const reason = shortened(cause);
    if (!this.hasWritten(topic)) logger.warn({ topic, key, reason }, 'Writing dead letters');
    const bytesMax = this.#limits.get(topic)?.bytesMax ?? 0;
    const fitted = (value: TextOrBytes, ...others: RecordHeader[]) => {
      const headers = [{ key: REASON_HEADER, value: Buffer.from(reason) }, ...others];
      return withErrorFitted({ topic, key: Buffer.from(key), value: Buffer.from(value), headers }, bytesMax, [
        REASON_HEADER,
      ]);
    };
    const whole = fitted(content);
    const omitted = { key: '__connect.errors.omitted', value: Buffer.from('true') };
    this.write(sizeAsBatch(whole) <= bytesMax ? whole : fitted(key, omitted));
  }

  #count(topic: string): void {
    if (this.isEmpty) this.#firstWriteMs = nodeClock.monotonicMs();
    this.#counts.set(topic, (this.#counts.get(topic) ?? 0) + 1);
  }

  async flush(): Promise<void> {
    let isFlushed = false;
    const flushed = Promise.all([...this.#jobs.splice(0), this.#producer.flush()]).then(() => {
      isFlushed = true;
    });
    // The producer would wait for a deleted topic until its delivery timeout, and hold up all other topics.
    for (;;) {
      await atMost(nodeTimers, SLOW_FLUSH_MS, flushed);
      if (isFlushed) break;
      if (this.#topicIds.size > 0) await Promise.race([flushed, this.verifyTopics()]);
    }
    this.#jobBytes = 0;
    this.#delayedBytes = 0;
    if (this.#failure) throw this.#failure;
  }

  /** Commits the records together with these keys of the state topic, and begins the next transaction. */
  async commitWith(entries: Iterable<readonly [key: string, value: string | null]>): Promise<void> {
    const { settings, meter } = this.#context;
    for (const [key, value] of entries) this.write({ topic: settings.stateTopic, partition: 0, key, value });
    await this.flush();
    // The progress names the offsets of the records that it covers.
    const progress = this.#stamping?.progress.take(this.#stamping.states()) ?? [];
    for (const record of progress) this.write(record);
    if (progress.length > 0) await this.flush();
    assert(this.#jobs.length === 0, 'no job is added between the flush and the commit');
    if (this.#failure) throw this.#failure;
    await this.#producer.commit();
    for (const [topic, count] of this.#counts) {
      if (topic === settings.deadLetterTopic)
        meter.counter(SOURCE_METRICS.deadLetters, settings.name).add(count);
      else if (topic !== settings.stateTopic && !this.#progressTopics.has(topic))
        meter.counter(SOURCE_METRICS.records, settings.name, topic).add(count);
    }
    this.#counts.clear();
    this.#admitted.clear();
    await this.#producer.begin();
  }

  /** Aborts the open transaction. Unless this instance is fenced, it then tries to commit `status` alone. */
  async close(status?: readonly [key: string, value: string]): Promise<void> {
    // The session may still be running, and nothing of it may join the last transaction.
    this.#failure ??= new Error('the session has ended');
    if (status && this.#hasFenced && this.#pendingJobs === 0) {
      const record = {
        topic: this.#context.settings.stateTopic,
        partition: 0,
        key: status[0],
        value: status[1],
      };
      const committed = this.#producer
        .abort()
        .then(() => this.#producer.transaction((tx) => tx.send(record)));
      await atMost(
        nodeTimers,
        LAST_COMMIT_MS,
        committed.catch(() => {}),
      );
    }
    await Promise.allSettled([this.#producer, ...this.#queues.values()].map((each) => each.close(CLOSE)));
  }
}
