/**
 * The fixture was written by the first release with gaps. Never regenerate it. Its node has accepted the loss of the
 * tiered offsets 3 to 5, and has a gap at offset 7. Its backup has that gap, spares and an excluded topic.
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { listBackupIds } from '../../src/backups/runner/catalog.ts';
import { verifyBackup } from '../../src/backups/runner/inspect.ts';
import { numbered } from '../backups/backed-up-cluster.ts';
import { consume } from '../backups/corrupt-cluster.ts';
import { inCluster, valuesOf } from '../backups/restore/support.ts';
import { MemoryObjectStore } from '../core/storage/object-store/memory-store.ts';
import { startFrom } from '../core/storage/tiering/data-copies.ts';

const fixture: Record<'files' | 'objects' | 'backups', Record<string, string>> = JSON.parse(
  gunzipSync(readFileSync(join(import.meta.dirname, 'gaps-1.json.gz'))).toString(),
);
const decoded = (files: Record<string, string>) =>
  new Map(Object.entries(files).map(([name, text]) => [name, new Uint8Array(Buffer.from(text, 'base64'))]));
const BEFORE_GAP = [...numbered(0, 3), ...numbered(6, 7)];

test('a node keeps its gap, its accepted loss, its backup locations and its claim', async () => {
  const world = new SimWorld({ seed: 3 });
  const cluster = new SimCluster(world, 1, {
    tieredStorage: { url: 's3://tier' },
    limits: { retentionCheckMs: 200 },
  });
  const { objects } = cluster.objectStore;
  for (const [name, bytes] of decoded(fixture.objects)) objects.set(name, { bytes, modifiedMs: 0 });
  await startFrom(cluster, cluster.member(1), decoded(fixture.files));
  const t = {
    client: new ClientMachine(world, 'client', cluster.bootstrap).client(),
    settle: <T>(work: Promise<T>) => world.settle(work),
  };
  expect(await consume(t)).toMatchObject({ values: BEFORE_GAP, error: { code: 'CORRUPT_MESSAGE' } });
  expect((await consume(t, 8)).values).toEqual(numbered(8, 10));
  expect(cluster.member(1).node?.store.image.backupLocations).toEqual(['memory']);
  const claims = [...objects.keys()].filter((name) => name.includes('/owners/'));
  expect(claims.map((name) => name in fixture.objects)).toEqual([false]);
});

test('a backup with a gap, spares and an excluded topic is verified and restored', async () => {
  const store = new MemoryObjectStore();
  for (const [name, bytes] of decoded(fixture.backups)) await store.put(name, bytes);
  const [id = ''] = await listBackupIds(store);
  const gaps = [{ topic: 't', partition: 0, baseOffset: 7, endOffset: 8 }];
  expect(await verifyBackup(store, id)).toMatchObject({ problems: [], gaps });
  await store.delete(`backups/data/${id}/metadata`);
  await inCluster({ store, config: { tieredStorage: { url: 's3://tier' } } }, async ({ restore, read }) => {
    await restore();
    expect(valuesOf(await read('t'))).toEqual([...BEFORE_GAP, ...numbered(8, 10)]);
  });
});
