/**
 * Decodes Zstandard frames (RFC 8878, section 3.1.1) for browsers and for Node.js before 22.15. A broker runs it on
 * untrusted input, so every length is checked before it is copied: the work is linear in the input and the output.
 * Like the other codecs, it does not verify the content checksum: the batch has a CRC.
 */

import { corrupt, tooLarge } from './corrupt.ts';
import { BackwardBits, FseTable, HuffmanTable, MARGIN_BYTES, malformed } from './zstd-entropy.ts';
import { BLOCK, BLOCK_BYTES_MAX, readBlockHeader, type ZstdFrame } from './zstd-frames.ts';

const LITERALS = { raw: 0, runLength: 1, compressed: 2, treeless: 3 };
const TABLE_MODE = { predefined: 0, runLength: 1, compressed: 2, repeat: 3 };
/** Matches up to this length are copied in a loop. For longer matches, a native copy is faster. */
const SHORT_BYTES = 24;
/** The assumed compression ratio, which sizes the initial output buffer if a frame does not declare its size. */
const RATIO_GUESS = 6;

const repeat = (value: number, count: number): number[] => new Array<number>(count).fill(value);

/**
 * Decodes one of the three values of a zstd sequence: literal length, match length or offset (RFC 8878,
 * section 3.1.1.3.2.1.1).
 */
class SequenceCode {
  readonly extraBits: Uint8Array;
  readonly baselines: Int32Array;
  table: FseTable;
  readonly #predefined = new FseTable();
  readonly #described = new FseTable();
  readonly #logMax: number;

  constructor(
    first: number,
    extraBits: readonly number[],
    logMax: number,
    log: number,
    counts: readonly number[],
  ) {
    this.extraBits = Uint8Array.from(extraBits);
    this.baselines = new Int32Array(extraBits.length);
    let baseline = first;
    for (const [symbol, bitCount] of extraBits.entries()) {
      this.baselines[symbol] = baseline;
      baseline += 2 ** bitCount;
    }
    this.#logMax = logMax;
    this.#predefined.build(log, counts);
    this.table = this.#described;
  }

  reset(): void {
    this.table = this.#described;
    this.table.log = -1;
  }

