/** A request that is waiting when its permission is revoked gets no record that is produced afterwards. */

// Virtual time would run out during the client's dynamic imports.
import '../../src/queues/client/engine.ts';
import '../../src/core/client/security.ts';
import { expect, onTestFinished, test, vi } from 'vitest';
import type { NewAclEntry } from '../../src/client/index.ts';
import { Fetch } from '../../src/core/protocol/messages/fetch.ts';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { KeyLookups } from '../../src/live/handlers/key-lookups.ts';
import { ShareFetch, type ShareFetchRequest } from '../../src/queues/protocol/messages/share-fetch.ts';
import { start } from '../backups/backed-up-cluster.ts';
import { errorName, fetchOf } from '../core/server/support/kafka-listener.ts';

const WAIT_MS = 10_000;
const ACCEPT = 1;
type Denied = Pick<NewAclEntry, 'resource' | 'name'>;
const TOPIC: Denied = { resource: 'topic', name: 't' };
const GROUP: Denied = { resource: 'group', name: 'g' };
const UNRELATED: Denied = { resource: 'topic', name: 'unrelated' };

async function setUp() {
  const t = await start(1, {}, { security: { acls: true, allowEveryoneIfNoAclFound: true } });
  const { network: dialer, clock, timers } = t.operator.machine.platform;
  const rpc = new RpcClient({ dialer, clock, timers, clientId: 'reader', url: t.cluster.bootstrap[0] ?? '' });
  const deny = (denied: Denied) =>
    t.settle(
      t.admin.createAcls([
        { ...denied, principal: 'User:*', permission: 'allow', operation: 'all' },
        { ...denied, principal: 'User:*', permission: 'deny', operation: 'read' },
      ]),
    );
  return { ...t, rpc, deny };
}

/** Leaves a ShareFetch waiting, which has acknowledged the record at offset 0. */
async function waitingShareFetch() {
  const t = await setUp();
  const topicId = t.image().topicIds.get('t') ?? '';
  const member = t.client.shareConsumer({ group: 'g', topics: ['t'] });
  await t.settle(member.poll(3000));
  await t.settle(member.close());
  type Batches = ShareFetchRequest['topics'][number]['partitions'][number]['acknowledgementBatches'];
  const fetch = (memberId: string, shareSessionEpoch: number, acknowledgementBatches: Batches = []) =>
    t.rpc.call(ShareFetch, {
      groupId: 'g',
      memberId,
      shareSessionEpoch,
      maxWaitMs: WAIT_MS,
      minBytes: 1,
      maxBytes: 2 ** 20,
      maxRecords: 10,
      batchSize: 10,
      topics: [{ topicId, partitions: [{ partitionIndex: 0, acknowledgementBatches }] }],
      forgottenTopicsData: [],
    });
  await t.write(['before']);
  await t.settle(fetch('first', 0));
  const waiting = fetch('first', 1, [{ firstOffset: 0, lastOffset: 0, acknowledgeTypes: [ACCEPT] }]);
  await t.wait(500);
  return { ...t, fetch, waiting };
}

const FIRST_DELIVERY = [{ firstOffset: 1, lastOffset: 1, deliveryCount: 1 }];

test.each([
  [TOPIC, 'NONE', 'TOPIC_AUTHORIZATION_FAILED'],
  [GROUP, 'GROUP_AUTHORIZATION_FAILED', 'GROUP_AUTHORIZATION_FAILED'],
])('a waiting ShareFetch acquires nothing once %o is denied', async (denied, ofRequest, ofPartition) => {
  const t = await waitingShareFetch();
  await t.deny(denied);
  await t.write(['after']);
  const { errorCode, responses } = await t.settle(t.waiting);
  const [partition] = responses[0]?.partitions ?? [];
  expect(partition).toMatchObject({ records: [], acquiredRecords: [], acknowledgeErrorCode: 0 });
  expect([errorName(errorCode), errorName(partition?.errorCode)]).toEqual([ofRequest, ofPartition]);
  expect(partition?.errorMessage).toContain('may not read');
  await t.settle(t.admin.deleteAcls({ resource: denied.resource }));
  const next = await t.settle(t.fetch('second', 0));
  expect(next.responses[0]?.partitions[0]?.acquiredRecords).toMatchObject(FIRST_DELIVERY);
});

test('a waiting ShareFetch is not affected by other ACLs', async () => {
  const t = await waitingShareFetch();
  await t.deny(UNRELATED);
  await t.write(['after']);
  const { responses } = await t.settle(t.waiting);
  expect(responses[0]?.partitions[0]?.acquiredRecords).toMatchObject(FIRST_DELIVERY);
});

test.each([
  [TOPIC, 'TOPIC_AUTHORIZATION_FAILED', 0],
  [UNRELATED, 'NONE', 1],
])('after %o is denied, a waiting Fetch returns %s for it', async (denied, error, batches) => {
  const t = await setUp();
  await t.settle(t.admin.createTopic({ name: 'open', partitions: 1 }));
  await t.write(['open'], 'key', 'open');
  const request = { ...fetchOf('t', 0, { maxWaitMs: WAIT_MS }), minBytes: 500 };
  request.topics.push(...fetchOf('open', 0).topics);
  const waiting = t.rpc.call(Fetch, request);
  await t.wait(500);
  await t.deny(denied);
  await t.write(['after'.repeat(100)]);
  const results = (await t.settle(waiting)).responses.map(({ topic, partitions: [partition] }) => [
    topic,
    [errorName(partition?.errorCode), partition?.records.length],
  ]);
  expect(results).toHaveLength(2);
  expect(Object.fromEntries(results)).toEqual({ t: [error, batches], open: ['NONE', 1] });
});

test.each([
  [TOPIC, { code: 'TOPIC_AUTHORIZATION_FAILED' }],
  [UNRELATED, { value: 'after' }],
])('after %o is denied, a waiting lookup ends with %o', async (denied, expected) => {
  const t = await setUp();
  const { serve } = KeyLookups.prototype;
  let resume = () => {};
  // This stands for the wait for a quota, for the metadata or for replication.
  const spy = vi.spyOn(KeyLookups.prototype, 'serve').mockImplementationOnce(async function (
    this: KeyLookups,
    ...args
  ) {
    await new Promise<void>((resolve) => (resume = resolve));
    return serve.apply(this, args);
  });
  onTestFinished(() => spy.mockRestore());
  const waiting = t.client.get('t', 'key').catch((error: unknown) => error);
  await t.wait(500);
  await t.deny(denied);
  await t.write(['after']);
  resume();
  expect(await t.settle(waiting)).toMatchObject(expected);
  expect(spy).toHaveBeenCalledTimes(1);
});
