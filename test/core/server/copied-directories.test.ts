import { expect, test } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import type { Platform } from '../../../src/core/platform/ports.ts';
import { locate } from '../../../src/core/server/membership/relocation.ts';
import { makeDirectory } from '../../../src/core/storage/log/files/file-helpers.ts';

const PRODUCTION = [1, 2, 3, 4];
/** The copy of node N runs on machine `DRILL + N`. */
const DRILL = 4;
const DRILL_VOTERS = [1, 2, 3].map((id) => `${id}@n${DRILL + id}:7001`);
const AT_PRODUCTION = /^ws:\/\/n[1-4]:/;

/** Three voters and an observer with a topic, and four idle machines. Snapshots hold the production addresses too. */
async function production() {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, 2 * DRILL, { limits: { raftSnapshotEntries: 10 } });
  const untilReady = async (ids: readonly number[]): Promise<void> => {
    const isReady = (id: number): boolean => {
      const { node } = cluster.member(id);
      return node !== undefined && node.waitingFor === undefined;
    };
    expect(await world.runUntil(() => ids.every(isReady), 30_000)).toBe(true);
  };
  for (const id of PRODUCTION) cluster.start(cluster.member(id));
  await untilReady(PRODUCTION);
  const admin = new ClientMachine(world, 'client', cluster.bootstrap.slice(0, DRILL)).client().admin();
  await world.settle(admin.createTopic({ name: 'orders', partitions: 4, replicationFactor: 4 }));
  for (let n = 0; n < 5; n++) await world.settle(admin.createTopic({ name: `other-${n}`, partitions: 1 }));
  await world.run(world.nowMs + 500);

  /** The addresses that copies and their clients have dialled. */
  const dialled = new Set<string>();
  const watch = ({ network }: Platform): void => {
    const { connect } = network;
    network.connect = (url, ...rest) => {
      dialled.add(url);
      return connect(url, ...rest);
    };
  };
  cluster.onOpened.push(({ id }, node) => {
    if (id > DRILL) watch(node.platform);
  });
  const copy = async (id: number): Promise<void> => {
    const [from, to] = [cluster.member(id), cluster.member(DRILL + id)];
    to.config = { nodeId: id, voters: DRILL_VOTERS };
    const { disk } = to.machine.platform;
    const files = [...from.machine.disk.files().keys()].map(
      (path) => [path, from.machine.disk.peek(path)?.slice()] as const,
    );
    for (const [path, bytes = new Uint8Array(0)] of files) {
      await world.settle(makeDirectory(disk, path.slice(0, path.lastIndexOf('/'))));
      const file = await world.settle(disk.open(path, { create: true }));
      await world.settle(file.write(0, [bytes]));
      await world.settle(file.close());
    }
  };
  const restart = (id: number): void => {
    cluster.kill(cluster.member(id), 'process');
    cluster.start(cluster.member(id));
  };
  const drill = new ClientMachine(world, 'drill', [`ws://n${DRILL + 1}:7001`]);
  watch(drill.machine.platform);
  /** Asks the copy of node 1 to proxy a connection to each of the other nodes. */
  const askForProxies = async (): Promise<void> => {
    const limits = { messageBytesMax: 1024, connectTimeoutMs: 1000 };
    for (const id of [2, 3, 4])
      drill.machine.platform.network.connect(`ws://n${DRILL + 1}:7001/?node=${id}`, limits, {
        onMessage: () => {},
        onClose: () => {},
      });
    await world.run(world.nowMs + 100);
  };
  const productionDials = (): string[] => [...dialled].filter((url) => AT_PRODUCTION.test(url));
  return { world, cluster, admin, untilReady, copy, restart, drill, askForProxies, dialled, productionDials };
}

