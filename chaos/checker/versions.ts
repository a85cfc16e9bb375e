import { isJustified } from './deletion-rules.ts';
import type { History, LogStart } from './history.ts';

/** A partition's version order: all observed offsets, with a dense index because offsets can have gaps. */
class VersionOrder {
  readonly #values = new Map<number, string>();
  #offsets = new Float64Array();

  /** Records the value observed at an offset. The first observation wins. */
  see(offset: number, value: string): void {
    if (!this.#values.has(offset)) this.#values.set(offset, value);
  }

  /** Builds the index. Call it after the last `see` and before any query. */
  settle(): void {
    this.#offsets = Float64Array.from(this.#values.keys()).sort();
  }

  /** The observed offsets in ascending order. */
  get offsets(): Float64Array {
    return this.#offsets;
  }

  valueAt(offset: number): string | undefined {
    return this.#values.get(offset);
  }

  /** Returns the number of observed offsets below `offset`, which is its index if it was observed too. */
  rankOf(offset: number): number {
    // Most partitions have no gaps.
    const guess = offset - (this.#offsets[0] ?? 0);
    if (this.#offsets[guess] === offset) return guess;
    let low = 0;
    let high = this.#offsets.length;
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#offsets[middle] ?? 0) < offset) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The first known offset at or after this one. */
  atOrAfter(offset: number): number | undefined {
    return this.#offsets[this.rankOf(offset)];
  }
}

/** The position at which a value was first observed. */
interface Sighting {
  readonly partition: string;
  readonly offset: number;
  isPolled: boolean;
  /** True if a final reader saw the value. */
  isFinal: boolean;
}

/** Facts that several rules need, computed once. */
export interface Versions {
  readonly orders: ReadonlyMap<string, VersionOrder>;
  /** Keyed by record value. */
  readonly sightings: ReadonlyMap<string, Sighting>;
  /** Per partition, the highest offset that any poll showed. */
  readonly polledUpTo: ReadonlyMap<string, number>;
  readonly hasFinalReaders: boolean;
  readonly starts: LogStarts;
}

/** Calls `visit` for every record observed in a poll, an acknowledgement or a node's log. */
export function forEachSighting(
  history: History,
  visit: (partition: string, offset: number, value: string) => void,
): void {
  for (const operation of history) {
    if (operation.type === 'send') {
      const { partition, offset, value, outcome } = operation;
      if (outcome === 'ok' && offset !== undefined) visit(partition, offset, value);
    } else if (operation.type === 'poll') {
      for (const { partition, offset, value } of operation.records) visit(partition, offset, value);
    } else if (operation.type === 'nodeLog') {
      for (const { offset, value } of operation.records) visit(operation.partition, offset, value);
    }
  }
}

export function versionsOf(history: History): Versions {
  const orders = new Map<string, VersionOrder>();
  const sightings = new Map<string, Sighting>();
  forEachSighting(history, (partition, offset, value) => {
    const order = orders.get(partition) ?? new VersionOrder();
    orders.set(partition, order);
    order.see(offset, value);
    if (!sightings.has(value)) sightings.set(value, { partition, offset, isPolled: false, isFinal: false });
  });
  for (const order of orders.values()) order.settle();
  return { orders, sightings, starts: new LogStarts(history), ...markPolled(history, sightings) };
}

function markPolled(history: History, sightings: ReadonlyMap<string, Sighting>) {
  const polledUpTo = new Map<string, number>();
  let hasFinalReaders = false;
  for (const operation of history) {
    if (operation.type !== 'poll') continue;
    const isFinal = operation.isFinal === true;
    hasFinalReaders ||= isFinal;
    for (const { partition, offset, value } of operation.records) {
      const sighting = sightings.get(value);
      if (sighting) sighting.isPolled = true;
      if (sighting && isFinal) sighting.isFinal = true;
      if (offset > (polledUpTo.get(partition) ?? -1)) polledUpTo.set(partition, offset);
    }
  }
  return { polledUpTo, hasFinalReaders };
}

/** The justified log start offsets of each partition. Records below them were deleted legitimately. */
class LogStarts {
  readonly #moves = new Map<string, { readonly position: number; readonly offset: number }[]>();

  constructor(history: History) {
    let position = 0;
    for (const operation of history) {
      if (operation.type === 'logStart' && isJustified(operation)) this.#add(operation, position);
      position += 1;
    }
  }

  #add({ partition, offset }: LogStart, position: number): void {
    const moves = this.#moves.get(partition) ?? [];
    this.#moves.set(partition, moves);
    // Keep the maximum: a new leader may report a lower start although other replicas have deleted more.
    moves.push({ position, offset: Math.max(offset, moves.at(-1)?.offset ?? 0) });
  }

  /** Returns the partition's highest log start offset. */
  last(partition: string): number {
    return this.#moves.get(partition)?.at(-1)?.offset ?? 0;
  }

  /** Returns an upper bound on the log start offset at the given position in the history. */
  mostAt(partition: string, position: number): number {
    const moves = this.#moves.get(partition);
    if (!moves) return 0;
    return (moves.find((move) => move.position >= position) ?? moves.at(-1))?.offset ?? 0;
  }
}
