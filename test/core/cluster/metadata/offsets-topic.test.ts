import { describe, expect, test } from 'vitest';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import { offsetsTopicIn } from '../../../../src/core/cluster/metadata/offsets-topic.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { offsetsPartitionOf } from '../../../../src/core/cluster/metadata/sections/groups.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/cluster/metadata/snapshot.ts';
import { uuidFrom } from '../../../../src/core/protocol/bytes/uuid.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';

const TOPIC = uuidFrom(new Uint8Array(16).fill(1));

function commit(groupId: string, ...partitions: number[]): MetadataRecord {
  const fields = { topicId: TOPIC, offset: 7, leaderEpoch: -1, metadata: '', commitTimestampMs: 1 };
  return {
    type: 'GroupOffsets',
    groupId,
    commits: partitions.map((partition) => ({ ...fields, partition })),
  };
}

const level = (number: number): MetadataRecord => ({ type: 'CatalogueLevel', level: number });
const restored = (image: MetadataImage) =>
  decodeSnapshot(new Uint8Array(Buffer.concat([...encodeSnapshot(image)])), image.index, EMPTY_IMAGE);
const logOffsets = (image: MetadataImage, groupId: string) =>
  image.groups
    .get(groupId)
    ?.offsets.get(TOPIC)
    ?.map(({ logOffset }) => logOffset)
    .toJS();

describe('log offsets in __consumer_offsets', () => {
  test("a group's partition is derived from Java's String.hashCode", () => {
    // "polygenelubricants" hashes to Integer.MIN_VALUE, whose absolute value overflows in Java.
    expect(['', 'polygenelubricants', 'test', 'grüße'].map(offsetsPartitionOf)).toEqual([0, 0, 48, 23]);
  });

  test('increase by one with each commit in the partition', () => {
    const image = EMPTY_IMAGE.apply([level(4)], 1)
      .apply([commit('test', 0, 1), commit('', 0), commit('polygenelubricants', 0)], 2)
      .apply([commit('test', 1)], 3);
    expect(logOffsets(image, 'test')).toEqual({ 0: 0, 1: 2 });
    expect(logOffsets(image, '')).toEqual({ 0: 0 });
    expect(logOffsets(image, 'polygenelubricants')).toEqual({ 0: 1 });
    expect([image.offsetsLogEnds[48], image.offsetsLogEnds[0]]).toEqual([3, 2]);
  });

  test('follow the order of a record whose topics alternate, and leave the earlier image unchanged', () => {
    const other = uuidFrom(new Uint8Array(16).fill(2));
    const fields = { offset: 7, leaderEpoch: -1, metadata: '', commitTimestampMs: 1 };
    const commits = [TOPIC, TOPIC, other, TOPIC, other].map((topicId, at) => ({
      ...fields,
      topicId,
      partition: at % 3,
    }));
    const before = EMPTY_IMAGE.apply([level(4)], 1).apply([commit('test', 0, 1)], 2);
    const after = before.apply([{ type: 'GroupOffsets', groupId: 'test', commits }], 3);
    expect(after.groups.get('test')?.offsets.toJS()).toMatchObject({
      [TOPIC]: { 0: { logOffset: 5 }, 1: { logOffset: 3 } },
      [other]: { 1: { logOffset: 6 }, 2: { logOffset: 4 } },
    });
    expect(logOffsets(before, 'test')).toEqual({ 0: 0, 1: 1 });
  });

  test('are preserved by a snapshot and continue after it', () => {
    const image = EMPTY_IMAGE.apply([level(4)], 1)
      .apply([commit('test', 0, 1, 2)], 2)
      .apply(
        [commit('test', 0), { type: 'RemoveGroupOffsets', groupId: 'test', topicId: TOPIC, partition: 0 }],
        3,
      );
    const copy = restored(image);
    expect(copy.offsetsLogEnds).toEqual(image.offsetsLogEnds);
    expect(copy.groups.toJS()).toEqual(image.groups.toJS());
    expect(logOffsets(copy.apply([commit('test', 0)], 4), 'test')).toEqual({ 0: 4, 1: 1, 2: 2 });
  });

  test('are assigned to existing commits when the feature level enables the topic', () => {
    const old = EMPTY_IMAGE.apply([level(3)], 1).apply([commit('test', 0, 1)], 2);
    expect(restored(old).groups.toJS()).toEqual(old.groups.toJS());
    expect(offsetsTopicIn(old)).toBeUndefined();
    const raised = old.apply([level(4)], 3);
    expect(logOffsets(raised, 'test')).toEqual({ 0: 0, 1: 1 });
    expect(raised.offsetsLogEnds[48]).toBe(2);
    expect(raised.apply([level(5)], 4).offsetsLogEnds).toEqual(raised.offsetsLogEnds);
  });
});