test('the copy of one node stays away from production, and so do its clients', async () => {
  const { world, cluster, admin, copy, restart, drill, askForProxies, dialled, productionDials } =
    await production();
  await copy(1);
  cluster.start(cluster.member(DRILL + 1));
  await world.run(world.nowMs + 2000);
  // Restart the copy while the original node is down: it must still remember that it was relocated.
  restart(DRILL + 1);
  cluster.kill(cluster.member(1), 'process');
  await world.run(world.nowMs + 5000);
  cluster.start(cluster.member(1));
  const deleted = drill.client().admin({ timeoutMs: 2000 }).deleteTopics(['orders']);
  await expect(world.settle(deleted)).rejects.toThrow();
  await askForProxies();
  expect(dialled).toContain(`ws://n${DRILL + 2}:7001`);
  expect(productionDials()).toEqual([]);
  expect((await world.settle(admin.listTopics())).map(({ name }) => name)).toContain('orders');
});

test('copies of a majority form a cluster of their own, also after a restart', async () => {
  const { world, cluster, admin, untilReady, copy, restart, drill, askForProxies, productionDials } =
    await production();
  const copies = [DRILL + 1, DRILL + 2];
  for (const id of [1, 2]) await copy(id);
  for (const id of copies) cluster.start(cluster.member(id));
  await untilReady(copies);
  const client = drill.client();
  for (let partition = 0; partition < 4; partition++)
    await world.settle(client.producer().send({ topic: 'orders', partition, value: 'drill' }));
  await world.run(world.nowMs + 1000);
  // The voter set shares addresses with the configuration by now, and still has production's node 3.
  for (const id of copies) restart(id);
  await untilReady(copies);
  await world.run(world.nowMs + 3000);
  const { brokers } = await world.settle(client.admin().describeCluster());
  expect(brokers.map(({ host }) => host).sort()).toEqual(copies.map((id) => `n${id}`));
  await world.settle(client.admin().deleteTopics(['orders']));
  await askForProxies();
  expect(productionDials()).toEqual([]);
  expect((await world.settle(admin.listTopics())).map(({ name }) => name)).toContain('orders');
});

test.each([9, 2])(
  'voters that move together keep an observer that stays (feature level %i)',
  async (catalogueVersion) => {
    const world = new SimWorld({ seed: 1 });
    const cluster = new SimCluster(world, 4, { catalogueVersion });
    cluster.startAll();
    expect(await world.runUntil(() => cluster.isReady, 30_000)).toBe(true);
    const admin = new ClientMachine(world, 'client', ['ws://n4:7001']).client().admin();
    await world.settle(admin.createTopic({ name: 'orders', partitions: 4, replicationFactor: 4 }));
    const voters = [1, 2, 3].map((id) => `${id}@n${id}:7999`);
    for (const member of cluster.nodes) {
      cluster.kill(member, 'process');
      member.config = { voters, port: member.id === 4 ? 7001 : 7999 };
    }
    cluster.startAll();
    expect(await world.runUntil(() => cluster.isReady, 30_000)).toBe(true);
    const isWhole = () =>
      cluster.controller?.node?.store.image
        .topicByName('orders')
        ?.partitions.every(({ isr }) => isr.length === 4) === true;
    expect(await world.runUntil(isWhole, 10_000)).toBe(true);
    // A node that dies at the new location is still listed.
    cluster.kill(cluster.member(3), 'process');
    await world.run(world.nowMs + 5000);
    expect((await world.settle(admin.describeCluster())).brokers).toHaveLength(4);
  },
);

const at = (host: string) => ({ host, port: 7001 });
const logAt = (...hosts: string[]) => ({
  voters: hosts.map((host, id) => ({ id, directoryId: '', endpoint: at(host) })),
  lastIndex: 5,
});

test('only changed voters that share no stored address are a relocation', () => {
  const before = { configured: ['a:7001', 'b:7001'] };
  expect(locate(before, [at('b'), at('a')], logAt('a.example', 'b.example'))).toBe(before);
  expect(locate(before, [at('a'), at('c')], logAt('a', 'b')).relocation).toBeUndefined();
  const relocation = { index: 5, formerVoters: ['a:7001', 'b:7001'] };
  expect(locate(before, [at('c'), at('d')], logAt('a', 'b')).relocation).toEqual(relocation);
  // A directory of an older release remembers no configuration.
  expect(locate(undefined, [at('c'), at('d')], logAt('a', 'b')).relocation).toEqual(relocation);
  expect(locate({ configured: ['c:7001'], relocation }, [at('c'), at('e')], logAt('c', 'b')).relocation).toBe(
    relocation,
  );
});
