import { firstIndex } from '../../core/platform/binary-search.ts';

/** An immutable set of the offsets in one dead-letter partition whose records were redriven or purged. */
export class RemovedOffsets {
  static readonly NONE = new RemovedOffsets(0, []);

  /** All records below this offset are removed. */
  readonly floor: number;
  /**
   * The removed ranges from `floor` on, sorted and not adjacent. Every offset in them is a dead letter, never a
   * transaction marker, so their sizes can be subtracted from a record count.
   */
  readonly #ranges: readonly Range[];

  private constructor(floor: number, ranges: readonly Range[]) {
    this.floor = floor;
    this.#ranges = ranges;
  }

  /** The inverse of `toJSON`. @throws Error if the value has another form */
  static parse(json: unknown): RemovedOffsets {
    if (
      !Array.isArray(json) ||
      json.length % 2 === 0 ||
      !json.every((n) => Number.isSafeInteger(n) && n >= 0)
    )
      throw new Error('expected an odd number of non-negative integers');
    const ranges: Range[] = [];
    for (let i = 1; i < json.length; i += 2) {
      const from = (ranges.at(-1)?.to ?? json[0]) + json[i];
      ranges.push({ from, to: from + json[i + 1] });
    }
    return new RemovedOffsets(json[0], ranges);
  }

  /** Returns the floor, followed by the distance to each range and its length. Small numbers keep the text short. */
  toJSON(): number[] {
    const steps = this.#ranges.flatMap(({ from, to }, i) => [
      from - (this.#ranges[i - 1]?.to ?? this.floor),
      to - from,
    ]);
    return [this.floor, ...steps];
  }

  has(offset: number): boolean {
    return this.skip(offset) !== offset;
  }

  /** Returns the first offset from `offset` on that is not removed. */
  skip(offset: number): number {
    const first = Math.max(offset, this.floor);
    const range = this.#ranges[firstIndex(this.#ranges, ({ to }) => to > first)];
    return range !== undefined && range.from <= first ? range.to : first;
  }

  /** Counts the removed records from `offset` on, which must not be below the floor. */
  countFrom(offset: number): number {
    return this.#ranges.reduce((sum, { from, to }) => sum + Math.max(0, to - Math.max(from, offset)), 0);
  }

  with(offsets: readonly number[]): RemovedOffsets {
    const added = offsets.filter((offset) => offset >= this.floor).map((from) => ({ from, to: from + 1 }));
    const merged: { from: number; to: number }[] = [];
    for (const range of [...this.#ranges, ...added].sort((a, b) => a.from - b.from)) {
      const last = merged.at(-1);
      if (last !== undefined && range.from <= last.to) last.to = Math.max(last.to, range.to);
      else merged.push({ ...range });
    }
    return new RemovedOffsets(this.floor, merged);
  }

  /** Returns the part of the set below `offset`. */
  below(offset: number): RemovedOffsets {
    const ranges = this.#ranges.filter(({ from }) => from < offset);
    return new RemovedOffsets(
      Math.min(this.floor, offset),
      ranges.map(({ from, to }) => ({ from, to: Math.min(to, offset) })),
    );
  }

  withAllBelow(offset: number): RemovedOffsets {
    const floor = this.skip(offset);
    return new RemovedOffsets(
      floor,
      this.#ranges.filter(({ from }) => from > floor),
    );
  }
}

/** Parses a record of the topic `dlq.<queue>.removed`. @throws Error if the value has another form */
export function parseRemovals(value: Uint8Array | null): { topicId: string; partitions: RemovedOffsets[] } {
  const state = JSON.parse(new TextDecoder().decode(value ?? undefined));
  if (state?.version !== 1) throw new Error('its version is unknown');
  return { topicId: state.topicId, partitions: state.partitions.map(RemovedOffsets.parse) };
}

/** The offsets from `from` up to, but excluding, `to`. */
interface Range {
  readonly from: number;
  readonly to: number;
}
