/**
 * Confines a failed assertion to one core that can be reloaded, such as a share partition, so that the node need not
 * exit. A failure that nothing has isolated is fatal.
 */

import { InvariantError, lastFailedAssertion } from './assert.ts';
import { isPromise } from './maybe-promise.ts';
import { counter } from './metrics/declare.ts';
import type { Logger, Meter } from './ports.ts';

export const ISOLATION_METRICS = {
  failedAssertions: counter('odradek_failed_assertions_total', {
    labels: ['state'],
    help: 'Failed assertions after which the node discarded and reloaded a part of its state, by the kind of that state',
    worry: 'it increases, which indicates a bug; the log has the stack trace',
  }),
} as const;

export interface Isolation {
  readonly ports: { readonly logger: Logger; readonly meter?: Meter | undefined };
  readonly state:
    | 'controller'
    | 'coordinator'
    | 'fetch_sessions'
    | 'share_partition'
    | 'job_store'
    | 'scheduler';
  /** Log fields that identify the core. */
  readonly names?: () => object;
  /** Makes sure that the core is never used again. */
  readonly discard: () => void;
}

const isolated = new WeakSet<InvariantError>();

/** True for a failed assertion whose state has been discarded. */
export const isIsolated = (error: unknown): boolean => error instanceof InvariantError && isolated.has(error);

/** True for a failed assertion whose state is still in use. */
export const isFatal = (error: unknown): error is InvariantError =>
  error instanceof InvariantError && !isolated.has(error);

/** Discards the core if `error` is a failed assertion that no other core has accounted for. */
export function discardAfter(error: unknown, { ports, state, names, discard }: Isolation): void {
  if (!isFatal(error)) return;
  isolated.add(error);
  ports.meter?.counter(ISOLATION_METRICS.failedAssertions, state).add();
  ports.logger.error({ state, ...names?.(), err: error }, 'Discarding state after a failed assertion');
  discard();
}

/**
 * Runs code that uses a core, and passes its result or error on. If an assertion fails before `run` returns, the core
 * is discarded before any other request can see it, even if `run` is async or catches the error.
 */
export function isolate<T>(isolation: Isolation, run: () => T): T {
  const before = lastFailedAssertion();
  try {
    const result = run();
    if (isPromise(result)) result.catch((error: unknown) => discardAfter(error, isolation));
    return result;
  } catch (error) {
    discardAfter(error, isolation);
    throw error;
  } finally {
    if (lastFailedAssertion() !== before) discardAfter(lastFailedAssertion(), isolation);
  }
}

/** Like `isolate`, for synchronous work for which no request waits. Returns undefined after a failed assertion. */
export function isolateQuietly<T>(isolation: Isolation, run: () => T): T | undefined {
  try {
    return isolate(isolation, run);
  } catch (error) {
    if (!isIsolated(error)) throw error;
    return undefined;
  }
}

/** Runs a call from a core into a replica or its log. Reloading the core would not replace those, so the node exits. */
export function outsideIsolation<T>(crash: (error: Error) => never, run: () => T): T {
  const fail = (error: unknown): never => {
    if (isFatal(error)) crash(error);
    throw error;
  };
  try {
    const result = run();
    return isPromise(result) ? (result.catch(fail) as T) : result;
  } catch (error) {
    return fail(error);
  }
}
