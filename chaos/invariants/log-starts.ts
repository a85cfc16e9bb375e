import { deltaOf } from '../../src/core/cluster/metadata/delta.ts';
import type { MetadataImage, TopicImage } from '../../src/core/cluster/metadata/image.ts';
import { gapsIn } from '../../src/core/cluster/metadata/lineage.ts';
import { topicConfigOf } from '../../src/core/cluster/metadata/topic-config.ts';
import { readBatchHeader } from '../../src/core/protocol/records/record-batch.ts';
import { pastGaps } from '../../src/core/protocol/recovery/offset-gaps.ts';
import type { PartitionLog } from '../../src/core/storage/log/partition-log.ts';
import type { Partition } from '../../src/core/storage/replication/partition.ts';
import type { OdradekNode } from '../../src/node/odradek-node.ts';
import { sharePartitionOf } from '../../src/queues/metadata/sections/share-state.ts';
import { isJustified } from '../checker/deletion-rules.ts';
import type { LogStart } from '../checker/history.ts';
import type { ClusterNode, SimCluster } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** No producer retries for this long, so an older timestamp comes from a wrong clock. */
const DELIVERY_MS_MAX = 600_000;

/** A batch that a leader has appended. It may have been truncated since. */
interface Appended {
  readonly lastOffset: number;
  readonly bytes: number;
  /** The true time from which retention may count. */
  readonly writtenMs: number;
}

/** The lowest limits that a topic ever had, which a node with stale metadata may still apply. */
interface Limits {
  readonly retentionMs: number;
  readonly retentionBytes: number;
}

/** Retention or a DeleteRecords request advanced the log start offset of a replica. */
export interface StartMoved {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly highWatermark: number;
  readonly grounds: LogStart['grounds'];
}

/** Tracks DeleteRecords requests and receives changes of log start offsets. */
interface Deletions {
  deletedBefore(of: Pick<StartMoved, 'topic' | 'partition'>): number;
  logStartMoved(moved: StartMoved): void;
}

/**
 * Checks that a log start offset advances only through retention, DeleteRecords, a queue's finished jobs or the
 * committed offsets of a repartition topic. Retention is judged by the true time and size.
 */
export class LogStarts implements Invariant {
  readonly #image: () => MetadataImage;
  readonly #deletions: Deletions;
  readonly #cluster: SimCluster;
  /** By topic id. */
  readonly #limits = new Map<string, Limits>();
  /** By log name. */
  readonly #appended = new Map<string, Appended[]>();
  readonly #watched = new WeakSet<PartitionLog>();
  /** The last seen start offset of each open log. */
  readonly #starts = new WeakMap<object, number>();

