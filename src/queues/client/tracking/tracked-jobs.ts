/** Adds, cancels, looks up and follows the tracked jobs of a queue. The leader of its status topic holds their state. */

import { AdminCalls } from '../../../core/client/admin/calls.ts';
import { TOPIC_RESOURCE } from '../../../core/client/admin/configs.ts';
import { check, isUnknownTopic, only } from '../../../core/client/admin/retry.ts';
import { errorText } from '../../../core/client/error-report.ts';
import { ClientError, closedError } from '../../../core/client/errors.ts';
import { bytes } from '../../../core/client/serde.ts';
import { type Abortable, abortable, abortedError, onAbort } from '../../../core/client/waiting.ts';
import type { WriteDeadline } from '../../../core/client/write-deadline.ts';
import { jsonSafe } from '../../../core/platform/text/json-safe.ts';
import { backoffMs, sleep } from '../../../core/platform/time/retry.ts';
import { fromBase64, toBase64 } from '../../../core/protocol/access/scram.ts';
import { readUtf8, utf8Bytes } from '../../../core/protocol/bytes/utf8.ts';
import { uuidFrom } from '../../../core/protocol/bytes/uuid.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { IncrementalAlterConfigs } from '../../../core/protocol/messages/incremental-alter-configs.ts';
import type { SubscribeOptions } from '../../../live/client/options.ts';
import type { Subscription } from '../../../live/client/subscription.ts';
import type { NewJob } from '../../protocol/job-calls.ts';
import { isReceiptKey } from '../../protocol/job-receipts.ts';
import { ASIDE_KEY_PREFIX, commandRecord, textBytes } from '../../protocol/job-tracking.ts';
import {
  JOB_COMMAND,
  JOB_RESULT_BYTES_MAX,
  JOB_VERDICT,
  type JobCommandInput,
} from '../../protocol/messages/update-jobs.ts';
import type { QueueAddOptions, QueueWriteOptions } from '../adding/add-types.ts';
import { lookupId } from '../adding/job-options.ts';
import { ClaimClient, type ClaimSession } from '../claims/claim-client.ts';
import { followEvents, readLog } from '../claims/job-feeds.ts';
import { QueueContext } from '../context.ts';
import { JOB_TARGETS, jobTargetsOf, PRIORITIES } from '../names.ts';
import { unsupported } from '../unsupported.ts';
import type { JobEvent, JobEventsOptions } from './job-record-types.ts';
import type { JobStatus } from './job-status.ts';
import {
  type CommandResult,
  type FoundStatus,
  hasStatusTopic,
  isFinal,
  parseStatus,
  type SerializedResult,
  StatusTopic,
  type StoredStatus,
} from './status-topic.ts';

const APPEND_CONFIG = 2;
/** The time for which a job may be on its way, as after the commit of an outbox, and the pauses between lookups. */
const ARRIVAL_MS = { wait: 10_000, pauseMin: 20, pauseMax: 500 };

const isForbiddenTarget = (error: unknown) => error instanceof KafkaError && error.code === 'INVALID_CONFIG';

/** The `subscribe` of the client, whose connection the queue shares. */
export type Subscribe = (
  topic: string,
  options: SubscribeOptions<string, Uint8Array>,
) => Subscription<string, Uint8Array>;

/** The job that has an id after an `add`, and the offset from which the status topic has its changes. */
export interface Holder {
  readonly id: string;
  readonly token: string;
  readonly duplicate: boolean;
  readonly statusOffset: number;
}

export class TrackedJobs<R> {
  readonly #queue: QueueContext<unknown, R>;
  readonly #subscribe: Subscribe;
  readonly #calls: AdminCalls;
  /** The status topics by queue. A worker reports the children of a flow to the queue of its root. */
  readonly #topics = new Map<string, StatusTopic>();
  /** The other queues to which the status topic is known to deliver. */
  readonly #allowed = new Set<string>();
  readonly #subscriptions = new Set<Subscription<string, Uint8Array>>();
  /** The other queues that flows have named. */
  readonly others = new Map<string, QueueContext>();
  readonly #sessions = new Map<string, ClaimSession>();
  readonly #closing = new AbortController();
  #tokenPrefix: string | undefined;
  #tokenCount = 0;
  #allowedIn: string | undefined;
  #checkingLevel: Promise<void> | undefined;

  constructor(queue: QueueContext<unknown, R>, subscribe: Subscribe) {
    this.#queue = queue;
    this.#subscribe = subscribe;
    this.#calls = new AdminCalls(queue.cluster, {});
  }

