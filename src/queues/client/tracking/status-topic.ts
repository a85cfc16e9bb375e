/** Sends commands to the leader of a status topic, and reads the statuses that it stores. */

import { AdminCalls } from '../../../core/client/admin/calls.ts';
import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import type { Cluster } from '../../../core/client/cluster/cluster.ts';
import type { Attempt } from '../../../core/client/cluster/rpc.ts';
import { hasLongInteger, parseExact } from '../../../core/client/exact-json.ts';
import type { JsonContext } from '../../../core/client/json-options.ts';
import type { IdCheck } from '../../../core/client/producer/record-serializer.ts';
import { abortedError } from '../../../core/client/waiting.ts';
import type { WriteDeadline } from '../../../core/client/write-deadline.ts';
import { warnOfDefault } from '../../../core/platform/editions.ts';
import type { Api, RequestOf, ResponseOf } from '../../../core/protocol/api.ts';
import { readUtf8 } from '../../../core/protocol/bytes/utf8.ts';
import { uuidFrom, ZERO_UUID } from '../../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import {
  type FoundRecord,
  findLast,
  findNewest,
  type KeyLookup,
} from '../../../core/protocol/keys/key-lookup.ts';
import { LookupKeys } from '../../../core/protocol/messages/lookup-keys.ts';
import { Metadata } from '../../../core/protocol/messages/metadata.ts';
import {
  BATCH_KEYS_MAX,
  haveLeft,
  LookupBatches,
  type LookupCall,
} from '../../../live/client/lookup-batches.ts';
import type {
  CallFailure,
  ChangeArgs,
  JobChange,
  JobChangeResults,
  JobQueryResults,
} from '../../protocol/job-calls.ts';
import { type Receipt, receiptIn } from '../../protocol/job-receipts.ts';
import {
  ASIDE_KEY_PREFIX,
  CONTENT_KEY_PREFIX,
  childIdOf,
  contentIn,
  type JobContent,
  type StoredJobOptions,
  statusTopicOf,
  textBytes,
} from '../../protocol/job-tracking.ts';
import {
  CLAIMABLE_TOKEN_PREFIX,
  FAILURE_MARK,
  JOB_CALL_LIMITS,
  QueryJobs,
  RunJobCalls,
} from '../../protocol/messages/job-calls.ts';
import { DescribeJobs, JOB_STATES, ListJobs } from '../../protocol/messages/list-jobs.ts';
import {
  contentBytesOf,
  JOB_COMMAND,
  JOB_COMMANDS_MAX,
  JOBS_CLEANED_MAX,
  type JobCommandInput,
  type JobResult,
  ONE_JOB,
  UpdateJobs,
} from '../../protocol/messages/update-jobs.ts';
import { unsupported } from '../unsupported.ts';
import type { JobStateCounts } from './job-record-types.ts';
import type { JobStatus } from './job-status.ts';

const LIST_TRIES_MAX = 3;
const REQUEST_BYTES = 2 ** 20;
const REQUEST_JOBS_MAX = 2_000;
/** A status can have 1 MiB, so a search of a key's history starts with few. */
const HISTORY_LENGTHS = [16, 256];

/** The outcome of a command. The job's later changes have at least `statusOffset` in the status topic. */
export interface CommandResult extends JobResult {
  readonly statusOffset: number;
  /** See `UpdateJobs`. */
  readonly hasPlaced: boolean;
}

/** A result that the queue's serde has serialized. The bytes are in base64. */
export interface SerializedResult {
  readonly value: string;
  readonly headers: readonly (readonly [key: string, value: string | null])[];
}

/** A status as it is stored. */
export interface StoredStatus extends JobStatus {
  readonly tracking: {
    readonly token: string;
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
    /** Missing or 0 if the job entered its queue below the feature level of job records. */
    readonly turn?: number;
    readonly priority?: number;
    readonly isDead?: boolean;
    readonly isUnsent?: boolean;
    readonly isHeld?: boolean;
    /** Only a claimable job has these three. */
    readonly order?: number;
    readonly worker?: string;
    readonly enteredAt?: number;
    /** The number of jobs that wait for the id. */
    readonly followers?: number;
  };
  readonly serializedResult?: SerializedResult;
}

export interface StoredContent extends JobContent {
  readonly options: StoredJobOptions;
}

