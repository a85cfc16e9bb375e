/** Measures what work costs this process, in units that depend neither on the machine's speed nor on its load. */
import { setTimeout as sleep } from 'node:timers/promises';
import { GCProfiler, getHeapStatistics } from 'node:v8';

export const MEASURES = ['cpuMs', 'allocatedBytes', 'responseBytes', 'loggedBytes'] as const;
export type Bounds = Readonly<Record<(typeof MEASURES)[number], number>>;

/** For each measure, a constant and the cost of one unit of each quantity. */
export type Rates<Quantity extends string> = Readonly<
  Record<keyof Bounds, Readonly<Record<Quantity | 'constant', number>>>
>;

/** Returns bounds that are linear in the quantities. */
export function linear<Quantity extends string>(
  rates: Rates<NoInfer<Quantity>>,
  quantities: Readonly<Record<Quantity, number>>,
): Bounds {
  const names = Object.keys(quantities) as Quantity[];
  const bound = (rate: Rates<Quantity>['cpuMs']) =>
    names.reduce((sum, name) => sum + rate[name] * quantities[name], rate.constant as number);
  return Object.fromEntries(MEASURES.map((measure) => [measure, bound(rates[measure])])) as Bounds;
}

export function cpuMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

/** The CPU time of `referenceWork` on the machine for which the CPU bounds are written. */
const REFERENCE_MS = 30;

/** Does what request handlers mostly do: it allocates small objects and strings, looks them up, and encodes them. */
function referenceWork(): void {
  const byName = new Map<string, object>();
  for (let index = 0; index < 20_000; index++) byName.set(`name-${index}`, { index, list: [index] });
  JSON.parse(JSON.stringify([...byName]));
}

/** Returns how many times more CPU time this process now needs than the reference machine. */
export function slowness(): number {
  const samples = Array.from({ length: 5 }, () => {
    const startMs = cpuMs();
    referenceWork();
    return cpuMs() - startMs;
  });
  return (samples.sort((a, b) => a - b)[2] as number) / REFERENCE_MS;
}

export async function measured<T>(work: () => Promise<T>) {
  const collections = new GCProfiler();
  collections.start();
  let allocatedBytes = -getHeapStatistics().used_heap_size;
  const startMs = cpuMs();
  const value = await work();
  const spentMs = cpuMs() - startMs;
  allocatedBytes += getHeapStatistics().used_heap_size;
  for (const { beforeGC, afterGC } of collections.stop().statistics)
    allocatedBytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
  return { value, cpuMs: spentMs, allocatedBytes };
}

const TICK_MS = 10;
/** A node that is still busy after this much CPU time exceeds every bound, and may never become idle. */
const BUSY_MS_MAX = 120_000;

/**
 * Resolves once the process is idle, because some work continues after the response. It waits longer until `isOver`,
 * but not forever, because some requests wait for other clients.
 */
export async function untilIdle(isOver: () => boolean = () => true): Promise<void> {
  const startMs = cpuMs();
  for (let idleTicks = 0; idleTicks < (isOver() ? 1 : 20) && cpuMs() - startMs < BUSY_MS_MAX;) {
    const [beforeMs, idleMs] = [cpuMs(), performance.nodeTiming.idleTime];
    await sleep(TICK_MS);
    // A process that waits for a core uses no CPU time either, but its event loop is not idle.
    const isIdle = cpuMs() - beforeMs < TICK_MS / 3 && performance.nodeTiming.idleTime - idleMs > TICK_MS / 2;
    idleTicks = isIdle ? idleTicks + 1 : 0;
  }
}
