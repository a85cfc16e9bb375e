import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { string } from '../../../src/client/index.ts';
import '../../../src/queues/client/engine.ts';
import { readUtf8 } from '../../../src/core/protocol/bytes/utf8.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import { JOB_ID_HEADER } from '../../../src/queues/protocol/delay-headers.ts';
import { loadCron } from '../../../src/queues/scheduler/cron.ts';

export const DELAYED = 'jobs.delayed';

interface Options {
  readonly nodes?: number;
  readonly seed?: number;
  readonly config?: Partial<NodeConfigInput>;
  /** Configs of the delay topic. */
  readonly configs?: Record<string, string | number>;
}

/** Starts a simulated cluster with the queue `jobs`. Its delay topic may also deliver to `other`. */
async function start({ nodes = 1, seed = 1, config = {}, configs = {} }: Options = {}) {
  await loadCron();
  const world = new SimWorld({ seed });
  const cluster = new SimCluster(world, nodes, config);
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const client = machine.client();
  const admin = client.admin();
  const layout = { partitions: 1, replicationFactor: nodes };
  await world.settle(admin.createTopic({ name: 'jobs', ...layout, configs: { 'queue.group': 'jobs' } }));
  await world.settle(
    admin.createTopic({
      name: DELAYED,
      ...layout,
      configs: { 'delay.targets': 'jobs,jobs.high,other', ...configs },
    }),
  );
  const topic = () => cluster.controller?.node?.store.image.topicByName(DELAYED);
  const leader = () => cluster.member(topic()?.partitions[0]?.leader ?? -1);
  const sleep = (ms: number) => machine.sleep(ms);
  /** Returns the committed records of a topic. */
  const read = async (name = 'jobs') => {
    const consumer = client.consumer({
      key: string,
      value: string,
      autoOffsetReset: 'earliest',
      isolationLevel: 'read_committed',
    });
    await consumer.assign([{ topic: name, partition: 0 }]);
    const records = [];
    for (let polled = await consumer.poll(200); polled.length > 0; polled = await consumer.poll(100))
      records.push(...polled);
    await consumer.close();
    return records.map(({ key, value, timestamp, headers }) => {
      const texts = Object.fromEntries(headers.map((each) => [each.key, each.value && readUtf8(each.value)]));
      return { id: texts[JOB_ID_HEADER], key, value, timestamp, headers: texts };
    });
  };
  return {
    world,
    cluster,
    client,
    admin,
    queue: client.queue('jobs', { value: string, replicationFactor: nodes }),
    leader,
    sleep,
    read,
    values: async (name?: string) => (await read(name)).map(({ value }) => value),
    now: () => leader().machine.platform.clock.wallMs(),
    log: () => leader().node?.logs.get(topic()?.id ?? '', 0),
    stats: () => (leader().node as OdradekNode).scheduler.stats(topic()?.id ?? ''),
    /** Moves the wall clocks of all machines, and waits until the schedulers have accepted the change. */
    async jump(ms: number) {
      for (const each of world.nodes) each.wallOffsetMs += ms;
      await sleep(
        Math.abs(ms) < 5_000 ? 500 : Math.min(Math.max(Math.abs(ms) / 1000, 10_000), 600_000) + 700,
      );
    },
    async restart() {
      const member = leader();
      cluster.kill(member, 'power');
      cluster.start(member);
      do await sleep(500);
      while (!cluster.isReady);
    },
  };
}

/** Returns a test function that runs `body` in virtual time. */
export const simulated =
  (body: (scene: Awaited<ReturnType<typeof start>>) => Promise<void>, options?: Options) => async () => {
    const scene = await start(options);
    await scene.world.settle(body(scene), 1_800_000);
  };

export async function all<T>(items: AsyncIterable<T>): Promise<T[]> {
  const found: T[] = [];
  for await (const item of items) found.push(item);
  return found;
}
