/** Tracks a log's open and aborted transactions for `read_committed` consumers (KIP-98). */

/** A transaction whose records `read_committed` skips. */
export interface AbortedTransaction {
  readonly producerId: number;
  readonly firstOffset: number;
  /** The offset of the abort marker. */
  readonly lastOffset: number;
}

/**
 * Joins the aborted transactions of two adjacent parts of a log that are stored separately. An unclean election may
 * have replaced a marker since the older part was uploaded, so a transaction that only one part lists ends at `boundary`.
 */
export function joinAborted(
  older: readonly AbortedTransaction[],
  newer: readonly AbortedTransaction[],
  boundary: number,
): AbortedTransaction[] {
  const idOf = (each: AbortedTransaction): string =>
    `${each.producerId} ${each.firstOffset} ${each.lastOffset}`;
  const inOlder = new Set(older.filter(({ lastOffset }) => lastOffset >= boundary).map(idOf));
  const inNewer = new Set(newer.filter(({ firstOffset }) => firstOffset < boundary).map(idOf));
  return [
    ...older.map((each) =>
      each.lastOffset <= boundary || inNewer.has(idOf(each)) ? each : { ...each, lastOffset: boundary },
    ),
    ...newer
      .filter((each) => each.firstOffset >= boundary || !inOlder.has(idOf(each)))
      .map((each) => (each.firstOffset >= boundary ? each : { ...each, firstOffset: boundary })),
  ];
}

/** The transactions of one segment, stored with the producers' states at its end. */
export interface SegmentTransactions {
  /** The aborted transactions whose marker is in this segment, in marker order. */
  readonly aborted: AbortedTransaction[];
  /** The first offset of the oldest transaction that is open at the end of the segment; Infinity if none is. */
  openOffset: number;
}

export function noTransactions(): SegmentTransactions {
  return { aborted: [], openOffset: Number.POSITIVE_INFINITY };
}

/** The transactions that hold the last stable offset back. */
export class UnstableTransactions {
  /** The first offset of each unstable transaction, in ascending order. */
  readonly #starts: Set<number>;
  /** Transactions whose marker is appended but not yet below the high watermark, in marker order. */
  #decided: { readonly startOffset: number; readonly markerOffset: number }[] = [];

  constructor(openOffsets: readonly number[] = []) {
    this.#starts = new Set(openOffsets.toSorted((a, b) => a - b));
  }

  /** The first offset of the oldest unstable transaction, or Infinity if there is none. */
  get firstOffset(): number {
    for (const offset of this.#starts) return offset;
    return Number.POSITIVE_INFINITY;
  }

  begin(startOffset: number): void {
    this.#starts.add(startOffset);
  }

  end(startOffset: number, markerOffset: number): void {
    this.#decided.push({ startOffset, markerOffset });
  }

  /** Removes the transactions whose marker is below the high watermark, since a failover cannot reopen them. */
  settle(highWatermark: number): void {
    let settled = 0;
    for (const { startOffset, markerOffset } of this.#decided) {
      if (markerOffset >= highWatermark) break;
      this.#starts.delete(startOffset);
      settled++;
    }
    if (settled > 0) this.#decided = this.#decided.slice(settled);
  }
}
