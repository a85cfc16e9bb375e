/** Time limits and cancellation. Every public call that waits goes through `bounded`. */

import type { Timer } from '../platform/ports.ts';
import { atMost } from '../platform/time/retry.ts';
import type { Time } from './cluster/rpc.ts';
import { ClientError } from './errors.ts';
import { integer, type Rules, withMethods } from './option-rules.ts';

export function abortedError(signal: AbortSignal | undefined): ClientError {
  return new ClientError('ABORTED', 'the operation was aborted', { cause: signal?.reason });
}

/** The options of a call that can be cancelled. */
export interface Abortable {
  /**
   * Cancels the call, which then rejects with `ABORTED`. Requests that were already sent may still take
   * effect.
   */
  readonly signal?: AbortSignal | undefined;
}

/** The options of every call that waits. */
export interface CallOptions extends Abortable {
  /**
   * The time limit of the whole call in milliseconds, including connecting and retries. The call then rejects with
   * `TIMED_OUT`. Requests that were already sent may still take effect.
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * `CallOptions` after a single argument. It also admits the index that `map` or `forEach` passes to a callback, which is
 * ignored. TypeScript rejects a number unless it shares a property with the options.
 */
export type CallbackOptions = CallOptions & { readonly valueOf?: unknown };

/** The client on whose behalf a call waits. */
export interface Caller {
  readonly runtime: Time;
  /** Returns the connection error that best explains a wait that began at `startMs` (monotonic). */
  failureSince?(startMs: number): unknown;
}

/** The rules of `CallOptions`, for calls that reject unknown options. */
export const CALL_RULES: Rules<CallOptions> = {
  timeoutMs: integer(1, 2 ** 31 - 1),
  signal: withMethods('an AbortSignal', 'addEventListener'),
};
const UNLIMITED: Abortable = {};

/** Returns the error for an invalid `timeoutMs`. */
export function timeoutError(timeoutMs: number | undefined): ClientError | undefined {
  const problem = timeoutMs !== undefined && CALL_RULES.timeoutMs(timeoutMs, 'timeoutMs');
  return problem ? new ClientError('INVALID_CONFIG', problem) : undefined;
}

/**
 * Runs `work`, and rejects as soon as the time is up or the signal fires, whatever `work` is waiting for. The signal
 * of `limit` then fires with that error as its reason, and `work` must start nothing further.
 *
 * @param late replaces the `TIMED_OUT` error
 */
export function bounded<T>(
  caller: Caller,
  options: CallOptions | undefined,
  work: (limit: Abortable) => Promise<T>,
  late = (error: ClientError): Error => error,
): Promise<T> {
  const { timeoutMs, signal }: CallOptions = options ?? UNLIMITED;
  if (timeoutMs === undefined && !signal) return work(UNLIMITED);
  return new Promise((resolve, reject) => {
    const problem = signal?.aborted ? abortedError(signal) : timeoutError(timeoutMs);
    if (problem) throw problem;
    const { clock, timers } = caller.runtime;
    const startMs = clock.monotonicMs();
    // Node.js creates the signal, which is the costly part, only if `work` reads it.
    const limit = new AbortController();
    let isOver = false;
    const end = (error?: Error) => {
      if (isOver) return;
      isOver = true;
      if (timer !== undefined) timers.clear(timer);
      stopListening();
      if (!error) return;
      reject(error);
      limit.abort(error);
    };
    const expire = () => {
      const cause = caller.failureSince?.(startMs) as Error | undefined;
      const message = `the call took longer than ${timeoutMs} ms (timeoutMs)${cause ? `: ${cause.message}` : ''}`;
      end(late(new ClientError('TIMED_OUT', message, { cause, retriable: true })));
    };
    const stopListening = onAbort(signal, () => end(abortedError(signal)));
    // After a process stall, timers fire before pending I/O. A response that has already arrived still counts.
    const timer = timeoutMs ? timers.set(timeoutMs, () => timers.soon(expire)) : undefined;
    (async () => await work(limit))().finally(end).then(resolve, reject);
  });
}

/** Like `bounded`, for a whole iteration. */
export async function* boundedIteration<T>(
  caller: Caller,
  options: CallOptions | undefined,
  open: (limit: Abortable) => Promise<AsyncIterator<T>>,
): AsyncGenerator<T, void, undefined> {
  let signal: AbortSignal | undefined;
  let finish: (() => void) | undefined;
  let items: AsyncIterator<T> | undefined;
  const whole = bounded(caller, options, (limit) => {
    ({ signal } = limit);
    return new Promise<void>((resolve) => (finish = resolve));
  });
  if (!finish) return await whole;
  whole.catch(() => {}); // The next step throws the same error.
  try {
    items = await abortable(open({ signal }), signal);
    for (;;) {
      throwIfAborted(signal);
      const { done, value } = await abortable(items.next(), signal);
      if (done) return;
      yield value;
    }
  } catch (error) {
    throw signal?.reason ?? error;
  } finally {
    finish();
    // A generator returns only after its pending step.
    await untilAborted(Promise.resolve(items?.return?.()), signal);
  }
}

export function throwIfAborted(signal: AbortSignal | undefined): void {
  if (signal?.aborted) throw abortedError(signal);
}

const abortListeners = new WeakMap<AbortSignal, Set<() => void>>();

function notifyListeners(this: AbortSignal): void {
  for (const listener of abortListeners.get(this) ?? []) listener();
}

/**
 * Calls `listener` when the signal fires or if it has fired, until the returned function is called. All share one
 * event listener, because Node.js warns of more than ten, and needs quadratic time for many.
 */
export function onAbort(signal: AbortSignal | undefined, listener: () => void): () => void {
  if (!signal || signal.aborted) {
    if (signal) listener();
    return () => {};
  }
  const listeners = abortListeners.get(signal) ?? new Set();
  if (listeners.size === 0) signal.addEventListener('abort', notifyListeners);
  abortListeners.set(signal, listeners.add(listener));
  return () => {
    listeners.delete(listener);
    if (listeners.size === 0) signal.removeEventListener('abort', notifyListeners);
  };
}

/** Runs `work` with a signal that fires when either does. Older browsers lack `AbortSignal.any`. */
export async function withEitherSignal<T>(
  first: AbortSignal,
  second: AbortSignal | undefined,
  work: (signal: AbortSignal) => Promise<T>,
): Promise<T> {
  if (!second || second === first) return await work(first);
  const either = new AbortController();
  const stops = [first, second].map((signal) => onAbort(signal, () => either.abort(signal.reason)));
  try {
    return await work(either.signal);
  } finally {
    for (const stop of stops) stop();
  }
}

/** Settles as `promise` does, or rejects with `ABORTED` as soon as the signal fires. */
export const abortable = <T>(promise: Promise<T>, signal: AbortSignal | undefined): Promise<T> =>
  signal ? raceAbort(promise, signal) : promise;

async function raceAbort<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  let stopListening = () => {};
  const aborted = new Promise<never>((_, reject) => {
    stopListening = onAbort(signal, () => reject(abortedError(signal)));
  });
  try {
    return await Promise.race([promise, aborted]);
  } finally {
    stopListening();
  }
}

