/** A queue keeps the finished jobs that the next backup needs for a restore to a point in time. */
import { expect, test, vi } from 'vitest';
import { backups, nextBackupStartMs } from '../../src/backups/metadata/sections/backups.ts';
import { string } from '../../src/client/index.ts';
import { persistentMap } from '../../src/core/cluster/metadata/persistent-map.ts';
import { inCluster, type Scene } from './restore/support.ts';

const HOUR_MS = 3_600_000;
const config = { limits: { retentionCheckMs: 500 } };

/** Runs a job and returns the log start offset of its topic afterwards. */
async function startAfterJob({ client, admin, machine }: Scene, topic = 'jobs'): Promise<number | undefined> {
  const queue = client.queue('jobs', { value: string, partitions: 1, replicationFactor: 1 });
  await queue.add('job', { priority: topic === 'jobs' ? 'normal' : 'high' });
  const worker = queue.work(() => {});
  await machine.sleep(8000);
  await worker.close();
  return (await admin.listOffsets([{ topic, partition: 0 }], 'earliest'))[0]?.offset;
}

test('finished jobs are kept only in a cluster with backups, and only until one has them', () =>
  inCluster({ config }, async (scene) => {
    const { admin, backup, machine } = scene;
    expect(await startAfterJob(scene)).toBe(1);
    await backup();
    expect(await startAfterJob(scene)).toBe(1);
    await machine.sleep(320_000);
    await backup();
    expect(await startAfterJob(scene)).toBe(2);
    await admin.alterConfigs({ topic: 'jobs' }, { 'queue.finished.retention.ms': 0 });
    expect(await startAfterJob(scene)).toBe(4);
  }));

/** Returns the log of a topic's first partition. */
function logOf({ cluster, image }: Scene, topic: string) {
  const logs = [...(cluster.controller?.node?.logs.all() ?? [])];
  return logs.find(({ topicId }) => topicId === image().topicIds.get(topic)) ?? expect.fail('no such log');
}

test('a partition keeps no finished jobs for a backup once it has 1 GiB, unless its topic sets a time', () =>
  inCluster({ config }, async (scene) => {
    await startAfterJob(scene);
    await scene.backup();
    const size = vi.spyOn(logOf(scene, 'jobs'), 'sizeBytes', 'get').mockReturnValue(2 ** 30 - 1);
    expect(await startAfterJob(scene)).toBe(1);
    size.mockReturnValue(2 ** 30);
    expect(await startAfterJob(scene)).toBe(3);
    await scene.admin.alterConfigs({ topic: 'jobs' }, { 'queue.finished.retention.ms': HOUR_MS });
    expect(await startAfterJob(scene)).toBe(3);
  }));

test("a priority's topic follows the retention of the main topic, unless it has its own", () =>
  inCluster({ config }, async (scene) => {
    const retain = (topic: string, ms: number) =>
      scene.admin.alterConfigs({ topic }, { 'queue.finished.retention.ms': ms });
    await startAfterJob(scene);
    await retain('jobs', HOUR_MS);
    expect(await startAfterJob(scene, 'jobs.high')).toBe(0);
    await retain('jobs.high', 0);
    expect(await startAfterJob(scene, 'jobs.high')).toBe(2);
  }));

test('no further backup is expected two days after the last one, unless one is running', () => {
  const lastBackup = { backupId: 'last', timeMs: 1000, sizeBytes: 0 };
  const image = { ...backups.empty, lastBackup };
  expect(nextBackupStartMs(image, 47 * HOUR_MS)).toBe(1000);
  expect(nextBackupStartMs(image, 49 * HOUR_MS)).toBeUndefined();
  const hold = {
    backupId: 'next',
    holdId: 1,
    startedMs: 48 * HOUR_MS,
    released: persistentMap<string, true>(),
  };
  const backupHolds = image.backupHolds.set(1, hold);
  expect(nextBackupStartMs({ ...image, backupHolds }, 49 * HOUR_MS)).toBe(48 * HOUR_MS);
});

test('a delay topic is compacted only once a backup has its records, and rolls hourly until then', () =>
  inCluster({ timeoutMs: HOUR_MS }, async (scene) => {
    const { admin, client, machine, backup, read } = scene;
    const queue = client.queue('jobs', { value: string, partitions: 1, replicationFactor: 1 });
    await queue.configure();
    const configs = { 'min.cleanable.dirty.ratio': 0, 'segment.bytes': 2 ** 20 };
    await admin.alterConfigs({ topic: 'jobs.delayed' }, configs);
    await backup();
    for (const value of ['a', 'b', 'c']) {
      await queue.add(value, { id: 'id', replace: true, delayMs: HOUR_MS });
      await machine.sleep(70_000);
    }
    const { cleaner } = logOf(scene, 'jobs.delayed');
    expect((await cleaner.survey(scene.now() + HOUR_MS, scene.now()))?.segments.length).toBe(0);
    for (const id of ['x', 'y']) await queue.add('x'.repeat(600_000), { id, delayMs: HOUR_MS });
    await machine.sleep(320_000);
    expect(await read('jobs.delayed')).toHaveLength(5);
    await backup();
    await machine.sleep(40_000);
    expect(await read('jobs.delayed')).toHaveLength(3);
  }));
