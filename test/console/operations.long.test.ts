/** Runs each cluster operation from the console, against nodes in this process. */

import { randomBytes } from 'node:crypto';
import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { MemoryDisk } from '../../src/core/platform/disk/memory-disk.ts';
import { type ClusterOptions, startCluster } from '../../src/testing/index.ts';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { addNodes } from '../testing/added-nodes.ts';
import { accessibilityViolationsOf } from './accessibility.ts';

const STEP_TIMEOUT_MS = 60_000;

afterEach(() => void vi.restoreAllMocks());

/** Returns the size of the segments below a path. Files may vanish during the walk. */
async function segmentBytes(disk: MemoryDisk, path: string): Promise<number> {
  if (path.endsWith('.log')) {
    const file = await disk.open(path).catch(() => undefined);
    return file ? file.size().finally(() => file.close()) : 0;
  }
  const names = await disk.readDir(path).catch(() => []);
  const sizes = await Promise.all(names.map((name) => segmentBytes(disk, `${path}/${name}`)));
  return sizes.reduce((sum, size) => sum + size, 0);
}

/** Gives each disk 100 MB. Returns a function that shrinks the existing disks until they are full. */
function limitDisks(): () => Promise<void> {
  const capacities = new Map<MemoryDisk, number>();
  vi.spyOn(MemoryDisk.prototype, 'space').mockImplementation(async function (this: MemoryDisk) {
    const totalBytes = capacities.get(this) ?? 100e6;
    capacities.set(this, totalBytes);
    return { totalBytes, usableBytes: Math.max(0, totalBytes - (await segmentBytes(this, '/data/log'))) };
  });
  return async () => {
    for (const disk of capacities.keys())
      capacities.set(disk, (await segmentBytes(disk, '/data/log')) + 500_000);
  };
}

/** Starts three nodes with 24 MB in six partitions, and a browser. */
async function started(config: ClusterOptions['config'] = {}) {
  const fillDisks = limitDisks();
  // A throttled node pauses after each fetch. Small fetches make its progress steady.
  const limits = { fetchBytesMax: 250_000, ...config.limits };
  const cluster = await startCluster({
    nodes: 3,
    topics: [{ name: 'orders', partitions: 6 }],
    config: { ...config, limits },
  });
  onTestFinished(() => cluster.stop());
  const client = cluster.client();
  const producer = client.producer({ compression: 'none' });
  for (let n = 0; n < 240; n++)
    await producer.send({ topic: 'orders', partition: n % 6, value: randomBytes(100_000) });
  const browser = await launch();
  onTestFinished(() => browser.close());
  const page = await browser.newPage();
  page.setDefaultTimeout(STEP_TIMEOUT_MS);
  const pageErrors = collectPageErrors(page);
  const open = (route = '') => page.goto(`${cluster.node(1).url.replace(/^ws/, 'http')}/#/${route}`);
  const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();
  const text = () => page.locator('main').innerText();
  /** Waits until the page or its dialog has the text, and checks that it is accessible. */
  const shows = async (pattern: RegExp) => {
    await expect.poll(text, { timeout: STEP_TIMEOUT_MS }).toMatch(pattern);
    expect(await accessibilityViolationsOf(page)).toEqual([]);
  };
  const plan = async (kind: string, { node, throttle }: { node?: number; throttle?: string } = {}) => {
    await open('moves');
    await click('Plan a move');
    await page.getByLabel('Operation', { exact: true }).selectOption(kind);
    if (node) await page.getByLabel(`Node ${node}`).check();
    if (throttle) await page.getByLabel('Throttle').fill(throttle);
    await shows(/Preview/);
    await click('Preview');
    await shows(/Plan: /);
    await click('Start');
  };
  return { cluster, admin: client.admin(), fillDisks, page, pageErrors, open, click, text, shows, plan };
}

