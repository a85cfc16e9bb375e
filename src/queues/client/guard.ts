/** The checks that a declared application adds to a queue object: of the queue's owner, and of the children of a flow. */

import { bounded, type Caller, type CallOptions } from '../../core/client/waiting.ts';

/** Returns undefined once changes are allowed. Until then, it returns a promise that rejects if they are not. */
export type Guard = () => Promise<void> | undefined;

/** Runs `call` at once if the guard allows it, and otherwise after its check. */
export function guarded<T>(
  guard: Guard | undefined,
  caller: Caller,
  limits: CallOptions | undefined,
  call: () => Promise<T>,
): Promise<T> {
  const checking = guard?.();
  checking?.catch(() => {}); // A call whose signal has already fired does not wait for it.
  return checking ? bounded(caller, limits, () => checking).then(call) : call();
}

/** The queues of a declared application, against which the children of a flow are checked. */
export interface DeclaredQueues {
  /** Returns the name that a child's `queue` has in the cluster. */
  nameOf(queue: string): string;
  /** Runs the guard of a queue, given that name. */
  checkOwner(name: string): ReturnType<Guard>;
  /** Returns what to store for a value, given that name. @throws Error if the queue's schema rejects it */
  valueIn(name: string, value: unknown): unknown;
}
