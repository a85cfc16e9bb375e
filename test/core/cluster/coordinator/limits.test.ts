/** Tests the limits on groups and transactional ids: rejections, evictions, and their logs and metrics. */

import { describe, expect, test, vi } from 'vitest';
import { GroupCoordinator } from '../../../../src/core/cluster/coordinator/coordinator.ts';
import type { GroupLimits } from '../../../../src/core/cluster/coordinator/limits.ts';
import { TransactionCoordinator } from '../../../../src/core/cluster/coordinator/transactions/coordinator.ts';
import {
  TRANSACTION_LIMITS,
  type TransactionLimits,
} from '../../../../src/core/cluster/coordinator/transactions/limits.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { decodeSnapshot, encodeSnapshot } from '../../../../src/core/cluster/metadata/snapshot.ts';
import { PrometheusMeter } from '../../../../src/core/platform/metrics/prometheus.ts';
import { errorDefinition } from '../../../../src/core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { CLIENT, EMPTY, TOPIC } from './support/core-world.ts';
import { FakeLog, FakeLogger, FakeTime, fakeRandom, topicRecords } from './support/fakes.ts';

const ALICE = 'User:alice';
const BOB = 'User:bob';
const errorName = (code = -1) => errorDefinition(code).name;
const offset = { partitionIndex: 0, committedOffset: 1, committedLeaderEpoch: -1, committedMetadata: '' };

function coordinators(limits: Partial<GroupLimits & TransactionLimits>, level = FEATURE_LEVEL.owners) {
  const time = new FakeTime();
  const log = new FakeLog();
  const logger = new FakeLogger();
  const meter = new PrometheusMeter(time);
  const options = { log, logger, meter, limits, clock: time, timers: time, random: fakeRandom };
  const groups = new GroupCoordinator(options);
  const transactions = new TransactionCoordinator({
    ...options,
    groups,
    writeMarkers: () => expect.unreachable(),
  });
  void log.propose([{ type: 'CatalogueLevel', level }, ...topicRecords('t', TOPIC, 1)]);
  /** Simulates a failover to a node that restores its state from a snapshot. */
  const failOver = () => {
    log.committed = decodeSnapshot(
      Buffer.concat([...encodeSnapshot(log.committed)]),
      log.committed.index,
      EMPTY_IMAGE,
    );
    log.lose();
    groups.onLeader();
    transactions.onLeader(1);
  };
  failOver();

  async function init(transactionalId: string, owner: string | null = null) {
    time.nowMs += 1;
    const fresh = { producerId: -1, producerEpoch: -1, enable2Pc: false, keepPreparedTxn: false };
    const request = { ...fresh, transactionalId, transactionTimeoutMs: 60_000 };
    const { errorCode, producerId, producerEpoch } = await transactions.initProducer(request, owner);
    return { error: errorName(errorCode), transactionalId, producerId, producerEpoch };
  }

  async function begin(transactionalId: string, owner: string | null = null) {
    await transactions.addOffsets({ ...(await init(transactionalId, owner)), groupId: 'g' });
  }

  const join = (groupId: string, owner: string | null, requiresKnownMemberId = true) =>
    groups.join({
      request: {
        groupId,
        memberId: '',
        groupInstanceId: null,
        sessionTimeoutMs: 10_000,
        rebalanceTimeoutMs: 10_000,
        protocolType: 'consumer',
        protocols: [{ name: 'range', metadata: new Uint8Array(0) }],
      },
      client: { ...CLIENT, owner },
      requiresKnownMemberId,
      canSkipAssignment: true,
    });

  /** Every request that can create a group. Each returns its error code. */
  const create = {
    async OffsetCommit(groupId: string, owner: string | null) {
      const sender = { groupId, memberId: '', generationIdOrMemberEpoch: -1, groupInstanceId: null };
      const request = { ...sender, topics: [{ topicId: TOPIC, partitions: [offset] }] };
      return (await groups.commitOffsets(request, { connectionId: 1 }, owner)).topics[0]?.partitions[0]
        ?.errorCode;
    },
    async TxnOffsetCommit(groupId: string, owner: string | null) {
      const sender = {
        ...(await init(`${groupId} ${time.nowMs}`)),
        groupId,
        generationIdOrMemberEpoch: -1,
        memberId: '',
        groupInstanceId: null,
      };
      const request = { ...sender, topics: [{ name: 't', partitions: [offset] }] };
      return (await transactions.commitOffsets(request, true, owner)).topics[0]?.partitions[0]?.errorCode;
    },
    async JoinGroup(groupId: string, owner: string | null) {
      const { errorCode } = await join(groupId, owner);
      return errorName(errorCode) === 'MEMBER_ID_REQUIRED' ? 0 : errorCode;
    },
    async ConsumerGroupHeartbeat(groupId: string, owner: string | null) {
      const request = { ...EMPTY, groupId, memberId: 'm', subscribedTopicNames: ['t'] };
      return (await groups.heartbeat(request, { ...CLIENT, owner })).errorCode;
    },
    async StreamsGroupHeartbeat(groupId: string, owner: string | null) {
      const request = {
        ...EMPTY,
        groupId,
        memberId: 'm',
        topology: { epoch: 0, subtopologies: [] },
        activeTasks: [],
        standbyTasks: [],
        warmupTasks: [],
        endpointInformationEpoch: 0,
        processId: null,
        userEndpoint: null,
        clientTags: null,
        taskOffsets: null,
        taskEndOffsets: null,
        shutdownApplication: false,
      };
      return (await groups.streamsHeartbeat(request, { ...CLIENT, owner })).errorCode;
    },
  };

  const ids = () => [...log.committed.transactions.keys()].sort();
  const warnings = () => logger.lines.filter(({ level }) => level === 'warn').map(({ fields }) => fields);
  const metrics = async () => (await meter.scrape()).body.split('\n');
  return { time, log, groups, transactions, failOver, init, begin, join, create, ids, warnings, metrics };
}

