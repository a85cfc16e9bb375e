/** A change after which `min.insync.replicas` requires all replicas warns its caller and the node's log. */

import { expect, test } from 'vitest';
import { simulated } from '../client/support/simulated.ts';

const MIN_ISR = 'min.insync.replicas';
const WARNING = /stop if one node fails/;

async function start(minInsyncReplicas?: number) {
  const sim = await simulated(3, 1, { topicDefaults: { replicationFactor: 3, minInsyncReplicas } });
  const { client, warnings } = sim.program('app');
  const logged: object[] = [];
  sim.world.onLogLine.push(({ level, message, fields }) => {
    if (level === 'warn' && WARNING.test(message)) logged.push(fields);
  });
  /** Returns the fields of the warnings that a call causes. */
  const warned = async (call: Promise<unknown>) => {
    await sim.run(call);
    const own = warnings.splice(0).filter(({ message }) => WARNING.test(message));
    return { client: own.map(({ fields }) => fields), node: logged.splice(0) };
  };
  return { admin: client.admin(), warned };
}

const NONE = { client: [], node: [] };
const both = (topic: string, replicationFactor: number) => ({
  client: [{ topic, replicationFactor }],
  node: [{ topic, replicationFactor }],
});

test('creating a topic warns if the default or its own config requires all of several replicas', async () => {
  const { admin, warned } = await start(2);
  const pair = { name: 'pair', replicationFactor: 2 };
  expect(await warned(admin.createTopic(pair))).toMatchObject(both('pair', 2));
  expect(await warned(admin.createTopic({ ...pair, ifNotExists: true }))).toEqual(NONE);
  expect(await warned(admin.createTopic({ name: 'all', configs: { [MIN_ISR]: 3 } }))).toMatchObject(
    both('all', 3),
  );
  const others = [{ name: 'usual' }, { name: 'one', replicationFactor: 1 }];
  expect(await warned(admin.createTopics(others))).toEqual(NONE);
  expect(await warned(admin.createTopic({ ...pair, name: 'low', configs: { [MIN_ISR]: 1 } }))).toEqual(NONE);
  expect(await warned(admin.alterConfigs('low', { [MIN_ISR]: null }))).toMatchObject(both('low', 2));
});

test("changing a topic's config or the cluster-wide default warns, and other changes do not", async () => {
  const { admin, warned } = await start();
  expect(await warned(admin.createTopics([{ name: 'pair', replicationFactor: 2 }, { name: 't' }]))).toEqual(
    NONE,
  );
  expect(await warned(admin.alterConfigs('t', { [MIN_ISR]: 3 }))).toMatchObject(both('t', 3));
  expect(await warned(admin.alterConfigs('t', { 'retention.ms': 1_000_000 }))).toEqual(NONE);
  expect(await warned(admin.alterConfigs({ topic: 't' }, { [MIN_ISR]: 2 }))).toEqual(NONE);
  expect(await warned(admin.alterConfigs({ broker: 'all' }, { [MIN_ISR]: 2 }))).toMatchObject({
    client: [{ topic: 'pair' }],
    node: [{ count: 1, topics: ['pair'] }],
  });
});

test('lowering the replication factor to the minimum warns in the log, once for all partitions', async () => {
  const { admin, warned } = await start();
  await warned(admin.createTopic({ name: 't', partitions: 2 }));
  await import('../../../src/client/admin/operations.ts');
  const moves = [0, 1].map((partition) => ({ topic: 't', partition, replicas: [1, 2] }));
  expect((await warned(admin.alterPartitionReassignments(moves))).node).toMatchObject(both('t', 2).node);
});
