import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';

const KIB = 'x'.repeat(1000);

async function cluster() {
  const world = new SimWorld({ seed: 1 });
  const nodes = new SimCluster(world, 1);
  nodes.startAll();
  await world.runUntil(() => nodes.isReady, 10_000);
  const clientOn = (machine: string) => new ClientMachine(world, machine, nodes.bootstrap).client();
  const admin = clientOn('admin').admin();
  await world.settle(admin.createTopic({ name: 't', partitions: 1, replicationFactor: 1 }));
  return { world, nodes, clientOn, admin };
}

test('a client over its quota is throttled and gets the throttle time; other clients are unaffected', async () => {
  const { world, clientOn, admin } = await cluster();
  await world.settle(admin.alterQuotas({ clientId: 'greedy' }, { producer_byte_rate: 10_000 }));
  const timeOf = async (machine: string) => {
    const client = clientOn(machine);
    const producer = client.producer({ lingerMs: 0 });
    const startMs = world.nowMs;
    for (let i = 0; i < 50; i++) await world.settle(producer.send({ topic: 't', value: KIB }));
    return { tookMs: world.nowMs - startMs, throttledMs: client.metrics().throttleTimeMs };
  };
  const greedy = await timeOf('greedy');
  // 50 kB at 10 kB/s takes 4 s, because the first 10 kB are allowed as a burst.
  expect(greedy.tookMs).toBeGreaterThan(3900);
  expect(greedy.tookMs).toBeLessThan(5000);
  expect(greedy.throttledMs).toBeGreaterThan(3900);
  const modest = await timeOf('modest');
  expect(modest.throttledMs).toBe(0);
  expect(modest.tookMs).toBeLessThan(1000);
});

test('a throttled consumer stays in its group, and speeds up when the quota is removed', async () => {
  const { world, clientOn, admin } = await cluster();
  await world.settle(admin.alterQuotas({ clientId: null }, { consumer_byte_rate: 20_000 }));
  const producer = clientOn('producer').producer();
  const send = () =>
    world.settle(producer.sendMany(Array.from({ length: 100 }, () => ({ topic: 't', value: KIB }))));
  await send();
  const consumer = clientOn('reader').consumer({
    group: 'g',
    autoOffsetReset: 'earliest',
    maxPartitionFetchBytes: 5000,
  });
  consumer.subscribe('t');
  const readAll = async () => {
    const startMs = world.nowMs;
    for (let read = 0; read < 100;) read += (await world.settle(consumer.poll(1000))).length;
    return world.nowMs - startMs;
  };
  expect(await readAll()).toBeGreaterThan(2000);
  expect(consumer.metrics().rebalances).toBe(1);
  await world.settle(admin.alterQuotas({ clientId: null }, { consumer_byte_rate: null }));
  expect(await world.settle(admin.describeQuotas())).toEqual([]);
  await world.run(world.nowMs + 12_000);
  await send();
  expect(await readAll()).toBeLessThan(1000);
});

test('quotas survive a restart, and invalid ones are rejected', async () => {
  const { world, nodes, admin } = await cluster();
  const both = { user: 'alice', clientId: null };
  await world.settle(admin.alterQuotas(both, { request_percentage: 12.5, consumer_byte_rate: 1 }));
  const member = nodes.member(1);
  nodes.kill(member, 'process');
  nodes.start(member);
  await world.runUntil(() => nodes.isReady, 10_000);
  const described = await world.settle(admin.describeQuotas());
  expect(described).toEqual([{ ...both, quotas: { request_percentage: 12.5, consumer_byte_rate: 1 } }]);
  const rejected = (of: object, quotas: object) =>
    expect(world.settle(admin.alterQuotas(of, quotas))).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
  await rejected({}, { producer_byte_rate: 1 });
  await rejected({ user: '' }, { producer_byte_rate: 1 });
  await rejected({ user: 'alice' }, { producer_byte_rate: 0 });
  await rejected({ user: 'alice' }, { bytes: 5 });
});

test('a client over its mutation quota is rejected until its debt is repaid', async () => {
  const { world, clientOn, admin } = await cluster();
  const busy = clientOn('busy').admin();
  await world.settle(admin.alterQuotas({ clientId: 'busy' }, { controller_mutation_rate: 2 }));
  const timeOf = async (change: Promise<unknown>) => {
    const startMs = world.nowMs;
    await world.settle(change, 20_000);
    return world.nowMs - startMs;
  };
  const create = (by: typeof admin, name: string, partitions: number) =>
    timeOf(by.createTopic({ name, partitions, replicationFactor: 1 }));
  // The first request may exceed the quota. Later ones are rejected, and the client retries them.
  expect(await create(busy, 'a', 10)).toBeLessThan(1000);
  expect(await timeOf(busy.deleteTopics(['a']))).toBeGreaterThan(3000);
  expect(await timeOf(busy.createPartitions('t', 2))).toBeGreaterThan(3000);
  expect(await create(admin, 'b', 10)).toBeLessThan(1000);
  const lines = world.log.filter(({ message }) => message === 'Throttling a client that exceeds its quota');
  expect(lines.map(({ fields }) => fields)).toMatchObject([
    { clientId: 'busy', controller_mutation_rate: 2 },
  ]);
});

test('an IP address supports only a connection quota', async () => {
  const { world, clientOn, admin } = await cluster();
  const rejected = (of: object, quotas: object) =>
    expect(world.settle(admin.alterQuotas(of, quotas))).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
  await rejected({ ip: '10.0.0.1' }, { producer_byte_rate: 1 });
  await rejected({ ip: '10.0.0.1', user: 'alice' }, { connection_creation_rate: 1 });
  await rejected({ ip: 'somewhere' }, { connection_creation_rate: 1 });
  await rejected({ user: 'alice' }, { connection_creation_rate: 1 });
  await world.settle(admin.alterQuotas({ ip: null }, { connection_creation_rate: 1 }));
  await world.settle(admin.alterQuotas({ ip: '10.0.0.1' }, { connection_creation_rate: 50 }));
  expect(await world.settle(admin.describeQuotas())).toEqual([
    { ip: '10.0.0.1', quotas: { connection_creation_rate: 50 } },
    { ip: null, quotas: { connection_creation_rate: 1 } },
  ]);
  const connect = () => world.settle(clientOn('hasty').admin().listTopics());
  for (let i = 0; i < 3; i++) await connect();
  const rejections = world.log.filter(
    ({ message }) => message === 'A connection was refused: too many connections',
  );
  expect(rejections[0]?.fields).toMatchObject({ connectionRatePerAddressMax: 1 });
});
