import { describe, expect, test } from 'vitest';
import { deltaOf } from '../../../../src/core/cluster/metadata/delta.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord, RecordOf } from '../../../../src/core/cluster/metadata/records.ts';
import { Entry } from '../../../../src/core/cluster/metadata/section.ts';
import { topics } from '../../../../src/core/cluster/metadata/sections/topics.ts';
import {
  decodeSnapshot,
  decodeSnapshotRecords,
  encodeSnapshot,
  snapshotLevel,
} from '../../../../src/core/cluster/metadata/snapshot.ts';
import {
  TOPIC_CONFIGS,
  topicConfigOf,
  topicConfigProblem,
} from '../../../../src/core/cluster/metadata/topic-config.ts';
import { uuidFrom } from '../../../../src/core/protocol/bytes/uuid.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { topicNameProblem } from '../../../../src/core/protocol/topics/topic-name.ts';
import { EMPTY_IMAGE, METADATA_FORMAT } from '../../../../src/node/metadata.ts';

const id = (n: number) => uuidFrom(new Uint8Array(16).fill(n));
const partition = (topicId: string, n: number): MetadataRecord => ({
  type: 'Partition',
  topicId,
  partition: n,
  replicas: [1, 2, 3],
  isr: [1, 2],
  elr: [],
  leader: 1,
  leaderEpoch: 0,
  partitionEpoch: n,
  reassignment: null,
});
const offset = (groupId: string, topicId: string, at: number): MetadataRecord => ({
  type: 'GroupOffsets',
  groupId,
  commits: [{ topicId, partition: 0, offset: at, leaderEpoch: -1, metadata: '', commitTimestampMs: 1 }],
});
const joined = (parts: Iterable<Uint8Array>) => new Uint8Array(Buffer.concat([...parts]));

const HOSTILE = ['__proto__', 'constructor', 'hasOwnProperty', 'toString'];

function filled(): MetadataImage {
  const topics = HOSTILE.flatMap((name, i): MetadataRecord[] => [
    { type: 'Topic', name, topicId: id(i) },
    partition(id(i), 0),
    partition(id(i), 1),
    { type: 'Config', topicId: id(i), name: 'retention.ms', value: '5' },
  ]);
  return EMPTY_IMAGE.apply(topics, 1).apply([offset('__proto__', id(0), 7)], 2);
}

