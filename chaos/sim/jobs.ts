/** Distributes seeds to worker processes. Runs are independent and use one core each. */

import { type ChildProcess, fork, spawnSync } from 'node:child_process';
import type { RunResult } from '../cluster/run.ts';

/** The result of one seed, as plain data for IPC. Rerun the seed for details. */
export type Outcome =
  | { readonly seed: number; readonly result: RunResult; readonly verdict?: undefined }
  | {
      readonly seed: number;
      readonly verdict: 'crash' | 'safety' | 'liveness' | 'hang';
      readonly message: string;
    };

/** Runs one seed. */
export type RunSeed = (seed: number) => Promise<Outcome>;

/**
 * When all cores are busy, V8's helper threads cost a quarter more CPU time and gain nothing. Most objects
 * are short-lived, so a 32 MiB semi-space avoids most copying in the garbage collector.
 */
export const EXEC_ARGV = ['--single-threaded', '--min-semi-space-size=32', '--max-semi-space-size=32'];

/** No plan needs more than a fraction of this. It is CPU time, because CI runs simulations at the lowest priority. */
const SEED_LIMIT = { cpuSeconds: 600, checkMs: 60_000 };

/**
 * Runs seeds in `jobs` workers and yields the outcomes as they arrive. Each worker runs `command`, a program and its
 * arguments, which must call `serveSeeds`. The workers are killed when the caller stops iterating.
 */
export async function* runInJobs(
  seeds: Iterator<number>,
  jobs: number,
  [program, ...args]: readonly string[],
  limit = SEED_LIMIT,
): AsyncGenerator<Outcome> {
  const workers = new Set<ChildProcess>();
  const running = new Map<ChildProcess, { readonly seed: number; firstSeconds?: number }>();
  const outcomes: Outcome[] = [];
  let failure: Error | undefined;
  let wake = () => {};
  const give = (worker: ChildProcess) => {
    const { value: seed, done } = seeds.next();
    if (done) return;
    running.set(worker, { seed });
    worker.send(seed);
  };
  const start = () => {
    const worker = fork(program, args, { execArgv: EXEC_ARGV });
    workers.add(worker);
    worker.on('message', (outcome) => {
      running.delete(worker);
      outcomes.push(outcome as Outcome);
      give(worker);
      wake();
    });
    worker.on('exit', (code, signal) => {
      const seed = running.get(worker)?.seed ?? 'none';
      failure ??= new Error(`a worker process exited with ${signal ?? code} (seed: ${seed})`);
      wake();
    });
    give(worker);
  };
  const end = (worker: ChildProcess) => {
    running.delete(worker);
    workers.delete(worker);
    worker.removeAllListeners();
    worker.kill('SIGKILL');
  };
  // The timeline detects a busy loop of events. A loop of promises never returns to it, so only another process can.
  const watchdog = setInterval(() => {
    for (const [worker, run] of [...running]) {
      const seconds = cpuSecondsOf(worker);
      if (seconds === undefined) continue;
      run.firstSeconds ??= seconds;
      if (seconds - run.firstSeconds < limit.cpuSeconds) continue;
      const message = `seed ${run.seed} has not ended after ${limit.cpuSeconds} s of CPU time; look for a retry without a pause`;
      outcomes.push({ seed: run.seed, verdict: 'hang', message });
      end(worker);
      start();
      wake();
    }
  }, limit.checkMs);
  try {
    for (let count = 0; count < jobs; count += 1) start();
    for (;;) {
      for (let outcome = outcomes.shift(); outcome; outcome = outcomes.shift()) yield outcome;
      if (failure) throw failure;
      if (running.size === 0) return;
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    }
  } finally {
    clearInterval(watchdog);
    for (const worker of workers) end(worker);
  }
}

/** Returns undefined if the process has exited, or if the system has no `ps`. */
function cpuSecondsOf({ pid }: ChildProcess): number | undefined {
  const { status, stdout } = spawnSync('ps', ['-o', 'time=', '-p', `${pid}`], { encoding: 'utf8' });
  if (status !== 0) return undefined;
  // The format is [[days-]hours:]minutes:seconds.
  const [seconds, minutes, hours = 0, days = 0] = stdout.trim().split(/[-:]/).map(Number).reverse();
  return seconds + 60 * (minutes + 60 * (hours + 24 * days));
}

/** Runs in a worker and executes the parent's seeds until the parent disconnects. */
export function serveSeeds(run: RunSeed): void {
  process.on('message', (seed: number) => {
    void run(seed).then((outcome) => process.send?.(outcome));
  });
  process.on('disconnect', () => process.exit());
}
