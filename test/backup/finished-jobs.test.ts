/** A queue keeps the finished jobs that the next backup needs for a restore to a point in time. */
import { expect, test } from 'vitest';
import { string } from '../../src/client/index.ts';
import { persistentMap } from '../../src/metadata/persistent-map.ts';
import { backups, nextBackupStartMs } from '../../src/metadata/sections/backups.ts';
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
