/** Runs the background work of all key indexes of a node, and holds the memory that they share. */

import { boundedLogger } from '../../../platform/logging/bounded-logger.ts';
import type { Clock, Counter, Logger, Meter, Timers } from '../../../platform/ports.ts';
import { sleep } from '../../../platform/time/retry.ts';
import { LOG_METRICS } from '../metrics.ts';
import { EntryBuffer } from './entry-buffer.ts';
import { BlockCache, type KeyMemory } from './run.ts';

/** The interval at which logs with new records are indexed. A lookup does not wait for it. */
const INTERVAL_MS = 100;
/** The number of steps that may run at once. Each needs about 4 MiB, or more for a larger batch. */
const STEPS_MAX = 4;
/** The part of `keyIndexMemoryBytesMax` for runs in memory. The rest caches blocks. */
const RUN_MEMORY_SHARE = 0.25;
/**
 * The pause after a piece of work, as a multiple of its duration. Producers have priority during a burst, for at
 * most `BURST_MS_MAX` and `LAG_BYTES_MAX`. While lookups have to scan, there is no pause.
 */
const PAUSE_FACTOR = { duringBurst: 19, otherwise: 1 };
export const LAG_BYTES_MAX = 256 * 2 ** 20;
const BURST_MS_MAX = 10_000;
/** A burst begins when the logs are this far ahead of their indexes. */
const BURST_BYTES_MIN = 2 ** 20;
const PAUSE_MS_MAX = 500;
const HURRY_MS = 5000;
const PROGRESS_INTERVAL_MS = 10_000;

type Outcome = 'more' | 'later' | 'done';

export interface IndexedLog {
  readonly lagBytes: number;
  /** Each does one piece of work, and never rejects. */
  indexNext(): Promise<Outcome>;
  downloadNext(): Promise<Outcome>;
  mergeNext(pause: () => Promise<void>): Promise<Outcome>;
}

export interface KeyIndexerOptions {
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
  readonly meter: Meter;
  readonly memoryBytesMax: number;
  /** Stops the node after a bug. */
  fail(error: unknown): void;
}

/** Works on the logs that are due in turn, one piece at a time. */
interface Lane {
  readonly due: Set<IndexedLog>;
  running: Promise<void> | undefined;
  work(log: IndexedLog, pause: () => Promise<void>): Promise<Outcome>;
}