/** A status, and the offset of its record. */
export interface FoundStatus {
  readonly status: StoredStatus;
  readonly offset: number;
}

/** A command that is not sent, or not retried, once the schema ids in it are invalid. */
export type CheckedCommand = JobCommandInput & { readonly idCheck?: IdCheck | undefined };

interface Pending {
  readonly command: CheckedCommand;
  readonly deadline: WriteDeadline | undefined;
  readonly signal: AbortSignal | undefined;
  resolve(result: CommandResult): void;
  reject(error: unknown): void;
}

/** A node can respond with the same code, but that error has no cause. */
const isUnsent = (error: unknown) =>
  error instanceof KafkaError && error.code === 'BROKER_NOT_AVAILABLE' && error.cause !== undefined;
const isUnsupported = (error: unknown) => error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION';

export const isFinal = ({ state }: JobStatus): boolean =>
  state === 'completed' || state === 'failed' || state === 'cancelled';

/**
 * Returns undefined for a tombstone, or for a record that is not a status. Programs rely on statuses without bigints,
 * so numbers are exact only on request.
 */
export function parseStatus(
  value: Uint8Array | null,
  { json, warnings }: JsonContext,
): StoredStatus | undefined {
  const parse: typeof JSON.parse = json?.numbers === 'exact' ? (text) => parseExact(text) : JSON.parse;
  try {
    const text = value ? readUtf8(value) : 'null';
    const status = parse(text);
    if (warnings && !json?.numbers && hasLongInteger(text))
      warnOfDefault(
        warnings,
        { queue: status?.queue },
        "An integer in a job's result or progress was rounded",
        'json.numbers',
      );
    return typeof status?.tracking?.token === 'string' ? status : undefined;
  } catch {
    return undefined;
  }
}

/** True if the queue has a status topic of its own, or at least one that the caller may use. */
export async function hasStatusTopic(calls: AdminCalls, queue: string): Promise<boolean> {
  const name = statusTopicOf(queue);
  const request = { topics: [{ topicId: ZERO_UUID, name }], allowAutoTopicCreation: false };
  const { topics } = await calls.retry(() => calls.cluster.sendHedged(Metadata, request));
  return topics[0]?.queue === queue;
}

/** True for a job that BullMQ has added. It has neither a ticket nor a dead letter. */
export const isClaimable = ({ tracking }: StoredStatus): boolean =>
  tracking.token.startsWith(CLAIMABLE_TOKEN_PREFIX);

export interface TopicCounts {
  readonly counts: JobStateCounts;
  /** The number of waiting jobs without a ticket. */
  readonly held: number;
  /** The part of `counts` that BullMQ has added, and the number of its workers. */
  readonly claimable: JobStateCounts;
  readonly workers: number;
  /** The reason why new jobs are rejected, or empty. */
  readonly shortage: string;
  readonly backlog?: ResponseOf<typeof DescribeJobs>['backlog'];
  readonly missed?: ResponseOf<typeof DescribeJobs>['missed'];
}

export class StatusTopic {
  readonly name: string;
  readonly #queue: string;
  /** The object whose requests this one shares. It is this one, unless `until` has created it. */
  readonly #shared: StatusTopic;
  #hasRecords = false;
  readonly #calls: AdminCalls;
  readonly #batches = new LookupBatches();
  readonly #ordered: Lane;
  /** The reports of workers overlap with the requests of callers, which may wait for a ticket to be written. */
  readonly #reports: Lane;
  /** A start does not wait for the disk, so it must not wait behind a request that does. */
  readonly #starts: Lane;
  /** True if the previous start waited for the disk anyway, because its ticket was new. */
  #startsWait = false;

  constructor(calls: AdminCalls, queue: string, shared?: StatusTopic) {
    this.name = statusTopicOf(queue);
    this.#queue = queue;
    this.#shared = shared ?? this;
    this.#calls = calls;
    this.#ordered = shared ? shared.#ordered : new Lane(calls, this.name);
    this.#reports = shared ? shared.#reports : new Lane(calls, this.name);
    this.#starts = shared ? shared.#starts : new Lane(calls, this.name);
  }

