import { afterAll, beforeAll, onTestFinished } from 'vitest';
import type { Odradek } from '../../../src/client/node.ts';
import { listConnectors } from '../../../src/connectors/runtime/list/list.ts';
import { type SinkConfig, sink } from '../../../src/connectors/sinks/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';

export const WAIT = { timeout: 120_000, interval: 200 };

/** Starts one cluster for sinks whose records are `{ n }`. */
export function useSinks() {
  let cluster: TestCluster;
  let client: Odradek;
  beforeAll(async () => {
    cluster = await startCluster();
    client = cluster.client();
  }, WAIT.timeout);
  afterAll(() => cluster?.stop());
  return {
    client: () => client,
    create: (topics: readonly string[]) =>
      Promise.all(topics.map((name) => client.admin().createTopic({ name, partitions: 1 }))),
    send: (topics: readonly string[], ...numbers: unknown[]) =>
      client
        .producer()
        .sendMany(topics.flatMap((topic) => numbers.map((n) => ({ topic, value: JSON.stringify({ n }) })))),
    async start(config: SinkConfig) {
      const running = await sink(client, config, { logger: silentLogger });
      onTestFinished(() => running.stop().catch(() => {}));
      return running;
    },
    /** The cause of each problem that `connectors list` shows, by partition. */
    async problems(name: string) {
      const [found] = (await listConnectors(client, { name, nowMs: Date.now })).connectors;
      return found && Object.fromEntries(found.problems.map(({ subject, cause }) => [subject, cause]));
    },
  };
}
