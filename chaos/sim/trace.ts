import { crc32 } from 'node:zlib';
import type { SimEvent } from './event.ts';

/** Two views of one buffer, for reading the bits of a double as 32-bit words. */
const float = new Float64Array(1);
const words = new Uint32Array(float.buffer);

/**
 * A running hash of all events, which verifies that a seed replays exactly. It can also keep the latest lines
 * as text, to find where two runs diverge.
 *
 * For speed it hashes only numbers. A string is represented by its cached checksum.
 */
export class Trace {
  #low = 0;
  #high = 0x9e3779b9 | 0;
  #count = 0;
  readonly #sums = new Map<string, number>();
  readonly #lines: string[] = [];
  readonly #linesMax: number;

  constructor(linesMax: number) {
    this.#linesMax = linesMax;
  }

  get hash(): string {
    return [this.#high, this.#low, this.#count]
      .map((word) => (word >>> 0).toString(16).padStart(8, '0'))
      .join('');
  }

  /** The most recent lines. Empty if `linesMax` is 0. */
  get lines(): readonly string[] {
    return this.#lines;
  }

  /** Records the start of an event. */
  event({ atMs, id, label, detail, owner }: SimEvent): void {
    this.#mixNumber(atMs);
    // There are few distinct strings and their checksums are well spread, so they can share one word.
    const whom = this.#sumOf(detail) ^ Math.imul(this.#sumOf(owner?.node.name ?? ''), 0x9e3779b1);
    this.#mix(id ^ Math.imul(this.#sumOf(label), 0x85ebca77) ^ Math.imul(whom, 0xc2b2ae3d));
    this.#count += 1;
    if (this.#linesMax > 0) this.#line(`${atMs} ${id} ${label} ${detail} ${owner?.node.name ?? ''}`);
  }

  /** Records a custom entry. Pass variable data in `numbers`, because every distinct `text` is cached. */
  add(text: string, ...numbers: number[]): void {
    this.#mixText(text);
    for (const number of numbers) this.#mixNumber(number);
    this.#count += 1;
    if (this.#linesMax > 0) this.#line([text, ...numbers].join(' '));
  }

  #mixText(text: string): void {
    this.#mix(this.#sumOf(text));
  }

  #sumOf(text: string): number {
    let sum = this.#sums.get(text);
    if (sum === undefined) {
      sum = crc32(text);
      this.#sums.set(text, sum);
    }
    return sum;
  }

  #mixNumber(number: number): void {
    float[0] = number;
    // Mix in both words, because the low word of a small integer is 0.
    this.#mix((words[0] ?? 0) ^ Math.imul(words[1] ?? 0, 0x9e3779b1));
  }

  /** Mixes a word into the 64-bit state, using the murmur3 finalizer and FNV-1a. */
  #mix(word: number): void {
    let low = this.#low ^ word;
    low = Math.imul(low ^ (low >>> 16), 0x85ebca6b);
    low = Math.imul(low ^ (low >>> 13), 0xc2b2ae35);
    this.#low = (low ^ (low >>> 16)) + this.#high;
    this.#high = Math.imul(this.#high ^ this.#low, 0x01000193);
  }

  #line(line: string): void {
    if (this.#lines.length >= this.#linesMax * 2) this.#lines.splice(0, this.#linesMax);
    this.#lines.push(line);
  }
}

/** Returns the CRC-32 of the concatenated parts. */
export function checksum(parts: readonly Uint8Array[]): number {
  let sum = 0;
  for (const part of parts) sum = crc32(part, sum);
  return sum;
}

export function concatenate(parts: readonly Uint8Array[]): Uint8Array {
  let length = 0;
  for (const part of parts) length += part.length;
  const bytes = new Uint8Array(length);
  let position = 0;
  for (const part of parts) {
    bytes.set(part, position);
    position += part.length;
  }
  return bytes;
}
