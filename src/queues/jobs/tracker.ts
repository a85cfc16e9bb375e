/**
 * The jobs layer tracks the jobs of queues by id: their state, their results, and the flows that they belong to.
 * Start reading here.
 *
 * Every replica of a status topic keeps its jobs on disk (`store/`). On the leader, `queue-owner.ts` runs commands on
 * the core in `job-table.ts`, whose state machine is `job-machine.ts`. `relay.ts` writes the tickets of jobs to their
 * queues. `claims/` has the jobs without tickets, which workers claim from their owner.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { changedKeys } from '../../core/cluster/metadata/persistent-map.ts';
import { CallLimiter } from '../../core/platform/call-limiter.ts';
import { type Isolation, isolate } from '../../core/platform/isolation.ts';
import { boundedLogger } from '../../core/platform/logging/bounded-logger.ts';
import { silentMeter } from '../../core/platform/metrics/silent-meter.ts';
import type { Meter } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { PartitionId } from '../../core/storage/replication/types.ts';
import { changedQueues, queuesNamedBy } from '../metadata/changed-queues.ts';
import { statusTopicOf } from '../protocol/job-tracking.ts';
import type { JobCommand } from '../protocol/messages/update-jobs.ts';
import { LedTopics } from '../scheduler/led-topics.ts';
import { PageCache } from '../trees/page-cache.ts';
import type { ClaimService } from './claims/claim-service.ts';
import type { JobHost, JobPorts } from './host.ts';
import type { JobTable } from './job-table.ts';
import { divideMemory } from './memory-budget.ts';
import { type AuthorizeCommand, QueueOwner, type UpdatedJobs } from './queue-owner.ts';
import { type ReplicaOptions, StatusReplicas } from './status-replicas.ts';

const TICK_MS = 1_000;
const SEARCH_READS_MAX = 8;

interface JobTrackerOptions extends Omit<JobPorts, 'meter'>, ReplicaOptions {
  readonly meter?: Meter | undefined;
}

export type ReadJobs<T> = (
  table: JobTable,
  claims: ClaimService,
  owner: Pick<QueueOwner, 'countMissed'>,
) => T;

export class JobTracker {
  readonly stores: StatusReplicas;
  readonly #host: JobHost & ReplicaOptions;
  /** The ids of the status topics that also deliver to other queues, as flows do. */
  readonly #spanning = new Set<string>();
  readonly #owners: LedTopics<QueueOwner>;

  constructor(options: JobTrackerOptions) {
    const { clock, logger, meter = silentMeter } = options;
    const memory = divideMemory(options.bytesMax);
    this.#host = {
      ...options,
      meter,
      logger: boundedLogger(logger, clock),
      memory,
      cache: new PageCache(memory.cleanBytes),
      usage: { stores: 0, objectBytes: 0, residentBytes: 0 },
      searchReads: new CallLimiter(SEARCH_READS_MAX),
      isolationOf: (topicId) => this.#isolationOf(topicId),
      shortageOf: (topicId) => this.stores.shortageOf(topicId),
      hasRecords: (queue) => this.#hasRecords(queue),
    };
    this.stores = new StatusReplicas(this.#host);
    this.#owners = new LedTopics(this.#host, {
      tickMs: TICK_MS,
      includes: ({ config }) => Boolean(config.jobs),
      open: (topic, partition) => {
        const replica = partition.led && this.stores.sync(topic.id);
        return replica && new QueueOwner(this.#host, partition, replica);
      },
      isCurrent: ({ replica, writer }, leader) => !replica.closing && writer.leader === leader,
      close: ({ replica }) => replica.close(),
      tick: () => {
        for (const topicId of this.#owners.assigned.keys()) {
          const owner = this.#owners.sync(topicId);
          owner?.replica.quietly(() => owner.tick());
        }
      },
    });
    meter.onScrape((sample) => this.stores.sample(sample));
  }

  /** Follows the roles of this node. Call it after the replica manager has seen the same changes. */
  onAssignments(changed: readonly PartitionId[]): void {
    for (const { topicId } of changed) {
      this.#owners.sync(topicId);
      this.stores.sync(topicId);
      const topic = this.#host.image().topics.get(topicId);
      const isOwn = (target: string) =>
        queuesNamedBy(target).some((queue) => statusTopicOf(queue) === topic?.name);
      if (topic?.config.jobs?.targets.every(isOwn) === false) this.#spanning.add(topicId);
      else this.#spanning.delete(topicId);
    }
  }

  onApplied(before: MetadataImage, after: MetadataImage): void {
    this.#followLimits(before, after);
    if (
      before.groups === after.groups &&
      before.groupConfigs === after.groupConfigs &&
      before.topics === after.topics
    )
      return;
    const { assigned } = this.#owners;
    const changed = changedQueues(before, after)?.flatMap(
      (queue) => after.topicIds.get(statusTopicOf(queue)) ?? [],
    );
    for (const topicId of changed ? new Set([...changed, ...this.#spanning]) : assigned.keys()) {
      const owner = assigned.get(topicId);
      owner?.replica.quietly(() => owner.onImage());
    }
  }

  /** @throws KafkaError if this node does not lead the topic, or the outcome is unknown */
  async update(
    topic: TopicImage,
    commands: readonly JobCommand[],
    authorize?: AuthorizeCommand,
  ): Promise<UpdatedJobs> {
    const owner = await this.#ownerOf(
      topic.id,
      commands.reduce((sum, { jobs }) => sum + (jobs.length || 1), 0),
    );
    return await this.isolated(topic.id, () => owner.update(commands, authorize));
  }

  /** Runs code that uses the jobs of a status topic. Their store is opened again if an assertion fails. */
  isolated<T>(topicId: string, run: () => T): T {
    return isolate(this.#isolationOf(topicId), run);
  }

  /**
   * Resolves once the jobs of a status topic and its log reflect every command that was acknowledged so far.
   * @throws KafkaError if this node does not lead the topic, or cannot catch up in time
   */
  async settled(topicId: string): Promise<void> {
    const { catchUp } = await this.#ownerOf(topicId);
    await this.isolated(topicId, () => catchUp.settle());
  }

  /** Reads the settled jobs, and returns the result once what it shows is durable. @throws KafkaError like `settled` */
  async read<T>(topicId: string, read: ReadJobs<T>): Promise<T> {
    const owner = await this.#ownerOf(topicId);
    const { catchUp, replica, claims, writer } = owner;
    await this.isolated(topicId, () => catchUp.settle());
    const result = this.isolated(topicId, () => read(replica.jobs.tracked, claims, owner));
    replica.quietly(() => replica.maintain());
    await writer.untilDurable();
    return result;
  }

  /** See `QueueOwner.untilWritesSettled`. @throws KafkaError if this node does not lead the topic */
  async untilWritesSettled(topicId: string): Promise<void> {
    await (await this.#ownerOf(topicId)).untilWritesSettled();
  }

  /** Returns the claimable jobs of a status topic. @throws KafkaError if this node does not lead the topic */
  async claims(topicId: string, changedJobs = 0, isRenewal = false): Promise<ClaimService> {
    const { catchUp, claims, replica } = await this.#ownerOf(topicId, changedJobs);
    if (isRenewal && replica.jobs.isOwned && replica.jobs.hasCascade) return claims;
    await this.isolated(topicId, () => catchUp.untilCaughtUp());
    return claims;
  }

  /** Returns the number of jobs that are unfinished or unsent, or undefined unless this node owns the topic. */
  unfinishedIn(topicId: string): number | undefined {
    const owner = this.#owners.assigned.get(topicId);
    const store = owner?.catchUp.isCurrent ? owner.replica.jobs.tracked.store : undefined;
    return store && store.unfinishedCount + store.indexes.unsent.size;
  }

  /** True if the queue of an owned status topic may have jobs that are not claimable. What this node cannot see may. */
  hasOtherJobs(topicId: string): boolean {
    const image = this.#host.image();
    const jobs = this.#owners.assigned.get(topicId)?.replica.jobs;
    if (!jobs || jobs.tracked.store.unfinishedCount + jobs.tracked.store.finishedCount > 0) return true;
    const { queue } = jobs;
    if (image.topicByName(queue)?.config.queueGroup !== queue) return false;
    return [queue, `${queue}.high`, `${queue}.low`, `${queue}.delayed`, `dlq.${queue}`].some((name) => {
      const topic = image.topicByName(name);
      return topic?.partitions.some(({ isr }, index) => {
        const log = isr.includes(this.#host.nodeId) && this.#host.replicas.partition(topic.id, index)?.log;
        return !log || log.logEndOffset > log.logStartOffset;
      });
    });
  }

  close(): void {
    this.#owners.close();
    void this.stores.close();
  }

  /** Tells the owners of limited queues that their share partitions may have returned slots. */
  #followLimits(before: MetadataImage, after: MetadataImage): void {
    if (before.shareStates === after.shareStates && before.queueLimiters === after.queueLimiters) return;
    if (after.queueLimiters.size === 0) return;
    const queues = new Set([
      ...changedKeys(before.queueLimiters, after.queueLimiters),
      ...changedKeys(before.shareStates, after.shareStates),
    ]);
    for (const queue of [...queues].sort()) {
      const owner = this.#owners.assigned.get(after.queueLimiters.get(queue)?.topicId ?? '');
      owner?.replica.quietly(() => owner.onImage());
    }
  }

  /** `jobs` is about the number of jobs that the caller is going to change. */
  async #ownerOf(topicId: string, jobs = 0): Promise<QueueOwner> {
    const partition = this.#host.replicas.partition(topicId, 0);
    if (partition?.opening) await partition.opening;
    const owner = this.#owners.sync(topicId);
    if (!owner) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    const turn = jobs > 0 && owner.gate.enter(jobs);
    if (turn) await turn;
    return owner;
  }

  #isolationOf(topicId: string): Isolation {
    return {
      ports: this.#host,
      state: 'job_store',
      names: () => ({ topic: this.#host.image().topics.get(topicId)?.name }),
      discard: () => this.stores.get(topicId)?.onFailedAssertion(),
    };
  }

  /** A status topic starts on the replicas of its queue's first partition. What this node cannot see may have records. */
  #hasRecords(queue: string): boolean {
    const { image, replicas } = this.#host;
    const { id = '', config, partitions = [] } = image().topicByName(queue) ?? {};
    // An unrelated topic of that name must not be consumed.
    if (config?.queueGroup !== queue) return false;
    const hasOthers = ['high', 'low'].some((priority) => image().topicByName(`${queue}.${priority}`));
    return hasOthers || partitions.length > 1 || replicas.partition(id, 0)?.log?.logEndOffset !== 0;
  }
}
