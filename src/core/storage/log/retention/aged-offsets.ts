/** Lets the records of a log age although a wrong clock has dated one of them far in the future. */

import type { Clock } from '../../../platform/ports.ts';
import { isTimeAgreed } from '../../../platform/time/agreed-time.ts';
import type { PartitionLog } from '../partition-log.ts';
import { isPlausible } from './retention.ts';

type Log = Pick<PartitionLog, 'config' | 'latestEpoch' | 'logEndOffset'>;

/** The end of a log when a search by time first stopped at a record from the future. */
interface Mark {
  readonly endOffset: number;
  /** After a truncation, the offsets name other records, which have another epoch. */
  readonly epoch: number;
  readonly monotonicMs: number;
}

export class AgedOffsets {
  readonly #clock: Clock;
  readonly #marks = new WeakMap<Log, Mark>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /**
   * Returns the offset below which all records were written before `sinceMs`, given the first record with a later
   * timestamp. If that timestamp is implausible, the records that the log has now count from now.
   */
  endOfOlder(
    log: Log,
    sinceMs: number,
    first: { readonly offset: number; readonly timestamp: number },
  ): number {
    const [nowMs, monotonicMs] = [this.#clock.wallMs(), this.#clock.monotonicMs()];
    if (!isTimeAgreed(this.#clock) || isPlausible(first.timestamp, log.config, nowMs)) return first.offset;
    let mark = this.#marks.get(log);
    if (!mark || mark.endOffset <= first.offset || mark.epoch !== log.latestEpoch) {
      mark = { endOffset: log.logEndOffset, epoch: log.latestEpoch, monotonicMs };
      this.#marks.set(log, mark);
    }
    return monotonicMs - mark.monotonicMs >= nowMs - sinceMs ? mark.endOffset : first.offset;
  }
}
