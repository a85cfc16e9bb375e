/** The entropy coding of Zstandard (RFC 8878, section 4): backward bit streams, FSE tables and Huffman tables. */

import { corrupt } from './corrupt.ts';

/**
 * The padding required on both sides of a bit stream's input. The reader loads four bytes at a time, and may
 * read past the start of the stream before the overrun is detected.
 */
export const MARGIN_BYTES = 32;

const FSE_LOG_MAX = 9;
const HUFFMAN_LOG_MAX = 11;
const WEIGHTS_LOG_MAX = 6;
const SYMBOLS_MAX = 256;

export const malformed = (what: string) => corrupt(`a zstd block has ${what}`);

const highestBit = (value: number): number => 31 - Math.clz32(value);

/** Returns up to 25 bits that start at a bit position. */
const bitsAt = (view: DataView, position: number, count: number): number =>
  (view.getInt32(position >> 3, true) >> (position & 7)) & ((1 << count) - 1);

/** Reads bits from the end of a range towards its start. */
export class BackwardBits {
  readonly view: DataView;
  readonly startBit: number;
  position: number;

  constructor(view: DataView, start: number, end: number) {
    // The highest set bit of the last byte marks the end of the stream.
    if (end <= start || view.getUint8(end - 1) === 0) throw malformed('an invalid bit stream');
    this.view = view;
    this.startBit = start * 8;
    this.position = (end - 1) * 8 + highestBit(view.getUint8(end - 1));
  }

  /** The number of unread bits. It is negative if the reader has run past the start of the stream. */
  get remaining(): number {
    return this.position - this.startBit;
  }

  /** Reads up to 25 bits. */
  read(count: number): number {
    this.position -= count;
    return bitsAt(this.view, this.position, count);
  }
}

export class FseTable {
  /**
   * The base-2 logarithm of the number of states in the table ("accuracy log" in RFC 8878), or -1 if the
   * table has not been built.
   */
  log = -1;
  readonly symbols = new Uint8Array(1 << FSE_LOG_MAX);
  readonly #bitCounts = new Uint8Array(1 << FSE_LOG_MAX);
  readonly #bases = new Uint16Array(1 << FSE_LOG_MAX);

  nextState(state: number, bits: BackwardBits): number {
    return (this.#bases[state] as number) + bits.read(this.#bitCounts[state] as number);
  }

  /** Makes the table yield one symbol without reading any bits. */
  fill(symbol: number): void {
    this.log = 0;
    this.symbols[0] = symbol;
    this.#bitCounts[0] = 0;
    this.#bases[0] = 0;
  }

  /** Reads an FSE table description (RFC 8878, section 4.1.1) and returns its end position. */
  read(view: DataView, start: number, end: number, logMax: number, symbolCountMax: number): number {
    const log = bitsAt(view, start * 8, 4) + 5;
    if (log > logMax) throw malformed('an FSE table that is too large');
    const counts: number[] = [];
    let position = start * 8 + 4;
    for (let left = 1 << log; left > 0;) {
      const width = highestBit(left + 1) + 1;
      const shortValues = (1 << width) - 1 - (left + 1);
      let value = bitsAt(view, position, width - 1);
      if (value < shortValues) position += width - 1;
      else {
        value = bitsAt(view, position, width);
        if (value >= 1 << (width - 1)) value -= shortValues;
        position += width;
      }
      counts.push(value - 1);
      left -= Math.abs(value - 1);
      // Unused symbols are run-length encoded. A count of zero (stored as 1) is followed by two bits that
      // give the number of further zero counts. If that number is 3, another two bits follow.
      for (let zeros = value === 1 ? 3 : 0; zeros === 3 && counts.length <= symbolCountMax; position += 2) {
        zeros = bitsAt(view, position, 2);
        for (let i = 0; i < zeros; i++) counts.push(0);
      }
      if (counts.length > symbolCountMax || position > end * 8) throw malformed('an invalid FSE table');
    }
    this.build(log, counts);
    return (position + 7) >> 3;
  }

  /**
   * Builds the FSE decoding table. `counts` gives the number of states for each symbol. A count of -1 marks a
   * rare symbol, which gets a single state at the end of the table.
   */
  build(log: number, counts: readonly number[]): void {
    const { symbols } = this;
    const size = 1 << log;
    const step = (size >> 1) + (size >> 3) + 3;
    let spreadEnd = size;
    for (let symbol = 0; symbol < counts.length; symbol++)
      if (counts[symbol] === -1) symbols[--spreadEnd] = symbol;
    for (let symbol = 0, state = 0; symbol < counts.length; symbol++) {
      for (let left = counts[symbol] as number; left > 0; left--) {
        symbols[state] = symbol;
        do state = (state + step) & (size - 1);
        while (state >= spreadEnd);
      }
    }
    const ranks = counts.map(Math.abs);
    for (let state = 0; state < size; state++) {
      const symbol = symbols[state] as number;
      const rank = ranks[symbol] as number;
      ranks[symbol] = rank + 1;
      const bitCount = log - highestBit(rank);
      this.#bitCounts[state] = bitCount;
      this.#bases[state] = (rank << bitCount) - size;
    }
    this.log = log;
  }
}

export class HuffmanTable {
  /** The length in bits of the longest Huffman code, or -1 if no table has been read. */
  log = -1;
  /**
   * The Huffman lookup table, indexed by the next `log` input bits. Each entry holds the code length in its
   * high byte and the symbol in its low byte.
   */
  readonly #entries = new Uint16Array(1 << HUFFMAN_LOG_MAX);
  readonly #weightTable = new FseTable();