  /** Returns a view for one call, which starts no attempt once the signal has fired. */
  until(signal: AbortSignal | undefined): StatusTopic {
    return signal
      ? new StatusTopic(new AdminCalls(this.#calls.cluster, { signal }), this.#queue, this.#shared)
      : this;
  }

  /** True once the cluster is known to have the feature level of job records. */
  get hasRecords(): boolean {
    return this.#shared.#hasRecords;
  }

  /** True while a command of a caller has no outcome. */
  get hasCommands(): boolean {
    return this.#ordered.running !== undefined;
  }

  /**
   * Runs a command after the earlier ones of its kind: a caller's or a worker's. Every command can be retried without a second effect.
   * @throws KafkaError if the command is rejected, or if its outcome is unknown after the retries
   */
  send(command: CheckedCommand, deadline?: WriteDeadline): Promise<CommandResult> {
    return (command.lease ? this.#reports : this.#ordered).send(command, deadline, this.#calls.signal);
  }

  /** Sends the first `start` of an attempt, together with the outcome of the previous job if that costs no time. */
  async start(command: JobCommandInput): Promise<CommandResult> {
    const lane = this.#startsWait && this.#reports.isCollecting ? this.#reports : this.#starts;
    const result = await lane.send(command);
    this.#startsWait = result.hasPlaced;
    return result;
  }

  /** Resolves once the jobs that were added so far are in their queues, with `busy` if a transaction still moves some. */
  async flush(): Promise<number> {
    return (await this.send({ type: JOB_COMMAND.flush, id: '', token: '' })).verdict;
  }

  /** Resolves once the commands so far have their outcome. */
  settled(): Promise<unknown> {
    return Promise.all([this.#ordered.running, this.#reports.running, this.#starts.running]);
  }

  /** @throws KafkaError if the cluster lacks that level. A command that needs it would fail its whole request. */
  async requireRecords(): Promise<void> {
    if (!this.hasRecords) await this.count();
  }

  /** Counts the jobs by state, and the waiting ones without a ticket. If the topic does not exist, there are none. */
  async count(): Promise<TopicCounts> {
    const {
      counts = [],
      held = 0,
      claimable = [],
      workers = 0,
      shortage = '',
      backlog,
      missed,
    } = (await this.#query(DescribeJobs, { topic: this.name })) ?? {};
    const byState = (numbers: readonly number[]) =>
      Object.fromEntries(JOB_STATES.map((state, at) => [state, numbers[at] ?? 0])) as JobStateCounts;
    return {
      counts: byState(counts),
      held,
      claimable: byState(claimable),
      workers,
      shortage,
      backlog,
      missed,
    };
  }

  /** Returns the field of `DescribeJobs`, or undefined if the topic does not exist. */
  async committedBytesMax(): Promise<number | undefined> {
    const response = await this.#query(DescribeJobs, { topic: this.name });
    return response && (response.committedBytesMax ?? 0);
  }

  async receipt(key: string): Promise<Receipt | undefined> {
    const [record] = await this.#lookUp([key]);
    return record && receiptIn(record.headers);
  }

  /** Searches the recent history of some keys for the final status of a job. Compaction may have removed it. */
  async earlierFinal(keys: readonly string[], token: string): Promise<StoredStatus | undefined> {
    for (const count of HISTORY_LENGTHS)
      for (const key of keys) {
        const records = await this.#search((lookup) => findLast(lookup, textBytes(key), count));
        const final = records
          .map(({ value }) => parseStatus(value, this.#calls.cluster.runtime))
          .findLast((status) => status?.tracking.token === token && isFinal(status));
        if (final) return final;
      }
    return undefined;
  }

  /** Like `count`, but returns undefined below the feature level of job records. */
  countIfSupported(): Promise<TopicCounts | undefined> {
    return this.count().catch((error) => (isUnsupported(error) ? undefined : Promise.reject(error)));
  }

  async list(
    request: Omit<RequestOf<typeof ListJobs>, 'topic'>,
  ): Promise<{ statuses: StoredStatus[]; next: string | undefined }> {
    const isFinished = ['completed', 'failed', 'cancelled'].includes(request.state);
    for (let tries = 1; ; tries++) {
      const { keys = [], next = null } =
        (await this.#query(ListJobs, { topic: this.name, ...request })) ?? {};
      const found = await this.read(keys);
      const statuses = found.flatMap((each) => (each?.status.state === request.state ? each.status : []));
      // A finished job moves to another key if its id is reused between the two requests.
      if (!isFinished || statuses.length === keys.length || tries === LIST_TRIES_MAX)
        return { statuses, next: next ?? undefined };
    }
  }

  /**
   * Removes jobs until none is left. `expected` bounds the work, because new jobs may keep arriving.
   * @param finishedByMs spares the tracked jobs that have finished later, unless it is 0
   */
  async clean(state: string, olderThanMs: number, expected: number, finishedByMs = 0): Promise<number> {
    const command = {
      type: JOB_COMMAND.clean,
      id: '',
      token: '',
      text: state,
      delayMs: olderThanMs,
      dueAt: finishedByMs,
    };
    let count = 0;
    for (let last = JOBS_CLEANED_MAX; last === JOBS_CLEANED_MAX && count < expected; count += last) {
      const request = uuidFrom(this.#calls.cluster.runtime.random.bytes(16));
      last = (await this.send({ ...command, request })).number ?? 0;
    }
    return count;
  }

  /** Like `clean`, but for one job. Returns false if it has changed its state or was retried, or if its parent needs it. */
  async cleanOne({ state, addedAt, tracking: { token } }: StoredStatus): Promise<boolean> {
    const request = uuidFrom(this.#calls.cluster.runtime.random.bytes(16));
    const command = {
      type: JOB_COMMAND.clean,
      id: '',
      token,
      text: ONE_JOB + state,
      request,
      dueAt: Math.floor(addedAt),
    };
    return (await this.send(command)).number === 1;
  }

  /** Like `clean`, but only for the jobs that BullMQ has added. The others have tickets or dead letters to remove. */
  async cleanClaimable(
    list: 'delayed' | 'failed',
    expected: number,
    untilMs = Number.POSITIVE_INFINITY,
  ): Promise<number> {
    const args = { list, untilMs: Math.min(untilMs, Number.MAX_SAFE_INTEGER), limit: JOBS_CLEANED_MAX };
    let count = 0;
    for (let last = 1; last > 0 && count < expected; count += last)
      last = (await this.changeClaimable('clean', [args]))[0]?.ids.length ?? 0;
    return count;
  }

  /**
   * Runs calls on claimable jobs for an operator, and returns the results of those without a conflict. The queue's
   * workers deliver the messages that they leave for other queues.
   */
  async changeClaimable<Name extends JobChange>(
    name: Name,
    all: readonly ChangeArgs<Name>[],
  ): Promise<JobChangeResults[Name][]> {
    const { clock, random } = this.#calls.cluster.runtime;
    const session = uuidFrom(random.bytes(16));
    const results: string[] = [];
    while (results.length < all.length) {
      const sequence = results.length;
      const calls = all
        .slice(sequence, sequence + JOB_CALL_LIMITS.calls)
        .map((args) => ({ name, args: JSON.stringify(args), nowMs: Math.floor(clock.wallMs()) }));
      const response = await this.#query(RunJobCalls, {
        topic: this.name,
        batches: [{ session, sequence, calls }],
      });
      if (!response?.batches[0]) break;
      results.push(...response.batches[0].results);
    }
    return results.flatMap((text) => {
      if (!text.startsWith(FAILURE_MARK)) return [JSON.parse(text)];
      const failure: CallFailure = JSON.parse(text.slice(FAILURE_MARK.length));
      if (typeof failure === 'string') return [];
      throw errorFor(...failure);
    });
  }

  /** Names BullMQ's settings, which include the limits in force. Below the level of claimable jobs, there are none. */
  async settingNames(): Promise<string[]> {
    const nowMs = Math.floor(this.#calls.cluster.runtime.clock.wallMs());
    const request = { topic: this.name, calls: [{ name: 'settings', args: '{}', nowMs }], waitMs: 0 };
    const response = await this.#query(QueryJobs, request).catch((error) =>
      isUnsupported(error) ? undefined : Promise.reject(error),
    );
    const found: JobQueryResults['settings'] | null = JSON.parse(response?.results[0] ?? 'null');
    return found?.settings.map(([name]) => name) ?? [];
  }

  /** Returns the status of a job, even if a later job has taken its id. */
  async byToken(id: string, token: string): Promise<StoredStatus | undefined> {
    const found = await this.read([id, ASIDE_KEY_PREFIX + token]);
    return found.find((each) => each?.status.tracking.token === token)?.status;
  }

  /** True if a job is still in this state, and has not been retried. A retry renews `addedAt`. */
  async isUnchanged({ id, state, addedAt, tracking }: StoredStatus): Promise<boolean> {
    const current = await this.byToken(id, tracking.token);
    return current?.state === state && current.addedAt === addedAt;
  }

  /** Looks up statuses through the key index. If the topic does not exist, there are none. */
  async read(keys: readonly string[]): Promise<(FoundStatus | undefined)[]> {
    return (await this.#lookUp(keys)).map((record) => {
      const status = record && parseStatus(record.value, this.#calls.cluster.runtime);
      return status && record && { status, offset: record.offset };
    });
  }

  /** Returns the statuses of a job's children. One that has an id of its own is found only once it has finished. */
  async children(token: string, count: number): Promise<(StoredStatus | undefined)[]> {
    const tokens = Array.from({ length: count }, (_, index) => childIdOf(token, index));
    const statuses = new Map<string, StoredStatus>();
    for (const prefix of ['', ASIDE_KEY_PREFIX])
      for (const found of await this.read(
        tokens.flatMap((each) => (statuses.has(each) ? [] : prefix + each)),
      ))
        if (found) statuses.set(found.status.tracking.token, found.status);
    return tokens.map((each) => statuses.get(each));
  }

  async contents(tokens: readonly string[]): Promise<(StoredContent | undefined)[]> {
    return (await this.#lookUp(tokens.map((token) => CONTENT_KEY_PREFIX + token))).map((record) => {
      const content = record?.value && contentIn(record.headers);
      return content ? { ...content, options: JSON.parse(readUtf8(record.value as Uint8Array)) } : undefined;
    });
  }

  /** Returns the content that an earlier release has stored in a job's status, also while it moves to its own key. */
  async inlineContent({ id, tracking: { token } }: StoredStatus): Promise<JobContent | undefined> {
    const [status, moved] = await this.#lookUp([id, CONTENT_KEY_PREFIX + token]);
    const isOwn = status && parseStatus(status.value, this.#calls.cluster.runtime)?.tracking.token === token;
    return contentIn(moved?.headers ?? []) ?? (isOwn ? contentIn(status.headers) : undefined);
  }

  async #query<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
  ): Promise<Response | undefined> {
    try {
      const response = await this.#calls.retry((attempt) =>
        toLeader(this.#calls, this.name, api, request, attempt).catch((error) =>
          isUnknownTopic(error) ? undefined : Promise.reject(error),
        ),
      );
      this.#shared.#hasRecords ||= response !== undefined;
      return response;
    } catch (error) {
      throw isUnsupported(error) ? unsupported(FEATURE_LEVEL.jobRecords, 'this use of jobs requires') : error;
    }
  }

  #search<Found>(find: (lookup: KeyLookup) => Promise<Found[]>): Promise<Found[]> {
    const lookup: KeyLookup = {
      topic: this.name,
      // A status is never written in a transaction.
      isolationLevel: 0,
      send: (request) => this.#calls.cluster.sendHedged(LookupKeys, request),
      onFailure: (error) => Promise.reject(error),
    };
    return this.#calls.retry(() =>
      this.#calls.cluster
        .acrossSwitch(() => find(lookup))
        .catch((error) => (isUnknownTopic(error) ? [] : Promise.reject(error))),
    );
  }

  async #lookUp(ids: readonly string[]): Promise<(FoundRecord | undefined)[]> {
    const found: (FoundRecord | undefined)[] = [];
    const shared = this.#shared;
    const call = { limit: this.#calls };
    const find = (keys: Uint8Array[], calls: LookupCall[]) =>
      shared.#search((lookup) =>
        haveLeft(calls) ? Promise.reject(abortedError(call.limit.signal)) : findNewest(lookup, keys),
      );
    for (let at = 0; at < ids.length; at += BATCH_KEYS_MAX) {
      const finding = ids
        .slice(at, at + BATCH_KEYS_MAX)
        .map((id) => shared.#batches.add('', textBytes(id), call, () => find));
      found.push(...(await Promise.all(finding)));
    }
    return found;
  }
}

/** Has one request in flight, which keeps the order through retries. Commands that arrive meanwhile share the next. */
class Lane {
  running: Promise<void> | undefined;
  /** True if a request is about to leave, and a further command would be part of it. */
  isCollecting = false;
  readonly #calls: AdminCalls;
  readonly #topic: string;
  #pending: Pending[] = [];

  constructor(calls: AdminCalls, topic: string) {
    this.#calls = calls;
    this.#topic = topic;
  }

  send(command: CheckedCommand, deadline?: WriteDeadline, signal?: AbortSignal): Promise<CommandResult> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ command, deadline, signal, resolve, reject });
      this.isCollecting ||= this.running === undefined;
      this.running ??= Promise.resolve().then(() => this.#run());
    });
  }

  async #run(): Promise<void> {
    this.isCollecting = false;
    while (this.#pending.length > 0) {
      const batch = this.#take();
      try {
        const { results, offset, hasPlaced = false } = await this.#request(batch);
        for (const [at, { resolve, reject }] of batch.entries()) {
          const { errorCode, verdict, text, grant = null, number = -1 } = results[at] as JobResult;
          if (errorCode === ERROR_CODE.NONE)
            resolve({ errorCode, verdict, text, grant, number, statusOffset: offset, hasPlaced });
          else reject(errorFor(errorCode, text));
        }
      } catch (error) {
        // The waiting commands would each spend the same time on the same failure.
        for (const { reject } of [...batch, ...this.#pending.splice(0)]) reject(error);
      }
    }
    this.running = undefined;
  }

  /** Removes from `batch` the commands that are aborted, or that time out before any attempt can have reached the leader. */
  #request(batch: Pending[]) {
    return this.#calls.change(undefined, async (attempt) => {
      for (const pending of batch.splice(0)) {
        const { deadline, signal } = pending;
        const outdated = pending.command.idCheck?.();
        if (outdated) pending.reject(outdated);
        else if (signal?.aborted) pending.reject(abortedError(signal));
        else if (deadline?.isExpired && !deadline.maybeWritten) pending.reject(deadline.error(this.#topic));
        else batch.push(pending);
      }
      if (batch.length === 0) return { results: [], offset: -1, hasPlaced: false };
      const unsent = batch.flatMap(({ deadline }) => (deadline && !deadline.maybeWritten ? deadline : []));
      for (const deadline of unsent) deadline.maybeWritten = true;
      const request = { topic: this.#topic, commands: batch.map(({ command }) => command) };
      // The next attempt sends the commands that are still awaited.
      const isAbandoned = () =>
        attempt.isAbandoned?.() ||
        batch.some(({ signal }) => signal?.aborted) ||
        unsent.some(({ isExpired }) => isExpired);
      try {
        return await toLeader(this.#calls, this.#topic, UpdateJobs, request, { ...attempt, isAbandoned });
      } catch (error) {
        for (const deadline of unsent) deadline.maybeWritten = !isUnsent(error);
        for (const { deadline } of batch) if (deadline) deadline.cause = error;
        throw error;
      }
    });
  }

  #take(): Pending[] {
    let [count, bytes, jobs] = [0, 0, 0];
    for (const { command } of this.#pending) {
      bytes += contentBytesOf(command) + (command.text?.length ?? 0);
      jobs += command.jobs?.length ?? 0;
      if (count === JOB_COMMANDS_MAX || (count > 0 && (bytes > REQUEST_BYTES || jobs > REQUEST_JOBS_MAX)))
        break;
      count++;
    }
    return this.#pending.splice(0, count);
  }
}

/** Fails at once if the topic is missing. Any node can say so, because it first catches up with the controller. */
export async function toLeader<Request, Response>(
  { cluster }: Pick<AdminCalls, 'cluster'>,
  topic: string,
  api: Api<Request, Response>,
  request: Request,
  attempt: Attempt,
  options?: Parameters<Cluster['send']>[3],
): Promise<Response> {
  cluster.addInterest(topic);
  const leaderId = cluster.metadata.topic(topic)?.partitions[0]?.leaderId;
  try {
    return await (leaderId === undefined
      ? cluster.sendAny(api, request, attempt, options)
      : cluster.send(leaderId, api, request, { isAbandoned: attempt.isAbandoned, ...options }));
  } catch (error) {
    cluster.requestUpdate([topic]);
    throw error;
  }
}