describe.skipIf(!chromium)('operations in the console (needs chromium)', { timeout: 300_000 }, () => {
  test('scales, drains and removes, with a throttle, and cancels', async () => {
    const { cluster, admin, page, pageErrors, open, click, text, shows, plan } = await started();
    const [fourth] = await addNodes(cluster, 4);
    await plan('scale', { throttle: '0.3' });
    await shows(/Scale the cluster\s+copying.*at most 300 kB\/s.*Rate\s+[1-9].*Remaining\s+\d.*orders-\d/s);
    await open();
    await shows(/Scale the cluster: copying/);
    expect(await text()).not.toContain('under-replicated');
    await open('topics/orders/partitions');
    await shows(/new\s+moving/);
    await open('moves');
    await click('Change limits');
    await page.getByLabel('Throttle').fill('100');
    await click('Save');
    await shows(/Scale the cluster\s+done/);

    await plan('drain', { node: 4, throttle: '0.05' });
    await shows(/Drain node 4\s+copying/);
    await open();
    await shows(/4\s+draining/);
    await open('moves');
    await click('Cancel');
    await click('Cancel the operation');
    await shows(/Drain node 4\s+cancelled/);
    expect(await admin.listPartitionReassignments()).toEqual([]);

    await plan('drain', { node: 4 });
    await shows(/Drain node 4\s+done/);
    await open('nodes/4');
    await shows(/drained.*Leaders\s+0\s+Replicas\s+0\s.*unlimited/s);
    expect(await text()).not.toMatch(/`|9223372036854775807/);

    await plan('remove', { node: 4 });
    await shows(/Remove node 4\s+waiting for shutdown.*stop node 4/is);
    expect(pageErrors).toEqual([]);
    await fourth.stop();
    await shows(/Remove node 4\s+done/);
    expect((await admin.describeCluster()).brokers).toHaveLength(3);
  });

  test('names the obstacle of an operation, and shows an automatic replacement', async () => {
    const { cluster, admin, open, text, shows, plan } = await started();
    const [fourth] = await addNodes(cluster, 4);
    await plan('rebalance', { throttle: '0.05' });
    await shows(/Rebalance the partitions\s+copying/);
    await fourth.kill();
    await shows(/blocked.*waiting for node 4.*orders-\d.*Node 4 is down/s);
    await open();
    await shows(/Rebalance the partitions: blocked/);

    await fourth.start();
    await admin.startOperation({ kind: 'rebalance', throttleBytesPerSec: 1e8 });
    await open('moves');
    await shows(/Rebalance the partitions\s+done/);
    await admin.alterConfigs({ broker: 'all' }, { 'dead.broker.replacement.ms': 1 });
    await fourth.kill();
    await shows(/Replace the replicas of dead node 4\s+done\s+started automatically/);
    await open();
    await shows(/It holds no replicas.*cluster remove 4/);
    await expect.poll(text).not.toContain('under-replicated');
  });

  test('rescues three full disks with two new nodes', async () => {
    const { cluster, fillDisks, open, shows, plan } = await started({ limits: { diskFreeBytesMin: 1e6 } });
    await fillDisks();
    await open();
    await shows(/The disks of nodes 1, 2, 3 are full.*1\s+disk full/s);
    await addNodes(cluster, 4, 5);
    await plan('scale', { throttle: '2' });
    await shows(/Scale the cluster\s+copying/);
    await shows(/Scale the cluster\s+done/);
    await open();
    await shows(/The cluster is healthy/);
  });

  test('below feature level 26, drains a node without an operation', async () => {
    const { cluster, admin, open, shows, plan } = await started({ catalogueVersion: 25 });
    await addNodes(cluster, 4);
    await admin.alterConfigs({ broker: 4 }, { 'follower.replication.throttled.rate': 400_000 });
    await plan('drain', { node: 3 });
    await shows(/6 moving.*Rate\s+[1-9].*Remaining\s+\d/s);
    await open();
    await shows(/6 partitions moving/);
    await admin.alterConfigs({ broker: 4 }, { 'follower.replication.throttled.rate': null });
    await shows(/3\s+drained/);
  });
});
