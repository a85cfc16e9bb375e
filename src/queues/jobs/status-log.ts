/**
 * The shell around a `JobTable`: it loads the table from the status topic, appends the table's records, and acts on
 * its effects once they are durable. An instance lasts for one leader epoch, or until an append fails.
 */

import { shareConfigOf } from '../../cluster/metadata/group-settings.ts';
import type { TopicImage } from '../../cluster/metadata/image.ts';
import type { LeaderClient } from '../../cluster/metadata/leader-client.ts';
import { frozenAppendError, isFrozen } from '../../cluster/metadata/sections/freezes.ts';
import { asError } from '../../platform/as-error.ts';
import { discardAfter, type Isolation, isIsolated, outsideIsolation } from '../../platform/isolation.ts';
import type { Random } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { Deadlines } from '../../platform/time/deadlines.ts';
import { atMost, sleep } from '../../platform/time/retry.ts';
import type { SteadyJobClock } from '../../platform/time/steady-job-clock.ts';
import { hasCodec, loadCodec } from '../../protocol/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import {
  COMMAND_KEY_PREFIX,
  CONTENT_KEY_PREFIX,
  contentIn,
  type JobContent,
  statusTopicOf,
  textBytes,
} from '../../protocol/job-tracking.ts';
import { findNewest } from '../../protocol/key-lookup.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommand,
  type JobResult,
} from '../../protocol/messages/update-jobs.ts';
import {
  ATTRIBUTE,
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../protocol/record-batch.ts';
import { decodeRecords } from '../../protocol/record-decoder.ts';
import { readMarker } from '../../protocol/transaction-marker.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import type { Partition } from '../../storage/replication/partition.ts';
import type { PartitionLeader } from '../../storage/replication/partition-leader.ts';
import type { ReplicaLog } from '../../storage/replication/types.ts';
import { SCHEDULER_METRICS } from '../scheduler/metrics.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { batchesOf, groupsOf } from './batches.ts';
import { ClaimService } from './claims/claim-service.ts';
import { type ClaimRules, LoadedClaims } from './claims/claim-store.ts';
import { ClaimTable } from './claims/claim-table.ts';
import { execute } from './claims/tracked-commands.ts';
import { checkCommand, checkTargets, isAdding, mayReopen, whyForbidden } from './command-checks.ts';
import { Inbox } from './inbox.ts';
import { parseOptions } from './job-format.ts';
import type { Effects, JobEvent, JobRules } from './job-machine.ts';
import { JobTable } from './job-table.ts';
import { type LoadSteps, runSlice } from './load-steps.ts';
import { JOB_METRICS } from './metrics.ts';
import { QueueWatch } from './queue-watch.ts';
import { Relay, type RelayHost, type RelaySource } from './relay.ts';
import { copyOf, type Ticket, type TrackedJob } from './tracked-job.ts';
import { BUSY, rejection, UNTRACKED } from './verdicts.ts';

const READ_BYTES = 256 * 1024;
const WRITE_TIMEOUT_MS = 5_000;
/** The longest time for which a response waits for a job to enter or leave its queue. */
const RELAY_WAIT_MS = 1_000;
/** A ticket's position is stored after this long, unless a start has stored it. That saves one record per job. */
const POSITION_DELAY_MS = 20;
const NOT_STORED = Number.POSITIVE_INFINITY;
/** The number of finished jobs that one tick deletes. */
const EXPIRED_PER_TICK = 20_000;
const EVICTED_PER_CALL = 2_000;
const COMMITTED_PER_TURN = 2_000;
/** The longest time for which a request waits for the commands of committed transactions, and its poll interval. */
const COMMIT_WAIT_MS = { max: 2_000, poll: 2 };
const EVENT_MESSAGES: Record<JobEvent, string | undefined> = {
  lease_lost: 'The worker of a tracked job is gone or silent; the job waits again',
  outcome_rejected: 'Rejected the outcome of a tracked job, because the worker no longer has its lease',
  removed: 'Cancelled a tracked job, because its record was removed from its queue',
  unreported: undefined,
};
/** Deleting this key changes nothing, but its replication proves that the table is current and durable. */
const BARRIER_KEY = 'odradek.barrier';

export interface StatusHost extends RelayHost {
  readonly nodeId: number;
  readonly random: Random;
  readonly slabs: Slabs;
  readonly leaders: Pick<LeaderClient, 'produce' | 'retry' | 'lookupKeys'>;
  readonly jobClock: SteadyJobClock;
  /** False if this broker's session may have expired, so that another node may lead the partition. */
  hasLease(): boolean;
  /** Resolves once this node's image has every change that the controller had made before the call. */
  confirmImage(): Promise<void>;
  /** Frees memory of this log if necessary, and returns an error if it still has no room for more jobs. */
  checkRoom(log: StatusLog): KafkaError | undefined;
  /** True if the topics of a queue may have records. */
  hasRecords(queue: string): boolean;
  isolationOf(topicId: string): Isolation;
}

export interface UpdatedJobs {
  readonly results: JobResult[];
  readonly offset: number;
  readonly hasPlaced: boolean;
}

export class StatusLog implements RelaySource {
  readonly table: JobTable;
  readonly relay: Relay;
  readonly leader: PartitionLeader;
  readonly owner: string;
  readonly incarnation: string;
  isClosed = false;
  readonly #host: StatusHost;
  readonly #partition: Partition;
  readonly #log: ReplicaLog;
  readonly #inbox = new Inbox();
  /** Waits like a consumer's fetch, to notice the commands and markers of transactions. */
  readonly #watcher = { wake: () => this.#follow() };
  /** The effects whose records are appended but not known to be durable, oldest first. */
  readonly #unconfirmed: Effects[] = [];
  readonly #watch: QueueWatch;
  readonly #deadlines: Deadlines;
  #topic: TopicImage;
  /** Invariant: the table and the inbox reflect the records below this offset. */
  #nextOffset: number;
  #reading: Promise<void> | undefined;
  /** Once the table is loaded, it is ahead of the log, and only the inbox follows the log. */
  #isLoaded = false;
  /** Resolves once the newest positions are durable, or their append has failed. */
  #placing: Promise<void> | undefined;
  /** The effects of the committed commands are durable at this high watermark. It is infinite until they are appended. */
  #committedOffset = 0;
  /** The claimable jobs: their records while the log is being loaded, and then their service. */
  #loadedClaims: LoadedClaims | undefined = new LoadedClaims();
  #claims: ClaimService | undefined;
  /** The steps that are left to build the tables from the loaded records. No record is read meanwhile. */
  #indexing: LoadSteps | undefined;
  /** The error for new claimable jobs in the current request. */
  #full: KafkaError | undefined;
  /** The log end offset after the last append, and at the last tick. */
  #lastAppend:
    | { readonly endOffset: number; readonly pending: ReturnType<PartitionLeader['produce']> }
    | undefined;
  #tickOffset = 0;

  constructor(host: StatusHost, topic: TopicImage, partition: Partition) {
    this.owner = topic.name.slice(0, -statusTopicOf('').length);
    this.incarnation = topic.id.slice(0, 8);
    const rules: JobRules = {
      incarnation: this.incarnation,
      hasRecords: () => this.#hasRecords,
      nowMs: () => this.#nowMs,
      monotonicMs: () => host.clock.monotonicMs(),
      random: () => host.random.float(),
      configOf: (queue) => shareConfigOf(host.image(), queue),
      onEvent: (event, job) => this.#onEvent(event, job),
    };
    this.table = new JobTable(rules);
    this.#watch = new QueueWatch(this.table, rules);
    this.#deadlines = new Deadlines(host.clock, host.timers);
    this.relay = new Relay(host, this);
    this.leader = partition.led as PartitionLeader;
    this.#host = host;
    this.#topic = topic;
    this.#partition = partition;
    this.#log = partition.log as ReplicaLog;
    this.#nextOffset = this.#log.logStartOffset;
    partition.waiters.consumerFetches.add(this.#watcher);
    this.#follow();
  }

  /** The topic's current metadata, or its last if it was deleted. */
  get topic(): TopicImage {
    this.#topic = this.#host.image().topics.get(this.#topic.id) ?? this.#topic;
    return this.#topic;
  }

  /**
   * Runs commands in order, and resolves once their outcome is durable.
   * @throws KafkaError if the outcome is unknown
   */
  async update(commands: readonly JobCommand[]): Promise<UpdatedJobs> {
    if (this.#inbox.hasOpen || !this.isCurrent) await this.#awaitCommitted(commands.filter(isFromClient));
    this.#checkWritable();
    this.onImage();
    // It is not known yet from which of the two times a delay must be counted.
    if (this.#host.jobClock.unconfirmedMs !== 0 && commands.some(hasDelay))
      throw new KafkaError('NOT_ENOUGH_REPLICAS', "the leader's clock has just jumped; retry later");
    const { store } = this.table;
    const image = this.#host.image();
    const moving = this.#inbox.movingTokens();
    const full = commands.some(isAdding) ? this.#host.checkRoom(this) : undefined;
    const offset = this.#log.logEndOffset;
    const starting = commands.flatMap(
      ({ type, token }) => (type === JOB_COMMAND.start && store.byToken(token)) || [],
    );
    const unplaced = starting.filter(({ unsent, placedOffset }) => unsent || placedOffset === NOT_STORED);
    const results = commands.map((command) => {
      const { type, token } = command;
      const problem =
        checkCommand(command, this.owner, this.#hasRecords) ??
        (isAdding(command) ? full : undefined) ??
        (isAdding(command) || type === JOB_COMMAND.update
          ? checkTargets(command, this.topic, image)
          : undefined);
      if (problem) return this.#reject(rejection(problem));
      const isMoving =
        type === JOB_COMMAND.flush ? moving?.size : type === JOB_COMMAND.start && moving?.has(token);
      return isMoving ? BUSY : this.#execute(command, false);
    });
    const updated = { results, offset, hasPlaced: unplaced.length > 0 };
    // A job may start before that is durable, because the worker repeats the command while the job runs.
    // The worker of an updated job looks up its content first, and a lookup returns only what is durable.
    const mayRun = (at: number) =>
      commands[at]?.type === JOB_COMMAND.start &&
      results[at]?.verdict === JOB_VERDICT.applied &&
      (commands[at].isRenewal || !results[at].grant?.isUpdated);
    if (commands.every((_, at) => mayRun(at)) && this.#host.hasLease()) {
      this.#flushPositions(unplaced);
      // Its position must be durable, or the next leader would write the job again and let that copy run too.
      const isPlaced = () => starting.every(({ placedOffset }) => placedOffset <= this.#log.highWatermark);
      if (!isPlaced()) await this.#placing;
      if (this.isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
      if (isPlaced() && this.#isLeading) return updated;
    }
    this.#claims?.wake();
    await this.#append(true);
    await this.#untilRelayed(commands);
    return updated;
  }

  /**
   * Resolves once the log shows the effect of every transaction that was committed before the call.
   * @throws KafkaError if that takes too long
   */
  async settle(): Promise<void> {
    const deadlineMs = this.#host.clock.monotonicMs() + COMMIT_WAIT_MS.max;
    await this.#awaitCommitted();
    let offset = this.#committedOffset;
    await this.#until(deadlineMs, () => {
      offset = Math.min(offset, this.#committedOffset);
      return offset <= this.#log.highWatermark;
    });
  }

  /**
   * Resolves once the jobs' present state is durable. Until then, lookups return the one before.
   * @throws KafkaError if it could not be replicated
   */
  async untilDurable(): Promise<void> {
    if (!this.#lastAppend || this.#lastAppend.endOffset <= this.#log.highWatermark) return;
    const { errorCode, errorMessage } = await this.#lastAppend.pending;
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode, errorMessage);
  }

  /** The estimated memory of the jobs of both kinds. */
  get bytes(): number {
    return this.table.store.bytes + ((this.#loadedClaims ?? this.#claims?.table.store)?.maps.bytes ?? 0);
  }

  get isLoaded(): boolean {
    return this.#isLoaded;
  }

  /** Deletes up to half of the completed jobs before their time, or else events, and returns their number. */
  evict(): number {
    if (!this.#isWritable) return 0;
    const countMax = Math.min(EVICTED_PER_CALL, Math.ceil(this.#completedCount / 8));
    const count = this.table.evict(countMax) || (this.#claims?.table.evict(countMax) ?? 0);
    this.#flushClaims();
    this.#flush();
    return count;
  }

  get completedShare(): number {
    const { unfinished, finishedCount } = this.table.store;
    return (
      this.#completedCount / (unfinished.size + finishedCount + (this.#claims?.table.store.size ?? 0) || 1)
    );
  }

  get #completedCount(): number {
    return this.table.store.evictable.size + (this.#claims?.table.store.lists.completed.size ?? 0);
  }

  /** The claimable jobs, once the log is loaded. */
  get claims(): ClaimService | undefined {
    return this.#claims;
  }

  /** Returns the claimable jobs, once they reflect the whole log. @throws KafkaError if this node no longer leads */
  async currentClaims(): Promise<ClaimService> {
    while (!this.isCurrent) await this.#read();
    if (!this.#isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    return this.#claims as ClaimService;
  }

  /** Call it after each change of the metadata. */
  onImage(): void {
    if (this.#isLoaded) this.#watch.onImage(this.#host.image(), this.#targets);
    this.#claims?.wake();
  }

  /** Runs the periodic checks. */
  tick(): void {
    this.#follow();
    if (!this.#isWritable || this.#log.highWatermark < this.#tickOffset) this.#claims?.table.onOutage();
    this.#tickOffset = this.#log.logEndOffset;
    if (!this.#isWritable) return;
    this.#claims?.table.sweep();
    this.#flushClaims();
    this.table.expire(this.#nowMs - (this.topic.config.jobs?.retentionMs ?? 0), EXPIRED_PER_TICK);
    this.onImage();
    // A move writes its command before it finishes the ticket, so that command must have been read.
    if (this.isCurrent) this.#watch.tick(this.#host.image(), this.#targets, this.#inbox.movingTokens());
    this.#append(this.#unconfirmed.length > 0).catch(() => {});
  }

  async contentsOf(tokens: readonly string[]): Promise<(JobContent | undefined)[]> {
    const { leaders, nodeId } = this.#host;
    const records = await findNewest(
      {
        topic: this.topic.name,
        isolationLevel: 0,
        send: (request) => leaders.lookupKeys(nodeId, request),
        onFailure: (error) => Promise.reject(error),
      },
      tokens.map((token) => textBytes(CONTENT_KEY_PREFIX + token)),
    );
    return records.map((record) => contentIn(record?.headers ?? [])).map((each) => each && copyOf(each));
  }

  onWritten(tickets: readonly Ticket[], partition: number, baseOffset: number): void {
    this.onImage();
    const unplaced = tickets.flatMap((ticket) => (ticket.job.unsent === ticket ? ticket.job : []));
    for (const [at, ticket] of tickets.entries())
      this.table.onWritten(ticket, partition, baseOffset < 0 ? -1 : baseOffset + at);
    if (baseOffset < 0) {
      this.#flushPositions(unplaced);
      return;
    }
    for (const job of unplaced) job.placedOffset = NOT_STORED;
    this.#deadlines.set(POSITION_DELAY_MS, () => this.#storePositions(unplaced));
    this.#flush();
  }

  #storePositions(jobs: readonly TrackedJob[]): void {
    const unstored = jobs.filter(
      ({ placedOffset, isFinished }) => placedOffset === NOT_STORED && !isFinished,
    );
    if (unstored.length === 0) return;
    for (const job of unstored) this.table.rewrite(job);
    this.#flushPositions(unstored);
  }

  onRejected(ticket: Ticket, reason: string): void {
    const { job, destination } = ticket;
    if (job.unsent !== ticket) return;
    this.#host.logger.warn(
      { topic: this.topic.name, id: job.id, destination, reason },
      job.state === 'failed'
        ? 'The dead-letter topic rejected a tracked job'
        : 'A queue rejected a tracked job',
    );
    this.table.onRejected(ticket, reason);
    this.#flush();
  }

  close(): void {
    this.isClosed = true;
    this.#partition.waiters.consumerFetches.delete(this.#watcher);
    this.#claims?.close();
    this.#deadlines.clear();
    this.relay.close();
  }

  get #nowMs(): number {
    return Math.floor(this.#host.jobClock.nowMs());
  }

  get #hasRecords(): boolean {
    return this.#host.image().featureLevel >= FEATURE_LEVEL.jobRecords;
  }

  get #targets(): readonly string[] {
    return this.topic.config.jobs?.targets ?? [];
  }

  /** True if the table reflects the whole log, with its committed commands. */
  get isCurrent(): boolean {
    return this.#isLoaded && this.#nextOffset >= this.#log.logEndOffset && !this.#inbox.hasCommitted;
  }

  get #isLeading(): boolean {
    return !this.isClosed && this.#partition.ledFor(-1, -1) === this.leader;
  }

  /** Changing the table while appends are bound to fail would only force it to be loaded again. */
  get #isWritable(): boolean {
    return (
      this.#isLoaded &&
      this.#isLeading &&
      this.leader.core.hasEnoughReplicas &&
      this.#log.hasRoom &&
      !isFrozen(this.#host.image(), this.#topic.id)
    );
  }

  #checkWritable(): void {
    if (this.#isWritable) return;
    if (!this.#isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    const frozen = frozenAppendError(this.#host.image(), this.#topic.id);
    if (frozen) throw frozen;
    throw this.#log.hasRoom
      ? new KafkaError('NOT_ENOUGH_REPLICAS', this.leader.core.describeShortage())
      : new KafkaError('KAFKA_STORAGE_ERROR', `the disk of the leader of ${this.topic.name} is full`);
  }

  /**
   * Reads the log, and waits for the markers of the transactions that are committed and concern the same jobs as the
   * commands. A producer learns of its commit before those are written, and its next call must not overtake them.
   */
  async #awaitCommitted(commands?: readonly JobCommand[]): Promise<void> {
    const { clock, confirmImage, image } = this.#host;
    while (!this.isCurrent) await this.#read();
    const isAboutAll = !commands || commands.some(({ id }) => id === '');
    const producers = this.#inbox.producers(isAboutAll ? undefined : new Set(commands.map(({ id }) => id)));
    if (producers.length === 0) return;
    const open = new Map(producers.map((id) => [id, this.#inbox.transactionOf(id)]));
    await confirmImage();
    const committing = [...image().openTransactions.values()].flatMap(({ state, marker }) =>
      state === 'PrepareCommit' && marker && open.has(marker.producerId) ? marker.producerId : [],
    );
    await this.#until(clock.monotonicMs() + COMMIT_WAIT_MS.max, () =>
      committing.every((id) => this.#inbox.transactionOf(id) !== open.get(id)),
    );
  }

  /** Follows the log until the table is current and the condition holds. */
  async #until(deadlineMs: number, isDone: () => boolean): Promise<void> {
    const { clock, timers } = this.#host;
    for (;;) {
      while (!this.isCurrent) await this.#read();
      if (!this.#isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
      if (isDone()) return;
      if (clock.monotonicMs() >= deadlineMs)
        throw new KafkaError(
          'OFFSET_NOT_AVAILABLE',
          `a committed transaction has not reached ${this.topic.name} yet`,
        );
      await sleep(timers, COMMIT_WAIT_MS.poll);
    }
  }

  /** Any producer can write a tracking header, so a record from a queue that is not a target gets no status. */
  #execute(command: JobCommand, isCommitted: boolean): JobResult {
    if (mayReopen(command) && whyForbidden(command.topic, this.topic) !== undefined) return UNTRACKED;
    const result = execute(this.table, (this.#claims as ClaimService).table.store, command, isCommitted);
    return result.errorCode === ERROR_CODE.NONE ? result : this.#reject(result);
  }

  #openClaims(loaded: LoadedClaims): ClaimService {
    const { clock, image, meter, logger, hasRecords } = this.#host;
    const { owner: queue } = this;
    const rules: ClaimRules = {
      queue,
      topicId: this.#topic.id,
      nowMs: () => this.#nowMs,
      monotonicMs: () => clock.monotonicMs(),
      advanceMs: () => clock.timeAdvance?.totalMs ?? 0,
      config: () => shareConfigOf(image(), queue),
      maxMessageBytes: () => this.#topic.config.maxMessageBytes,
      checkRoom: () => this.#full,
      hasPlainJobs: () => hasRecords(queue),
      tracked: this.table.store,
      onStalled: ({ id }) => {
        meter.counter(JOB_METRICS.events, 'lease_lost').add();
        logger.warn({ topic: this.topic.name, queue, id }, EVENT_MESSAGES.lease_lost as string);
      },
    };
    const table = new ClaimTable(rules, loaded.maps, (error) => this.#reject(rejection(error)));
    const host = {
      isLeading: () => this.#isLeading,
      beginChange: () => {
        this.#checkWritable();
        this.#full = this.#host.checkRoom(this);
      },
      commit: (records: RecordContent[]) => this.#commit(records),
    };
    return new ClaimService(table, host, clock, this.#deadlines);
  }

  #flushClaims(records = this.#claims?.table.store.takeRecords() ?? []): void {
    for (const group of groupsOf(records, this.topic.config.maxMessageBytes))
      this.table.store.writeGroup(group);
  }

  /** Without records, it writes only if a deposed leader could otherwise confirm what it has read. */
  async #commit(records: RecordContent[]): Promise<void> {
    const { logEndOffset, highWatermark } = this.#log;
    if (records.length === 0 && this.#host.hasLease()) {
      if (highWatermark >= logEndOffset) return;
      const last = this.#lastAppend?.endOffset === logEndOffset ? await this.#lastAppend.pending : undefined;
      if (last?.errorCode === ERROR_CODE.NONE) return;
    }
    if (records.length === 0) this.#checkWritable();
    this.#flushClaims(records);
    await this.#append(records.length === 0);
  }

  #reject(result: JobResult): JobResult {
    this.#host.meter.counter(JOB_METRICS.events, 'rejected').add();
    this.#host.logger.warn({ topic: this.topic.name, reason: result.text }, 'Rejected a job command');
    return result;
  }

  #onEvent(event: JobEvent, { id, queue }: TrackedJob): void {
    const message = EVENT_MESSAGES[event];
    this.#host.meter.counter(JOB_METRICS.events, event).add();
    if (message) this.#host.logger.warn({ topic: this.topic.name, queue, id }, message);
  }

  /** A job with a key must be in its queue first, or the caller's next job for that key could overtake it. */
  async #untilRelayed(commands: readonly JobCommand[]): Promise<void> {
    const isFlush = commands.some(({ type }) => type === JOB_COMMAND.flush);
    const keyed = commands
      .filter(({ type, jobs }) => type === JOB_COMMAND.add && jobs[0]?.key)
      .map(({ token }) => token);
    if (!isFlush && keyed.length === 0) return;
    const tokens = new Set(keyed);
    const isWanted = ({ job: { token, state } }: Ticket) =>
      isFlush || (state === 'waiting' && tokens.has(token));
    if (!(await this.relay.flush(isWanted, RELAY_WAIT_MS)))
      throw new KafkaError('REQUEST_TIMED_OUT', 'the jobs are stored, but have not reached their queue yet');
  }

  /** Appends the table's records without waiting. The next tick makes up for a failure. */
  #flush(): void {
    this.#append(false).catch(() => {});
  }

  /** Like `flush`, when the records include the first position of these jobs. */
  #flushPositions(jobs: readonly TrackedJob[]): void {
    const appended = this.#append(false).catch(() => {});
    if (jobs.length > 0) this.#placing = appended;
    for (const job of jobs) job.placedOffset = this.#log.logEndOffset;
  }

  /** Appends the table's records synchronously. With `isBarrier`, it writes even if there are none. */
  async #append(isBarrier: boolean): Promise<void> {
    if (this.isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    let effects = this.table.takeEffects();
    if (effects.groups.length === 0) {
      if (!isBarrier && effects.issued.length + effects.withdrawn.length === 0) return;
      this.table.store.deleteKey(BARRIER_KEY);
      effects = { ...effects, groups: this.table.takeEffects().groups };
    }
    const { groups } = effects;
    const baseOffset = this.#log.logEndOffset;
    const count = groups.reduce((sum, group) => sum + group.length, 0);
    const batches = batchesOf(groups.splice(0), Math.floor(this.#host.clock.wallMs()));
    const pending = this.#isLeading
      ? outsideIsolation(this.#host.crash, () => this.leader.produce(batches, -1, WRITE_TIMEOUT_MS, {}))
      : undefined;
    if (pending) this.#lastAppend = { endOffset: baseOffset + count, pending };
    // The table must not be used once it has records that the log lacks.
    if (this.#log.logEndOffset !== baseOffset + count) this.close();
    else if (this.#nextOffset === baseOffset) this.#nextOffset += count;
    if (this.#committedOffset === Number.POSITIVE_INFINITY) this.#committedOffset = baseOffset + count;
    const isTracked = effects.issued.length + effects.withdrawn.length > 0 || isBarrier;
    if (isTracked) this.#unconfirmed.push(effects);
    const { errorCode, errorMessage } = (await pending) ?? { errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER };
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode, errorMessage);
    const confirmed = this.#unconfirmed.splice(0, this.#unconfirmed.indexOf(effects) + 1);
    for (const { issued } of confirmed) this.relay.enqueue(issued);
    const withdrawn = confirmed.flatMap((each) => each.withdrawn);
    if (withdrawn.length > 0) await atMost(this.#host.timers, RELAY_WAIT_MS, this.relay.withdraw(withdrawn));
  }

  #follow(): void {
    if (this.#reading || this.isCurrent || !this.#isLeading) return;
    const read = async () => {
      while (!this.isCurrent) await this.#read();
    };
    read().catch((err: unknown) => {
      discardAfter(err, this.#host.isolationOf(this.#topic.id));
      if (!(err instanceof KafkaError || isIsolated(err))) this.#host.crash(asError(err));
      if (this.#isLeading)
        this.#host.logger.error({ topic: this.topic.name, err }, 'Cannot read a status topic');
    });
  }

  #read(): Promise<void> {
    this.#reading ??= this.#readNext().finally(() => {
      this.#reading = undefined;
    });
    return this.#reading;
  }

  async #readNext(): Promise<void> {
    const log = this.#log;
    if (!this.#isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    if (this.#indexing) return await this.#indexNext(this.#indexing);
    if (this.#nextOffset < log.logEndOffset) {
      const { records } = await outsideIsolation(this.#host.crash, () =>
        log.read(this.#nextOffset, READ_BYTES, log.logEndOffset),
      );
      const batches = records.flatMap((run) => splitBatches(run));
      if (batches.length === 0)
        throw new KafkaError('KAFKA_STORAGE_ERROR', `offset ${this.#nextOffset} cannot be read`);
      for (const batch of batches) {
        if (!hasCodec(compressionOf(batch))) await loadCodec(compressionOf(batch));
        this.#apply(batch);
      }
      for (const run of records) this.#host.slabs.release(run);
    }
    if (this.#nextOffset < log.logEndOffset) {
      // Reads from memory do not yield to the event loop by themselves.
      if (!this.#isLoaded) await this.#nextTurn();
      return;
    }
    if (this.#loadedClaims) {
      this.#indexing = this.#index(this.#loadedClaims);
      return;
    }
    const isFirst = !this.#isLoaded;
    this.#isLoaded = true;
    this.#runInbox(isFirst && this.#unconfirmed.length > 0);
    if (this.#inbox.hasCommitted) await this.#nextTurn();
  }

  async #indexNext(steps: LoadSteps): Promise<void> {
    try {
      if (runSlice(steps)) this.#indexing = undefined;
      else await this.#nextTurn();
    } catch (error) {
      // A generator that has thrown would seem to be done.
      this.close();
      throw error;
    }
  }

  *#index(loaded: LoadedClaims): LoadSteps {
    const claims = this.#openClaims(loaded);
    yield* claims.table.load(loaded);
    yield* this.table.finishLoading((ticket) => this.relay.restore(ticket));
    // The time of the load does not count against locks and sessions.
    claims.table.onOutage();
    this.#claims = claims;
    this.#loadedClaims = undefined;
    // The loaded records may not be durable yet, so a barrier precedes the restored tickets.
    if (this.relay.size > 0) this.#unconfirmed.push({ groups: [], issued: [], withdrawn: [] });
  }

  #nextTurn(): Promise<void> {
    return new Promise((resolve) => this.#host.timers.soon(resolve));
  }

  #apply(batch: Uint8Array): void {
    const header = readBatchHeader(batch);
    const { attributes, producerId } = header;
    const marker = (attributes & ATTRIBUTE.control) === 0 ? null : readMarker(batch);
    const transaction = (attributes & ATTRIBUTE.transactional) === 0 ? -1 : producerId;
    if (marker) this.#inbox.onMarker(producerId, marker.isCommit);
    for (const record of marker === null ? readable(batch) : []) {
      // Compaction can merge records that are already applied into one batch with later records.
      if (record.offset < this.#nextOffset || record.key === null) continue;
      const key = readUtf8(record.key);
      if (key.startsWith(COMMAND_KEY_PREFIX)) this.#inbox.onRecord(key, record.value, transaction);
      else if (this.#loadedClaims && transaction < 0) {
        // The status of a claimable job may have replaced another one.
        const isClaimable = this.#loadedClaims.load(key, record);
        this.table.store.load(key, isClaimable ? { ...record, value: null } : record);
      }
    }
    this.#nextOffset = Math.max(this.#nextOffset, lastOffsetOf(header) + 1);
  }

  /**
   * Runs the next committed commands. Their transaction cannot fail any more, so the memory limit applies only to the
   * ticks of schedules, which nothing else would stop.
   */
  #runInbox(isBarrier: boolean): void {
    this.onImage();
    const entries = this.#inbox.take(COMMITTED_PER_TURN);
    const full = entries.some(([, command]) => isTick(command)) ? this.#host.checkRoom(this) : undefined;
    for (const [key, command] of entries) {
      const problem = command
        ? (checkCommand(command, this.owner, this.#hasRecords) ?? (isTick(command) ? full : undefined))
        : new KafkaError('INVALID_RECORD', `${key} is not a command`);
      if (problem) this.#reject(rejection(problem));
      else if (command && this.#execute(command, true).verdict === JOB_VERDICT.ignored && isTick(command))
        this.#host.meter.counter(SCHEDULER_METRICS.skippedTicks).add();
      this.table.store.deleteKey(key);
      this.#committedOffset = Number.POSITIVE_INFINITY;
    }
    // Otherwise the records stay in the table's effects until a tick or a command can append them.
    if (this.#isWritable) this.#append(isBarrier).catch(() => {});
  }
}

const isTick = (command: JobCommand | undefined): boolean =>
  command?.type === JOB_COMMAND.add && parseOptions(command.jobs[0]?.options ?? null)?.schedule !== undefined;

const hasDelay = ({ type, delayMs, jobs }: JobCommand): boolean =>
  (type === JOB_COMMAND.reschedule && delayMs > 0) || jobs.some((job) => job.delayMs > 0);

/** The commands of workers and of moves are ordered by their lease and position, not by time. */
const isFromClient = ({ type, attempt }: JobCommand): boolean => attempt === 0 && type !== JOB_COMMAND.placed;

/** A producer can write a batch that exceeds the decoder's limits. It holds no status, so it is skipped. */
function readable(batch: Uint8Array): ReturnType<typeof decodeRecords> {
  try {
    return decodeRecords(batch);
  } catch {
    return [];
  }
}
