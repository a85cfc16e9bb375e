/** The share partitions that this node leads. They are opened on first use or by the periodic check. */

import { inOrder, inStableOrder } from '../../core/cluster/metadata/in-order.ts';
import { isFrozen } from '../../core/cluster/metadata/sections/freezes.ts';
import { ERROR_CODE, type ErrorName } from '../../core/protocol/errors/errors.ts';
import type { Partition } from '../../core/storage/replication/partition.ts';
import type { PartitionLeader } from '../../core/storage/replication/partition-leader.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import type { ShareHost } from './partition/context.ts';
import { readRulesOf, SharePartition } from './share-partition.ts';
import { Permits } from './state-writer.ts';

const LATEST_TIMESTAMP = -1;
const EARLIEST_TIMESTAMP = -2;
const TICKS_PER_SCAN = 5;

interface Group {
  readonly partitions: Map<Partition, SharePartition>;
  /** The partitions whose start offset is being looked up. */
  readonly starting: Map<Partition, Promise<void>>;
  rate?: { readonly records: number; readonly intervalMs: number; readonly permits: Permits };
}

export class LedPartitions {
  readonly #host: ShareHost;
  readonly #replicas: Pick<ReplicaManager, 'partition'>;
  readonly #groups = new Map<string, Group>();
  #scannedIndex = -1;
  #ticksSinceScan = 0;
  #isClosed = false;

  constructor(host: ShareHost, replicas: Pick<ReplicaManager, 'partition'>) {
    this.#host = host;
    this.#replicas = replicas;
  }

  /** Returns a replica that this node leads or is about to lead, or the error for a client. */
  replica(topicId: string, partition: number): Partition | ErrorName {
    if (this.#isClosed) return 'NOT_LEADER_OR_FOLLOWER';
    const replica = this.#replicas.partition(topicId, partition);
    if (replica) {
      const led = replica.ledFor(-1, -1);
      return typeof led === 'object' || replica.opening ? replica : led;
    }
    const image = this.#host.image();
    if (!image.topics.has(topicId)) return 'UNKNOWN_TOPIC_ID';
    return image.partition(topicId, partition) ? 'NOT_LEADER_OR_FOLLOWER' : 'UNKNOWN_TOPIC_OR_PARTITION';
  }

  /** Returns a group's share partition, or undefined if the group has no start offset there yet. */
  open(groupId: string, replica: Partition, initialOffset = -1): SharePartition | undefined {
    const known = this.#groups.get(groupId)?.partitions.get(replica);
    if (known && !known.isClosed) return known;
    const image = this.#host.image();
    // Dead letters must not be moved before the restore has published their topic.
    if (image.topics.get(replica.topicId)?.restoreId !== undefined) return undefined;
    // The source's workers run the jobs of a mirrored topic.
    if (image.topics.get(replica.topicId)?.isMirrored) return undefined;
    if (isFrozen(image, replica.topicId)) return undefined;
    const stored = sharePartitionOf(image, groupId, replica.topicId, replica.partition);
    if (this.#isClosed || !stored || !replica.led || image.index < (known?.writtenIndex ?? 0))
      return undefined;
    const startOffset = stored.startOffset < 0 ? initialOffset : stored.startOffset;
    if (startOffset < 0) return undefined;
    const opened = new SharePartition(this.#host, groupId, replica, stored, startOffset);
    this.#group(groupId).partitions.set(replica, opened);
    opened.update();
    return opened;
  }

  /** Applies `share.auto.offset.reset` if the group needs a start offset. Resolves after the attempt. */
  start(groupId: string, replica: Partition): Promise<void> | undefined {
    const { led, topicId, partition } = replica;
    if (!led || sharePartitionOf(this.#host.image(), groupId, topicId, partition)?.startOffset !== -1)
      return undefined;
    const { starting } = this.#group(groupId);
    const attempt =
      starting.get(replica) ??
      this.#initialOffset(groupId, led).then((offset) => {
        starting.delete(replica);
        if (replica.led === led) this.open(groupId, replica, offset);
      });
    starting.set(replica, attempt);
    return attempt;
  }

  /** Returns the group's permits, or undefined if it has no rate limit. */
  permitsOf(groupId: string): Permits | undefined {
    const { rateLimit } = shareConfigOf(this.#host.image(), groupId);
    if (!rateLimit) return undefined;
    const group = this.#group(groupId);
    const wake = () => {
      for (const partition of group.partitions.values()) partition.wake();
    };
    if (group.rate?.records !== rateLimit.records || group.rate.intervalMs !== rateLimit.intervalMs)
      group.rate = { ...rateLimit, permits: new Permits(groupId, wake) };
    return group.rate.permits;
  }

  /** Lists the share partitions of a group. */
  ofGroup(groupId: string): Iterable<SharePartition> {
    return this.#groups.get(groupId)?.partitions.values() ?? [];
  }

  /** Lists all share partitions. */
  *all(): IterableIterator<SharePartition> {
    for (const { partitions } of this.#groups.values()) yield* partitions.values();
  }

  /** Runs the periodic checks. A new leader also opens partitions that nobody fetches, to move their dead letters. */
  tick(): void {
    const image = this.#host.image();
    for (const [groupId, { partitions, starting }] of this.#groups) {
      for (const [replica, partition] of partitions) {
        partition.refresh();
        if (!partition.isIdle) partition.update();
        if (partition.isClosed && image.index >= partition.writtenIndex) partitions.delete(replica);
      }
      if (partitions.size + starting.size === 0) this.#groups.delete(groupId);
    }
    // Without a change of the metadata, only a log that has finished opening adds a partition.
    if (image.index === this.#scannedIndex && ++this.#ticksSinceScan < TICKS_PER_SCAN) return;
    this.#scannedIndex = image.index;
    this.#ticksSinceScan = 0;
    for (const [groupId, topics] of inStableOrder(image.shareStates))
      for (const [topicId, partitions] of inOrder(topics))
        for (const [index] of inOrder(partitions)) {
          const replica = this.#replicas.partition(topicId, index);
          if (replica?.led) this.open(groupId, replica);
        }
  }

  /** True if no group has a partition here. */
  get isEmpty(): boolean {
    return this.#groups.size === 0;
  }

  /** Closes all share partitions permanently. */
  close(): void {
    this.#isClosed = true;
    for (const partition of this.all()) partition.close();
    this.#groups.clear();
  }

  #group(groupId: string): Group {
    const group = this.#groups.get(groupId) ?? { partitions: new Map(), starting: new Map() };
    this.#groups.set(groupId, group);
    return group;
  }

  /** Resolves with -1 if the offset is not available yet. */
  async #initialOffset(groupId: string, { reader, topicId }: PartitionLeader): Promise<number> {
    const { isQueue, isReadCommitted } = readRulesOf(this.#host.image(), groupId, topicId);
    const { offsetReset } = shareConfigOf(this.#host.image(), groupId);
    const list = (timestamp: number) =>
      reader.listOffset(timestamp, isReadCommitted ? 'read_committed' : 'read_uncommitted');
    // A queue deletes the records below its start offset, so it must never skip any.
    if (isQueue || offsetReset === 'earliest') return (await list(EARLIEST_TIMESTAMP)).offset;
    const latest = await list(LATEST_TIMESTAMP);
    if (offsetReset === 'latest') return latest.offset;
    const found = await list(Math.max(0, this.#host.clock.wallMs() - offsetReset.durationMs));
    return found.errorCode === ERROR_CODE.NONE && found.offset < 0 ? latest.offset : found.offset;
  }
}
