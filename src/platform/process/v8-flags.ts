import { setFlagsFromString } from 'node:v8';

export type Inlining = 'fully' | 'sparingly';

/**
 * Lets this process allocate four times what the last full garbage collection left before the next one begins. V8
 * counts network and disk buffers as well, of which a busy broker has more than objects. By default, the small heap
 * that a broker has is therefore collected every few megabytes of records, which takes a third of the CPU time.
 *
 * Nor may V8 learn where long-lived objects are made. After a quiet minute, in which batches stayed in the tail cache for seconds, it
 * would make all later ones old at birth, and a busy node would take a sixth more CPU time from then on.
 */
export function collectLessOften(): void {
  setFlagsFromString('--heap-growing-percent=300');
  setFlagsFromString('--no-allocation-site-pretenuring');
}

/**
 * Keeps optimized code through quiet times. Within two minutes of them V8's memory reducer would forget the shapes of all objects of which
 * none is alive, such as requests, and so the code that serves them. For ten seconds the next records would then take two or three
 * times as long. The price is that garbage stays until an ordinary collection is due.
 *
 * `--no-memory-reducer` has no effect once V8 runs. Node.js 20 can only put the reducer off, and only before the heap grows.
 */
export function stayOptimized(): void {
  const hasCount = Number.parseInt(process.versions.v8, 10) >= 12;
  setFlagsFromString(
    hasCount ? '--memory-reducer-gc-count=0' : `--gc-memory-reducer-start-delay-ms=${2 ** 31 - 1}`,
  );
}

/**
 * Keeps the helper threads of V8 from taking the cores that requests wait for. Threads that share a collection of new objects wait
 * for each other whenever one of them gets no core.
 */
export function spareHelperThreads(): void {
  inline('sparingly');
  setFlagsFromString('--no-parallel-scavenge');
}

/**
 * Says how much of what a function calls is inlined, for those that are optimized from now on. Inlining `fully`, up to V8's own limit,
 * saves a busy node a twelfth of its CPU time. But a start or a large fail-over runs much code for the first time, and a quarter of
 * its CPU time would go into optimizing that.
 */
export function inline(how: Inlining): void {
  setFlagsFromString(`--max-inlined-bytecode-size-cumulative=${how === 'fully' ? 920 : 200}`);
}

/**
 * Lets this process allocate no more than a fifth of what the last full garbage collection left before the next one begins, and
 * keeps the space of new objects small. A sink drops whole batches all the time, and would otherwise take twice the memory.
 */
export function collectMoreOften(): void {
  setFlagsFromString('--heap-growing-percent=20');
  setFlagsFromString('--semi-space-growth-factor=1');
}