/** Waits for `promise`, but resolves when the signal fires. */
export const untilAborted = (promise: Promise<unknown>, signal: AbortSignal | undefined): Promise<unknown> =>
  signal ? raceAbort(promise, signal).catch((error) => signal.aborted || Promise.reject(error)) : promise;

/**
 * Waits for a step of a shutdown, but resolves at the deadline (monotonic, may be infinite) or when the signal fires.
 * The step is not cancelled.
 */
export async function atMostUntil(
  { clock, timers }: Time,
  deadlineMs: number,
  promise: Promise<unknown>,
  signal?: AbortSignal,
): Promise<void> {
  const step = untilAborted(promise, signal);
  await (Number.isFinite(deadlineMs)
    ? atMost(timers, Math.max(0, deadlineMs - clock.monotonicMs()), step)
    : step);
}

/**
 * A reschedulable timer. Setting it again replaces the previous time. Most requests only postpone or cancel an alarm,
 * so the underlying timer then keeps running, and is set again when it fires.
 */
export class Alarm {
  readonly #runtime: Time;
  readonly #callback: () => void;
  #timer: Timer | undefined;
  #timerAtMs = Number.POSITIVE_INFINITY;
  #atMs = Number.POSITIVE_INFINITY;

  constructor(runtime: Time, callback: () => void) {
    this.#runtime = runtime;
    this.#callback = callback;
  }

  /** Schedules the callback for `atMs` on the monotonic clock. Infinity cancels it. */
  set(atMs: number): void {
    if (atMs < this.#timerAtMs) {
      this.clear();
      this.#timerAtMs = atMs;
      this.#timer = this.#runtime.timers.set(Math.max(0, atMs - this.#runtime.clock.monotonicMs()), () => {
        this.#timerAtMs = Number.POSITIVE_INFINITY;
        if (this.#atMs > atMs) this.set(this.#atMs);
        else this.#callback();
      });
    }
    this.#atMs = atMs;
  }

  /** Cancels the callback and the underlying timer, which would keep the process alive. */
  clear(): void {
    if (this.#timer) this.#runtime.timers.clear(this.#timer);
    this.#timerAtMs = Number.POSITIVE_INFINITY;
  }
}

/** A condition variable on which `poll` and `position` wait for changes in the consumer's state. */
export class ChangeSignal {
  readonly #runtime: Time;
  readonly #waiters = new Set<() => void>();
  /** True while the consumer has handled every change of its state. The record loop sets it, and `notify` clears it. */
  isReconciled = false;

  constructor(runtime: Time) {
    this.#runtime = runtime;
  }

  /** Wakes all waiting calls. */
  notify(): void {
    this.isReconciled = false;
    this.wake();
  }

  /** Wakes all waiting calls for a routine change, such as pushed records, which leaves `isReconciled` as it is. */
  wake(): void {
    for (const wakeUp of this.#waiters) wakeUp();
  }

  /** Resolves on the next `notify`, at the deadline (monotonic, may be infinite), or when the signal fires. */
  next(deadlineMs: number, signal?: AbortSignal): Promise<void> {
    const { timers, clock } = this.#runtime;
    return new Promise<void>((resolve) => {
      if (signal?.aborted) return resolve();
      const finish = () => {
        if (timer !== undefined) timers.clear(timer);
        stopListening();
        this.#waiters.delete(finish);
        resolve();
      };
      const timer =
        deadlineMs === Number.POSITIVE_INFINITY
          ? undefined
          : timers.set(Math.max(0, deadlineMs - clock.monotonicMs()), finish);
      const stopListening = onAbort(signal, finish);
      this.#waiters.add(finish);
    });
  }
}