  topicOf(queue = this.#queue.name): StatusTopic {
    const topic = this.#topics.get(queue) ?? new StatusTopic(this.#calls, queue);
    this.#topics.set(queue, topic);
    return topic;
  }

  /** Returns the session for the logs and events that a queue's owner keeps. */
  sessionOf(queue = this.#queue.name): ClaimSession {
    const session = this.#sessions.get(queue) ?? this.#newSession(queue);
    this.#sessions.set(queue, session);
    return session;
  }

  #newSession(queue: string): ClaimSession {
    const options = { timeoutMs: this.#calls.timeoutMs, mayCreate: false, onError() {} };
    return ClaimClient.of(this.#queue.cluster).session(queue, options);
  }

  logOf(id: string, signal?: AbortSignal): Promise<string[]> {
    if (!signal) return readLog(this.sessionOf(), id);
    // Only closing a session ends its retries.
    const session = this.#newSession(this.#queue.name);
    return readLog(session, id).finally(onAbort(signal, () => void session.close(0, abortedError(signal))));
  }

  events(options: JobEventsOptions = {}): AsyncGenerator<JobEvent> {
    // Unlike `ensure`, this lets an application follow a queue that another one owns.
    const prepare = () => (this.isKnown ? undefined : this.#queue.create('status'));
    return followEvents(this.sessionOf(), prepare, options, this.#closing.signal);
  }

  /** Returns the context of this queue, or of another one with JSON values. */
  contextOf(queue: string): QueueContext {
    if (queue === this.#queue.name) return this.#queue as QueueContext;
    const context = this.others.get(queue) ?? new QueueContext(this.#queue.cluster, queue, {});
    this.others.set(queue, context);
    return context;
  }

  /** Like `ensure('status')` of the context, but also fails if the cluster lacks the feature level of job records. */
  ensureRecords(): Promise<void> | undefined {
    const [created, topic] = [this.#queue.ensure('status'), this.topicOf()];
    if (topic.hasRecords) return created;
    this.#checkingLevel ??= Promise.resolve(created)
      .then(() => topic.requireRecords())
      .finally(() => (this.#checkingLevel = undefined));
    return this.#checkingLevel;
  }

  /** True if the cached metadata has the queue's status topic. */
  get isKnown(): boolean {
    const { cluster, name, topics } = this.#queue;
    return cluster.metadata.topic(topics.status)?.queue === name;
  }

  /** Asks the cluster whether the queue has a status topic. */
  exists(signal?: AbortSignal): Promise<boolean> {
    return hasStatusTopic(new AdminCalls(this.#queue.cluster, { signal }), this.#queue.name);
  }

  /** Returns a string that no other job or request has. */
  newToken(): string {
    this.#tokenPrefix ??= uuidFrom(this.#queue.cluster.runtime.random.bytes(16));
    return `${this.#tokenPrefix}-${++this.#tokenCount}`;
  }

  /** Runs an `add` or `addChildren` command. In a transaction its outcome is decided only by the commit. */
  add(command: JobCommandInput, { transaction, signal, deadline }: QueueAddOptions): Promise<Holder> {
    const { id, token } = command;
    if (deadline?.isExpired) return Promise.reject(deadline.error(this.#queue.name));
    if (transaction)
      return this.#sendIn(transaction, command, signal, deadline).then(() => ({
        id,
        token,
        duplicate: false,
        statusOffset: -1,
      }));
    if (signal?.aborted) return Promise.reject(abortedError(signal));
    const added = this.topicOf()
      .until(signal)
      .send(command, deadline)
      .catch((error) =>
        isUnknownTopic(error) || isForbiddenTarget(error)
          ? this.#addAgain(command, deadline, signal)
          : Promise.reject(error),
      )
      .then(({ verdict, text, statusOffset }) => ({
        id,
        token: text ?? token,
        duplicate: verdict !== JOB_VERDICT.applied,
        statusOffset,
      }));
    return signal ? abortable(added, signal) : added;
  }

  /**
   * Creates the status topic, and returns the size limit of `addClaimable`.
   * @throws KafkaError below the feature level at which a transaction can add claimable jobs and get receipts
   */
  async requireCommittedJobs(): Promise<number> {
    await this.#queue.ensure('status');
    for (;;) {
      const bytesMax = await this.topicOf().committedBytesMax();
      if (bytesMax === 0)
        throw unsupported(FEATURE_LEVEL.committedJobs, 'BullMQ jobs and receipts in an outbox require');
      if (bytesMax !== undefined) return bytesMax;
      // The queue was deleted after this client had cached its topics.
      await this.#queue.create('status');
    }
  }

  /** Adds a claimable job if the transaction commits. Call `requireCommittedJobs` first. */
  addClaimable(job: NewJob, transaction: NonNullable<QueueWriteOptions['transaction']>): Promise<unknown> {
    const { name: queue } = this.#queue;
    const token = this.newToken();
    const jobs = [{ queue, topic: queue, key: null, value: textBytes(JSON.stringify(job)), headers: [] }];
    return this.#sendIn(
      transaction,
      { type: JOB_COMMAND.addClaimable, id: job.id ?? token, token, jobs },
      undefined,
    );
  }

  /** Cancels a job in a status topic that exists. In a transaction, it returns whether the job is unfinished now. */
  async cancel(id: string, { transaction, signal }: QueueWriteOptions): Promise<boolean> {
    const command = { type: JOB_COMMAND.cancel, id, token: this.newToken() };
    if (!transaction) {
      const sent = this.topicOf().until(signal).send(command);
      const result = sent.catch((error) => (isUnknownTopic(error) ? undefined : Promise.reject(error)));
      return (await abortable(result, signal))?.verdict === JOB_VERDICT.applied;
    }
    await this.#sendIn(transaction, command, signal);
    const [found] = await this.topicOf().until(signal).read([id]);
    return found !== undefined && !isFinal(found.status);
  }

  /** Lets the status topic deliver to other queues. The broker requires the WRITE permission on their topics. */
  async allow(queues: Iterable<string>): Promise<void> {
    const { admin, cluster, name, topics } = this.#queue;
    // A new status topic of the same name has none of the old one's targets.
    const topicId = cluster.metadata.topic(topics.status)?.topicId;
    if (topicId !== this.#allowedIn) this.#allowed.clear();
    this.#allowedIn = topicId;
    const unknown = [...queues].filter((queue) => queue !== name && !this.#allowed.has(queue));
    if (unknown.length === 0) return;
    const stored = await admin.describeConfigs({ topic: topics.status });
    const targets = new Set(stored.find((config) => config.name === JOB_TARGETS)?.value?.split(','));
    const missing = unknown.flatMap(jobTargetsOf).filter((topic) => !targets.has(topic));
    // Appending cannot undo the concurrent change of another client.
    const configs = [{ name: JOB_TARGETS, configOperation: APPEND_CONFIG, value: missing.join(',') }];
    const resources = [{ resourceType: TOPIC_RESOURCE, resourceName: topics.status, configs }];
    if (missing.length > 0)
      await this.#calls.retry(async (attempt) =>
        check(
          only(
            (await cluster.sendAny(IncrementalAlterConfigs, { resources, validateOnly: false }, attempt))
              .responses,
          ),
        ),
      );
    for (const queue of unknown) this.#allowed.add(queue);
  }

  /** Yields the current status of a job and each change, up to its final state. */
  async *watch(id: string, { signal }: Abortable): AsyncGenerator<JobStatus<R>> {
    const found = await this.#arrival(
      () => this.#statusOf(id, signal),
      this.#queue.cluster.runtime.edition ? undefined : 0,
      signal,
    );
    if (!found) return;
    const { status, offset } = found;
    yield await this.decode(status);
    if (isFinal(status)) return;
    for await (const change of this.#changes(id, status.tracking.token, offset + 1, signal))
      yield await this.decode(change);
  }

  /** Returns the result of the last job that was added with an id so far, or of the one that an `add` or a receipt names. */
  async resultOf(job: string | Holder, signal: AbortSignal | undefined, timeoutMs?: number): Promise<R> {
    const id = typeof job === 'string' ? job : job.id;
    const final =
      typeof job === 'string'
        ? await this.#lastFinal(id, signal, timeoutMs)
        : await this.#final(job, 0, signal);
    const last = final && (await this.decode(final));
    const name = `the job ${last?.id ?? id} of ${this.#queue.name}`;
    if (!last)
      throw new ClientError(
        'JOB_NOT_FOUND',
        `${name} is unknown, has expired or is not tracked; only a job with jobId or the queue option track has a result`,
      );
    const { state, error, result } = last;
    if (state === 'cancelled')
      throw new ClientError('JOB_CANCELLED', `${name} was cancelled${error ? `: ${error}` : ''}`);
    if (error !== undefined) throw new ClientError('JOB_FAILED', `${name} failed: ${error}`);
    return result as R;
  }

  /** Returns the public form of a status. The result stays in bytes if the serde of another queue has written it. */
  async decode({ tracking: _, serializedResult, ...status }: StoredStatus): Promise<JobStatus<R>> {
    if (!serializedResult) return jsonSafe(status as JobStatus<R>);
    const { name, topics, result: serde } = this.#queue;
    try {
      const value = fromBase64(serializedResult.value);
      if (status.queue !== name) return jsonSafe({ ...status, result: value as R });
      const headers = serializedResult.headers.map(([key, text]) => ({
        key,
        value: text === null ? null : fromBase64(text),
      }));
      await serde.prepareFor?.(value, topics.replies, headers);
      return jsonSafe({ ...status, result: serde.deserialize(value, topics.replies, headers) });
    } catch (cause) {
      const message = `the result of the job ${status.id} of ${name} cannot be deserialized: ${errorText(cause)}`;
      throw new ClientError('SERIALIZATION_FAILED', message, { cause });
    }
  }

  /** Returns a promise if `encode` has to wait. Results have the schema of replies, so that one subject serves both. */
  prepareResult(): Promise<void> | undefined {
    return this.#queue.result.prepare?.(this.#queue.topics.replies);
  }

  /** Returns the fields of a `complete` command. @throws Error if the result cannot be stored */
  encode(result: R): Pick<JobCommandInput, 'text' | 'isSerialized'> {
    const { topics, result: serde, hasResultSerde: isSerialized } = this.#queue;
    const value = serde.serialize(result, topics.replies);
    const wrapped = (): SerializedResult => ({
      value: toBase64(value),
      headers: (serde.headersFor?.(topics.replies, []) ?? []).map((header) => [
        header.key,
        header.value && toBase64(header.value),
      ]),
    });
    const text = isSerialized ? JSON.stringify(wrapped()) : readUtf8(value);
    if (utf8Bytes(text) > JOB_RESULT_BYTES_MAX)
      throw new RangeError(`it has ${utf8Bytes(text)} bytes, and the limit is ${JOB_RESULT_BYTES_MAX}`);
    return { text, isSerialized };
  }

  /** Resolves once the commands so far have their outcome. */
  settled(): Promise<unknown> {
    return Promise.all(Array.from(this.#topics.values(), (topic) => topic.settled()));
  }

  /** Fails the calls that follow a job. */
  close(): void {
    this.#closing.abort();
    for (const subscription of this.#subscriptions) subscription.close();
  }

  /** The queue was deleted after this client had cached its topics. */
  async #addAgain(
    command: JobCommandInput,
    deadline: WriteDeadline | undefined,
    signal: AbortSignal | undefined,
  ): Promise<CommandResult> {
    const { jobs = [] } = command;
    const isDelayed = jobs.some(({ delayMs, dueAt }) => delayMs || dueAt);
    await this.#queue.create('status');
    for (const name of new Set(jobs.map((job) => job.queue))) {
      const queue = this.contextOf(name);
      const used = PRIORITIES.filter((role) => jobs.some(({ topic }) => topic === queue.topics[role]));
      const roles = [...used, 'dead', ...(isDelayed ? (['delayed'] as const) : [])] as const;
      await Promise.all(roles.map((role) => queue.create(role)));
    }
    this.#allowed.clear();
    await this.allow(new Set(jobs.map((job) => job.queue)));
    return await this.topicOf().until(signal).send(command, deadline);
  }

  async #statusOf(key: string, signal: AbortSignal | undefined): Promise<FoundStatus | undefined> {
    return (
      await this.topicOf()
        .until(signal)
        .read([lookupId(key)])
    )[0];
  }

  /** Looks a job up until it exists. It ends before `timeoutMs`, so that an unknown job is reported as such. */
  async #arrival<Found>(
    find: () => Promise<Found | undefined>,
    timeoutMs: number | undefined,
    signal: AbortSignal | undefined,
  ): Promise<Found | undefined> {
    const { clock } = this.#queue.cluster.runtime.realTime;
    const endMs =
      clock.monotonicMs() + Math.min(ARRIVAL_MS.wait, 0.9 * (timeoutMs ?? Number.POSITIVE_INFINITY));
    for (let misses = 1; ; misses++) {
      const startMs = clock.monotonicMs();
      const found = await abortable(find(), signal);
      const nowMs = clock.monotonicMs();
      const pauseMs = backoffMs(misses, ARRIVAL_MS.pauseMin, ARRIVAL_MS.pauseMax);
      if (found || nowMs + pauseMs + 2 * (nowMs - startMs) > endMs) return found;
      await this.#pause(pauseMs, signal);
    }
  }

  async #pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    await abortable(sleep(this.#queue.cluster.runtime.realTime.timers, ms), signal);
    if (this.#closing.signal.aborted) throw closedError('queue');
  }

  async #lastFinal(
    id: string,
    signal: AbortSignal | undefined,
    timeoutMs: number | undefined,
  ): Promise<StoredStatus | undefined> {
    if (isReceiptKey(id)) return await this.#finalByReceipt(id, signal, timeoutMs);
    const found = await this.#arrival(() => this.#statusOf(id, signal), timeoutMs, signal);
    if (!found || isFinal(found.status)) return found?.status;
    const { token, followers = 0 } = found.status.tracking;
    return await this.#final({ id, token, statusOffset: found.offset + 1 }, followers, signal);
  }

  async #finalByReceipt(
    key: string,
    signal: AbortSignal | undefined,
    timeoutMs: number | undefined,
  ): Promise<StoredStatus | undefined> {
    const topic = this.topicOf().until(signal);
    const receipt = await this.#arrival(() => topic.receipt(lookupId(key)), timeoutMs, signal);
    if (!receipt)
      throw new ClientError(
        'JOB_NOT_FOUND',
        `${this.#queue.name} has no ${key}: its transaction has not committed, the source has not delivered the job, or the receipt has expired`,
      );
    if ('error' in receipt)
      throw new ClientError('JOB_FAILED', `${this.#queue.name} rejected the job: ${receipt.error}`);
    const { id, token } = receipt;
    const asideKey = ASIDE_KEY_PREFIX + token;
    // A job stays under that key while it waits for its id, and subscriptions do not deliver such keys.
    for (;;) {
      const aside = await abortable(this.#statusOf(asideKey, signal), signal);
      if (!aside) break;
      if (isFinal(aside.status)) return aside.status;
      await this.#pause(ARRIVAL_MS.pauseMax, signal);
    }
    const found = await abortable(this.#statusOf(id, signal), signal);
    // The job has finished, and was removed or has lost its id to a later one.
    if (found?.status.tracking.token !== token)
      return await abortable(topic.earlierFinal([id, asideKey], token), signal);
    if (isFinal(found.status)) return found.status;
    return await this.#final({ id, token, statusOffset: found.offset + 1 }, 0, signal);
  }

  async #final(
    { id, token, statusOffset }: Omit<Holder, 'duplicate'>,
    followers: number,
    signal: AbortSignal | undefined,
  ): Promise<StoredStatus | undefined> {
    let last: StoredStatus | undefined;
    for await (const status of this.#changes(id, token, statusOffset, signal, followers)) last = status;
    return last;
  }

  /** Yields the changes of one job, and then those of up to `followers` jobs that have waited for its id. */
  async *#changes(
    id: string,
    first: string,
    offset: number,
    signal: AbortSignal | undefined,
    followers = 0,
  ): AsyncGenerator<StoredStatus> {
    if (signal?.aborted) throw abortedError(signal);
    const subscription = this.#subscribe(this.#queue.topics.status, {
      keys: [id],
      value: bytes,
      from: [{ partition: 0, offset }],
      // An open transaction with a command must not hold back the statuses, which are never transactional.
      isolationLevel: 'read_uncommitted',
    });
    const close = () => subscription.close();
    this.#subscriptions.add(subscription);
    signal?.addEventListener('abort', close);
    try {
      let token: string | undefined = first;
      let left = followers;
      for await (const { value } of subscription) {
        const status = parseStatus(value, this.#queue.cluster.runtime);
        token ??= status?.tracking.token;
        if (!status || status.tracking.token !== token) continue;
        yield status;
        if (!isFinal(status)) continue;
        if (left-- === 0 || !status.tracking.followers) return;
        token = undefined;
      }
      throw signal?.aborted ? abortedError(signal) : closedError('queue');
    } finally {
      signal?.removeEventListener('abort', close);
      this.#subscriptions.delete(subscription);
      close();
    }
  }

  #sendIn(
    transaction: NonNullable<QueueWriteOptions['transaction']>,
    command: JobCommandInput,
    signal: AbortSignal | undefined,
    deadline?: WriteDeadline,
  ) {
    const record = {
      topic: this.#queue.topics.status,
      ...commandRecord(
        command.token,
        command,
        this.topicOf().hasRecords ? FEATURE_LEVEL.jobRecords : undefined,
      ),
      serializedHeaders: [],
    };
    return transaction.send(record as never, { signal, deadline });
  }
}
