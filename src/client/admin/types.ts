/** The option and result types of the admin client. */

import type { Operation, Resource } from '../../protocol/access.ts';
import type { KafkaError } from '../../protocol/errors.ts';
import type { TopicPartition } from '../consumer/options.ts';

/** The options of `client.admin()` and `admin.with()`. */
export interface AdminOptions {
  /** The time to keep retrying a request before it fails, in milliseconds. Default 30,000. */
  readonly timeoutMs?: number;
  /** Aborting this signal fails pending operations with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** A topic to create. */
export interface NewTopic {
  readonly name: string;
  /** The number of partitions. Defaults to the cluster's `num.partitions`. */
  readonly partitions?: number;
  /** The number of replicas of each partition. Defaults to the cluster's `default.replication.factor`. */
  readonly replicationFactor?: number;
  /** Topic configs by their Kafka names, such as `{ 'retention.ms': 3_600_000 }`. */
  readonly configs?: Readonly<Record<string, string | number | boolean>>;
  /** Succeeds if the topic already exists, without changing its partitions or configs. Default false. */
  readonly ifNotExists?: boolean;
}

/** A topic returned by `listTopics`. */
export interface TopicListing {
  readonly name: string;
  readonly topicId: string;
  readonly isInternal: boolean;
  readonly partitionCount: number;
  readonly replicationFactor: number;
}

/** A partition and its replicas, which are given as broker ids. */
export interface PartitionDescription {
  readonly partition: number;
  /** The leader's broker id, or undefined while the partition is offline and cannot be read or written. */
  readonly leader: number | undefined;
  readonly leaderEpoch: number;
  readonly replicas: readonly number[];
  /** The in-sync replicas. */
  readonly isr: readonly number[];
  /** The replicas whose broker is down or whose log is corrupt. */
  readonly offlineReplicas: readonly number[];
  /** Replicas outside the ISR that hold all acknowledged records and can be elected safely (KIP-966). */
  readonly eligibleLeaderReplicas: readonly number[];
}

/** A topic returned by `describeTopics`. */
export interface TopicDescription {
  readonly name: string;
  readonly topicId: string;
  readonly isInternal: boolean;
  readonly partitions: readonly PartitionDescription[];
  /** The operations that the caller may perform on the topic. Requires `includeAuthorizedOperations`. */
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/** A config with its value and the source of that value. */
export interface ConfigDescription {
  readonly name: string;
  /** The effective value, or null if the config is sensitive. */
  readonly value: string | null;
  readonly source: 'topic' | 'dynamic-broker' | 'dynamic-default' | 'static-broker' | 'default' | 'unknown';
  readonly readOnly: boolean;
  readonly isSensitive: boolean;
  readonly documentation: string | null;
}

/** The result of `describeCluster`, as seen by the broker that responded. */
export interface ClusterDescription {
  readonly clusterId: string;
  /** The id of the active controller, or undefined during an election. */
  readonly controllerId: number | undefined;
  readonly brokers: readonly {
    readonly id: number;
    readonly host: string;
    readonly port: number;
    readonly rack: string | null;
    /** The machine that the broker shares with other brokers in its rack, or null if it has its own. */
    readonly machine: string | null;
    readonly isFenced: boolean;
  }[];
  /** The operations that the caller may perform on the cluster. Requires `includeAuthorizedOperations`. */
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/** A group returned by `listGroups`. */
export interface GroupListing {
  readonly groupId: string;
  readonly state: string;
  readonly type: string;
}

/** A group member with its current and target assignments. */
export interface GroupMemberDescription {
  readonly memberId: string;
  /** The member's `groupInstanceId`, or null when it has none. */
  readonly instanceId: string | null;
  readonly clientId: string;
  readonly clientHost: string;
  readonly memberEpoch: number;
  /** The topics that the member subscribes to by name. */
  readonly topics: readonly string[];
  /** The member's subscription pattern in RE2 syntax, or null. It applies in addition to `topics`. */
  readonly topicPattern: string | null;
  readonly assignment: readonly TopicPartition[];
  /**
   * The partitions that the coordinator intends for the member. They differ from `assignment` during a
   * rebalance.
   */
  readonly targetAssignment: readonly TopicPartition[];
}

/** A group and its members. */
export interface GroupDescription {
  readonly groupId: string;
  readonly state: string;
  /** Increases whenever the members, their subscriptions or the partitions of their topics change. */
  readonly groupEpoch: number;
  /** The group epoch for which partitions were last assigned. */
  readonly assignmentEpoch: number;
  readonly assignor: string;
  readonly members: readonly GroupMemberDescription[];
  /** The operations that the caller may perform on the group. Requires `includeAuthorizedOperations`. */
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/**
 * The offset for `listOffsets` to find: the log start offset, the end offset, the record with the largest
 * timestamp, or the first record at or after a timestamp.
 */
export type OffsetSpec = 'earliest' | 'latest' | 'maxTimestamp' | { readonly timestamp: number };

/** An offset returned by `listOffsets`. */
export interface ListedOffset extends TopicPartition {
  /** The offset, or -1 if no record matches. */
  readonly offset: number;
  /**
   * The record's timestamp in milliseconds since the epoch. It is -1 if no record matches, and for `earliest`
   * and `latest`.
   */
  readonly timestamp: number;
  readonly leaderEpoch: number;
}

/** A log directory of one broker. */
export interface LogDirDescription {
  readonly path: string;
  /** The size of the volume in bytes, or undefined if the broker does not report it. */
  readonly totalBytes: number | undefined;
  readonly usableBytes: number | undefined;
  /** True if the broker rejects writes because its disk is full. */
  readonly isFull: boolean;
  /** True if new replicas are not placed on the broker, as during and after a drain. */
  readonly isCordoned: boolean;
  readonly replicas: readonly ReplicaLogSize[];
}

/** The size and offset range of one replica's log. */
interface ReplicaLogSize extends TopicPartition {
  readonly sizeBytes: number;
  readonly startOffset: number;
  readonly endOffset: number;
}

/** The clients that a quota applies to: a user, a client id, a combination of both, or an IP address. */
export interface QuotaEntity {
  readonly user?: string | null;
  readonly clientId?: string | null;
  readonly ip?: string | null;
}

/** Client quotas, under their Kafka names. */
export interface ClientQuotas {
  /** The maximum produce rate per node, in bytes per second. */
  readonly producer_byte_rate?: number;
  /** The maximum fetch rate per node, in bytes per second. */
  readonly consumer_byte_rate?: number;
  /** The maximum percentage of a node's time spent on these clients' requests. */
  readonly request_percentage?: number;
  /** The maximum number of partitions created or deleted per second through one node. */
  readonly controller_mutation_rate?: number;
  /** The maximum number of new connections per second and node. This is the only quota for an IP address. */
  readonly connection_creation_rate?: number;
}

/** Clients and their quotas, as `describeQuotas` returns them. */
export interface QuotaDescription extends QuotaEntity {
  readonly quotas: ClientQuotas;
}

/** A transactional id returned by `listTransactions`. */
export interface TransactionListing {
  readonly transactionalId: string;
  readonly producerId: number;
  /** The state of the latest transaction, such as `Ongoing`. It is `Empty` before the first transaction. */
  readonly state: string;
}

/** A transactional id with its producer and its open transaction. */
export interface TransactionDescription extends TransactionListing {
  readonly producerEpoch: number;
  /** The transaction timeout in milliseconds, after which an open transaction is aborted. */
  readonly timeoutMs: number;
  /** The start time of the latest transaction in milliseconds since the epoch, or undefined if there is none. */
  readonly startedMs: number | undefined;
  /** The partitions in the open transaction. Offset commits appear as `__consumer_offsets`. */
  readonly partitions: readonly TopicPartition[];
}

/** An offset that a group has committed. */
export interface CommittedOffset extends TopicPartition {
  readonly offset: number;
  readonly leaderEpoch: number;
  readonly metadata: string | null;
}

/** The result of `electLeaders` for one partition. */
export interface ElectionResult extends TopicPartition {
  readonly error: KafkaError | undefined;
}

/** A partition and its target replicas. */
export interface NewReassignment extends TopicPartition {
  /** The target broker ids, preferred leader first. Null cancels the reassignment in progress. */
  readonly replicas: readonly number[] | null;
}

/** The result of `alterPartitionReassignments` for one partition. */
export interface ReassignmentResult extends TopicPartition {
  readonly error: KafkaError | undefined;
}

/** A partition reassignment in progress. */
export interface OngoingReassignment extends TopicPartition {
  /** The union of the original and the target replicas. */
  readonly replicas: readonly number[];
  readonly addingReplicas: readonly number[];
  /** The replicas to remove once all target replicas are in sync. */
  readonly removingReplicas: readonly number[];
}

/** Identifies a voter of the metadata quorum by node and data directory. */
export interface VoterKey {
  readonly id: number;
  /**
   * The id of the node's data directory. Defaults to the current one. Set it if the quorum knows the node
   * under both an old and a new disk.
   */
  readonly directoryId?: string | undefined;
}

/** A user returned by `listUsers`. */
export interface UserListing {
  readonly user: string;
  /** The mechanisms for which the user has credentials, such as `SCRAM-SHA-256`. */
  readonly mechanisms: readonly string[];
}

/** The operation of an ACL entry. `all` covers every operation. */
export type AclOperation = Operation | 'all';

/** An ACL entry, which allows or denies a principal an operation on a resource. */
export interface AclEntry {
  readonly permission: 'allow' | 'deny';
  /** The principal, such as `User:alice`. `User:*` matches all users. */
  readonly principal: string;
  readonly operation: AclOperation;
  readonly resource: Resource;
  /** The resource name, or `*` for all resources of the type. The cluster's name is `kafka-cluster`. */
  readonly name: string;
  /** `literal` matches `name` exactly, and `prefixed` matches every name that begins with it. */
  readonly pattern: 'literal' | 'prefixed';
  /** The client IP address that the entry applies to, or `*` for any address. */
  readonly host: string;
}

/** An ACL entry to create. `pattern` defaults to `literal`, and `host` to `*`. */
export type NewAclEntry = Omit<AclEntry, 'pattern' | 'host'> & Partial<Pick<AclEntry, 'pattern' | 'host'>>;
