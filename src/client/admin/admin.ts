/** The exported admin client: `CoreAdmin` with the calls for queues, share groups, streams, mirrors and backups. */

import { listOf } from '../../core/client/admin/arguments.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { CoreAdmin } from '../../core/client/admin/core-admin.ts';
import type {
  BackupStatus,
  MirrorStatus,
  ShareGroupOffset,
  StreamsGroupDescription,
  StreamsReset,
} from '../../core/client/admin/operation-types.ts';
import type { AdminOptions, DescribeOptions } from '../../core/client/admin/types.ts';
import type { Cluster } from '../../core/client/cluster/cluster.ts';
import type { PartitionOffset } from '../../core/client/consumer/options.ts';
import type { CallbackOptions, CallOptions } from '../../core/client/waiting.ts';
import type { DrainedJobs, DrainOptions, FoundJob } from '../../queues/client/admin/job-control-types.ts';
import type { JobPage, ListJobsOptions } from '../../queues/client/admin/job-types.ts';
import type { ListQueueKeysOptions, QueueKeys } from '../../queues/client/admin/keys.ts';
import type {
  DeadLetterPage,
  DeadLetterSelection,
  ListDeadLettersOptions,
  QueueDescription,
  RemoveDeadLettersOptions,
  RemovedDeadLetters,
} from '../../queues/client/admin/types.ts';

const operations = () => import('./operations.ts');
const queues = () => import('../../queues/client/admin/queues.ts');

/**
 * Manages topics, configs, groups, queues, partition placement, transactions, quotas, ACLs and users. Create one with
 * `client.admin()`. It holds no resources and does not need to be closed.
 *
 * Transient failures are retried for `timeoutMs`, after which the last error is thrown. A request that the
 * broker rejects fails with a `KafkaError`. The `timeoutMs` of a method limits the whole call instead.
 */
export class Admin extends CoreAdmin {
  readonly #cluster: Cluster;
  readonly #calls: AdminCalls;

  /** @internal */
  constructor(cluster: Cluster, options: AdminOptions = {}, isStrict = options.timeoutMs !== undefined) {
    super(cluster, options, isStrict, {
      create: (other, isOtherStrict) => new Admin(cluster, other, isOtherStrict),
      operations,
      groups: async () => (await operations()).groupsOfAllTypes(this, this.#calls),
    });
    this.#cluster = cluster;
    this.#calls = new AdminCalls(cluster, options, isStrict);
  }

  /**
   * Returns a copy of this admin client with different options, as in `admin.with({ signal
   * }).createTopic(...)`. Aborting the signal fails pending calls with `ABORTED`, but a change that was
   * already sent may still take effect.
   */
  override with(options: AdminOptions): Admin {
    return super.with(options) as Admin;
  }

  /** Bounds a call that consists of other calls of this class. */
  #run<T>(options: CallOptions | undefined, work: (admin: Admin) => Promise<T>): Promise<T> {
    return this.#calls.run(options, (calls) =>
      work(calls === this.#calls ? this : new Admin(this.#cluster, calls, calls.isStrict)),
    );
  }

  /** Returns the running backups and the last complete one. Requires feature level 13. */
  describeBackups(options?: CallOptions): Promise<BackupStatus> {
    return this.#calls.run(options, async (calls) => (await operations()).describeBackups(calls));
  }

  /** Returns the mirrors that copy topics into this cluster, with their lag. Requires feature level 16. */
  describeMirrors(options?: CallOptions): Promise<MirrorStatus[]> {
    return this.#calls.run(options, async (calls) => (await operations()).describeMirrors(calls));
  }

  /** Returns whether a share group with this id exists. */
  isShareGroup(groupId: string, options?: CallbackOptions): Promise<boolean> {
    return this.#calls.run(
      options,
      async (calls) => (await (await operations()).findShareGroup(calls, groupId)) !== undefined,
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
      (await import('../../queues/client/admin/keys.ts')).listQueueKeys(calls, queue, options),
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
}
