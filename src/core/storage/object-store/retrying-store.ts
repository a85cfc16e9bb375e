/** Repeats requests while a store is unavailable, for commands that have no retries of their own. */

import type { Platform } from '../../platform/ports.ts';
import { backoffMs, retry } from '../../platform/time/retry.ts';
import { isStoreError, type ObjectInfo, type ObjectStore } from './object-store.ts';

const RETRY_MS = 60_000;
const BACKOFF_MS_MIN = 200;
const BACKOFF_MS_MAX = 5_000;

interface Retries extends Pick<Platform, 'clock' | 'timers'> {
  /** Called for the first failure of each request. */
  onWarning?: ((message: string) => void) | undefined;
}

/** Repeats a request for up to a minute while the store is unavailable. */
export function whileUnavailable<T>(
  { clock, timers, onWarning }: Retries,
  signal: AbortSignal | undefined,
  request: () => Promise<T>,
): Promise<T> {
  let deadlineMs: number | undefined;
  const onFailure = (error: unknown, failures: number): number => {
    if (!isStoreError(error, 'unavailable') || signal?.aborted) throw error;
    if (deadlineMs === undefined) onWarning?.(`${error.message}; retrying`);
    deadlineMs ??= clock.monotonicMs() + RETRY_MS;
    if (clock.monotonicMs() >= deadlineMs) throw error;
    return backoffMs(failures, BACKOFF_MS_MIN, BACKOFF_MS_MAX);
  };
  return retry(timers, request, onFailure, signal);
}

/** Returns a view that repeats every request except the upload of a stream. */
export function retryingStore(store: ObjectStore, retries: Retries): ObjectStore {
  return {
    location: store.location,
    get: (name, options) => whileUnavailable(retries, options?.signal, () => store.get(name, options)),
    async *list(prefix, options) {
      // A listing cannot resume, so no entry is yielded before it is complete.
      yield* await whileUnavailable(retries, options?.signal, async () => {
        const objects: ObjectInfo[] = [];
        for await (const object of store.list(prefix, options)) objects.push(object);
        return objects;
      });
    },
    put: (name, body, options) =>
      body instanceof Uint8Array
        ? whileUnavailable(retries, options?.signal, () => store.put(name, body, options))
        : store.put(name, body, options),
    delete: (name, options) => whileUnavailable(retries, options?.signal, () => store.delete(name, options)),
    abortUploads: (prefix, beforeMs, options) =>
      whileUnavailable(retries, options?.signal, () => store.abortUploads(prefix, beforeMs, options)),
    close: () => store.close(),
  };
}
