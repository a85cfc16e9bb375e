/** Schema validation in a simulated cluster, whose registry is slow, fails, or hangs. */

import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { RpcClient } from '../../../src/core/transport/rpc/rpc-client.ts';
import { idIn, tagOf } from '../../../src/schemas/serdes/wire-format.ts';
import { errorName, produceOf } from '../../core/server/support/kafka-listener.ts';

const configs = { 'confluent.value.schema.validation': 'true' };
const tagged = (id: number): Uint8Array => tagOf(id, new Uint8Array(0));

/** One node with the topics `checked` and `free`. Its registry knows the ids up to `known`, and learns those up to `registered`. */
async function started(seed = 1) {
  const world = new SimWorld({ seed });
  const cluster = new SimCluster(world, 1);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  await world.settle(
    machine
      .client()
      .admin()
      .createTopics([
        { name: 'checked', partitions: 1, replicationFactor: 1, configs },
        { name: 'free', partitions: 1, replicationFactor: 1 },
      ]),
  );
  const registry = { known: 1, registered: 1, refreshes: 0, catchUp: (): Promise<void> => machine.sleep(50) };
  const { node } = cluster.member(1);
  if (!node) throw new Error('the node does not run');
  node.schemaValidator.directory = {
    inMemory: (check) => check((_, id) => Number(id) <= registry.known),
    async refresh() {
      const { registered } = registry;
      registry.refreshes++;
      await registry.catchUp();
      registry.known = Math.max(registry.known, registered);
    },
  };
  const connect = () => {
    const { network: dialer, clock, timers } = machine.machine.platform;
    const rpc = new RpcClient({ dialer, clock, timers, url: 'ws://n1:7001', clientId: 'test' });
    return async (topic: string, id: number): Promise<number | string | undefined> => {
      const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
      builder.tryAppend({ timestamp: 1000, key: null, value: tagged(id) });
      const [response] =
        (await rpc.call(Produce, produceOf(topic, [builder.build()]))).responses[0]?.partitionResponses ?? [];
      return response?.errorCode === 0 ? response.baseOffset : errorName(response?.errorCode);
    };
  };
  return { world, machine, registry, connect };
}

test('a batch with a known id does not overtake one that waits for the registry', async () => {
  const { world, registry, connect } = await started();
  const send = connect();
  registry.registered = 2;
  const sent = [2, 1, 3, 1].map((id) => send('checked', id));
  expect(await world.settle(Promise.all(sent))).toEqual([0, 1, 'INVALID_RECORD', 2]);
});

test('a refresh that began before the registration does not cause a rejection', async () => {
  const { world, registry, connect } = await started();
  const early = connect()('checked', 99);
  await world.runUntil(() => registry.refreshes === 1, 1000);
  registry.registered = 2;
  const late = [connect(), connect(), connect()].map((send) => send('checked', 2));
  expect((await world.settle(Promise.all([early, ...late]))).sort()).toEqual([0, 1, 2, 'INVALID_RECORD']);
  expect(registry.refreshes).toBe(2);
});

test('while the registry hangs, only new ids and the batches after them fail, retriably', async () => {
  const { world, registry, connect } = await started();
  const [send, other] = [connect(), connect()];
  registry.catchUp = () => new Promise(() => {});
  const held = Promise.all([send('checked', 2), send('checked', 1)]);
  const startMs = world.nowMs;
  expect(await world.settle(Promise.all([send('free', 2), other('checked', 1)]))).toEqual([0, 0]);
  expect(world.nowMs - startMs).toBeLessThan(1000);
  expect(await world.settle(held)).toEqual(['NOT_ENOUGH_REPLICAS', 'NOT_ENOUGH_REPLICAS']);
  expect(JSON.stringify(world.log)).toContain('the schema registry is unavailable');
});

test.each([1, 2, 3, 4])(
  'an idempotent producer writes in order and exactly once while refreshes fail: seed %i',
  async (seed) => {
    const { world, machine, registry } = await started(seed);
    const { random } = machine.machine.platform;
    registry.catchUp = async () => {
      await machine.sleep(40 * random.float());
      if (random.float() < 0.4) throw new Error('no leader');
    };
    const transactional =
      seed % 2 === 0 ? machine.client().producer({ lingerMs: 0, transactionalId: 't' }) : undefined;
    const producer = transactional ?? machine.client().producer({ lingerMs: 0 });
    const ids: number[] = [];
    const produce = async (): Promise<void> => {
      await transactional?.begin();
      const sent: Promise<unknown>[] = [];
      while (ids.length < 200) {
        ids.push(random.float() < 0.2 ? ++registry.registered : 1);
        sent.push(producer.send({ topic: 'checked', key: `${ids.length}`, value: tagged(ids.at(-1) ?? 0) }));
        await machine.sleep(5);
      }
      await Promise.all(sent);
      await transactional?.commit();
    };
    await world.settle(produce());
    const consumer = machine.client().consumer({ from: 'earliest' });
    await world.settle(consumer.assign([{ topic: 'checked', partition: 0 }]));
    const read: string[] = [];
    while (read.length < ids.length)
      for (const { key, value } of await world.settle(consumer.poll(1000)))
        read.push(`${Buffer.from(key ?? [])} ${value && idIn(value)}`);
    expect(read).toEqual(ids.map((id, at) => `${at + 1} ${id}`));
    expect(JSON.stringify(world.log)).toContain('no leader');
  },
);

test('validation cannot be turned on while a node would ignore it', async () => {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 3);
  cluster.member(3).config = { catalogueVersion: 10 };
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const admin = new ClientMachine(world, 'client', cluster.bootstrap).client().admin();
  await expect(world.settle(admin.createTopic({ name: 't', configs }))).rejects.toThrow('feature level 11');
  await world.settle(
    admin.createTopic({ name: 't', configs: { 'confluent.key.schema.validation': 'false' } }),
  );
  await expect(world.settle(admin.alterConfigs('t', configs))).rejects.toThrow('feature level 11');
});
