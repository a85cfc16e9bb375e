import * as fc from 'fast-check';
import { beforeEach, describe, expect, it, test } from 'vitest';
import { GroupCoordinatorCore } from '../../../../src/core/cluster/coordinator/core.ts';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import { resolveTopology } from '../../../../src/core/cluster/coordinator/streams/topology.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { uuidFromBytes } from '../../../../src/core/protocol/bytes/uuid.ts';
import type { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import {
  STREAMS_STATUS,
  type StreamsGroupHeartbeatRequest,
  type Tasks,
  type Topology,
} from '../../../../src/core/protocol/messages/streams-group-heartbeat.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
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
  image = EMPTY_IMAGE.apply([{ type: 'CatalogueLevel', level: PROTOCOL_VERSION }], 1);
  core = new GroupCoordinatorCore(GROUP_LIMITS);
  core.reset(image, NOW);
});

function apply(records: readonly MetadataRecord[]): void {
  if (records.length > 0) image = image.apply(records, image.index + 1);
}

const create = (name: string, partitions: number) =>
  apply(topicRecords(name, uuidFromBytes(new Uint8Array(16).fill(++topics)), partitions));

const resolved = (topology: Topology) => resolveTopology(topology, image);

function beat(
  memberId: string,
  memberEpoch: number,
  more: Partial<StreamsGroupHeartbeatRequest> = {},
  now = NOW,
) {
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
    now,
  );
  apply(records);
  return reply;
}

test('only a member that announces support continues after its input has grown', () => {
  create('lines', 3);
  for (const name of ['words', 'counts']) create(name, 2);
  expect(beat('old', 0)).toMatchObject({
    status: [{ statusCode: STREAMS_STATUS.incorrectlyPartitionedTopics }],
    activeTasks: [],
  });
  const joined = beat('new', 0, { clientTags: [{ key: 'odradek.added.partitions', value: 'true' }] });
  expect(joined).toMatchObject({ status: [], activeTasks: [] });
  beat('old', -1);
  expect(beat('new', joined.memberEpoch).activeTasks).toHaveLength(2);
});

test('members that join during the initial rebalance delay get their tasks together', () => {
  for (const name of ['lines', 'words', 'counts']) create(name, 2);
  apply([{ type: 'GroupConfig', groupId: 'g', name: 'streams.initial.rebalance.delay.ms', value: '2000' }]);
  const at = (ms: number) => ({ monotonicMs: NOW.monotonicMs + ms, wallMs: 0 });
  const a = beat('a', 0);
  expect(a).toMatchObject({
    activeTasks: [],
    heartbeatIntervalMs: 2_000,
    status: [{ statusCode: STREAMS_STATUS.assignmentDelayed }],
  });
  expect(core.describeStreams(image, 'g').groupState).toBe('NotReady');
  const b = beat('b', 0, {}, at(1_500));
  expect(b).toMatchObject({ activeTasks: [], heartbeatIntervalMs: 500 });
  expect(named(beat('a', a.memberEpoch, {}, at(2_000)).activeTasks)).toHaveLength(2);
  expect(named(beat('b', b.memberEpoch, {}, at(2_000)).activeTasks)).toHaveLength(2);
  expect(core.describeStreams(image, 'g').groupState).toBe('Stable');
});

test('LeaveGroup removes the members of a streams group', () => {
  beat('a', 0, { instanceId: 'static' });
  beat('b', 0);
  const members = [
    { memberId: '', groupInstanceId: 'static' },
    { memberId: 'b', groupInstanceId: null },
  ];
  apply(core.leave(image, { groupId: 'g', members }, NOW).records);
  expect(image.groups.get('g')).toMatchObject({ kind: 'streams', members: { size: 0 } });
});

const named = (tasks: Tasks | null) =>
  tasks?.flatMap(({ subtopologyId, partitions }) =>
    partitions.map((partition) => `${subtopologyId}_${partition}`),
  );

