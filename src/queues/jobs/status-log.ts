/**
 * The shell around a `JobTable`: it loads the table from the status topic, appends the table's records, and acts on
 * its effects once they are durable. An instance lasts for one leader epoch, or until an append fails.
 */

import type { MetadataImage, TopicImage } from '../../cluster/metadata/image.ts';
import { sharePartitionOf } from '../../cluster/metadata/sections/share-state.ts';
import { isFinished } from '../../cluster/metadata/share-ranges.ts';
import { asError } from '../../platform/as-error.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { atMost } from '../../platform/time/retry.ts';
import type { SteadyJobClock } from '../../platform/time/steady-job-clock.ts';
import { hasCodec, loadCodec } from '../../protocol/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { COMMAND_KEY_PREFIX, statusTopicOf } from '../../protocol/job-tracking.ts';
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
import { RecordBatchBuilder } from '../../protocol/record-batch-builder.ts';
import { decodeRecords } from '../../protocol/record-decoder.ts';
import { readMarker } from '../../protocol/transaction-marker.ts';
import { readUtf8 } from '../../protocol/utf8.ts';
import type { Partition } from '../../storage/replication/partition.ts';
import type { PartitionLeader } from '../../storage/replication/partition-leader.ts';
import type { ReplicaLog } from '../../storage/replication/types.ts';
import type { RecordContent } from '../scheduler/routing.ts';
import { checkCommand, checkTargets, mayReopen, whyForbidden } from './command-checks.ts';
import { Inbox } from './inbox.ts';
import { BUSY, type Effects, JobTable, UNTRACKED } from './job-table.ts';
import { JOB_METRICS } from './metrics.ts';
import { Relay, type RelayHost, type RelaySource } from './relay.ts';
import { TrackedJob } from './tracked-job.ts';

const READ_BYTES = 256 * 1024;
/** A batch ends with the command that brings it to this size. */
const BATCH_BYTES = 64 * 1024;
const WRITE_TIMEOUT_MS = 5_000;
/** The longest time for which a response waits for a job to enter or leave its queue. */
const RELAY_WAIT_MS = 1_000;
/** The numbers of statuses that one tick deletes, and of jobs that it compares with their queue or cancels. */
const TICK_WORK = { expire: 20_000, compare: 5_000, cancel: 5_000 };
/** A worker reports the result after the job's own transaction has committed, so it gets this long to do that. */
const REPORT_WAIT_MS = 5_000;
/** Deleting this key changes nothing, but its replication proves that the table is current and durable. */
const BARRIER_KEY = 'odradek.barrier';

export interface StatusHost extends RelayHost {
  readonly slabs: Slabs;
  readonly jobClock: SteadyJobClock;
  /** False if this broker's session may have expired, so that another node may lead the partition. */
  hasLease(): boolean;
  /** Frees memory if necessary, and returns an error if there is still no room for more jobs. */
  checkRoom(): KafkaError | undefined;
}

export interface UpdatedJobs {
  readonly results: JobResult[];
  readonly offset: number;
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
  /** The jobs whose record was found finished, with its offset and the monotonic time of that. */
  readonly #vanished = new Map<TrackedJob, { readonly offset: number; readonly atMs: number }>();
  /** The ids of the topics that jobs are written to, by name, as this leader last saw them. */
  readonly #targetIds = new Map<string, string>();
  #checkedTopics: MetadataImage['topics'] | undefined;
  #comparing: Iterator<TrackedJob> | undefined;
  #topic: TopicImage;
  /** Invariant: the table and the inbox reflect the records below this offset. */
  #nextOffset: number;
  #reading: Promise<void> | undefined;
  /** Once the table is loaded, it is ahead of the log, and only the inbox follows the log. */
  #isLoaded = false;
  /** Resolves once the newest positions are durable, or their append has failed. */
  #placing: Promise<void> | undefined;

