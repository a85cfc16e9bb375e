/** Copies of the context that `AsyncLocalStorage` reads. */

import { AsyncResource } from 'node:async_hooks';
import type { Isolate } from '../ports.ts';

/**
 * Captures the current async context. `AsyncLocalStorage.snapshot` is not enough: before Node.js 24, `enterWith`
 * would change the snapshot itself, so each call needs a resource of its own.
 */
export function captureContext(): Isolate {
  const origin = new AsyncResource('OdradekWorker');
  const copy = () => new AsyncResource('OdradekJob');
  return (action) => origin.runInAsyncScope(copy).runInAsyncScope(action);
}
