/** Checks the arguments of the consumer's methods, whose types nothing enforces in JavaScript. */

import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import { shown } from '../option-rules.ts';

export function checkOffset(method: string, offset: number): void {
  if (!Number.isSafeInteger(offset) || offset < 0)
    throw new ClientError('INVALID_STATE', `${method}: ${shown(offset)} is not an offset`);
}

/** Returns an iterable as an array. `Array.from` alone would turn a function or a single partition into an empty one. */
export function listOf<T>(method: string, given: readonly T[]): T[] {
  if (typeof given === 'object' && Symbol.iterator in Object(given)) return [...given];
  const message = `${method}: expected an array, [{ topic, partition, ... }], not ${given === null ? null : typeof given}`;
  throw new ClientError('INVALID_CONFIG', message);
}

/** Other clients take a callback where these methods take options. The call itself still works. */
export function warnOfCallback(cluster: Cluster, options: unknown): void {
  if (typeof options === 'function')
    cluster.warnOnce('consumer: a callback is never called, except by commitAsync; await the result instead');
}
