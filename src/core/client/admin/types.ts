/** The option and result types of the admin client. */

import type { Operation, Resource } from '../../protocol/access/access.ts';
import type { Purpose } from '../../protocol/access/denials.ts';
import type { KafkaError } from '../../protocol/errors/errors.ts';
import type { TopicPartition } from '../consumer/options.ts';
import type { CallOptions } from '../waiting.ts';

/** The options of `client.admin()` and `admin.with()`. */
export interface AdminOptions {
  /**
   * The time limit of each request with its retries, in milliseconds. A call of many requests, such as `drainQueue`,
   * can take longer. Default 30,000.
   */
  readonly timeoutMs?: number;
  /** Aborting this signal fails pending operations with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
}

/** The options of methods that describe topics, groups or the cluster. */
export interface DescribeOptions extends CallOptions {
  /** Adds `authorizedOperations`, the operations that the caller may perform, to the result. Default false. */
  readonly includeAuthorizedOperations?: boolean | undefined;
  /** @internal The caller is about to write or read the topics, so `createTopicsOnUse` applies. */
  readonly isForUse?: boolean;
  /** @internal Makes a denial suggest the permission that the caller needs next, which implies `describe`. */
  readonly purpose?: Purpose | undefined;
}

/** The options of `describeCluster`. */
export interface DescribeClusterOptions extends DescribeOptions {
  /** Includes brokers that are down or still starting. Default true. */
  readonly includeFenced?: boolean | undefined;
}

/** The options of `listOffsets`. */
export interface ListOffsetsOptions extends CallOptions {
  /** With `read_committed`, the log ends at the last stable offset. Default `read_uncommitted`. */
  readonly isolationLevel?: 'read_uncommitted' | 'read_committed';
}

/** The options of `listTransactions`. */
export interface ListTransactionsOptions extends CallOptions {
  /** If true, lists only the transactional ids whose latest transaction has not completed. Default false. */
  readonly open?: boolean | undefined;
}

/** The options of `electLeaders`. */
export interface ElectLeadersOptions extends CallOptions {
  /** Lets an out-of-sync replica lead an offline partition, which can lose acknowledged records. Default false. */
  readonly unclean?: boolean | undefined;
}

/** Selects the configs of a topic. */
export interface TopicConfigResource {
  /** The topic name. */
  readonly topic: string;
}

/** Selects the configs of a broker. */
export interface BrokerConfigResource {
  /** The broker id, or `all` for the cluster-wide defaults. */
  readonly broker: number | 'all';
}

/** Selects the log levels of a running broker. Each logger, such as `root`, is a config with a value such as `DEBUG`. */
export interface BrokerLoggerResource {
  /** The broker id. */
  readonly brokerLogger: number;
}

/** Selects the configs of a group. */
export interface GroupConfigResource {
  /** The group id. The group does not have to exist yet. */
  readonly group: string;
}

/** A topic to create. */
export interface NewTopic {
  /** The topic name. */
  readonly name: string;
  /** The number of partitions. Defaults to the cluster's `num.partitions`. */
  readonly partitions?: number;
  /** The number of replicas of each partition. Defaults to the cluster's `default.replication.factor`. */
  readonly replicationFactor?: number;
  /** Topic configs by their Kafka names, such as `{ 'retention.ms': 3_600_000 }`. */
  readonly configs?: Readonly<Record<string, string | number | boolean>>;
  /** Succeeds if the topic already exists, without changing its partitions or configs. Default false. */
  readonly ifNotExists?: boolean;
  /** @internal Also succeeds while a broker is down, for a topic that an application creates on first use. */
  readonly allowsOffline?: boolean;
}

/** A topic returned by `listTopics`. */
export interface TopicListing {
  /** The topic name. */
  readonly name: string;
  /** The topic's unique id. A topic that is deleted and recreated gets a new id. */
  readonly topicId: string;
  /** True for internal topics, such as `__consumer_offsets`. */
  readonly isInternal: boolean;
  /** The number of partitions. */
  readonly partitionCount: number;
  /** The number of replicas of the topic's first partition. */
  readonly replicationFactor: number;
}

/** A partition and its replicas, which are given as broker ids. */
export interface PartitionDescription {
  /** The partition number, starting at 0. */
  readonly partition: number;
  /** The leader's broker id, or undefined while the partition is offline and cannot be read or written. */
  readonly leader: number | undefined;
  /** The leader epoch, which increases with each change of leader. */
  readonly leaderEpoch: number;
  /** All assigned replicas, preferred leader first. */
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
  /** The topic name. */
  readonly name: string;
  /** The topic's unique id. A topic that is deleted and recreated gets a new id. */
  readonly topicId: string;
  /** True for internal topics, such as `__consumer_offsets`. */
  readonly isInternal: boolean;
  /** The partitions, sorted by number. */
  readonly partitions: readonly PartitionDescription[];
  /** The name of the job queue that owns the topic, if there is one. */
  readonly queue?: string | undefined;
  /** The operations that the caller may perform on the topic. Requires `includeAuthorizedOperations`. */
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/** A config with its value and the source of that value. */
export interface ConfigDescription {
  /** The config name, such as `retention.ms`. */
  readonly name: string;
  /** The effective value, or null if the config is sensitive. */
  readonly value: string | null;
  /** The level at which the value is set. `static-broker` is the node's own configuration, or a default that the cluster chose for a topic. */
  readonly source:
    | 'topic'
    | 'group'
    | 'dynamic-broker'
    | 'dynamic-default'
    | 'static-broker'
    | 'default'
    | 'unknown';
  /** True if `alterConfigs` cannot change the config. */
  readonly readOnly: boolean;
  /** True if the value is a secret, which the broker does not return. */
  readonly isSensitive: boolean;
  /** A description of the config, or null if there is none. */
  readonly documentation: string | null;
}

/** A broker registered in the cluster. */
export interface BrokerDescription {
  /** The node id. */
  readonly id: number;
  /** The advertised host name or IP address. */
  readonly host: string;
  /** The advertised port. */
  readonly port: number;
  /** The broker's rack, or null if none is configured. */
  readonly rack: string | null;
  /** The machine that the broker shares with other brokers in its rack, or null if it has its own. */
  readonly machine: string | null;
  /** True if the broker is down or still starting. */
  readonly isFenced: boolean;
  /**
   * Present if the controller keeps work away from the broker because of a fault, such as "Node 3's syncs take
   * 400 ms; the others take 3 ms."
   */
  readonly degradation?: string;
}

/** The result of `describeCluster`, as seen by the broker that responded. */
export interface ClusterDescription {
  /** The cluster's unique id. */
  readonly clusterId: string;
  /** The id of the active controller, or undefined during an election. */
  readonly controllerId: number | undefined;
  /** The registered brokers. */
  readonly brokers: readonly BrokerDescription[];
  /** The operations that the caller may perform on the cluster. Requires `includeAuthorizedOperations`. */
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/** A group returned by `listGroups`. */
export interface GroupListing {
  /** The group id. */
  readonly groupId: string;
  /** The group's state, such as `Stable` or `Empty`. */
  readonly state: string;
  /** The group's protocol type, such as `consumer`, `classic`, `streams` or `share`. */
  readonly type: string;
}

/** A group member with its current and target assignments. */
export interface GroupMemberDescription {
  /** The member's unique id within the group. */
  readonly memberId: string;
  /** The member's `groupInstanceId`, or null when it has none. */
  readonly instanceId: string | null;
  /** The client id of the member's connection. */
  readonly clientId: string;
  /** The address from which the member connected. */
  readonly clientHost: string;
  /** The epoch of the assignment that the member has reached. */
  readonly memberEpoch: number;
  /** The topics that the member subscribes to by name. */
  readonly topics: readonly string[];
  /** The member's subscription pattern in RE2 syntax, or null. It applies in addition to `topics`. */
  readonly topicPattern: string | null;
  /** The partitions that the member currently owns. */
  readonly assignment: readonly TopicPartition[];
  /**
   * The partitions that the coordinator intends for the member. They differ from `assignment` during a
   * rebalance.
   */
  readonly targetAssignment: readonly TopicPartition[];
}

/** A group and its members. */
export interface GroupDescription {
  /** The group id. */
  readonly groupId: string;
  /** The group's state, such as `Stable` or `Empty`. */
  readonly state: string;
  /**
   * The group epoch, which increases whenever the members, their subscriptions or their topics' partitions
   * change.
   */
  readonly groupEpoch: number;
  /** The group epoch for which partitions were last assigned. */
  readonly assignmentEpoch: number;
  /** The name of the partition assignor. */
  readonly assignor: string;
  /** True for a share group, whose members share partitions. Absent for other groups. */
  readonly isShareGroup?: true;
  /** The current members. */
  readonly members: readonly GroupMemberDescription[];
  /** The operations that the caller may perform on the group. Requires `includeAuthorizedOperations`. */
  readonly authorizedOperations?: readonly Operation[] | undefined;
}

/**
 * The offset for `listOffsets` to find: the log start offset, the end offset, the record with the largest
 * timestamp, or the first record at or after a timestamp. For tiered storage, there are also the first offset on
 * the leader's disk, the last uploaded offset, and the first offset that is not uploaded yet.
 */
export type OffsetSpec =
  | 'earliest'
  | 'latest'
  | 'maxTimestamp'
  | 'earliestLocal'
  | 'latestTiered'
  | 'earliestPendingUpload'
  | {
      /** The time in milliseconds since the epoch. */
      readonly timestamp: number;
    };

/** An offset returned by `listOffsets`. */
export interface ListedOffset extends TopicPartition {
  /** The offset, or -1 if no record matches. */
  readonly offset: number;
  /**
   * The record's timestamp in milliseconds since the epoch. It is -1 if no record matches, and for `earliest`
   * and `latest`.
   */
  readonly timestamp: number;
  /** The leader epoch at the offset, or -1 if unknown. */
  readonly leaderEpoch: number;
  /** The ranges of offsets that a forced promotion or a restore has skipped, if any. They hold no records. */
  readonly gaps?: readonly {
    /** The first skipped offset. */
    readonly baseOffset: number;
    /** The offset at which the records continue. */
    readonly endOffset: number;
  }[];
}

/** A log directory of one broker. */
export interface LogDirDescription {
  /** The path of the directory on the broker. */
  readonly path: string;
  /** The size of the volume in bytes, or undefined if the broker does not report it. */
  readonly totalBytes: number | undefined;
  /** The free space on the volume in bytes, or undefined if the broker does not report it. */
  readonly usableBytes: number | undefined;
  /** True if the broker rejects writes because its disk is full. */
  readonly isFull: boolean;
  /** True if new replicas are not placed on the broker, as during and after a drain. */
  readonly isCordoned: boolean;
  /** The size of the deleted and reassigned logs whose space is not free yet, if there are any. */
  readonly trashBytes?: number;
  /** The replicas stored in the directory. */
  readonly replicas: readonly ReplicaLogSize[];
}

/** The size and offset range of one replica's log. */
export interface ReplicaLogSize extends TopicPartition {
  /** The size of the log on the broker's disk, in bytes. */
  readonly sizeBytes: number;
  /** The log start offset. */
  readonly startOffset: number;
  /** The log end offset, which is one past the last record. */
  readonly endOffset: number;
  /** The skipped offsets, as in `ListedOffset`. */
  readonly gaps?: ListedOffset['gaps'];
  /** The state of tiered storage. It is set only for a topic with `remote.storage.enable`. */
  readonly tiers?: {
    /** The first offset on the broker's disk. Older records are read from the object store. */
    readonly localStartOffset: number;
    /** The first offset that is not uploaded yet. */
    readonly remoteEndOffset: number;
    /** The size of the partition in the object store, in bytes. */
    readonly remoteBytes: number;
    /** The size of the local records that are not uploaded yet, in bytes. */
    readonly uploadLagBytes: number;
  };
}

/** The clients that a quota applies to: a user, a client id, a combination of both, or an IP address. */
export interface QuotaEntity {
  /** The user name. `null` selects the default for users without their own quota. */
  readonly user?: string | null;
  /** The client id. `null` selects the default for client ids without their own quota. */
  readonly clientId?: string | null;
  /** The IP address. `null` selects the default for addresses without their own quota. */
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
  /**
   * The maximum number of new connections per second on each node. No other quota can be set for an IP
   * address.
   */
  readonly connection_creation_rate?: number;
}

/** Clients and their quotas, as `describeQuotas` returns them. */
export interface QuotaDescription extends QuotaEntity {
  /** The quotas that are set for these clients. */
  readonly quotas: ClientQuotas;
}

/** A transactional id returned by `listTransactions`. */
export interface TransactionListing {
  /** The transactional id. */
  readonly transactionalId: string;
  /** The producer id assigned to the transactional id. */
  readonly producerId: number;
  /** The state of the latest transaction, such as `Ongoing`. It is `Empty` before the first transaction. */
  readonly state: string;
}

/** A transactional id with its producer and its open transaction. */
export interface TransactionDescription extends TransactionListing {
  /** The current producer epoch. Producers with an older epoch are fenced. */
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
  /** The offset of the next record to read. */
  readonly offset: number;
  /** The leader epoch committed with the offset, or -1 if there is none. */
  readonly leaderEpoch: number;
  /** The application's string committed with the offset, if any. */
  readonly metadata: string | null;
}

/** The result of `electLeaders` for one partition. */
export interface ElectionResult extends TopicPartition {
  /** The reason why no leader was elected, such as `ELECTION_NOT_NEEDED`, or undefined on success. */
  readonly error: KafkaError | undefined;
}

/** A partition and its target replicas. */
export interface NewReassignment extends TopicPartition {
  /** The target broker ids, preferred leader first. Null cancels the reassignment in progress. */
  readonly replicas: readonly number[] | null;
}

/** The result of `alterPartitionReassignments` for one partition. */
export interface ReassignmentResult extends TopicPartition {
  /** The reason for a rejection, or undefined if the request was accepted. */
  readonly error: KafkaError | undefined;
}

/** A partition reassignment in progress. */
export interface OngoingReassignment extends TopicPartition {
  /** The union of the original and the target replicas. */
  readonly replicas: readonly number[];
  /** The new replicas that the reassignment adds. */
  readonly addingReplicas: readonly number[];
  /** The replicas to remove once all target replicas are in sync. */
  readonly removingReplicas: readonly number[];
}

/** A voter or observer of the metadata quorum. */
export interface QuorumReplica {
  /** The node id. */
  readonly replicaId: number;
  /** The id of the node's data directory. */
  readonly directoryId: string;
  /** The end of the node's metadata log, or -1 if the leader does not know it. */
  readonly logEndOffset: number;
  /** The milliseconds since the node last responded to the leader, or -1 if unknown. */
  readonly lastResponseMsAgo: number;
}

/** The metadata quorum, as seen by its leader. */
export interface QuorumDescription {
  /** The node id of the leader, which is the active controller. */
  readonly leaderId: number;
  /** The leader's epoch (its Raft term). */
  readonly leaderEpoch: number;
  /** The position up to which the metadata log is committed. */
  readonly highWatermark: number;
  /** The voters, including the leader. */
  readonly currentVoters: QuorumReplica[];
  /** The nodes that replicate the metadata log without voting. */
  readonly observers: QuorumReplica[];
  /** The cluster's feature level. */
  readonly catalogueLevel: number;
  /** The ids of the nodes that have not yet announced support for the next feature level. */
  readonly catalogueHeldBackBy: number[];
}

/** Identifies a voter of the metadata quorum by node and data directory. */
export interface VoterKey {
  /** The node id. */
  readonly id: number;
  /**
   * The id of the node's data directory. Defaults to the current one. Set it if the quorum knows the node
   * under both an old and a new disk.
   */
  readonly directoryId?: string | undefined;
}

/** A user returned by `listUsers`. */
export interface UserListing {
  /** The user name, without the `User:` prefix. */
  readonly user: string;
  /** The mechanisms for which the user has credentials, such as `SCRAM-SHA-256`. */
  readonly mechanisms: readonly string[];
}

/** The operation of an ACL entry. `all` covers every operation. */
export type AclOperation = Operation | 'all';

/** An ACL entry, which allows or denies a principal an operation on a resource. */
export interface AclEntry {
  /** Whether the entry allows or denies the operation. A deny entry takes precedence. */
  readonly permission: 'allow' | 'deny';
  /** The principal, such as `User:alice`. `User:*` matches all users. */
  readonly principal: string;
  /** The operation that is allowed or denied. */
  readonly operation: AclOperation;
  /** The resource type. */
  readonly resource: Resource;
  /** The resource name, or `*` for all resources of the type. The cluster's name is `kafka-cluster`. */
  readonly name: string;
  /** `literal` matches `name` exactly, and `prefixed` matches every name that begins with it. */
  readonly pattern: 'literal' | 'prefixed';
  /** The client IP address that the entry applies to, or `*` for any address. */
  readonly host: string;
  /**
   * Restricts an entry that allows `read` or `write` on a topic to some record keys, such as `{sub}` or `{sub}/*`.
   * A name in braces is a claim of the caller's token. In a filter, an empty string selects unrestricted entries.
   */
  readonly keys?: string;
}

/** An ACL entry to create. `pattern` defaults to `literal`, and `host` to `*`. */
export type NewAclEntry = Omit<AclEntry, 'pattern' | 'host'> & Partial<Pick<AclEntry, 'pattern' | 'host'>>;

/** An authenticated connection, or an open HTTP request. */
export interface SessionListing {
  /** The node that serves it. */
  readonly nodeId: number;
  /** For example, `User:alice` or `User@staff:alice`. */
  readonly principal: string;
  /** The SASL mechanism, or `SSL` for a client certificate. */
  readonly mechanism: string;
  /** True if it authenticated with the older of the user's two passwords. */
  readonly hasOldPassword: boolean;
  /** The id that the client states. It is null for HTTP. */
  readonly clientId: string | null;
  /** The client's address. */
  readonly address: string;
  /** `websocket`, `kafka` or `http`. */
  readonly protocol: string;
  /** The time of the first login, in milliseconds since the Unix epoch. */
  readonly startedAtMs: number;
}

/** The result of `Admin.listSessions`. */
export interface SessionList {
  /** At most 1,000 of each node. */
  readonly sessions: readonly SessionListing[];
  /** The number of sessions, including those that are not listed. */
  readonly count: number;
  /** The nodes that did not respond, whose sessions are unknown. */
  readonly unreachableNodeIds: readonly number[];
}
