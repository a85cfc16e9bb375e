import { expect } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { MirrorMachine } from '../../chaos/workloads/mirrors/machine.ts';
import { string } from '../../src/client/index.ts';
// Modules load in real time, which a simulated world does not wait for.
import '../../src/queues/client/admin/queues.ts';
import '../../src/core/client/consumer/run/runner.ts';
import '../../src/queues/client/engine.ts';
import type { MetadataImage } from '../../src/core/cluster/metadata/image.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import type { MirrorOptions } from '../../src/mirrors/runner/mirror.ts';
import { type PromoteOptions, promote } from '../../src/mirrors/runner/promote.ts';
import { verify } from '../../src/mirrors/runner/verify.ts';

function startSide(world: SimWorld, name: string, nodes: number, config?: Partial<NodeConfigInput>) {
  const cluster = new SimCluster(
    world,
    nodes,
    { topicDefaults: { partitions: 1, replicationFactor: nodes, minInsyncReplicas: 1 }, ...config },
    name,
  );
  cluster.startAll();
  const machine = new ClientMachine(world, `${name}-client`, cluster.bootstrap);
  return {
    ...clientsOf(cluster, machine),
    /** Returns new clients that a planned switch does not redirect. */
    toolOf: () => clientsOf(cluster, machine, 'odradek-cli'),
  };
}

function clientsOf(cluster: SimCluster, machine: ClientMachine, clientId?: string) {
  const client = machine.client(undefined, clientId);
  const admin = client.admin();
  const producer = client.producer({ key: string, value: string });
  return {
    cluster,
    machine,
    client,
    admin,
    producer,
    image: () => cluster.controller?.node?.store.image as MetadataImage,
    /** Writes one batch to partition 0, in which each value is also the key. */
    write: (topic: string, ...values: string[]) =>
      producer.sendMany(values.map((value) => ({ topic, partition: 0, key: value, value }))),
    commit: (group: string, topic: string, offset: number) =>
      admin.alterOffsets(group, [{ topic, partition: 0, offset }]),
    offsetOf: async (group: string) => (await admin.fetchOffsets(group))[0]?.offset,
    /** Begins a transaction with one record in partition 0. */
    async begin(topic: string, value: string) {
      const own = client.producer({
        key: string,
        value: string,
        transactionalId: value,
        transactionTimeoutMs: 600_000,
      });
      await own.begin();
      await own.send({ topic, partition: 0, key: value, value });
      return own;
    },
    async read(
      topic: string,
      isolationLevel: 'read_committed' | 'read_uncommitted' = 'read_committed',
      partition = 0,
    ) {
      const reader = machine.client(undefined, clientId);
      const consumer = reader.consumer({
        key: string,
        value: string,
        autoOffsetReset: 'earliest',
        isolationLevel,
      });
      await consumer.assign([{ topic, partition }]);
      const records = [];
      for (let polled = await consumer.poll(500); polled.length > 0; polled = await consumer.poll(200))
        records.push(...polled);
      await reader.close();
      return records.map(({ offset, timestamp, key, value, headers }) => ({
        offset,
        timestamp,
        key,
        value,
        headers,
      }));
    },
    /** Returns the committed records as `offset:value`. */
    async lines(topic: string) {
      return (await this.read(topic)).map(({ offset, value }) => `${offset}:${value}`);
    },
  };
}

interface Options {
  readonly seed?: number;
  readonly sourceNodes?: number;
  readonly targetNodes?: number;
  readonly source?: Partial<NodeConfigInput>;
  readonly target?: Partial<NodeConfigInput>;
}

export function sceneOf(options: Options) {
  const world = new SimWorld({ seed: options.seed ?? 1 });
  const source = startSide(world, 'source', options.sourceNodes ?? 1, options.source);
  const target = startSide(world, 'target', options.targetNodes ?? 1, options.target);
  const machineOf = (name: string) =>
    new MirrorMachine(
      new ClientMachine(world, name, target.cluster.bootstrap),
      source.cluster,
      target.cluster,
    );
  const operator = machineOf('operator');
  const sleep = (ms: number) => operator.host.sleep(ms);
  let started = 0;
  const mirror = async () => (await target.admin.describeMirrors())[0];
  return {
    world,
    source,
    target,
    operator,
    sleep,
    mirror,
    /** Starts a mirror process, and gives it time to copy topics, records and offsets. */
    async start(overrides: Partial<MirrorOptions> = {}) {
      const machine = machineOf(`mirror${++started}`);
      const stop = new AbortController();
      const ended = machine.run({ signal: stop.signal, ...overrides });
      await Promise.race([ended, sleep(3_000)]);
      return {
        ended,
        kill: () => machine.host.machine.processCrash(),
        stop() {
          stop.abort();
          return ended;
        },
      };
    },
    status: async (topic: string) => (await mirror())?.topics.find(({ name }) => name === topic),
    promote: (overrides: Partial<PromoteOptions> = {}) =>
      promote({ ...operator.connect(), timeoutMs: 4_000, ...overrides }),
    differences: async () => (await verify(operator.connect())).flatMap(({ difference }) => difference ?? []),
  };
}

/** Returns a test that runs `body` against two simulated clusters. The source has the empty topic `t`. */
export const between =
  (body: (scene: ReturnType<typeof sceneOf>) => Promise<void>, options: Options = {}) =>
  async (): Promise<void> => {
    const scene = sceneOf(options);
    const { world, source, target } = scene;
    await world.runUntil(() => source.cluster.isReady && target.cluster.isReady, 10_000);
    await world.settle(
      source.admin.createTopic({ name: 't' }).then(() => body(scene)),
      600_000,
    );
    expect([...world.nodes].flatMap(({ crashes }) => crashes)).toEqual([]);
  };
