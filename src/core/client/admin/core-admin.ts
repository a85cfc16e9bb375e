/** The admin client of the core. `calls.ts` handles retries, and the other files build requests and convert responses. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import type {
  ClusterOperation,
  ClusterOperationGoal,
  ClusterOperationPlan,
} from '../../protocol/scaling/types.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import type { PartitionOffset, TopicPartition } from '../consumer/options.ts';
import { abortable, type CallbackOptions, type CallOptions } from '../waiting.ts';
import { deletionOffsetsOf, listOf } from './arguments.ts';
import { AdminCalls, BEST_EFFORT_TIMEOUT_MS } from './calls.ts';
import { describeConfigs } from './configs.ts';
import { describeCluster, listOffsets } from './lookups.ts';
import type {
  ClusterHealth,
  GroupLag,
  OffsetChange,
  OffsetResetTarget,
  PlannedReassignment,
} from './operation-types.ts';
import type { OtherGroups, ReplicaCount } from './requests.ts';
import { alterConfigsAndCheckSpare } from './spare-replica.ts';
import { createPartitions, createTopic, deleteTopics } from './topic-changes.ts';
import { describeTopics, listTopics } from './topics.ts';
import type {
  AclEntry,
  AdminOptions,
  BrokerConfigResource,
  BrokerLoggerResource,
  ClientQuotas,
  ClusterDescription,
  CommittedOffset,
  ConfigDescription,
  DescribeClusterOptions,
  DescribeOptions,
  ElectionResult,
  ElectLeadersOptions,
  GroupConfigResource,
  GroupDescription,
  GroupListing,
  ListedOffset,
  ListOffsetsOptions,
  ListTransactionsOptions,
  LogDirDescription,
  NewAclEntry,
  NewReassignment,
  NewTopic,
  OffsetSpec,
  OngoingReassignment,
  QuorumDescription,
  QuotaDescription,
  QuotaEntity,
  ReassignmentResult,
  SessionList,
  TopicConfigResource,
  TopicDescription,
  TopicListing,
  TransactionDescription,
  TransactionListing,
  UserListing,
  VoterKey,
} from './types.ts';

type Operations = typeof import('./core-operations.ts');
const sessions = () => import('./sessions.ts');
const security = () => import('../security.ts');

/** What a subclass passes to `CoreAdmin`, so that the calls for groups also cover its types of groups. */
interface AdminFeatures {
  /** Creates an instance of the subclass with other options. */
  create(options: AdminOptions, isStrict: boolean): CoreAdmin;
  /** Loads a module that includes `core-operations.ts`, so that one download serves the subclass too. */
  readonly operations: () => Promise<Operations>;
  groups(): Promise<OtherGroups>;
}

/** @internal The package exports only its subclass `Admin`. */
export class CoreAdmin {
  readonly #cluster: Cluster;
  readonly #calls: AdminCalls;
  readonly #features: AdminFeatures | undefined;
  readonly #operations: () => Promise<Operations>;

  constructor(
    cluster: Cluster,
    options: AdminOptions = {},
    isStrict = options.timeoutMs !== undefined,
    features?: AdminFeatures,
  ) {
    this.#cluster = cluster;
    this.#calls = new AdminCalls(cluster, options, isStrict);
    this.#features = features;
    this.#operations = features?.operations ?? (() => import('./core-operations.ts'));
  }

  /**
   * Returns a copy of this admin client with different options, as in `admin.with({ signal
   * }).createTopic(...)`. Aborting the signal fails pending calls with `ABORTED`, but a change that was
   * already sent may still take effect.
   */
  with(options: AdminOptions): CoreAdmin {
    const { timeoutMs, signal, isStrict } = this.#calls;
    return this.#copy({ timeoutMs, signal, ...options }, isStrict || options?.timeoutMs !== undefined);
  }

