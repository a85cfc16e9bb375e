/**
 * The writes, retries and commits shared by all sinks. Each subdirectory implements the `Store` interface
 * (`store.ts`) for one destination.
 */

import { lineageOf } from '../../client/cluster/lineage.ts';
import { isRetriable } from '../../client/errors.ts';
import { ClientError, type Consumer, type Odradek, type TopicPartition } from '../../client/node.ts';
import {
  DEFERRED_PREFIX,
  FAILURE_PREFIX,
  isSinkCommit,
  NEXT_FILE_PREFIX,
  SINK_COMMIT,
  showsWrite,
  WRITTEN_COMMIT,
  WRITTEN_SUFFIX,
  withoutPause,
} from '../../client/sink-commits.ts';
import { type PolledRecord, TaskLoop } from '../../client/task-loop.ts';
import { asError } from '../../platform/as-error.ts';
import type { Logger, Meter } from '../../platform/ports.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { atMost } from '../../platform/time/retry.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import type { TopicLineage } from '../../protocol/messages/topic-origins.ts';
import { shortened } from '../runtime/records.ts';
import {
  type AssignedPartition,
  type GroupOffset,
  groupOffsetOf,
  shownMetadata,
} from './assigned-partition.ts';
import { DeadLetters, markOf } from './dead-letters.ts';
import { Decoder } from './decoding.ts';
import { DestinationChecks } from './destination-checks.ts';
import { SinkError } from './errors.ts';
import { SINK_METRICS } from './metrics.ts';
import { DeletionWatch } from './missed-deletions.ts';
import { MovedKeys } from './moved-keys.ts';
import { isolated, PATIENCE_MS, PartitionFailure, pauseAfter } from './pauses.ts';
import { GenerationStore } from './restored-topics.ts';
import { hasLostMembership, retrying } from './retrying.ts';
import type { CommonSettings } from './settings.ts';
import type { RejectedRecord, SinkRecord, Store, Written } from './store.ts';

const POLL_MS = 1_000;
const COMMIT_INTERVAL_MS = 1_000;
/** How often a partition's destination is checked, so that an idle partition also notices a dropped table. */
const CHECK_INTERVAL_MS = 30_000;
const OFFSETS_LOGGED_MAX = 100;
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

export interface SinkPorts {
  readonly client: Odradek;
  readonly store: Store;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly onRetry?: ((problem: string) => void) | undefined;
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
  readonly #deletions: DeletionWatch | undefined;
  readonly #movedKeys: MovedKeys | undefined;
  readonly #checks: DestinationChecks;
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
    this.#checks = new DestinationChecks(ports.client, this.#consumer, ports.store);
    this.#deadLetters = deadLetterTopic ? new DeadLetters(ports, this.#consumer, deadLetterTopic) : undefined;
    this.#deletions = ports.store.appliesTombstones
      ? new DeletionWatch(ports.client.internalCluster(), settings)
      : undefined;
    this.#movedKeys = ports.store.appliesTombstones ? new MovedKeys(ports.client, ports.logger) : undefined;
    ports.meter.onScrape((sample) => {
      for (const owned of this.#loop.partitions) {
        const lag =
          (owned.stored < owned.read ? this.#consumer.lag(owned, owned.stored) : this.#consumer.lag(owned)) ??
          0;
        sample(SINK_METRICS.lag, lag, owned.topic, String(owned.partition));
        sample(SINK_METRICS.paused, owned.pause ? 1 : 0, owned.topic, String(owned.partition));
      }
    });
  }

  /** Starts a graceful shutdown. `run` resolves after the sink has flushed, committed and left the group. */
  stop(): void {
    this.#stop.abort();
  }

  /** @throws SinkError after a failure that `onFailure` does not confine to its partition */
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
          prepare: () => this.#restartDue().then(() => POLL_MS),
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
    await this.#movedKeys?.closeUnused(Number.POSITIVE_INFINITY);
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
    const cluster = client.internalCluster();
    const lineages = new Map<string, TopicLineage>();
    const starts: (() => Promise<void>)[] = [];
    for (const [index, at] of partitions.entries()) {
      const { topic, partition } = at;
      const topicId = this.#consumer.topicId(at);
      const lineage =
        lineages.get(topicId) ?? (await this.#retrying(() => lineageOf(cluster, topic, topicId)));
      lineages.set(topicId, lineage);
      const found = committed[index];
      const group = found && { offset: found.offset, metadata: withoutPause(found.metadata) };
      const published = found?.metadata ?? null;
      starts.push(async () => {
        const offset = await this.#start({ ...at, topicId, lineage, published, pause: undefined }, group);
        logger.info({ topic, partition, offset }, 'The sink was assigned a partition');
      });
    }
    await all(starts.map((start) => start()));
    for (const { topic } of partitions) this.#topics.add(topic);
  }

