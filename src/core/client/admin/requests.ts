import type { PartitionOffset, TopicPartition } from '../consumer/options.ts';
import type { OffsetChange, OffsetResetTarget } from './operation-types.ts';
import type {
  AdminOptions,
  ClusterDescription,
  CommittedOffset,
  ConfigDescription,
  DescribeOptions,
  GroupDescription,
  ListedOffset,
  LogDirDescription,
  NewTopic,
  OffsetSpec,
  OngoingReassignment,
  QuorumDescription,
  TopicDescription,
  TopicListing,
} from './types.ts';

/** The replicas that are assigned to a broker, including those that are moving to it or away from it. */
export interface ReplicaCount {
  readonly total: number;
  /** The part of `total` in topics that the caller may not describe. */
  readonly hidden: number;
}

/** Extends the calls for consumer groups to other types of groups. */
export interface OtherGroups {
  /** Describes a group that is not a consumer group. Returns undefined if there is none. */
  find(groupId: string, options: DescribeOptions): Promise<GroupDescription | undefined>;
  /** Accepts any group, and looks up its type unless that is given. The offsets have a lag if the broker counts it. */
  fetchOffsets(
    groupId: string,
    isShareGroup?: boolean,
  ): Promise<readonly (PartitionOffset & { readonly lag?: number | null })[]>;
  /** Accepts any group. */
  alterOffsets(groupId: string, offsets: readonly PartitionOffset[]): Promise<void>;
}

/** The methods of `CoreAdmin` that the modules in `operations.ts` call. Importing the class would create a cycle. */
export interface AdminRequests {
  with(options: AdminOptions): AdminRequests;
  bestEffort<T>(call: (admin: AdminRequests) => Promise<T>): Promise<T | undefined>;
  describeCluster(): Promise<ClusterDescription>;
  countReplicas(): Promise<ReadonlyMap<number, ReplicaCount>>;
  describeQuorum(): Promise<QuorumDescription>;
  listTopics(): Promise<TopicListing[]>;
  describeTopics(names: readonly string[] | null, options?: DescribeOptions): Promise<TopicDescription[]>;
  describeConfigs(of: { topic: string } | { broker: number }): Promise<ConfigDescription[]>;
  describeLogDirs(broker: number, of: readonly TopicPartition[] | null): Promise<LogDirDescription[]>;
  listPartitionReassignments(): Promise<OngoingReassignment[]>;
  listOffsets(partitions: readonly TopicPartition[], spec: OffsetSpec): Promise<ListedOffset[]>;
  createTopic(topic: NewTopic): Promise<string>;
  deleteTopics(names: readonly string[]): Promise<void>;
  deleteGroups(groupIds: readonly string[]): Promise<void>;
  fetchOffsets(groupId: string): Promise<CommittedOffset[]>;
  alterOffsets(groupId: string, offsets: readonly PartitionOffset[]): Promise<void>;
  planOffsetReset(
    groupId: string,
    target: OffsetResetTarget,
    partitions?: readonly TopicPartition[],
  ): Promise<OffsetChange[]>;
}
