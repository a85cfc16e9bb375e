/** What a worker exchanges with the owner of a tracked job during one attempt. */

import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import type { Time } from '../../../core/client/cluster/rpc.ts';
import { errorText, errorWithCauses, errorWithStack } from '../../../core/client/error-report.ts';
import { ClientError, isRetriable } from '../../../core/client/errors.ts';
import { type IdCheck, idCheckOf } from '../../../core/client/producer/record-serializer.ts';
import { asError } from '../../../core/platform/as-error.ts';
import type { Timer } from '../../../core/platform/ports.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { utf8Bytes } from '../../../core/protocol/bytes/utf8.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { JOB_ID_HEADER } from '../../protocol/delay-headers.ts';
import { TRACKING_HEADER, type Tracking, trackingOf, trackingText } from '../../protocol/job-tracking.ts';
import { POSTPONE_MS_MAX } from '../../protocol/messages/share-acknowledge.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommandInput,
  type JobResult,
} from '../../protocol/messages/update-jobs.ts';
import { withoutTracking } from '../adding/job-options.ts';
import { JobConflictError } from '../claims/call-lane.ts';
import type { QueueContext } from '../context.ts';
import { headerText } from '../replies.ts';
import type { Delivery } from '../share/delivery.ts';
import { withValue } from '../tracking/job-content.ts';
import type { JobStatus } from '../tracking/job-status.ts';
import type { CheckedCommand, StatusTopic } from '../tracking/status-topic.ts';
import type { TrackedJobs } from '../tracking/tracked-jobs.ts';
import { unsupported } from '../unsupported.ts';

/** The lease is renewed at this interval, so a running job learns of its cancellation within that time. */
const RENEWAL_MS = 500;
const BUSY_MS = 50;
const RETRY_MS = 1_000;
/** The owner keeps logs in memory, so only this many lines of a job stay. */
const LOG_LINES_MAX = 10_000;

export interface TrackedRunHost<R> {
  readonly time: Time;
  readonly queue: QueueContext<unknown, R>;
  readonly tracked: TrackedJobs<R>;
  /** Returns a name for one attempt. */
  newLease(): string;
  report(error: Error): void;
}

/** The owner's response to a command. */
export type Verdict = Pick<JobResult, 'verdict' | 'text' | 'number'>;

/** If a report cannot be delivered, the ticket is acknowledged as that of a plain job. */
const UNCONFIRMED: Verdict = { verdict: JOB_VERDICT.untracked, text: null };

export class TrackedRun<R> {
  /** What the owner has said about this attempt. A leader of an earlier release says nothing. */
  grant: JobResult['grant'];
  readonly #host: TrackedRunHost<R>;
  readonly #delivery: Delivery;
  readonly #tracking: Tracking;
  readonly #id: string;
  readonly #lease: string;
  #timer: Timer | undefined;
  #isEnded = false;
  /** The last line of the log. A caller that sees the job's outcome must find it. */
  #logged: Promise<void> | undefined;

  private constructor(host: TrackedRunHost<R>, delivery: Delivery, tracking: Tracking, id: string) {
    this.#host = host;
    this.#delivery = delivery;
    this.#tracking = tracking;
    this.#id = id;
    this.#lease = host.newLease();
  }

  /** Returns undefined unless the record is the ticket of a tracked job. */
  static of<R>(host: TrackedRunHost<R>, delivery: Delivery): TrackedRun<R> | undefined {
    const { headers } = delivery.record;
    const tracking = trackingOf(headers);
    const id = tracking && headerText(headers, JOB_ID_HEADER);
    const isValid = id && utf8Bytes(id) <= 1024 && !id.startsWith('odradek.');
    return tracking && isValid ? new TrackedRun(host, delivery, tracking, id) : undefined;
  }