  /** Starts to read a partition where the destination or the group has stopped, and returns that offset. */
  async #start(
    at: Pick<AssignedPartition, 'topic' | 'partition' | 'topicId' | 'lineage' | 'published' | 'pause'>,
    group: GroupOffset | undefined,
  ): Promise<number | undefined> {
    const { topic, partition, lineage } = at;
    const owned: AssignedPartition = {
      ...at,
      metadata: group?.metadata ?? null,
      commit: (...offset) => this.#commitFor({ topic, partition }, ...offset),
      read: 0,
      stored: 0,
      // An offset without metadata is committed again, so that a restore can detect that it belongs to a sink.
      // So is one with a failure, which is over now.
      committed: group?.metadata && !group.metadata.startsWith(FAILURE_PREFIX) ? group : undefined,
      mark: null,
      recheckEnd: 0,
      notFound: null,
      checkAtMs: nodeClock.monotonicMs() + CHECK_INTERVAL_MS,
      isRewound: false,
    };
    this.#store.assign(owned, lineage, group?.offset);
    let offset = group?.offset;
    await this.#pausingOnFailure(owned, async () => {
      await this.#callStore(owned, () => this.#checks.beforeStart(owned));
      const own = await this.#callStore(owned, () => this.#store.position(owned));
      if (at.pause && own === undefined) owned.notFound = owned.metadata;
      if (own === undefined && group && !at.pause) this.#warnOfMissingPosition(owned, group);
      if (group?.metadata === markOf(own)) owned.mark = group.metadata;
      const recheck = await this.#recheckOf(partition, lineage, own, group);
      if (recheck)
        this.#ports.logger.info(
          { topic, partition, ...recheck },
          'The destination is ahead of the restored topic; reading these offsets again for their dead letters',
        );
      owned.recheckEnd = recheck?.end ?? 0;
      offset = recheck?.start ?? (owned.mark === null ? (own ?? offset) : offset);
      if (own === 0 && offset === 0 && group?.offset) await this.#rewindGroup(owned);
      if (!group) await this.#retrying(async () => this.#deletions?.adopt(owned, own));
      await this.#retrying(async () => this.#deletions?.refresh());
    });
    if (offset !== undefined) this.#consumer.seek({ topic, partition, offset });
    // `from: latest` applies only to a topic's first assignment. Added partitions and recreated topics are
    // read from the start.
    else if (this.#settings.from === 'latest' && !this.#topics.has(topic)) this.#consumer.seekToEnd([at]);
    this.#loop.add(Object.assign(owned, { read: offset ?? 0, stored: offset ?? 0 }));
    return offset;
  }

  /** A dump lacks the position of a partition that had no records yet, but so does one whose records were all skipped. */
  #warnOfMissingPosition({ topic, partition }: TopicPartition, { offset, metadata }: GroupOffset): void {
    const { group, from } = this.#settings;
    if (!this.#ports.store.position || from === 'latest' || offset === 0 || !showsWrite(metadata)) return;
    this.#ports.logger.warn(
      { group, topic, partition, offset },
      'The database has no position for a partition that the group has read, so the sink continues at the offset of the group. That is expected if none of its records was written. If the table lacks the records of this partition, as after a restore from a dump, stop the sink, and run "odradek groups reset-offsets GROUP --topic TOPIC:PARTITION --to-earliest"',
    );
  }

  /** The group's offset shows the lag, holds back compaction, and decides which dead letters were already sent. */
  async #rewindGroup(owned: AssignedPartition): Promise<void> {
    owned.committed = undefined;
    await this.#retrying(() => owned.commit(0, SINK_COMMIT)).catch((error: unknown) => {
      // The next owner finds the same position.
      if (!hasLostMembership(error)) throw error;
    });
  }

  async #pausingOnFailure(owned: AssignedPartition, work: () => Promise<unknown>): Promise<void> {
    const startMs = nodeClock.monotonicMs();
    try {
      await work();
    } catch (error) {
      if (!(error instanceof PartitionFailure)) throw error;
      const { topic, partition, pause } = owned;
      this.#ports.logger[pause ? 'warn' : 'error'](
        { group: this.#settings.group, topic, partition, code: error.code, reason: error.message },
        'The sink has paused a partition, and resumes it once the cause is corrected',
      );
      owned.pause = pauseAfter(pause, error, startMs);
      this.#consumer.pause([owned]);
      await this.#store.drop(owned);
    }
  }

  /** Starts paused and rewound partitions again as a new owner would, because their positions may have changed. */
  async #restartDue(): Promise<void> {
    const nowMs = nodeClock.monotonicMs();
    const due = this.#loop.partitions.filter(({ pause, isRewound }) =>
      pause?.dueMs === undefined ? isRewound : pause.dueMs <= nowMs,
    );
    if (due.length === 0) return;
    const assigned = new Set(this.#consumer.assignment().map(keyOf));
    await all(
      this.#groupOffsetsOf(due.filter((owned) => assigned.has(keyOf(owned)))).map(([owned, group]) => {
        this.#consumer.resume([owned]);
        const pause = owned.pause && { ...owned.pause, dueMs: undefined };
        return this.#start({ ...owned, published: null, pause }, group);
      }),
    );
  }

  /**
   * Dead letters are committed with the group's offset, so a restore or a forced promotion sets both back, while the
   * destination stays ahead. Returns the offsets in between, whose letters may be lost.
   */
  async #recheckOf(
    partition: number,
    lineage: TopicLineage,
    end: number | undefined,
    group: GroupOffset | undefined,
  ): Promise<{ start: number; end: number } | undefined> {
    const start = group?.offset ?? 0;
    const restoredEnd = lineage.origins.at(-1)?.endOffsets[partition] ?? 0;
    if (end === undefined || start >= end || end > restoredEnd) return undefined;
    // An operator has chosen any other offset. A file ends before a rejected record, so it never hides one.
    const metadata = group?.metadata ?? '';
    const isOwnStart = group
      ? isSinkCommit(metadata) && !metadata.startsWith(NEXT_FILE_PREFIX)
      : this.#settings.from !== 'latest';
    const mayHaveLost = async () => this.#deadLetters?.mayHaveLost(lineage.restoredMs);
    return isOwnStart && (await this.#retrying(mayHaveLost)) ? { start, end } : undefined;
  }

  async #onRevoked(partitions: readonly TopicPartition[]): Promise<void> {
    const revoked = this.#ownedOf(partitions);
    // A shutdown that cannot flush has failed. After a rebalance, the next owner meets the failure.
    const flush = (owned: AssignedPartition): Promise<unknown> =>
      this.#stop.signal.aborted
        ? this.#finish(owned)
        : this.#pausingOnFailure(owned, () => this.#finish(owned));
    try {
      // After a failure, do not flush. The buffered records will be read again.
      if (!this.#failure) await all(revoked.filter(({ pause }) => !pause).map(flush));
    } finally {
      await this.#commit(new Set(revoked)).finally(() => this.#drop(partitions));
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
      committed.find((each) => withoutPause(each?.metadata)?.startsWith(FAILURE_PREFIX)) ??
      committed.find((each) => each?.metadata === SINK_COMMIT || each?.metadata?.startsWith(DEFERRED_PREFIX));
    if (!free) return;
    const suffix = showsWrite(withoutPause(free.metadata)) ? WRITTEN_SUFFIX : '';
    await this.#consumer.commitSync([{ ...free, metadata: `${FAILURE_PREFIX}${code}: ${advice}${suffix}` }]);
  }

  async #finish(owned: AssignedPartition): Promise<Written | undefined> {
    const written = this.#ports.store.finish && (await this.#timed(owned, () => this.#store.finish(owned)));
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
    this.#deletions?.refreshIfDue();
    await this.#movedKeys?.closeUnused();
    const active = this.#loop.partitions.filter(({ pause }) => pause?.dueMs === undefined);
    await all(
      active.map((owned) =>
        this.#pausingOnFailure(owned, () => this.#process(owned, polled.get(owned) ?? [], decoder)),
      ),
    );
  }

  async #process(owned: AssignedPartition, sources: PolledRecord[], decoder: Decoder): Promise<void> {
    const { store, inspect } = this.#ports;
    if (inspect) sources.forEach(inspect);
    // With `from: latest`, a failure in the first batch must not lead back to offset 0.
    if (owned.read === 0) owned.stored = sources[0]?.offset ?? 0;
    const last = sources.at(-1);
    if (last) owned.read = last.offset + 1;
    this.#deletions?.check(owned);
    if (await this.#isRewound(owned)) return this.#rewind(owned);
    if (store.retryDeferred) await this.#callStore(owned, async () => store.retryDeferred?.(owned));
    try {
      // If the store has buffered records, call it even without new ones, so that it can flush on time.
      if (last || owned.stored !== owned.read) await this.#apply(owned, sources, decoder);
      if (owned.pause && (last || this.#consumer.lag(owned) === 0)) await this.#endPause(owned);
    } catch (error) {
      if (!hasLostMembership(error)) throw error;
      this.#warn(error, 'The group rebalanced without this process, rejoining');
      await this.#resumeAt(owned, owned.stored);
    }
  }

  /** Writes records, except the values of keys that were deleted in another partition. */
  async #apply(owned: AssignedPartition, sources: PolledRecord[], decoder: Decoder): Promise<void> {
    const { topic, partition, topicId, read } = owned;
    const deletedAmong = async (records: readonly PolledRecord[]): Promise<PolledRecord[]> =>
      (await this.#retrying(async () => this.#movedKeys?.deletedAmong(topicId, records))) ?? [];
    const deleted = new Set(await deletedAmong(sources));
    const current = deleted.size > 0 ? sources.filter((source) => !deleted.has(source)) : sources;
    const records = await this.#retrying(() => decoder.decode(current));
    await this.#write(owned, await this.#recheck(owned, records));
    // The sink resumes elsewhere.
    if (owned.read !== read) return;
    if (deleted.size > 0) {
      // A store that applies tombstones buffers nothing.
      owned.stored = Math.max(owned.stored, read);
      this.#ports.meter.counter(SINK_METRICS.outdated, topic).add(deleted.size);
    }
    const offsets = (await deletedAmong(current)).map(({ offset }) => offset);
    if (offsets.length > 0)
      this.#ports.logger.warn(
        { topic, partition, offsets: offsets.slice(0, OFFSETS_LOGGED_MAX), records: offsets.length },
        'Keys were deleted in another partition while the sink wrote their older values, which may have brought them back. Send their tombstones again',
      );
  }

  async #isRewound(owned: AssignedPartition): Promise<boolean> {
    const nowMs = nodeClock.monotonicMs();
    if (nowMs < owned.checkAtMs) return false;
    owned.checkAtMs = nowMs + CHECK_INTERVAL_MS;
    const isSetBack = await this.#callStore(owned, () => this.#checks.isRewound(owned));
    // Dead letters do not advance the position.
    return isSetBack && owned.stored > 0 && owned.mark !== markOf(0);
  }

  #rewind(owned: AssignedPartition): Promise<void> {
    owned.isRewound = true;
    return this.#resumeAt(owned, 0);
  }

  /** Flushes first, because records that the store only buffers do not show that it works again. */
  async #endPause(owned: AssignedPartition): Promise<void> {
    const written = await this.#finish(owned);
    if (written?.isOvertaken) await this.#onOvertaken(owned, written.stored);
    owned.pause = undefined;
    const { topic, partition } = owned;
    this.#ports.logger.info({ topic, partition }, 'The sink has resumed a paused partition');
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
      let written = await this.#timed(owned, () => this.#store.write(owned, good));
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

  /** Skips ahead after another process has written this partition's records while this one was stalled, or starts again. */
  #onOvertaken(owned: AssignedPartition, offset: number): Promise<void> {
    if (offset === 0) return this.#rewind(owned);
    const { logger, meter } = this.#ports;
    const { topic, partition } = owned;
    if (offset < owned.stored) {
      logger.warn(
        { topic, partition, offset },
        "The destination's position is before records that the sink has read, as after a restore from a dump; the sink resumes there",
      );
      return this.#resumeAt(owned, offset);
    }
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
      const message = `${topic}-${partition} at offset ${offset}: ${reason}`;
      if (this.#settings.onFailure === 'pause') throw new PartitionFailure('RECORD_REJECTED', message);
      this.#rejectedIn = { topic, partition };
      throw new SinkError('RECORD_REJECTED', message);
    }
    const { deadLetterTopic } = this.#settings;
    const log = { topic, partition, offset, records: rejected.length, reason, deadLetterTopic };
    logger.warn(log, 'Records were rejected');
    // A mark would make the next owner resume before the destination's position.
    const isBehind = stored <= owned.recheckEnd;
    const mark = isBehind ? null : markOf(await this.#callStore(owned, () => this.#store.position(owned)));
    const metadata = mark ?? this.#plainMetadataOf(owned);
    await this.#retrying(async () => this.#deadLetters?.send(owned, rejected, stored, metadata));
    meter.counter(SINK_METRICS.rejected, topic).add(rejected.length);
    Object.assign(owned, { mark, stored, committed: { offset: stored, metadata }, published: metadata });
  }

  #count(owned: AssignedPartition, records: readonly SinkRecord[], { stored, rejected }: Written): void {
    // Each attempt at a rejected record can write the records after it again.
    if (owned.pause && !this.#deadLetters && rejected?.[0]?.source.offset === owned.stored) return;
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
    if (owned) Object.assign(owned, { committed: { offset, metadata }, published: metadata });
    return this.#consumer.commitSync([{ ...at, offset, metadata }]);
  }

  /**
   * Commits the consumer group's offsets. They show the sink's progress, and are the resume point for
   * destinations that do not store offsets themselves.
   */
  async #commit(revoked?: ReadonlySet<AssignedPartition>): Promise<void> {
    try {
      const changed = this.#groupOffsetsOf(this.#loop.partitions).flatMap(([owned, group]) => {
        if (!group) return [];
        const { topic, partition } = owned;
        // A pause ends with the assignment.
        const metadata = revoked?.has(owned) ? group.metadata : shownMetadata(owned, group.metadata);
        const isNew = group !== owned.committed || metadata !== owned.published;
        return isNew ? [{ owned, group, topic, partition, offset: group.offset, metadata }] : [];
      });
      // The outcome of a failed commit is unknown, so the next one repeats it.
      for (const { owned, group } of changed) Object.assign(owned, { committed: group, published: null });
      if (changed.length > 0) await this.#consumer.commitSync(changed);
      for (const { owned, metadata } of changed) owned.published ??= metadata;
    } catch (error) {
      // A rebalance or a retriable error is not fatal here, because a later commit, by this process or the
      // partition's new owner, covers these offsets.
      if (!hasLostMembership(error) && !isRetriable(error)) throw error;
      this.#warn(error, 'The offsets of the group were not committed');
    }
  }

  #groupOffsetsOf(partitions: readonly AssignedPartition[]): [AssignedPartition, GroupOffset | undefined][] {
    const positions = new Map(
      this.#consumer.consumed().commits.map((commit) => [keyOf(commit), commit.offset]),
    );
    return partitions.map((owned) => [
      owned,
      groupOffsetOf(
        owned,
        positions.get(keyOf(owned)),
        this.#ports.store.deferredCount?.(owned) ?? 0,
        this.#plainMetadataOf(owned),
      ),
    ]);
  }

  #plainMetadataOf({ topic }: TopicPartition): string {
    return this.#ports.store.hasWritten?.(topic) ? WRITTEN_COMMIT : SINK_COMMIT;
  }

  #ownedOf(partitions: readonly TopicPartition[]): AssignedPartition[] {
    return partitions.flatMap((partition) => this.#loop.get(partition) ?? []);
  }

  async #timed<T>(owned: AssignedPartition, work: () => Promise<T>): Promise<T> {
    const startMs = nodeClock.monotonicMs();
    const done = await this.#callStore(owned, work);
    const seconds = (nodeClock.monotonicMs() - startMs) / 1000;
    this.#ports.meter.histogram(SINK_METRICS.writeSeconds).observe(seconds);
    return done;
  }

  #callStore<T>({ pause }: AssignedPartition, call: () => Promise<T>): Promise<T> {
    const { onFailure, retryMs } = this.#settings;
    const patienceMs = pause ? 0 : Math.min(PATIENCE_MS, retryMs / 2);
    return this.#retrying(onFailure === 'pause' ? isolated(this.#ports.store, patienceMs, call) : call);
  }

  #retrying<T>(work: () => Promise<T>): Promise<T> {
    return retrying(work, this.#settings.retryMs, this.#stop.signal, (error, waitMs) => {
      this.#ports.meter.counter(SINK_METRICS.retries).add();
      this.#ports.onRetry?.(asError(error).message);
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
