/** The ordered calls of one session. It has one batch in flight, and repeats that under the same number. */

import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import { errorFor } from '../../../core/protocol/errors/errors.ts';
import type { CallFailure, Conflict } from '../../protocol/job-calls.ts';
import {
  type CallBatch,
  type EncodedCall,
  FAILURE_MARK,
  JOB_CALL_LIMITS,
} from '../../protocol/messages/job-calls.ts';
import type { JobOwner, Outcome } from './job-owner.ts';

const BATCH_BYTES = 2 ** 20;
/** Three bytes per character still fit the limit of a call. */
const CALL_CHARS_MAX = Math.floor(JOB_CALL_LIMITS.bytes / 3);

/** The state of a job or its queue rules a call out. */
export class JobConflictError extends ClientError {
  readonly reason: Conflict;

  constructor(reason: Conflict, call: string) {
    super('INVALID_STATE', `the call ${call} conflicts with the state of its job: ${reason}`);
    this.reason = reason;
  }
}
registerTwin('JobConflictError', JobConflictError);

export interface LaneOptions {
  /** The time for which a batch is retried. It may be infinite. */
  readonly timeoutMs: number;
  /** Whether `timeoutMs`, which must then be finite, also ends the wait for an attempt in flight. */
  readonly endsAttempt?: boolean;
  /** The clock by which delays start and end. Default: the client's wall clock. */
  readonly nowMs?: (() => number) | undefined;
  /** If false, a call fails instead of creating a queue that is missing. Default true. */
  readonly mayCreate?: boolean;
}

export interface CallResult {
  readonly value: unknown;
  /** The queues for which the request has left messages. */
  readonly outboxes: readonly string[];
}

interface Pending {
  readonly call: EncodedCall;
  readonly isChange: boolean;
  readonly mayCreate: boolean;
  resolve(result: CallResult): void;
  reject(error: unknown): void;
}

export class CallLane {
  readonly owner: JobOwner;
  readonly #session: string;
  readonly #options: LaneOptions;
  readonly #closing = new AbortController();
  readonly #pending: Pending[] = [];
  #sequence = 0;
  #running: Promise<void> | undefined;

  constructor(owner: JobOwner, session: string, options: LaneOptions) {
    this.owner = owner;
    this.#session = session;
    this.#options = options;
  }

  /** The number of calls without a result. */
  get size(): number {
    return this.#pending.length;
  }

  hasOnly(names: readonly string[]): boolean {
    return this.#pending.every(({ call }) => names.includes(call.name));
  }

  send(
    name: string,
    args: unknown,
    isChange: boolean,
    { mayCreate = true, nowMs }: Omit<LaneOptions, 'timeoutMs'> = {},
  ): Promise<CallResult> {
    return new Promise((resolve, reject) => {
      this.#pending.push({ call: this.#encode(name, args, nowMs), isChange, mayCreate, resolve, reject });
      this.#running ??= this.#run();
    });
  }

  /** Sends a call that can safely run twice, outside the order of the others. */
  async sendAlone(
    name: string,
    args: unknown,
    isChange: boolean,
    waitMs: number,
    signal?: AbortSignal,
  ): Promise<unknown> {
    const batch = { session: '', sequence: 0, calls: [this.#encode(name, args)] };
    const stop = signal ?? this.#closing.signal;
    const sending = this.owner.retry(
      (attempt) =>
        this.owner.send(isChange, [batch], attempt, waitMs).then(([outcome]) => outcome as Outcome),
      {
        timeoutMs: this.#options.timeoutMs,
        endsAttempt: this.#options.endsAttempt,
        signal: stop,
        isWait: waitMs > 0,
        mayCreate: () => this.#options.mayCreate !== false,
      },
    );
    return parse(name, (await sending).results[0] as string);
  }

  settled(): Promise<void> {
    return Promise.resolve(this.#running);
  }

  close(error: Error): void {
    this.#closing.abort(error);
    for (const { reject } of this.#pending.splice(0)) reject(error);
  }

  #encode(name: string, args: unknown, clock = this.#options.nowMs): EncodedCall {
    this.#closing.signal.throwIfAborted();
    const text = JSON.stringify(args);
    if (text.length > CALL_CHARS_MAX)
      throw new ClientError(
        'INVALID_RECORD',
        `the call ${name} has ${text.length} characters, and the limit is ${CALL_CHARS_MAX}`,
      );
    const nowMs = clock?.() ?? this.owner.cluster.runtime.clock.wallMs();
    return { name, args: text, nowMs: Math.floor(nowMs) };
  }

  async #run(): Promise<void> {
    const pending = this.#pending;
    let sent = 0;
    const take = () => {
      const batch = this.#take();
      sent = batch.calls.length;
      return batch;
    };
    const limits = {
      timeoutMs: this.#options.timeoutMs,
      endsAttempt: this.#options.endsAttempt,
      signal: this.#closing.signal,
      mayCreate: () => this.#options.mayCreate !== false && pending.some(({ mayCreate }) => mayCreate),
    };
    while (pending.length > 0) {
      const { isChange } = pending[0] as Pending;
      try {
        // A retry may have more calls. The owner then returns the results of those that it has run.
        const { results, outboxes } = await this.owner.retry(
          (attempt) => this.owner.submit(isChange, take, attempt),
          limits,
        );
        if (results.length > 0) this.#sequence++;
        for (const [at, { call, resolve, reject }] of pending.splice(0, results.length).entries()) {
          try {
            resolve({ value: parse(call.name, results[at] as string), outboxes });
          } catch (error) {
            reject(error);
          }
        }
      } catch (error) {
        this.#sequence++;
        // After an outage, the waiting calls would each spend the same time on the same failure.
        const others = this.owner.isOutage(error)
          ? -1
          : pending.findIndex((each) => each.isChange !== isChange);
        const failed = others < 0 ? pending.length : others;
        // The queue may have been created before the calls that were not sent were made.
        for (const { reject } of pending.splice(0, isUnknownTopic(error) ? sent : failed))
          reject(asError(error));
      }
    }
    this.#running = undefined;
  }

  /** Returns the first calls that are all changes or all queries. */
  #take(): CallBatch {
    const calls: EncodedCall[] = [];
    let bytes = 0;
    for (const { call, isChange } of this.#pending) {
      bytes += call.args.length;
      const isFull = calls.length === JOB_CALL_LIMITS.calls || (bytes > BATCH_BYTES && calls.length > 0);
      if (isFull || isChange !== this.#pending[0]?.isChange) break;
      calls.push(call);
    }
    return { session: this.#session, sequence: this.#sequence, calls };
  }
}

function parse(name: string, result: string): unknown {
  if (!result.startsWith(FAILURE_MARK)) return JSON.parse(result);
  const failure: CallFailure = JSON.parse(result.slice(FAILURE_MARK.length));
  throw typeof failure === 'string' ? new JobConflictError(failure, name) : errorFor(...failure);
}
