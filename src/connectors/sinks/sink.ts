/**
 * The writes, retries and commits shared by all sinks. Each subdirectory implements the `Store` interface
 * (`store.ts`) for one destination.
 */

import { lineageOf } from '../../client/cluster/lineage.ts';
import { isRetriable } from '../../client/errors.ts';
import { ClientError, type Consumer, type Odradek, type TopicPartition } from '../../client/node.ts';
import {
  DEFERRED_PREFIX,
  deferredOf,
  FAILURE_PREFIX,
  isSinkCommit,
  NEXT_FILE_PREFIX,
  SINK_COMMIT,
} from '../../client/sink-commits.ts';
import { type PolledRecord, TaskLoop } from '../../client/task-loop.ts';
import { asError } from '../../platform/as-error.ts';
import type { Logger, Meter } from '../../platform/ports.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { atMost } from '../../platform/time/retry.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import type { TopicLineage } from '../../protocol/messages/topic-origins.ts';
import { shortened } from '../runtime/records.ts';
import { DeadLetters, markOf } from './dead-letters.ts';
import { Decoder } from './decoding.ts';
import { SinkError } from './errors.ts';
import { SINK_METRICS } from './metrics.ts';
import { GenerationStore } from './restored-topics.ts';
import { hasLostMembership, retrying } from './retrying.ts';
import type { CommonSettings } from './settings.ts';
import type { RejectedRecord, SinkPartition, SinkRecord, Store, Written } from './store.ts';

const POLL_MS = 1_000;
const COMMIT_INTERVAL_MS = 1_000;
/** Limits the consumer's prefetch buffer. One or two batches are enough to keep the store busy. */
const PREFETCH_BYTES_MAX = 4_194_304;
/**
 * The margin added to `retryMs` to get the maximum poll interval, so that a retrying sink stays in its group.
 * It is also the timeout for closing the consumer.
 */
const GRACE_MS = 60_000;
/**
 * The consumer's session timeout. It is short, so that the partitions of a frozen sink are reassigned
 * quickly. A healthy sink meets it, because it runs no user code that could block heartbeats.
 */
const SESSION_TIMEOUT_MS = 6_000;
/** An unreachable cluster must not delay the exit of a failed sink any further. */
const RECORD_FAILURE_MS = 3_000;

type BytesConsumer = Consumer<Uint8Array, Uint8Array>;

/** A partition currently assigned to this process. */
interface AssignedPartition extends SinkPartition {
  /** The offset after the last record read. */
  read: number;
  /** Every record before this offset is durably stored or rejected. */
  stored: number;
  committed: number;
  /** The number of deferred records that the metadata of the committed offset shows. */
  committedDeferred: number;
  /**
   * The offset metadata to commit after records went to the dead-letter topic. It signals that the group's
   * offset is ahead of the offset kept in the destination (see `markOf`).
   */
  mark: string | null;
  /** The destination has the records before this offset, so they are read only for their dead letters. */
  readonly recheckEnd: number;
}

export interface SinkPorts {
  readonly client: Odradek;
  readonly store: Store;
  readonly logger: Logger;
  readonly meter: Meter;
  /** Sees each record before it is decoded. */
  readonly inspect?: ((record: PolledRecord) => void) | undefined;
}

export class Sink {
  readonly #settings: CommonSettings;
  readonly #ports: SinkPorts;
  readonly #store: GenerationStore;
  readonly #acceptsPartialRows: boolean;
  readonly #consumer: BytesConsumer;
  readonly #deadLetters: DeadLetters | undefined;
  readonly #loop: TaskLoop<AssignedPartition>;
  /** The topics that have ever been assigned to this process. */
  readonly #topics = new Set<string>();
  readonly #stop = new AbortController();
  #failure: unknown;
  /** The partition whose rejected record has stopped the sink. */
  #rejectedIn: TopicPartition | undefined;

