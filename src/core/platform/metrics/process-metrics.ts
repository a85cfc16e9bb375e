import { type ELDHistogram, monitorEventLoopDelay } from 'node:perf_hooks';
import { nodeDisk } from '../disk/node-disk.ts';
import type { DiskSpace, Meter } from '../ports.ts';
import { packageVersion } from '../process/package.ts';
import { counter, gauge, histogram } from './declare.ts';

/** Process metrics. Where Node.js dashboards expect a standard name, that name is used. */
export const PROCESS_METRICS = {
  startTime: gauge('process_start_time_seconds', {
    help: 'Start time of the process, in seconds since the Unix epoch',
    worry: 'it changes without a planned restart',
  }),
  cpu: counter('process_cpu_seconds_total', {
    help: 'CPU time used, user and system, all threads',
    worry: 'its rate approaches 1, since the event loop is single-threaded',
  }),
  residentMemory: gauge('process_resident_memory_bytes', {
    help: 'Resident memory of the process',
    worry: 'it grows for hours under steady load',
  }),
  heapUsed: gauge('nodejs_heap_size_used_bytes', {
    help: 'Used size of the V8 heap',
    worry: 'it stays near the limit (--max-old-space-size)',
  }),
  heapTotal: gauge('nodejs_heap_size_total_bytes', { help: "Size of V8's heap" }),
  external: gauge('nodejs_external_memory_bytes', {
    help: 'Off-heap memory held by JavaScript objects, including array buffers',
  }),
  arrayBuffers: gauge('nodejs_array_buffers_bytes', {
    help: 'Memory in array buffers, which hold record batches and messages',
    worry: 'it is far above limits.tailCacheBytesMax plus the data in flight',
  }),
  loopDelay: gauge('odradek_event_loop_delay_seconds', {
    labels: ['percentile'],
    help: 'Event loop delay since the last scrape, at percentiles 50, 90, 99 and 100',
    worry: 'percentile 99 is above 0.1, since the delay adds to request latency',
  }),
  diskFree: gauge('odradek_disk_free_bytes', {
    help: 'Free space on the volume of the data directory',
    worry: 'the disk will be full within a day; all writes then fail',
  }),
  diskSize: gauge('odradek_disk_size_bytes', {
    help: 'Size of the volume of the data directory',
  }),
  sync: histogram('odradek_fsync_seconds', {
    labels: ['log'],
    help: 'Latency of fdatasync, for partition logs (partitions) and the metadata log (metadata)',
    worry: 'its 0.99 quantile is above 0.1: every acks=all write waits for it on each in-sync replica',
  }),
  buildInfo: gauge('odradek_build_info', {
    labels: ['version', 'node_version'],
    help: 'Always 1; the labels give the Odradek and Node.js versions',
  }),
} as const;

/** The sampling interval of the event loop monitor. It is subtracted from each sample to get the delay. */
const RESOLUTION_MS = 10;
const DISK_TIMEOUT_MS = 500;
const NANOSECONDS_PER_SECOND = 1e9;
const PERCENTILES = [50, 90, 99];

/** The event loop delay monitor. All nodes in this process share it, since they share the event loop. */
let loopDelay: ELDHistogram | undefined;

/** Registers the process metrics, which are collected at scrape time. */
export function measureProcess(meter: Meter): void {
  const m = PROCESS_METRICS;
  let version: string | undefined;
  const startedAt = Date.now() / 1000 - process.uptime();
  meter.onScrape((sample) => {
    const { rss, heapUsed, heapTotal, external, arrayBuffers } = process.memoryUsage();
    const { user, system } = process.cpuUsage();
    sample(m.startTime, startedAt);
    sample(m.cpu, (user + system) / 1e6);
    sample(m.residentMemory, rss);
    sample(m.heapUsed, heapUsed);
    sample(m.heapTotal, heapTotal);
    sample(m.external, external);
    sample(m.arrayBuffers, arrayBuffers);
    version ??= packageVersion();
    sample(m.buildInfo, 1, version, process.version);
    sampleLoopDelay((percentile, seconds) => sample(m.loopDelay, seconds, percentile));
  });
}

/** Registers the disk space metrics of a directory, which are collected at scrape time. */
export function measureDisk(meter: Meter, path: string): void {
  const disk = diskSpaceQuery(path);
  meter.onScrape(async (sample) => {
    const found = await disk();
    if (!found) return;
    sample(PROCESS_METRICS.diskFree, found.usableBytes);
    sample(PROCESS_METRICS.diskSize, found.totalBytes);
  });
}

/**
 * Returns a function that queries disk space, and resolves with undefined on failure or timeout so that the
 * scrape still succeeds. Only one query runs at a time, since each hung query occupies a thread of libuv's
 * small pool.
 */
function diskSpaceQuery(path: string): () => Promise<DiskSpace | undefined> {
  let pending: Promise<DiskSpace | undefined> | undefined;
  return () => {
    pending ??= nodeDisk
      .space(path)
      .catch(() => undefined)
      .finally(() => {
        pending = undefined;
      });
    const tooLate = new Promise<undefined>((resolve) =>
      setTimeout(() => resolve(undefined), DISK_TIMEOUT_MS).unref(),
    );
    return Promise.race([pending, tooLate]);
  };
}

/**
 * Reports the event loop delay since the last scrape. Monitoring starts at the first scrape, so it costs
 * nothing on a node that is never scraped.
 */
function sampleLoopDelay(report: (percentile: string, seconds: number) => void): void {
  if (!loopDelay) {
    loopDelay = monitorEventLoopDelay({ resolution: RESOLUTION_MS });
    loopDelay.enable();
  }
  const delay = loopDelay;
  const seconds = (nanoseconds: number) =>
    delay.count === 0 ? 0 : Math.max(0, nanoseconds / NANOSECONDS_PER_SECOND - RESOLUTION_MS / 1000);
  for (const percentile of PERCENTILES) report(String(percentile), seconds(delay.percentile(percentile)));
  report('100', seconds(delay.max));
  delay.reset();
}
