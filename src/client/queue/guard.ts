/** Lets a declared application keep a queue object from changing the queue of another application. */

import { bounded, type Caller, type CallOptions } from '../waiting.ts';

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
