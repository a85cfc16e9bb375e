/** What a worker exchanges with the status topic during one attempt at a tracked job. */

import { asError } from '../../platform/as-error.ts';
import type { Timer } from '../../platform/ports.ts';
import { sleep } from '../../platform/time/retry.ts';
import { JOB_ID_HEADER } from '../../protocol/delay-headers.ts';
import { type Tracking, trackingOf, trackingText } from '../../protocol/job-tracking.ts';
import {
  JOB_COMMAND,
  JOB_PROGRESS_BYTES_MAX,
  JOB_VERDICT,
  type JobCommandInput,
  type JobResult,
} from '../../protocol/messages/update-jobs.ts';
import { utf8Bytes } from '../../protocol/utf8.ts';
import { isUnknownTopic } from '../admin/retry.ts';
import type { Time } from '../cluster/rpc.ts';
import { ClientError, isRetriable } from '../errors.ts';
import { type OnLoss, stringifyExact } from '../exact-json.ts';
import { type Delivery, errorText } from '../share/delivery.ts';
import type { JobStatus } from './job-status.ts';
import { headerText } from './replies.ts';
import { childIdsOf, type StatusTopic } from './status-topic.ts';
import type { TrackedJobs } from './tracked-jobs.ts';

/** A running job learns of its cancellation within this time. */
const CHECK_MS = 500;
const BUSY_MS = 50;
const RETRY_MS = 1_000;

export interface TrackedRunHost<R> {
  readonly time: Time;
  readonly queueName: string;
  readonly tracked: TrackedJobs<R>;
  report(error: Error): void;
}

export class TrackedRun<R> {
  readonly #host: TrackedRunHost<R>;
  readonly #delivery: Delivery;
  readonly #tracking: Tracking;
  readonly #id: string;
  #timer: Timer | undefined;
  #isEnded = false;
  /** The progress that waits for the previous one to be stored. A newer value replaces it. */
  #progress: string | undefined;
  #progressSent: Promise<void> | undefined;

  private constructor(host: TrackedRunHost<R>, delivery: Delivery, tracking: Tracking, id: string) {
    this.#host = host;
    this.#delivery = delivery;
    this.#tracking = tracking;
    this.#id = id;
  }

  /** Returns undefined unless the record is a tracked job. */
  static of<R>(host: TrackedRunHost<R>, delivery: Delivery): TrackedRun<R> | undefined {
    const { headers } = delivery.record;
    const tracking = trackingOf(headers);
    const id = tracking && headerText(headers, JOB_ID_HEADER);
    const isValid = id && utf8Bytes(id) <= 1024 && !id.startsWith('odradek.');
    return tracking && isValid ? new TrackedRun(host, delivery, tracking, id) : undefined;
  }

