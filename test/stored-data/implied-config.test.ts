/** The record that marks a topic config that no client has set. A later release must read it as it is. */

import { expect, test } from 'vitest';
import type { MetadataRecord } from '../../src/core/cluster/metadata/records.ts';
import { topics } from '../../src/core/cluster/metadata/sections/topics.ts';
import { uuidFrom } from '../../src/core/protocol/bytes/uuid.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const topicId = uuidFrom(new Uint8Array(16).fill(1));
const RECORD = { type: 'ImpliedConfig', topicId, name: 'segment.ms' } as const;
const STORED = '9192ccf592b641514542415145425151474241514542415145424151aa7365676d656e742e6d73';

test('ImpliedConfig has a fixed encoding', () => {
  expect(Buffer.from(METADATA_FORMAT.encode([RECORD], 24)).toString('hex')).toBe(STORED);
  expect(METADATA_FORMAT.decode(Buffer.from(STORED, 'hex'))).toEqual([RECORD]);
});

test('a snapshot keeps the mark, and setting the config removes it', () => {
  const config = { ...RECORD, type: 'Config', value: '5' } as const;
  const image = EMPTY_IMAGE.apply([{ type: 'Topic', name: 't', topicId }, config, RECORD], 1);
  const loaded = EMPTY_IMAGE.apply([...topics.recordsOf(image)] as MetadataRecord[], 1);
  expect(loaded.topicByName('t')?.impliedConfigs).toEqual(['segment.ms']);
  expect(loaded.apply([config], 2).topicByName('t')).not.toHaveProperty('impliedConfigs');
});
