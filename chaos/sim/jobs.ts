/** Distributes seeds to worker processes. Runs are independent and use one core each. */

import { type ChildProcess, fork } from 'node:child_process';
import type { RunResult } from '../cluster/run.ts';

/** The result of one seed, as plain data for IPC. Rerun the seed for details. */
export type Outcome =
  | { readonly seed: number; readonly result: RunResult; readonly verdict?: undefined }
  | { readonly seed: number; readonly verdict: 'crash' | 'safety' | 'liveness'; readonly message: string };

/** Runs one seed. */
export type RunSeed = (seed: number) => Promise<Outcome>;

/**
 * When all cores are busy, V8's helper threads cost a quarter more CPU time and gain nothing. Most objects
 * are short-lived, so a 32 MiB semi-space avoids most copying in the garbage collector.
 */
export const EXEC_ARGV = ['--single-threaded', '--min-semi-space-size=32', '--max-semi-space-size=32'];

/**
 * Runs seeds in `jobs` workers and yields the outcomes as they arrive. Each worker is this program, started
 * with `args`, which must make it call `serveSeeds`. The workers are killed when the caller stops iterating.
 */
export async function* runInJobs(
  seeds: Iterator<number>,
  jobs: number,
  args: readonly string[],
): AsyncGenerator<Outcome> {
  const workers: ChildProcess[] = [];
  const outcomes: Outcome[] = [];
  let busy = 0;
  let failure: Error | undefined;
  let wake = () => {};
  const give = (worker: ChildProcess) => {
    const { value, done } = seeds.next();
    if (done) return;
    busy += 1;
    worker.send(value);
  };
  try {
    for (let count = 0; count < jobs; count += 1) {
      const worker = fork(process.argv[1] ?? '', args, { execArgv: EXEC_ARGV });
      workers.push(worker);
      worker.on('message', (outcome) => {
        busy -= 1;
        outcomes.push(outcome as Outcome);
        give(worker);
        wake();
      });
      worker.on('exit', (code, signal) => {
        failure ??= new Error(`a worker process exited with ${signal ?? code}`);
        wake();
      });
      give(worker);
    }
    for (;;) {
      for (let outcome = outcomes.shift(); outcome; outcome = outcomes.shift()) yield outcome;
      if (failure) throw failure;
      if (busy === 0) return;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  } finally {
    for (const worker of workers) {
      worker.removeAllListeners();
      worker.kill('SIGKILL');
    }
  }
}

/** Runs in a worker and executes the parent's seeds until the parent disconnects. */
export function serveSeeds(run: RunSeed): void {
  process.on('message', (seed: number) => {
    void run(seed).then((outcome) => process.send?.(outcome));
  });
  process.on('disconnect', () => process.exit());
}
