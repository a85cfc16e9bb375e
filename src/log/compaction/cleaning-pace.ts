/**
 * The pace at which logs are cleaned. Whatever takes a part of the machine delays every acknowledgement a little. So the
 * cleaner is slow as long as it keeps up with what is written.
 */

import type { Timers } from '../../platform/ports.ts';
import type { PartitionLog } from '../partition-log.ts';
import { bytesOf, type DirtyPart } from './dirty-part.ts';

/** A cleaner that keeps up takes so many times as long as it may at most. */
const CALM_FACTOR = 8;

export interface PaceOptions {
  readonly timers: Timers;
  readonly bytesPerSecondMax: () => number;
  readonly logs: () => Iterable<PartitionLog>;
}

export class CleaningPace {
  readonly #options: PaceOptions;
  /** Of the log that is cleaned: its new records, and the bytes to read and to write for them, at most. */
  #dirtyRecords = 0;
  #workBytes = 0;
  #doneBytes = 0;
  /** Of all compacted logs, when this one's turn came. */
  #recordsBefore = 0;

  constructor(options: PaceOptions) {
    this.#options = options;
  }

  begin({ segments, dirtyBytes, dirtyRecords }: DirtyPart): void {
    this.#dirtyRecords = dirtyRecords;
    this.#workBytes = dirtyBytes + 2 * bytesOf(segments);
    this.#doneBytes = 0;
    this.#recordsBefore = this.#records();
  }

  /** Waits until the cleaner may go on, after it has read or written so many bytes. */
  after(bytes: number): Promise<void> {
    const { timers, bytesPerSecondMax } = this.#options;
    this.#doneBytes += bytes;
    const delayMs = (bytes / bytesPerSecondMax()) * 1000 * (this.#isBehind() ? 1 : CALM_FACTOR);
    return new Promise((resolve) => timers.set(delayMs, resolve));
  }

  /** Returns whether the compacted logs got more records meanwhile than were cleaned. */
  #isBehind(): boolean {
    const cleaned = (this.#dirtyRecords * this.#doneBytes) / this.#workBytes;
    return this.#records() - this.#recordsBefore > cleaned;
  }

  #records(): number {
    let sum = 0;
    for (const { config, logEndOffset } of this.#options.logs()) if (config.isCompacted) sum += logEndOffset;
    return sum;
  }
}
