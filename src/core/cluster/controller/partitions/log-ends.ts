/**
 * Compares the logs of a partition's replicas before one of them leads. The ISR and ELR say which replicas had all
 * committed records, but a node can return with an older disk, and it may not know that. So a partition without a
 * leader waits briefly for the live replicas to report where their logs end, and the most complete one leads (compare
 * the unclean recovery of KIP-966). The reports travel in heartbeats, and are kept only in memory.
 */

import type { LogEnd } from '../../../protocol/messages/broker-heartbeat.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../../metadata/image.ts';
import type { Draft } from '../draft.ts';
import { changePartition, type PartitionGoal } from './partition-change.ts';
import { goalOf } from './partitions.ts';

const nameOf = ({ topicId, partition }: Pick<LogEnd, 'topicId' | 'partition'>): string =>
  `${topicId}-${partition}`;

/** Orders logs as Raft does (section 5.4.1): by the epoch of their last record, and then by their length. */
const compareEnds = (a: LogEnd, b: LogEnd): number => a.lastEpoch - b.lastEpoch || a.endOffset - b.endOffset;

export class LogEnds {
  /** The last report of each broker. Null stands for a broker that is too old to report. */
  readonly #reports = new Map<number, ReadonlyMap<string, LogEnd> | null>();

  onReport(brokerId: number, ends: readonly LogEnd[] | null | undefined): void {
    this.#reports.set(brokerId, ends ? new Map(ends.map((end) => [nameOf(end), end])) : null);
  }