  /** Asks whether the job may run. The verdict is `busy` only if the record is no longer held. */
  async start(): Promise<Pick<JobResult, 'verdict' | 'text'>> {
    const { time } = this.#host;
    for (;;) {
      const result = await this.#topic.start(this.#startCommand()).catch((error) => {
        // The status topic was deleted. Running the job is safer than dropping it.
        if (isUnknownTopic(error)) return { verdict: JOB_VERDICT.untracked, text: null };
        throw error;
      });
      if (result.verdict !== JOB_VERDICT.busy || this.#delivery.state !== 'held') return result;
      await sleep(time.timers, BUSY_MS);
    }
  }

  /** Repeats the question until `end`, and calls `onCancelled` if the job was cancelled or replaced. */
  watch(onCancelled: () => void): void {
    const check = async () => {
      if (this.#delivery.state === 'settled') return;
      // The next check repeats a failed one, and the report at the end has the last word.
      const isWanted = await this.isWanted().catch(() => true);
      if (this.#isEnded) return;
      if (isWanted) this.watch(onCancelled);
      else onCancelled();
    };
    this.#timer = this.#host.time.timers.set(CHECK_MS, () => void check());
  }

  /** False if the job was cancelled or replaced. */
  async isWanted(): Promise<boolean> {
    return (await this.#topic.send(this.#startCommand())).verdict !== JOB_VERDICT.cancelled;
  }

  end(): void {
    this.#isEnded = true;
    if (this.#timer) this.#host.time.timers.clear(this.#timer);
  }

  /** Resolves once this value or a later one is stored, or that has failed. */
  progress(text: string): Promise<void> {
    if (this.#isEnded) return Promise.resolve();
    this.#progress = text;
    this.#progressSent ??= this.#sendProgress();
    return this.#progressSent;
  }

  /** Returns the statuses of the children, in the order in which they were added. */
  async children(): Promise<JobStatus[]> {
    const ids = childIdsOf(this.#tracking.token, this.#tracking.children);
    const statuses: JobStatus[] = [];
    for (const [at, found] of (await this.#topic.read(ids)).entries()) {
      const { state = 'without a status', error } = found?.status ?? {};
      // A parent that was redriven runs although a child was cancelled or its status has expired.
      if (!found || state !== 'completed' || error !== undefined)
        throw new ClientError('JOB_FAILED', `the child ${ids[at]} is ${state}${error ? `: ${error}` : ''}`);
      statuses.push(await this.#host.tracked.decode(found.status));
    }
    return statuses;
  }

  /** Stores the result. This and the other reports resolve with false if the job was cancelled. */
  async complete(result: R | undefined): Promise<boolean> {
    try {
      const encoded = result === undefined ? undefined : await this.#host.tracked.encode(result);
      return this.#report(JOB_COMMAND.complete, encoded);
    } catch (cause) {
      const text = `its handler succeeded, but the result could not be stored: ${errorText(cause)}`;
      this.#host.report(new ClientError('SERIALIZATION_FAILED', `the job ${this.#id}: ${text}`, { cause }));
      return this.#report(JOB_COMMAND.completeWithoutResult, { text });
    }
  }

  fail(text: string, willRetry: boolean): Promise<boolean> {
    return this.#report(willRetry ? JOB_COMMAND.retry : JOB_COMMAND.fail, { text });
  }

  postpone(delayMs: number): Promise<boolean> {
    return this.#report(JOB_COMMAND.postpone, { delayMs: Math.ceil(delayMs) });
  }

  get #topic(): StatusTopic {
    return this.#host.tracked.topicOf(this.#tracking.owner);
  }

  async #sendProgress(): Promise<void> {
    do {
      const text = this.#progress ?? null;
      this.#progress = undefined;
      await this.#topic
        .send(this.#command(JOB_COMMAND.progress, { text }))
        .catch((error) => this.#host.report(asError(error)));
    } while (this.#progress !== undefined && this.#delivery.error === undefined);
    this.#progressSent = undefined;
  }

  /** Retries for as long as the job is locked. If it gives up, the brokers derive the state from the acknowledgement. */
  async #report(type: number, fields: Partial<JobCommandInput> | undefined): Promise<boolean> {
    if (this.#progressSent) await this.#progressSent;
    for (;;) {
      try {
        return (await this.#topic.send(this.#command(type, fields))).verdict !== JOB_VERDICT.cancelled;
      } catch (error) {
        this.#host.report(asError(error));
        if (!isRetriable(error) || this.#delivery.state !== 'held') return true;
        await sleep(this.#host.time.timers, RETRY_MS);
      }
    }
  }

  #startCommand(): JobCommandInput {
    return this.#command(JOB_COMMAND.start, {
      tracking: trackingText(this.#tracking),
      queue: this.#host.queueName,
    });
  }

  #command(type: number, fields: Partial<JobCommandInput> | undefined): JobCommandInput {
    const { source, record, deliveryCount } = this.#delivery;
    return {
      type,
      id: this.#id,
      token: this.#tracking.token,
      topic: source.topic,
      partition: source.partition,
      offset: record.offset,
      attempt: deliveryCount,
      ...fields,
    };
  }
}

/** Returns a progress value as JSON. @throws ClientError if it has no JSON form or is too large */
export function progressText(value: unknown, onLoss: OnLoss): string {
  let text: string | undefined;
  let cause: unknown;
  try {
    // Progress has always accepted a Set or Map, so no loss counts as total.
    text = stringifyExact(value, (problem) => onLoss(problem));
  } catch (error) {
    cause = error;
  }
  if (text !== undefined && utf8Bytes(text) <= JOB_PROGRESS_BYTES_MAX) return text;
  const message = `progress requires a value with a JSON form of at most ${JOB_PROGRESS_BYTES_MAX} bytes`;
  throw new ClientError('SERIALIZATION_FAILED', message, { cause });
}
