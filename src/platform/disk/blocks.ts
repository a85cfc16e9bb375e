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
const SECTOR_BYTES = 512;

export const blockStart = (position: number): number => position - (position % BLOCK_BYTES);
export const blockEnd = (position: number): number => blockStart(position + BLOCK_BYTES - 1);

/** Fills `bytes` with padding and returns it. */
export const pad = (bytes: Uint8Array): Uint8Array => bytes.fill(0).fill(PADDING_MARK, 0, 1);

/** Returns whether `bytes`, the content of a file from `position` to its end, is padding. */
export function isPadding(bytes: Uint8Array, position: number): boolean {
  const endsItsBlock = bytes.length > 0 && position + bytes.length === blockEnd(position);
  return endsItsBlock && bytes.every((byte, at) => byte === (at === 0 ? PADDING_MARK : 0));
}

/**
 * Returns whether `bytes`, read from `filePosition`, contains a sector that was never written. In an
 * append-only file such a sector reads as zeros.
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

/** Valid data can end with a few zeros, so fewer than these are no evidence of a torn write. */
const UNWRITTEN_BYTES_MIN = 16;

/** Like `hasUnwrittenSector`, for the partial sector at the end of a file. The size can be durable before the data. */
export function endsWithUnwrittenSector(bytes: Uint8Array, filePosition: number): boolean {
  const length = Math.min(bytes.length, (filePosition + bytes.length) % SECTOR_BYTES);
  return length >= UNWRITTEN_BYTES_MIN && bytes.subarray(-length).every((byte) => byte === 0);
}
