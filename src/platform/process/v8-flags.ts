/** The V8 flags that nodes, mirrors and sinks set. docs/internals/tuning.md has the measurements. */

import { setFlagsFromString } from 'node:v8';

/**
 * Lets the heap grow to four times its live size before the next full garbage collection. V8 also counts network and
 * disk buffers, so by default it collects a broker's small heap after every few megabytes of records. This saves
 * about a quarter of the CPU time under load.
 */
export function collectLessOften(): void {
  setFlagsFromString('--heap-growing-percent=300');
}

/**
 * Suspends or resumes `collectLessOften`. Jobs that are added in bulk outlive the young generation, and their garbage
 * would otherwise be half of the memory that a backlog costs.
 */
export function limitHeapGrowth(isLimited: boolean): void {
  setFlagsFromString(`--heap-growing-percent=${isLimited ? 30 : 300}`);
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
  setFlagsFromString('--semi-space-growth-factor=1');
}
