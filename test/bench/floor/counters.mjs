/**
 * Preloaded into a measured process. While a connection to its socket is open, it counts what the client names,
 * and responds with the counts when that connection ends. `counters.ts` is the client.
 */
import { createHook } from 'node:async_hooks';
import { rmSync } from 'node:fs';
import { createServer } from 'node:net';
import { GCProfiler, getHeapStatistics } from 'node:v8';
import { isMainThread } from 'node:worker_threads';

const COUNTERS = {
  /** The bytes allocated on the JavaScript heap: its growth, plus what the collections have freed. */
  heap() {
    const profiler = new GCProfiler();
    profiler.start();
    const before = getHeapStatistics().used_heap_size;
    return () => {
      let bytes = getHeapStatistics().used_heap_size - before;
      for (const { beforeGC, afterGC } of profiler.stop().statistics)
        bytes += beforeGC.heapStatistics.usedHeapSize - afterGC.heapStatistics.usedHeapSize;
      return [bytes];
    };
  },
  /** The promises, the timers, and the callbacks of `setImmediate` and `nextTick`. An `await` counts as a promise. */
  tasks() {
    const counts = { PROMISE: 0, Timeout: 0, Immediate: 0, TickObject: 0 };
    const hook = createHook({
      init(_, type) {
        if (type in counts) counts[type] += 1;
      },
    }).enable();
    return () => {
      hook.disable();
      return [counts.PROMISE, counts.Timeout, counts.Immediate + counts.TickObject];
    };
  },
};

if (isMainThread) {
  const path = `${process.env.COUNTERS_DIR}/${process.pid}`;
  rmSync(path, { force: true });
  const server = createServer({ allowHalfOpen: true }, (socket) =>
    socket.once('data', (name) => {
      const stop = COUNTERS[name]();
      socket.on('end', () => socket.end(JSON.stringify(stop())));
      socket.write(' ');
    }),
  );
  server.listen(path).unref();
}
