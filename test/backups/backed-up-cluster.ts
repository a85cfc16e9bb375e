import { committedRecords } from '../../chaos/checker/backup-contents.ts';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { type CreateOptions, createBackup } from '../../src/backups/runner/create.ts';
import type { Manifest, PartitionBackup } from '../../src/backups/runner/manifest.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import { MemoryObjectStore } from '../core/storage/object-store/memory-store.ts';

export const numbered = (from: number, to: number): string[] =>
  Array.from({ length: to - from }, (_, index) => `value ${from + index}`.padEnd(200, '.'));

export function partitionIn({ topics }: Manifest, topic = 't', partition = 0): PartitionBackup {
  const found = topics.find(({ name }) => name === topic)?.partitions[partition];
  if (!found) throw new Error(`the backup lacks ${topic}-${partition}`);
  return found;
}

/** Starts a simulated cluster with the topic `t`, and returns shorthands for writing to it and backing it up. */
export async function start(
  nodes = 1,
  configs: Record<string, string> = {},
  overrides: Partial<NodeConfigInput> = {},
) {
  const world = new SimWorld({ seed: 1 });
  const cluster = new SimCluster(world, nodes, {
    topicDefaults: { replicationFactor: Math.min(nodes, 3) },
    ...overrides,
  });
  cluster.startAll();
  await world.runUntil(() => cluster.isReady, 10_000);
  const client = new ClientMachine(world, 'client', cluster.bootstrap).client();
  const operator = new ClientMachine(world, 'operator', cluster.bootstrap);
  const admin = client.admin();
  const producer = client.producer();
  const store = new MemoryObjectStore();
  const warnings: string[] = [];
  const settle = <T>(work: Promise<T>) => world.settle(work, 200_000);
  await settle(admin.createTopic({ name: 't', partitions: 1, configs }));
  const connect = () => operator.client().internalCluster();
  const begin = (options: Partial<CreateOptions> = {}) =>
    createBackup({
      cluster: connect(),
      store,
      segmentBytes: 1000,
      onWarning: (text) => warnings.push(text),
      ...options,
    });
  const image = () => {
    const node = cluster.controller?.node;
    if (!node) throw new Error('there is no controller');
    return node.store.image;
  };
  const leader = (topic = 't') => cluster.member(image().topicByName(topic)?.partitions[0]?.leader ?? -1);
  return {
    world,
    cluster,
    client,
    operator,
    admin,
    store,
    warnings,
    settle,
    connect,
    begin,
    image,
    leader,
    log: (topic = 't') => leader(topic).node?.logs.get(image().topicIds.get(topic) ?? '', 0),
    wait: (ms: number) => world.run(world.nowMs + ms),
    backUp: (options?: Partial<CreateOptions>) => settle(begin(options)),
    async write(values: readonly (string | null)[], key = 'key', topic = 't') {
      for (const value of values) await settle(producer.send({ topic, partition: 0, key, value }));
    },
    records: (manifest: Manifest, topic?: string) => committedRecords(store, partitionIn(manifest, topic)),
    async values(manifest: Manifest, topic?: string) {
      return (await this.records(manifest, topic)).map(({ value }) => value);
    },
    /** Starts a backup and suspends its first upload that matches. Returns a function that completes the backup. */
    async suspendedAt(pattern: RegExp, options?: Partial<CreateOptions>) {
      let resume: (() => void) | undefined;
      store.before = ({ operation, name }) =>
        operation === 'put' && !resume && pattern.test(name)
          ? new Promise<void>((resolve) => (resume = resolve))
          : undefined;
      const backup = begin(options);
      backup.catch(() => {});
      await world.runUntil(() => resume !== undefined, 10_000);
      return () => {
        resume?.();
        return settle(backup);
      };
    },
  };
}
