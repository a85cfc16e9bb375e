import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../../metadata/image.ts';
import type { MetadataRecord } from '../../metadata/records.ts';

/**
 * Election kinds for logs and metrics. `first` is for a new partition, `same` keeps the leader in a new
 * epoch, `moved` replaces a leader that was reassigned away, and `none` leaves the partition without a
 * leader.
 */
export const ELECTION_KINDS = ['first', 'failover', 'preferred', 'same', 'moved', 'unclean', 'none'] as const;
export type ElectionKind = (typeof ELECTION_KINDS)[number];

/** Describes how a metadata record changed one partition, for logs and metrics. */
export interface PartitionChange {
  /** The kind of leader election, or undefined if the leader epoch is unchanged. */
  readonly election: ElectionKind | undefined;
  readonly isrShrank: boolean;
  readonly isrGrew: boolean;
  /**
   * The change in the partition's reassignment, or undefined if neither the reassignment nor the replicas
   * changed.
   */
  readonly reassignment: 'began' | 'completed' | 'cancelled' | undefined;
  readonly before: PartitionImage | undefined;
  readonly after: PartitionImage;
}

/** Extracts the elections and ISR changes from a list of records, in order. */
export function partitionChanges(base: MetadataImage, records: readonly MetadataRecord[]): PartitionChange[] {
  // `newest` holds the latest state of each partition. It is indexed by topic id and then by partition,
  // because building a string key per partition would dominate the cost.
  const newest = new Map<string, PartitionImage[]>();
  const changes: PartitionChange[] = [];
  for (const record of records) {
    if (record.type !== 'Partition') continue;
    const ofTopic = newest.get(record.topicId) ?? [];
    const before = ofTopic[record.partition] ?? base.partition(record.topicId, record.partition);
    ofTopic[record.partition] = record;
    newest.set(record.topicId, ofTopic);
    const isrShrank = before?.isr.some((id) => !record.isr.includes(id)) ?? false;
    const isrGrew = before !== undefined && record.isr.some((id) => !before.isr.includes(id));
    const election = electionOf(before, record, base.featureLevel);
    const reassignment = before && reassignmentOf(before, record);
    changes.push({ election, isrShrank, isrGrew, reassignment, before, after: record });
  }
  return changes;
}

function reassignmentOf(before: PartitionImage, after: PartitionImage): PartitionChange['reassignment'] {
  if (after.reassignment) return after.reassignment === before.reassignment ? undefined : 'began';
  if (after.replicas === before.replicas) return undefined;
  return after.replicas === before.reassignment?.original ? 'cancelled' : 'completed';
}

function electionOf(
  before: PartitionImage | undefined,
  after: PartitionImage,
  featureLevel: number,
): ElectionKind | undefined {
  if (!before) return 'first';
  if (after.leaderEpoch === before.leaderEpoch) return undefined;
  if (after.leader === NO_LEADER) return 'none';
  if (after.leader === before.leader) return 'same';
  if (before.leader !== NO_LEADER && !after.replicas.includes(before.leader)) return 'moved';
  // A replica outside the ISR and ELR also leads if it has shown that their members lack committed records.
  const isRecorded =
    featureLevel < FEATURE_LEVEL.outdatedReplicas || after.uncleanEpoch === after.leaderEpoch;
  if (isRecorded && !before.isr.includes(after.leader) && !before.elr.includes(after.leader))
    return 'unclean';
  // If the previous leader is still in sync, leadership moved by choice and not because of a failure.
  const isPreferred = after.leader === after.replicas[0] && after.isr.includes(before.leader);
  return isPreferred ? 'preferred' : 'failover';
}
