import { performance } from 'node:perf_hooks';
import type { ThreadLoad } from '../ports.ts';

const WINDOW_MS = 250;

/** Returns a function that gives the load of this thread in the last window, which ends at a call. */
export function threadLoadMeter(): () => ThreadLoad {
  const sample = () => {
    // The time of the process includes other threads, so `cpuShare` errs on the high side.
    const { user, system } = process.cpuUsage();
    // Other runtimes may not measure their event loop.
    const activeMs = performance.eventLoopUtilization?.().active ?? 0;
    return { atMs: performance.now(), activeMs, cpuMs: (user + system) / 1000 };
  };
  let last = sample();
  let load: ThreadLoad = { utilization: 0, cpuShare: 1 };
  return () => {
    if (performance.now() - last.atMs < WINDOW_MS) return load;
    const next = sample();
    const activeMs = next.activeMs - last.activeMs;
    load = {
      utilization: activeMs / (next.atMs - last.atMs),
      cpuShare: activeMs > 0 ? Math.min(1, (next.cpuMs - last.cpuMs) / activeMs) : 1,
    };
    last = next;
    return load;
  };
}
