import { expect, test } from 'vitest';
import { decodeOffsets, encodeOffsets } from '../../src/core/storage/log/checkpoints/checkpoint-format.ts';

/** The offsets checkpoint of a node with an erasure deadline. */
const FIXTURE = 'offsets 1\nt-0 9 9 2 sync 5 2:1000:1500;7:1100:1600,9:1700:-1;2500\ncrc32c 85efd72d\n';

test('the dates of a pending erasure are read and written', () => {
  const entries = decodeOffsets(new TextEncoder().encode(FIXTURE)) ?? [];
  expect(entries[0]?.erasure).toEqual({
    deleted: [{ endOffset: 2, sinceMs: 1000, closedMs: 1500 }],
    uncompacted: [
      { endOffset: 7, sinceMs: 1100, closedMs: 1600 },
      { endOffset: 9, sinceMs: 1700, closedMs: -1 },
    ],
    horizonMs: 2500,
  });
  expect(new TextDecoder().decode(encodeOffsets(entries))).toBe(FIXTURE);
});

test('so are the dates of compacted tombstones', () => {
  const fixture = 'offsets 1\nt-0 9 9 0 sync 5 ;9:1700:-1;2500;3:100:600,5:700:1200\ncrc32c 93bf4fce\n';
  const entries = decodeOffsets(new TextEncoder().encode(fixture)) ?? [];
  expect(entries[0]?.erasure?.compacted).toEqual([
    { endOffset: 3, sinceMs: 100, closedMs: 600 },
    { endOffset: 5, sinceMs: 700, closedMs: 1200 },
  ]);
  expect(new TextDecoder().decode(encodeOffsets(entries))).toBe(fixture);
});
