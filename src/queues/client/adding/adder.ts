/**
 * Adds, cancels and schedules the jobs of a queue. A plain job is produced directly to the queue's topic. A job
 * with an id or a delay is produced to the delay topic, whose leader deduplicates it and moves it when it is due. A
 * tracked job goes to the leader of the status topic.
 */

import { AdminCalls } from '../../../core/client/admin/calls.ts';
import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import type { CloseOptions } from '../../../core/client/close-limit.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { held } from '../../../core/client/producer/held-value.ts';
import { Producer } from '../../../core/client/producer/producer.ts';
import type { RecordMetadata } from '../../../core/client/producer/record.ts';
import {
  copied,
  type IdCheck,
  RecordSerializer,
  type SerializedRecord,
} from '../../../core/client/producer/record-serializer.ts';
import { string } from '../../../core/client/serde.ts';
import { abortable, atMostUntil, onAbort, throwIfAborted } from '../../../core/client/waiting.ts';
import { type WriteDeadline, within } from '../../../core/client/write-deadline.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { DELAY_HEADER, positionalJobId, SCHEDULE_PREFIX } from '../../protocol/delay-headers.ts';
import { JOB_COMMAND } from '../../protocol/messages/update-jobs.ts';
import { cancelUntracked } from '../admin/job-control.ts';
import { SCANNED_JOBS_MAX } from '../admin/plain-jobs.ts';
import { findRetries, removeRetries } from '../admin/retries.ts';
import { ClaimableDelays } from '../claims/claimable-delays.ts';
import type { QueueContext } from '../context.ts';
import { PRIORITIES } from '../names.ts';
import { tracedAdd } from '../tracking/traced-add.ts';
import type { Holder, TrackedJobs } from '../tracking/tracked-jobs.ts';
import {
  type AddedJob,
  AddManyError,
  type AddOptions,
  type DelayedJob,
  type JobOptions,
  type JobSchedule,
  type NewJob,
  type QueueAddOptions,
  type QueueWriteOptions,
  type ScheduleOptions,
} from './add-types.ts';
import { DelayPages, listDelayed, listSchedules } from './delayed-jobs.ts';
import { wasIgnored } from './ignored.ts';
import {
  checkHeaders,
  checkOptions,
  checkOptionsAfterText,
  checkTracked,
  checkValue,
  delayedContent,
  delayKey,
  type Instructions,
  invalidJob,
  isChildToken,
  jobInstructions,
  needsTracking,
  placeOf,
  scheduleInstructions,
  storedOptionsOf,
  timingOf,
  trackedId,
  withName,
  withoutTracking,
} from './job-options.ts';
import { ReplacedRetries } from './replaced-retries.ts';
import { WholeCall } from './whole-call.ts';

/** The leader reads a whole batch to move one of its records, so batches of delayed jobs are small. */
const DELAY_BATCH_BYTES = 16_384;
const NO_OPTIONS = {};
/** The usual form of a job's name in BullMQ. */
const JOB_NAME = /^[a-z][\w.:-]{2,63}$/i;
const CANNOT_DISCARD = ['UNSUPPORTED_VERSION', 'GROUP_AUTHORIZATION_FAILED', 'TOPIC_AUTHORIZATION_FAILED'];

interface Write<V> {
  /** Undefined for a cancellation. */
  readonly value: V | undefined;
  readonly job: JobOptions;
  readonly options: QueueAddOptions;
  /** The key and the headers in the delay topic, if the record goes there. */
  readonly delay: { readonly key: string; readonly instructions: Instructions } | undefined;
  /** Resolves once the record may be sent. */
  readonly after?: Promise<unknown> | undefined;
  readonly idCheck?: IdCheck;
  readonly tracked?: {
    readonly id: string;
    readonly token: string;
    readonly delayMs: number;
    readonly dueAt: number;
    readonly priority: number;
    readonly options: string | null;
    readonly rerun: boolean;
    readonly receipt: string;
  };
}

/** The result of a write: a `Holder` if and only if the job is tracked. */
type Written = RecordMetadata | Holder;

