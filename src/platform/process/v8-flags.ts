/** The V8 flags that nodes, mirrors and sinks set. docs/internals/tuning.md has the measurements. */

import { constants, type NodeGCPerformanceDetail, PerformanceObserver } from 'node:perf_hooks';
import { getHeapStatistics, setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { CollectionRate, type HeapGrowth } from './heap-growth.ts';

const SHORT_START_MS = 3000;
const DEAD_BUFFER_BYTES_MAX = 2 * 2 ** 20;

// The flags belong to the process, and so does the state that they are derived from.
let growth: HeapGrowth = { young: true, old: true };
let isGrowthLimited = false;

/**
 * Lets the heap grow to four times its live size before the next full garbage collection. V8 also counts network and
 * disk buffers, so by default it collects a broker's small heap after every few megabytes of records. This saves
 * about a quarter of the CPU time under load.
 */
export function collectLessOften(): void {
  setFlagsFromString('--heap-growing-percent=300');
}

/**
 * Keeps the young generation at its initial size until `growHeapWithLoad` decides. Most objects of a start survive,
 * which would grow it for as long as there is any load. The initial size of Node.js 20 is too small for that.
 * A long recovery gets a larger heap. Call the result when the start ends: it restores the flags for the code cache.
 */
export function startWithSmallHeap(): () => void {
  if (Number.parseInt(process.versions.v8, 10) < 12) return () => {};
  setYoungGrowth(false);
  const timer = setTimeout(() => setYoungGrowth(true), SHORT_START_MS).unref();
  return () => {
    clearTimeout(timer);
    setYoungGrowth(false);
  };
}

/**
 * Lets the heap grow only while garbage collections are frequent. Otherwise even a light load eventually fills both
 * generations to their maximum, which doubles a node's memory.
 */
export function growHeapWithLoad(): void {
  const rate = new CollectionRate(performance.now());
  new PerformanceObserver((list) => {
    for (const entry of list.getEntries()) {
      const { kind } = (entry as typeof entry & { detail: NodeGCPerformanceDetail }).detail;
      const isFull = kind === constants.NODE_PERFORMANCE_GC_MAJOR;
      if (!isFull && kind !== constants.NODE_PERFORMANCE_GC_MINOR) continue;
      const next = rate.add(isFull ? 'full' : 'young', entry.startTime);
      if (next) setGrowth(next);
    }
  }).observe({ type: 'gc' });
  setGrowth({ young: false, old: false });
}

/**
 * Keeps both generations small, whatever the load. Jobs that are added in bulk survive collections, which makes V8
 * grow the heap. Their garbage would then be most of the memory that a backlog costs.
 */
export function limitHeapGrowth(isLimited: boolean): void {
  isGrowthLimited = isLimited;
  setGrowth(growth);
}

/** Also sets unchanged flags, because starting a worker thread can reset the growth factor. */
function setGrowth(next: HeapGrowth): void {
  growth = next;
  setFlagsFromString(`--heap-growing-percent=${next.old && !isGrowthLimited ? 300 : 30}`);
  setYoungGrowth(next.young && !isGrowthLimited);
}

function setYoungGrowth(mayGrow: boolean): void {
  setFlagsFromString(`--semi-space-growth-factor=${mayGrow ? 2 : 1}`);
}

/**
 * Disables V8's memory reducer. Within two idle minutes it would discard the hidden classes of requests, and with
 * them the optimized code, which makes the next requests about a quarter slower. In exchange, garbage stays in
 * memory until the next regular collection.
 *
 * `--no-memory-reducer` has no effect at run time. Node.js 20 can only postpone the reducer, and only before the
 * heap has grown.
 */
export function stayOptimized(): void {
  const hasCount = Number.parseInt(process.versions.v8, 10) >= 12;
  setFlagsFromString(
    hasCount ? '--memory-reducer-gc-count=0' : `--gc-memory-reducer-start-delay-ms=${2 ** 31 - 1}`,
  );
}

/**
 * Optimizes a function after a sixth of the usual work. Node.js 20 has no mid-tier compiler and waits for thousands of
 * calls, which takes minutes for code that runs once per batched request. Until then a request costs up to twice the CPU time.
 */
export function optimizeSooner(): void {
  if (Number.parseInt(process.versions.v8, 10) < 12) setFlagsFromString('--interrupt-budget=12000');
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