  /** Asks for the lease. The verdict is `busy` only if the ticket is no longer held. */
  async start(): Promise<Verdict> {
    const { time } = this.#host;
    for (;;) {
      const result = await this.#topic.start(this.#startCommand(false)).catch((error) => {
        // The status topic was deleted. Running the job is safer than dropping it.
        if (isUnknownTopic(error)) return { ...UNCONFIRMED, grant: null };
        throw error;
      });
      this.grant = result.grant;
      if (result.verdict !== JOB_VERDICT.busy || this.#delivery.state !== 'held') return result;
      await sleep(time.timers, BUSY_MS);
    }
  }

  /** Replaces the ticket's content with that of the job's record. */
  async loadContent(): Promise<void> {
    const [content] = await this.#topic.contents([this.#tracking.token]);
    if (!content) return;
    const { record } = this.#delivery;
    const own = record.headers.filter(({ key }) => key === TRACKING_HEADER || key === JOB_ID_HEADER);
    this.#delivery.record = { ...record, value: content.value, headers: [...content.headers, ...own] };
  }

  /** Renews the lease until `end`, also after a commit. `onVerdict` gets each response, unless the attempt has ended. */
  watch(onVerdict: (verdict: Verdict) => void): void {
    const check = async () => {
      if (this.#delivery.error) return;
      // The next renewal repeats a failed one, and the report at the end has the last word.
      const verdict = await this.renew().catch(() => UNCONFIRMED);
      if (this.#isEnded) return;
      this.watch(onVerdict);
      onVerdict(verdict);
    };
    this.#timer = this.#host.time.timers.set(RENEWAL_MS, () => void check());
  }

  async renew(): Promise<Verdict> {
    const result = await this.#topic.send(this.#startCommand(true));
    this.grant = result.grant ?? this.grant;
    return result;
  }

  end(): void {
    this.#isEnded = true;
    if (this.#timer) this.#host.time.timers.clear(this.#timer);
  }

  /** Resolves once the value is stored, or that has failed. */
  async progress(text: string): Promise<void> {
    await this.#topic
      .send(this.#command(JOB_COMMAND.progress, { text }))
      .catch((error) => this.#host.report(asError(error)));
  }

  /** Resolves once the line is stored, or that has failed. */
  log(line: string): Promise<void> {
    const session = this.#host.tracked.sessionOf(this.#tracking.owner);
    this.#logged = session.change('log', { id: this.#id, line, keep: LOG_LINES_MAX }).then(
      () => {},
      (error) => void (error instanceof JobConflictError || this.#host.report(asError(error))),
    );
    return this.#logged;
  }

  async update(value: unknown): Promise<Verdict> {
    const { queue } = this.#host;
    const { idCheck, ...content } = await withValue(queue, queue.name, this.#content(), value);
    return await this.#sendNew(JOB_COMMAND.update, [{ ...this.#content(), ...content }], idCheck);
  }

  /** Gives up the lease if the job has to wait for its children. The verdict is then `spent`. */
  async suspend(): Promise<Verdict> {
    // Only the ticket has the content of a job that an earlier release has queued.
    return await this.#sendNew(JOB_COMMAND.suspend, this.#tracking.turn === 0 ? [this.#content()] : []);
  }

  /** Returns the statuses of the children, in the order in which they were added. */
  async children(): Promise<JobStatus[]> {
    const { token } = this.#tracking;
    // Children may have been added since the attempt began.
    if (this.grant && !this.#isEnded) await this.renew();
    const { children = this.#tracking.children, toleratesFailures = false } = this.grant ?? {};
    const statuses: JobStatus[] = [];
    for (const [at, status] of (await this.#topic.children(token, children)).entries()) {
      const { id = `${token}.${at}`, state = 'without a status', error, finishedAt } = status ?? {};
      const isUsable = toleratesFailures
        ? finishedAt !== undefined
        : state === 'completed' && error === undefined;
      // A parent that was redriven runs although a child was cancelled or has no result.
      if (!status || !isUsable) {
        const remedy = finishedAt === undefined ? '' : '; queue.retry runs it again';
        throw new ClientError(
          'JOB_FAILED',
          `the child ${id} is ${state}${error ? `: ${error}` : ''}${remedy}`,
        );
      }
      statuses.push(await this.#host.tracked.decode(status));
    }
    return statuses;
  }

  async complete(result: R | undefined): Promise<Verdict> {
    try {
      if (result === undefined) return this.#report(JOB_COMMAND.complete, undefined);
      // Without a wait, the outcome can share its request with the start of the next job.
      const preparing = this.#host.tracked.prepareResult();
      if (preparing) await preparing;
      const fields = { ...this.#host.tracked.encode(result), idCheck: idCheckOf(this.#host.queue.result) };
      return this.#report(JOB_COMMAND.complete, fields, result);
    } catch (cause) {
      const text = `its handler succeeded, but the result could not be stored: ${errorText(cause)}`;
      this.#host.report(new ClientError('SERIALIZATION_FAILED', `the job ${this.#id}: ${text}`, { cause }));
      return this.#report(JOB_COMMAND.completeWithoutResult, { text });
    }
  }

  /** `text` becomes the error of the status, which pages can read. */
  fail(error: Error, willRetry: boolean, text = errorWithCauses(error)): Promise<Verdict> {
    return willRetry
      ? this.#report(JOB_COMMAND.retry, { text })
      : this.#report(JOB_COMMAND.fail, { text, detail: errorWithStack(error) });
  }

  postpone(delayMs: number): Promise<Verdict> {
    return this.#report(JOB_COMMAND.postpone, { delayMs: Math.ceil(delayMs) });
  }

  /** Gives up the lease without an outcome. If this fails, the lease expires. */
  async release(): Promise<void> {
    if (this.grant) await this.#topic.send(this.#command(JOB_COMMAND.release, undefined)).catch(() => {});
  }

  get #topic(): StatusTopic {
    return this.#host.tracked.topicOf(this.#tracking.owner);
  }

  #content(): NonNullable<JobCommandInput['jobs']>[number] {
    const { record, source } = this.#delivery;
    const headers = [...withoutTracking(record.headers)];
    return {
      queue: this.#host.queue.name,
      topic: source.topic,
      key: record.key,
      value: record.value,
      headers,
    };
  }

  #sendNew(type: number, jobs: NonNullable<JobCommandInput['jobs']>, idCheck?: IdCheck): Promise<Verdict> {
    return this.grant
      ? this.#topic.send(this.#command(type, { jobs, idCheck, request: this.#host.tracked.newToken() }))
      : Promise.reject(unsupported(FEATURE_LEVEL.jobRecords, 'this use of jobs requires'));
  }

  /** Retries for as long as the ticket is locked. A `result` whose schema id has become invalid is serialized again. */
  async #report(type: number, fields: Partial<CheckedCommand> | undefined, result?: R): Promise<Verdict> {
    if (this.#logged) await this.#logged;
    for (;;) {
      try {
        return await this.#topic.send(this.#command(type, fields));
      } catch (error) {
        if (fields?.idCheck?.()) return await this.complete(result);
        this.#host.report(asError(error));
        if (!isRetriable(error) || this.#delivery.state !== 'held') return UNCONFIRMED;
        await sleep(this.#host.time.timers, RETRY_MS);
      }
    }
  }

  #startCommand(isRenewal: boolean): JobCommandInput {
    const delayMs = this.#delivery.canPostpone ? POSTPONE_MS_MAX : 0;
    return this.#command(JOB_COMMAND.start, { queue: this.#host.queue.name, isRenewal, delayMs });
  }

  #command(type: number, fields: Partial<CheckedCommand> | undefined): CheckedCommand {
    const { source, record, deliveryCount } = this.#delivery;
    return {
      type,
      id: this.#id,
      token: this.#tracking.token,
      topic: source.topic,
      partition: source.partition,
      offset: record.offset,
      attempt: deliveryCount,
      lease: this.#lease,
      tracking: trackingText(this.#tracking),
      ...fields,
    };
  }
}
