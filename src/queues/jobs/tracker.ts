/**
 * The jobs layer tracks the jobs of queues by id: their state, their results, and the flows that they belong to.
 * Start reading here.
 *
 * For each status topic that this node leads, `status-log.ts` runs commands on the pure core in `job-table.ts`, whose
 * state machine is `job-machine.ts`. `relay.ts` writes the tickets of jobs to their queues. `claims/` has the jobs
 * without tickets, which workers claim from their owner.
 */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import { isolate, isolateQuietly } from '../../platform/isolation.ts';
import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import { silentMeter } from '../../platform/metrics/silent-meter.ts';
import type { Meter, Sample } from '../../platform/ports.ts';
import { SteadyJobClock } from '../../platform/time/steady-job-clock.ts';
import { KafkaError } from '../../protocol/errors.ts';
import type { JobCommand } from '../../protocol/messages/update-jobs.ts';
import type { ReplicaManager } from '../../storage/replication/replica-manager.ts';
import type { PartitionId } from '../../storage/replication/types.ts';
import { LedTopics } from '../scheduler/led-topics.ts';
import type { ClaimService } from './claims/claim-service.ts';
import type { JobTable } from './job-table.ts';
import { MemoryBudget } from './memory-budget.ts';
import { JOB_METRICS } from './metrics.ts';
import { type StatusHost, StatusLog, type UpdatedJobs } from './status-log.ts';

const TICK_MS = 1_000;
const CONFIG_KEY = 'limits.trackedJobsBytesMax';

interface JobTrackerOptions
  extends Omit<StatusHost, 'meter' | 'checkRoom' | 'hasRecords' | 'jobClock' | 'isolationOf'> {
  readonly meter?: Meter | undefined;
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  /** The memory for the jobs of all status topics that this node leads. */
  readonly bytesMax: number;
  image(): MetadataImage;
}

export class JobTracker {
  readonly #host: JobTrackerOptions & StatusHost;
  readonly #logs: LedTopics<StatusLog>;
  readonly #budget: MemoryBudget<StatusLog>;

