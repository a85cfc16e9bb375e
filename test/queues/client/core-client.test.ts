/** The client of the core works without the exported client, and the exported client hides that it has a base class. */

import { expect, test, vi } from 'vitest';
// The admin client loads this on demand, which virtual time does not wait for.
import '../../../src/client/admin/operations.ts';
import { Admin, Odradek } from '../../../src/client/node.ts';
import { ClientContext } from '../../../src/core/client/client-context.ts';
import { CoreClient } from '../../../src/core/client/core-client.ts';
import { createCoreClient } from '../../../src/core/client/core-node.ts';
import { ERROR_CHARS_MAX } from '../../../src/core/client/error-report.ts';
import { string } from '../../../src/core/client/serde.ts';
import { ACKNOWLEDGEMENT_ERROR_CHARS_MAX } from '../../../src/queues/protocol/messages/share-acknowledge.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { simulated } from '../../core/client/support/simulated.ts';

async function writeReadAndReset(client: CoreClient): Promise<void> {
  const admin = client.admin().with({ timeoutMs: 20_000 });
  await admin.createTopic({ name: 'flights', partitions: 1, replicationFactor: 1 });
  await client.producer().send({ topic: 'flights', value: 'plain' });
  await client
    .producer({ transactionalId: 'writer' })
    .transaction((tx) => tx.send({ topic: 'flights', value: 'atomic' }));
  const consumer = client.consumer({ group: 'board', autoOffsetReset: 'earliest', value: string });
  await consumer.subscribe('flights');
  const values: (string | null)[] = [];
  while (values.length < 2) for (const { value } of await consumer.poll()) values.push(value);
  expect(values).toEqual(['plain', 'atomic']);
  await consumer.commitSync();
  await consumer.close();

  await admin.resetOffsets('board', { to: 'offset', offset: 1 }, undefined, { timeoutMs: 20_000 });
  expect((await admin.describeGroupLag('board')).partitions).toMatchObject([{ committedOffset: 1 }]);
  await expect(admin.describeGroups(['unknown'])).rejects.toMatchObject({ code: 'GROUP_ID_NOT_FOUND' });
  await admin.alterQuotas({ clientId: 'reports' }, { consumer_byte_rate: 1_000 });
  expect(await admin.describeQuotas()).toEqual([
    { clientId: 'reports', quotas: { consumer_byte_rate: 1_000 } },
  ]);
  await client.close();
  expect(() => client.admin()).toThrow('closed');
}

test('a core client works in Node.js', async () => {
  await using cluster = await startCluster({ nodes: 1 });
  await writeReadAndReset(createCoreClient({ bootstrap: cluster.bootstrap }));
});

test("a core client works on the simulator's ports", async () => {
  const { world, cluster } = await simulated(1);
  const { network, clock, timers, random, logger } = world.node('client').platform;
  const ports = { dialer: network, clock, timers, random, logger };
  await world.settle(
    writeReadAndReset(new CoreClient(new ClientContext({ bootstrap: cluster.bootstrap }, ports))),
  );
});

test('the copies that the calls of the core make of an `Admin` are exported admin clients', async () => {
  await using client = new Odradek({ bootstrap: 'ws://127.0.0.1:24500' });
  const admin = client.admin();
  expect(admin.with({})).toBeInstanceOf(Admin);
  expect(await admin.bestEffort(async (quick) => quick)).toBeInstanceOf(Admin);
  const created = vi.spyOn(Admin.prototype, 'createTopic').mockResolvedValue('id');
  await admin.createTopics([{ name: 'flights' }], { timeoutMs: 1_000 });
  expect(created).toHaveBeenCalledOnce();
  created.mockRestore();
  expect([Object.keys(client), Object.keys(admin)]).toEqual([['edition'], []]);
});

test("the core's calls for groups cover share groups in the exported client", async () => {
  const { program, run } = await simulated(1);
  const admin = program('operator').client.admin();
  const at = { topic: 'mails', partition: 0 };
  await run(admin.createTopic({ name: 'mails', partitions: 1, replicationFactor: 1 }));
  const producer = program('writer').client.producer();
  await run(producer.sendMany(['a', 'b', 'c'].map((value) => ({ topic: 'mails', value }))));
  await run(admin.alterShareOffsets('senders', [{ ...at, offset: 0 }]));
  expect(await run(admin.resetOffsets('senders', { to: 'shift', by: 1 }))).toEqual([
    { ...at, oldOffset: 0, newOffset: 1 },
  ]);
  expect(await run(admin.fetchShareOffsets('senders'))).toMatchObject([{ ...at, offset: 1 }]);
  expect(await run(admin.describeGroupLag('senders', { timeoutMs: 20_000 }))).toMatchObject({
    isShareGroup: true,
    totalLag: 2,
  });
});

test('an error report fits an acknowledgement', () => {
  expect(ERROR_CHARS_MAX).toBe(ACKNOWLEDGEMENT_ERROR_CHARS_MAX);
});