  #copy(options: AdminOptions, isStrict: boolean): CoreAdmin {
    return this.#features?.create(options, isStrict) ?? new CoreAdmin(this.#cluster, options, isStrict);
  }

  /** Bounds a call that consists of other calls of this class. */
  #run<T>(options: CallOptions | undefined, work: (admin: CoreAdmin) => Promise<T>): Promise<T> {
    return this.#calls.run(options, (calls) =>
      work(calls === this.#calls ? this : this.#copy(calls, calls.isStrict)),
    );
  }

  /** Like `#run`, for a call whose code is loaded on demand. */
  #compose<T>(
    options: CallOptions | undefined,
    work: (ops: Operations, admin: CoreAdmin) => Promise<T>,
  ): Promise<T> {
    return this.#run(options, async (admin) => work(await this.#operations(), admin));
  }

  /** Bounds a call whose code is loaded on demand. */
  #call<T>(
    options: CallOptions | undefined,
    work: (ops: Operations, calls: AdminCalls) => Promise<T>,
  ): Promise<T> {
    return this.#calls.run(options, async (calls) => work(await this.#operations(), calls));
  }

  /** Like `#call`, for a single idempotent request, which it retries. */
  #retry<T>(
    options: CallOptions | undefined,
    send: (ops: Operations, attempt: Attempt) => Promise<T>,
  ): Promise<T> {
    return this.#call(options, (ops, calls) => calls.retry((attempt) => send(ops, attempt)));
  }

  /** @internal Runs an optional call with a short timeout. Returns undefined if it fails or times out. */
  bestEffort<T>(call: (admin: this) => Promise<T>): Promise<T | undefined> {
    return this.#calls.bestEffort(call(this.with({ timeoutMs: BEST_EFFORT_TIMEOUT_MS }) as this));
  }

  /** Supports `await using`. It does nothing, because an admin client holds no resources. */
  async [Symbol.asyncDispose](): Promise<void> {}

  /**
   * Creates a topic and returns its id. It logs a warning if `min.insync.replicas` requires all of several replicas.
   * @throws KafkaError `TOPIC_ALREADY_EXISTS`, unless `ifNotExists` is set
   */
  createTopic(topic: NewTopic, options?: CallbackOptions): Promise<string> {
    return this.#calls.run(options, (calls) => createTopic(calls, topic));
  }

  /** Creates topics in order, stopping at the first failure. */
  createTopics(topics: readonly NewTopic[], options?: CallbackOptions): Promise<void> {
    return this.#run(options, async (admin) => {
      for (const topic of listOf(topics, '{ name }')) await admin.createTopic(topic);
    });
  }

  /**
   * Deletes topics and their records in order, stopping at the first failure. A topic that is recreated during the call
   * is not deleted.
   * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` if a topic does not exist
   */
  deleteTopics(names: readonly string[], options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      if (listOf(names, 'name').length > 0) await deleteTopics(calls, names);
    });
  }

  /** Lists all non-internal topics, sorted by name. */
  listTopics(options?: CallOptions): Promise<TopicListing[]> {
    return this.#calls.run(options, (calls) => calls.retry(() => listTopics(this.#cluster)));
  }

  /**
   * Returns the leader, replicas and in-sync replicas of each partition of the given topics.
   * @param names The topics to describe. Defaults to all topics, including internal ones.
   * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` if a topic does not exist
   */
  describeTopics(
    names: readonly string[] | null = null,
    options: DescribeOptions = {},
  ): Promise<TopicDescription[]> {
    return this.#calls.run(options, (calls) =>
      describeTopics(calls, names && listOf(names, 'name'), options),
    );
  }

  /** Increases a topic's partition count to `total`. Existing records stay in their partitions. */
  createPartitions(topic: string, total: number, options?: CallOptions): Promise<void> {
    return this.#calls.run(options, (calls) => createPartitions(calls, topic, total));
  }

  /**
   * Changes the given configs and leaves all others as they are.
   * @param of A topic name, a group (`{ group: 'emails' }`), one broker (`{ broker: 1 }`), its log levels
   * (`{ brokerLogger: 1 }`), or the cluster-wide defaults (`{ broker: 'all' }`).
   * @param configs The new values by Kafka config name. `null` resets a config to its default.
   */
  alterConfigs(
    of: string | TopicConfigResource | GroupConfigResource | BrokerConfigResource | BrokerLoggerResource,
    configs: Readonly<Record<string, string | number | boolean | null>>,
    options?: CallOptions,
  ): Promise<void> {
    return alterConfigsAndCheckSpare(this.#calls, of, configs, options);
  }

  /** Returns all configs of a topic, group or broker, or a broker's log levels. `{ broker: 'all' }` returns the configs set cluster-wide. */
  describeConfigs(
    of: TopicConfigResource | GroupConfigResource | BrokerConfigResource | BrokerLoggerResource,
    options?: CallbackOptions,
  ): Promise<ConfigDescription[]> {
    return this.#calls.run(options, (calls) => calls.retry(() => describeConfigs(this.#cluster, of)));
  }

  /**
   * Sets client quotas, as in `alterQuotas({ clientId: 'reports' }, { consumer_byte_rate: 1_000_000 })`.
   * `null` removes a quota. The most specific quota applies, and a user quota takes precedence over a client
   * id quota.
   */
  alterQuotas(
    of: QuotaEntity,
    quotas: { readonly [K in keyof ClientQuotas]: number | null },
    options?: CallOptions,
  ): Promise<void> {
    return this.#call(options, (ops, calls) => ops.alterQuotas(calls, of, quotas));
  }

  /** Lists all configured client quotas. */
  describeQuotas(options?: CallOptions): Promise<QuotaDescription[]> {
    return this.#retry(options, (ops) => ops.describeQuotas(this.#cluster));
  }

  /** Returns the cluster id, the brokers and the active controller. */
  describeCluster(options: DescribeClusterOptions = {}): Promise<ClusterDescription> {
    return describeCluster(this.#calls, options);
  }

  /**
   * @internal Counts each broker's replicas in metadata that the quorum has confirmed. The result is empty if the
   * responding node is older than protocol version 25.
   */
  countReplicas(): Promise<ReadonlyMap<number, ReplicaCount>> {
    return this.#calls.retry(async () => (await this.#operations()).countReplicas(this.#cluster));
  }

  /**
   * Reports the health of the brokers, the metadata quorum and every partition. Details are null if a broker does
   * not respond within 2 seconds, or if the caller is not authorized to describe them.
   */
  describeHealth(options?: CallOptions): Promise<ClusterHealth> {
    return this.#compose(options, (ops, admin) => ops.describeHealth(admin));
  }

  /** Returns the leader, voters and observers of the metadata quorum, and the cluster's feature level. */
  describeQuorum(options?: CallOptions): Promise<QuorumDescription> {
    return this.#call(options, (ops, calls) => ops.describeQuorum(calls));
  }

  /**
   * Promotes an observer to a voter of the metadata quorum, and waits until it has replicated the metadata
   * log.
   * @throws KafkaError `VOTER_NOT_FOUND` if the node is not an observer, `DUPLICATE_VOTER` if it is already a
   * voter
   */
  addVoter(voter: VoterKey, options?: CallbackOptions): Promise<void> {
    return this.#call(options, (ops, calls) =>
      calls.request((limits) => ops.addVoter(this.#cluster, voter, limits)),
    );
  }

  /**
   * Removes a voter from the metadata quorum.
   * @throws KafkaError `VOTER_NOT_FOUND` if the node is not a voter, `INVALID_REQUEST` if it is the only
   * voter
   */
  removeVoter(voter: VoterKey, options?: CallbackOptions): Promise<void> {
    return this.#call(options, (ops, calls) =>
      calls.request((limits) => ops.removeVoter(this.#cluster, voter, limits)),
    );
  }

  /**
   * Removes a retired broker from the cluster, so that it is no longer reported as down or holds back upgrades.
   * Its data directory cannot join again until an operator runs `odradek cluster add`.
   * @throws KafkaError `INVALID_REQUEST` if it is running, is a voter or has replicas, `BROKER_ID_NOT_REGISTERED`
   */
  unregisterBroker(brokerId: number, options?: CallbackOptions): Promise<void> {
    return this.#call(options, (ops, calls) =>
      calls.request((limits) => ops.unregisterBroker(this.#cluster, brokerId, limits)),
    );
  }

  /** @internal Lets an unregistered broker join again, for `odradek cluster add`. Resolves to false if it was not removed. */
  admitBroker(brokerId: number, options?: CallOptions): Promise<boolean> {
    return this.#call(options, (ops, calls) =>
      calls.request((limits) => ops.admitBroker(this.#cluster, brokerId, limits)),
    );
  }

  /** Lists all groups, sorted by name. */
  listGroups(options?: CallOptions): Promise<GroupListing[]> {
    return this.#retry(options, (ops) => ops.listGroups(this.#cluster));
  }

  /**
   * Returns the state, members and partition assignments of each group.
   * @throws KafkaError `GROUP_ID_NOT_FOUND` if a group does not exist
   */
  async describeGroups(
    groupIds: readonly string[],
    options: DescribeOptions = {},
  ): Promise<GroupDescription[]> {
    const wanted = listOf(groupIds, 'groupId');
    return this.#run(options, (admin) =>
      Promise.all(wanted.map((groupId) => admin.#describeGroup(groupId, options))),
    );
  }

  async #describeGroup(groupId: string, options: DescribeOptions): Promise<GroupDescription> {
    const { describeGroup } = await this.#operations();
    try {
      return await this.#calls.retry(() => describeGroup(this.#cluster, groupId, options));
    } catch (error) {
      // ConsumerGroupDescribe reports a group of another type as not found.
      if (!(error instanceof KafkaError) || error.code !== 'GROUP_ID_NOT_FOUND') throw error;
      return (await (await this.#features?.groups())?.find(groupId, options)) ?? Promise.reject(error);
    }
  }

  /**
   * Describes a group with its consumer lag per partition. The lag of an offline partition is null.
   * @throws KafkaError `GROUP_ID_NOT_FOUND` if the group does not exist
   */
  describeGroupLag(groupId: string, options: DescribeOptions = {}): Promise<GroupLag> {
    return this.#compose(options, async (ops, admin) =>
      ops.describeGroupLag(
        admin,
        admin.#calls,
        await admin.#describeGroup(groupId, options),
        await admin.#features?.groups(),
      ),
    );
  }

  /**
   * Removes a group's `missedDeletions`, so that its sink continues. Call it once the consumers have dropped the deleted
   * keys. Requires feature level 26.
   * @throws KafkaError `GROUP_ID_NOT_FOUND` if the group does not exist
   */
  clearMissedDeletions(groupId: string, options?: CallOptions): Promise<void> {
    return this.#call(options, (ops, calls) => ops.clearMissedDeletions(calls, groupId));
  }

  /** Deletes groups and their committed offsets. A group with members fails with `NON_EMPTY_GROUP`. */
  async deleteGroups(groupIds: readonly string[], options?: CallbackOptions): Promise<void> {
    const wanted = listOf(groupIds, 'groupId');
    return this.#call(options, async (ops, calls) => {
      for (const groupId of wanted)
        await calls.change('GROUP_ID_NOT_FOUND', (attempt) =>
          ops.deleteGroup(this.#cluster, groupId, attempt),
        );
    });
  }

  /** Looks up the offset that `spec` selects in each partition. The results are in the order of `partitions`. */
  listOffsets(
    partitions: readonly TopicPartition[],
    spec: OffsetSpec,
    options: ListOffsetsOptions = {},
  ): Promise<ListedOffset[]> {
    return listOffsets(this.#calls, partitions, spec, options);
  }

  /**
   * Permanently deletes the records before the given offset in each partition, and returns the new log start
   * offsets.
   * @throws KafkaError `OFFSET_OUT_OF_RANGE` for an offset beyond the end, `POLICY_VIOLATION` for a compacted
   * topic
   */
  async deleteRecords(
    before: readonly PartitionOffset[],
    options?: CallbackOptions,
  ): Promise<PartitionOffset[]> {
    const wanted = deletionOffsetsOf(before);
    return this.#call(options, (ops, calls) => ops.deleteRecordsBefore(calls, wanted));
  }

  /** Returns a group's committed offsets, sorted by topic and partition. */
  fetchOffsets(groupId: string, options?: CallbackOptions): Promise<CommittedOffset[]> {
    return this.#retry(options, (ops) =>
      this.#cluster.acrossSwitch(() => ops.committedOffsets(this.#cluster, groupId)),
    );
  }

  /** Sets a group's committed offsets. A group with members fails with `NON_EMPTY_GROUP`. */
  async alterOffsets(
    groupId: string,
    offsets: readonly PartitionOffset[],
    options?: CallOptions,
  ): Promise<void> {
    const wanted = offsets.map(({ topic, partition, offset, leaderEpoch = -1, metadata = null }) => ({
      topic,
      partition,
      offset,
      leaderEpoch,
      metadata,
    }));
    return this.#call(options, (ops, calls) =>
      calls.request(({ deadlineMs, signal }) => {
        const alter = () => ops.alterGroupOffsets(this.#cluster, groupId, wanted, deadlineMs, signal);
        return abortable(this.#cluster.acrossSwitch(alter), signal);
      }),
    );
  }

  /**
   * Returns the changes that `resetOffsets` would make, without committing them. The group may have members.
   * @param partitions Defaults to the partitions in `target.offsets`, or else to all with a committed offset.
   */
  async planOffsetReset(
    groupId: string,
    target: OffsetResetTarget,
    partitions?: readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<OffsetChange[]> {
    const selected = partitions && listOf(partitions, '{ topic, partition }');
    return this.#compose(options, async (ops, admin) =>
      ops.planOffsetReset(admin, groupId, target, selected, await admin.#features?.groups()),
    );
  }

  /**
   * Resets a group's committed offsets or a share group's start offsets, and returns the old and new offsets.
   * @param partitions Defaults to the partitions in `target.offsets`, or else to all with a committed offset.
   * @throws KafkaError `NON_EMPTY_GROUP` if the group has members
   */
  resetOffsets(
    groupId: string,
    target: OffsetResetTarget,
    partitions?: readonly TopicPartition[],
    options?: CallOptions,
  ): Promise<OffsetChange[]> {
    return this.#compose(options, async (ops, admin) =>
      ops.resetOffsets(admin, groupId, target, partitions, await admin.#features?.groups()),
    );
  }

  /** Lists transactional ids with the state of their latest transaction. */
  async listTransactions(options: ListTransactionsOptions = {}): Promise<TransactionListing[]> {
    const { open = false } = options;
    return this.#retry(options, (ops) => ops.listTransactions(this.#cluster, open));
  }

  /**
   * Returns the producer and latest transaction of an id. An unknown id fails with
   * `TRANSACTIONAL_ID_NOT_FOUND`.
   */
  describeTransaction(transactionalId: string, options?: CallbackOptions): Promise<TransactionDescription> {
    return this.#retry(options, (ops) => ops.describeTransaction(this.#cluster, transactionalId));
  }

  /** Aborts the open transaction of a transactional id, if there is one, and fences its producer. */
  abortTransaction(transactionalId: string, options?: CallbackOptions): Promise<void> {
    return this.#retry(options, (ops, attempt) =>
      ops.abortTransaction(this.#cluster, transactionalId, attempt),
    );
  }

  /**
   * Returns a broker's disk usage, and the size and offset range of each replica on it.
   * @param of The partitions to include. Defaults to all.
   */
  describeLogDirs(
    broker: number,
    of: readonly TopicPartition[] | null = null,
    options?: CallOptions,
  ): Promise<LogDirDescription[]> {
    return this.#retry(options, (ops) => ops.describeLogDirs(this.#cluster, broker, of));
  }

  /**
   * Runs a preferred or unclean leader election, and returns the result for each partition. An unclean
   * election with an unknown outcome is not retried, so check the current leader before you call this again.
   * @param partitions The partitions to elect leaders for. Defaults to all.
   */
  async electLeaders(
    partitions: readonly TopicPartition[] | null = null,
    options: ElectLeadersOptions = {},
  ): Promise<ElectionResult[]> {
    const { unclean = false } = options;
    return this.#call(options, (ops, calls) => ops.electLeaders(calls, partitions, unclean));
  }

  /**
   * Starts or cancels partition reassignments, replacing any in progress for the same partitions. It does not
   * wait for completion: a partition stays available and switches over once its new replicas are in sync.
   * Check the `error` of each result.
   */
  alterPartitionReassignments(
    reassignments: readonly NewReassignment[],
    options?: CallbackOptions,
  ): Promise<ReassignmentResult[]> {
    const wanted = listOf(reassignments, '{ topic, partition, replicas }');
    return this.#call(options, (ops, calls) => ops.alterReassignments(calls, wanted));
  }

  /**
   * Plans reassignments that spread bytes, replicas, preferred leaders and queue owners evenly over racks and brokers.
   * Fenced and cordoned brokers get no new replicas, no disk is filled beyond 85%, and no replication factor changes.
   * Nothing moves until you pass the plan to `alterPartitionReassignments`.
   */
  planRebalance(options?: CallOptions): Promise<PlannedReassignment[]> {
    return this.#compose(options, (ops, admin) => ops.planRebalance(admin));
  }

  /**
   * Plans reassignments that move every replica off a broker. Nothing moves until you pass the plan to
   * `alterPartitionReassignments`. To keep new replicas off the broker, first set its `cordoned.log.dirs` to `*`.
   * The plan includes the moves off the broker that are still in progress. It lacks the topics that the caller may not
   * describe, so check the broker's `replicaCount` in `describeHealth` before you stop it.
   * @throws KafkaError `TOPIC_AUTHORIZATION_FAILED` if only replicas of such topics are left
   * @throws KafkaError `INVALID_REPLICATION_FACTOR` if too few brokers would remain for a partition
   * @throws KafkaError `INVALID_REPLICA_ASSIGNMENT` if the replicas do not fit on the other brokers' disks
   * @throws ClientError `INVALID_CONFIG` if the broker does not exist
   */
  planDrain(broker: number, options?: CallbackOptions): Promise<PlannedReassignment[]> {
    return this.#compose(options, (ops, admin) => ops.planDrain(admin, broker));
  }

  /**
   * Shows what `startOperation` would do now, for the topics that the caller may describe.
   * @throws KafkaError if the cluster cannot reach the goal
   */
  planOperation(goal: ClusterOperationGoal, options?: CallOptions): Promise<ClusterOperationPlan> {
    return this.#compose(options, (ops, admin) => ops.planOperation(admin, this.#cluster, goal));
  }

  /**
   * Makes the cluster scale, rebalance, or remove or drain nodes, and returns at once. If the same goal is running
   * already, the call only changes its throttle and disk limit. Requires feature level 26.
   * @throws KafkaError `OPERATION_IN_PROGRESS` if another operation must finish first
   */
  startOperation(goal: ClusterOperationGoal, options?: CallOptions): Promise<ClusterOperation> {
    return this.#call(options, (ops, calls) => ops.startOperation(calls, goal));
  }

  /** Describes the running operation, or else the last one. Resolves to undefined if the cluster remembers none. */
  describeOperation(options?: CallOptions): Promise<ClusterOperation | undefined> {
    return this.#call(options, (ops, calls) => ops.describeOperation(calls));
  }

  /**
   * Makes the cluster withdraw the unfinished moves of an operation, and returns at once. Resolves to false if the
   * operation with this `id` is done or has a successor.
   */
  cancelOperation(id: number, options?: CallOptions): Promise<boolean> {
    return this.#call(options, (ops, calls) => ops.cancelOperation(calls, id));
  }

  /** Lists the partition reassignments in progress. */
  listPartitionReassignments(options?: CallOptions): Promise<OngoingReassignment[]> {
    return this.#call(options, (ops, calls) => ops.listReassignments(calls));
  }

  /** Lists the ACL entries that match all given fields. By default, lists all entries. */
  listAcls(wanted: Partial<AclEntry> = {}, options?: CallbackOptions): Promise<AclEntry[]> {
    return this.#calls.run(options, (calls) =>
      calls.retry(async () => (await security()).listAcls(this.#cluster, wanted)),
    );
  }

  /** Creates ACL entries. Creating an entry that already exists has no effect. */
  createAcls(entries: readonly NewAclEntry[], options?: CallbackOptions): Promise<void> {
    const wanted = listOf(entries, '{ permission, principal, operation, resource, name }');
    return this.#calls.run(options, (calls) =>
      calls.retry(async (attempt) => (await security()).createAcls(this.#cluster, wanted, attempt)),
    );
  }

  /** Deletes the ACL entries that match all given fields, and returns them. `{}` matches every entry. */
  deleteAcls(wanted: Partial<AclEntry>, options?: CallbackOptions): Promise<AclEntry[]> {
    return this.#calls.run(options, (calls) =>
      calls.retry(async (attempt) => (await security()).deleteAcls(this.#cluster, wanted, attempt)),
    );
  }

  /** Lists the users that have SCRAM credentials. */
  listUsers(options?: CallOptions): Promise<UserListing[]> {
    return this.#calls.run(options, (calls) =>
      calls.retry(async () => (await security()).listUsers(this.#cluster)),
    );
  }

  /** Creates a SCRAM-SHA-256 user or changes its password. Only a salted hash of the password is sent. */
  setPassword(user: string, password: string, options?: CallOptions): Promise<void> {
    return this.#calls.run(options, (calls) =>
      calls.retry(async (attempt) => (await security()).setPassword(this.#cluster, user, password, attempt)),
    );
  }

  /** Gives a user a second password. Both are valid until `revokePassword`. Requires feature level 24. */
  addPassword(user: string, password: string, options?: CallOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => (await sessions()).addPassword(calls, user, password));
  }

  /** Revokes one of a user's two passwords, and ends the sessions that authenticated with it. */
  revokePassword(user: string, which: 'old' | 'new', options?: CallOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => (await sessions()).revokePassword(calls, user, which));
  }

  /** Lists the authenticated connections and open HTTP requests on all nodes. Requires feature level 24. */
  listSessions(
    wanted: { readonly principal?: string | undefined } = {},
    options?: CallbackOptions,
  ): Promise<SessionList> {
    return this.#calls.run(options, async (calls) =>
      (await sessions()).listSessions(calls, wanted.principal),
    );
  }

  /**
   * Ends the sessions of a principal, such as `User@staff:alice`, and revokes the tokens that it was issued so far. A
   * password, a certificate or a new token can authenticate again. Requires feature level 24.
   */
  endSessions(principal: string, options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => (await sessions()).endSessions(calls, principal));
  }

  /** Deletes a user's credentials. Its sessions end. Nodes with the edition usually delete its grants and quotas too. */
  deleteUser(user: string, options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, (calls) =>
      calls.change('RESOURCE_NOT_FOUND', async (attempt) =>
        (await security()).deleteUser(this.#cluster, user, attempt),
      ),
    );
  }
}
