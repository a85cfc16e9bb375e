/** The job stores of all status topics of which this node has a replica, and the room that they share. */

import type { Sample, Timer } from '../../core/platform/ports.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { ReplicaManager } from '../../core/storage/replication/replica-manager.ts';
import { sampleBacklog } from './claims/statistics.ts';
import type { JobHost, Shortage } from './host.ts';
import { lacksDisk, mustGiveWay } from './memory-budget.ts';
import { JOB_METRICS } from './metrics.ts';
import { StatusReplica } from './store/status-replica.ts';

/** A follower's store is at most about this much older than its log. */
const FOLLOW_MS = 250;
/** The stores whose erasure may read pages in one tick. */
const ERASING_MAX = 4;
const UNRENEWED =
  "the record of an updated job has its old value, and cannot move because the job is running or has orderBy: 'key'; finish or cancel the job";
const UNWITHDRAWN =
  'records of cancelled or replaced jobs may remain; check that its partitions have leaders, or run a worker';
const UNERASED =
  'its file still has removed jobs; check the log for failed checkpoints, or raise erasureDeadlineMs';

export interface ReplicaOptions {
  readonly replicas: Pick<ReplicaManager, 'partition'>;
  /** The memory for the jobs of all status topics. */
  readonly bytesMax: number;
  /** The free disk space above the reserve at which logs reject appends. */
  spareDiskBytes(): number;
}

export class StatusReplicas {
  readonly #host: JobHost & ReplicaOptions;
  /** By topic id. The value is undefined until the log exists. */
  readonly #replicas = new Map<string, StatusReplica | undefined>();
  #timer: Timer | undefined;
  #isClosed = false;

  constructor(host: JobHost & ReplicaOptions) {
    this.#host = host;
    host.erasure?.watch(() =>
      this.#open.flatMap(({ isErasureOverdue, hasOverdueTickets, jobs }) => [
        ...(isErasureOverdue ? [{ what: `job store ${jobs.queue}`, reason: UNERASED }] : []),
        ...(hasOverdueTickets ? [{ what: `queue ${jobs.queue}`, reason: UNRENEWED }] : []),
        ...(jobs.tracked.hasOverdueStrays ? [{ what: `queue ${jobs.queue}`, reason: UNWITHDRAWN }] : []),
      ]),
    );
  }

  get(topicId: string): StatusReplica | undefined {
    return this.#replicas.get(topicId);
  }

  /** Returns the valid store of a status topic, and closes any other. */
  sync(topicId: string): StatusReplica | undefined {
    if (this.#isClosed) return undefined;
    const host = this.#host;
    const topic = host.image().topics.get(topicId);
    const partition = topic?.config.jobs ? host.replicas.partition(topicId, 0) : undefined;
    let replica = this.#replicas.get(topicId);
    if (!partition || !replica?.isValid) replica?.close();
    if (!topic || !partition) {
      // A successor must know of this one until its files are closed.
      const forget = () => this.#replicas.get(topicId) === replica && this.#replicas.delete(topicId);
      void (replica?.closing?.then(forget) ?? forget());
      return undefined;
    }
    partition.mustPauseFetching ??= () =>
      (this.get(topicId) ?? this.sync(topicId))?.mustPauseFetching === true;
    // Without a role, the log may be about to be truncated or replaced.
    const hasRole = partition.led ?? partition.followed;
    if (hasRole && (!replica || replica.closing))
      replica = new StatusReplica(host, topic, partition, replica);
    this.#replicas.set(topicId, replica);
    this.#timer ??= host.timers.set(FOLLOW_MS, () => this.#tick());
    if (!replica || replica.closing) return undefined;
    if (partition.followed) replica.follow();
    return replica;
  }

  uncompactedFromOffset(topicId: string): number {
    if (!this.#host.image().topics.get(topicId)?.config.jobs) return Number.POSITIVE_INFINITY;
    return this.#replicas.get(topicId)?.uncompactedFromOffset ?? 0;
  }

  /** Returns the reason why a queue may not add jobs, if there is one. */
  shortageOf(topicId: string): Shortage | undefined {
    const { bytesMax, nodeId, usage, spareDiskBytes } = this.#host;
    const replica = this.#replicas.get(topicId);
    if (!replica) return undefined;
    const { residentBytes, jobs, trees } = replica;
    if (
      usage.residentBytes >= bytesMax &&
      mustGiveWay(
        residentBytes,
        this.#open.map((each) => each.residentBytes),
        bytesMax,
      )
    ) {
      const message = `the jobs on node ${nodeId} have reached limits.trackedJobsBytesMax (${bytesMax}), and the queue ${jobs.queue} holds ${residentBytes} bytes of it; run fewer of its jobs at once, or raise the limit`;
      return { resource: 'memory', error: new KafkaError('POLICY_VIOLATION', message) };
    }
    if (!lacksDisk(Number.POSITIVE_INFINITY, spareDiskBytes())) return undefined;
    const diskBytes = replica.log.sizeBytes + trees.fileBytes;
    if (!lacksDisk(diskBytes, spareDiskBytes())) return undefined;
    const message = `the disk of node ${nodeId} is close to limits.diskFreeBytesMin, and the queue ${jobs.queue} holds ${diskBytes} bytes of it; add workers to it, remove some of its jobs, or enlarge the disk`;
    return { resource: 'disk', error: new KafkaError('POLICY_VIOLATION', message) };
  }

  sample(sample: Sample): void {
    const { usage, cache, bytesMax } = this.#host;
    if (this.#replicas.size > 0) sample(JOB_METRICS.memory, usage.objectBytes + cache.bytes);
    for (const replica of this.#open) {
      const { jobs, trees, lag, residentBytes } = replica;
      const { id, name } = jobs.topic;
      sample(JOB_METRICS.storeBytes, trees.fileBytes, name);
      sample(JOB_METRICS.storeLag, lag, name);
      if (!jobs.isOwned) continue;
      const [tracked, { size, lists }] = [jobs.tracked.store, jobs.claimable.store];
      const finished = lists.completed.size + lists.failed.size;
      sample(JOB_METRICS.usage, residentBytes / bytesMax, name);
      sample(JOB_METRICS.rejecting, this.shortageOf(id) ? 1 : 0, name);
      sample(JOB_METRICS.tracked, tracked.unfinishedCount + size - finished, name, 'unfinished');
      sample(JOB_METRICS.tracked, tracked.finishedCount + finished, name, 'finished');
      sample(JOB_METRICS.tracked, tracked.indexes.unsent.size, name, 'unsent');
      // It reads jobs, and a store that cannot be read must not fail the scrape.
      replica.quietly(() => sampleBacklog(jobs.claimable.store, jobs.tracked.heldCount, sample));
    }
  }

  /** Closes the stores at once, and resolves when their files are closed. */
  async close(): Promise<void> {
    this.#isClosed = true;
    if (this.#timer) this.#host.timers.clear(this.#timer);
    for (const replica of this.#open) replica.close();
    for (const replica of this.#replicas.values()) await replica?.closing;
  }

  get #open(): StatusReplica[] {
    return [...this.#replicas.values()].flatMap((replica) => (replica && !replica.closing ? replica : []));
  }

  #tick(): void {
    this.#timer = undefined;
    let erasing = 0;
    for (const topicId of this.#replicas.keys()) {
      const replica = this.sync(topicId);
      replica?.quietly(() => {
        if (erasing < ERASING_MAX && replica.erase()) erasing++;
        replica.maintain(true);
      });
    }
  }
}
