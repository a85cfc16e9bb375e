/** The `timeoutMs` of a write. Unlike `bounded`, it withdraws unsent records, and reports the outcome of each. */

import { asError } from '../platform/as-error.ts';
import type { Timer } from '../platform/ports.ts';
import type { Cluster } from './cluster/cluster.ts';
import { DeliveryError } from './errors.ts';

/** The option that limits the duration of a write. */
export interface WriteTimeout {
  /**
   * The time limit of the whole call in milliseconds, including connecting and creating topics. The call then rejects
   * with a `DeliveryError` of the code `TIMED_OUT`. If its `maybeWritten` is false, nothing was or will be written.
   */
  readonly timeoutMs?: number | undefined;
  /** @internal The deadline of the call that this write is a part of. */
  readonly deadline?: WriteDeadline | undefined;
}

/** Every stage that holds a write must either drop it once `isExpired` is true, or set `maybeWritten`. */
export class WriteDeadline {
  isExpired = false;
  maybeWritten = false;
  /** Set by a producer, which finds out only on request whether it can still take the write back. */
  canWithdraw: (() => boolean) | undefined;
  /** The reason for the delay, if a stage knows it. */
  cause: unknown;
  readonly #cluster: Cluster;
  readonly #timeoutMs: number;
  readonly #sinceMs: number;
  readonly #timer: Timer | undefined;
  readonly #listeners: (() => void)[] = [];

  constructor(cluster: Cluster, timeoutMs: number, whole?: WriteDeadline) {
    const { clock, timers } = cluster.runtime;
    this.#cluster = cluster;
    this.#timeoutMs = timeoutMs;
    this.#sinceMs = clock.monotonicMs();
    const expire = () => {
      this.isExpired = true;
      for (const listener of this.#listeners) listener();
    };
    if (whole) whole.onExpiry(expire);
    else if (Number.isFinite(timeoutMs)) this.#timer = timers.set(timeoutMs, expire);
  }

  /** Returns a deadline that expires with this one, for a write that has its own outcome. */
  part(): WriteDeadline {
    return new WriteDeadline(this.#cluster, this.#timeoutMs, this);
  }

  onExpiry(listener: () => void): void {
    if (this.isExpired) listener();
    else this.#listeners.push(listener);
  }

  clear(): void {
    if (this.#timer !== undefined) this.#cluster.runtime.timers.clear(this.#timer);
  }

  error(topic: string, maybeWritten = this.maybeWritten): DeliveryError {
    const cause = this.cause ?? this.#cluster.failureSince(this.#sinceMs);
    const outcome = maybeWritten ? 'it may still be written' : 'it was not written, and will not be';
    const message = `${topic}: a write took longer than ${this.#timeoutMs} ms (timeoutMs); ${outcome}${cause ? `: ${asError(cause).message}` : ''}`;
    return new DeliveryError('TIMED_OUT', message, {
      topic,
      partition: -1,
      maybeWritten,
      retriable: true,
      cause,
    });
  }
}

/** Settles as `promise` does, or rejects at the deadline. */
export const within = <T>(
  deadline: WriteDeadline | undefined,
  topic: string,
  promise: Promise<T>,
): Promise<T> =>
  deadline
    ? new Promise((resolve, reject) => {
        promise.then(resolve, reject);
        // The other listeners record the outcome of the write first.
        deadline.onExpiry(() => void Promise.resolve().then(() => reject(deadline.error(topic))));
      })
    : promise;
