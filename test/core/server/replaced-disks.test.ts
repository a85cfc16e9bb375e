import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { sampleCluster } from '../../../src/core/cluster/controller/controller-events.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';

async function started(nodes: number, overrides: Partial<NodeConfigInput> = {}) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, nodes, overrides);
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 10_000)).toBe(true);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const probe = (id: number) => world.network.http(`n${id}`, 7001, { url: '/insyncz' });
  const replaceDisk = async (id: number): Promise<void> => {
    cluster.wipe(cluster.member(id));
    cluster.start(cluster.member(id));
    expect(await world.runUntil(() => cluster.isReady, 20_000)).toBe(true);
  };
  const untilInSync = async (id: number): Promise<void> => {
    const deadlineMs = world.nowMs + 30_000;
    while ((await probe(id)).status !== 200 && world.nowMs < deadlineMs) await world.run(world.nowMs + 20);
    expect(await probe(id)).toMatchObject({ status: 200 });
  };
  return { world, cluster, client, admin: client.admin(), probe, replaceDisk, untilInSync };
}

test('the quorum survives when each disk is replaced as soon as the previous node is in sync', async () => {
  const { world, admin, replaceDisk, untilInSync } = await started(3);
  await world.settle(admin.createTopic({ name: 'kept', partitions: 3, replicationFactor: 3 }));
  for (const id of [3, 2, 1]) {
    await replaceDisk(id);
    await untilInSync(id);
  }
  await world.settle(admin.createTopic({ name: 'new', partitions: 1, replicationFactor: 3 }));
  expect((await world.settle(admin.listTopics())).map(({ name }) => name)).toContain('kept');
});

test('a vote that is not committed yet does not count', async () => {
  const { world, cluster, probe, replaceDisk, untilInSync } = await started(3);
  const id = cluster.controller?.id === 3 ? 2 : 3;
  await replaceDisk(id);
  const { node } = cluster.member(id);
  expect(await world.runUntil(() => node?.raft.isVoter === true, 20_000)).toBe(true);
  expect(await probe(id)).toMatchObject({ status: 503, body: expect.stringContaining('its vote') });
  await untilInSync(id);
});

test('observers and removed voters wait for no vote', async () => {
  const { world, admin, probe, replaceDisk } = await started(4, { replaceWipedVoters: false });
  await replaceDisk(4);
  expect(await probe(4)).toMatchObject({ status: 200 });
  await world.settle(admin.removeVoter({ id: 3 }));
  await world.run(world.nowMs + 2000);
  expect(await probe(3)).toMatchObject({ status: 200 });
});

test('with replaceWipedVoters: false, a node is out of sync until the operator has run both commands', async () => {
  const { world, cluster, admin, probe, replaceDisk, untilInSync } = await started(3, {
    replaceWipedVoters: false,
  });
  await replaceDisk(2);
  await world.run(world.nowMs + 15_000);
  expect(await probe(2)).toMatchObject({ status: 503, body: expect.stringContaining('add-voter --id 2') });
  await world.settle(admin.removeVoter({ id: 2 }));
  cluster.kill(cluster.member(2), 'process');
  cluster.start(cluster.member(2));
  await world.run(world.nowMs + 15_000);
  expect(await probe(2)).toMatchObject({ status: 503, body: expect.stringContaining('its vote') });
  await world.settle(admin.addVoter({ id: 2 }));
  await untilInSync(2);
});

test('a node whose disk held the only replica gets in sync, and the partition is reported until its loss is accepted', async () => {
  const { world, cluster, client, admin, replaceDisk, untilInSync } = await started(4);
  await world.settle(admin.createTopic({ name: 'single', partitions: 4, replicationFactor: 1 }));
  const image = () => cluster.controller?.node?.store.image ?? expect.unreachable();
  const partition =
    image()
      .topicByName('single')
      ?.partitions.findIndex(({ leader }) => leader === 4) ?? -1;
  const lostCount = (): number | undefined => {
    const values = new Map<string, number>();
    sampleCluster(image(), 0, ({ name }, value) => void values.set(name, value));
    return values.get('odradek_controller_partitions_lost');
  };
  cluster.kill(cluster.member(4), 'process');
  await world.run(world.nowMs + 5000);
  expect(lostCount()).toBe(0);

  await replaceDisk(4);
  await untilInSync(4);
  expect(lostCount()).toBe(1);
  expect(JSON.stringify(world.log)).toContain(`elect-leaders single --partition ${partition} --unclean`);

  await world.settle(admin.electLeaders([{ topic: 'single', partition }], { unclean: true }));
  const sent = await world.settle(client.producer().send({ topic: 'single', partition, value: 'again' }));
  expect(sent.offset).toBe(0);
  expect(lostCount()).toBe(0);
});