  /** Reads a Huffman tree description (RFC 8878, section 4.2.1) and returns its end position. */
  read(view: DataView, start: number, end: number): number {
    const header = view.getUint8(start);
    const directCount = header - 127;
    const after = start + 1 + (directCount > 0 ? (directCount + 1) >> 1 : header);
    if (after > end) throw malformed('a truncated Huffman table');
    const nibble = (i: number) => (view.getUint8(start + 1 + (i >> 1)) >> (i % 2 === 0 ? 4 : 0)) & 15;
    this.#build(
      directCount > 0
        ? Array.from({ length: directCount }, (_, i) => nibble(i))
        : this.#decodeWeights(view, start + 1, after),
    );
    return after;
  }

  /**
   * Decodes Huffman-coded literals into `out[from, to)`. Throws unless they use exactly the bits of the
   * stream.
   */
  decode(
    { view, startBit, position: endBit }: BackwardBits,
    out: Uint8Array,
    from: number,
    to: number,
  ): void {
    const { log } = this;
    const entries = this.#entries;
    let position = endBit;
    let at = from;
    for (; at < to && position > startBit; at++) {
      const entry = entries[bitsAt(view, position - log, log)] as number;
      out[at] = entry;
      position -= entry >> 8;
    }
    if (at !== to || position !== startBit) throw malformed('invalid literals');
  }

  #decodeWeights(view: DataView, start: number, end: number): number[] {
    const table = this.#weightTable;
    const bits = new BackwardBits(view, table.read(view, start, end, WEIGHTS_LOG_MAX, SYMBOLS_MAX), end);
    const weights: number[] = [];
    // The Huffman weights are themselves FSE-compressed. Two decoder states share one bit stream and take
    // turns to produce a weight, until the stream is exhausted.
    let state = bits.read(table.log);
    let other = bits.read(table.log);
    do {
      if (weights.length >= SYMBOLS_MAX - 2) throw malformed('too many Huffman weights');
      weights.push(table.symbols[state] as number);
      const next = table.nextState(state, bits);
      state = other;
      other = next;
    } while (bits.remaining >= 0);
    weights.push(table.symbols[state] as number);
    return weights;
  }

  #build(weights: number[]): void {
    if (weights.some((weight) => weight > HUFFMAN_LOG_MAX)) throw malformed('an invalid Huffman weight');
    const total = weights.reduce((sum, weight) => sum + ((1 << weight) >> 1), 0);
    const log = highestBit(total) + 1;
    // The last symbol's Huffman weight is not stored. It is derived from `rest`, the amount that raises the
    // total of the other symbols to the next power of two.
    const rest = (1 << log) - total;
    if (total === 0 || log > HUFFMAN_LOG_MAX || (rest & (rest - 1)) !== 0)
      throw malformed('an invalid Huffman table');
    weights.push(highestBit(rest) + 1);
    let at = 0;
    for (let weight = 1; weight <= log; weight++) {
      for (let symbol = weights.indexOf(weight); symbol >= 0; symbol = weights.indexOf(weight, symbol + 1)) {
        const end = at + (1 << (weight - 1));
        while (at < end) this.#entries[at++] = ((log + 1 - weight) << 8) | symbol;
      }
    }
    this.log = log;
  }
}
