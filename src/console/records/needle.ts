/** A part of a string. The end is exclusive. */
export type TextRange = readonly [start: number, end: number];

/** A search string, which is case-sensitive only if it contains an uppercase letter. */
export class Needle {
  readonly #text: string;
  readonly #isExact: boolean;
  readonly #bytes: Uint8Array;
  /** The case-folding table, which maps each byte to itself or to its lowercase form. */
  readonly #fold: Uint8Array;
  /** Horspool's shift table, indexed by the last byte of the current window. */
  readonly #skip: Uint32Array;

  constructor(text: string) {
    this.#text = text;
    this.#isExact = text !== text.toLowerCase();
    this.#bytes = new TextEncoder().encode(text);
    this.#fold = Uint8Array.from({ length: 256 }, (_, byte) =>
      !this.#isExact && byte >= 0x41 && byte <= 0x5a ? byte + 0x20 : byte,
    );
    const { length } = this.#bytes;
    this.#skip = new Uint32Array(256).fill(Math.max(1, length));
    for (const [at, byte] of this.#bytes.subarray(0, -1).entries()) this.#skip[byte] = length - 1 - at;
  }

  isIn(text: string): boolean {
    return text.includes(this.#text) || (!this.#isExact && text.toLowerCase().includes(this.#text));
  }

  /** Returns the first `count` occurrences in a text. */
  rangesIn(text: string, count: number): TextRange[] {
    if (this.#text === '') return [];
    // Lowercasing can change the length of a text, so a regular expression finds the positions instead.
    const literal = this.#text.replaceAll(/[\\^$.*+?()[\]{}|]/g, '\\$&');
    const ranges: TextRange[] = [];
    for (const found of text.matchAll(new RegExp(literal, this.#isExact ? 'gu' : 'giu')))
      if (ranges.push([found.index, found.index + found[0].length]) === count) break;
    return ranges;
  }

  /**
   * Searches the raw UTF-8 bytes with Horspool's algorithm. This avoids decoding every record to a string,
   * which would dominate the search time even though most records do not match.
   */
  isInBytes(bytes: Uint8Array): boolean {
    const [wanted, fold, skip] = [this.#bytes, this.#fold, this.#skip];
    // Non-ASCII letters cannot be case-folded byte by byte, so search the decoded string.
    if (!this.#isExact && wanted.length !== this.#text.length) return this.isIn(decoder.decode(bytes));
    const last = wanted.length - 1;
    if (last < 0) return true;
    for (let at = last; at < bytes.length;) {
      let same = 0;
      while (same <= last && fold[bytes[at - same] as number] === wanted[last - same]) same += 1;
      if (same > last) return true;
      at += skip[fold[bytes[at] as number] as number] as number;
    }
    return false;
  }
}

const decoder = new TextDecoder();
