import { describe, expect, test } from 'vitest';
import { decodeFrame, encodeFrame, isTornFrame } from '../../../../src/core/cluster/raft/wal-format.ts';
import {
  ALIGNMENTS,
  flips,
  isAmbiguous,
  PAYLOADS,
  SECTOR_BYTES,
  tornWrites,
} from '../../platform/disk/torn-writes.ts';

const SEQUENCE = 3;
const recordOf = (text: string) =>
  ({ kind: 'entry', entry: { index: 7, epoch: 2, payload: new TextEncoder().encode(text) } }) as const;

/** Returns a file whose last frame follows one with `alignment` more bytes than the shortest. */
function fileOf(text: string, alignment: number, isMarked: boolean) {
  const first = encodeFrame([recordOf('x'.repeat(alignment))], SEQUENCE, 0, isMarked);
  const last = encodeFrame([recordOf(text)], SEQUENCE, first.length, isMarked);
  return { file: new Uint8Array(Buffer.concat([first, last])), start: first.length };
}

function verdictOf(bytes: Uint8Array, start: number) {
  if (decodeFrame(bytes, SEQUENCE, start)) return 'valid';
  return isTornFrame(bytes, SEQUENCE, start) ? 'torn' : 'corrupt';
}

describe.each([
  ['with sector marks', true],
  ['without sector marks', false],
])('the last frame %s, at every alignment,', (_, isMarked) => {
  test.each(PAYLOADS)('is torn if sectors or its end are missing: %s', (_, text) => {
    const wrong: string[] = [];
    for (const alignment of ALIGNMENTS) {
      const { file, start } = fileOf(text, alignment, isMarked);
      expect(decodeFrame(file, SEQUENCE, start)?.end).toBe(file.length);
      for (const { what, bytes } of tornWrites(file, start))
        if (verdictOf(bytes, start) !== 'torn') wrong.push(`${start}: ${what}`);
    }
    expect(wrong.slice(0, 5)).toEqual([]);
  });

  test.each(PAYLOADS)('is corrupt if a byte has changed: %s', (_, text) => {
    const wrong: string[] = [];
    for (const alignment of ALIGNMENTS) {
      const { file, start } = fileOf(text, alignment, isMarked);
      for (const flip of flips(file, start, 18))
        if (verdictOf(flip.bytes, start) !== 'corrupt' && (isMarked || !isAmbiguous(flip, start)))
          wrong.push(`${start}: ${flip.what}`);
    }
    expect(wrong.slice(0, 5)).toEqual([]);
  });
});

test('sector marks leave the records unchanged, wherever a frame ends', () => {
  for (const length of ALIGNMENTS) {
    const records = [recordOf('\0'.repeat(length)), recordOf('y'.repeat(2 * SECTOR_BYTES))];
    for (const position of [0, 100, 494]) {
      const frame = encodeFrame(records, SEQUENCE, position, true);
      const file = new Uint8Array(Buffer.concat([new Uint8Array(position), frame]));
      expect(JSON.stringify(decodeFrame(file, SEQUENCE, position)?.records)).toBe(JSON.stringify(records));
    }
  }
});

test('with sector marks, a large frame of zeros is corrupt however many of its bytes have changed', () => {
  const { file, start } = fileOf('\0'.repeat(2 ** 20), 0, true);
  expect(verdictOf(file.fill(7, 5000, 9000), start)).toBe('corrupt');
});
