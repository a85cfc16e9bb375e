/** A simulated cluster with an erasure deadline and one topic. */

import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { fileSearch } from '../../../chaos/workloads/core/erasure.ts';
import '../../../src/client/admin/operations.ts';

export const DEADLINE_MS = 4000;
export const AT = { topic: 't', partition: 0 };

export async function started(configs: Record<string, string | number | boolean>, node = {}, nodes = 3) {
  const world = new SimWorld({ seed: 1, logLinesMax: 10_000 });
  const cluster = new SimCluster(world, nodes, { erasureDeadlineMs: DEADLINE_MS, ...node });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const [admin, producer] = [client.admin(), client.producer()];
  await world.settle(admin.createTopic({ name: 't', partitions: 1, replicationFactor: nodes, configs }));
  return {
    world,
    cluster,
    client,
    admin,
    pass: (ms: number) => world.run(world.nowMs + ms),
    /** Sends the records in one batch. */
    send: (records: Record<string, string | null>, more = {}, sender = producer) =>
      world.settle(
        Promise.all(
          Object.entries(records).map(([key, value]) => sender.send({ topic: 't', key, value, ...more })),
        ),
      ),
    deleteBefore: (offset: number) => world.settle(admin.deleteRecords([{ ...AT, offset }])),
    filesWith: (text: string) => fileSearch(cluster)(text),
    overdue: () => cluster.nodes[0]?.node?.erasure?.overdue(),
    /** Reads the committed values up to the end of the log. */
    async values() {
      const consumer = client.consumer({ isolationLevel: 'read_committed', autoOffsetReset: 'earliest' });
      const read = async () => {
        const [end] = await admin.listOffsets([AT], 'latest');
        await consumer.assign([AT]);
        const values: unknown[] = [];
        do
          for (const { value } of await consumer.poll(100))
            values.push(value && Buffer.from(value).toString());
        while (((await consumer.position(AT)) ?? 0) < (end?.offset ?? 0));
        await consumer.close();
        return values;
      };
      return world.settle(read());
    },
    async restart(how: 'stop' | 'power') {
      for (const member of cluster.nodes) {
        if (how === 'stop') cluster.stop(member);
        else cluster.kill(member, how);
        await world.runUntil(() => member.node === undefined, 40_000);
        cluster.start(member);
        await world.runUntil(() => cluster.isReady, 20_000);
      }
    },
  };
}