  constructor(settings: CommonSettings, ports: SinkPorts, acceptsPartialRows = false) {
    this.#acceptsPartialRows = acceptsPartialRows;
    this.#settings = settings;
    this.#ports = ports;
    this.#store = new GenerationStore(ports.store);
    const { group, batchRecords, retryMs, deadLetterTopic } = settings;
    this.#consumer = ports.client.consumer({
      group,
      // If retention has deleted the committed offset, resume at the log start, regardless of `from`.
      autoOffsetReset: 'earliest',
      autoCommit: false,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      isolationLevel: 'read_committed',
      pollRecordsMax: batchRecords,
      prefetchBytesMax: PREFETCH_BYTES_MAX,
      maxPollIntervalMs: retryMs + GRACE_MS,
    });
    this.#loop = new TaskLoop(this.#consumer, nodeClock, COMMIT_INTERVAL_MS);
    this.#deadLetters = deadLetterTopic ? new DeadLetters(ports, this.#consumer, deadLetterTopic) : undefined;
    ports.meter.onScrape((sample) => {
      for (const owned of this.#loop.partitions) {
        const lag =
          (owned.stored < owned.read ? this.#consumer.lag(owned, owned.stored) : this.#consumer.lag(owned)) ??
          0;
        sample(SINK_METRICS.lag, lag, owned.topic, String(owned.partition));
      }
    });
  }

  /** Starts a graceful shutdown. `run` resolves after the sink has flushed, committed and left the group. */
  stop(): void {
    this.#stop.abort();
  }

  /** @throws SinkError after a fatal store error, or for a rejected record if there is no dead-letter topic */
  async run(): Promise<void> {
    const { signal } = this.#stop;
    try {
      const decoder = await Decoder.create(
        this.#settings,
        this.#acceptsPartialRows,
        this.#ports.store.forwardsJson,
        this.#ports.client.internalCluster().runtime.nodes,
      );
      this.#consumer.subscribe(this.#settings.topics, {
        onAssigned: (partitions) => this.#onAssigned(partitions),
        onRevoked: (partitions) => this.#onRevoked(partitions),
        onLost: (partitions) => this.#drop(partitions),
      });
      await this.#loop.run(
        {
          prepare: () => POLL_MS,
          process: (polled) => this.#processBatch(polled, decoder),
          commit: () => this.#commit(),
          onPollError: (error) => this.#onPollError(error),
        },
        signal,
      );
    } catch (error) {
      this.#failure = error;
    }
    await this.#close();
    if (this.#failure && !this.#isStop(this.#failure)) throw this.#failure;
  }

  /**
   * True if `stop` interrupted a retry. That is not a failure: the unwritten records are read again at the
   * next start.
   */
  #isStop(error: unknown): boolean {
    return this.#stop.signal.aborted && error instanceof ClientError && error.code === 'ABORTED';
  }

  async #close(): Promise<void> {
    try {
      // Closing calls `onRevoked`, which flushes and commits the last records.
      await this.#consumer.close({ timeoutMs: GRACE_MS });
    } catch (error) {
      this.#failure ??= error;
    }
    await this.#deadLetters?.close();
    await this.#ports.store.close().catch((error: unknown) => {
      this.#ports.logger.warn({ error }, 'Failed to close the store');
    });
  }

  #onPollError(error: unknown): void {
    if (!(error instanceof ClientError && error.code === 'MAX_POLL_INTERVAL_EXCEEDED')) throw error;
    // The consumer has lost its partitions, and rejoins the group on the next poll.
    this.#warn(error, 'The sink is rejoining its group');
  }

  async #onAssigned(assigned: readonly TopicPartition[]): Promise<void> {
    const { client, logger, store } = this.#ports;
    if (store.checkTopics) store.checkTopics(await this.#retrying(() => topicsOf(client, this.#settings)));
    // Pause the dead-letter topic's partitions. A subscription pattern may match that topic, and RE2 has no
    // negative lookahead with which to exclude it.
    const isDeadLetters = ({ topic }: TopicPartition): boolean => topic === this.#settings.deadLetterTopic;
    this.#consumer.pause(assigned.filter(isDeadLetters));
    const partitions = assigned.filter((partition) => !isDeadLetters(partition));
    const committed = await this.#retrying(() => this.#consumer.committed(partitions));
    const sinkPartitions = partitions.map((partition, index): SinkPartition => {
      const topicId = this.#consumer.topicId(partition);
      const metadata = committed[index]?.metadata ?? null;
      return {
        ...partition,
        topicId,
        metadata,
        commit: (...offset) => this.#commitFor(partition, ...offset),
      };
    });
    const cluster = client.internalCluster();
    const lineages = new Map<string, TopicLineage>();
    for (const [topic, topicId] of new Map(sinkPartitions.map(({ topic, topicId }) => [topic, topicId]))) {
      const lineage = await this.#retrying(() => lineageOf(cluster, topic, topicId));
      lineages.set(topicId, lineage);
      for (const [index, at] of sinkPartitions.entries())
        if (at.topicId === topicId) this.#store.assign(at, lineage, committed[index]?.offset);
    }
    const positions = await this.#retrying(() =>
      Promise.all(sinkPartitions.map((at) => this.#store.position(at))),
    );
    for (const [index, at] of sinkPartitions.entries()) {
      const { topic, partition } = at;
      const own = positions[index];
      const group = committed[index];
      const mark = markOf(own);
      const isAfterDeadLetters = mark !== null && group?.metadata === mark;
      const recheck = await this.#recheckOf(partition, lineages.get(at.topicId), own, group);
      if (recheck)
        logger.info(
          { topic, partition, ...recheck },
          'The destination is ahead of the restored topic; reading these offsets again for their dead letters',
        );
      const offset = recheck?.start ?? (isAfterDeadLetters ? group?.offset : (own ?? group?.offset));
      if (offset !== undefined) this.#consumer.seek({ topic, partition, offset });
      // `from: latest` applies only to a topic's first assignment. Added partitions and recreated topics are
      // read from the start.
      else if (this.#settings.from === 'latest' && !this.#topics.has(topic)) this.#consumer.seekToEnd([at]);
      this.#loop.add({
        ...at,
        read: offset ?? 0,
        stored: offset ?? 0,
        // An offset without metadata is committed again, so that a restore can tell that it belongs to a sink.
        // So is one with a failure, which is over now.
        committed: group?.metadata && !group.metadata.startsWith(FAILURE_PREFIX) ? group.offset : -1,
        committedDeferred: deferredOf(group?.metadata),
        mark: isAfterDeadLetters ? mark : null,
        recheckEnd: recheck?.end ?? 0,
      });
      logger.info({ topic, partition, offset }, 'The sink was assigned a partition');
    }
    for (const { topic } of partitions) this.#topics.add(topic);
  }

  /**
   * Dead letters are committed with the group's offset, so a restore or a forced promotion sets both back, while the
   * destination stays ahead. Returns the offsets in between, whose letters may be lost.
   */
  async #recheckOf(
    partition: number,
    lineage: TopicLineage | undefined,
    end: number | undefined,
    group: { readonly offset: number; readonly metadata?: string | null } | null | undefined,
  ): Promise<{ start: number; end: number } | undefined> {
    const start = group?.offset ?? 0;
    const restoredEnd = lineage?.origins.at(-1)?.endOffsets[partition] ?? 0;
    if (!lineage || end === undefined || start >= end || end > restoredEnd) return undefined;
    // An operator has chosen any other offset. A file ends before a rejected record, so it never hides one.
    const metadata = group?.metadata ?? '';
    const isOwnStart = group
      ? isSinkCommit(metadata) && !metadata.startsWith(NEXT_FILE_PREFIX)
      : this.#settings.from !== 'latest';
    const mayHaveLost = async () => this.#deadLetters?.mayHaveLost(lineage.restoredMs);
    return isOwnStart && (await this.#retrying(mayHaveLost)) ? { start, end } : undefined;
  }

  async #onRevoked(partitions: readonly TopicPartition[]): Promise<void> {
    try {
      // After a failure, do not flush. The buffered records will be read again.
      if (!this.#failure) await all(this.#ownedOf(partitions).map((owned) => this.#finish(owned)));
    } finally {
      await this.#commit().finally(() => this.#drop(partitions));
    }
    const failure = this.#failure;
    if (!(failure instanceof SinkError)) return;
    const recorded = this.#recordFailure(failure, this.#rejectedIn ? [this.#rejectedIn] : partitions);
    await atMost(
      nodeTimers,
      RECORD_FAILURE_MS,
      recorded.catch((error: unknown) => this.#warn(error, 'The failure was not recorded in the group')),
    );
  }

  /**
   * Commits an offset again with the failure as its metadata, for `odradek connectors list`. It omits the message, which
   * can quote a record, because reading offsets requires no permission to read records. Metadata that names a file or
   * dead letters is never replaced, because exactly-once delivery depends on it.
   */
  async #recordFailure({ code, advice }: SinkError, partitions: readonly TopicPartition[]): Promise<void> {
    const committed = await this.#consumer.committed(partitions);
    const free =
      committed.find((each) => each?.metadata?.startsWith(FAILURE_PREFIX)) ??
      committed.find((each) => each?.metadata === SINK_COMMIT || deferredOf(each?.metadata) > 0);
    if (free) await this.#consumer.commitSync([{ ...free, metadata: `${FAILURE_PREFIX}${code}: ${advice}` }]);
  }

  async #finish(owned: AssignedPartition): Promise<Written | undefined> {
    const written = this.#ports.store.finish && (await this.#timed(() => this.#store.finish(owned)));
    if (written) owned.stored = Math.max(owned.stored, written.stored);
    return written;
  }

  async #drop(partitions: readonly TopicPartition[]): Promise<void> {
    const dropped = this.#ownedOf(partitions);
    for (const owned of dropped) this.#loop.remove(owned);
    await all(dropped.map((owned) => this.#store.drop(owned)));
  }

  async #processBatch(
    polled: ReadonlyMap<AssignedPartition, PolledRecord[]>,
    decoder: Decoder,
  ): Promise<void> {
    const { store, inspect } = this.#ports;
    await all(
      this.#loop.partitions.map(async (owned) => {
        const sources = polled.get(owned) ?? [];
        if (inspect) sources.forEach(inspect);
        const last = sources.at(-1);
        if (last) owned.read = last.offset + 1;
        if (store.retryDeferred) await this.#retrying(async () => store.retryDeferred?.(owned));
        // If the store has buffered records, call it even without new ones, so that it can flush on time.
        if (sources.length === 0 && owned.stored === owned.read) return;
        try {
          const records = await this.#retrying(() => decoder.decode(sources));
          await this.#write(owned, await this.#recheck(owned, records));
        } catch (error) {
          if (!hasLostMembership(error)) throw error;
          this.#warn(error, 'The group rebalanced without this process, rejoining');
          await this.#resumeAt(owned, owned.stored);
        }
      }),
    );
  }

  /** Sends the dead letters of the records that the destination has passed, and returns the other records. */
  async #recheck(
    owned: AssignedPartition,
    records: readonly (SinkRecord | RejectedRecord)[],
  ): Promise<readonly (SinkRecord | RejectedRecord)[]> {
    if (owned.stored >= owned.recheckEnd) return records;
    const passed = records.filter(({ source }) => source.offset < owned.recheckEnd);
    const stored = Math.min(owned.read, owned.recheckEnd);
    const rejected = passed.filter(isRejected);
    if (rejected[0]) await this.#reject(owned, rejected[0], { stored, rejected });
    owned.stored = stored;
    return records.slice(passed.length);
  }

  async #write(owned: AssignedPartition, records: readonly (SinkRecord | RejectedRecord)[]): Promise<void> {
    for (let rest = records; ; ) {
      const unreadable = rest.findIndex(isRejected);
      const good = (unreadable < 0 ? rest : rest.slice(0, unreadable)) as readonly SinkRecord[];
      let written = await this.#timed(() => this.#store.write(owned, good));
      if (!written.isOvertaken) this.#count(owned, good, written);
      if (unreadable >= 0 && !written.isOvertaken && !written.rejected?.length) {
        // A record could not be decoded, and sending it to the dead-letter topic commits an offset beyond it.
        // Flush the earlier records that the destination still buffers first, or a crash would lose them.
        written = (await this.#finish(owned)) ?? written;
        if (!written.isOvertaken) written = rejectedFrom(rest.slice(unreadable));
      }
      if (written.isOvertaken) return this.#onOvertaken(owned, written.stored);
      const [first] = written.rejected ?? [];
      owned.stored = Math.max(owned.stored, first?.source.offset ?? written.stored);
      if (!first) return;
      await this.#reject(owned, first, written);
      rest = rest.filter(({ source }) => source.offset >= written.stored);
      if (rest.length === 0) return;
    }
  }

  /** Skips ahead after another process has written this partition's records while this one was stalled. */
  #onOvertaken(owned: AssignedPartition, offset: number): Promise<void> {
    const { logger, meter } = this.#ports;
    const { topic, partition } = owned;
    meter.counter(SINK_METRICS.overtaken).add();
    logger.warn(
      { topic, partition, offset },
      'Another process has written these records; the sink resumes after them',
    );
    return this.#resumeAt(owned, offset);
  }

  async #resumeAt(owned: AssignedPartition, offset: number): Promise<void> {
    const { topic, partition } = owned;
    await this.#store.drop(owned);
    this.#consumer.seek({ topic, partition, offset });
    Object.assign(owned, { read: offset, stored: offset });
  }

  async #reject(owned: AssignedPartition, first: RejectedRecord, written: Written): Promise<void> {
    const { logger, meter } = this.#ports;
    const { topic, partition } = owned;
    const { stored, rejected = [] } = written;
    const { offset } = first.source;
    const reason = shortened(first.reason);
    if (!this.#deadLetters) {
      this.#rejectedIn = { topic, partition };
      throw new SinkError('RECORD_REJECTED', `${topic}-${partition} at offset ${offset}: ${reason}`);
    }
    const { deadLetterTopic } = this.#settings;
    const log = { topic, partition, offset, records: rejected.length, reason, deadLetterTopic };
    logger.warn(log, 'Records were rejected');
    // A mark would make the next owner resume before the destination's position.
    const isBehind = stored <= owned.recheckEnd;
    const mark = isBehind ? null : markOf(await this.#retrying(() => this.#store.position(owned)));
    await this.#retrying(async () => this.#deadLetters?.send(owned, rejected, stored, mark));
    meter.counter(SINK_METRICS.rejected, topic).add(rejected.length);
    Object.assign(owned, { mark, stored, committed: stored, committedDeferred: 0 });
  }

  #count(owned: AssignedPartition, records: readonly SinkRecord[], { stored, rejected }: Written): void {
    const accepted = rejected?.length
      ? records.filter(({ offset }) => offset < stored).length - rejected.length
      : records.length;
    if (accepted === 0) return;
    this.#ports.meter.counter(SINK_METRICS.records, owned.topic).add(accepted);
    owned.mark = null;
    const isAccepted = ({ offset }: SinkRecord): boolean =>
      !rejected?.length || (offset < stored && !rejected.some(({ source }) => source.offset === offset));
    const tombstones = records.filter((record) => !record.typedValue && isAccepted(record)).length;
    if (tombstones > 0) this.#ports.meter.counter(SINK_METRICS.tombstones, owned.topic).add(tombstones);
  }

  #commitFor(at: TopicPartition, offset: number, metadata: string): Promise<void> {
    const owned = this.#loop.get(at);
    // Mark the offset as committed. Otherwise the periodic commit would commit the same offset again and
    // overwrite the metadata set here.
    if (owned) owned.committed = offset;
    return this.#consumer.commitSync([{ ...at, offset, metadata }]);
  }

  /**
   * Commits the consumer group's offsets. They show the sink's progress, and are the resume point for
   * destinations that do not store offsets themselves.
   */
  async #commit(): Promise<void> {
    try {
      const consumed = new Map(
        this.#consumer.consumed().commits.map((commit) => [keyOf(commit), commit.offset]),
      );
      const advanced = this.#loop.partitions.flatMap((owned) => {
        const { topic, partition, read, stored, mark } = owned;
        // If everything is stored, commit the consumer's position, which also skips trailing transaction
        // markers.
        const offset = read === stored ? Math.max(stored, consumed.get(keyOf(owned)) ?? 0) : stored;
        const deferred = mark === null ? (this.#ports.store.deferredCount?.(owned) ?? 0) : 0;
        const metadata = mark ?? (deferred > 0 ? DEFERRED_PREFIX + deferred : SINK_COMMIT);
        const isNew = offset > owned.committed || deferred !== owned.committedDeferred;
        return isNew ? [{ owned, topic, partition, offset, metadata, deferred }] : [];
      });
      if (advanced.length > 0) await this.#consumer.commitSync(advanced);
      for (const { owned, offset, deferred } of advanced)
        Object.assign(owned, { committed: offset, committedDeferred: deferred });
    } catch (error) {
      // A rebalance or a retriable error is not fatal here, because a later commit, by this process or the
      // partition's new owner, covers these offsets.
      if (!hasLostMembership(error) && !isRetriable(error)) throw error;
      this.#warn(error, 'The offsets of the group were not committed');
    }
  }

  #ownedOf(partitions: readonly TopicPartition[]): AssignedPartition[] {
    return partitions.flatMap((partition) => this.#loop.get(partition) ?? []);
  }

  async #timed<T>(work: () => Promise<T>): Promise<T> {
    const startMs = nodeClock.monotonicMs();
    const done = await this.#retrying(work);
    const seconds = (nodeClock.monotonicMs() - startMs) / 1000;
    this.#ports.meter.histogram(SINK_METRICS.writeSeconds).observe(seconds);
    return done;
  }

  #retrying<T>(work: () => Promise<T>): Promise<T> {
    return retrying(work, this.#settings.retryMs, this.#stop.signal, (error, waitMs) => {
      this.#ports.meter.counter(SINK_METRICS.retries).add();
      this.#ports.logger.warn({ error: asError(error), waitMs }, 'A store operation failed, retrying');
    });
  }

  #warn(error: unknown, message: string): void {
    this.#ports.logger.warn({ group: this.#settings.group, error: asError(error) }, message);
  }
}

