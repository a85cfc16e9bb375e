/** Runs the steps of a compaction on the worker thread (`thread.ts`). */

import { asError } from '../../../platform/as-error.ts';
import type { BackgroundThread, Disk } from '../../../platform/ports.ts';
import { registerTwin } from '../../../platform/process/twin-classes.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { type CompactionRun, type CompactionWork, LocalWork } from './work.ts';

/** A request to the worker thread: start a compaction, or run one of its steps. */
type WorkRequest =
  { readonly run: CompactionRun } | { readonly step: keyof CompactionWork; readonly args: unknown[] };

/**
 * Thrown when the worker thread exits or reports an error. Errors lose their type between threads, so the
 * cleaner repeats the work on the main thread to get the original error, if it recurs.
 */
export class ThreadFailed extends KafkaError {
  constructor(cause: Error) {
    super('KAFKA_STORAGE_ERROR', `the compaction thread failed: ${cause.message}`, { cause });
  }
}
registerTwin('ThreadFailed', ThreadFailed);

export async function beginOn(thread: BackgroundThread, run: CompactionRun): Promise<CompactionWork> {
  const call = async (request: WorkRequest) => {
    try {
      return await thread.ask(request);
    } catch (error) {
      throw new ThreadFailed(asError(error));
    }
  };
  const step = <Step extends keyof CompactionWork>(name: Step) =>
    ((...args: unknown[]) => call({ step: name, args })) as CompactionWork[Step];
  await call({ run });
  return {
    read: step('read'),
    mapKeys: step('mapKeys'),
    decide: step('decide'),
    open: step('open'),
    rewrite: step('rewrite'),
    close: step('close'),
    end: step('end'),
  };
}

/** Creates the request handler that runs on the worker thread. It calls `onStart` when no compaction holds memory. */
export function createWorkHandler(disk: Disk, onStart?: () => void): (request: unknown) => Promise<unknown> {
  let work: CompactionWork | undefined;
  return async (message) => {
    const request = message as WorkRequest;
    if ('run' in request) {
      onStart?.();
      work = new LocalWork(disk, request.run);
      return undefined;
    }
    if (work === undefined) throw new Error('no compaction has been started');
    const step = work[request.step] as (...args: unknown[]) => Promise<unknown>;
    const result = await step.apply(work, request.args);
    if (request.step === 'end') work = undefined;
    return result;
  };
}
