/** Sends ShareFetch and ShareAcknowledge to simulated nodes. */

import '../../../src/client/admin/operations.ts';
import { expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { EndTxn } from '../../../src/core/protocol/messages/end-txn.ts';
import { InitProducerId } from '../../../src/core/protocol/messages/init-producer-id.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import {
  ACKNOWLEDGE_TYPE,
  ShareAcknowledge,
  type ShareAcknowledgeRequest,
} from '../../../src/queues/protocol/messages/share-acknowledge.ts';
import { ShareFetch, type ShareFetchRequest } from '../../../src/queues/protocol/messages/share-fetch.ts';
import { ShareGroupHeartbeat } from '../../../src/queues/protocol/messages/share-group-heartbeat.ts';
import { simulated } from '../../core/client/support/simulated.ts';

async function setUp(
  nodes: 1 | 3,
  configs: Record<string, string> = {},
  config: Partial<NodeConfigInput> = {},
) {
  const sim = await simulated(nodes, 1, config);
  const { cluster, run } = sim;
  const { client, machine } = sim.program('app');
  const admin = client.admin();
  await run(admin.createTopic({ name: 't', partitions: 1, replicationFactor: nodes }));
  await run(admin.alterConfigs({ group: 'g' }, { 'share.auto.offset.reset': 'earliest', ...configs }));
  const topic = () => cluster.controller?.node?.store.image.topicByName('t');
  const topicId = topic()?.id ?? '';
  const leader = () => cluster.member(topic()?.partitions[0]?.leader ?? -1);
  const connect = (id = cluster.controller?.id ?? -1) => {
    const { network: dialer, clock, timers } = machine.platform;
    return new RpcClient({ dialer, clock, timers, url: cluster.bootstrap[id - 1] ?? '', clientId: 'member' });
  };
  const join = { groupId: 'g', memberId: 'm', memberEpoch: 0, rackId: null, subscribedTopicNames: ['t'] };
  await run(connect().call(ShareGroupHeartbeat, join));
  const producer = client.producer({ value: string });
  const add = (count: number, bytes = 100) =>
    run(producer.sendMany(Array.from({ length: count }, () => ({ topic: 't', value: 'x'.repeat(bytes) }))));
  let members = 0;
  const member = () => {
    const rpc = connect(leader().id);
    const ids = { groupId: 'g', memberId: `m${++members}` };
    let epoch = 0;
    const send = async (fields: Partial<ShareFetchRequest> = {}) => {
      const { responses } = await rpc.call(ShareFetch, {
        ...ids,
        topics:
          epoch === 0 ? [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches: [] }] }] : [],
        shareSessionEpoch: epoch++,
        maxWaitMs: 0,
        minBytes: 1,
        maxBytes: 2 ** 20,
        maxRecords: 500,
        batchSize: 500,
        shareAcquireMode: 1,
        forgottenTopicsData: [],
        ...fields,
      });
      return responses[0]?.partitions[0];
    };
    /** Returns the acquired ranges in the form `first-last#count`. */
    const fetch = async (fields?: Partial<ShareFetchRequest>) =>
      (await run(send(fields)))?.acquiredRecords
        .map((r) => `${r.firstOffset}-${r.lastOffset}#${r.deliveryCount}`)
        .join(' ');
    const report = async (
      type: keyof typeof ACKNOWLEDGE_TYPE,
      firstOffset: number,
      lastOffset: number,
      fields: Partial<ShareAcknowledgeRequest> = {},
    ) => {
      const acknowledgementBatches = [
        { firstOffset, lastOffset, acknowledgeTypes: [ACKNOWLEDGE_TYPE[type]] },
      ];
      const topics = [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }];
      const { responses } = await run(
        rpc.call(ShareAcknowledge, { ...ids, shareSessionEpoch: 1, topics, ...fields }),
      );
      return responses[0]?.partitions[0];
    };
    return { rpc, send, fetch, report };
  };
  const failOver = async () => {
    const old = leader();
    old.machine.disk.survival = { kept: 0, torn: 0 };
    cluster.kill(old, 'power');
    await sim.wait(6_000);
    cluster.start(old);
    await sim.wait(3_000);
  };
  const stats = () => run(Promise.resolve(leader().node?.shares.stats('g', topicId, 0)));
  return { ...sim, client, admin, add, member, leader, connect, failOver, stats };
}

test('a graceful close costs no attempt, and a lost connection costs one', async () => {
  const { add, member } = await setUp(1);
  await add(5);
  const [a, b, c] = [member(), member(), member()];
  expect(await a.fetch()).toBe('0-4#1');
  await a.report('accept', 0, 1, { shareSessionEpoch: -1 });
  expect(await b.fetch()).toBe('2-4#1');
  b.rpc.close();
  expect(await c.fetch({ maxWaitMs: 200 })).toBe('2-4#2');
});

