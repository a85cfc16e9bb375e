/** Estimates how long a log's syncs take at present, for comparison with other nodes. */

import type { Clock } from '../ports.ts';

export interface SyncLoad {
  /** The typical duration of a sync, or -1 if there was none recently. */
  readonly syncMs: number;
  readonly syncsPerSecond: number;
  readonly bytesPerSecond: number;
}

const WINDOW_MS = 1_200;
/** With this many samples, the median ignores a single slow sync. */
const SAMPLES_MIN = 3;
const SAMPLES_MAX = 64;

export class SyncLatency {
  readonly #clock: Clock;
  /** A ring buffer of the latest syncs. */
  readonly #endsMs = new Float64Array(SAMPLES_MAX);
  readonly #durationsMs = new Float64Array(SAMPLES_MAX);
  #count = 0;
  #pending = 0;
  /** The last time at which a sync ended, or one started while none was pending. */
  #progressMs = 0;
  #bytes = 0;
  #last: { readonly atMs: number; readonly count: number; readonly bytes: number };

  constructor(clock: Clock) {
    this.#clock = clock;
    this.#last = { atMs: clock.monotonicMs(), count: 0, bytes: 0 };
  }

  wrote(parts: readonly Uint8Array[]): void {
    for (const part of parts) this.#bytes += part.length;
  }

  /** Returns the time to pass to `ended`. */
  started(): number {
    const nowMs = this.#clock.monotonicMs();
    if (this.#pending++ === 0) this.#progressMs = nowMs;
    return nowMs;
  }

  ended(startMs: number): void {
    const nowMs = this.#clock.monotonicMs();
    const at = this.#count++ % SAMPLES_MAX;
    this.#pending--;
    this.#progressMs = nowMs;
    this.#endsMs[at] = nowMs;
    this.#durationsMs[at] = nowMs - startMs;
  }

  /** The rates cover the time since the previous call. */
  measure(): SyncLoad {
    const nowMs = this.#clock.monotonicMs();
    const last = this.#last;
    const seconds = Math.max(nowMs - last.atMs, 1) / 1000;
    this.#last = { atMs: nowMs, count: this.#count, bytes: this.#bytes };
    // A disk that hangs completes no sync.
    const hungMs = this.#pending > 0 ? nowMs - this.#progressMs : 0;
    return {
      syncMs: Math.max(this.#medianMs(nowMs, hungMs > 0), hungMs > WINDOW_MS ? hungMs : -1),
      syncsPerSecond: (this.#count - last.count) / seconds,
      bytesPerSecond: (this.#bytes - last.bytes) / seconds,
    };
  }

  #medianMs(nowMs: number, isActive: boolean): number {
    if (this.#count < SAMPLES_MIN || (!isActive && nowMs - this.#progressMs > WINDOW_MS)) return -1;
    const samples: number[] = [];
    for (let back = 1; back <= Math.min(this.#count, SAMPLES_MAX); back++) {
      const at = (this.#count - back) % SAMPLES_MAX;
      if (back > SAMPLES_MIN && nowMs - (this.#endsMs[at] as number) > WINDOW_MS) break;
      samples.push(this.#durationsMs[at] as number);
    }
    return samples.sort((a, b) => a - b)[(samples.length - 1) >> 1] as number;
  }
}
