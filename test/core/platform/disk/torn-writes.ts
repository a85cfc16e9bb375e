/** What a power loss or bit rot can do to the last write of a file, which begins at `start`. */

export const SECTOR_BYTES = 512;
export const ALIGNMENTS = Array.from({ length: SECTOR_BYTES }, (_, alignment) => alignment);

const zeros = (length: number) => '\0'.repeat(length);

/** Payloads whose own zeros resemble unwritten sectors. */
export const PAYLOADS = [
  ['text', 'x'.repeat(530)],
  ['trailing zeros', `${'x'.repeat(430)}${zeros(100)}`],
  ['a sector of zeros', `x${zeros(1030)}x`],
] as const;

export interface Variant {
  readonly what: string;
  /** The whole file. The bytes are valid until the next variant is generated. */
  readonly bytes: Uint8Array;
}

/** Returns the parts of the write that lie in different sectors. */
function sectorsOf(file: Uint8Array, start: number): [from: number, to: number][] {
  const sectors: [number, number][] = [];
  for (let from = start; from < file.length;) {
    const to = Math.min(file.length, from + SECTOR_BYTES - (from % SECTOR_BYTES));
    sectors.push([from, to]);
    from = to;
  }
  return sectors;
}

const areEqual = (a: Uint8Array, b: Uint8Array): boolean => Buffer.compare(a, b) === 0;

/** Leaves every subset of the sectors unwritten, in a file of full size and in shorter ones. */
export function* tornWrites(file: Uint8Array, start: number): Generator<Variant> {
  const sectors = sectorsOf(file, start);
  const lengths = [file.length, file.length - 1, sectors.at(-1)?.[0] ?? start, start + 1 + (start % 90)];
  const bytes = file.slice();
  for (let subset = 0; subset < 2 ** sectors.length; subset++) {
    bytes.set(file);
    for (const [i, [from, to]] of sectors.entries()) if (subset & (1 << i)) bytes.fill(0, from, to);
    for (const length of lengths) {
      const torn = bytes.subarray(0, length);
      if (!areEqual(torn, file))
        yield { what: `sectors ${subset.toString(2)} of ${length} bytes`, bytes: torn };
    }
  }
}

export interface Flip extends Variant {
  readonly at: number;
}

/**
 * Flips a bit in, inverts and clears the bytes at the edges of each sector, and those of the header. Each byte of the
 * header has its turn at every eighth alignment, and at all that split the header.
 */
export function* flips(file: Uint8Array, start: number, headerBytes: number): Generator<Flip> {
  const bytes = file.slice();
  for (const [from, to] of sectorsOf(file, start)) {
    for (let at = from; at < to; at++) {
      const isSplit = from > start || to < start + headerBytes;
      const hasTurn = at < start + headerBytes && (isSplit || (at - start) % 8 === (start >> 3) % 8);
      if (!hasTurn && at > from && at < to - 1) continue;
      const byte = file[at] ?? 0;
      for (const changed of new Set([byte ^ (1 << (start % 8)), byte ^ 0xff, 0])) {
        bytes[at] = changed;
        if (changed !== byte) yield { what: `byte ${at} set to ${changed}`, bytes, at };
      }
      bytes[at] = byte;
    }
  }
}

/** True if a flip has cleared the only non-zero byte of its sector. A torn write from `start` leaves the same file. */
export function isAmbiguous({ bytes, at }: Flip, start: number): boolean {
  const sector = at - (at % SECTOR_BYTES);
  return bytes.subarray(Math.max(start, sector), sector + SECTOR_BYTES).every((byte) => byte === 0);
}
