/**
 * Runs a log directory's periodic jobs, such as retention. A job that hits a full disk is retried at its next
 * interval.
 */

import { asError } from '../../platform/as-error.ts';
import type { Timer, Timers } from '../../platform/ports.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { isDiskFull } from './files/file-helpers.ts';
import type { LogEvents } from './log-events.ts';

interface Job {
  readonly name: string;
  intervalMs: number;
  /** The timer for the job's next run, or `undefined` while the job is running. */
  timer: Timer | undefined;
  run(): Promise<void>;
}

export class Housekeeping {
  readonly #timers: Timers;
  readonly #events: LogEvents;
  readonly #onError: (error: unknown) => void;
  readonly #jobs = new Map<string, Job>();
  #isStopped = false;

  constructor(timers: Timers, events: LogEvents, onError: (error: unknown) => void) {
    this.#timers = timers;
    this.#events = events;
    this.#onError = onError;
  }

  /** Runs a job after `intervalMs`, and again `intervalMs` after each run finishes. */
  every(intervalMs: number, name: string, run: () => Promise<void>): void {
    const job: Job = { name, intervalMs, run, timer: undefined };
    this.#jobs.set(name, job);
    this.#schedule(job);
  }

  /** Changes the interval of a job. If the job is waiting, the new interval counts from now. */
  changeInterval(name: string, intervalMs: number): void {
    const job = this.#jobs.get(name);
    if (!job || job.intervalMs === intervalMs) return;
    job.intervalMs = intervalMs;
    if (!job.timer) return;
    this.#timers.clear(job.timer);
    this.#schedule(job);
  }

  /** Runs a job that is waiting now, instead of at the end of its interval. */
  runSoon(name: string): void {
    const job = this.#jobs.get(name);
    if (!job?.timer) return;
    this.#timers.clear(job.timer);
    this.#schedule(job, 0);
  }

  /** Cancels all scheduled runs. Running jobs are not interrupted. */
  stop(): void {
    this.#isStopped = true;
    for (const { timer } of this.#jobs.values()) if (timer) this.#timers.clear(timer);
  }

  #schedule(job: Job, delayMs = job.intervalMs): void {
    if (this.#isStopped) return;
    job.timer = this.#timers.set(delayMs, () => {
      job.timer = undefined;
      const done = () => {
        this.#events.diskHasRoom(job.name);
        this.#schedule(job);
      };
      job.run().then(done, (error) => {
        if (!isDiskFull(error) && !(error instanceof KafkaError)) {
          this.#onError(error);
          return;
        }
        this.#events.diskFull(job.name, asError(error).message);
        this.#schedule(job);
      });
    });
  }
}
