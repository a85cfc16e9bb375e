/** A direct write covers whole blocks, so it leaves padding from its end to that of its last block: a mark, then zeros. */

/** No disk in use has larger sectors. It is part of the format of segments. */
export const BLOCK_BYTES = 4096;
/** No batch begins with it, since offsets are positive. Zeros alone could be a last batch that the disk has lost. */
export const PADDING_MARK = 0xff;

export const blockStart = (position: number): number => position - (position % BLOCK_BYTES);
export const blockEnd = (position: number): number => blockStart(position + BLOCK_BYTES - 1);

/** Makes padding of `bytes`, and returns them. */
export const pad = (bytes: Uint8Array): Uint8Array => bytes.fill(0).fill(PADDING_MARK, 0, 1);

/** Returns whether `bytes`, which reach from `position` to the end of their file, are its padding. */
export function isPadding(bytes: Uint8Array, position: number): boolean {
  const endsItsBlock = bytes.length > 0 && position + bytes.length === blockEnd(position);
  return endsItsBlock && bytes.every((byte, at) => byte === (at === 0 ? PADDING_MARK : 0));
}

/** Disks write whole sectors. After a power loss, some of a write may be missing in the middle. */
const SECTOR_BYTES = 512;

/**
 * True if a sector within `bytes`, which begin at `filePosition`, was never written. In a file that was only
 * ever appended to, such a sector reads as zeros.
 */
export function hasUnwrittenSector(bytes: Uint8Array, filePosition: number): boolean {
  for (let start = 0; start < bytes.length; ) {
    const end = start + SECTOR_BYTES - ((filePosition + start) % SECTOR_BYTES);
    if (end > bytes.length) return false;
    if (bytes.subarray(start, end).every((byte) => byte === 0)) return true;
    start = end;
  }
  return false;
}
