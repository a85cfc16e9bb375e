/**
 * The job store of one replica of a status topic. It opens the checkpoint and follows the log, so that this node can
 * become the owner after reading only the tail. An owner's store is ahead of what is committed, so it ends with the
 * ownership, and a new instance returns to the checkpoint.
 */

import type { TopicImage } from '../../../core/cluster/metadata/image.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { discardAfter, isIsolated } from '../../../core/platform/isolation.ts';
import { DiskError } from '../../../core/platform/ports.ts';
import { isTimeAgreed } from '../../../core/platform/time/agreed-time.ts';
import { atMost } from '../../../core/platform/time/retry.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { Partition } from '../../../core/storage/replication/partition.ts';
import type { ReplicaLog } from '../../../core/storage/replication/types.ts';
import { LogFollower, nextTurn } from '../../scheduler/log-follower.ts';
import { StoreClosedError } from '../../trees/page-file.ts';
import { TreeStore } from '../../trees/tree-store.ts';
import type { JobHost } from '../host.ts';
import { JOB_METRICS } from '../metrics.ts';
import {
  Checkpointer,
  endAt,
  hasEnd,
  type LogEnd,
  type StorePosition,
  TAIL_BYTES_MIN,
  whyStale,
} from './checkpointer.ts';
import { JobStore, STORE_VERSION } from './job-store.ts';
import { ageRecentMaps } from './recent-map.ts';
import { StoreEraser } from './store-eraser.ts';

/** A replica whose store lacks more committed records than this is not ready to become the owner. */
const READY_LAG_MAX = 50_000;
const PROGRESS_MS = 10_000;
const CHECKPOINT_WAIT_MS = 5_000;

export class StatusReplica {
  readonly jobs: JobStore;
  readonly log: ReplicaLog;
  readonly trees: TreeStore<StorePosition>;
  /** The memory that waiting does not free: running jobs, and pages that cannot be written. */
  residentBytes = 0;
  /** Set once the store is closed. It resolves when the files are. */
  closing: Promise<unknown> | undefined;
  onClose: () => void = () => {};
  readonly #host: JobHost;
  readonly #partition: Partition;
  readonly #follower: LogFollower;
  readonly #checkpoints: Checkpointer;
  readonly #eraser: StoreEraser | undefined;
  /** The owner's appends that the follower has yet to pass, oldest first. */
  readonly #appends: { readonly start: number; readonly end: number }[] = [];
  readonly #predecessor: Promise<unknown> | undefined;
  /** The jobs reflect at least the records below this offset. */
  #jobsOffset = 0;
  /** Invariant: the log has this end, or else the store has records that were truncated. */
  #readEnd: LogEnd | undefined;
  /** The start of the last batch that was begun. It is applied in part until the follower has passed it. */
  #begunOffset = -1;
  #objectBytes = 0;
  /** The offset of the newest checkpoint that this instance has begun. */
  #checkpointOffset = 0;
  #isOpen: boolean;
  #reading: Promise<void> | undefined;
  #isStalled = false;
  /** True if a producer has written records that this owner has skipped, but other replicas apply. */
  #hasDiverged = false;
  /** Why the checkpoint must not be used. */
  #distrust: string | undefined;
  #failedAssertions: number;
  #reportedAtMs: number;

  constructor(host: JobHost, topic: TopicImage, partition: Partition, previous: StatusReplica | undefined) {
    const { disk, random, clock, cache } = host;
    const log = partition.log as ReplicaLog;
    const onCorrupt = (reason: string) => this.close(reason);
    this.trees = new TreeStore({
      disk,
      random,
      clock,
      cache,
      onCorrupt,
      directory: log.directory,
      name: 'jobs',
      isErasing: host.erasure !== undefined,
      version: STORE_VERSION,
    });
    this.jobs = new JobStore(host, topic, this.trees);
    this.log = log;
    this.#host = host;
    this.#partition = partition;
    this.#follower = new LogFollower(host, log, (batch, fromOffset) => this.#apply(batch, fromOffset));
    this.#checkpoints = new Checkpointer(host, topic.name, log, this.trees);
    this.#eraser = host.erasure && new StoreEraser(host.erasure, clock, this.trees);
    this.#predecessor = previous?.closing;
    this.#distrust = previous ? previous.#distrust : undefined;
    this.#failedAssertions = previous ? previous.#failedAssertions : 0;
    this.#reportedAtMs = clock.monotonicMs();
    this.#isOpen = log.logEndOffset === 0 && !previous;
    host.usage.stores++;
  }

