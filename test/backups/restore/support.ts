import { expect } from 'vitest';
import { SimCluster } from '../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../chaos/sim/world.ts';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { createBackup } from '../../../src/backups/runner/create.ts';
import type { RestoreOptions } from '../../../src/backups/runner/restore/options.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import { string } from '../../../src/client/index.ts';
// Modules load in real time, which a simulated world does not wait for.
import '../../../src/client/admin/operations.ts';
import '../../../src/queues/client/admin/queues.ts';
import '../../../src/queues/client/engine.ts';
import type { MetadataImage } from '../../../src/core/cluster/metadata/image.ts';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { readOnly } from '../../../src/core/storage/object-store/object-store.ts';
import { MemoryObjectStore } from '../../core/storage/object-store/memory-store.ts';

interface Options {
  readonly nodes?: number;
  /** The store of an earlier cluster. With it, this cluster gets another seed, and so another id. */
  readonly store?: MemoryObjectStore;
  readonly config?: Partial<NodeConfigInput>;
  /** The simulated time that the test may take. */
  readonly timeoutMs?: number;
}

async function start({ nodes = 1, store: given, config }: Options) {
  const store = given ?? new MemoryObjectStore();
  const world = new SimWorld({ seed: given ? 2 : 1 });
  const cluster = new SimCluster(world, nodes, {
    topicDefaults: { replicationFactor: nodes, minInsyncReplicas: 1 },
    ...config,
  });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const client = machine.client();
  const link = client.internalCluster();
  const plan = (options?: RestoreOptions) => planRestore(link, readOnly(store), options);
  return {
    world,
    cluster,
    machine,
    client,
    link,
    store,
    plan,
    admin: client.admin(),
    producer: client.producer({ key: string, value: string }),
    image: () => cluster.controller?.node?.store.image as MetadataImage,
    now: () => machine.machine.platform.clock.wallMs(),
    backup: (segmentBytes?: number) => createBackup({ cluster: link, store, segmentBytes }),
    restore: async (options?: RestoreOptions) => runRestore(link, await plan(options)),
    /** Returns the committed records of a partition, and checks that a consumer reaches its end. */
    async read(topic: string, partition = 0) {
      const reader = machine.client();
      const consumer = reader.consumer({
        key: string,
        value: string,
        autoOffsetReset: 'earliest',
        isolationLevel: 'read_committed',
      });
      await consumer.assign([{ topic, partition }]);
      const records = [];
      for (let polled = await consumer.poll(500); polled.length > 0; polled = await consumer.poll(200))
        records.push(...polled);
      const [end] = await reader.admin().listOffsets([{ topic, partition }], 'latest');
      expect(await consumer.position({ topic, partition })).toBe(end?.offset);
      await reader.close();
      return records.map(({ offset, timestamp, key, value, headers }) => ({
        offset,
        timestamp,
        key,
        value,
        headers,
      }));
    },
  };
}

export type Scene = Awaited<ReturnType<typeof start>>;

/** Runs `body` against a new simulated cluster. */
export async function inCluster<T>(options: Options, body: (scene: Scene) => Promise<T>): Promise<T> {
  const scene = await start(options);
  const result = await scene.world.settle(body(scene), options.timeoutMs ?? 600_000);
  expect([...scene.world.nodes].flatMap(({ crashes }) => crashes)).toEqual([]);
  return result;
}

export const valuesOf = (records: readonly { readonly value: unknown }[]) =>
  records.map(({ value }) => value);
