import { expect, test } from 'vitest';
import { isTornFrame } from '../../../src/cluster/raft/wal-format.ts';

test.each([
  ['its last, partial sector was not written', 483, 609, 512, true],
  ['it lies within a sector that was not written', 520, 609, 520, true],
  ['its last sector has data', 483, 609, 513, false],
  ['its last sector has only as many zeros as a valid frame can end with', 483, 522, 512, false],
])('a frame of full length in which %s', (_, position, size, zerosFrom, isTorn) => {
  const file = Buffer.alloc(size, 1);
  file.writeUInt32BE(size - position - 16, position + 4);
  expect(isTornFrame(new Uint8Array(file.fill(0, zerosFrom)), position)).toBe(isTorn);
});
