import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

async function cluster() {
  const world = new SimWorld({ seed: 1 });
  const nodes = new SimCluster(world, 1);
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const clientOn = (machine: string) => new ClientMachine(world, machine, nodes.bootstrap).client();
  const client = clientOn('admin');
  const admin = client.admin();
  const create = (name: string, configs = {}) =>
    world.settle(admin.createTopic({ name, partitions: 1, replicationFactor: 1, configs }));
  return { world, nodes, clientOn, client, admin, create };
}

test('a cluster-wide topic default applies immediately unless overridden, and survives a restart', async () => {
  const { world, nodes, client, admin, create } = await cluster();
  await create('plain');
  await create('own', { 'max.message.bytes': 100_000 });
  const set = (value: number | null) =>
    world.settle(admin.alterConfigs({ broker: 'all' }, { 'message.max.bytes': value }));
  const send = async (topic: string) =>
    world.settle(client.producer().send({ topic, value: 'x'.repeat(10_000) })).then(
      () => 'written',
      ({ cause }) => cause.code,
    );
  expect(await send('plain')).toBe('written');
  await set(5_000);
  expect([await send('plain'), await send('own')]).toEqual(['MESSAGE_TOO_LARGE', 'written']);

  const inForce = async (of: Parameters<typeof admin.describeConfigs>[0], name: string) =>
    (await world.settle(admin.describeConfigs(of))).find((config) => config.name === name);
  expect(await inForce({ topic: 'plain' }, 'max.message.bytes')).toMatchObject({
    value: '5000',
    source: 'dynamic-default',
  });
  expect(await inForce({ topic: 'own' }, 'max.message.bytes')).toMatchObject({ source: 'topic' });
  expect(await inForce({ broker: 1 }, 'message.max.bytes')).toMatchObject({
    value: '5000',
    source: 'dynamic-default',
    readOnly: false,
  });
  expect(await world.settle(admin.describeConfigs({ broker: 'all' }))).toMatchObject([
    { name: 'message.max.bytes', value: '5000' },
  ]);

  const member = nodes.member(1);
  nodes.kill(member, 'process');
  nodes.start(member);
  await world.runUntil(() => nodes.isReady, 10_000);
  expect(await send('plain')).toBe('MESSAGE_TOO_LARGE');
  await set(null);
  expect(await send('plain')).toBe('written');
});

test('retention follows its default while the node runs', async () => {
  const { world, nodes, client, admin, create } = await cluster();
  await create('t', { 'segment.bytes': 1024 });
  const producer = client.producer();
  for (let i = 0; i < 10; i++) await world.settle(producer.send({ topic: 't', value: 'x'.repeat(1000) }));
  const [log] = nodes.member(1).node?.logs.all() ?? [];
  expect(log?.logStartOffset).toBe(0);
  await world.settle(admin.alterConfigs({ broker: 'all' }, { 'log.retention.bytes': 3000 }));
  await world.run(world.nowMs + 120_000);
  expect(log?.logStartOffset).toBeGreaterThan(5);
});

test('a per-broker limit overrides the cluster-wide one, and invalid values are rejected', async () => {
  const { world, clientOn, admin } = await cluster();
  const limit = (broker: number | 'all', value: number | null) =>
    world.settle(admin.alterConfigs({ broker }, { 'max.connections.per.ip': value }));
  await limit('all', 1);
  const other = clientOn('other');
  await world.settle(other.admin().listTopics());
  const isServed = () =>
    world.settle(clientOn('other').admin({ timeoutMs: 500 }).listTopics()).then(
      () => true,
      () => false,
    );
  expect(await isServed()).toBe(false);
  await limit(1, 5);
  expect(await isServed()).toBe(true);
  expect(
    (await world.settle(admin.describeConfigs({ broker: 1 }))).filter(({ readOnly }) => !readOnly),
  ).toContainEqual(
    expect.objectContaining({ name: 'max.connections.per.ip', value: '5', source: 'dynamic-broker' }),
  );
  const rejected = (broker: number | 'all', name: string, value: string) =>
    expect(world.settle(admin.alterConfigs({ broker }, { [name]: value })), name).rejects.toMatchObject({
      code: 'INVALID_CONFIG',
    });
  await rejected(1, 'log.retention.ms', '1000');
  await rejected('all', 'cordoned.log.dirs', '*');
  await rejected('all', 'log.retention.ms', 'long');
  await rejected('all', 'max.connections', '0');
  await rejected(1, 'min.insync.replicas', '2');
  await rejected('all', 'log.retention.hours', '2');
});
