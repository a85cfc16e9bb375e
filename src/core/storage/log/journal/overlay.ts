/**
 * The bytes of one segment that are durable in the journal, but not yet in the segment file. `LogFiles` lays
 * them over the file, so readers and recovery need not know where a batch is.
 */

import { assert } from '../../../platform/assert.ts';

const NOTHING: Uint8Array = new Uint8Array(0);

export class SegmentOverlay {
  #baseOffset = -1;
  #position = 0;
  /** Bytes below `#length` never change, so reads and writes in flight can keep a view of them. */
  #buffer = NOTHING;
  #length = 0;

  get baseOffset(): number {
    return this.#baseOffset;
  }

  /** The position in the segment at which `bytes` belong. */
  get position(): number {
    return this.#position;
  }

  get endPosition(): number {
    return this.#position + this.#length;
  }

  get bytes(): Uint8Array {
    return this.#buffer.subarray(0, this.#length);
  }

  get isEmpty(): boolean {
    return this.#length === 0;
  }

  /** Copies `bytes`, because a view would keep its whole network message in memory. */
  append(baseOffset: number, position: number, bytes: Uint8Array): void {
    if (this.isEmpty) {
      this.#baseOffset = baseOffset;
      this.#position = position;
    }
    assert(baseOffset === this.#baseOffset && position === this.endPosition, 'an overlay has no holes');
    const length = this.#length + bytes.length;
    if (length > this.#buffer.length) {
      const larger = new Uint8Array(2 * length);
      larger.set(this.bytes);
      this.#buffer = larger;
    }
    this.#buffer.set(bytes, this.#length);
    this.#length = length;
  }

  /** Drops the bytes below a position of the segment. */
  dropBelow(position: number): void {
    const dropped = Math.min(position - this.#position, this.#length);
    if (dropped <= 0) return;
    this.#buffer = this.#buffer.slice(dropped, this.#length);
    this.#position += dropped;
    this.#length -= dropped;
  }

  /** Reads a range of the segment, like `DiskFile.read`. `readFile` returns what the file has of that range. */
  async read(
    position: number,
    length: number,
    readFile: () => Promise<Uint8Array>,
    into?: Uint8Array,
  ): Promise<Uint8Array> {
    const from = Math.max(position, this.#position);
    const to = Math.min(position + length, this.endPosition);
    if (from >= to) return readFile();
    // Take the view first: a write-back may drop these bytes after the file was read without them.
    const covered = this.#buffer.subarray(from - this.#position, to - this.#position);
    const stored = covered.length === length ? NOTHING : await readFile();
    const mergedBytes = Math.max(stored.length, to - position);
    const merged = into?.subarray(0, mergedBytes) ?? new Uint8Array(mergedBytes);
    merged.set(stored);
    merged.fill(0, stored.length, from - position);
    merged.set(covered, from - position);
    return merged;
  }
}
