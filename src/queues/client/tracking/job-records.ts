/** Reads, lists, changes and cleans the records of a queue's tracked jobs, and with `allJobs` its plain ones. */

import { AdminCalls, BEST_EFFORT_TIMEOUT_MS } from '../../../core/client/admin/calls.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { check, integer, object, ofType, oneOf } from '../../../core/client/option-rules.ts';
import { held } from '../../../core/client/producer/held-value.ts';
import { CALL_RULES } from '../../../core/client/waiting.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { editionAdvice } from '../../../core/platform/editions.ts';
import { jsonSafe } from '../../../core/platform/text/json-safe.ts';
import { atMost, sleep } from '../../../core/platform/time/retry.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { JOB_NAME_HEADER, type JobContent } from '../../protocol/job-tracking.ts';
import { JOB_STATES, JOBS_LISTED_MAX } from '../../protocol/messages/list-jobs.ts';
import { JOB_COMMAND, JOB_VERDICT } from '../../protocol/messages/update-jobs.ts';
import {
  checkOptions,
  invalidJob,
  isChildToken,
  lookupId,
  placeOf,
  timingOf,
} from '../adding/job-options.ts';
import { removeDeadLetters } from '../admin/dead-letters.ts';
import { promoteDelayed } from '../admin/delay-entries.ts';
import { awaitsDeadLetter, plainJobAt, ticketContentOf } from '../admin/job-control.ts';
import { joined, mapped, NO_JOBS } from '../admin/pages.ts';
import { awaitPendingLetters } from '../admin/pending-letters.ts';
import { isDenied, type PlainJob, PlainJobs } from '../admin/plain-jobs.ts';
import { TrackedRemoval } from '../admin/tracked-removal.ts';
import type { QueueContext } from '../context.ts';
import { LetterRetries } from '../dead-letters/letter-retries.ts';
import { PRIORITIES, queueTopicNames } from '../names.ts';
import { ForeignTopicError } from '../ownership.ts';
import { headerText, lenientText } from '../replies.ts';
import { decodeValue, withValue } from './job-content.ts';
import type {
  CleanedJobs,
  CleanJobsOptions,
  JobChanges,
  JobRecord,
  JobRecordPage,
  JobStateCounts,
  ListJobRecordsOptions,
} from './job-record-types.ts';
import type { JobStatus } from './job-status.ts';
import {
  type CheckedCommand,
  isClaimable,
  type StatusTopic,
  type StoredContent,
  type StoredStatus,
} from './status-topic.ts';
import type { TrackedJobs } from './tracked-jobs.ts';

const LIST = object(
  {
    ...CALL_RULES,
    state: oneOf(...JOB_STATES),
    limit: integer(1, JOBS_LISTED_MAX),
    from: ofType('string'),
    order: oneOf('oldest', 'newest'),
  },
  { required: ['state'] },
);
const CLEAN = object(
  {
    ...CALL_RULES,
    state: oneOf(...JOB_STATES.filter((state) => state !== 'running')),
    olderThanMs: integer(0, 2 ** 47),
  },
  { required: ['state'] },
);
const LOOKUP_SCAN_MAX = 1_000;
/** Every denial is audited, so a caller that may read only statuses asks for content once in this time. */
const DENIED_MS = 60_000;
/** Counting all jobs requires several requests, so a caller of `countJobs` rarely waits for it, and only briefly. */
const UNTRACKED_CHECK_MS = { interval: 60_000, wait: 1_000 };
const LETTER_WAIT_MS = 2_000;

/** The state that all calls on a queue share. */
interface Shared {
  /** By queue, because the children of a flow have their dead letters in their own queues. */
  readonly letters: Map<string, LetterRetries>;
  deniedUntilMs: number;
  plainDeniedUntilMs: number;
  nextCheckMs: number;
}

