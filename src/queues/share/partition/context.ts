/** What the parts of a `SharePartition` see of their node and of their partition. */

import type { MetadataImage } from '../../../core/cluster/metadata/image.ts';
import type { Isolation } from '../../../core/platform/isolation.ts';
import type { Clock, Logger, Meter, Random, Timers } from '../../../core/platform/ports.ts';
import type { ReplicaLog } from '../../../core/storage/replication/types.ts';
import type { BatchCache, CacheBudget } from '../batch-cache.ts';
import type { FairNode, FairPartition } from '../fairness/fair-partition.ts';
import type { RecordMover } from '../move-source.ts';
import type { Permits, StateWriter, Writable } from '../state-writer.ts';
import type { Takeover } from '../takeover.ts';
import type { Now, RecordEvent, ShareWindow } from '../window.ts';

/** The services that all share partitions of a node use. */
export interface ShareHost {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly random: Random;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly writer: StateWriter;
  readonly mover: RecordMover;
  readonly cacheBudget: CacheBudget;
  readonly fairness: FairNode;
  readonly limits: {
    readonly shareRangesMax: number;
    readonly shareWindowRecordsMax: number;
    readonly shareKeyIndexBytesMax: number;
    readonly shareLimitedKeysMax: number;
  };
  image(): MetadataImage;
  /** A monotonic time that stands still while this node is stalled, and members cannot report to it. */
  awakeMs(): number;
  countEvent(event: RecordEvent, count: number): void;
  permitsOf(groupId: string): Permits | undefined;
}

/** The state that the parts of one share partition have in common. */
export interface PartitionContext extends Writable {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
  readonly log: ReplicaLog;
  readonly window: ShareWindow;
  readonly takeover: Takeover;
  readonly isolation: Isolation;
  /** A change of the group's read rules replaces `cache` and `fair`, so a part must not keep them. */
  readonly cache: BatchCache;
  readonly fair: FairPartition | undefined;
  readonly isReady: boolean;
  readonly isClosed: boolean;
  now(): Now;
  wake(): void;
  update(): void;
  updateAfter(waitMs: number, nowMs: number): void;
  dropDeleted(): void;
  close(): void;
}