/** The unacknowledged jobs of one key. They all take the same path. */
interface KeyPath {
  readonly route: 'direct' | 'delay' | 'tracked';
  /** Resolves once the key's earlier jobs on another path are acknowledged. */
  readonly cleared: Promise<unknown> | undefined;
  last: Promise<unknown> | undefined;
}

export class JobAdder<V> {
  readonly #context: QueueContext<V, unknown>;
  readonly #tracked: TrackedJobs<unknown>;
  readonly #serializer: RecordSerializer<string, V>;
  readonly #replaced: ReplacedRetries;
  readonly #paths = new Map<string, KeyPath>();
  /** A separate producer, so that a slow delay topic does not use up the in-flight requests of plain jobs. */
  readonly #delayProducer: Producer;
  /** Resolves once every write that waits for a topic or a schema has reached its producer. */
  #preparing: Promise<unknown> | undefined;

  constructor(context: QueueContext<V, unknown>, tracked: TrackedJobs<unknown>) {
    this.#context = context;
    this.#tracked = tracked;
    this.#replaced = new ReplacedRetries(context.cluster, context.name);
    this.#serializer = new RecordSerializer<string, V>(
      { key: string, value: context.value } as never,
      context.cluster.runtime,
    );
    this.#delayProducer = new Producer(context.cluster, { lingerMs: 0, batchBytes: DELAY_BATCH_BYTES }, () =>
      this.#serializer.idCheck(),
    );
  }

  /** `third` is a surplus argument of `queue.add`. */
  add(
    value: V,
    options: AddOptions = NO_OPTIONS,
    deadline?: WriteDeadline,
    third?: unknown,
  ): Promise<AddedJob> {
    return within(
      deadline,
      this.#context.name,
      this.#add('add', value, options, limited(options, deadline), third),
    );
  }

  async addMany(
    jobs: readonly NewJob<V>[],
    options: QueueAddOptions = NO_OPTIONS,
    deadline?: WriteDeadline,
  ): Promise<AddedJob[]> {
    if (!Array.isArray(jobs)) throw invalidJob('addMany expects an array of jobs, [{ value }, ...]');
    checkOptions('timed', options);
    const { transaction, signal } = options;
    // A signal that fires later must not fail the transaction.
    const whole =
      signal && !signal.aborted && !transaction ? new WholeCall(this.#context.cluster) : undefined;
    const each = { transaction, signal: signal?.aborted ? signal : undefined };
    const added = jobs.map((job) => {
      const own = whole ? whole.part(deadline) : deadline?.part();
      const limits = whole ? { signal: whole.signal, deadline: own } : limited(each, own);
      return within(own, this.#context.name, this.#add('job', job?.value, job, limits)).catch(asError);
    });
    const stopListening = onAbort(signal, () => whole?.abort(signal?.reason));
    const results = await abortable(Promise.all(added), signal).finally(stopListening);
    const first = results.find((result) => result instanceof Error);
    if (first) throw new AddManyError(results, first);
    return results as AddedJob[];
  }

  async cancel(id: string, options: QueueWriteOptions = NO_OPTIONS): Promise<boolean> {
    checkOptions('timed', options);
    const key = delayKey(id);
    const tracked = this.#tracked;
    const mayBeTracked = !id.startsWith('odradek.');
    // An earlier add of this caller may still be waiting for its topics.
    await this.#preparing;
    throwIfAborted(options.signal);
    const isKnown = mayBeTracked && tracked.isKnown;
    if (isKnown && (await tracked.cancel(id, options))) return true;
    if (await this.#remove(key, options)) return true;
    if (
      mayBeTracked &&
      !isKnown &&
      (await tracked.exists(options.signal)) &&
      (await tracked.cancel(id, options))
    )
      return true;
    const { cluster, name, topics } = this.#context;
    const topic = /^(.+)-\d+-\d+$/.exec(id)?.[1];
    if (options.transaction) return false;
    const calls = new AdminCalls(cluster, options.signal ? { signal: options.signal } : {});
    try {
      if (isChildToken(id) || PRIORITIES.some((priority) => topics[priority] === topic))
        return await cancelUntracked(calls, name, id);
      const retries = await findRetries(calls, name, new Set([id]));
      if (await removeRetries(calls, name, retries, 'the job was cancelled')) return true;
      return cluster.runtime.allJobs === true && (await cancelUntracked(calls, name, id, SCANNED_JOBS_MAX));
    } catch (error) {
      if (isUnknownTopic(error)) return false;
      // A program that may only add jobs, or that uses an older cluster, relies on getting false here.
      if (!(error instanceof KafkaError && CANNOT_DISCARD.includes(error.code))) throw error;
      cluster.warnOnce(`A job that is already in the queue ${name} cannot be cancelled: ${error.message}`);
      return false;
    }
  }

  /** Adds a tracked job, and returns the job that has its id afterwards. In a transaction, only a receipt can name it. */
  addTracked(value: V, job: JobOptions, options: QueueAddOptions, receipt = ''): Promise<Holder> {
    checkTracked(job);
    const token = this.#tracked.newToken();
    const id = job.jobId === undefined ? token : trackedId(job.jobId);
    const { delayMs, dueAt } = timingOf(job);
    const { priority } = placeOf(job);
    const tracked = {
      id,
      token,
      delayMs,
      dueAt,
      priority,
      options: storedOptionsOf(job),
      rerun: job.rerun === true,
      receipt,
    };
    return this.#write({ value, job, options, delay: undefined, tracked }) as Promise<Holder>;
  }

  async schedule(id: string, value: V, options: ScheduleOptions, deadline?: WriteDeadline): Promise<void> {
    checkOptions('schedule', options);
    checkValue(value);
    const delay = { key: delayKey(id, SCHEDULE_PREFIX), instructions: scheduleInstructions(id, options) };
    const written = this.#produce({ value, job: options, options: limited(options, deadline), delay });
    // A schedule is never ignored, but the lost response may have rejected it.
    wasIgnored(await within(deadline, this.#context.name, written));
  }

  async unschedule(id: string, options: QueueWriteOptions = NO_OPTIONS): Promise<boolean> {
    return (
      (await this.#remove(delayKey(id, SCHEDULE_PREFIX), options)) ||
      (await new ClaimableDelays(this.#context, options.signal).unschedule(id, options))
    );
  }

  delayed(signal?: AbortSignal): AsyncGenerator<DelayedJob<V>> {
    return listDelayed(this.#context, signal);
  }

  schedules(signal?: AbortSignal): AsyncGenerator<JobSchedule<V>> {
    return listSchedules(this.#context, signal);
  }

  delayPages(): DelayPages<V> {
    return new DelayPages(this.#context);
  }

  get isPreparing(): boolean {
    return this.#preparing !== undefined;
  }

  /** Resolves once every write has its outcome, or has reached its producer. */
  async drain(): Promise<void> {
    await this.#preparing;
    await Promise.all(Array.from(this.#paths.values(), ({ last }) => last));
    await this.#tracked.settled();
  }

  /** Call it after `drain`, and before closing the context's producer. */
  async close(options: Required<CloseOptions>): Promise<void> {
    const { runtime } = this.#context.cluster;
    const deadlineMs = runtime.clock.monotonicMs() + options.timeoutMs;
    await this.#delayProducer.close(options);
    await atMostUntil(runtime, deadlineMs, this.#replaced.settled(), options.signal);
  }

  #add(
    what: 'add' | 'job',
    value: V,
    job: JobOptions,
    options: QueueAddOptions,
    third?: unknown,
  ): Promise<AddedJob> {
    try {
      if (what === 'add' && typeof value === 'string') {
        const mayBeName = !this.#context.hasValueSerde && JOB_NAME.test(value);
        const warning = checkOptionsAfterText(job, third, mayBeName, this.#context.hasValueSerde);
        if (warning) this.#context.cluster.warnOnce(warning);
      } else checkOptions(what, job);
      checkValue(value);
      if (needsTracking(job) || this.#context.tracksAll)
        return this.addTracked(value, job, options).then(({ id, duplicate }) => ({ id, duplicate }));
      const instructions = jobInstructions(job);
      if (!instructions) return this.#produce({ value, job, options, delay: undefined }).then(addedDirectly);
      const id = job.deduplication?.id ?? job.id ?? this.#tracked.newToken();
      this.#context.hasUntrackedIds = true;
      const after = job.replace && !options.transaction ? this.#replaced.find(id) : undefined;
      const written = this.#produce({ value, job, options, delay: { key: id, instructions }, after });
      const added = written.then((metadata) => ({ id, duplicate: wasIgnored(metadata) }));
      return after ? this.#replaced.removeAfter(added, after) : added;
    } catch (error) {
      return Promise.reject(error);
    }
  }

  async #remove(key: string, options: QueueWriteOptions): Promise<boolean> {
    checkOptions('timed', options);
    const delay = { key, instructions: {} };
    return !wasIgnored(await this.#produce({ value: undefined, job: NO_OPTIONS, options, delay }));
  }

  #produce(write: Write<V> & { readonly tracked?: never }): Promise<RecordMetadata> {
    return this.#write(write) as Promise<RecordMetadata>;
  }

  /** Creates the topics that the leader of the status topic needs for a job. */
  #ensureTracking({
    delayMs,
    dueAt,
    priority,
    options,
    rerun,
  }: NonNullable<Write<V>['tracked']>): Promise<unknown> | undefined {
    const context = this.#context;
    const status =
      priority >= 0 || options !== null || rerun ? this.#tracked.ensureRecords() : context.ensure('status');
    const dead = context.ensure('dead');
    const delayed = delayMs + dueAt > 0 ? context.ensure('delayed') : undefined;
    return status || dead || delayed ? Promise.all([status, dead, delayed]) : undefined;
  }

  #ensureDelay(instructions: Instructions): Promise<unknown> | undefined {
    const delayed = this.#context.ensure('delayed');
    if (instructions[DELAY_HEADER.track] === undefined) return delayed;
    return Promise.all([delayed, this.#tracked.ensureRecords(), this.#context.ensure('dead')]);
  }

  /** Sends a record once its topics and its serializer are ready, in the order of the calls. */
  #write(given: Write<V>): Promise<Written> {
    const idCheck = this.#serializer.idCheck();
    const write = idCheck ? { ...given, idCheck } : given;
    const context = this.#context;
    const target = context.ensure(placeOf(write.job).role);
    const others = write.tracked
      ? this.#ensureTracking(write.tracked)
      : write.delay && this.#ensureDelay(write.delay.instructions);
    const schema = this.#serializer.prepare(context.name);
    const before = this.#preparing;
    if (!target && !others && !schema && !before && !write.after)
      return this.#send(write, this.#recordOf(write));
    if (!write.tracked && !write.delay && !write.options.transaction) context.producer.prepare();
    const ready = within(
      write.options.deadline,
      context.name,
      Promise.all([target, others, schema, write.after]),
    );
    ready.catch(() => {}); // The error is reported below, after the earlier writes.
    // The application may modify the value and the options as soon as the call returns.
    const kept = {
      ...write,
      job: { ...write.job, headers: copied(write.job.headers) },
      value: undefined,
    };
    const value = held(schema && write.value, context.value);
    const record = schema ? undefined : copied(this.#recordOf(write));
    const passed = (async () => {
      await before;
      await ready;
      const outdated = idCheck?.();
      if (outdated) throw outdated;
      throwIfAborted(write.options.signal);
      return { sent: this.#send(kept, record ?? this.#recordOf({ ...kept, value: value() })) };
    })();
    const done = () => {
      if (this.#preparing === turn) this.#preparing = undefined;
    };
    const turn: Promise<void> = passed.then(done, done);
    this.#preparing = turn;
    return abortable(
      passed.then(({ sent }) => sent),
      write.options.signal,
    );
  }

  /** The record's bytes are valid only until the next call. */
  #recordOf({ value, job, delay }: Write<V>): SerializedRecord {
    const { name, topics } = this.#context;
    const topic = topics[placeOf(job).role];
    let plain: ReturnType<RecordSerializer<string, V>['serialize']>;
    try {
      // All topics of a queue share the schema of its main topic.
      const record = { topic: name, key: job.key ?? null, value: value ?? null };
      plain = this.#serializer.serialize(job.headers ? { ...record, headers: job.headers } : record, 0);
    } catch (cause) {
      const message = `a job for ${name} cannot be serialized: ${asError(cause).message}`;
      throw new ClientError('SERIALIZATION_FAILED', message, { cause });
    }
    const headers = withName(withoutTracking(plain.headers ?? []), job.name);
    checkHeaders(headers);
    if (!delay) return { topic, key: plain.key, value: plain.value, serializedHeaders: headers };
    const key = string.serialize(delay.key, name);
    if (value === undefined) return { topic: topics.delayed, key, value: null, serializedHeaders: [] };
    const delayed = delayedContent(
      { ...plain, headers },
      delay.instructions,
      topic === name ? undefined : topic,
    );
    return { topic: topics.delayed, key, value: delayed.value, serializedHeaders: delayed.headers };
  }

  /**
   * Keeps the jobs of a key in order although only some of them pass through the delay or status topic. Its
   * leader acknowledges such a job once it is in the queue, so a job waits for the key's earlier jobs on another path.
   */
  #send(write: Write<V>, record: SerializedRecord): Promise<Written> {
    const {
      job: { key },
      options,
      delay,
      tracked,
    } = write;
    const isImmediate = tracked
      ? tracked.delayMs + tracked.dueAt === 0
      : !delay || delay.instructions[DELAY_HEADER.ms] === '0';
    if (key === undefined || !isImmediate || options.transaction) return this.#dispatch(write, record);
    const route = tracked ? 'tracked' : delay ? 'delay' : 'direct';
    const known = this.#paths.get(key);
    const path: KeyPath = known?.route === route ? known : { route, cleared: known?.last, last: undefined };
    const kept = path.cleared ? copied(record) : record;
    const send = () => this.#dispatch(write, kept);
    const sent = path.cleared?.then(send) ?? send();
    const forget = () => {
      if (this.#paths.get(key)?.last === last) this.#paths.delete(key);
    };
    // A job can be settled before an earlier one, if it fails or has another priority.
    const earlier = path.last;
    const settled = () => (earlier ? earlier.then(forget) : forget());
    const last: Promise<unknown> = sent.then(settled, settled);
    path.last = last;
    this.#paths.set(key, path);
    return sent;
  }

  #dispatch({ job, options, delay, tracked, idCheck }: Write<V>, record: SerializedRecord): Promise<Written> {
    const outdated = idCheck?.();
    if (outdated) return Promise.reject(outdated);
    // Its transaction may have ended, and the record must not fail the next one.
    if (options.deadline?.isExpired) return Promise.reject(options.deadline.error(record.topic));
    if (!tracked) {
      const producer = options.transaction ?? (delay ? this.#delayProducer : this.#context.producer);
      const { signal, timeoutMs, deadline } = options;
      return producer.send(
        record as never,
        (signal ?? timeoutMs ?? deadline) ? { signal, timeoutMs, deadline } : undefined,
      );
    }
    const { id, token, delayMs, dueAt, priority, rerun } = tracked;
    const { topic, key, value, serializedHeaders } = record;
    const content = {
      queue: this.#context.name,
      topic,
      key: key && new Uint8Array(key),
      value: value && new Uint8Array(value),
      headers: serializedHeaders.map(copied),
      delayMs,
      dueAt,
      priority,
      options: tracked.options,
    };
    const command = {
      type: JOB_COMMAND.add,
      id,
      token,
      replace: Boolean(job.replace),
      rerun,
      request: tracked.receipt,
      jobs: [content],
      idCheck,
    };
    return tracedAdd(this.#context.cluster.runtime, command, (traced) => this.#tracked.add(traced, options));
  }
}

/** Replaces `timeoutMs`, which would start again in the producer, with the deadline of the call. */
const limited = (options: QueueAddOptions, deadline: WriteDeadline | undefined): QueueAddOptions =>
  deadline ? { transaction: options.transaction, signal: options.signal, deadline } : options;

const addedDirectly = ({ topic, partition, offset }: RecordMetadata): AddedJob => ({
  id: positionalJobId(topic, partition, offset),
  duplicate: false,
});