describe('groups', () => {
  test.each([
    'OffsetCommit',
    'TxnOffsetCommit',
    'JoinGroup',
    'ConsumerGroupHeartbeat',
    'StreamsGroupHeartbeat',
  ] as const)('%s enforces the per-principal and cluster-wide group limits', async (api) => {
    const { create, failOver, warnings, metrics } = coordinators({ groupsMax: 3, groupsPerPrincipalMax: 2 });
    const attempt = async (groupId: string, owner: string | null) =>
      errorName(await create[api](groupId, owner));
    // The limit must also count groups that concurrent requests are creating.
    const concurrent = await Promise.all(['a1', 'a2', 'a3'].map((groupId) => attempt(groupId, ALICE)));
    expect(concurrent).toEqual(['NONE', 'NONE', 'POLICY_VIOLATION']);
    failOver();
    expect(await attempt('a3', ALICE)).toBe('POLICY_VIOLATION');
    expect(await attempt('b1', BOB)).toBe('NONE');
    expect(await attempt('b2', BOB)).toBe('POLICY_VIOLATION');
    expect(await attempt('b1', ALICE)).not.toBe('POLICY_VIOLATION');
    expect(warnings()).toMatchObject([
      { limit: 'limits.groupsPerPrincipalMax', reason: expect.stringContaining(ALICE) },
      { limit: 'limits.groupsPerPrincipalMax' },
      { limit: 'limits.groupsMax' },
    ]);
    expect(await metrics()).toEqual(
      expect.arrayContaining([
        'odradek_coordinator_limit_rejections_total{limit="groupsPerPrincipalMax"} 2',
        'odradek_coordinator_limit_usage_ratio{limit="groupsMax"} 1',
        'odradek_principal_groups{principal="User:alice"} 2',
      ]),
    );
  });

  test('a deleted or expired group no longer counts against its principal', async () => {
    const { create, groups, time } = coordinators({
      groupsPerPrincipalMax: 1,
      offsetsRetentionMs: 1_000,
      offsetsRetentionCheckIntervalMs: 1_000,
    });
    await create.OffsetCommit('one', ALICE);
    await groups.deleteGroups({ groupsNames: ['one'] });
    expect(await create.OffsetCommit('two', ALICE)).toBe(0);
    await time.pass(3_000);
    expect(await create.OffsetCommit('three', ALICE)).toBe(0);
  });

  test('a join rejected by a full classic group is logged with the name of the limit', async () => {
    const { join, warnings } = coordinators({ groupMembersMax: 1 });
    void join('full', null, false);
    expect(errorName((await join('full', null)).errorCode)).toBe('GROUP_MAX_SIZE_REACHED');
    expect(warnings()).toMatchObject([{ limit: 'limits.groupMembersMax', groupId: 'full' }]);
  });
});

test('deleting a topic removes its committed and pending offsets and its index entry', async () => {
  const { create, log, groups } = coordinators({});
  for (const groupId of ['committed', 'deleted']) await create.OffsetCommit(groupId, null);
  await create.TxnOffsetCommit('pending', null);
  await groups.deleteGroups({ groupsNames: ['deleted'] });
  expect(log.committed.groupIdsByTopic.toJS()).toEqual({ [TOPIC]: { committed: true, pending: true } });
  await log.propose([{ type: 'RemoveTopic', topicId: TOPIC }]);
  expect(JSON.stringify([log.committed.groups, log.committed.groupIdsByTopic])).not.toContain(TOPIC);
});

test('metrics have series for every group with members, but not for every empty one', async () => {
  const { create, log, metrics } = coordinators({});
  await log.propose(
    Array.from({ length: 11_000 }, (_, n) => ({ type: 'CreateGroup', groupId: `${n}`, owner: null })),
  );
  await create.ConsumerGroupHeartbeat('active', null);
  const series = (await metrics()).filter((line) => line.startsWith('odradek_group_members'));
  expect(series).toHaveLength(10_001);
  expect(series).toContain('odradek_group_members{group="active"} 1');
});

