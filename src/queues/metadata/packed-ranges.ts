/**
 * Stores scattered finished records as bitmaps. A group that serves its keys in turn can finish every other record of
 * a large backlog, which would otherwise cost a range each.
 *
 * A packed range lies within one block. Its `finishedBits` has a digit for each six offsets, from the multiple of six at
 * or below its first offset, with the lowest bit first. The digits are ASCII `0` to `o`. Bits outside of the range have
 * no meaning.
 */

/** The number of offsets in a block. */
export const BLOCK_OFFSETS = 4_096;
const ZERO = 48;
const ascii = new TextDecoder();

/** Without `finishedBits`, all records of the range are finished. */
interface Finished {
  readonly firstOffset: number;
  readonly lastOffset: number;
  readonly finishedBits?: string | null | undefined;
}

/** Returns the number of the block that contains an offset. */
export const blockOf = (offset: number): number => Math.floor(offset / BLOCK_OFFSETS);

const digitOf = (offset: number): number => Math.floor(offset / 6);

const valueAt = (bits: string, index: number): number => bits.charCodeAt(index) - ZERO;

/** True if a packed range marks this one of its offsets as finished. */
export function hasBit({ firstOffset, finishedBits }: Finished, offset: number): boolean {
  if (!finishedBits) return false;
  return ((valueAt(finishedBits, digitOf(offset) - digitOf(firstOffset)) >> (offset % 6)) & 1) === 1;
}

/** Calls `visit` for each run of finished or unfinished offsets of a packed range. */
export function forEachRun(
  range: Finished,
  visit: (firstOffset: number, lastOffset: number, isFinished: boolean) => void,
): void {
  for (let offset = range.firstOffset; offset <= range.lastOffset; offset++) {
    const firstOffset = offset;
    const isFinished = hasBit(range, offset);
    while (offset < range.lastOffset && hasBit(range, offset + 1) === isFinished) offset++;
    visit(firstOffset, offset, isFinished);
  }
}

/** Counts the finished offsets of a packed range. */
export function countBits({ firstOffset, lastOffset, finishedBits }: Finished): number {
  const bits = finishedBits as string;
  let count = 0;
  for (let at = 0; at < bits.length; at++) {
    let value = valueAt(bits, at);
    if (at === bits.length - 1) value &= 63 >> (5 - (lastOffset % 6));
    if (at === 0) value >>= firstOffset % 6;
    for (; value > 0; value &= value - 1) count++;
  }
  return count;
}

/** Returns the `finishedBits` of a part of a packed range. */
export function bitsWithin(range: Finished, firstOffset: number, lastOffset: number): string {
  const base = digitOf(range.firstOffset);
  return (range.finishedBits as string).slice(digitOf(firstOffset) - base, digitOf(lastOffset) - base + 1);
}

/** Returns the `finishedBits` of the span that covers these ranges, or null if all of it is finished. */
export function bitsOf(ranges: readonly Finished[], span: Finished): string | null {
  const base = digitOf(span.firstOffset);
  const values = new Uint8Array(digitOf(span.lastOffset) - base + 1);
  let isFull = true;
  let nextOffset = span.firstOffset;
  for (const { firstOffset, lastOffset, finishedBits } of ranges) {
    const [first, last] = [digitOf(firstOffset) - base, digitOf(lastOffset) - base];
    isFull &&= firstOffset === nextOffset;
    nextOffset = lastOffset + 1;
    const [firstMask, lastMask] = [63 << (firstOffset % 6), 63 >> (5 - (lastOffset % 6))];
    for (let at = first; at <= last; at++) {
      const mask = (at === first ? firstMask : 63) & (at === last ? lastMask : 63);
      const value = finishedBits ? valueAt(finishedBits, at - first) & mask : mask;
      isFull &&= value === mask;
      values[at] = (values[at] as number) | value;
    }
  }
  if (isFull) return null;
  for (let at = 0; at < values.length; at++) values[at] = (values[at] as number) + ZERO;
  return ascii.decode(values);
}

/** True unless the range has bits that do not fit it. */
export function hasValidBits({ firstOffset, lastOffset, finishedBits }: Finished): boolean {
  return (
    !finishedBits ||
    (blockOf(firstOffset) === blockOf(lastOffset) &&
      finishedBits.length === digitOf(lastOffset) - digitOf(firstOffset) + 1 &&
      /^[0-o]+$/.test(finishedBits))
  );
}