test('a member renews and acknowledges while its fetch waits, and learns which locks it lost', async () => {
  const { add, member, wait, run } = await setUp(1, { 'share.record.lock.duration.ms': '2000' });
  await add(3);
  const a = member();
  await a.fetch();
  const waiting = a.send({ maxWaitMs: 10_000, maxRecords: 1 });
  await wait(1_500);
  await a.report('renew', 0, 0);
  expect((await run(waiting))?.acquiredRecords).toMatchObject([{ firstOffset: 1, deliveryCount: 2 }]);
  expect(await a.report('accept', 0, 2)).toMatchObject({
    errorCode: 0,
    notAcquired: [{ firstOffset: 2, lastOffset: 2 }],
  });
  expect(await a.fetch()).toBe('2-2#2');
});

test('a fetch obeys the limits on records, bytes and locks, and a few records come without their batch', async () => {
  const { add, member, run } = await setUp(1, { 'share.partition.max.record.locks': '100' });
  for (let i = 0; i < 4; i++) await add(40);
  const a = member();
  expect((await run(a.send({ maxRecords: 2 })))?.records[0]?.length).toBeLessThan(300);
  expect(await a.fetch({ maxBytes: 0 })).toBe('');
  expect(await a.fetch({ maxRecords: 1, shareAcquireMode: 0 })).toBe('2-39#1');
  expect(await a.fetch({ maxBytes: 1 })).toBe('40-79#1');
  expect(await a.fetch({ minBytes: 2 ** 30, maxWaitMs: 100 })).toBe('80-99#1');
  expect(await a.fetch()).toBe('');
});

test('outcomes, counts and backoffs survive a power loss, and a fetch without a wait reads the disk', async () => {
  const { add, member, failOver, stats, wait } = await setUp(1, { 'share.retry.backoff.ms': '20000' });
  await add(6);
  const a = member();
  await a.fetch();
  await a.report('accept', 1, 2);
  await a.report('release', 4, 4);
  await failOver();
  const b = member();
  expect(await b.fetch({ maxRecords: 2 })).toBe('0-0#1 3-3#1');
  expect(await stats()).toMatchObject({ startOffset: 0, lag: 4, waiting: 1, running: 2, retrying: 1 });
  await wait(16_000);
  expect(await b.fetch()).toBe('4-4#2 5-5#1');
});

test('redeliveries shrink in both acquire modes, also after a leader change', async () => {
  const { add, member, failOver } = await setUp(3, { 'share.retry.backoff.ms': '0' });
  await add(8);
  const a = member();
  for (const count of [1, 2, 3]) {
    expect(await a.fetch()).toBe(`0-7#${count}`);
    await a.report('release', 0, 7);
  }
  expect(await a.fetch({ shareAcquireMode: 0 })).toBe('0-3#4');
  await a.report('release', 0, 3);
  await add(2);
  await failOver();
  const b = member();
  for (const offset of [0, 1, 2, 3])
    expect(await b.fetch({ shareAcquireMode: offset % 2 })).toBe(`${offset}-${offset}#5`);
  // The new leader does not know the size of the last delivery, so it halves the fetch's limit.
  expect(await b.fetch({ maxRecords: 6, shareAcquireMode: 0 })).toBe('4-6#4');
  expect(await b.fetch()).toBe('7-7#4');
  expect(await b.fetch()).toBe('8-9#1');
});

test('an isolated leader confirms nothing, and stops delivering before its successor starts', async () => {
  const { add, member, leader, world, cluster, wait } = await setUp(3);
  await add(4);
  const a = member();
  await a.fetch({ maxRecords: 1 });
  const old = leader();
  world.network.cut(
    [old.machine.name],
    cluster.nodes.filter((n) => n !== old).map((n) => n.machine.name),
  );
  await wait(1_850);
  expect(await a.fetch()).toBe('');
  expect((await a.report('accept', 0, 0))?.errorCode).toBe(ERROR_CODE.REQUEST_TIMED_OUT);
  expect(await member().fetch()).toBe('0-3#1');
});

test.each([true, false])(
  'a transaction decides its records after a failover (commit: %s)',
  async (committed) => {
    const { add, member, connect, run, failOver } = await setUp(3);
    await add(2);
    const init = { transactionalId: 'tx', transactionTimeoutMs: 60_000, producerId: -1, producerEpoch: -1 };
    const { producerId, producerEpoch } = await run(connect().call(InitProducerId, init));
    const producer = { transactionalId: 'tx', producerId, producerEpoch };
    const a = member();
    await a.fetch();
    expect((await a.report('accept', 0, 2, producer))?.errorCode).toBe(ERROR_CODE.INVALID_RECORD_STATE);
    expect((await a.report('accept', 0, 0, producer))?.errorCode).toBe(0);
    await failOver();
    const b = member();
    expect(await b.fetch()).toBe('1-1#1');
    await run(connect().call(EndTxn, { ...producer, committed }));
    expect(await b.fetch({ maxWaitMs: 3_000 })).toBe(committed ? '' : '0-0#2');
  },
);