export class JobRecords<V, R> {
  readonly #queue: QueueContext<V, R>;
  readonly #tracked: TrackedJobs<R>;
  readonly #topic: StatusTopic;
  readonly #calls: AdminCalls;
  readonly #plain: PlainJobs | undefined;
  readonly #shared: Shared;

  constructor(queue: QueueContext<V, R>, tracked: TrackedJobs<R>, signal?: AbortSignal, shared?: Shared) {
    this.#queue = queue;
    this.#tracked = tracked;
    this.#topic = tracked.topicOf().until(signal);
    this.#calls = new AdminCalls(queue.cluster, { signal });
    this.#plain = queue.cluster.runtime.allJobs ? new PlainJobs(this.#calls, queue.name) : undefined;
    this.#shared = shared ?? { letters: new Map(), deniedUntilMs: 0, plainDeniedUntilMs: 0, nextCheckMs: 0 };
  }

  /** Returns a view for one call, which starts no attempt once the signal has fired. */
  until(signal: AbortSignal | undefined): JobRecords<V, R> {
    return signal ? new JobRecords(this.#queue, this.#tracked, signal, this.#shared) : this;
  }

  async get(id: string): Promise<JobRecord<V, R> | undefined> {
    const job = await this.#read(id, LOOKUP_SCAN_MAX, false);
    return await (job ? this.#recordOf(job.status, job.content) : this.#untracked(id));
  }

  async list(options: ListJobRecordsOptions): Promise<JobRecordPage<V, R>> {
    check('listJobs', LIST, options);
    await this.#warnOfUntracked();
    const plain = this.#plain;
    if (!plain) return await this.#listTracked(options);
    const others = mapped(plain.pages(options.state), (job) => this.#plainRecordOf(job));
    return await joined(
      (limit, from) => this.#listTracked({ ...options, limit, from }),
      (limit, from) => plain.ifReadable(others(limit, from), NO_JOBS),
    )(options.limit ?? 100, options.from);
  }

  async #listTracked(options: ListJobRecordsOptions): Promise<JobRecordPage<V, R>> {
    const { state, limit = 100, from = null, order } = options;
    const query = { state, limit, from, isNewestFirst: order === 'newest' };
    // A job can be deleted between the reads of its status and its content.
    const first = await this.#page(query);
    const { statuses, contents, lacking, next } = first.lacking.size > 0 ? await this.#page(query) : first;
    const jobs: JobRecord<V, R>[] = [];
    for (const [at, { serializedResult, ...status }] of statuses.entries()) {
      const { token } = status.tracking;
      if (lacking.has(token) && !first.lacking.has(token)) continue;
      // One result that cannot be read must not hide the other jobs.
      jobs.push(
        await this.#recordOf(
          { ...status, ...(serializedResult && { serializedResult }) },
          contents[at],
        ).catch(() => this.#recordOf(status, contents[at])),
      );
    }
    return { jobs, next };
  }

  async count(): Promise<JobStateCounts> {
    await this.#warnOfUntracked();
    const tracked = await this.#topic.count();
    const plain = await this.#plain?.ifReadable(this.#plain.count(tracked), undefined);
    return Object.fromEntries(
      JOB_STATES.map((state) => [state, tracked.counts[state] + (plain?.[state] ?? 0)]),
    ) as JobStateCounts;
  }

  async clean(options: CleanJobsOptions): Promise<CleanedJobs> {
    check('clean', CLEAN, options);
    const { state, olderThanMs = 0 } = options;
    const topic = this.#topic;
    const untilMs =
      olderThanMs > 0 ? this.#queue.cluster.runtime.clock.wallMs() - olderThanMs : Number.POSITIVE_INFINITY;
    const { counts, claimable, backlog } = await topic.count();
    const removesEach = state === 'failed' && this.#plain && backlog;
    // The jobs are listed first, so that each of them has its dead letter after the wait.
    const failed =
      state === 'failed' && !removesEach && counts.failed > 0
        ? await this.#listFailed(olderThanMs)
        : undefined;
    if (state === 'failed') await awaitPendingLetters(this.#calls, this.#queue.name);
    let count = 0;
    if (removesEach) {
      for await (const ids of new TrackedRemoval(this.#calls, this.#queue.name).until(state, untilMs))
        count += ids.length;
      count += await topic.cleanClaimable(state, claimable.failed, untilMs);
    } else {
      // The dead letters go first, so that a repeated call finds whatever an interrupted one has left.
      for (const [queue, own] of failed?.tokens ?? [])
        await removeDeadLetters(this.#calls, queue, 'purge', 'all', {}, own);
      // A job that has failed or reached the age since the listing would lose its record, but keep its dead letter.
      const finishedByMs = failed && Math.max(1, failed.lastFinishedAt);
      count = await topic.clean(state, olderThanMs, counts[state], finishedByMs);
    }
    if (this.#plain)
      for await (const jobs of this.#plain.until(state, untilMs))
        count += (await this.#plain.remove(jobs, 'the queue was cleaned')).length;
    return { count };
  }

  async update(id: string, changes: JobChanges<V>): Promise<boolean> {
    checkOptions('update', changes);
    const { value, priority, delayMs, at } = changes;
    const timing = timingOf(changes);
    const isTimed = delayMs !== undefined || at !== undefined;
    if (value === undefined && priority === undefined && !isTimed)
      throw invalidJob('updateJob requires a value, delayMs, at or priority');
    const kept = held(value, this.#queue.value);
    const job = await this.#find(id);
    if (!job || job.status.finishedAt !== undefined) return false;
    const { status, content } = job;
    const { queue } = status;
    const isMoved = isTimed || priority !== undefined;
    if (isMoved && status.state === 'running') return false;
    if (typeof priority === 'number' && content?.key)
      throw invalidJob('a job with a key cannot have a numeric priority');
    if (value !== undefined) {
      if (!content) throw withoutValue(id);
      const { idCheck, ...changed } = await withValue(this.#queue, queue, content, kept() as V);
      const jobs = [{ queue, topic: isClaimable(status) ? queue : status.tracking.topic, ...changed }];
      // The value goes first, so that the job never runs early with the old one.
      if (!(await this.#change(JOB_COMMAND.update, job, { jobs, idCheck }))) return false;
    }
    if (!isMoved) return true;
    const place = priority === undefined ? undefined : placeOf({ priority });
    const context = this.#tracked.contextOf(queue);
    if (!isClaimable(status))
      await Promise.all([place && context.ensure(place.role), isTimed && context.ensure('delayed')]);
    const fields = place && { queue, topic: context.topics[place.role], priority: place.priority };
    return await this.#change(JOB_COMMAND.reschedule, job, { ...fields, ...timing, isTimed });
  }

  async promote(id: string): Promise<boolean> {
    const job = await this.#find(id);
    const isUnfinished = job && job.status.finishedAt === undefined;
    if (isUnfinished) return await this.#change(JOB_COMMAND.promote, job, {});
    return await promoteDelayed(this.#calls, this.#queue.name, id);
  }

  async retry(id: string): Promise<boolean> {
    return await this.#retry(id, await this.#find(id, false));
  }

  /** Like `retry`, but returns false if the job has changed since it had this status. */
  async retryListed(status: StoredStatus): Promise<boolean> {
    const [content] = await this.#contentsOf([status], Number.POSITIVE_INFINITY);
    if (!(await this.#topic.isUnchanged(status))) return false;
    return await this.#retry(status.id, { status, content: content ?? undefined });
  }

  async #retry(id: string, job: FoundJob | undefined): Promise<boolean> {
    const { state = 'failed', queue = this.#queue.name, tracking } = job?.status ?? {};
    if (job && job.status.finishedAt === undefined) return false;
    if (job && isClaimable(job.status)) return await this.#change(JOB_COMMAND.rerun, job, {});
    const { clock, timers } = this.#queue.cluster.runtime;
    const letters =
      this.#shared.letters.get(queue) ?? new LetterRetries(new AdminCalls(this.#queue.cluster, {}), queue);
    this.#shared.letters.set(queue, letters);
    // Other calls share the redrive, so the end of this one must not fail it.
    const isCurrent = async () =>
      (!job || (await this.#tracked.topicOf().isUnchanged(job.status))) && !this.#calls.signal?.aborted;
    for (const endMs = clock.monotonicMs() + LETTER_WAIT_MS; state === 'failed';) {
      const isLast = !tracking?.isDead || clock.monotonicMs() >= endMs;
      const isPending =
        isLast && job && tracking?.isDead && (await awaitsDeadLetter(this.#calls, job.status));
      const outcome = await letters.retry({ id, token: tracking?.token, isCurrent });
      if (outcome !== 'missing') return outcome === 'redriven';
      // The dead letter is written just after the job has failed.
      if (isPending)
        throw new ClientError('TIMED_OUT', `the dead letter of the job ${id} has not been written yet`, {
          retriable: true,
        });
      if (isLast) break;
      await sleep(timers, LETTER_WAIT_MS / 20);
      // A concurrent retry may have taken the dead letter.
      if (!(await isCurrent())) return false;
    }
    if (!job) return false;
    await this.#topic.requireRecords();
    return await this.#change(JOB_COMMAND.rerun, job, { dueAt: Math.floor(job.status.addedAt) });
  }

  async #warnOfUntracked(): Promise<void> {
    const { admin, cluster, name } = this.#queue;
    const { clock, timers } = cluster.runtime;
    if (cluster.runtime.allJobs !== undefined || clock.monotonicMs() < this.#shared.nextCheckMs) return;
    this.#shared.nextCheckMs = clock.monotonicMs() + UNTRACKED_CHECK_MS.interval;
    const compare = async (): Promise<void> => {
      const topic = this.#topic;
      const { counts: before } = await topic.count();
      const { waiting, running, retrying, delayed, dead } = await admin.describeQueue(name);
      const { counts } = await topic.count();
      // The counts are not one snapshot, so they are comparable only while no tracked job changes its state.
      if (JOB_STATES.some((state) => counts[state] !== before[state])) return;
      if (
        waiting + retrying + delayed > counts.waiting + counts.retrying + counts.delayed ||
        dead > counts.failed ||
        (running > 0 && JOB_STATES.every((state) => counts[state] === 0))
      )
        cluster.warnOnce(
          `queue: countJobs and listJobs omit the jobs of ${name} that are not tracked. ${editionAdvice('allJobs')}`,
        );
    };
    // The call itself reports an outage or a denial.
    await atMost(
      timers,
      UNTRACKED_CHECK_MS.wait,
      compare().catch(() => {}),
    );
  }

  /** `lacking` has the tokens of the jobs whose content should be stored, but was not found. */
  async #page(query: Parameters<StatusTopic['list']>[0]) {
    const { statuses, next } = await this.#topic.list(query);
    const contents = await this.#contentsOf(statuses, 0);
    const lacking = new Set(
      statuses.flatMap((status, at) =>
        storesContent(status) && contents[at] === undefined ? status.tracking.token : [],
      ),
    );
    return { statuses, contents, lacking, next };
  }

  #find(id: string, needsRecords = true): Promise<FoundJob | undefined> {
    return this.#read(id, Number.POSITIVE_INFINITY, needsRecords);
  }

  async #read(id: string, scanMax: number, needsRecords: boolean): Promise<FoundJob | undefined> {
    const topic = this.#topic;
    // The content is deleted with its status, so a second read finds whatever has replaced them.
    for (let isFirst = true; ; isFirst = false) {
      const [found] = await topic.read([lookupId(id)]);
      if (!found) return undefined;
      if (needsRecords) await topic.requireRecords();
      const [content] = await this.#contentsOf([found.status], scanMax);
      if (content !== undefined || !isFirst || !storesContent(found.status))
        return { status: found.status, content: content ?? undefined };
    }
  }

  /** The token keeps the change from reaching a later job with the same id. */
  async #change(
    type: number,
    { status, content }: FoundJob,
    fields: Partial<CheckedCommand>,
  ): Promise<boolean> {
    const { id, queue, tracking } = status;
    const { key = null, value = null, headers = [] } = content ?? {};
    const supplied =
      content && !content.options
        ? [{ queue, topic: tracking.topic, key, value, headers: [...headers] }]
        : [];
    const command = {
      type,
      id,
      token: tracking.token,
      request: this.#tracked.newToken(),
      jobs: supplied,
      ...fields,
    };
    return (await this.#topic.send(command)).verdict === JOB_VERDICT.applied;
  }

  /**
   * Null means that the caller may read only statuses. The value of a job from an earlier release is in its ticket. A
   * lookup searches for that only briefly, and does not fail without it.
   */
  async #contentsOf(
    statuses: readonly StoredStatus[],
    scanMax: number,
  ): Promise<(Content | undefined | null)[]> {
    const { clock } = this.#queue.cluster.runtime;
    const tokens = statuses.map(({ tracking }) => tracking.token);
    const isLookup = Number.isFinite(scanMax);
    let stored: (Content | undefined)[];
    try {
      if (isLookup && clock.monotonicMs() < this.#shared.deniedUntilMs) return tokens.map(() => null);
      stored = await this.#topic.contents(tokens);
    } catch (error) {
      if (!isLookup || !isDenied(error)) throw error;
      this.#shared.deniedUntilMs = clock.monotonicMs() + DENIED_MS;
      return tokens.map(() => null);
    }
    for (const [at, status] of statuses.entries()) {
      if (stored[at] || status.tracking.turn) continue;
      const calls = isLookup
        ? new AdminCalls(this.#queue.cluster, { timeoutMs: BEST_EFFORT_TIMEOUT_MS })
        : this.#calls;
      const ticket =
        status.state === 'waiting-children'
          ? this.#topic.inlineContent(status)
          : ticketContentOf(calls, status, scanMax);
      stored[at] = await (isLookup ? calls.bestEffort(ticket) : ticket);
    }
    return stored;
  }

  async #recordOf(stored: StoredStatus, content: Content | undefined | null): Promise<JobRecord<V, R>> {
    const status = await this.#tracked.decode(stored);
    const { priority, topic } = stored.tracking;
    const names = queueTopicNames(stored.queue);
    const options = {
      ...content?.options,
      priority: priority ?? PRIORITIES.find((role) => names[role] === topic) ?? 'normal',
    };
    return jsonSafe({
      ...status,
      ...(content && (await this.#decoded(stored.queue, content))),
      options,
      tracked: true,
    });
  }

  async #decoded(
    queue: string,
    content: JobContent,
  ): Promise<Pick<JobRecord<V, R>, 'value' | 'key' | 'headers' | 'name'>> {
    const { key, headers } = content;
    const name = headerText(headers, JOB_NAME_HEADER);
    const known = { key: key && lenientText(key), headers, ...(name !== undefined && { name }) };
    try {
      return { value: await decodeValue(this.#queue, queue, content), ...known };
    } catch (error) {
      this.#queue.cluster.warnOnce(
        `The value of a job of ${queue} cannot be deserialized: ${asError(error).name}`,
      );
      return known;
    }
  }

  async #plainRecordOf({ status, content, topic }: PlainJob): Promise<JobRecord<V, R>> {
    const priority = PRIORITIES.find((role) => this.#queue.topics[role] === topic) ?? 'normal';
    return jsonSafe({
      ...(status as JobStatus<R>),
      ...(await this.#decoded(status.queue, content)),
      options: { priority },
      tracked: false,
    });
  }

  async #findPlain(id: string): Promise<PlainJob | undefined> {
    const { clock } = this.#queue.cluster.runtime;
    if (!this.#plain || clock.monotonicMs() < this.#shared.plainDeniedUntilMs) return undefined;
    try {
      return await this.#plain.find(id);
    } catch (error) {
      // A page that may read only the statuses of its user must not be advised to get more permissions.
      if (isDenied(error)) this.#shared.plainDeniedUntilMs = clock.monotonicMs() + DENIED_MS;
      else if (!(error instanceof ForeignTopicError)) throw error;
      return undefined;
    }
  }

  /** Without `allJobs`, a plain job is found only at the position that its id names. */
  async #untracked(id: string): Promise<JobRecord<V, R> | undefined> {
    const { cluster, name, topics, hasUntrackedIds } = this.#queue;
    const priority = PRIORITIES.find((role) => topics[role] === /^(.+)-\d+-\d+$/.exec(id)?.[1]);
    const job =
      priority &&
      (await plainJobAt(this.#calls, name, id).catch((error) =>
        isUnavailable(error) ? undefined : Promise.reject(error),
      ));
    if (job) {
      const { state, attempts, timestamp: addedAt } = job;
      return await this.#plainRecordOf({
        status: { id, queue: name, state, attempts, addedAt },
        content: job,
        topic: job.topic,
      });
    }
    const plain = await this.#findPlain(id);
    if (plain) return await this.#plainRecordOf(plain);
    if (isChildToken(id))
      cluster.warnOnce(
        `getJob found no child of a flow in ${name}; only the queue of the flow's root has its record`,
      );
    else if (priority || hasUntrackedIds)
      cluster.warnOnce(
        `getJob found no job in ${name}; a job has a record only if it is tracked, so add it with jobId or set the queue option track`,
      );
    return undefined;
  }

  /** Returns the tokens of the failed jobs by queue, and the time of the latest failure. */
  async #listFailed(
    olderThanMs: number,
  ): Promise<{ tokens: Map<string, Set<string>>; lastFinishedAt: number }> {
    let lastFinishedAt = 0;
    const beforeMs = this.#queue.cluster.runtime.clock.wallMs() - olderThanMs;
    const tokens = new Map<string, Set<string>>();
    for (let from: string | null | undefined = null; from !== undefined;) {
      const page = await this.#topic.list({
        state: 'failed',
        limit: JOBS_LISTED_MAX,
        from,
        isNewestFirst: false,
      });
      const old = page.statuses.filter(({ finishedAt = 0 }) => olderThanMs === 0 || finishedAt <= beforeMs);
      for (const { queue, tracking } of old.filter((status) => !isClaimable(status)))
        tokens.set(queue, (tokens.get(queue) ?? new Set<string>()).add(tracking.token));
      for (const { finishedAt = 0 } of old) lastFinishedAt = Math.max(lastFinishedAt, Math.ceil(finishedAt));
      from = old.length < page.statuses.length ? undefined : page.next;
    }
    return { tokens, lastFinishedAt };
  }
}

/** The content of a job. It has options only if its record stores it. */
type Content = JobContent & Partial<Pick<StoredContent, 'options'>>;

interface FoundJob {
  readonly status: StoredStatus;
  readonly content: Content | undefined;
}

/** False for a status that an earlier release has written. */
const storesContent = (status: StoredStatus): boolean =>
  isClaimable(status) || status.tracking.turn !== undefined;

/** A program that only looks jobs up has always got undefined for these. */
const isUnavailable = (error: unknown): boolean =>
  isDenied(error) || (error instanceof KafkaError && error.code === 'UNKNOWN_TOPIC_OR_PARTITION');

const withoutValue = (id: string) =>
  new ClientError(
    'JOB_NOT_FOUND',
    `the value of the job ${id} cannot be read; that requires the READ permission on the whole status topic`,
  );