export class KeyIndexer {
  readonly memory: KeyMemory;
  /** For lines that can repeat for every log. */
  readonly logger: Logger;
  readonly rebuilds: Counter;
  readonly indexedBytes: Counter;
  readonly fail: (error: unknown) => void;
  readonly #options: KeyIndexerOptions;
  readonly #stopping = new AbortController();
  readonly #merging: Lane = {
    due: new Set(),
    running: undefined,
    work: (log, pause) => log.mergeNext(pause),
  };
  readonly #indexing: Lane = {
    due: new Set(),
    running: undefined,
    work: (log) => log.indexNext().finally(() => this.merge(log)),
  };
  readonly #downloading: Lane = { due: new Set(), running: undefined, work: (log) => log.downloadNext() };
  readonly #freeBuffers: EntryBuffer[] = [];
  readonly #waitingSteps: (() => void)[] = [];
  #steps = 0;
  #changedAtMs = Number.NEGATIVE_INFINITY;
  #hurryUntilMs = Number.NEGATIVE_INFINITY;
  #progressAtMs = Number.NEGATIVE_INFINITY;
  #caughtUpAtMs = Number.NEGATIVE_INFINITY;
  #hasChanged = false;
  #lagBytes = 0;

  constructor(options: KeyIndexerOptions) {
    const { memoryBytesMax, meter } = options;
    const runBytesMax = memoryBytesMax * RUN_MEMORY_SHARE;
    const memory = {
      cache: new BlockCache(memoryBytesMax - runBytesMax),
      freeRunBytes: runBytesMax,
      leafBuffers: [],
    };
    this.#options = options;
    this.memory = memory;
    this.logger = boundedLogger(options.logger, options.clock);
    this.rebuilds = meter.counter(LOG_METRICS.keyIndexRebuilds);
    this.indexedBytes = meter.counter(LOG_METRICS.keyIndexedBytes);
    this.fail = options.fail;
    meter.onScrape((sample) =>
      sample(LOG_METRICS.keyIndexMemory, memory.cache.bytes + runBytesMax - memory.freeRunBytes),
    );
  }

  get isStopped(): boolean {
    return this.#stopping.signal.aborted;
  }

  wake(log: IndexedLog): void {
    this.#hasChanged = true;
    this.#add(this.#indexing, log);
  }

  merge(log: IndexedLog): void {
    this.#add(this.#merging, log);
  }

  /** Indexes the records of a log that only tiered storage holds. */
  download(log: IndexedLog): void {
    this.#add(this.#downloading, log);
  }

  hurry(): void {
    this.#hurryUntilMs = this.#options.clock.monotonicMs() + HURRY_MS;
  }

  /** Runs a step once there is memory for it. */
  async withBuffer<Result>(step: (buffer: EntryBuffer) => Promise<Result>): Promise<Result> {
    if (this.#steps < STEPS_MAX) this.#steps++;
    else await new Promise<void>((resolve) => this.#waitingSteps.push(resolve));
    const buffer = this.#freeBuffers.pop() ?? new EntryBuffer();
    try {
      return await step(buffer);
    } finally {
      buffer.clear();
      this.#freeBuffers.push(buffer);
      const next = this.#waitingSteps.shift();
      if (next) next();
      else this.#steps--;
    }
  }

  yieldTurn(): Promise<void> {
    return new Promise((resolve) => this.#options.timers.soon(resolve));
  }

  /** Returns a function that pauses in proportion to the time since its previous pause ended. */
  pacer({ yieldsToBursts }: { readonly yieldsToBursts: boolean }): () => Promise<void> {
    const { clock, timers } = this.#options;
    let resumedAtMs = clock.monotonicMs();
    let owedMs = 0;
    return async () => {
      const nowMs = clock.monotonicMs();
      owedMs = Math.min(
        PAUSE_MS_MAX,
        owedMs + (nowMs - resumedAtMs) * this.#pauseFactor(nowMs, yieldsToBursts),
      );
      // A timer cannot be shorter than a millisecond.
      if (owedMs < 1) await this.yieldTurn();
      else {
        await sleep(timers, owedMs, this.#stopping.signal);
        owedMs = 0;
      }
      resumedAtMs = clock.monotonicMs();
    };
  }

  logProgress(fields: () => object): void {
    const nowMs = this.#options.clock.monotonicMs();
    if (nowMs - this.#progressAtMs < PROGRESS_INTERVAL_MS) return;
    this.#progressAtMs = nowMs;
    this.#options.logger.info(fields(), 'Building a key index');
  }

  /** Cancels the work, and resolves when it has ended. A download may go on, but its result is not used. */
  async stop(): Promise<void> {
    this.#stopping.abort();
    await Promise.all([this.#indexing.running, this.#merging.running]);
  }

  #pauseFactor(nowMs: number, yieldsToBursts: boolean): number {
    if (this.#hasChanged) [this.#changedAtMs, this.#hasChanged] = [nowMs, false];
    if (nowMs < this.#hurryUntilMs) return 0;
    if (this.#lagBytes < BURST_BYTES_MIN) this.#caughtUpAtMs = nowMs;
    const isBurst =
      nowMs - this.#changedAtMs < INTERVAL_MS &&
      nowMs - this.#caughtUpAtMs < BURST_MS_MAX &&
      this.#lagBytes < LAG_BYTES_MAX;
    return isBurst && yieldsToBursts ? PAUSE_FACTOR.duringBurst : PAUSE_FACTOR.otherwise;
  }

  #add(lane: Lane, log: IndexedLog): void {
    if (this.isStopped) return;
    if (lane === this.#indexing && !lane.running) this.#caughtUpAtMs = this.#options.clock.monotonicMs();
    lane.due.add(log);
    lane.running ??= this.#run(lane).catch(this.fail);
  }

  async #run(lane: Lane): Promise<void> {
    for (let hasMore = false; lane.due.size > 0 && !this.isStopped;) {
      if (!hasMore) await sleep(this.#options.timers, INTERVAL_MS, this.#stopping.signal);
      hasMore = false;
      const logs = [...lane.due];
      if (lane === this.#indexing) this.#lagBytes = logs.reduce((sum, { lagBytes }) => sum + lagBytes, 0);
      const pause = this.pacer({ yieldsToBursts: true });
      for (const log of logs) {
        lane.due.delete(log);
        const outcome = await lane.work(log, pause);
        if (outcome !== 'done') lane.due.add(log);
        hasMore ||= outcome === 'more';
        await pause();
      }
    }
    lane.running = undefined;
  }
}
