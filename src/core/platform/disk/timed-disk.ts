import { PROCESS_METRICS } from '../metrics/process-metrics.ts';
import { silentMeter } from '../metrics/silent-meter.ts';
import type { Disk, DiskFile, Histogram, Meter } from '../ports.ts';
import type { SyncLatency } from './sync-latency.ts';

/** Wraps a disk to record the latency of syncs and durable writes. `log` is the value of the metric's label. */
export function timedDisk(
  { disk, meter = silentMeter }: { readonly disk: Disk; readonly meter?: Meter | undefined },
  log: 'partitions' | 'metadata',
  latency: SyncLatency,
): Disk {
  const seconds = meter.histogram(PROCESS_METRICS.sync, log);
  return {
    open: async (path, options) => new TimedFile(await disk.open(path, options), meter, seconds, latency),
    mkdir: (path) => disk.mkdir(path),
    readDir: (path) => disk.readDir(path),
    exists: (path) => disk.exists(path),
    rename: (from, to) => disk.rename(from, to),
    remove: (path) => disk.remove(path),
    syncDir: (path) => disk.syncDir(path),
    space: (path) => disk.space(path),
    bootId: () => disk.bootId(),
    directoryId: async (path) => disk.directoryId?.(path),
  };
}

class TimedFile implements DiskFile {
  readonly #file: DiskFile;
  readonly #meter: Meter;
  readonly #seconds: Histogram;
  readonly #latency: SyncLatency;

  constructor(file: DiskFile, meter: Meter, seconds: Histogram, latency: SyncLatency) {
    this.#latency = latency;
    this.#file = file;
    this.#meter = meter;
    this.#seconds = seconds;
  }

  sync(): Promise<void> {
    return this.#timed(this.#meter.now(), this.#file.sync());
  }

  writeDurably(position: number, parts: readonly Uint8Array[], mode?: 'direct'): Promise<void> {
    this.#latency.wrote(parts);
    return this.#timed(this.#meter.now(), this.#file.writeDurably(position, parts, mode));
  }

  read(position: number, length: number, into?: Uint8Array, mode?: 'cached'): Promise<Uint8Array> {
    return this.#file.read(position, length, into, mode);
  }

  tryRead(position: number, into: Uint8Array): boolean {
    return this.#file.tryRead?.(position, into) === true;
  }

  write(position: number, parts: readonly Uint8Array[]): Promise<void> {
    this.#latency.wrote(parts);
    return this.#file.write(position, parts);
  }

  truncate(length: number): Promise<void> {
    return this.#file.truncate(length);
  }

  size(): Promise<number> {
    return this.#file.size();
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  #timed(startedAt: number, synced: Promise<void>): Promise<void> {
    const startMs = this.#latency.started();
    return synced.then(
      () => {
        this.#latency.ended(startMs);
        this.#seconds.observe(this.#meter.now() - startedAt);
      },
      (error: unknown) => {
        this.#latency.ended(startMs);
        throw error;
      },
    );
  }
}