describe('image', () => {
  test('names such as __proto__ are ordinary keys', () => {
    const image = filled();
    for (const name of HOSTILE) expect(image.topicByName(name)?.name).toBe(name);
    expect(image.topicByName('valueOf')).toBeUndefined();
    expect(image.groups.get('__proto__')?.offsets.get(id(0))?.get(0)?.offset).toBe(7);
  });

  test('an entry copies the partitions of a topic once, however many of them it changes', () => {
    const entry = new Entry(3);
    const change = (n: number) => ({ ...partition(id(1), n), leader: 2 }) as RecordOf<'Partition'>;
    const image = filled();
    const changed = { ...image, ...topics.apply.Partition(image, change(0), entry) };
    expect(changed.topics).not.toBe(image.topics);
    expect(topics.apply.Partition(changed, change(1), entry)).toEqual({});
    expect(changed.topics.get(id(1))?.partitions.map(({ leader }) => leader)).toEqual([2, 2]);
    expect(image.topics.get(id(1))?.partitions.map(({ leader }) => leader)).toEqual([1, 1]);
  });

  test('a new image shares its unchanged parts with the previous one', () => {
    const before = filled();
    const after = before.apply(
      [{ ...partition(id(1), 1), leader: 2, partitionEpoch: 2 } as MetadataRecord],
      3,
    );
    expect(after.topics.get(id(0))).toBe(before.topics.get(id(0)));
    expect(before.partition(id(1), 1)?.leader).toBe(1);
    expect(deltaOf(before.topics, after.topics).changed.map((topic) => topic.id)).toEqual([id(1)]);
    const committed = after.apply([offset('g', id(0), 1)], 4);
    expect(deltaOf(after.topics, committed.topics)).toEqual({ changed: [], removed: [] });
  });

  test('a snapshot is encoded in small chunks, even with many offsets', () => {
    const committed = { topicId: id(0), offset: 1, leaderEpoch: -1, metadata: '', commitTimestampMs: 1 };
    const commits = Array.from({ length: 500 }, (_, partition) => ({ ...committed, partition }));
    const records = Array.from(
      { length: 300 },
      (_, n): MetadataRecord => ({ type: 'GroupOffsets', groupId: `g${n}`, commits }),
    );
    const image = EMPTY_IMAGE.apply(records, 1);
    const sizes = Array.from(encodeSnapshot(image), ({ length }) => length);
    expect(Math.max(...sizes)).toBeLessThan(64 * 1024);
  });

  test('a snapshot restores the image, and equal images have equal snapshots', () => {
    const image = filled();
    const bytes = joined(encodeSnapshot(image));
    const restored = decodeSnapshot(bytes, image.index, EMPTY_IMAGE);
    expect(joined(encodeSnapshot(restored))).toEqual(bytes);
    expect(restored.topicByName('constructor')?.config.retentionMs).toBe(5);
    for (let end = 1; end < bytes.length; end += 7)
      expect(() => decodeSnapshot(bytes.subarray(0, end), 2, EMPTY_IMAGE)).toThrow();
  });

  test('a snapshot preserves the full state of brokers, groups and transactions', () => {
    const broker = { brokerId: 4, brokerEpoch: 9 };
    const partitions = [{ topicId: id(0), partitions: [1] }];
    const group = { groupId: 'g', memberId: 'm' };
    const records: MetadataRecord[] = [
      { type: 'CatalogueLevel', level: PROTOCOL_VERSION },
      {
        type: 'RegisterBroker',
        ...broker,
        incarnationId: id(1),
        directoryId: id(2),
        listeners: [{ name: 'ws', host: 'h', port: 1 }],
        rack: 'a',
        cleanShutdown: true,
      },
      { type: 'BrokerChange', ...broker, fenced: false, inControlledShutdown: true },
      { type: 'OfflineReplicas', ...broker, replicas: [{ topicId: id(0), partition: 1 }] },
      { type: 'BrokerMachine', ...broker, machine: 'm' },
      {
        type: 'Group',
        groupId: 'g',
        groupEpoch: 3,
        assignmentEpoch: 2,
        assignorName: 'range',
        emptySinceMs: 5,
        classic: { protocolType: 'consumer', protocolName: 'range', leaderId: 'm' },
      },
      {
        type: 'GroupMember',
        ...group,
        memberEpoch: 2,
        previousMemberEpoch: 1,
        instanceId: 'i',
        rackId: 'a',
        clientId: 'c',
        clientHost: 'h',
        subscribedTopicNames: ['t'],
        rebalanceTimeoutMs: 7,
        assignedPartitions: partitions,
        partitionsPendingRevocation: partitions,
        serverAssignor: 'range',
        sessionTimeoutMs: 8,
        classic: {
          protocols: [{ name: 'range', metadata: Uint8Array.of(1) }],
          assignment: Uint8Array.of(2, 3),
        },
        subscribedTopicRegex: 't.*',
        principal: null,
      },
      { type: 'GroupTarget', ...group, partitions },
      {
        type: 'GroupTopology',
        groupId: 'g',
        topology: { epoch: 1, subtopologies: [] },
        earlier: [{ epoch: 0, subtopologies: [] }],
      },
      {
        type: 'StreamsMember',
        ...group,
        processId: 'p',
        topologyEpoch: 0,
        userEndpoint: { host: 'h', port: 1 },
        clientTags: [{ key: 'k', value: 'v' }],
        copies: { standbyTasks: [{ subtopologyId: '0', partitions: [1] }], warmupTasks: [] },
        targetCopies: { standbyTasks: [], warmupTasks: [{ subtopologyId: '0', partitions: [1] }] },
      },
      {
        type: 'PendingOffsets',
        groupId: 'g',
        transactionalId: 'x',
        commits: [
          { topicId: id(0), partition: 1, offset: 3, leaderEpoch: 2, metadata: 'm', commitTimestampMs: 4 },
        ],
      },
      {
        type: 'Transaction',
        transactionalId: 'x',
        producerId: 5,
        producerEpoch: 3,
        previous: { producerId: 5, producerEpoch: 2 },
        timeoutMs: 6,
        state: 'PrepareCommit',
        startedMs: 7,
        changedMs: 8,
        partitions,
        groupIds: ['g'],
        transactionVersion: 2,
        marker: { producerId: 5, producerEpoch: 3 },
      },
    ];
    const image = filled().apply(records, 3);
    const restored = decodeSnapshot(joined(encodeSnapshot(image)), 3, EMPTY_IMAGE);
    expect(restored.brokers.toJS()).toEqual(image.brokers.toJS());
    expect(restored.groups.toJS()).toEqual(image.groups.toJS());
    expect(restored.transactions.toJS()).toEqual(image.transactions.toJS());
    expect(restored.brokers.get(4)).toMatchObject({ epoch: 9, fenced: false, inControlledShutdown: true });
    expect(restored.groups.get('g')).toMatchObject({ groupEpoch: 3, emptySinceMs: 5 });
  });

  test('the feature level is in the first chunk, where an older release can read it', () => {
    const old = filled();
    const raised = old.apply([{ type: 'CatalogueLevel', level: 7 }], 3);
    const bytes = joined(encodeSnapshot(raised));
    expect(snapshotLevel(bytes, METADATA_FORMAT)).toBe(7);
    expect(snapshotLevel(joined(encodeSnapshot(old)), METADATA_FORMAT)).toBe(2);
    expect(decodeSnapshot(bytes, 3, EMPTY_IMAGE).featureLevel).toBe(7);
    const [header, level] = decodeSnapshotRecords(bytes, METADATA_FORMAT);
    expect([header?.type, level?.type]).toEqual(['SnapshotHeader', 'CatalogueLevel']);
    // Replace everything after the first chunk with unknown data.
    const chunkEnd = 4 + new DataView(bytes.buffer).getUint32(0);
    const unknown = Uint8Array.of(...bytes.subarray(0, chunkEnd), 0, 0, 0, 4, 0x91, 0x92, 99, 0x90);
    expect(() => decodeSnapshot(unknown, 3, EMPTY_IMAGE)).toThrow('unknown metadata record type 99');
    expect(snapshotLevel(unknown, METADATA_FORMAT)).toBe(7);
    expect(() => raised.apply([{ type: 'CatalogueLevel', level: 6 }], 4)).toThrow();
  });

  test('a broker epoch is the index of its registration and survives a snapshot', () => {
    const image = EMPTY_IMAGE.apply(
      [
        {
          type: 'RegisterBroker',
          brokerId: 4,
          incarnationId: id(1),
          directoryId: id(2),
          listeners: [],
          rack: 'a',
          cleanShutdown: true,
          brokerEpoch: -1,
        },
      ],
      41,
    );
    const restored = decodeSnapshot(joined(encodeSnapshot(image)), 60, EMPTY_IMAGE);
    expect(restored.brokers.get(4)).toEqual(image.brokers.get(4));
    expect(restored.brokers.get(4)?.epoch).toBe(41);
  });

  test("RemoveTopic deletes the topic's committed offsets, and RemoveGroup deletes the group", () => {
    const image = filled().apply([{ type: 'RemoveTopic', topicId: id(0) }], 3);
    expect(image.groups.get('__proto__')?.offsets.size).toBe(0);
    expect(image.topicByName('__proto__')).toBeUndefined();
    expect(image.apply([{ type: 'RemoveGroup', groupId: '__proto__' }], 4).groups.size).toBe(0);
  });

  test('applying a conflicting or duplicate entry throws', () => {
    expect(() => filled().apply([], 2)).toThrow();
    expect(() => filled().apply([partition(id(9), 0)], 3)).toThrow();
    expect(() => filled().apply([partition(id(0), 5)], 3)).toThrow();
  });
});

