/**
 * The fixture was written by the first release that degrades brokers. Never regenerate it. It has the files of three
 * nodes. In their metadata node 3 has a slow disk, until it registers again.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { startFrom } from '../core/storage/tiering/data-copies.ts';

const fixture: Record<string, string>[] = JSON.parse(
  gunzipSync(readFileSync(join(import.meta.dirname, 'degraded-1.json.gz'))).toString(),
);

test('a cluster starts from metadata with a degraded broker', async () => {
  const world = new SimWorld({ seed: 2 });
  const cluster = new SimCluster(world, 3);
  const causes: unknown[] = [];
  cluster.onOpened.push(({ id }, { store }) =>
    store.subscribe((_, after) => {
      const cause = after.broker(3)?.degradation?.cause ?? 'none';
      if (id === 1 && cause !== causes.at(-1)) causes.push(cause);
    }),
  );
  for (const [at, stored] of fixture.entries()) {
    const files = Object.entries(stored).map(
      ([name, text]) => [name, new Uint8Array(Buffer.from(text, 'base64'))] as const,
    );
    await startFrom(cluster, cluster.member(at + 1), new Map(files));
  }
  expect(causes).toEqual(['slow-disk', 'none']);
  const admin = new ClientMachine(world, 'admin', cluster.bootstrap).client().admin();
  const [{ partitions }] = await world.settle(admin.describeTopics(['t']));
  expect(partitions[0].isr).toHaveLength(3);
  const [end] = await world.settle(admin.listOffsets([{ topic: 't', partition: 0 }], 'latest'));
  expect(end.offset).toBe(40);
});