  /** Drops the report of a broker that has restarted, because its disk may be another one now. */
  forget(brokerId: number): void {
    if (this.#reports.get(brokerId)) this.#reports.delete(brokerId);
  }

  /** True if the election should wait for one of `comingIds`: it has not reported, or has the most complete log but is still fenced. */
  isAwaited(image: MetadataImage, partition: PartitionImage, comingIds: readonly number[]): boolean {
    const ends = this.#endsOf(image, partition);
    const trusted = [...partition.isr, ...partition.elr];
    const activeEnds = trusted.flatMap((id) => (image.isActive(id) ? (ends.get(id) ?? []) : []));
    // Without a report of a candidate, there is nothing to compare the others with.
    if (trusted.some((id) => image.isActive(id) && this.#reports.get(id) === null)) return false;
    return comingIds.some((id) => {
      if (partition.replicas.length === 1 || !partition.replicas.includes(id)) return false;
      if (image.isCorrupt(id, partition) || this.#reports.get(id) === null) return false;
      const end = ends.get(id);
      if (!end) return true;
      return !image.isActive(id) && activeEnds.every((each) => compareEnds(end, each) > 0);
    });
  }

  /** Adds what the reports show to the goal of a partition without a leader. */
  refine(goal: PartitionGoal, partition: PartitionImage): PartitionGoal {
    const { image } = goal;
    const ends = this.#endsOf(image, partition);
    if (ends.size === 0) return goal;
    const ordered = partition.replicas.toSorted((a, b) => {
      const [endA, endB] = [ends.get(a), ends.get(b)];
      return endA && endB ? compareEnds(endB, endA) : Number(!!endB) - Number(!!endA);
    });
    const canLead = (id: number) => image.isActive(id) && image.serves(id, partition);
    const eligible = ordered.filter((id) => partition.isr.includes(id) || partition.elr.includes(id));
    const intact = eligible.filter((id) => !lacksCommitted(partition, ends.get(id), ends.values()));
    // If every eligible replica lacks committed records, the most complete log is the best that remains.
    const kept = intact.length > 0 || eligible.length === 0 ? intact : ordered.slice(0, 1);
    // A log that continues an eligible one has all of its records, and perhaps committed ones that it has lost.
    const first = ends.get(kept.find(canLead) ?? NO_LEADER);
    const longer = ordered.filter(
      (id) => !kept.includes(id) && canLead(id) && continues(partition, ends.get(id), first),
    );
    const possible = ordered.filter((id) => kept.includes(id) || id === longer[0]);
    const best = ends.get(possible.find(canLead) ?? NO_LEADER);
    const isAsComplete = (id: number) => {
      const end = ends.get(id);
      return !best || !end || compareEnds(end, best) >= 0;
    };
    // Another election can follow before the followers have fetched, and it would not compare the logs. So the shortest
    // log goes. The smaller ISR must not keep an absent replica in the ELR, because that may be the older disk instead.
    const shortest = possible.find((id) => !isAsComplete(id) && isShortest(id, eligible, ends));
    const isPresent = (id: number) => ends.has(id) || image.serves(id, partition);
    const trusted =
      shortest === undefined ? possible : possible.filter((id) => id !== shortest && isPresent(id));
    const candidates = trusted.some(canLead) ? trusted.filter(isAsComplete) : ordered;
    if (trusted.length === eligible.length && trusted.every((id) => eligible.includes(id)))
      return { ...goal, candidates };
    return { ...goal, candidates, trusted, isr: trusted.filter((id) => image.serves(id, partition)) };
  }

  /** Returns the reports for the partition's current leader epoch, by broker id. */
  #endsOf(image: MetadataImage, partition: PartitionImage): Map<number, LogEnd> {
    const name = nameOf(partition);
    const ends = new Map<number, LogEnd>();
    for (const id of partition.replicas) {
      const end = this.#reports.get(id)?.get(name);
      if (end?.leaderEpoch === partition.leaderEpoch && !image.isCorrupt(id, partition)) ends.set(id, end);
    }
    return ends;
  }
}

/**
 * True if a replica's log ranks below the reported logs of all other `eligible` replicas. It may then be from an older
 * disk, although no saved high watermark shows that. With at most one such disk, the other reported logs need no such
 * doubt: each is either current, or ranks at least as high as one that is.
 */
function isShortest(id: number, eligible: readonly number[], ends: ReadonlyMap<number, LogEnd>): boolean {
  const end = ends.get(id);
  const others = eligible.flatMap((other) => (other === id ? [] : (ends.get(other) ?? [])));
  return end !== undefined && others.every((other) => compareEnds(end, other) < 0);
}

/** True if `end` is further on in the same epoch as `other`, and no unclean election has declared its records void. */
function continues(partition: PartitionImage, end: LogEnd | undefined, other: LogEnd | undefined): boolean {
  if (!end || !other || end.lastEpoch < (partition.uncleanEpoch ?? -1)) return false;
  return (end.lastEpoch === other.lastEpoch || other.endOffset === 0) && end.endOffset > other.endOffset;
}

/**
 * True if another log has committed records beyond `end`. A log from before an unclean election, or from before the
 * last record of `end`, shows nothing, because its records may have been replaced since.
 */
function lacksCommitted(
  partition: PartitionImage,
  end: LogEnd | undefined,
  others: Iterable<LogEnd>,
): boolean {
  if (!end) return false;
  const epochMin = Math.max(end.lastEpoch, partition.uncleanEpoch ?? -1);
  return [...others].some((other) => other.highWatermark > end.endOffset && other.lastEpoch >= epochMin);
}

/**
 * Deposes the leaders that lack records which a follower on `brokerId` knows to be committed. The other members of
 * such an ISR have only caught up with that leader, unless the follower is a member too. If it is the follower that
 * lacks committed records, it leaves the ISR and ELR instead.
 */
export function deposeOutdatedLeaders(draft: Draft, brokerId: number, ends: readonly LogEnd[]): void {
  const { image } = draft;
  const records = ends.flatMap(({ topicId, partition: index, leaderEpoch, highWatermark, isOutdated }) => {
    const topic = image.topics.get(topicId);
    const partition = topic?.partitions[index];
    if (!topic || partition?.leaderEpoch !== leaderEpoch || !partition.replicas.includes(brokerId)) return [];
    const { leader, isr, elr } = partition;
    if (leader === NO_LEADER || leader === brokerId) return [];
    if (isOutdated) {
      const goal = goalOf(image, topic, partition);
      const rest = goal.isr.filter((id) => id !== brokerId);
      return changePartition(partition, { ...goal, isr: rest, lost: brokerId }) ?? [];
    }
    const others = isr.includes(brokerId) ? [...isr.filter((id) => id !== leader), ...elr] : elr;
    const trusted = others.length > 0 ? others : [brokerId];
    draft.note(
      { topic: topic.name, partition: index, leader, followerId: brokerId, highWatermark, trusted },
      'A leader lacks committed records, as after a restore of its disk; electing a replica that has them',
      'warn',
    );
    const goal = { ...goalOf(image, topic, partition), trusted };
    // An unclean election may choose the follower, but never the leader that has just proved to be behind it.
    const candidates = [brokerId, ...trusted];
    const live = trusted.filter((id) => image.serves(id, partition));
    return changePartition(partition, { ...goal, candidates, isr: live }) ?? [];
  });
  draft.pushAll(records);
}
