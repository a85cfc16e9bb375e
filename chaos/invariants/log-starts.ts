import { deltaOf } from '../../src/cluster/metadata/delta.ts';
import type { MetadataImage, TopicImage } from '../../src/cluster/metadata/image.ts';
import { sharePartitionOf } from '../../src/cluster/metadata/sections/share-state.ts';
import { gapsIn } from '../../src/cluster/metadata/sections/topic-origins.ts';
import { topicConfigOf } from '../../src/cluster/metadata/topic-config.ts';
import { pastGaps } from '../../src/protocol/recovery/offset-gaps.ts';
import type { OdradekNode } from '../../src/server/odradek-node.ts';
import type { PartitionLog } from '../../src/storage/log/partition-log.ts';
import type { Partition } from '../../src/storage/replication/partition.ts';
import type { ClusterNode } from '../cluster/sim-cluster.ts';
import type { Invariant } from './invariant.ts';
import { InvariantViolation } from './violation.ts';

/** Longer than any run, even with clock jumps. */
const FOREVER_MS = 24 * 3_600_000;

/** Retention or a DeleteRecords request advanced the log start offset of a replica. */
export interface StartMoved {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly highWatermark: number;
}

/** Tracks DeleteRecords requests and receives changes of log start offsets. */
interface Deletions {
  deletedBefore(of: Pick<StartMoved, 'topic' | 'partition'>): number;
  logStartMoved(moved: StartMoved): void;
}

/**
 * Checks that a log start offset advances only through retention, DeleteRecords, a queue's finished jobs or the
 * committed offsets of a repartition topic.
 */
export class LogStarts implements Invariant {
  readonly #image: () => MetadataImage;
  readonly #deletions: Deletions;
  /** Topics that ever had a retention limit. A node with stale metadata may still apply it. */
  readonly #limited = new Set<string>();
  /** The last seen start offset of each open log. */
  readonly #starts = new WeakMap<object, number>();

  constructor(image: () => MetadataImage, deletions: Deletions) {
    this.#image = image;
    this.#deletions = deletions;
  }

  onCommitted(before: MetadataImage, after: MetadataImage): void {
    for (const topic of deltaOf(before.topics, after.topics).changed)
      if (hasLimit(topic)) this.#limited.add(topic.id);
  }

  onReplicaChanged(
    { id: nodeId }: ClusterNode,
    _node: OdradekNode,
    { led }: Partition,
    log: PartitionLog,
  ): void {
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
    const { queueGroup = '' } = topicConfigOf(topic.configs);
    const finished = sharePartitionOf(this.#image(), queueGroup, topicId, partition);
    const applicationId = /^(\w+)-.+-repartition$/.exec(topic.name)?.[1] ?? '';
    const processed = this.#image().groups.get(applicationId)?.offsets.get(topicId)?.get(partition);
    // The offsets that a promotion has skipped hold no records.
    const deletableEnd = pastGaps(
      gapsIn(this.#image(), topicId, partition),
      Math.max(this.#deletions.deletedBefore(place), finished?.startOffset ?? 0, processed?.offset ?? 0),
    );
    if (!this.#limited.has(topicId) && offset > deletableEnd && !awaitsCut(this.#image(), topicId))
      throw new InvariantViolation(
        'records deleted that are to be kept',
        `${topic.name}-${partition}, node ${nodeId}: the log begins at ${offset}, beyond ${deletableEnd}`,
      );
    this.#deletions.logStartMoved({ ...place, offset, highWatermark });
  }
}

/** A standby's copy starts where its source does, and gets the offsets that justify this only with its first cut. */
export function awaitsCut({ mirrorTopics, standbyCuts }: MetadataImage, topicId: string): boolean {
  const cut = standbyCuts.get(mirrorTopics.get(topicId)?.mirror ?? '');
  return cut !== undefined && !cut.topics.has(topicId);
}

function hasLimit({ config }: TopicImage): boolean {
  return config.retentionBytes >= 0 || (config.retentionMs >= 0 && config.retentionMs < FOREVER_MS);
}