  constructor(host: StatusHost, topic: TopicImage, partition: Partition) {
    this.owner = topic.name.slice(0, -statusTopicOf('').length);
    this.incarnation = topic.id.slice(0, 8);
    this.table = new JobTable(this.incarnation);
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
    while (!this.isCurrent) await this.#read();
    this.#checkWritable();
    this.#checkTargetIds();
    // It is not known yet from which of the two times a delay must be counted.
    if (this.#host.jobClock.unconfirmedMs !== 0 && commands.some(({ jobs }) => jobs.some(hasDelay)))
      throw new KafkaError('NOT_ENOUGH_REPLICAS', "the leader's clock has just jumped; retry later");
    const nowMs = this.#nowMs;
    const moving = this.#inbox.movingTokens();
    const isAdding = commands.some(({ type }) => type === JOB_COMMAND.add);
    const full = isAdding ? this.#host.checkRoom() : undefined;
    const offset = this.#log.logEndOffset;
    const starting = commands.flatMap(
      ({ type, id }) => (type === JOB_COMMAND.start && this.table.jobs.get(id)) || [],
    );
    const unplaced = starting.filter(({ content }) => content);
    const results = commands.map((command) => {
      const { type, token } = command;
      const problem =
        checkCommand(command) ??
        (type === JOB_COMMAND.add
          ? (full ?? checkTargets(command, this.topic, this.#host.image()))
          : undefined);
      if (problem) return this.#reject(problem);
      const isMoving =
        type === JOB_COMMAND.flush ? moving?.size : type === JOB_COMMAND.start && moving?.has(token);
      return isMoving ? BUSY : this.#execute(command, nowMs);
    });
    // A job may start before that is durable, because the worker repeats the command while the job runs.
    const mayRun = (at: number) =>
      commands[at]?.type === JOB_COMMAND.start && results[at]?.verdict === JOB_VERDICT.applied;
    if (commands.every((_, at) => mayRun(at)) && this.#host.hasLease()) {
      this.#flushPositions(unplaced);
      // Its position must be durable, or the next leader would write the job again and let that copy run too.
      const isPlaced = () => starting.every(({ placedOffset }) => placedOffset <= this.#log.highWatermark);
      if (!isPlaced()) await this.#placing;
      if (this.isClosed) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
      if (isPlaced() && this.#isLeading) return { results, offset };
    }
    await this.#append(true);
    await this.#untilRelayed(commands);
    return { results, offset };
  }

  /** Deletes the oldest statuses before their time, and returns their number. */
  evict(countMax: number): number {
    if (!this.#isWritable) return 0;
    const count = this.table.expire(Number.POSITIVE_INFINITY, countMax, this.#nowMs);
    this.#flush();
    return count;
  }

  /** Runs the periodic checks. */
  tick(): void {
    this.#follow();
    if (!this.#isWritable) return;
    const nowMs = this.#nowMs;
    this.table.expire(nowMs - (this.topic.config.jobs?.retentionMs ?? 0), TICK_WORK.expire, nowMs);
    this.#checkTargetIds();
    this.table.cancelOrphans(TICK_WORK.cancel, nowMs);
    if (this.isCurrent) this.#compareWithQueues(nowMs);
    this.#append(this.#unconfirmed.length > 0).catch(() => {});
  }

  onWritten(jobs: readonly TrackedJob[], partition: number, baseOffset: number): void {
    this.#checkTargetIds();
    const unplaced = jobs.filter(({ content }) => content);
    for (const [at, job] of jobs.entries())
      this.table.onWritten(job, partition, baseOffset < 0 ? -1 : baseOffset + at);
    this.#flushPositions(unplaced);
  }

  onRejected(job: TrackedJob, reason: string): void {
    this.#host.logger.warn(
      { topic: this.topic.name, id: job.id, reason },
      job.state === 'failed'
        ? 'The dead-letter topic rejected a tracked job'
        : 'A queue rejected a tracked job',
    );
    this.table.onRejected(job, reason, this.#nowMs);
    this.#flush();
  }

  close(): void {
    this.isClosed = true;
    this.#partition.waiters.consumerFetches.delete(this.#watcher);
    this.relay.close();
  }

  get #nowMs(): number {
    return Math.floor(this.#host.jobClock.nowMs());
  }

  /** True if the table reflects the whole log. */
  get isCurrent(): boolean {
    return this.#isLoaded && this.#nextOffset >= this.#log.logEndOffset;
  }

  get #isLeading(): boolean {
    return !this.isClosed && this.#partition.ledFor(-1, -1) === this.leader;
  }

  /** Changing the table while appends are bound to fail would only force it to be loaded again. */
  get #isWritable(): boolean {
    return this.#isLoaded && this.#isLeading && this.leader.core.hasEnoughReplicas && this.#log.hasRoom;
  }

  #checkWritable(): void {
    if (this.#isWritable) return;
    if (!this.#isLeading) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    throw this.#log.hasRoom
      ? new KafkaError('NOT_ENOUGH_REPLICAS', this.leader.core.describeShortage())
      : new KafkaError('KAFKA_STORAGE_ERROR', `the disk of the leader of ${this.topic.name} is full`);
  }

  /** Notices deleted topics. One that was missing from the start does not count, since it may yet be restored. */
  #checkTargetIds(): void {
    const image = this.#host.image();
    if (image.topics === this.#checkedTopics) return;
    this.#checkedTopics = image.topics;
    for (const name of this.topic.config.jobs?.targets ?? []) {
      const [knownId, id] = [this.#targetIds.get(name), image.topicByName(name)?.id];
      if (knownId !== undefined && knownId !== id) this.table.onTopicDeleted(name);
      if (id === undefined) this.#targetIds.delete(name);
      else this.#targetIds.set(name, id);
    }
  }

  /** Any producer can write a tracking header, so a record from a queue that is not a target gets no status. */
  #execute(command: JobCommand, nowMs: number): JobResult {
    const isForeign = mayReopen(command) && whyForbidden(command.topic, this.topic) !== undefined;
    return isForeign ? UNTRACKED : this.table.execute(command, nowMs);
  }

  #reject(problem: KafkaError): JobResult {
    this.#host.meter.counter(JOB_METRICS.events, 'rejected').add();
    this.#host.logger.warn({ topic: this.topic.name, reason: problem.message }, 'Rejected a job command');
    return { errorCode: problem.errorCode, verdict: JOB_VERDICT.ignored, text: problem.message };
  }

  /** A job with a key must be in its queue first, or the caller's next job for that key could overtake it. */
  async #untilRelayed(commands: readonly JobCommand[]): Promise<void> {
    const isFlush = commands.some(({ type }) => type === JOB_COMMAND.flush);
    const keyed = commands.filter(({ jobs }) => jobs[0]?.key).map(({ token }) => token);
    if (!isFlush && keyed.length === 0) return;
    const tokens = new Set(keyed);
    const isWanted = ({ token, state }: TrackedJob) => isFlush || (state === 'waiting' && tokens.has(token));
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
      if (!isBarrier && effects.ready.length + effects.withdrawn.length === 0) return;
      this.table.deleteKey(BARRIER_KEY);
      effects = { ...effects, groups: this.table.takeEffects().groups };
    }
    const { groups } = effects;
    const baseOffset = this.#log.logEndOffset;
    const count = groups.reduce((sum, group) => sum + group.length, 0);
    const batches = batchesOf(groups.splice(0), Math.floor(this.#host.clock.wallMs()));
    const pending = this.#isLeading ? this.leader.produce(batches, -1, WRITE_TIMEOUT_MS, {}) : undefined;
    // The table must not be used once it has records that the log lacks.
    if (this.#log.logEndOffset !== baseOffset + count) this.close();
    else if (this.#nextOffset === baseOffset) this.#nextOffset += count;
    const isTracked = effects.ready.length + effects.withdrawn.length > 0 || isBarrier;
    if (isTracked) this.#unconfirmed.push(effects);
    const { errorCode, errorMessage } = (await pending) ?? { errorCode: ERROR_CODE.NOT_LEADER_OR_FOLLOWER };
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode, errorMessage);
    const confirmed = this.#unconfirmed.splice(0, this.#unconfirmed.indexOf(effects) + 1);
    for (const { ready } of confirmed) this.relay.enqueue(ready);
    const withdrawn = confirmed.flatMap((each) => each.withdrawn);
    if (withdrawn.length > 0) await atMost(this.#host.timers, RELAY_WAIT_MS, this.relay.withdraw(withdrawn));
  }

  #follow(): void {
    if (this.#reading || this.isCurrent || !this.#isLeading) return;
    const read = async () => {
      while (!this.isCurrent) await this.#read();
    };
    read().catch((err: unknown) => {
      if (!(err instanceof KafkaError)) this.#host.crash(asError(err));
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
    if (this.#nextOffset < log.logEndOffset) {
      const { records } = await log.read(this.#nextOffset, READ_BYTES, log.logEndOffset);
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
      if (!this.#isLoaded) await new Promise<void>((resolve) => this.#host.timers.soon(resolve));
      return;
    }
    if (!this.#isLoaded) this.table.finishLoading();
    this.#isLoaded = true;
    this.#runInbox();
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
      else if (!this.#isLoaded && transaction < 0) this.table.load(key, TrackedJob.from(record));
    }
    this.#nextOffset = Math.max(this.#nextOffset, lastOffsetOf(header) + 1);
  }

  /** Runs the committed commands. Their transaction cannot fail any more, so the memory limit does not apply. */
  #runInbox(): void {
    this.#checkTargetIds();
    for (const [key, command] of this.#inbox.take()) {
      const problem = command
        ? checkCommand(command)
        : new KafkaError('INVALID_RECORD', `${key} is not a command`);
      if (problem) this.#reject(problem);
      else if (command) this.#execute(command, this.#nowMs);
      this.table.deleteKey(key);
    }
    // Otherwise the records stay in the table's effects until a tick or a command can append them.
    if (this.#isWritable) this.#flush();
  }

  /**
   * Completes the jobs whose record was acknowledged without a report: by a worker that crashed after its
   * transaction, or by one that does not know of tracking. A move has written its command before it commits.
   * The same pass finds the delayed jobs that have become due.
   */
  #compareWithQueues(nowMs: number): void {
    const { clock, meter } = this.#host;
    const { jobs } = this.table;
    const image = this.#host.image();
    const moving = this.#inbox.movingTokens();
    for (const [job, { offset, atMs }] of this.#vanished) {
      if (clock.monotonicMs() < atMs + REPORT_WAIT_MS) break;
      this.#vanished.delete(job);
      if (jobs.get(job.id) !== job || job.offset !== offset || moving?.has(job.token)) continue;
      this.table.onAcknowledged(job, nowMs);
      meter.counter(JOB_METRICS.events, 'unreported').add();
    }
    this.#comparing ??= jobs.values();
    for (let count = 0; count < TICK_WORK.compare; count++) {
      const { done, value: job } = this.#comparing.next();
      if (done) {
        this.#comparing = undefined;
        return;
      }
      if (job.state === 'delayed') this.table.onTime(job, nowMs);
      const topic = job.offset < 0 || this.#vanished.has(job) ? undefined : image.topicByName(job.topic);
      const progress = topic && sharePartitionOf(image, job.queue, topic.id, job.partition);
      if (progress && isFinished(progress, job.offset))
        this.#vanished.set(job, { offset: job.offset, atMs: clock.monotonicMs() });
    }
  }
}

const hasDelay = ({ delayMs }: JobCommand['jobs'][number]): boolean => delayMs > 0;

/** A producer can write a batch that exceeds the decoder's limits. It holds no status, so it is skipped. */
function readable(batch: Uint8Array): ReturnType<typeof decodeRecords> {
  try {
    return decodeRecords(batch);
  } catch {
    return [];
  }
}

function batchesOf(groups: readonly (readonly RecordContent[])[], timestamp: number): Uint8Array[] {
  const batches: Uint8Array[] = [];
  let builder: RecordBatchBuilder | undefined;
  for (const group of groups) {
    builder ??= new RecordBatchBuilder({
      sizeBytesMax: Number.POSITIVE_INFINITY,
      sizeBytesHint: Math.min(BATCH_BYTES, groups.length * 400),
    });
    for (const { key, value, headers = [] } of group) builder.tryAppend({ timestamp, key, value, headers });
    if (builder.sizeBytes < BATCH_BYTES) continue;
    batches.push(builder.build());
    builder = undefined;
  }
  if (builder) batches.push(builder.build());
  return batches;
}
