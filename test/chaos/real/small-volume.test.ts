import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { RealCluster } from '../../../chaos/real/nemesis/real-cluster.ts';

const TOPIC = 'small';

test('a node rejects records while its disk is almost full, and recovers', async (context) => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-small-volume-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const cluster = await RealCluster.start({ dir, nodes: 1, volume: { nodeId: 1, sizeMiB: 64 } });
  onTestFinished(() => cluster.end());
  const { volume } = cluster.node(1);
  if (volume === undefined) return context.skip('only root can mount a small file system');

  const client = await cluster.client('client');
  onTestFinished(() => client.close());
  const admin = client.admin();
  await admin.createTopic({ name: TOPIC });
  const producer = client.producer<string, string>({ lingerMs: 0 });
  await producer.send({ topic: TOPIC, value: 'before' });
  const isFull = async () => (await admin.describeLogDirs(1))[0]?.isFull;
  expect(await isFull()).toBe(false);

  volume.fill(2);
  await expect.poll(isFull).toBe(true);
  let isWritten = false;
  const sent = producer.send({ topic: TOPIC, value: 'while full' }).then(() => {
    isWritten = true;
  });
  await admin.createTopic({ name: 'metadata-goes-on' });
  expect(isWritten).toBe(false);

  volume.release();
  await sent;
  expect(cluster.node(1).isRunning).toBe(true);
});
