/**
 * Block alignment and torn-write detection. A direct write covers whole blocks, so it fills the rest of its
 * last block with padding: one marker byte followed by zeros.
 */

/**
 * The alignment of O_DIRECT writes, which is at least the sector size of any current disk. This value is part
 * of the segment format.
 */
export const BLOCK_BYTES = 4096;
/**
 * The first byte of the padding that fills a segment's last block. It cannot be the start of a batch, because
 * it would make the base offset negative. Padding of only zeros would look like a last batch whose data the
 * disk has lost.
 */
export const PADDING_MARK = 0xff;
/** Disks write whole sectors. After a power loss, sectors may be missing from the middle of a write. */
export const SECTOR_BYTES = 512;

export const blockStart = (position: number): number => position - (position % BLOCK_BYTES);
export const blockEnd = (position: number): number => blockStart(position + BLOCK_BYTES - 1);

/** Fills `bytes` with padding and returns it. */
export const pad = (bytes: Uint8Array): Uint8Array => bytes.fill(0).fill(PADDING_MARK, 0, 1);

/** Returns whether `bytes`, the content of a file from `position` to its end, is padding. */
export function isPadding(bytes: Uint8Array, position: number): boolean {
  const endsItsBlock = bytes.length > 0 && position + bytes.length === blockEnd(position);
  return endsItsBlock && bytes.every((byte, at) => byte === (at === 0 ? PADDING_MARK : 0));
}

/** A range of zeros that a write may have failed to reach. The zeros can also be valid data. */
export interface Hole {
  readonly start: number;
  readonly end: number;
}

/**
 * Returns the holes in `bytes`, the content of a file from `filePosition` to its end. In an append-only file, an
 * unwritten sector reads as zeros. The first and the last sector count however few of their bytes belong to `bytes`.
 */
export function holesIn(bytes: Uint8Array, filePosition: number): Hole[] {
  const holes: Hole[] = [];
  for (let start = 0; start < bytes.length;) {
    const end = Math.min(bytes.length, start + SECTOR_BYTES - ((filePosition + start) % SECTOR_BYTES));
    let at = start;
    while (at < end && bytes[at] === 0) at++;
    if (at === end) holes.push({ start, end });
    start = end;
  }
  return holes;
}

/** Returns whether any byte from `start` to `end` lies in a hole. */
export const hasHole = (holes: readonly Hole[], start: number, end: number): boolean =>
  holes.some((hole) => hole.start < end && hole.end > start);

/** Returns the holes as seen from `position`. */
export const holesFrom = (holes: readonly Hole[], position: number): Hole[] =>
  holes.map(({ start, end }) => ({ start: start - position, end: end - position }));
