/** The record with the compared settings of a node. A later release must read it as it is. */

import { expect, test } from 'vitest';
import { MetadataImage } from '../../src/cluster/metadata/image.ts';
import { decodeRecords, encodeRecords } from '../../src/cluster/metadata/records.ts';
import { nodeSettings } from '../../src/cluster/metadata/sections/node-settings.ts';

const RECORD = {
  type: 'NodeSettings',
  brokerId: 2,
  settings: [
    { name: 'a', value: ['b', 'c'] },
    { name: 'd', value: [] },
  ],
} as const;
const STORED = '9192ccc992029292a16192a162a16392a16490';

test('the record has a fixed encoding, and is part of a snapshot', () => {
  expect(Buffer.from(encodeRecords([RECORD], 25)).toString('hex')).toBe(STORED);
  const image = MetadataImage.EMPTY.apply(decodeRecords(Uint8Array.from(Buffer.from(STORED, 'hex'))), 1);
  expect([...nodeSettings.recordsOf(image)]).toEqual([RECORD]);
});
