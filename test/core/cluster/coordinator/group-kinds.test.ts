import { expect, test } from 'vitest';
import type { GroupKind } from '../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/cluster/metadata/snapshot.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';

const consumer = {
  type: 'Group',
  groupId: 'g',
  groupEpoch: 1,
  assignmentEpoch: 1,
  assignorName: '',
  emptySinceMs: -1,
  classic: null,
} as const;
const classic = { ...consumer, classic: { protocolType: 'consumer', protocolName: 'range', leaderId: 'a' } };
const topology = { type: 'GroupTopology', groupId: 'g', topology: { epoch: 0, subtopologies: [] } } as const;

test.each<[string, GroupKind, MetadataRecord[]]>([
  ['a group with only offsets', 'consumer', [{ type: 'GroupOffsets', groupId: 'g', commits: [] }]],
  ['an upgraded group', 'consumer', [classic, consumer]],
  ['a downgraded group', 'classic', [consumer, classic]],
  ['a group with a topology', 'streams', [topology, consumer]],
  ['a classic group that gets a topology', 'streams', [classic, topology]],
  ['a group whose topology is cleared', 'consumer', [topology, consumer, { ...topology, topology: null }]],
])('%s has the kind %s, before and after a snapshot', (_, kind, records) => {
  const level = { type: 'CatalogueLevel', level: FEATURE_LEVEL.streamsGroups } as const;
  const image = EMPTY_IMAGE.apply([level, ...records], 1);
  expect(image.groups.get('g')?.kind).toBe(kind);
  const restored = decodeSnapshot(Buffer.concat([...encodeSnapshot(image)]), 1, EMPTY_IMAGE);
  expect(restored.groups.get('g')?.kind).toBe(kind);
});
