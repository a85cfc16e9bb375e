/** Copies of the context that `AsyncLocalStorage` reads. */

import { AsyncResource } from 'node:async_hooks';
import type { Isolate } from '../ports.ts';

/**
 * Captures the current async context. Each call gets a resource of its own, because a store that is built on async
 * hooks keeps its value on the resource, where one job's change would reach the next job.
 */
export function captureContext(): Isolate {
  const origin = new AsyncResource('OdradekWorker');
  const copy = () => new AsyncResource('OdradekJob');
  return (action) => origin.runInAsyncScope(copy).runInAsyncScope(action);
}