/** Returns the topics that a sink copies at present. */
export async function topicsOf(
  client: Odradek,
  { topics, deadLetterTopic }: CommonSettings,
): Promise<string[]> {
  if (!(topics instanceof RegExp)) return topics;
  const names = (await client.admin().listTopics()).map(({ name }) => name);
  return names.filter((name) => topics.test(name) && name !== deadLetterTopic);
}

/** Like `Promise.all`, but waits for every promise to settle, so that nothing is in flight when it throws. */
async function all(works: readonly Promise<unknown>[]): Promise<void> {
  const failed = (await Promise.allSettled(works)).find(({ status }) => status === 'rejected');
  if (failed?.status === 'rejected') throw failed.reason;
}

const isRejected = (record: SinkRecord | RejectedRecord): record is RejectedRecord => 'reason' in record;

/** Builds a write result that reports the consecutive rejected records at the start of `records`. */
function rejectedFrom(records: readonly (SinkRecord | RejectedRecord)[]): Written {
  const end = records.findIndex((record) => !isRejected(record));
  const rejected = (end < 0 ? records : records.slice(0, end)).filter(isRejected);
  return { stored: (rejected.at(-1)?.source.offset ?? -1) + 1, rejected };
}

const keyOf = ({ topic, partition }: TopicPartition): string => `${topic}/${partition}`;
