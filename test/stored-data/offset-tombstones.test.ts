/** The tombstones of `__consumer_offsets` in a metadata snapshot. A later release must read them as they are. */

import { expect, test } from 'vitest';
import { offsetTombstones } from '../../src/core/cluster/metadata/sections/offset-tombstones.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const RECORDS = [
  { type: 'OffsetTombstones', groupId: 'g', topic: 't', partitions: [0, 2], logOffset: 5 },
  { type: 'OffsetTombstones', groupId: 'g', topic: null, partitions: [], logOffset: 7 },
] as const;
const STORED = '9292ccf894a167a1749200020592ccf894a167c09007';

test('the records have a fixed encoding, and are part of a snapshot', () => {
  expect(Buffer.from(METADATA_FORMAT.encode(RECORDS, 24)).toString('hex')).toBe(STORED);
  const image = EMPTY_IMAGE.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(STORED, 'hex'))), 1);
  expect([...offsetTombstones.recordsOf(image)]).toEqual(RECORDS);
});

test('a stored period determines which tombstones the next one removes', () => {
  // The group `g` belongs to partition 3.
  const period = { type: 'OffsetTombstonePeriod', startedAtMs: 9, logEndOffsets: [0, 0, 0, 7] } as const;
  const stored = Uint8Array.from(Buffer.from('9192ccf992099400000007', 'hex'));
  const image = EMPTY_IMAGE.apply([...METADATA_FORMAT.decode(stored), ...RECORDS], 1);
  expect([...offsetTombstones.recordsOf(image)]).toEqual([period, ...RECORDS]);
  const next = { ...period, logEndOffsets: [0, 0, 0, 8] };
  expect([...offsetTombstones.recordsOf(image.apply([next], 2))]).toEqual([next, RECORDS[1]]);
});
