import type { TopicPartition } from '../consumer/options.ts';
import type { ShareGroupOffset } from './operation-types.ts';
import type {
  AdminOptions,
  ClusterDescription,
  CommittedOffset,
  ConfigDescription,
  DescribeOptions,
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

/** The methods of `Admin` that the modules in `operations.ts` call. Importing the class would create a cycle. */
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
  fetchShareOffsets(groupId: string): Promise<ShareGroupOffset[]>;
  createTopic(topic: NewTopic): Promise<string>;
  deleteTopics(names: readonly string[]): Promise<void>;
  deleteGroups(groupIds: readonly string[]): Promise<void>;
  isShareGroup(groupId: string): Promise<boolean>;
  fetchOffsets(groupId: string): Promise<CommittedOffset[]>;
}
