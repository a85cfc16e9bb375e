import { expect, test } from 'vitest';
import { SimWorld } from '../../chaos/sim/world.ts';
import { readIfExists, writeAtomically } from '../../src/core/storage/log/files/file-helpers.ts';
import { SegmentShift } from '../../src/core/storage/log/retention/segment-shift.ts';

/** The segment "---abcdefgh" after a crash in the second pass, as feature level 24 leaves it. */
const FIXTURE = { name: '42-3-8-3.shift', text: 'abcdbcdefgh' };

test('an interrupted shift of feature level 24 is completed', async () => {
  const world = new SimWorld({ seed: 1 });
  const { disk } = world.node('broker').platform;
  await world.settle(disk.mkdir('/log'));
  await world.settle(writeAtomically(disk, '/log', FIXTURE.name, new TextEncoder().encode(FIXTURE.text)));
  await world.settle(SegmentShift.finishAll(disk, '/log'));
  const segment = await world.settle(readIfExists(disk, '/log/00000000000000000042.log'));
  expect(new TextDecoder().decode(segment)).toBe('abcdefgh');
});
