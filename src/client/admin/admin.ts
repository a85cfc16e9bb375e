/** The admin client. `calls.ts` handles retries, and the other files build requests and convert responses. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { DescribeCluster } from '../../protocol/messages/describe-cluster.ts';
import type {
  ClusterOperation,
  ClusterOperationGoal,
  ClusterOperationPlan,
} from '../../protocol/scaling/types.ts';
import type { Cluster } from '../cluster/cluster.ts';
import type { Attempt } from '../cluster/rpc.ts';
import {
  EARLIEST_TIMESTAMP,
  LATEST_TIMESTAMP,
  listOffset,
  MAX_TIMESTAMP,
} from '../consumer/offset-resolver.ts';
import { ISOLATION, type PartitionOffset, type TopicPartition } from '../consumer/options.ts';
import { ClientError } from '../errors.ts';
import { abortable, type CallbackOptions, type CallOptions } from '../waiting.ts';
import { AdminCalls, BEST_EFFORT_TIMEOUT_MS } from './calls.ts';
import { alterConfigs, describeConfigs } from './configs.ts';
import { alterGroupOffsets, committedOffsets, deleteGroup, describeGroup, listGroups } from './groups.ts';
import type {
  BackupStatus,
  ClusterHealth,
  GroupLag,
  MirrorStatus,
  OffsetChange,
  OffsetResetTarget,
  PlannedReassignment,
  ShareGroupOffset,
  StreamsGroupDescription,
  StreamsReset,
} from './operation-types.ts';
import type { DrainedJobs, DrainOptions, FoundJob } from './queues/job-control-types.ts';
import type { JobPage, ListJobsOptions } from './queues/job-types.ts';
import type { ListQueueKeysOptions, QueueKeys } from './queues/keys.ts';
import type {
  DeadLetterPage,
  DeadLetterSelection,
  ListDeadLettersOptions,
  QueueDescription,
  RemoveDeadLettersOptions,
  RemovedDeadLetters,
} from './queues/types.ts';
import type { ReplicaCount } from './requests.ts';
import { clusterDescription } from './responses.ts';
import { check } from './retry.ts';
import { checkSpare, MIN_ISR } from './spare-replica.ts';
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

const TIMESTAMP_OF = {
  earliest: EARLIEST_TIMESTAMP,
  latest: LATEST_TIMESTAMP,
  maxTimestamp: MAX_TIMESTAMP,
  earliestLocal: -4,
  latestTiered: -5,
  earliestPendingUpload: -6,
};
const operations = () => import('./operations.ts');
const queues = () => import('./queues/queues.ts');
const sessions = () => import('./sessions.ts');
const security = () => import('../security.ts');

/**
 * Manages topics, configs, groups, queues, partition placement, transactions, quotas, ACLs and users. Create one with
 * `client.admin()`. It holds no resources and does not need to be closed.
 *
 * Transient failures are retried for `timeoutMs`, after which the last error is thrown. A request that the
 * broker rejects fails with a `KafkaError`. The `timeoutMs` of a method limits the whole call instead.
 */
export class Admin {
  readonly #cluster: Cluster;
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(cluster: Cluster, options: AdminOptions = {}, isStrict = options.timeoutMs !== undefined) {
    this.#cluster = cluster;
    this.#calls = new AdminCalls(cluster, options, isStrict);
  }

  /**
   * Returns a copy of this admin client with different options, as in `admin.with({ signal
   * }).createTopic(...)`. Aborting the signal fails pending calls with `ABORTED`, but a change that was
   * already sent may still take effect.
   */
  with(options: AdminOptions): Admin {
    const { timeoutMs, signal, isStrict } = this.#calls;
    return new Admin(
      this.#cluster,
      { timeoutMs, signal, ...options },
      isStrict || options?.timeoutMs !== undefined,
    );
  }

