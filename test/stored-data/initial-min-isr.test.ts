/** The record that marks the `min.insync.replicas` that the cluster chose. A later release must read it as it is. */

import { expect, test } from 'vitest';
import type { MetadataRecord } from '../../src/core/cluster/metadata/records.ts';
import { topics } from '../../src/core/cluster/metadata/sections/topics.ts';
import { uuidFrom } from '../../src/core/protocol/bytes/uuid.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../src/node/metadata.ts';

const topicId = uuidFrom(new Uint8Array(16).fill(1));
const RECORD = { type: 'InitialMinIsr', topicId, value: 2 } as const;
const STORED = '9192ccbe92b64151454241514542515147424151454241514542415102';

test('InitialMinIsr has a fixed encoding', () => {
  expect(Buffer.from(METADATA_FORMAT.encode([RECORD], 20)).toString('hex')).toBe(STORED);
  expect(METADATA_FORMAT.decode(Buffer.from(STORED, 'hex'))).toEqual([RECORD]);
});

test('a snapshot keeps the value while a default overrides it', () => {
  const common = { type: 'BrokerConfig', brokerId: -1, name: 'min.insync.replicas' } as const;
  const image = EMPTY_IMAGE.apply(
    [{ type: 'Topic', name: 't', topicId }, RECORD, { ...common, value: '3' }],
    1,
  );
  const stored = [...topics.recordsOf(image)] as MetadataRecord[];
  const loaded = EMPTY_IMAGE.apply([...stored, { ...common, value: '3' }], 1);
  expect(loaded.topicByName('t')?.config.minInsyncReplicas).toBe(3);
  expect(loaded.apply([{ ...common, value: null }], 2).topicByName('t')?.config.minInsyncReplicas).toBe(2);
});