  constructor(options: JobTrackerOptions) {
    const { clock, logger, meter = silentMeter } = options;
    this.#host = {
      ...options,
      meter,
      logger: boundedLogger(logger, clock),
      jobClock: new SteadyJobClock(clock),
      isolationOf: (topicId) => this.#logs.isolationOf(topicId, 'job_store'),
      checkRoom: (log) => this.#checkRoom(log),
      hasRecords: (queue) => this.#hasRecords(queue),
    };
    this.#budget = new MemoryBudget(options.bytesMax);
    this.#logs = new LedTopics(this.#host, {
      tickMs: TICK_MS,
      includes: ({ config }) => Boolean(config.jobs),
      open: (topic, partition) =>
        partition.led && partition.log && new StatusLog(this.#host, topic, partition),
      isCurrent: (log, leader) => !log.isClosed && log.leader === leader,
      close: (log) => log.close(),
      tick: () => {
        for (const topicId of this.#logs.assigned.keys())
          isolateQuietly(this.#host.isolationOf(topicId), () => this.#logs.sync(topicId)?.tick());
      },
    });
    meter.onScrape((sample) => this.#sample(sample));
  }

  /** Starts and stops leading status topics. Call it after the replica manager has seen the same changes. */
  onAssignments(changed: readonly PartitionId[]): void {
    for (const { topicId } of changed) this.#logs.sync(topicId);
  }

  onApplied(before: MetadataImage, after: MetadataImage): void {
    if (before.groups === after.groups && before.topics === after.topics) return;
    for (const log of this.#logs.assigned.values()) log?.onImage();
  }

  /** @throws KafkaError if this node does not lead the topic, or the outcome is unknown */
  async update(topic: TopicImage, commands: readonly JobCommand[]): Promise<UpdatedJobs> {
    const log = await this.#led(topic.id);
    return await this.isolated(topic.id, () => log.update(commands));
  }

  /** Runs code that uses the jobs of a status topic. They are reloaded from the log if an assertion fails. */
  isolated<T>(topicId: string, run: () => T): T {
    return isolate(this.#host.isolationOf(topicId), run);
  }

  /**
   * Resolves once the jobs of a status topic and its log reflect every command that was acknowledged so far.
   * @throws KafkaError if this node does not lead the topic, or cannot catch up in time
   */
  async settled(topicId: string): Promise<void> {
    const log = await this.#led(topicId);
    await this.isolated(topicId, () => log.settle());
  }

  /** Reads the settled jobs, and returns the result once what it shows is durable. @throws KafkaError like `settled` */
  async read<T>(topicId: string, read: (table: JobTable, claims: ClaimService) => T): Promise<T> {
    const log = await this.#led(topicId);
    await this.isolated(topicId, () => log.settle());
    const result = this.isolated(topicId, () => read(log.table, log.claims as ClaimService));
    await log.untilDurable();
    return result;
  }

  /** Returns the claimable jobs of a status topic. @throws KafkaError if this node does not lead the topic */
  async claims(topicId: string): Promise<ClaimService> {
    const log = await this.#led(topicId);
    return await this.isolated(topicId, () => log.currentClaims());
  }

  /** Returns the number of jobs that are unfinished or unsent, or undefined unless this node has loaded the topic. */
  unfinishedIn(topicId: string): number | undefined {
    const log = this.#logs.assigned.get(topicId);
    return log?.isCurrent ? log.table.store.unfinished.size + log.relay.size : undefined;
  }

  close(): void {
    this.#logs.close();
  }

  async #led(topicId: string): Promise<StatusLog> {
    const partition = this.#host.replicas.partition(topicId, 0);
    if (partition?.opening) await partition.opening;
    const log = this.#logs.sync(topicId);
    if (!log) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    return log;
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

  get #open(): StatusLog[] {
    return [...this.#logs.assigned.values()].filter((log) => log !== undefined);
  }

  #checkRoom(log: StatusLog): KafkaError | undefined {
    const { bytesMax, nodeId } = this.#host;
    const logs = this.#open;
    if (this.#budget.makeRoom(log, logs, () => this.#evict(log))) return undefined;
    const { owner, bytes } = logs.reduce(
      (largest, each) => (each.bytes > largest.bytes ? each : largest),
      log,
    );
    return new KafkaError(
      'POLICY_VIOLATION',
      `the jobs on node ${nodeId} have reached ${CONFIG_KEY} (${bytesMax}), and the largest queue is ${owner} with ${bytes} bytes; add workers to it, retry or delete its finished jobs, or raise the limit`,
    );
  }

  #evict(log: StatusLog): boolean {
    const { logger, meter } = this.#host;
    const count = log.evict();
    if (count === 0) return false;
    meter.counter(JOB_METRICS.events, 'evicted').add(count);
    logger.warn(
      { topic: log.topic.name, queue: log.owner, configKey: CONFIG_KEY },
      "Deleting a queue's oldest completed jobs or events early to free memory",
    );
    return true;
  }

  #sample(sample: Sample): void {
    const logs = this.#open;
    const bytes = logs.reduce((sum, log) => sum + log.bytes, 0);
    if (this.#logs.assigned.size > 0) sample(JOB_METRICS.memory, bytes);
    for (const log of logs) {
      const { topic, table, relay } = log;
      sample(JOB_METRICS.usage, log.bytes / this.#host.bytesMax, topic.name);
      const { size = 0, lists } = log.claims?.table.store ?? {};
      const finished = lists ? lists.completed.size + lists.failed.size : 0;
      sample(JOB_METRICS.tracked, table.store.unfinished.size + size - finished, topic.name, 'unfinished');
      sample(JOB_METRICS.tracked, table.store.finishedCount + finished, topic.name, 'finished');
      sample(JOB_METRICS.tracked, relay.size, topic.name, 'unsent');
    }
  }
}
