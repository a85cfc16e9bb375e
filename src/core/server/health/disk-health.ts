/** Measures this node's disk for the controller, which compares it with those of the other nodes. */

import { SyncLatency } from '../../platform/disk/sync-latency.ts';
import type { Clock, Timers } from '../../platform/ports.ts';
import type { HealthReport } from '../../protocol/messages/broker-heartbeat.ts';

/** A disk that achieves either rate is not faulty: its syncs take long because they queue or are large. */
const BUSY_SYNCS_PER_SECOND = 200;
const BUSY_BYTES_PER_SECOND = 16 * 2 ** 20;
/** The event loop sees the end of a sync late if it is busy. A lag of this share of the sync's time is to blame. */
const BUSY_LAG_SHARE = 0.25;
const LAG_SAMPLE_MS = 20;

export class DiskHealth {
  /** The two logs may be on different volumes. */
  readonly partitions: SyncLatency;
  readonly metadata: SyncLatency;
  readonly #clock: Clock;
  readonly #timers: Timers;
  readonly #slowSyncMsMin: number;
  #lagMs = 0;

  constructor({ clock, timers }: { readonly clock: Clock; readonly timers: Timers }, slowSyncMsMin: number) {
    this.#clock = clock;
    this.#timers = timers;
    this.#slowSyncMsMin = slowSyncMsMin;
    this.partitions = new SyncLatency(clock);
    this.metadata = new SyncLatency(clock);
  }

  report(): Pick<HealthReport, 'syncMs' | 'isBusy'> & { readonly isBulk: boolean } {
    const [partitions, metadata] = [this.partitions.measure(), this.metadata.measure()];
    const syncMs = Math.ceil(Math.max(partitions.syncMs, metadata.syncMs));
    const isBulk = partitions.bytesPerSecond >= BUSY_BYTES_PER_SECOND;
    const isBusy =
      partitions.syncsPerSecond >= BUSY_SYNCS_PER_SECOND ||
      isBulk ||
      this.#lagMs > BUSY_LAG_SHARE * Math.max(0, syncMs);
    if (syncMs >= this.#slowSyncMsMin) this.#sampleLag();
    else this.#lagMs = 0;
    return { syncMs, isBusy, isBulk };
  }

  #sampleLag(): void {
    const dueMs = this.#clock.monotonicMs() + LAG_SAMPLE_MS;
    this.#timers.set(LAG_SAMPLE_MS, () => {
      this.#lagMs = this.#clock.monotonicMs() - dueMs;
    });
  }
}
