/** The topics of a mirror that a command acts on, and the result of their promotion. */

import {
  FAILURE_NOTE,
  isLeased,
  type MirrorDescription,
  type MirroredTopic,
} from '../protocol/messages/mirror.ts';
import type { SavedRecords } from './diverged-records.ts';
import type { SchemaOptions } from './migration-checks.ts';
import { describeMirrors } from './mirror.ts';
import { MirrorError, type PartitionName, type RemoteCluster } from './remote-cluster.ts';
import { matches } from './topics.ts';

/** Names some topics of a mirror. */
export interface TopicChoice extends SchemaOptions {
  readonly target: RemoteCluster;
  /** Without a source, a promotion is forced. */
  readonly source: RemoteCluster | undefined;
  readonly name: string;
  /** Patterns, each of which must match. The default is all topics. */
  readonly topics?: readonly string[] | undefined;
}

export interface PromotedTopic {
  readonly name: string;
  /** The end of the copied records in each partition. */
  readonly endOffsets: readonly number[];
  readonly abortedTransactions: readonly { readonly partition: number; readonly firstOffset: number }[];
  /** After a forced promotion, records that the source accepted after this time may be lost; with -1, any may be. */
  readonly syncedMs: number;
  /** The number of offsets of the source that the copy is known to lack. */
  readonly missingRecords: number;
  readonly warnings: readonly string[];
}

/** What the promotion of a standby adds to its result. */
export interface Failover {
  /** The time of the cut by the source's clock, or -1 if the standby holds none. */
  readonly cutMs: number;
  readonly saved: SavedRecords;
  /** For each topic, the offsets at which its partitions continue. */
  readonly resumeOffsets: Readonly<Record<string, readonly number[]>>;
  /** The number of partitions in which a transaction is open at the cut. */
  readonly partitionsInTransactions: number;
}

/** What a planned switch adds to its result. */
export interface SwitchReport {
  /** The time for which writes were frozen, or null if another run froze them. */
  readonly pauseMs: number | null;
  /** False if the standby has only some topics. */
  readonly redirectsClients: boolean;
  /** The jobs that were running at the freeze. Their workers take the leases along. */
  readonly runningJobs: number;
}

export interface Promotion {
  readonly switched?: SwitchReport;
  readonly topics: readonly PromotedTopic[];
  readonly notCopied: readonly string[];
  /** What a planned promotion leaves behind on the source, or what a standby's cut lacks. */
  readonly warnings?: readonly string[];
  readonly failover?: Failover;
}

/** A partition on both sides. */
export interface PartitionPair {
  readonly topic: MirroredTopic;
  readonly from: PartitionName;
  readonly to: PartitionName;
}

export const pairsOf = (topics: readonly MirroredTopic[]): PartitionPair[] =>
  topics.flatMap((topic) =>
    Array.from({ length: topic.partitions }, (_, partition) => ({
      topic,
      from: { topic: topic.name, topicId: topic.sourceTopicId, partition },
      to: { topic: topic.name, topicId: topic.topicId, partition },
    })),
  );

/** Returns the notes of a mirror that describe what it does not copy. */
export const notCopiedBy = (mirror: MirrorDescription | undefined): string[] =>
  mirror?.notes.filter((note) => !note.startsWith(FAILURE_NOTE)) ?? [];

export const isChosen = ({ topics }: TopicChoice, name: string) =>
  topics?.some((pattern) => matches(pattern, name)) ?? true;

/** Returns the mirror and the chosen topics, with fresh metadata of both clusters. @throws MirrorError */
export async function chosenTopics(
  choice: TopicChoice,
): Promise<{ mirror: MirrorDescription; topics: MirroredTopic[]; isRunning: boolean }> {
  const { source, target, name } = choice;
  const {
    mirrors: [mirror],
    topics,
    nowMs,
  } = await describeMirrors(target, name);
  if (!mirror)
    throw new MirrorError(`there is no mirror "${name}"; "odradek mirror status" lists the mirrors`);
  await Promise.all([source?.refresh(), target.retry(() => target.refresh())]);
  if (source && source.clusterId !== mirror.sourceClusterId)
    throw new MirrorError(
      `the mirror ${name} copies the cluster ${mirror.sourceClusterId} (${mirror.source}), but --from names ${source.clusterId}`,
    );
  const unmatched = choice.topics?.find((pattern) => !topics.some((topic) => matches(pattern, topic.name)));
  if (unmatched !== undefined) throw new MirrorError(`the mirror ${name} has no topic "${unmatched}"`);
  return {
    mirror,
    topics: topics.filter((topic) => isChosen(choice, topic.name)),
    isRunning: isLeased(mirror, nowMs),
  };
}