  constructor(cluster: SimCluster, image: () => MetadataImage, deletions: Deletions) {
    this.#cluster = cluster;
    this.#image = image;
    this.#deletions = deletions;
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const topic of deltaOf(before.topics, after.topics).changed)
      this.#limits.set(topic.id, lowestLimits(topic, this.#limits.get(topic.id)));
  }

  onReplicaChanged(
    { id: nodeId }: ClusterNode,
    _node: OdradekNode,
    { led }: Partition,
    log: PartitionLog,
  ): void {
    if (!this.#watched.has(log)) this.#watchAppends(log);
    const { topicId, partition, logStartOffset: offset, highWatermark } = log;
    const before = this.#starts.get(log) ?? 0;
    // A corrupt log may end before its recorded start offset, but it is never read.
    if (offset === before || log.failed) return;
    // A follower that restarts at the leader's local log may not know the latest uploads yet. Until it does,
    // it sends consumers to the leader.
    if (!led && log.tiers.remote && log.tiers.remote.endOffset < offset) return;
    this.#starts.set(log, offset);
    const topic = this.#image().topics.get(topicId);
    // The start offset can decrease when a log is lost or is reset to the leader's start offset.
    if (!topic || offset < before) return;
    const place = { topic: topic.name, partition };
    // `topic.config` omits the queue of a copy.
    const { queueGroup } = topicConfigOf(topic.configs);
    // The image of the core alone has no share partitions, and none of its topics is a queue.
    const finished =
      queueGroup === undefined ? undefined : sharePartitionOf(this.#image(), queueGroup, topicId, partition);
    const applicationId = /^(\w+)-.+-repartition$/.exec(topic.name)?.[1] ?? '';
    const processed = this.#image().groups.get(applicationId)?.offsets.get(topicId)?.get(partition);
    // The offsets that a promotion has skipped hold no records.
    const deletableEnd = pastGaps(
      gapsIn(this.#image(), topicId, partition),
      Math.max(this.#deletions.deletedBefore(place), finished?.startOffset ?? 0, processed?.offset ?? 0),
    );
    const isAnyAllowed =
      awaitsCut(this.#image(), topicId) || topic.configs.get('remote.log.delete.on.disable') === 'true';
    const grounds = { deletableEnd: isAnyAllowed ? offset : deletableEnd, ...this.#retentionOf(log) };
    if (!isJustified({ offset, grounds }))
      throw new InvariantViolation(
        'records deleted that are to be kept',
        `${topic.name}-${partition}, node ${nodeId}: the log begins at ${offset}; ${JSON.stringify(grounds)}`,
      );
    this.#deletions.logStartMoved({ ...place, offset, highWatermark, grounds });
  }

  #watchAppends(log: PartitionLog): void {
    this.#watched.add(log);
    const appended = this.#appended.get(log.name) ?? [];
    this.#appended.set(log.name, appended);
    const append = log.appendAsLeader.bind(log);
    log.appendAsLeader = (batch, ...rest) => {
      const { maxTimestamp } = readBatchHeader(batch);
      const result = append(batch, ...rest);
      const { trueMs } = this.#cluster.clocks;
      const writtenMs = maxTimestamp < trueMs - DELIVERY_MS_MAX ? trueMs : Math.min(maxTimestamp, trueMs);
      if (!result.duplicate) appended.push({ lastOffset: result.lastOffset, bytes: batch.length, writtenMs });
      return result;
    };
  }

  /** Returns upper bounds on the age of the last deleted batch and on the size of the remaining ones. */
  #retentionOf({ name, topicId, logStartOffset }: PartitionLog): Omit<LogStart['grounds'], 'deletableEnd'> {
    const { retentionMs = Infinity, retentionBytes = Infinity } = this.#limits.get(topicId) ?? {};
    const { clocks, world } = this.#cluster;
    const appended = this.#appended.get(name) ?? [];
    const last = appended.find(({ lastOffset }) => lastOffset >= logStartOffset - 1);
    const ms = clocks.latestMs - (last?.writtenMs ?? world.startWallMs);
    const bytes = appended.reduce(
      (sum, each) => sum + (each.lastOffset >= logStartOffset ? each.bytes : 0),
      0,
    );
    return {
      ...(retentionMs < Infinity && { age: { ms, retentionMs } }),
      ...(retentionBytes < Infinity && { size: { bytes, retentionBytes } }),
    };
  }
}

/** A standby's copy starts where its source does, and gets the offsets that justify this only with its first cut. */
export function awaitsCut({ mirrorTopics, standbyCuts }: MetadataImage, topicId: string): boolean {
  // The image of the core alone has no cuts.
  const cut = standbyCuts?.get(mirrorTopics.get(topicId)?.mirror ?? '');
  return cut !== undefined && !cut.topics.has(topicId);
}

function lowestLimits({ config }: TopicImage, before: Limits | undefined): Limits {
  const lowest = (name: keyof Limits) =>
    Math.min(config[name] < 0 ? Infinity : config[name], before?.[name] ?? Infinity);
  return { retentionMs: lowest('retentionMs'), retentionBytes: lowest('retentionBytes') };
}
