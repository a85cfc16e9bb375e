import { beforeEach, describe, expect, it, test } from 'vitest';
import { GroupCoordinatorCore } from '../../src/coordinator/core.ts';
import { GROUP_LIMITS } from '../../src/coordinator/limits.ts';
import { resolveTopology } from '../../src/coordinator/streams/topology.ts';
import { MetadataImage } from '../../src/metadata/image.ts';
import type { MetadataRecord } from '../../src/metadata/records.ts';
import type { ERROR_CODE } from '../../src/protocol/errors.ts';
import {
  STREAMS_STATUS,
  type StreamsGroupHeartbeatRequest,
  type Tasks,
  type Topology,
} from '../../src/protocol/messages/streams-group-heartbeat.ts';
import { PROTOCOL_VERSION } from '../../src/protocol/protocol-version.ts';
import { uuidFromBytes } from '../../src/protocol/uuid.ts';
import { topicRecords } from './support/fakes.ts';

type Subtopology = Topology['subtopologies'][number];

const CLIENT = { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: false };
const NOW = { monotonicMs: 1_000, wallMs: 1_000 };
const code = (name: keyof typeof ERROR_CODE) => expect.objectContaining({ code: name });
const internal = (name: string, partitions = 0) => ({
  name,
  partitions,
  replicationFactor: 0,
  topicConfigs: [],
});
const subtopology = (subtopologyId: string, parts: Partial<Subtopology>): Subtopology => ({
  subtopologyId,
  sourceTopics: [],
  sourceTopicRegex: [],
  repartitionSinkTopics: [],
  stateChangelogTopics: [],
  repartitionSourceTopics: [],
  copartitionGroups: [],
  ...parts,
});

/** A topology that reads lines, repartitions them by word, and counts the words. */
const WORD_COUNT: Topology = {
  epoch: 0,
  subtopologies: [
    subtopology('0', { sourceTopics: ['lines'], repartitionSinkTopics: ['words'] }),
    subtopology('1', {
      repartitionSourceTopics: [internal('words')],
      stateChangelogTopics: [internal('counts')],
    }),
  ],
};

let image: MetadataImage;
let core: GroupCoordinatorCore;
let topics: number;

beforeEach(() => {
  topics = 0;
  image = MetadataImage.EMPTY.apply([{ type: 'CatalogueLevel', level: PROTOCOL_VERSION }], 1);
  core = new GroupCoordinatorCore(GROUP_LIMITS);
  core.reset(image, NOW);
});

function apply(records: readonly MetadataRecord[]): void {
  if (records.length > 0) image = image.apply(records, image.index + 1);
}

const create = (name: string, partitions: number) =>
  apply(topicRecords(name, uuidFromBytes(new Uint8Array(16).fill(++topics)), partitions));

const resolved = (topology: Topology) => resolveTopology(topology, image);

function beat(memberId: string, memberEpoch: number, more: Partial<StreamsGroupHeartbeatRequest> = {}) {
  const joins = memberEpoch === 0;
  const { records, reply } = core.streamsHeartbeat(
    image,
    {
      groupId: 'g',
      memberId,
      memberEpoch,
      endpointInformationEpoch: 0,
      instanceId: null,
      rackId: null,
      rebalanceTimeoutMs: 60_000,
      topology: joins ? WORD_COUNT : null,
      activeTasks: joins ? [] : null,
      standbyTasks: null,
      warmupTasks: null,
      processId: null,
      userEndpoint: null,
      clientTags: null,
      taskOffsets: null,
      taskEndOffsets: null,
      shutdownApplication: false,
      ...more,
    },
    CLIENT,
    NOW,
  );
  apply(records);
  return reply;
}

const named = (tasks: Tasks | null) =>
  tasks?.flatMap(({ subtopologyId, partitions }) =>
    partitions.map((partition) => `${subtopologyId}_${partition}`),
  );

function createAll(): void {
  create('lines', 2);
  for (const { name, partitions } of resolved(WORD_COUNT).missing) create(name, partitions);
}

describe('the tasks of an application', () => {
  it('are assigned once the source topics and matching internal topics exist', () => {
    expect(beat('a', 0).status).toMatchObject([
      { statusCode: STREAMS_STATUS.missingSourceTopics, statusDetail: 'lines' },
    ]);
    create('lines', 3);
    const { status, activeTasks, memberEpoch } = beat('a', 1);
    expect(status).toMatchObject([
      { statusCode: STREAMS_STATUS.missingInternalTopics, statusDetail: 'words, counts' },
    ]);
    expect(activeTasks ?? []).toEqual([]);
    const { missing } = resolved(WORD_COUNT);
    expect(missing).toMatchObject([
      { name: 'words', partitions: 3 },
      { name: 'counts', partitions: 3 },
    ]);
    for (const { name, partitions } of missing) create(name, partitions);
    const ready = beat('a', memberEpoch);
    expect(ready.status).toEqual([]);
    expect(named(ready.activeTasks)).toEqual(['0_0', '0_1', '0_2', '1_0', '1_1', '1_2']);
  });

  it('are balanced across members and move only after they are revoked', () => {
    createAll();
    const first = beat('a', 0);
    expect(named(first.activeTasks)).toHaveLength(4);
    expect(named(beat('b', 0).activeTasks)).toEqual([]);
    const kept = beat('a', first.memberEpoch, { activeTasks: first.activeTasks });
    // The member keeps one task of each subtopology, because their costs may differ.
    expect(named(kept.activeTasks)).toEqual(['0_0', '1_0']);
    expect(named(beat('b', 2).activeTasks) ?? []).toEqual([]);
    beat('a', kept.memberEpoch, { activeTasks: kept.activeTasks });
    const moved = named(beat('b', 2).activeTasks) ?? [];
    expect([...moved, ...(named(kept.activeTasks) ?? [])].sort()).toEqual(named(first.activeTasks));
  });

  it('read the same partition of co-partitioned topics', () => {
    create('orders', 4);
    create('customers', 4);
    const join = subtopology('0', {
      sourceTopics: ['customers', 'orders'],
      copartitionGroups: [{ sourceTopics: [0, 1], sourceTopicRegex: [], repartitionSourceTopics: [] }],
    });
    const topology = { epoch: 0, subtopologies: [join] };
    expect(named(beat('a', 0, { topology }).activeTasks)).toEqual(['0_0', '0_1', '0_2', '0_3']);
    expect(beat('b', 0, { topology }).errorCode).toBe(0);
    for (const partitions of image.groups.get('g')?.targets.values() ?? []) {
      const [one, other] = partitions;
      expect(partitions).toHaveLength(2);
      expect(one?.partitions).toEqual(other?.partitions);
    }
  });
});

