/** The reports of missed deletions in the metadata log. A later release must read them as they are. */

import { expect, test } from 'vitest';
import { missedDeletions } from '../../src/core/cluster/metadata/sections/missed-deletions.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const AT = { topicId: 'AAAAAAAAAAAAAAAAAAAABw', partition: 2, offset: 5, timeMs: 9 };
const RECORDS = [
  { type: 'MissedDeletions', groupId: 'g', ...AT },
  { type: 'MissedDeletions', groupId: 'h', ...AT },
  { type: 'ClearMissedDeletions', groupId: 'h' },
] as const;
const STORED =
  '9392ccec95a167b64141414141414141414141414141414141414141427702050992ccec95a168b64141414141414141414141414141414141414141427702050992cced91a168';

test('the records have a fixed encoding, and are part of a snapshot', () => {
  expect(Buffer.from(METADATA_FORMAT.encode(RECORDS, 26)).toString('hex')).toBe(STORED);
  const image = EMPTY_IMAGE.apply(METADATA_FORMAT.decode(Uint8Array.from(Buffer.from(STORED, 'hex'))), 1);
  expect([...missedDeletions.recordsOf(image)]).toEqual([RECORDS[0]]);
});
