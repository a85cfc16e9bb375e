/** The record with the compared settings of a node. A later release must read it as it is. */

import { expect, test } from 'vitest';
import { nodeSettings } from '../../src/core/cluster/metadata/sections/node-settings.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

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
  expect(Buffer.from(METADATA_FORMAT.encode([RECORD], 25)).toString('hex')).toBe(STORED);
  const image = EMPTY_IMAGE.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(STORED, 'hex'))), 1);
  expect([...nodeSettings.recordsOf(image)]).toEqual([RECORD]);
});