  /** Selects the FSE decoding table for a block, and returns the position after the table's description. */
  select(mode: number, view: DataView, start: number, end: number): number {
    if (mode !== TABLE_MODE.repeat)
      this.table = mode === TABLE_MODE.predefined ? this.#predefined : this.#described;
    if (mode === TABLE_MODE.compressed)
      return this.table.read(view, start, end, this.#logMax, this.extraBits.length);
    if (mode === TABLE_MODE.runLength) {
      if (view.getUint8(start) >= this.extraBits.length) throw malformed('an invalid code');
      this.table.fill(view.getUint8(start));
      return start + 1;
    }
    if (this.table.log < 0) throw malformed('no table to repeat');
    return start;
  }

  value(state: number, bits: BackwardBits): number {
    const symbol = this.table.symbols[state] as number;
    const bitCount = this.extraBits[symbol] as number;
    const baseline = this.baselines[symbol] as number;
    if (bitCount <= 24) return baseline + bits.read(bitCount);
    return baseline + (bits.read(bitCount - 16) << 16) + bits.read(16);
  }
}

/** A zstd frame decoder. It holds 270 kB of tables and buffers, which are reused for every frame. */
export class ZstdDecoder {
  /** A copy of the block being decoded, padded on both sides so that bit reads stay inside the buffer. */
  readonly #block = new Uint8Array(BLOCK_BYTES_MAX + 2 * MARGIN_BYTES);
  readonly #view = new DataView(this.#block.buffer);
  readonly #literals = new Uint8Array(BLOCK_BYTES_MAX);
  #literalCount = 0;
  readonly #huffman = new HuffmanTable();
  readonly #literalLengths = new SequenceCode(
    0,
    [...repeat(0, 16), 1, 1, 1, 1, 2, 2, 3, 3, 4, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16],
    9,
    6,
    [4, 3, ...repeat(2, 11), 1, 1, 1, ...repeat(2, 9), 3, 2, ...repeat(1, 5), ...repeat(-1, 4)],
  );
  readonly #matchLengths = new SequenceCode(
    3,
    [...repeat(0, 32), 1, 1, 1, 1, 2, 2, 3, 3, 4, 4, 5, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16],
    9,
    6,
    [1, 4, 3, ...repeat(2, 6), ...repeat(1, 37), ...repeat(-1, 7)],
  );
  /** The decoder for match offsets. Offsets of 1 GiB or more are not supported, since no output is that long. */
  readonly #offsets = new SequenceCode(1, [...repeat(0, 30).keys()], 8, 5, [
    ...repeat(1, 6),
    ...repeat(2, 3),
    ...repeat(1, 15),
    ...repeat(-1, 5),
  ]);
  readonly #recentOffsets = new Int32Array(3);
  #out = NOTHING;
  #filled = 0;
  #bytesMax = 0;

  /** Decodes one frame that `zstdFrames` has found in `bytes`. */
  decode(bytes: Uint8Array, frame: ZstdFrame, bytesMax: number): Uint8Array {
    const { contentBytes, bytesBound, start, end } = frame;
    this.#bytesMax = bytesMax;
    this.#filled = 0;
    this.#huffman.log = -1;
    for (const code of [this.#literalLengths, this.#offsets, this.#matchLengths]) code.reset();
    this.#recentOffsets.set([1, 4, 8]);
    try {
      this.#reserve(contentBytes ?? Math.min(bytesBound, bytesMax, RATIO_GUESS * (end - start)));
      this.#decodeBlocks(bytes, frame.blocksStart);
      if (contentBytes !== undefined && contentBytes !== this.#filled)
        throw corrupt('a zstd frame does not have the size that it declares');
      return this.#out.subarray(0, this.#filled);
    } finally {
      this.#out = NOTHING;
    }
  }

  #decodeBlocks(bytes: Uint8Array, blocksStart: number): void {
    for (let at = blocksStart; ;) {
      const { kind, size, start, end, isLast } = readBlockHeader(bytes, at);
      if (kind === BLOCK.compressed) {
        this.#block.set(bytes.subarray(start, end), MARGIN_BYTES);
        const blockEnd = MARGIN_BYTES + size;
        this.#decodeSequences(this.#decodeLiterals(MARGIN_BYTES, blockEnd), blockEnd);
      } else {
        const out = this.#reserve(this.#filled + size);
        if (kind === BLOCK.raw) out.set(bytes.subarray(start, end), this.#filled);
        else out.fill(bytes[start] as number, this.#filled, this.#filled + size);
        this.#filled += size;
      }
      if (isLast) return;
      at = end;
    }
  }

  /** Returns the output buffer, grown to at least `size` bytes. */
  #reserve(size: number): Uint8Array {
    if (size <= this.#out.length) return this.#out;
    if (size > this.#bytesMax) throw tooLarge(this.#bytesMax);
    const grown = new Uint8Array(Math.min(this.#bytesMax, Math.max(size, 2 * this.#out.length)));
    grown.set(this.#out);
    this.#out = grown;
    return grown;
  }

  /** Decodes the literals section of a block (RFC 8878, section 3.1.1.3.1) and returns its end position. */
  #decodeLiterals(start: number, end: number): number {
    const word = this.#view.getUint32(start, true);
    const kind = word & 3;
    const format = (word >> 2) & 3;
    if (kind === LITERALS.raw || kind === LITERALS.runLength) {
      const headerBytes = format === 1 ? 2 : format === 3 ? 3 : 1;
      const count = (word & ((1 << (8 * headerBytes)) - 1)) >> (headerBytes === 1 ? 3 : 4);
      const from = start + headerBytes;
      const after = from + (kind === LITERALS.raw ? count : 1);
      this.#setLiteralCount(count, after, end);
      if (kind === LITERALS.raw) this.#literals.set(this.#block.subarray(from, after));
      else this.#literals.fill(this.#block[from] as number, 0, count);
      return after;
    }
    const sizeBits = Math.max(10, 6 + 4 * format);
    const sizes = (word >>> 4) + this.#view.getUint8(start + 4) * 2 ** 28;
    const from = start + (4 + 2 * sizeBits) / 8;
    const after = from + (Math.floor(sizes / 2 ** sizeBits) % 2 ** sizeBits);
    this.#setLiteralCount(sizes % 2 ** sizeBits, after, end);
    const streamsStart = kind === LITERALS.compressed ? this.#huffman.read(this.#view, from, after) : from;
    if (this.#huffman.log < 0) throw malformed('no Huffman table to repeat');
    this.#decodeStreams(streamsStart, after, format === 0 ? 1 : 4);
    return after;
  }

  #setLiteralCount(count: number, literalsEnd: number, blockEnd: number): void {
    if (count > BLOCK_BYTES_MAX || literalsEnd >= blockEnd) throw malformed('invalid literals');
    this.#literalCount = count;
  }

  #decodeStreams(start: number, end: number, streamCount: number): void {
    const share = Math.ceil(this.#literalCount / streamCount);
    // The Huffman streams are preceded by a table with the two-byte size of each stream except the last.
    let at = start + 2 * (streamCount - 1);
    for (let i = 0; i < streamCount; i++) {
      const isLast = i === streamCount - 1;
      const streamEnd = isLast ? end : at + this.#view.getUint16(start + 2 * i, true);
      if (streamEnd > end) throw malformed('invalid literals');
      const bits = new BackwardBits(this.#view, at, streamEnd);
      this.#huffman.decode(bits, this.#literals, i * share, isLast ? this.#literalCount : (i + 1) * share);
      at = streamEnd;
    }
  }

  /** Decodes the sequences section of a block (RFC 8878, section 3.1.1.3.2) and writes the block's output. */
  #decodeSequences(start: number, end: number): void {
    const view = this.#view;
    const first = view.getUint8(start);
    let at = start + (first < 128 ? 1 : first < 255 ? 2 : 3);
    const count =
      first < 128
        ? first
        : first < 255
          ? view.getUint16(start) - 0x8000
          : view.getUint16(start + 1, true) + 0x7f00;
    let literalsUsed = 0;
    if (count > 0) {
      const modes = view.getUint8(at++);
      if ((modes & 3) !== 0) throw malformed('reserved bits set');
      at = this.#literalLengths.select(modes >> 6, view, at, end);
      at = this.#offsets.select((modes >> 4) & 3, view, at, end);
      at = this.#matchLengths.select((modes >> 2) & 3, view, at, end);
      literalsUsed = this.#execute(count, new BackwardBits(view, at, end));
    } else if (at !== end) throw malformed('bytes after its end');
    const rest = this.#literals.subarray(literalsUsed, this.#literalCount);
    this.#reserve(this.#filled + rest.length).set(rest, this.#filled);
    this.#filled += rest.length;
  }

  /**
   * Decodes `count` sequences and copies their literals and matches to the output (RFC 8878, section
   * 3.1.1.4). Returns the number of literal bytes consumed.
   */
  #execute(count: number, bits: BackwardBits): number {
    const literalLengths = this.#literalLengths;
    const offsets = this.#offsets;
    const matchLengths = this.#matchLengths;
    const literals = this.#literals;
    let literalState = bits.read(literalLengths.table.log);
    let offsetState = bits.read(offsets.table.log);
    let matchState = bits.read(matchLengths.table.log);
    let out = this.#out;
    let at = this.#filled;
    let literalAt = 0;
    const blockEnd = at + BLOCK_BYTES_MAX - this.#literalCount;
    for (let left = count; left > 0; left--) {
      const offsetValue = offsets.value(offsetState, bits);
      const matchLength = matchLengths.value(matchState, bits);
      const literalLength = literalLengths.value(literalState, bits);
      const offset = this.#resolveOffset(offsetValue, literalLength);
      if (left > 1) {
        literalState = literalLengths.table.nextState(literalState, bits);
        matchState = matchLengths.table.nextState(matchState, bits);
        offsetState = offsets.table.nextState(offsetState, bits);
      }
      const matchAt = at + literalLength;
      const end = matchAt + matchLength;
      const literalEnd = literalAt + literalLength;
      if (bits.remaining < 0 || literalEnd > this.#literalCount || end - literalEnd > blockEnd)
        throw malformed('an invalid sequence');
      if (offset <= 0 || offset > matchAt) throw malformed('an invalid offset');
      if (end > out.length) out = this.#reserve(end);
      if (literalLength > 2 * SHORT_BYTES) out.set(literals.subarray(literalAt, literalEnd), at);
      else for (let i = 0; i < literalLength; i++) out[at + i] = literals[literalAt + i] as number;
      copyMatch(out, matchAt - offset, matchAt, end);
      at = end;
      literalAt = literalEnd;
    }
    if (bits.remaining !== 0) throw malformed('bits after its last sequence');
    this.#filled = at;
    return literalAt;
  }

  /**
   * Converts an encoded offset value to a match offset. The values 1 to 3 refer to recently used offsets (RFC
   * 8878, section 3.1.1.5).
   */
  #resolveOffset(value: number, literalLength: number): number {
    const recent = this.#recentOffsets;
    const latest = recent[0] as number;
    const rank = literalLength === 0 ? value : value - 1;
    if (rank === 0) return latest;
    const offset = value > 3 ? value - 3 : rank === 3 ? latest - 1 : (recent[rank] as number);
    if (rank !== 1) recent[2] = recent[1] as number;
    recent[1] = latest;
    recent[0] = offset;
    return offset;
  }
}

const NOTHING: Uint8Array = new Uint8Array(0);

/** Copies a match. If the source overlaps the target, the pattern repeats. */
function copyMatch(out: Uint8Array, from: number, start: number, end: number): void {
  if (end - start <= SHORT_BYTES) {
    for (let i = 0; start + i < end; i++) out[start + i] = out[from + i] as number;
    return;
  }
  for (let at = start; at < end;) {
    const length = Math.min(at - from, end - at);
    out.copyWithin(at, from, from + length);
    at += length;
  }
}
