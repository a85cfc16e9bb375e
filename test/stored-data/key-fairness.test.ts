/** What a share group stores while its keys take turns. A later release must read it as it is. */

import { expect, test } from 'vitest';
import { keyHashOf } from '../../src/core/protocol/keys/key-hash.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';
import { keyUsage } from '../../src/queues/metadata/sections/key-usage.ts';
import { isFinished, type ShareProgress } from '../../src/queues/metadata/share-ranges.ts';

const STORED =
  '92923e9aa167b64151454241514542415145424151454241514542415100010001019199050d000000c0c0c2a350563290c092ccc893a1679194cb43217f5c6273138ccd2328cd138803c0';
const image = EMPTY_IMAGE.apply(METADATA_FORMAT.decode(Buffer.from(STORED, 'hex')), 1);

test('a packed range names the finished offsets', () => {
  const [partitions] = image.shareStates.get('g')?.values() ?? [];
  const state = partitions?.get(0) as ShareProgress;
  expect([...Array(20).keys()].filter((offset) => isFinished(state, offset))).toEqual([0, 5, 7, 8, 11, 13]);
});

test('the usage of a key is found by its hash, and enters a snapshot', () => {
  const key = keyHashOf(Buffer.from('acme'));
  const usage = { key, postponedUntilMs: 9000, startedMs: 5000, deliveries: 3 };
  expect(image.keyUsages.get('g')?.get(String(key))).toEqual(usage);
  expect([...keyUsage.recordsOf(image)]).toMatchObject([{ groupId: 'g', keys: [usage] }]);
});