describe('topic names and configs', () => {
  test("names follow Kafka's rules", () => {
    for (const name of ['a', '__proto__', 'a.b_c-D9', 'x'.repeat(249)])
      expect(topicNameProblem(name)).toBeUndefined();
    for (const name of ['', '.', '..', 'a/b', 'a b', 'ü', 'x'.repeat(250), 'a\n', '__consumer_offsets'])
      expect(topicNameProblem(name)).toBeTypeOf('string');
  });

  test('an invalid config is rejected with a suggestion', () => {
    expect(topicConfigProblem('retention.mss', '1')).toContain('did you mean retention.ms?');
    expect(topicConfigProblem('min.isync.replicas', '1')).toContain('min.insync.replicas');
    expect(topicConfigProblem('__proto__', '1')).toContain('unknown');
    expect(topicConfigProblem('retention.ms', '-2')).toContain('from -1');
    expect(topicConfigProblem('message.timestamp.after.max.ms', '9223372036854775807')).toBeUndefined();
    expect(topicConfigProblem('flush', 'never')).toContain('sync or os');
    expect(topicConfigProblem('flush', 'synch')).toContain('did you mean sync?');
    expect(topicConfigProblem('min.insync.replicas', '0')).toContain('did you mean 1?');
    expect(topicConfigProblem('retention.ms', '-1')).toBeUndefined();
    for (const value of ['', '1e3', '1 1', '0x10', '1.5', null])
      expect(topicConfigProblem('retention.ms', value)).toBeTypeOf('string');
  });

  test('every default is a valid value', () => {
    for (const { name, default: value } of TOPIC_CONFIGS.values())
      expect(topicConfigProblem(name, value), name).toBeUndefined();
  });

  test.each([
    ['cleanup.policy', ['compact', 'delete,compact', 'compact, delete', ''], ['compacted', 'delete compact']],
    ['retention.ms', ['9223372036854775807'], ['9223372036854775808', '9999999999999999999']],
    ['compression.type', ['producer', 'zstd'], ['brotli']],
    ['compression.gzip.level', ['-1', '9'], ['0', '10']],
    ['min.cleanable.dirty.ratio', ['0', '0.01', '1'], ['1.1', '-0.5', '.5.', '']],
    ['leader.replication.throttled.replicas', ['*', '0:1,1:2', ''], ['0', '0:a']],
    ['remote.storage.enable', ['false', 'true'], ['yes']],
  ])('%s accepts the same values as in Kafka', (name, valid, invalid) => {
    for (const value of valid) expect(topicConfigProblem(name, value), value).toBeUndefined();
    for (const value of invalid) expect(topicConfigProblem(name, value), value).toContain(name);
  });

  test('a config removed in Kafka 4 is reported as unavailable, without a suggestion', () => {
    expect(topicConfigProblem('message.format.version', '2')).toMatch(/is not available: (?!.*did you mean)/);
  });

  test('retention applies only if cleanup.policy includes delete', () => {
    const configOf = (policy: string) =>
      topicConfigOf(
        new Map([
          ['retention.ms', '5'],
          ['retention.bytes', '7'],
          ['cleanup.policy', policy],
        ]),
      );
    expect(configOf('delete')).toMatchObject({ retentionMs: 5, retentionBytes: 7, isCompacted: false });
    for (const policy of ['compact,delete', 'delete,compact'])
      expect(configOf(policy)).toMatchObject({ retentionMs: 5, retentionBytes: 7, isCompacted: true });
    expect(configOf('compact')).toMatchObject({ retentionMs: -1, retentionBytes: -1, isCompacted: true });
    expect(configOf('')).toMatchObject({ retentionMs: -1, retentionBytes: -1, isCompacted: false });
  });
});
