/**
 * Removes deleted metadata, such as a user or a group, from a replica's files. A cycle starts a new WAL file, waits for
 * a snapshot that covers the earlier ones, and deletes them and the older snapshots. The first cycle follows the start
 * at once, so restarts cannot postpone it. A log without new entries costs nothing.
 */

import type { Erasure, OverdueErasure } from '../../platform/erasure.ts';
import type { Platform, Timer } from '../../platform/ports.ts';
import type { RaftCore } from './core.ts';
import type { RaftDriver } from './driver.ts';
import type { RaftStorage } from './storage.ts';

interface HistoryEraserOptions {
  readonly erasure: Erasure;
  readonly platform: Pick<Platform, 'clock' | 'timers'>;
  readonly core: RaftCore;
  readonly driver: RaftDriver;
  readonly storage: RaftStorage;
}

export class HistoryEraser {
  readonly #options: HistoryEraserOptions;
  /** In the running cycle, the WAL files up to `sequence` hold no valid entry above `lastIndex`. */
  #cycle: { readonly sequence: number; readonly lastIndex: number } | undefined;
  #beganMs = Number.NEGATIVE_INFINITY;
  #erasedIndex = 0;
  #timer: Timer | undefined;

  constructor(options: HistoryEraserOptions) {
    this.#options = options;
    options.erasure.watch(() => this.#overdue());
    this.#schedule();
  }

  stop(): void {
    if (this.#timer) this.#options.platform.timers.clear(this.#timer);
  }

  #schedule(): void {
    const { platform, erasure } = this.#options;
    this.#timer = platform.timers.set(erasure.checkMs, () => {
      this.#check();
      this.#schedule();
    });
  }

  #check(): void {
    const { core, driver, storage, platform, erasure } = this.#options;
    const { lastIndex } = core.state.log;
    const nowMs = platform.clock.monotonicMs();
    if (!this.#cycle) {
      if (lastIndex === this.#erasedIndex || nowMs - this.#beganMs < erasure.holdMs) return;
      this.#beganMs = nowMs;
      this.#cycle = { sequence: storage.roll(), lastIndex };
    }
    // A new leader may have truncated the log since the roll.
    const index = Math.min(this.#cycle.lastIndex, lastIndex);
    if (storage.snapshotIndex < index) {
      driver.snapshotThrough(index);
      return;
    }
    storage.eraseThrough(this.#cycle.sequence);
    this.#erasedIndex = index;
    this.#cycle = undefined;
  }

  #overdue(): OverdueErasure[] {
    const { platform, erasure } = this.#options;
    const waitedMs = platform.clock.monotonicMs() - this.#beganMs + erasure.holdMs;
    if (!this.#cycle || waitedMs <= erasure.deadlineMs) return [];
    return [
      {
        what: 'the metadata log',
        reason: 'no snapshot covers its entries; check the quorum with "odradek cluster describe"',
      },
    ];
  }
}