describe('transactional ids', () => {
  test('the least recently used id without an open transaction is evicted', async () => {
    const { init, begin, ids, metrics } = coordinators({ transactionalIdsMax: 3 });
    await begin('open');
    await init('used again');
    await init('idle');
    await init('used again');
    expect((await init('new')).error).toBe('NONE');
    expect(ids()).toEqual(['new', 'open', 'used again']);
    // This id is the next eviction candidate. Using it again must protect it.
    await init('used again');
    await init('newer');
    expect(ids()).toEqual(['newer', 'open', 'used again']);
    expect(await metrics()).toContain('odradek_transactional_ids_evicted_total 2');
  });

  test('a principal at its limit evicts only its own ids, even after a failover', async () => {
    const { init, ids, failOver } = coordinators({ transactionalIdsPerPrincipalMax: 2 });
    await init('bob', BOB);
    for (const id of ['a1', 'a2', 'a3']) await init(id, ALICE);
    failOver();
    await init('a4', ALICE);
    expect(ids()).toEqual(['a3', 'a4', 'bob']);
  });

  test('open transactions are never evicted: the new id is rejected, and the log names the limit', async () => {
    const { init, begin, ids, warnings } = coordinators({
      transactionalIdsMax: 2,
      transactionalIdsPerPrincipalMax: 1,
    });
    await begin('alice', ALICE);
    expect((await init('new', ALICE)).error).toBe('POLICY_VIOLATION');
    await begin('bob', BOB);
    expect((await init('new')).error).toBe('POLICY_VIOLATION');
    expect(ids()).toEqual(['alice', 'bob']);
    expect(warnings()).toMatchObject([
      { limit: 'limits.transactionalIdsPerPrincipalMax' },
      { limit: 'limits.transactionalIdsMax' },
    ]);
  });

  test('a long id counts as several ids towards the limit', async () => {
    const { init, ids } = coordinators({ transactionalIdsMax: 4 });
    for (const id of ['a', 'b', 'c', 'd']) await init(id);
    await init('x'.repeat(300));
    expect(ids()).toEqual(['d', 'x'.repeat(300)]);
  });

  const MANY = 25_000;
  const idle = (n: number): MetadataRecord => ({
    type: 'Transaction',
    transactionalId: `idle ${n}`,
    producerId: n,
    producerEpoch: 0,
    previous: null,
    timeoutMs: 60_000,
    state: 'CompleteCommit',
    startedMs: -1,
    changedMs: n - MANY,
    partitions: [],
    groupIds: [],
    transactionVersion: 0,
    marker: null,
  });

  test('listing many ids runs in steps and enforces transactionsListedMax', async () => {
    const { log, time, transactions, warnings } = coordinators({ transactionsListedMax: 10 });
    await log.propose(Array.from({ length: MANY }, (_, n) => idle(n)));
    const soon = vi.spyOn(time, 'soon');
    const list = async (transactionalIdPattern: string | null) => {
      const filters = { stateFilters: [], producerIdFilters: [], durationFilter: -1, transactionalIdPattern };
      const [response] = await Promise.all([transactions.list(filters), time.pass(1)]);
      return [errorName(response.errorCode), response.transactionStates.length];
    };
    expect(await list(null)).toEqual(['POLICY_VIOLATION', 0]);
    expect(warnings()).toMatchObject([{ limit: 'limits.transactionsListedMax' }]);
    expect(await list('idle .')).toEqual(['NONE', 10]);
    expect(soon.mock.calls.length).toBeGreaterThan(3);
  });

  test('the scan for evictable and expired ids runs in steps', async () => {
    const { init, log, time } = coordinators({ transactionalIdsMax: MANY });
    await log.propose(Array.from({ length: MANY }, (_, n) => idle(n)));
    expect((await init('new')).error).toBe('COORDINATOR_LOAD_IN_PROGRESS');
    await time.pass(1_000);
    for (const id of ['new', 'newer']) expect((await init(id)).error).toBe('NONE');
    expect([0, 1, 2].map((n) => log.committed.transactions.has(`idle ${n}`))).toEqual([false, false, true]);

    log.proposals.length = 0;
    await time.pass(2_000);
    time.wallMs = () => time.nowMs + TRANSACTION_LIMITS.transactionalIdExpirationMs;
    await time.pass(3_000);
    expect(log.committed.transactions.size).toBe(0);
    expect(log.proposals.length).toBeLessThan(20);
    expect(Math.max(...log.proposals.map(({ length }) => length))).toBeLessThan(MANY / 4);
  });
});

test('below feature level 10 no owner is stored, and the limits of the cluster apply', async () => {
  const limits = { groupsMax: 2, groupsPerPrincipalMax: 1, transactionalIdsPerPrincipalMax: 1 };
  const { create, init, ids, failOver } = coordinators(limits, FEATURE_LEVEL.owners - 1);
  for (const id of ['one', 'two']) {
    expect(await create.OffsetCommit(id, ALICE)).toBe(0);
    await init(id, ALICE);
  }
  // The failover encodes a snapshot, which would throw at this feature level if an owner were stored.
  failOver();
  expect(ids()).toEqual(['one', 'two']);
  expect(errorName(await create.OffsetCommit('three', ALICE))).toBe('POLICY_VIOLATION');
});
