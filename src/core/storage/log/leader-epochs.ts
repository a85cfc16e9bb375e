/** The leader epoch cache of one log, which maps each epoch to its start offset (KIP-101, KIP-279). */

export interface EpochStart {
  readonly epoch: number;
  readonly startOffset: number;
}

export interface EpochEnd {
  readonly epoch: number;
  readonly endOffset: number;
}

const UNKNOWN: EpochEnd = { epoch: -1, endOffset: -1 };

/** Returns whether two epoch lists have the same entries below `offset`. */
export function agreeBelow(offset: number, a: readonly EpochStart[], b: readonly EpochStart[]): boolean {
  for (let i = 0; ; i++) {
    const [x, y] = [a[i], b[i]];
    const [isBelow, isOtherBelow] = [x && x.startOffset < offset, y && y.startOffset < offset];
    if (!isBelow && !isOtherBelow) return true;
    if (x?.epoch !== y?.epoch || x?.startOffset !== y?.startOffset) return false;
  }
}

/** A log's leader epochs with their start offsets, both in ascending order. */
export class LeaderEpochs {
  #entries: EpochStart[];

  constructor(entries: readonly EpochStart[] = []) {
    this.#entries = [...entries];
  }

  get entries(): readonly EpochStart[] {
    return this.#entries;
  }

  /** The newest epoch, or -1 if there is none. */
  get latest(): number {
    return this.#entries.at(-1)?.epoch ?? -1;
  }

  /**
   * Records that `epoch` starts at `startOffset`. Returns false and changes nothing if `epoch` is not newer
   * than all known epochs.
   */
  assign(epoch: number, startOffset: number): boolean {
    if (epoch < 0 || epoch <= this.latest) return false;
    // Drop earlier epochs that wrote no record, since they have the same start offset as the new one.
    while ((this.#entries.at(-1)?.startOffset ?? -1) >= startOffset) this.#entries.pop();
    this.#entries.push({ epoch, startOffset });
    return true;
  }

  /**
   * Returns the largest known epoch that is <= the requested one, and where it ended: at the start of the
   * next epoch, or at the log's end (KIP-279).
   */
  endOffsetFor(epoch: number, logEndOffset: number): EpochEnd {
    if (epoch < 0 || epoch > this.latest) return UNKNOWN;
    if (epoch === this.latest) return { epoch, endOffset: logEndOffset };
    const next = this.#entries.findIndex((entry) => entry.epoch > epoch);
    const endOffset = this.#entries[next]?.startOffset ?? logEndOffset;
    const floor = this.#entries[next - 1];
    return { epoch: floor?.epoch ?? epoch, endOffset };
  }

  /** The epoch that wrote `offset`; -1 if unknown. */
  epochAt(offset: number): number {
    return this.#entries.findLast((entry) => entry.startOffset <= offset)?.epoch ?? -1;
  }

  /** Removes the epochs that start at or after `endOffset`. Returns whether there were any. */
  truncateFromEnd(endOffset: number): boolean {
    const kept = this.#entries.filter((entry) => entry.startOffset < endOffset);
    const changed = kept.length < this.#entries.length;
    this.#entries = kept;
    return changed;
  }

  /**
   * Removes the epochs that are no longer needed once the log starts at `startOffset`. The epoch of the last
   * deleted record is kept, as Raft keeps the last term of a snapshot. The leader needs it to check whether a
   * follower whose log ends at `startOffset` has diverged.
   */
  truncateFromStart(startOffset: number): boolean {
    const first = this.#entries.findLastIndex((entry) => entry.startOffset < startOffset);
    if (first <= 0) return false;
    this.#entries = this.#entries.slice(first);
    return true;
  }
}
