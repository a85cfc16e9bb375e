/**
 * The consumer loop shared by all sinks: it follows the group's assignment, pauses partitions that fail, and commits
 * offsets. `start-offset.ts` decides where a partition starts, and `partition-writer.ts` writes its records. Each
 * subdirectory implements the `Store` interface (`store.ts`) for one destination.
 *
 * An assigned partition is in one of these states:
 *
 * - running (no `pause`): its records are written after each poll.
 * - paused (`pause.dueMs` is set): it has failed under `onFailure: pause`, and is not read until that time.
 * - retrying (`pause` without `dueMs`): it has started again. A successful flush ends the pause, and a failure renews it.
 * - rewound (`isRewound`): the destination has lost its data, so the partition starts again before the next poll.
 */

import { ClientError, type Odradek, type TopicPartition } from '../../client/node.ts';
import { lineageOf } from '../../core/client/cluster/lineage.ts';
import { isRetriable } from '../../core/client/errors.ts';
import {
  DEFERRED_PREFIX,
  FAILURE_PREFIX,
  SINK_COMMIT,
  showsWrite,
  WRITTEN_SUFFIX,
  withoutPause,
} from '../../core/client/sink-commits.ts';
import { type PolledRecord, TaskLoop } from '../../core/client/task-loop.ts';
import { nodeClock } from '../../core/platform/time/clock.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import { nodeTimers } from '../../core/platform/time/timers.ts';
import type { TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import {
  type AssignedPartition,
  type GroupOffset,
  groupOffsetOf,
  shownMetadata,
} from './assigned-partition.ts';
import { Decoder } from './decoding.ts';
import { SinkError } from './errors.ts';
import { SINK_METRICS } from './metrics.ts';
import { CHECK_INTERVAL_MS, PartitionWriter } from './partition-writer.ts';
import { PartitionFailure, pauseAfter } from './pauses.ts';
import { hasLostMembership } from './retrying.ts';
import type { CommonSettings } from './settings.ts';
import { SinkContext, type SinkPorts } from './sink-context.ts';
import { findStartOffset } from './start-offset.ts';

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
/** The timeout for recording a failure in the group, so that an unreachable cluster does not delay the sink's exit. */
const RECORD_FAILURE_MS = 3_000;

export class Sink {
  readonly #sink: SinkContext;
  readonly #writer: PartitionWriter;
  readonly #loop: TaskLoop<AssignedPartition>;
  readonly #acceptsPartialRows: boolean;
  /** The topics that have ever been assigned to this process. */
  readonly #topics = new Set<string>();
  #failure: unknown;

  constructor(settings: CommonSettings, ports: SinkPorts, acceptsPartialRows = false) {
    this.#acceptsPartialRows = acceptsPartialRows;
    const { group, batchRecords, retryMs } = settings;
    const consumer = ports.client.consumer({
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
    this.#loop = new TaskLoop(consumer, nodeClock, COMMIT_INTERVAL_MS);
    this.#sink = new SinkContext(settings, ports, consumer);
    this.#writer = new PartitionWriter(this.#sink);
    ports.meter.onScrape((sample) => {
      for (const owned of this.#loop.partitions) {
        // Records that the store only buffers still count as lag.
        const lag =
          (owned.stored < owned.read ? consumer.lag(owned, owned.stored) : consumer.lag(owned)) ?? 0;
        sample(SINK_METRICS.lag, lag, owned.topic, String(owned.partition));
        sample(SINK_METRICS.paused, owned.pause ? 1 : 0, owned.topic, String(owned.partition));
      }
    });
  }

  /** Starts a graceful shutdown. `run` resolves after the sink has flushed, committed and left the group. */
  stop(): void {
    this.#sink.stop.abort();
  }

  /** @throws SinkError after a failure that `onFailure` does not confine to its partition */
  async run(): Promise<void> {
    const { signal } = this.#sink.stop;
    try {
      const decoder = await Decoder.create(
        this.#sink.settings,
        this.#acceptsPartialRows,
        this.#sink.ports.store.forwardsJson,
        this.#sink.ports.client.internalCluster().runtime.nodes,
      );
      this.#sink.consumer.subscribe(this.#sink.settings.topics, {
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
    return this.#sink.stop.signal.aborted && error instanceof ClientError && error.code === 'ABORTED';
  }

  async #close(): Promise<void> {
    try {
      // Closing calls `onRevoked`, which flushes and commits the last records.
      await this.#sink.consumer.close({ timeoutMs: GRACE_MS });
    } catch (error) {
      this.#failure ??= error;
    }
    await this.#sink.deadLetters?.close();
    await this.#sink.movedKeys?.closeUnused(Number.POSITIVE_INFINITY);
    await this.#sink.ports.store.close().catch((error: unknown) => {
      this.#sink.ports.logger.warn({ error }, 'Failed to close the store');
    });
  }

  #onPollError(error: unknown): void {
    if (!(error instanceof ClientError && error.code === 'MAX_POLL_INTERVAL_EXCEEDED')) throw error;
    // The consumer has lost its partitions, and rejoins the group on the next poll.
    this.#sink.warn(error, 'The sink is rejoining its group');
  }

  async #onAssigned(assigned: readonly TopicPartition[]): Promise<void> {
    const { client, logger, store } = this.#sink.ports;
    if (store.checkTopics)
      store.checkTopics(await this.#sink.retrying(() => topicsOf(client, this.#sink.settings)));
    // Pause the dead-letter topic's partitions. A subscription pattern may match that topic, and RE2 has no
    // negative lookahead with which to exclude it.
    const isDeadLetters = ({ topic }: TopicPartition): boolean =>
      topic === this.#sink.settings.deadLetterTopic;
    this.#sink.consumer.pause(assigned.filter(isDeadLetters));
    const partitions = assigned.filter((partition) => !isDeadLetters(partition));
    const committed = await this.#sink.retrying(() => this.#sink.consumer.committed(partitions));
    const cluster = client.internalCluster();
    const lineages = new Map<string, TopicLineage>();
    // Look up all lineages first, so that a failed lookup leaves no start in flight.
    const starts: (() => Promise<void>)[] = [];
    for (const [index, at] of partitions.entries()) {
      const { topic, partition } = at;
      const topicId = this.#sink.consumer.topicId(at);
      const lineage =
        lineages.get(topicId) ?? (await this.#sink.retrying(() => lineageOf(cluster, topic, topicId)));
      lineages.set(topicId, lineage);
      const found = committed[index];
      const group = found && { offset: found.offset, metadata: withoutPause(found.metadata) };
      const published = found?.metadata ?? null;
      starts.push(async () => {
        const offset = await this.#start({ ...at, topicId, lineage, published, pause: undefined }, group);
        logger.info({ topic, partition, offset }, 'The sink was assigned a partition');
      });
    }
    await settleAll(starts.map((start) => start()));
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
      // Undefined forces a new commit. An offset without metadata needs one, so that a restore can detect that it
      // belongs to a sink. An offset that shows a failure needs one, because that failure is over.
      committed: group?.metadata && !group.metadata.startsWith(FAILURE_PREFIX) ? group : undefined,
      mark: null,
      recheckEnd: 0,
      notFound: null,
      checkAtMs: nodeClock.monotonicMs() + CHECK_INTERVAL_MS,
      isRewound: false,
    };
    this.#sink.store.assign(owned, lineage, group?.offset);
    let offset = group?.offset;
    await this.#pausingOnFailure(owned, async () => {
      offset = await findStartOffset(this.#sink, owned, group);
    });
    if (offset !== undefined) this.#sink.consumer.seek({ topic, partition, offset });
    // `from: latest` applies only to a topic's first assignment. Added partitions and recreated topics are
    // read from the start.
    else if (this.#sink.settings.from === 'latest' && !this.#topics.has(topic))
      this.#sink.consumer.seekToEnd([at]);
    this.#loop.add(Object.assign(owned, { read: offset ?? 0, stored: offset ?? 0 }));
    return offset;
  }

  /** Runs work for a partition, and pauses the partition if the work throws a `PartitionFailure`. */
  async #pausingOnFailure(owned: AssignedPartition, work: () => Promise<unknown>): Promise<void> {
    const startMs = nodeClock.monotonicMs();
    try {
      await work();
    } catch (error) {
      if (!(error instanceof PartitionFailure)) throw error;
      const { topic, partition, pause } = owned;
      this.#sink.ports.logger[pause ? 'warn' : 'error'](
        { group: this.#sink.settings.group, topic, partition, code: error.code, reason: error.message },
        'The sink has paused a partition, and resumes it once the cause is corrected',
      );
      owned.pause = pauseAfter(pause, error, startMs);
      this.#sink.consumer.pause([owned]);
      await this.#sink.store.drop(owned);
    }
  }

  /** Starts paused and rewound partitions again as a new owner would, because their positions may have changed. */
  async #restartDue(): Promise<void> {
    const nowMs = nodeClock.monotonicMs();
    const due = this.#loop.partitions.filter(({ pause, isRewound }) =>
      pause?.dueMs === undefined ? isRewound : pause.dueMs <= nowMs,
    );
    if (due.length === 0) return;
    const assigned = new Set(this.#sink.consumer.assignment().map(keyOf));
    await settleAll(
      this.#groupOffsetsOf(due.filter((owned) => assigned.has(keyOf(owned)))).map(([owned, group]) => {
        this.#sink.consumer.resume([owned]);
        const pause = owned.pause && { ...owned.pause, dueMs: undefined };
        return this.#start({ ...owned, published: null, pause }, group);
      }),
    );
  }

  async #onRevoked(partitions: readonly TopicPartition[]): Promise<void> {
    const revoked = this.#ownedOf(partitions);
    // A failed flush fails a shutdown. In a rebalance it only pauses the partition, whose next owner writes the records.
    const flush = (owned: AssignedPartition): Promise<unknown> =>
      this.#sink.stop.signal.aborted
        ? this.#writer.flush(owned)
        : this.#pausingOnFailure(owned, () => this.#writer.flush(owned));
    try {
      // After a failure, do not flush. The buffered records will be read again.
      if (!this.#failure) await settleAll(revoked.filter(({ pause }) => !pause).map(flush));
    } finally {
      await this.#commit(new Set(revoked)).finally(() => this.#drop(partitions));
    }
    const failure = this.#failure;
    if (!(failure instanceof SinkError)) return;
    const { rejectedIn } = this.#writer;
    const recorded = this.#recordFailure(failure, rejectedIn ? [rejectedIn] : partitions);
    await atMost(
      nodeTimers,
      RECORD_FAILURE_MS,
      recorded.catch((error: unknown) => this.#sink.warn(error, 'The failure was not recorded in the group')),
    );
  }

  /**
   * Commits an offset again with the failure as its metadata, for `odradek connectors list`. It omits the message, which
   * can quote a record, because reading offsets requires no permission to read records. Metadata that names a file or
   * dead letters is never replaced, because exactly-once delivery depends on it.
   */
  async #recordFailure({ code, advice }: SinkError, partitions: readonly TopicPartition[]): Promise<void> {
    const committed = await this.#sink.consumer.committed(partitions);
    const replaceable =
      committed.find((each) => withoutPause(each?.metadata)?.startsWith(FAILURE_PREFIX)) ??
      committed.find((each) => each?.metadata === SINK_COMMIT || each?.metadata?.startsWith(DEFERRED_PREFIX));
    if (!replaceable) return;
    const suffix = showsWrite(withoutPause(replaceable.metadata)) ? WRITTEN_SUFFIX : '';
    await this.#sink.consumer.commitSync([
      { ...replaceable, metadata: `${FAILURE_PREFIX}${code}: ${advice}${suffix}` },
    ]);
  }

  async #drop(partitions: readonly TopicPartition[]): Promise<void> {
    const dropped = this.#ownedOf(partitions);
    for (const owned of dropped) this.#loop.remove(owned);
    await settleAll(dropped.map((owned) => this.#sink.store.drop(owned)));
  }

  async #processBatch(
    polled: ReadonlyMap<AssignedPartition, PolledRecord[]>,
    decoder: Decoder,
  ): Promise<void> {
    this.#sink.deletions?.refreshIfDue();
    await this.#sink.movedKeys?.closeUnused();
    const active = this.#loop.partitions.filter(({ pause }) => pause?.dueMs === undefined);
    await settleAll(
      active.map((owned) =>
        this.#pausingOnFailure(owned, () => this.#writer.process(owned, polled.get(owned) ?? [], decoder)),
      ),
    );
  }

  /** Commits one partition's offset immediately, for a store that needs its metadata to be durable before it writes. */
  #commitFor(at: TopicPartition, offset: number, metadata: string): Promise<void> {
    const owned = this.#loop.get(at);
    // Mark the offset as committed. Otherwise the periodic commit would commit the same offset again and
    // overwrite the metadata set here.
    if (owned) Object.assign(owned, { committed: { offset, metadata }, published: metadata });
    return this.#sink.consumer.commitSync([{ ...at, offset, metadata }]);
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
        // Do not show the pause of a revoked partition, because its next owner starts without one.
        const metadata = revoked?.has(owned) ? group.metadata : shownMetadata(owned, group.metadata);
        const isNew = group !== owned.committed || metadata !== owned.published;
        return isNew ? [{ owned, group, topic, partition, offset: group.offset, metadata }] : [];
      });
      // The outcome of a failed commit is unknown, so the next one repeats it.
      for (const { owned, group } of changed) Object.assign(owned, { committed: group, published: null });
      if (changed.length > 0) await this.#sink.consumer.commitSync(changed);
      for (const { owned, metadata } of changed) owned.published ??= metadata;
    } catch (error) {
      // A rebalance or a retriable error is not fatal here, because a later commit, by this process or the
      // partition's new owner, covers these offsets.
      if (!hasLostMembership(error) && !isRetriable(error)) throw error;
      this.#sink.warn(error, 'The offsets of the group were not committed');
    }
  }

  /** Pairs each partition with the offset that its group should have now. */
  #groupOffsetsOf(partitions: readonly AssignedPartition[]): [AssignedPartition, GroupOffset | undefined][] {
    const positions = new Map(
      this.#sink.consumer.consumed().commits.map((commit) => [keyOf(commit), commit.offset]),
    );
    return partitions.map((owned) => [
      owned,
      groupOffsetOf(
        owned,
        positions.get(keyOf(owned)),
        this.#sink.ports.store.deferredCount?.(owned) ?? 0,
        this.#sink.plainMetadataOf(owned),
      ),
    ]);
  }

  #ownedOf(partitions: readonly TopicPartition[]): AssignedPartition[] {
    return partitions.flatMap((partition) => this.#loop.get(partition) ?? []);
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
async function settleAll(works: readonly Promise<unknown>[]): Promise<void> {
  const failed = (await Promise.allSettled(works)).find(({ status }) => status === 'rejected');
  if (failed?.status === 'rejected') throw failed.reason;
}

const keyOf = ({ topic, partition }: TopicPartition): string => `${topic}/${partition}`;
