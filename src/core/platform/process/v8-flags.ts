/** The V8 flags that nodes, mirrors and sinks set. docs/internals/tuning.md has the measurements. */

import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

const SHORT_START_MS = 3000;
const DEAD_BUFFER_BYTES_MAX = 2 * 2 ** 20;
/** A semi-space doubles when it grows, so it ends at 8 MiB. */
const GROWING_SEMI_SPACE_BYTES_MAX = 6 * 2 ** 20;
/** A semi-space grows only while `count` garbage collections occur within `ms`. That saves 12 MB under a light load. */
const FREQUENT_COLLECTIONS = { count: 16, ms: 1000 };

/**
 * Lets the heap grow to four times its live size before the next full garbage collection. V8 also counts network
 * buffers, so by default it collects the small heap of a mirror or restore after every few megabytes of records.
 */
export function collectLessOften(): void {
  setFlagsFromString('--heap-growing-percent=300');
}

/**
 * Lets a node's heap grow by half between full garbage collections, at any load. Most record bytes are pooled, so
 * they cause few collections. Twice the growth would cost about 18 MB under a light load.
 *
 * The young generation keeps its initial size during a short start, because most objects of a start survive, which
 * would grow it. Call the result when the start ends: it restores
 * the flags for the code cache.
 */
export function startWithSmallHeap(): () => void {
  setFlagsFromString('--heap-growing-percent=50');
  setYoungGrowth(false);
  const timer = setTimeout(() => setYoungGrowth(true), SHORT_START_MS).unref();
  return () => {
    clearTimeout(timer);
    setYoungGrowth(false);
  };
}

/**
 * Lets a semi-space grow to about 8 MiB while collections are frequent. V8 accepts `--max-semi-space-size` only on
 * the command line, and even a light load would grow the young generation to 128 MiB. A long synchronous task can
 * still exceed the limit.
 */
export function limitYoungGeneration(): void {
  if (process.versions.bun) return;
  // V8 shrinks the generation of an idle process, and a new worker thread resets the flag, so each collection checks it.
  const timesMs: number[] = [];
  const check = () => {
    const nowMs = performance.now();
    const firstMs = timesMs.push(nowMs) > FREQUENT_COLLECTIONS.count ? timesMs.shift() : undefined;
    const isFrequent = firstMs !== undefined && nowMs - firstMs < FREQUENT_COLLECTIONS.ms;
    const young = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space');
    const bytes = young ? young.space_used_size + young.space_available_size : 0;
    setYoungGrowth(isFrequent && bytes <= GROWING_SEMI_SPACE_BYTES_MAX);
  };
  new PerformanceObserver(check).observe({ type: 'gc' });
  check();
}

function setYoungGrowth(mayGrow: boolean): void {
  setFlagsFromString(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
}

/**
 * Disables V8's memory reducer. Within two idle minutes it would discard the hidden classes of requests, and with
 * them the optimized code, which makes the next requests about a quarter slower. In exchange, garbage stays in
 * memory until the next regular collection.
 *
 * `--no-memory-reducer` has no effect at run time.
 */
export function stayOptimized(): void {
  setFlagsFromString('--memory-reducer-gc-count=0');
}

/**
 * Limits heap growth between full collections to 20%, and keeps the young generation small. A sink discards whole
 * batches continuously, and uses 28 to 45% more memory if either flag is left out.
 */
export function collectMoreOften(): void {
  setFlagsFromString('--heap-growing-percent=20');
  setYoungGrowth(false);
}

/**
 * Returns a function that frees the calling thread's dead buffers, if there may be many. A mostly idle thread
 * otherwise keeps up to 64 MB of them, which glibc then never returns to the system.
 */
export function bufferCollector(): () => void {
  setFlagsFromString('--expose-gc');
  const collect: ((options?: { type: 'minor' }) => void) | undefined = runInNewContext('globalThis.gc');
  // Bun ignores V8's flags.
  if (!collect) return () => {};
  let keptBytes = 0;
  return () => {
    if (getHeapStatistics().external_memory < keptBytes + DEAD_BUFFER_BYTES_MAX) return;
    collect();
    // V8 frees buffers in the background, and the next collection waits for that.
    collect({ type: 'minor' });
    keptBytes = getHeapStatistics().external_memory;
  };
}