function createAll(count = 2): void {
  create('lines', count);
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

  it('of an existing repartition topic stays, but must match its changelogs', () => {
    create('lines', 2);
    create('words', 7);
    const { missing } = resolveTopology(WORD_COUNT, image, true);
    expect(missing).toMatchObject([{ partitions: 7 }]);
    create(missing[0].name, 2);
    expect(resolveTopology(WORD_COUNT, image, true).status).toMatchObject([
      { statusCode: STREAMS_STATUS.incorrectlyPartitionedTopics, statusDetail: 'words needs 2 partitions' },
    ]);
  });

  it('is not 0 for the topics of a cycle that is entered before its input', () => {
    create('lines', 3);
    const reads = (...names: string[]) => ({ repartitionSourceTopics: names.map((name) => internal(name)) });
    const subtopologies = [
      subtopology('0', { ...reads('other'), stateChangelogTopics: [internal('counts')] }),
      subtopology('1', {
        sourceTopics: ['lines'],
        ...reads('back'),
        repartitionSinkTopics: ['out', 'other'],
      }),
      subtopology('2', { ...reads('out'), repartitionSinkTopics: ['back'] }),
    ];
    expect(resolved({ epoch: 0, subtopologies }).missing.map(({ partitions }) => partitions)).toEqual([
      3, 3, 3, 3,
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

/** A member that applies each assignment at once. Every changelog ends at offset 1,000,000. */
class Instance {
  readonly id: string;
  readonly joining: Partial<StreamsGroupHeartbeatRequest>;
  epoch = 0;
  isCaughtUp = false;
  tasks = { activeTasks: [] as Tasks, standbyTasks: [] as Tasks, warmupTasks: [] as Tasks };

  constructor(id: string, joining: Partial<StreamsGroupHeartbeatRequest> = {}) {
    this.id = id;
    this.joining = joining;
  }

  has(role: 'active' | 'standby' | 'warmup'): string[] {
    return named(this.tasks[`${role}Tasks`]) ?? [];
  }

  beat({ isLost = false } = {}) {
    const atEnd = (tasks: Tasks) =>
      tasks.flatMap(({ subtopologyId, partitions }) =>
        partitions.map((partition) => ({ subtopologyId, partition, offset: 1e6 })),
      );
    const taskEndOffsets = atEnd(Object.values(this.tasks).flat());
    const taskOffsets = this.isCaughtUp ? taskEndOffsets : atEnd(this.tasks.activeTasks);
    const reply = beat(this.id, this.epoch, {
      ...this.tasks,
      taskOffsets,
      taskEndOffsets,
      ...(this.epoch === 0 && this.joining),
    });
    if (isLost) return reply;
    const { activeTasks, standbyTasks, warmupTasks } = reply;
    this.epoch = reply.memberEpoch;
    if (activeTasks && standbyTasks && warmupTasks) this.tasks = { activeTasks, standbyTasks, warmupTasks };
    return reply;
  }
}

/** Sends heartbeats until the coordinator stops writing records. */
function settle(...instances: Instance[]): void {
  for (let rounds = 0, quiet = 0; quiet < 2; rounds++) {
    expect(rounds).toBeLessThan(60);
    const before = image;
    for (const instance of instances) instance.beat();
    quiet = image === before ? quiet + 1 : 0;
  }
}

const setStandbys = (count: number) =>
  apply([{ type: 'GroupConfig', groupId: 'g', name: 'streams.num.standby.replicas', value: `${count}` }]);

function failOver(): void {
  core = new GroupCoordinatorCore(GROUP_LIMITS);
  core.reset(image, NOW);
}

test('a warm-up survives a failover, and the member keeps its copy until the task is active', () => {
  createAll();
  const [a, b] = [new Instance('a'), new Instance('b')];
  settle(a);
  settle(a, b);
  failOver();
  beat('a', a.epoch);
  settle(a, b);
  expect([b.has('active'), b.has('warmup')]).toEqual([['0_1'], ['1_1']]);
  b.isCaughtUp = true;
  // A member that had no copy for a moment would discard its in-memory state (apache/kafka#14149).
  b.beat();
  b.beat();
  expect(b.has('warmup')).toEqual(['1_1']);
  settle(a, b);
  expect([b.has('active'), b.has('warmup')]).toEqual([['0_1', '1_1'], []]);
});

test('state of unknown size is warmed up until the copy stops growing', () => {
  createAll();
  beat('a', 0, { taskOffsets: [] });
  const { warmupTasks } = beat('b', 0, { taskOffsets: [] });
  const targetAt = (monotonicMs: number, offset: number) => {
    beat(
      'b',
      2,
      { warmupTasks, taskOffsets: [{ subtopologyId: '1', partition: 1, offset }] },
      { ...NOW, monotonicMs },
    );
    return named(core.describeStreams(image, 'g').members[1].targetAssignment.activeTasks);
  };
  expect([targetAt(1_000, 1), targetAt(7_000, 2), targetAt(13_000, 2)]).toEqual([
    ['0_1'],
    ['0_1'],
    ['0_1', '1_1'],
  ]);
});

test('a member that reports no offsets gets its tasks without a warm-up', () => {
  createAll();
  settle(new Instance('a'));
  beat('b', 0);
  const { targetAssignment } = core.describeStreams(image, 'g').members[1];
  expect(named(targetAssignment.activeTasks)).toEqual(['0_1', '1_1']);
});

test('a joining member gets the task that it has on disk (KAFKA-20719)', () => {
  createAll();
  const a = new Instance('a');
  settle(a);
  beat('b', 0, { taskOffsets: [{ subtopologyId: '1', partition: 0, offset: 999_000 }] });
  a.beat();
  expect(a.has('active')).toEqual(['0_0', '1_1']);
});

test('a standby is placed in another rack, and takes over its task', () => {
  createAll(1);
  setStandbys(1);
  const all = ['x', 'x', 'x', 'y'].map((rackId, i) => new Instance(`m${i}`, { rackId }));
  settle(...all);
  expect(all[3].has('standby')).toEqual(['1_0']);
  const rest = all.filter((each) => !each.has('active').includes('1_0'));
  for (const each of all) if (!rest.includes(each)) beat(each.id, -1);
  settle(...rest);
  expect(all[3].has('active')).toEqual(['1_0']);
});

test('a group too large to compare all members is balanced too', () => {
  createAll(20);
  setStandbys(1);
  const all = Array.from({ length: 20 }, (_, i) =>
    Object.assign(new Instance(`m${i}`), { isCaughtUp: true }),
  );
  settle(...all);
  expect(all.map((each) => each.has('active').length)).toEqual(all.map(() => 2));
  expect(new Set(all.flatMap((each) => each.has('standby'))).size).toBe(20);
});

test('endpoints are sent only when they change', () => {
  createAll(1);
  const userEndpoint = { host: 'h', port: 1 };
  const { endpointInformationEpoch, partitionsByUserEndpoint } = beat('a', 0, { userEndpoint });
  const activePartitions = ['lines', 'words'].map((topic) => ({ topic, partitions: [0] }));
  expect(partitionsByUserEndpoint).toEqual([{ userEndpoint, activePartitions, standbyPartitions: [] }]);
  failOver();
  expect(beat('a', 1, { endpointInformationEpoch }).partitionsByUserEndpoint).toBeNull();
  beat('b', 0, { userEndpoint: { host: 'h', port: 2 } });
  expect(beat('a', 1, { endpointInformationEpoch }).partitionsByUserEndpoint).toHaveLength(2);
});

const RENAMED: Topology = {
  epoch: 1,
  subtopologies: [
    WORD_COUNT.subtopologies[0],
    subtopology('new', {
      repartitionSourceTopics: [internal('words')],
      stateChangelogTopics: [internal('more')],
    }),
  ],
};

test('a topology update hands over changed tasks, and is undone when its members leave', () => {
  createAll();
  const [old, upgraded] = [new Instance('a'), new Instance('b', { topology: RENAMED })];
  settle(old, upgraded);
  expect(old.beat().status).toMatchObject([{ statusCode: STREAMS_STATUS.staleTopology }]);
  expect(old.has('active')).toHaveLength(4);
  expect(core.describeStreams(image, 'g').groupState).toBe('NotReady');
  expect(() => beat('c', 0)).toThrow(code('STREAMS_TOPOLOGY_FENCED'));
  create('more', 2);
  for (let i = 0; i < 3; i++) {
    old.beat({ isLost: true });
    upgraded.beat();
  }
  expect(upgraded.has('active')).toEqual([]);
  settle(old, upgraded);
  expect([...old.has('active'), ...upgraded.has('active')]).toEqual(['0_0', '0_1', 'new_0', 'new_1']);
  beat('b', -1);
  settle(old);
  expect(old.has('active')).toEqual(['0_0', '0_1', '1_0', '1_1']);
  expect(old.beat().status).toEqual([]);
});

test('at feature level 12 nothing new is stored, and its members can be upgraded later', () => {
  image = EMPTY_IMAGE.apply([{ type: 'CatalogueLevel', level: 12 }], 1);
  createAll();
  const clientTags = [{ key: 'odradek.standby.replicas', value: '1' }];
  const [a, b] = [new Instance('a', { clientTags }), new Instance('b', { clientTags })];
  settle(a);
  settle(a, b);
  expect(b.has('active')).toHaveLength(2);
  expect(image.groups.get('g')?.streamsMembers.size).toBe(0);
  expect(() => beat('c', 0, { topology: RENAMED })).toThrow(code('STREAMS_INVALID_TOPOLOGY'));
  apply([{ type: 'CatalogueLevel', level: 13 }]);
  beat('c', 0, { topology: RENAMED });
  expect(a.beat().status).toMatchObject([{ statusCode: STREAMS_STATUS.staleTopology }]);
});

test('no task is ever active twice or twice in a process, and groups end balanced with all standbys (KAFKA-20899)', async () => {
  const empty = image;
  const action = fc.constantFrom(
    'beat',
    'beat',
    'beat',
    'beat',
    'lose',
    'leave',
    'catch up',
    'fail over',
    'configure',
  );
  const steps = fc.array(fc.tuple(action, fc.nat(5)), { minLength: 20, maxLength: 80, size: 'max' });
  const property = fc.property(fc.integer({ min: 1, max: 9 }), steps, (partitions, actions) => {
    image = empty;
    topics = 0;
    failOver();
    createAll(partitions);
    let standbys = 0;
    const instance = (i: number, id: string) =>
      new Instance(id, { processId: `p${i % 4}`, rackId: `r${i % 2}` });
    const all = [0, 1, 2, 3, 4, 5].map((i) => instance(i, `m${i}`));
    for (const [what, i] of actions) {
      const member = all[i];
      if (what === 'fail over') failOver();
      else if (what === 'catch up') member.isCaughtUp = true;
      else if (what === 'configure') {
        standbys = i;
        setStandbys(i);
      } else if (what === 'leave' && member.epoch > 0) {
        beat(member.id, -1);
        all[i] = instance(i, `${member.id}+`);
      } else {
        if (what === 'lose') member.beat({ isLost: true });
        member.beat();
      }
      const held = all.flatMap((each) => [
        ...each.has('active'),
        ...(named(Object.values(each.tasks).flat()) ?? []).map((id) => `${each.joining.processId} ${id}`),
      ]);
      expect(new Set(held).size).toBe(held.length);
    }
    for (const each of all) each.isCaughtUp = true;
    settle(...all);
    const loads = all.map((each) => each.has('active').length);
    expect(Math.max(...loads) - Math.min(...loads)).toBeLessThanOrEqual(1);
    expect(all.flatMap((each) => each.has('active'))).toHaveLength(2 * partitions);
    expect(all.flatMap((each) => each.has('standby'))).toHaveLength(Math.min(standbys, 3) * partitions);
    expect(all.flatMap((each) => each.has('warmup'))).toEqual([]);
  });
  await fc.assert(property, { numRuns: 20 });
});

test("a heartbeat response has the group's offset interval, and a recovery lag that fits its fields", () => {
  create('lines', 1);
  apply([
    { type: 'GroupConfig', groupId: 'g', name: 'streams.task.offset.interval.ms', value: '20000' },
    {
      type: 'GroupConfig',
      groupId: 'g',
      name: 'streams.acceptable.recovery.lag',
      value: '9223372036854775807',
    },
  ]);
  expect(beat('a', 0)).toMatchObject({
    taskOffsetIntervalMs: 20_000,
    acceptableRecoveryLag: Number.MAX_SAFE_INTEGER,
    acceptableRecoveryLagLegacy: 2 ** 31 - 1,
  });
});