  /** The committed records that the store lacks. */
  get lag(): number {
    return Math.max(0, this.log.highWatermark - this.#follower.nextOffset);
  }

  get isAtEnd(): boolean {
    return this.#isOpen && this.#follower.nextOffset >= this.log.logEndOffset;
  }

  /** False if the store must be replaced. */
  get isValid(): boolean {
    if (this.#isOpen && this.#follower.nextOffset < this.log.logStartOffset) return false;
    return (
      !this.closing && this.#partition.log === this.log && (!this.#readEnd || hasEnd(this.log, this.#readEnd))
    );
  }

  /** True if changes that no request waits for should be postponed. */
  get isBusy(): boolean {
    return this.#checkpoints.isBehind;
  }

  /** A tombstone must not be compacted away before the store and its checkpoint have applied it. */
  get uncompactedFromOffset(): number {
    if (!this.#isOpen) return 0;
    return (
      this.#checkpoints.oldest?.commandsOffset ??
      (this.#isUnused ? Number.POSITIVE_INFINITY : this.#follower.nextOffset)
    );
  }

  /** Opens the store, or applies the next records below an offset. @throws KafkaError */
  advance(endOffset: number): Promise<void> {
    this.#reading ??= this.#advance(endOffset).finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  /** Applies the committed records in the background, while another node leads. */
  follow(): void {
    const isSmall =
      this.lag <= READY_LAG_MAX &&
      this.log.sizeBytes < Math.min(TAIL_BYTES_MIN, this.#host.memory.objectBytes);
    const isBehind = () => !this.#isOpen || (this.lag > 0 && !(isSmall && this.#isUnused));
    const read = async () => {
      while (isBehind() && !this.#partition.led) await this.advance(this.log.highWatermark);
    };
    if (!this.#reading && isBehind()) read().catch((error: unknown) => this.onFailure(error));
  }

  /** Runs work for which no request waits. */
  quietly(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.onFailure(error);
    }
  }

  /** Handles an error of background work. */
  onFailure(err: unknown): void {
    const { id, name } = this.jobs.topic;
    discardAfter(err, this.#host.isolationOf(id));
    if (!(err instanceof KafkaError || isIsolated(err))) this.#host.crash(asError(err));
    this.#isStalled = true;
    if (this.isValid && (err as KafkaError).code !== 'NOT_LEADER_OR_FOLLOWER')
      this.#host.logger.error({ topic: name, err }, 'Cannot read a status topic');
  }

  /** Notes that the owner has appended the records of its changes from this offset on. */
  onAppended(start: number, bytes: number): void {
    const end = this.log.logEndOffset;
    if (this.#follower.nextOffset === start) this.#follower.nextOffset = end;
    else this.#appends.push({ start, end });
    this.#jobsOffset = end;
    this.#checkpoints.tailBytes += bytes;
  }

  /** Frees memory, and starts a checkpoint if one is due. No caller may hold a job that is not pinned. */
  maintain(isTick = false): void {
    if (this.closing || !this.#isOpen) return;
    const { jobs, trees } = this;
    const { memory, usage } = this.#host;
    const checkpoints = this.#checkpoints;
    const isTight = usage.objectBytes - this.#objectBytes + jobs.objectBytes > memory.objectBytes;
    jobs.trim(isTight || !jobs.isOwned ? 0 : memory.queueObjectBytes, this.log.highWatermark, isTick);
    // Unwritten records rule a checkpoint out, and only that frees the pages which these two change.
    if (!checkpoints.isBehind && !jobs.hasChanges) jobs.inbox.collect();
    if (isTick && !jobs.hasChanges && !checkpoints.running && !checkpoints.hasFailed) trees.vacuum();
    this.#charge(jobs.objectBytes, jobs.runningBytes + (checkpoints.hasFailed ? trees.unwrittenBytes : 0));
    const { nextOffset } = this.#follower;
    if (!checkpoints.isDue || jobs.hasChanges || nextOffset === this.#begunOffset || !this.isValid) return;
    this.#checkpointOffset = Math.max(nextOffset, this.#jobsOffset);
    if (this.#hasDiverged) this.close();
    else checkpoints.start(this.#checkpointOffset, nextOffset);
  }

  get isErasureOverdue(): boolean {
    return this.#eraser?.isOverdue === true;
  }

  /** Only the owner searches for such tickets. */
  get hasOverdueTickets(): boolean {
    return this.#partition.led !== undefined && this.jobs.tracked.hasOverdueTickets;
  }

  /** Deletes some expired requests, and runs a step of the erasure if one is due. Returns true if it has read pages. */
  erase(): boolean {
    if (this.closing || !this.#isOpen) return false;
    const { clock } = this.#host;
    const mayChange = !this.jobs.hasChanges && !this.isBusy && !this.#checkpoints.hasFailed;
    if (isTimeAgreed(clock)) ageRecentMaps(this.trees, Math.floor(clock.wallMs()));
    const hasForgotten = mayChange && this.jobs.tracked.recentMaps.some((map) => map.forgetExpired());
    return this.#eraser?.step(mayChange) === true || hasForgotten;
  }

  /** Returns a promise if the caller must wait for a checkpoint before it causes more changes. */
  backpressure(): Promise<unknown> | undefined {
    const { isBehind, running } = this.#checkpoints;
    return isBehind && running ? atMost(this.#host.timers, CHECKPOINT_WAIT_MS, running) : undefined;
  }

  /** A second failure suggests that the checkpoint has the cause. */
  onFailedAssertion(): void {
    this.close(++this.#failedAssertions % 2 === 0 ? 'assertions have failed repeatedly' : undefined);
  }

  /** With a reason, the next instance rebuilds the store from the log. */
  close(distrust?: string): void {
    this.#distrust ??= distrust;
    if (this.closing) return;
    this.#checkpoints.isClosed = true;
    this.closing = Promise.all([this.#predecessor, this.trees.close()]).then(() => {});
    this.#charge(0, 0);
    this.#host.usage.stores--;
    this.onClose();
  }

  get #isUnused(): boolean {
    return !this.#readEnd && !this.jobs.isOwned;
  }

  /** Leadership moves only within the ISR, so a replica does not join that until it is ready, unless writes need it. */
  get mustPauseFetching(): boolean {
    const { isr, minInSyncReplicas } = this.#partition.assignment;
    const isNeeded = isr.includes(this.#host.nodeId) || isr.length < minInSyncReplicas;
    return this.lag > READY_LAG_MAX && !isNeeded && !this.#isStalled && !this.closing;
  }

  async #advance(endOffset: number): Promise<void> {
    if (!this.#isOpen) return await this.#open();
    if (this.isBusy) await this.backpressure();
    this.#checkValid();
    if (this.isBusy)
      throw new KafkaError(
        'KAFKA_STORAGE_ERROR',
        `the job store of ${this.jobs.queue} is waiting for its checkpoint`,
      );
    if (this.#follower.nextOffset >= endOffset) return;
    if (endOffset > (this.#readEnd?.offset ?? -1)) this.#readEnd = endAt(this.log, endOffset);
    await this.#follower.advance(endOffset);
    this.#isStalled = false;
    this.maintain();
    const { clock, logger } = this.#host;
    if (this.lag <= READY_LAG_MAX || clock.monotonicMs() < this.#reportedAtMs + PROGRESS_MS) return;
    this.#reportedAtMs = clock.monotonicMs();
    logger.info(
      { topic: this.jobs.topic.name, offset: this.#follower.nextOffset, endOffset },
      'Reading the log into the job store',
    );
  }

  async #open(): Promise<void> {
    await this.#predecessor;
    this.#checkValid();
    const { position, problem } = await this.trees
      .open((stored) => this.#distrust ?? whyStale(this.log, stored))
      .catch((cause: unknown) => {
        if (!(cause instanceof DiskError)) throw cause;
        throw new KafkaError(
          'KAFKA_STORAGE_ERROR',
          `the job store of ${this.jobs.queue} cannot be opened: ${cause.message}`,
          { cause },
        );
      });
    if (problem !== undefined) {
      this.#host.meter.counter(JOB_METRICS.storeEvents, 'rebuild').add();
      this.#host.logger.warn(
        { topic: this.jobs.topic.name, reason: problem },
        'Rebuilding a job store from its log',
      );
    }
    this.#distrust = undefined;
    this.#checkpoints.stored = this.#readEnd = position;
    this.#follower.nextOffset = position?.commandsOffset ?? this.log.logStartOffset;
    this.#jobsOffset = position?.offset ?? 0;
    this.#isOpen = true;
    this.#checkValid();
  }

  async #apply(batch: Uint8Array, fromOffset: number): Promise<void> {
    this.#checkValid();
    const appends = this.#appends;
    while ((appends[0]?.end ?? Number.NaN) <= fromOffset) appends.shift();
    if ((appends[0]?.start ?? Number.NaN) <= fromOffset) return;
    const steps = this.jobs.apply(batch, fromOffset, this.#jobsOffset);
    this.#begunOffset = fromOffset;
    let step = steps.next();
    for (; !step.done; step = steps.next()) {
      this.maintain();
      await nextTurn(this.#host.timers);
      this.#checkValid();
    }
    this.#hasDiverged ||= step.value && this.jobs.isOwned;
    if (this.#hasDiverged && fromOffset < this.#checkpointOffset)
      this.close('the checkpoint lacks the records of a producer');
    this.#checkpoints.tailBytes += batch.length;
  }

  #checkValid(): void {
    if (this.isValid) return;
    this.close();
    throw new StoreClosedError();
  }

  #charge(objectBytes: number, residentBytes: number): void {
    const { usage } = this.#host;
    usage.objectBytes += objectBytes - this.#objectBytes;
    usage.residentBytes += residentBytes - this.residentBytes;
    this.#objectBytes = objectBytes;
    this.residentBytes = residentBytes;
  }
}
