/**
 * Threads for work that takes long. They have no lower priority: Linux weighs it among the threads of one session alone
 * (sched_autogroup), so it gains nothing where several nodes share a machine, as in `make bench-background`.
 */

import { parentPort, Worker } from 'node:worker_threads';
import { asError } from '../as-error.ts';
import { underWay } from '../disk/disk-calls.ts';
import type { BackgroundThread } from '../ports.ts';

type Answer = { readonly answer: unknown } | { readonly failure: string };

/** Starts a thread with the program at `path`, which calls `answerQuestions`. */
export function startBackgroundThread(path: string): BackgroundThread {
  const worker = new Worker(path);
  worker.unref();
  let ended: Error | undefined;
  let waiting: { resolve(answer: unknown): void; reject(error: Error): void } | undefined;
  const settle = (act: (waiter: NonNullable<typeof waiting>) => void) => {
    const waiter = waiting;
    waiting = undefined;
    if (waiter) act(waiter);
  };
  const fail = (error: Error) => {
    ended ??= error;
    settle(({ reject }) => reject(error));
  };
  worker.on('message', (message: Answer) =>
    settle(({ resolve, reject }) => {
      if ('failure' in message) reject(new Error(message.failure));
      else resolve(message.answer);
    }),
  );
  worker.on('error', (error) => fail(asError(error)));
  worker.on('exit', () => fail(new Error('the thread has ended')));
  return {
    ask: (question) =>
      underWay(
        path,
        new Promise((resolve, reject) => {
          if (ended) throw ended;
          waiting = { resolve, reject };
          worker.postMessage(question);
        }),
      ),
    end: () => void worker.terminate(),
  };
}

/** The other side: answers questions on this thread. */
export function answerQuestions(answer: (question: unknown) => Promise<unknown>): void {
  parentPort?.on('message', async (question) => {
    const reply: Answer = await answer(question).then(
      (answered) => ({ answer: answered }),
      (error) => ({ failure: asError(error).message }),
    );
    parentPort?.postMessage(reply);
  });
}