  /** Bounds a call that consists of other calls of this class. */
  #run<T>(options: CallOptions | undefined, work: (admin: Admin) => Promise<T>): Promise<T> {
    return this.#calls.run(options, (calls) =>
      work(calls === this.#calls ? this : new Admin(this.#cluster, calls, calls.isStrict)),
    );
  }

  /** @internal Runs an optional call with a short timeout. Returns undefined if it fails or times out. */
  bestEffort<T>(call: (admin: Admin) => Promise<T>): Promise<T | undefined> {
    return this.#calls.bestEffort(call(this.with({ timeoutMs: BEST_EFFORT_TIMEOUT_MS })));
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
  async alterConfigs(
    of: string | TopicConfigResource | GroupConfigResource | BrokerConfigResource | BrokerLoggerResource,
    configs: Readonly<Record<string, string | number | boolean | null>>,
    options?: CallOptions,
  ): Promise<void> {
    const { clock } = this.#cluster.runtime;
    const endMs = clock.monotonicMs() + (options?.timeoutMs ?? this.#calls.timeoutMs);
    await this.#calls.run(options, async (calls) => {
      await calls.change(undefined, (attempt) => alterConfigs(this.#cluster, of, configs, attempt));
    });
    const { topic, broker } = Object(typeof of === 'string' ? { topic: of } : of);
    // After a reset, any value may apply.
    const minIsr = configs[MIN_ISR] === null ? Number.POSITIVE_INFINITY : Number(configs[MIN_ISR]);
    if (!(minIsr > 1) || (topic === undefined && broker !== 'all')) return;
    // The change has succeeded, so the check must not fail the call, or make it late.
    const timeoutMs = Math.floor(Math.min(BEST_EFFORT_TIMEOUT_MS, endMs - clock.monotonicMs()));
    await this.#calls
      .run({ timeoutMs, signal: options?.signal }, (calls) => checkSpare(calls, topic, minIsr))
      .catch(() => {});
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
    return this.#calls.run(options, async (calls) => {
      const { alterQuotas } = await operations();
      await calls.change(undefined, (attempt) => alterQuotas(this.#cluster, of, quotas, attempt));
    });
  }

  /** Lists all configured client quotas. */
  describeQuotas(options?: CallOptions): Promise<QuotaDescription[]> {
    return this.#calls.run(options, async (calls) => {
      const { describeQuotas } = await operations();
      return calls.retry(() => describeQuotas(this.#cluster));
    });
  }

  /** Returns the cluster id, the brokers and the active controller. */
  async describeCluster(options: DescribeClusterOptions = {}): Promise<ClusterDescription> {
    const { includeFenced = true, includeAuthorizedOperations = false } = options;
    const request = {
      includeFencedBrokers: includeFenced,
      ...(includeAuthorizedOperations && { includeClusterAuthorizedOperations: true }),
    };
    return this.#calls.run(options, (calls) =>
      calls.retry(async () => {
        const response = await this.#cluster.sendHedged(DescribeCluster, request);
        check(response);
        return clusterDescription(response);
      }),
    );
  }

  /**
   * @internal Counts each broker's replicas in metadata that the quorum has confirmed. The result is empty if the
   * responding node is older than protocol version 25.
   */
  countReplicas(): Promise<ReadonlyMap<number, ReplicaCount>> {
    return this.#calls.retry(async () => (await operations()).countReplicas(this.#cluster));
  }

  /**
   * Reports the health of the brokers, the metadata quorum and every partition. Details are null if a broker does
   * not respond within 2 seconds, or if the caller is not authorized to describe them.
   */
  describeHealth(options?: CallOptions): Promise<ClusterHealth> {
    return this.#run(options, async (admin) => (await operations()).describeHealth(admin));
  }

  /** Returns the running backups and the last complete one. Requires feature level 13. */
  describeBackups(options?: CallOptions): Promise<BackupStatus> {
    return this.#calls.run(options, async (calls) => (await operations()).describeBackups(calls));
  }

  /** Returns the mirrors that copy topics into this cluster, with their lag. Requires feature level 16. */
  describeMirrors(options?: CallOptions): Promise<MirrorStatus[]> {
    return this.#calls.run(options, async (calls) => (await operations()).describeMirrors(calls));
  }

  /** Returns the leader, voters and observers of the metadata quorum, and the cluster's feature level. */
  describeQuorum(options?: CallOptions): Promise<QuorumDescription> {
    return this.#calls.run(options, async (calls) => (await operations()).describeQuorum(calls));
  }

  /**
   * Promotes an observer to a voter of the metadata quorum, and waits until it has replicated the metadata
   * log.
   * @throws KafkaError `VOTER_NOT_FOUND` if the node is not an observer, `DUPLICATE_VOTER` if it is already a
   * voter
   */
  addVoter(voter: VoterKey, options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      const { addVoter } = await operations();
      return calls.request((limits) => addVoter(this.#cluster, voter, limits));
    });
  }

  /**
   * Removes a voter from the metadata quorum.
   * @throws KafkaError `VOTER_NOT_FOUND` if the node is not a voter, `INVALID_REQUEST` if it is the only
   * voter
   */
  removeVoter(voter: VoterKey, options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      const { removeVoter } = await operations();
      return calls.request((limits) => removeVoter(this.#cluster, voter, limits));
    });
  }

  /**
   * Removes a retired broker from the cluster, so that it is no longer reported as down or holds back upgrades.
   * Its data directory cannot join again until an operator runs `odradek cluster add`.
   * @throws KafkaError `INVALID_REQUEST` if it is running, is a voter or has replicas, `BROKER_ID_NOT_REGISTERED`
   */
  unregisterBroker(brokerId: number, options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      const { unregisterBroker } = await operations();
      return calls.request((limits) => unregisterBroker(this.#cluster, brokerId, limits));
    });
  }

  /** @internal Lets an unregistered broker join again, for `odradek cluster add`. Resolves to false if it was not removed. */
  admitBroker(brokerId: number, options?: CallOptions): Promise<boolean> {
    return this.#calls.run(options, async (calls) => {
      const { admitBroker } = await operations();
      return calls.request((limits) => admitBroker(this.#cluster, brokerId, limits));
    });
  }

  /** Lists all groups, sorted by name. */
  listGroups(options?: CallOptions): Promise<GroupListing[]> {
    return this.#calls.run(options, (calls) => calls.retry(() => listGroups(this.#cluster)));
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
    try {
      return await this.#calls.retry(() => describeGroup(this.#cluster, groupId, options));
    } catch (error) {
      // ConsumerGroupDescribe reports a share group as not found.
      if (!(error instanceof KafkaError) || error.code !== 'GROUP_ID_NOT_FOUND') throw error;
      return (
        (await (await operations()).findShareGroup(this.#calls, groupId, options)) ?? Promise.reject(error)
      );
    }
  }

  /** Returns whether a share group with this id exists. */
  isShareGroup(groupId: string, options?: CallbackOptions): Promise<boolean> {
    return this.#calls.run(
      options,
      async (calls) => (await (await operations()).findShareGroup(calls, groupId)) !== undefined,
    );
  }

  /**
   * Describes a group with its consumer lag per partition. The lag of an offline partition is null.
   * @throws KafkaError `GROUP_ID_NOT_FOUND` if the group does not exist
   */
  describeGroupLag(groupId: string, options: DescribeOptions = {}): Promise<GroupLag> {
    return this.#run(options, async (admin) => {
      const { groupLag, missedDeletionsOf } = await operations();
      const group = await admin.#describeGroup(groupId, options);
      const [lag, missedDeletions] = await Promise.all([
        groupLag(admin, group),
        admin.#calls.retry((attempt) => missedDeletionsOf(this.#cluster, groupId, attempt)),
      ]);
      return { ...group, ...lag, ...(missedDeletions.length > 0 && { missedDeletions }) };
    });
  }

  /**
   * Removes a group's `missedDeletions`, so that its sink continues. Call it once the consumers have dropped the deleted
   * keys. Requires feature level 26.
   * @throws KafkaError `GROUP_ID_NOT_FOUND` if the group does not exist
   */
  clearMissedDeletions(groupId: string, options?: CallOptions): Promise<void> {
    return this.#calls.run(options, async (calls) =>
      (await operations()).clearMissedDeletions(calls, groupId),
    );
  }

  /**
   * Describes a stream processing application: its topology, instances, tasks and lag. Requires feature level 13.
   * @throws KafkaError `GROUP_ID_NOT_FOUND` if there is no streams group with this id
   */
  describeStreamsGroup(groupId: string, options: DescribeOptions = {}): Promise<StreamsGroupDescription> {
    return this.#run(options, async (admin) =>
      (await operations()).describeStreamsGroup(admin.#calls, await admin.describeGroupLag(groupId, options)),
    );
  }

  /**
   * Deletes the internal topics and the group of a stream processing application, so that it starts over.
   * With `dryRun`, it only returns the topics. Requires feature level 13.
   * @throws KafkaError `NON_EMPTY_GROUP` if an instance is running, or `GROUP_ID_NOT_FOUND`. If the caller may not
   * delete the group or one of the topics, it fails with an authorization error before it deletes anything.
   */
  resetStreamsGroup(
    groupId: string,
    options: { readonly dryRun?: boolean } & CallOptions = {},
  ): Promise<StreamsReset> {
    return this.#run(options, async (admin) =>
      (await operations()).resetStreamsGroup(admin, admin.#calls, groupId, options),
    );
  }

  /** Deletes groups and their committed offsets. A group with members fails with `NON_EMPTY_GROUP`. */
  deleteGroups(groupIds: readonly string[], options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      for (const groupId of listOf(groupIds, 'groupId'))
        await calls.change('GROUP_ID_NOT_FOUND', (attempt) => deleteGroup(this.#cluster, groupId, attempt));
    });
  }

  /** Looks up the offset that `spec` selects in each partition. The results are in the order of `partitions`. */
  async listOffsets(
    partitions: readonly TopicPartition[],
    spec: OffsetSpec,
    options: ListOffsetsOptions = {},
  ): Promise<ListedOffset[]> {
    const { isolationLevel = 'read_uncommitted' } = options;
    const timestamp = typeof spec === 'string' ? TIMESTAMP_OF[spec] : spec.timestamp;
    return this.#calls.run(options, (calls) =>
      calls.sendToLeaders(partitions, async ({ topic, partition }, metadata) => {
        const listed = await listOffset(this.#cluster, topic, metadata, timestamp, ISOLATION[isolationLevel]);
        return { topic, partition, ...listed };
      }),
    );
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
    const wanted = listOf(before, '{ topic, partition, offset }');
    // Reject negative offsets. `listOffsets` returns -1 for "not found", but DeleteRecords treats -1 as the
    // end of the log, so passing that result here would delete every record.
    const wrong = wanted.find(({ offset }) => !Number.isSafeInteger(offset) || offset < 0);
    if (wrong) {
      const message = `deleteRecords: the offset must be a non-negative integer, not ${wrong.offset}`;
      throw new ClientError('INVALID_CONFIG', message);
    }
    return this.#calls.run(options, async (calls) => {
      const { deleteRecords } = await operations();
      return calls.sendToLeaders(wanted, async (requested, metadata, attempt) => {
        const offset = await deleteRecords(this.#cluster, requested, metadata, attempt);
        return { topic: requested.topic, partition: requested.partition, offset };
      });
    });
  }

  /** Returns a group's committed offsets, sorted by topic and partition. */
  fetchOffsets(groupId: string, options?: CallbackOptions): Promise<CommittedOffset[]> {
    return this.#calls.run(options, (calls) =>
      calls.retry(() => this.#cluster.acrossSwitch(() => committedOffsets(this.#cluster, groupId))),
    );
  }

  /** Sets a group's committed offsets. A group with members fails with `NON_EMPTY_GROUP`. */
  alterOffsets(groupId: string, offsets: readonly PartitionOffset[], options?: CallOptions): Promise<void> {
    return this.#calls.run(options, (calls) =>
      calls.request(({ deadlineMs, signal }) => {
        const alter = () => alterGroupOffsets(this.#cluster, groupId, offsets, deadlineMs, signal);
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
    return this.#run(options, async (admin) =>
      (await operations()).planOffsetReset(admin, groupId, target, selected),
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
    return this.#run(options, async (admin) => {
      const changes = await admin.planOffsetReset(groupId, target, partitions);
      const offsets = changes.map(({ topic, partition, newOffset }) => ({
        topic,
        partition,
        offset: newOffset,
      }));
      if (offsets.length === 0) return changes;
      if (await admin.isShareGroup(groupId)) await admin.alterShareOffsets(groupId, offsets);
      else {
        const commits = await admin.fetchOffsets(groupId);
        const metadata = (await operations()).metadataOfMovedOffset(commits.map((commit) => commit.metadata));
        await admin.alterOffsets(
          groupId,
          metadata ? offsets.map((each) => ({ ...each, metadata })) : offsets,
        );
      }
      return changes;
    });
  }

  /** Returns a share group's start offsets and lag, sorted by topic and partition. */
  fetchShareOffsets(groupId: string, options?: CallbackOptions): Promise<ShareGroupOffset[]> {
    return this.#calls.run(options, async (calls) => (await operations()).fetchShareOffsets(calls, groupId));
  }

  /**
   * Sets a share group's start offsets. All records from there on are delivered again, even if they were acknowledged.
   * @throws KafkaError `NON_EMPTY_GROUP` if the group has members
   */
  async alterShareOffsets(
    groupId: string,
    offsets: readonly PartitionOffset[],
    options?: CallOptions,
  ): Promise<void> {
    const wanted = listOf(offsets, '{ topic, partition, offset }');
    return this.#calls.run(options, async (calls) =>
      (await operations()).alterShareOffsets(calls, groupId, wanted),
    );
  }

  /**
   * Deletes a share group's start offsets and delivery state in the given topics.
   * @throws KafkaError `NON_EMPTY_GROUP` if the group has members
   */
  deleteShareOffsets(groupId: string, topics: readonly string[], options?: CallOptions): Promise<void> {
    return this.#calls.run(options, async (calls) =>
      (await operations()).deleteShareOffsets(calls, groupId, listOf(topics, 'topic')),
    );
  }

  /** Returns the sorted names of the queues whose topic configs the caller is authorized to describe. */
  listQueues(options?: CallOptions): Promise<string[]> {
    return this.#calls.run(options, async (calls) => (await queues()).listQueues(calls));
  }

  /**
   * Counts a queue's jobs by state. Parts that are unavailable are left out and reported in `problems`.
   * @throws KafkaError `UNKNOWN_TOPIC_OR_PARTITION` if the queue does not exist
   */
  describeQueue(name: string, options?: CallbackOptions): Promise<QueueDescription> {
    return this.#calls.run(options, async (calls) => (await queues()).describeQueue(calls, name));
  }

  /** Describes all queues that `listQueues` returns. */
  describeQueues(options?: CallOptions): Promise<QueueDescription[]> {
    return this.#calls.run(options, async (calls) => (await queues()).describeQueues(calls));
  }

  /**
   * Returns the keys with the most unfinished jobs in a queue. Requires feature level 23, and READ on its topics.
   * @throws KafkaError `INVALID_CONFIG` unless the queue has the option `fairness: 'key'`
   */
  listQueueKeys(queue: string, options: ListQueueKeysOptions = {}): Promise<QueueKeys> {
    return this.#calls.run(options, async (calls) =>
      (await import('./queues/keys.ts')).listQueueKeys(calls, queue, options),
    );
  }

  /**
   * Permanently deletes a queue with its jobs, schedules, dead letters and settings. Returns the deleted topics.
   * @throws KafkaError `NON_EMPTY_GROUP` if the queue has workers, `UNKNOWN_TOPIC_OR_PARTITION` if it does not exist
   */
  deleteQueue(name: string, options?: CallbackOptions): Promise<string[]> {
    return this.#calls.run(options, async (calls) => (await queues()).deleteQueue(calls, name));
  }

  /** Returns one page of a queue's waiting, running and retrying jobs, highest priority first. */
  listJobs(queue: string, options: ListJobsOptions = {}): Promise<JobPage> {
    return this.#calls.run(options, async (calls) => (await queues()).listAllJobs(calls, queue, options));
  }

  /**
   * Finds a job by its id: through its status if it is tracked, and otherwise among the queue's delayed jobs,
   * unfinished jobs (by a scan) and dead letters. Returns undefined for a completed job without a status.
   */
  findJob(queue: string, id: string, options?: CallOptions): Promise<FoundJob | undefined> {
    return this.#calls.run(options, async (calls) => (await queues()).findJob(calls, queue, id));
  }

  /** Cancels an unfinished tracked job, or any other job that is not running. It finds the job as `findJob` does. */
  cancelJob(queue: string, id: string, options?: CallOptions): Promise<boolean> {
    return this.#calls.run(options, async (calls) => (await queues()).cancelJob(calls, queue, id));
  }

  /** Pauses or resumes all workers of a queue. Requires feature level 15. */
  setQueuePaused(queue: string, isPaused: boolean, options?: CallOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      await (await queues()).setQueuePaused(calls, queue, isPaused);
    });
  }

  /** Removes the jobs of a queue that wait for a worker or for a retry. Requires feature level 15. */
  drainQueue(queue: string, options: DrainOptions = {}): Promise<DrainedJobs> {
    return this.#calls.run(options, async (calls) => (await queues()).drainQueue(calls, queue, options));
  }

  /** Returns one page of a queue's dead letters, oldest first. */
  async listDeadLetters(
    queue: string,
    { timeoutMs, signal, ...options }: ListDeadLettersOptions = {},
  ): Promise<DeadLetterPage> {
    return this.#calls.run({ timeoutMs, signal }, async (calls) =>
      (await queues()).listAllDeadLetters(calls, queue, options),
    );
  }

  /**
   * Moves dead letters back into their queue, where they start again with their first attempt. Each one moves exactly
   * once, even if calls overlap or are repeated after a failure. Up to 5,000 dead letters or 16 MiB move atomically.
   */
  redriveDeadLetters(
    queue: string,
    selection: DeadLetterSelection,
    options: RemoveDeadLettersOptions = {},
  ): Promise<RemovedDeadLetters> {
    return this.#calls.run(options, async (calls) =>
      (await queues()).removeAllDeadLetters(calls, queue, 'redrive', selection, options),
    );
  }

  /** Permanently discards dead letters. Their records stay on disk until all older dead letters are removed too. */
  purgeDeadLetters(
    queue: string,
    selection: DeadLetterSelection,
    options: RemoveDeadLettersOptions = {},
  ): Promise<RemovedDeadLetters> {
    return this.#calls.run(options, async (calls) =>
      (await queues()).removeAllDeadLetters(calls, queue, 'purge', selection, options),
    );
  }

  /** Lists transactional ids with the state of their latest transaction. */
  async listTransactions(options: ListTransactionsOptions = {}): Promise<TransactionListing[]> {
    const { open = false } = options;
    return this.#calls.run(options, async (calls) => {
      const { listTransactions } = await operations();
      return calls.retry(() => listTransactions(this.#cluster, open));
    });
  }

  /**
   * Returns the producer and latest transaction of an id. An unknown id fails with
   * `TRANSACTIONAL_ID_NOT_FOUND`.
   */
  describeTransaction(transactionalId: string, options?: CallbackOptions): Promise<TransactionDescription> {
    return this.#calls.run(options, async (calls) => {
      const { describeTransaction } = await operations();
      return calls.retry(() => describeTransaction(this.#cluster, transactionalId));
    });
  }

  /** Aborts the open transaction of a transactional id, if there is one, and fences its producer. */
  abortTransaction(transactionalId: string, options?: CallbackOptions): Promise<void> {
    return this.#calls.run(options, async (calls) => {
      const { abortTransaction } = await operations();
      return calls.retry((attempt) => abortTransaction(this.#cluster, transactionalId, attempt));
    });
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
    return this.#calls.run(options, async (calls) => {
      const { describeLogDirs } = await operations();
      return calls.retry(() => describeLogDirs(this.#cluster, broker, of));
    });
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
    return this.#calls.run(options, async (calls) => {
      const { electLeaders } = await operations();
      const elect = (attempt: Attempt) =>
        electLeaders(this.#cluster, partitions, { unclean, timeoutMs: calls.timeoutMs }, attempt);
      // Do not retry an unclean election that may already have succeeded. If the leader that it elected is
      // briefly down, the retry would elect another replica and lose the records written since the first
      // election.
      return unclean ? calls.changeOnce(elect) : calls.retry(elect);
    });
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
    return this.#calls.run(options, async (calls) => {
      const { alterReassignments } = await operations();
      return calls.retry((attempt) => alterReassignments(this.#cluster, wanted, calls.timeoutMs, attempt));
    });
  }

  /**
   * Plans reassignments that spread bytes, replicas, preferred leaders and queue owners evenly over racks and brokers.
   * Fenced and cordoned brokers get no new replicas, no disk is filled beyond 85%, and no replication factor changes.
   * Nothing moves until you pass the plan to `alterPartitionReassignments`.
   */
  planRebalance(options?: CallOptions): Promise<PlannedReassignment[]> {
    return this.#run(options, async (admin) => (await operations()).planRebalance(admin));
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
    return this.#run(options, async (admin) => (await operations()).planDrain(admin, broker));
  }

  /**
   * Shows what `startOperation` would do now, for the topics that the caller may describe.
   * @throws KafkaError if the cluster cannot reach the goal
   */
  planOperation(goal: ClusterOperationGoal, options?: CallOptions): Promise<ClusterOperationPlan> {
    return this.#run(options, async (admin) =>
      (await operations()).planOperation(admin, this.#cluster, goal),
    );
  }

  /**
   * Makes the cluster scale, rebalance, or remove or drain nodes, and returns at once. If the same goal is running
   * already, the call only changes its throttle and disk limit. Requires feature level 26.
   * @throws KafkaError `OPERATION_IN_PROGRESS` if another operation must finish first
   */
  startOperation(goal: ClusterOperationGoal, options?: CallOptions): Promise<ClusterOperation> {
    return this.#calls.run(options, async (calls) => (await operations()).startOperation(calls, goal));
  }

  /** Describes the running operation, or else the last one. Resolves to undefined if the cluster remembers none. */
  describeOperation(options?: CallOptions): Promise<ClusterOperation | undefined> {
    return this.#calls.run(options, async (calls) => (await operations()).describeOperation(calls));
  }

  /**
   * Makes the cluster withdraw the unfinished moves of an operation, and returns at once. Resolves to false if the
   * operation with this `id` is done or has a successor.
   */
  cancelOperation(id: number, options?: CallOptions): Promise<boolean> {
    return this.#calls.run(options, async (calls) => (await operations()).cancelOperation(calls, id));
  }

  /** Lists the partition reassignments in progress. */
  listPartitionReassignments(options?: CallOptions): Promise<OngoingReassignment[]> {
    return this.#calls.run(options, async (calls) => {
      const { listReassignments } = await operations();
      return calls.retry((attempt) => listReassignments(this.#cluster, calls.timeoutMs, attempt));
    });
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

/** Rejects anything but an array. Iterating over a string would treat each character as a name. */
function listOf<T>(given: readonly T[], one: string): readonly T[] {
  if (Array.isArray(given)) return given;
  throw new ClientError('INVALID_CONFIG', `admin: expected an array, [${one}], not ${typeof given}`);
}
