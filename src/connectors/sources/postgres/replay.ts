/**
 * Verifies the stream from the slot's position to the stored one. A restored disk snapshot keeps its system
 * identifier and timeline, and its WAL soon passes the stored position again, but with other transactions.
 */

import type { Position } from '../state.ts';
import { type Begin, lsnOf } from './pgoutput.ts';
import { lost } from './slot.ts';

export class Replay {
  readonly #end: bigint;
  readonly #lastLsn: bigint;
  readonly #onVerified: (end: bigint) => void;
  /** The commit time of the last written transaction, while the stream has yet to repeat it. */
  #awaitedMicros: number | undefined;
  #isVerified = false;

  /** `onVerified` confirms the stored position. Doing so earlier would hide a restore from the next session. */
  constructor({ lsn, last }: Position, from: bigint, onVerified: (end: bigint) => void) {
    this.#end = lsnOf(lsn);
    this.#lastLsn = last ? lsnOf(last.commitLsn) : this.#end - 1n;
    this.#awaitedMicros = this.#lastLsn >= from ? last?.micros : undefined;
    this.#onVerified = onVerified;
    this.onProgress(from);
  }

  get isVerified(): boolean {
    return this.#isVerified;
  }

  /** Returns true if the whole transaction has been written. @throws SourceError `POSITION_LOST` */
  onBegin({ commitLsn, micros }: Begin): boolean {
    const isWritten = commitLsn < this.#end;
    if (commitLsn === this.#lastLsn && micros === this.#awaitedMicros) this.#awaitedMicros = undefined;
    else if (isWritten ? commitLsn > this.#lastLsn : this.#awaitedMicros !== undefined) throw restored();
    this.onProgress(commitLsn);
    return isWritten;
  }

  /** Every commit that starts before `lsn` has been streamed. @throws SourceError `POSITION_LOST` */
  onProgress(lsn: bigint): void {
    if (this.#awaitedMicros !== undefined) {
      if (lsn > this.#lastLsn) throw restored();
    } else if (!this.#isVerified && lsn >= this.#end) {
      this.#isVerified = true;
      this.#onVerified(this.#end);
    }
  }
}

const restored = (): Error =>
  lost(
    'the database was restored: its transactions before the stored position differ from those in the topics',
  );
