/**
 * Worker threads for long-running jobs, such as log compaction. They run at normal CPU priority. A lower
 * priority would not help other nodes on the same machine, because Linux compares priorities only among the
 * threads of one session (sched_autogroup).
 */

import { parentPort, Worker } from 'node:worker_threads';
import { asError } from '../as-error.ts';
import { trackCall } from '../disk/disk-calls.ts';
import type { BackgroundThread } from '../ports.ts';

type Reply = { readonly response: unknown } | { readonly failure: string };

/** Starts a worker thread that runs the script at `path`. The script must call `serveThreadRequests`. */
export function startBackgroundThread(path: string): BackgroundThread {
  const worker = new Worker(path);
  worker.unref();
  let ended: Error | undefined;
  let waiting: { resolve(response: unknown): void; reject(error: Error): void } | undefined;
  const settle = (act: (waiter: NonNullable<typeof waiting>) => void) => {
    const waiter = waiting;
    waiting = undefined;
    if (waiter) act(waiter);
  };
  const fail = (error: Error) => {
    ended ??= error;
    settle(({ reject }) => reject(error));
  };
  worker.on('message', (message: Reply) =>
    settle(({ resolve, reject }) => {
      if ('failure' in message) reject(new Error(message.failure));
      else resolve(message.response);
    }),
  );
  worker.on('error', (error) => fail(asError(error)));
  worker.on('exit', () => fail(new Error('the worker thread has exited')));
  return {
    ask: (request) =>
      trackCall(
        path,
        new Promise((resolve, reject) => {
          if (ended) throw ended;
          waiting = { resolve, reject };
          worker.postMessage(request);
        }),
      ),
    end: () => void worker.terminate(),
  };
}

/** Installs the request handler. Call it in the worker thread. */
export function serveThreadRequests(handler: (request: unknown) => Promise<unknown>): void {
  parentPort?.on('message', async (request) => {
    const reply: Reply = await handler(request).then(
      (result) => ({ response: result }),
      (error) => ({ failure: asError(error).message }),
    );
    parentPort?.postMessage(reply);
  });
}