test('read_committed skips aborted records and markers', async () => {
  const { client, member, run, stats, wait } = await setUp(1, { 'share.isolation.level': 'read_committed' });
  const producer = client.producer({ transactionalId: 'tx', value: string });
  const aborted = producer.transaction(async (tx) => {
    await tx.send({ topic: 't', value: 'a' });
    throw new Error('no');
  });
  await expect(run(aborted)).rejects.toThrow('no');
  await run(producer.transaction((tx) => tx.send({ topic: 't', value: 'b' })));
  await wait(200);
  expect(await stats()).toMatchObject({ waiting: 1 });
  const a = member();
  expect(await a.fetch()).toBe('2-2#1');
  await a.report('accept', 2, 2);
  expect(await stats()).toMatchObject({ startOffset: 4, lag: 0, oldestTimestamp: -1 });
});

test.each([
  ['latest', '5-5#1'],
  ['by_duration:PT5S', '2-5#1'],
])('the start offset for %s is stored at the first fetch', async (reset, expected) => {
  const { add, member, wait, failOver } = await setUp(1, { 'share.auto.offset.reset': reset });
  await add(2);
  await wait(10_000);
  await add(3);
  await member().fetch();
  await add(1);
  await failOver();
  expect(await member().fetch()).toBe(expected);
});

test('deleted records are skipped, and a deleted topic ends a waiting fetch', async () => {
  const { add, member, admin, run } = await setUp(1);
  await add(10);
  const a = member();
  await a.fetch({ maxRecords: 3 });
  await a.report('unprocessed', 1, 2);
  await run(admin.deleteRecords([{ topic: 't', partition: 0, offset: 6 }]));
  expect(await a.fetch()).toBe('6-9#1');
  expect(await a.report('accept', 0, 0)).toMatchObject({ errorCode: 0, notAcquired: [] });
  const waiting = a.send({ maxWaitMs: 20_000 });
  await run(admin.deleteTopics(['t']));
  expect((await run(waiting))?.errorCode).toBe(ERROR_CODE.UNKNOWN_TOPIC_ID);
});

test('after the log lost its end, new records at the same offsets are delivered', async () => {
  const { add, member, admin, run, failOver } = await setUp(1);
  await add(2);
  await run(admin.alterConfigs('t', { flush: 'os' }));
  await add(5);
  const a = member();
  await a.fetch();
  await a.report('accept', 0, 6);
  await failOver();
  expect((await add(8))[0]?.offset).toBe(2);
  expect(await member().fetch()).toBe('2-9#1');
});

test('the rate limit covers all members and survives a restart', async () => {
  const limit = { 'share.rate.limit.records': '5', 'share.rate.limit.interval.ms': '20000' };
  const { add, member, failOver } = await setUp(1, limit);
  await add(20);
  expect(await member().fetch({ maxRecords: 3 })).toBe('0-2#1');
  expect(await member().fetch({ shareAcquireMode: 0 })).toBe('3-4#1');
  await failOver();
  expect(await member().fetch()).toBe('');
  expect(await member().fetch({ maxWaitMs: 15_000 })).toBe('0-4#1');
});

test('a revoked ACL applies to an open session', async () => {
  const security = {
    acls: true,
    allowEveryoneIfNoAclFound: true,
    clusterSecret: 'a secret of this test node',
  };
  const { add, member, admin, run } = await setUp(1, {}, { security });
  await add(5);
  const a = member();
  await a.fetch({ maxRecords: 1 });
  const deny = (resource: 'topic' | 'group' | 'transactionalId', name: string) =>
    run(admin.createAcls([{ permission: 'deny', principal: 'User:*', operation: 'all', resource, name }]));
  await deny('transactionalId', 'tx');
  await expect(a.report('accept', 0, 0, { transactionalId: 'tx' })).rejects.toMatchObject({
    code: 'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
  });
  await deny('topic', 't');
  expect(await run(a.send())).toMatchObject({
    errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED,
    records: [],
  });
  expect((await a.report('accept', 0, 0))?.errorCode).toBe(ERROR_CODE.TOPIC_AUTHORIZATION_FAILED);
  await deny('group', 'g');
  await expect(a.fetch()).rejects.toMatchObject({ code: 'GROUP_AUTHORIZATION_FAILED' });
});

test('consumer_byte_rate throttles share fetches', async () => {
  const { add, member, admin, run, world } = await setUp(1);
  await run(admin.alterQuotas({ clientId: 'member' }, { consumer_byte_rate: 10_000 }));
  for (let i = 0; i < 8; i++) await add(1, 9_000);
  const a = member();
  const startMs = world.nowMs;
  for (let i = 0; i < 8; i++) expect(await a.fetch()).toBe(`${i}-${i}#1`);
  expect(world.nowMs - startMs).toBeGreaterThan(4_000);
});