test('the topology and the assignment survive a coordinator failover', () => {
  createAll();
  const { memberEpoch, activeTasks } = beat('a', 0);
  core = new GroupCoordinatorCore(GROUP_LIMITS);
  core.reset(image, NOW);
  expect(beat('a', memberEpoch, { activeTasks })).toMatchObject({
    memberEpoch,
    activeTasks: null,
    status: [],
  });
  expect(named(beat('b', 0).activeTasks)).toEqual([]);
});

describe('the partition count', () => {
  const joined = (internalPartitions: number): Topology => ({
    epoch: 0,
    subtopologies: [
      subtopology('0', { sourceTopics: ['lines'], repartitionSinkTopics: ['by-key'] }),
      subtopology('1', {
        sourceTopics: ['table'],
        repartitionSourceTopics: [internal('by-key', internalPartitions)],
        copartitionGroups: [{ sourceTopics: [0], sourceTopicRegex: [], repartitionSourceTopics: [0] }],
      }),
    ],
  });

  it('of a repartition topic matches the topic with which it is co-partitioned', () => {
    create('lines', 2);
    create('table', 5);
    expect(resolved(joined(0)).missing).toMatchObject([{ name: 'by-key', partitions: 5 }]);
  });

  it('of co-partitioned topics must be equal', () => {
    create('lines', 2);
    create('table', 5);
    expect(resolved(joined(3)).status).toMatchObject([
      { statusCode: STREAMS_STATUS.incorrectlyPartitionedTopics, statusDetail: 'table, by-key' },
    ]);
  });

  it('of an existing internal topic must match the topology', () => {
    create('lines', 2);
    create('words', 7);
    expect(resolved(WORD_COUNT).status).toMatchObject([
      { statusCode: STREAMS_STATUS.incorrectlyPartitionedTopics, statusDetail: 'words needs 2 partitions' },
    ]);
  });

  it('is computed without looping forever on a cyclic topology', () => {
    const loop = subtopology('0', {
      repartitionSinkTopics: ['loop'],
      repartitionSourceTopics: [internal('loop')],
    });
    expect(resolved({ epoch: 0, subtopologies: [loop] }).missing).toMatchObject([{ partitions: 0 }]);
  });
});

test('a different topology is rejected until all members have left', () => {
  createAll();
  const other: Topology = { epoch: 0, subtopologies: [subtopology('0', { sourceTopics: ['lines'] })] };
  beat('a', 0);
  expect(() => beat('b', 0, { topology: other })).toThrow(code('STREAMS_INVALID_TOPOLOGY'));
  const shuffled = { ...WORD_COUNT, subtopologies: WORD_COUNT.subtopologies.toReversed() };
  expect(beat('b', 0, { topology: shuffled }).errorCode).toBe(0);
  beat('a', -1);
  beat('b', -1);
  expect(named(beat('b', 0, { topology: other }).activeTasks)).toEqual(['0_0', '0_1']);
});

test('consumers and Kafka Streams do not share a group', () => {
  createAll();
  const consumer = {
    groupId: 'g',
    memberId: 'c',
    memberEpoch: 0,
    instanceId: null,
    rackId: null,
    rebalanceTimeoutMs: 60_000,
    subscribedTopicNames: ['lines'],
    serverAssignor: null,
    topicPartitions: [],
  };
  beat('a', 0);
  expect(() => core.heartbeat(image, consumer, CLIENT, NOW)).toThrow(code('GROUP_ID_NOT_FOUND'));
  beat('a', -1);
  apply(core.heartbeat(image, consumer, CLIENT, NOW).records);
  expect(() => beat('a', 0)).toThrow(code('GROUP_ID_NOT_FOUND'));
});

test('a member can request the shutdown of the whole application', () => {
  createAll();
  const { memberEpoch } = beat('a', 0);
  beat('b', 0, { shutdownApplication: true });
  const stopping = [{ statusCode: STREAMS_STATUS.shutdownApplication }];
  expect(beat('a', memberEpoch).status).toMatchObject(stopping);
});
