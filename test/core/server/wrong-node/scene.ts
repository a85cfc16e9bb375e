import { expect } from 'vitest';
import { type ClusterNode, SimCluster } from '../../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../../chaos/workloads/client-machine.ts';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';

export const DAY_MS = 86_400_000;

/** A simulated cluster with the topic `t`, which has one partition. */
export async function startScene({
  seed = 1,
  nodes = 3,
  replicas = [1, 2, 3],
  configs = {} as Record<string, string>,
  config = {} as Partial<NodeConfigInput>,
  beforeStart = (_: SimCluster): unknown => undefined,
} = {}) {
  const world = new SimWorld({ seed });
  const cluster = new SimCluster(world, nodes, config);
  beforeStart(cluster);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const admin = client.admin();
  await world.settle(
    admin.createTopic({ name: 't', partitions: 1, replicationFactor: replicas.length, configs }),
  );
  await world.settle(admin.alterPartitionReassignments([{ topic: 't', partition: 0, replicas }]));
  await world.run(world.nowMs + 2_000);
  await world.settle(admin.electLeaders());
  const producer = client.producer();
  let written = 0;
  const run = (ms: number) => world.run(world.nowMs + ms);
  const logOf = ({ node }: ClusterNode) =>
    node?.logs.get(node.store.image.topicByName('t')?.id ?? '', 0) ?? undefined;
  return {
    world,
    cluster,
    client,
    admin,
    run,
    logOf,
    async write(count: number, value = '') {
      for (let i = 0; i < count; i++)
        await world.settle(producer.send({ topic: 't', value: `${written++}${value}` }));
    },
    /** Stops the nodes gracefully, one after another. */
    async stop(...ids: number[]) {
      for (const member of ids.map((id) => cluster.member(id))) {
        cluster.stop(member);
        await world.runUntil(() => !member.machine.running, world.nowMs + 60_000);
      }
    },
    /** Starts the nodes one after another, with time for each to settle. */
    async start(...ids: number[]) {
      for (const id of ids) {
        cluster.start(cluster.member(id));
        await run(8_000);
      }
    },
    partition: () =>
      cluster.controller?.node?.store.image.topicByName('t')?.partitions[0] ?? expect.fail('no controller'),
    /** The offsets that each replica holds, as `start-end`. */
    ranges: () =>
      replicas
        .map((id) => logOf(cluster.member(id)))
        .map((log) => `${log?.logStartOffset}-${log?.logEndOffset}`),
    /** Copies the files below a directory of a node's disk. */
    snapshot(id: number, directory = 'data/') {
      const { disk } = cluster.member(id).machine;
      const paths = [...disk.files().keys()].filter((path) => path.includes(directory));
      return new Map(paths.map((path) => [path, Uint8Array.from(disk.peek(path) ?? [])]));
    },
    /** Replaces a directory of a stopped node. */
    async restore(member: ClusterNode, directory: string, files = new Map<string, Uint8Array>()) {
      const { disk } = member.machine.running ? member.machine.platform : member.machine.restart();
      const replace = async () => {
        if (await disk.exists(directory)) await disk.remove(directory);
        for (const [path, bytes] of files) {
          const names = path.split('/');
          for (let count = 1; count < names.length; count++) {
            const parent = names.slice(0, count).join('/');
            if (parent !== '' && !(await disk.exists(parent))) await disk.mkdir(parent);
          }
          const file = await disk.open(path, { create: true });
          await file.write(0, [bytes]);
          await file.close();
        }
      };
      await world.settle(replace());
      cluster.kill(member, 'process');
    },
  };
}
