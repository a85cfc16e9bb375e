/**
 * One node with a full disk becomes four, as docs/operations/scaling.md describes, and then the first is lost. No write
 * may fail once the disk has room again.
 */
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, vi } from 'vitest';
import { MemoryDisk } from '../../../src/core/platform/disk/memory-disk.ts';
import type { TestCluster } from '../../../src/testing/index.ts';
import { PATIENCE } from '../../patience.ts';
import { addNodes } from '../../testing/added-nodes.ts';
import type { Event } from '../feature.ts';
import { odradek } from './commands.ts';

const BALLAST = 'ballast';
const PARTITIONS = 8;
const PARTITION_BYTES = 2 ** 19;
const FULL_DISK = /^an error: KAFKA_STORAGE_ERROR: the disk .* is full$/;
const ROOMY = { totalBytes: 2 ** 36, usableBytes: 2 ** 35 };

/** Writes a topic that takes 98% of node 1's disk. Only that topic counts, so that every feature starts equally full. */
async function fill(cluster: TestCluster): Promise<void> {
  const client = cluster.client();
  await client.admin().createTopic({ name: BALLAST, partitions: PARTITIONS });
  for (let partition = 0; partition < PARTITIONS; partition++)
    await client.producer().send({ topic: BALLAST, partition, value: randomBytes(PARTITION_BYTES) });
  const totalBytes = Math.ceil((PARTITIONS * PARTITION_BYTES) / 0.98);
  let first: MemoryDisk | undefined;
  vi.spyOn(MemoryDisk.prototype, 'space').mockImplementation(async function (this: MemoryDisk) {
    first ??= this;
    if (this !== first) return ROOMY;
    const partitions = cluster.node(1).image?.topicByName(BALLAST)?.partitions ?? [];
    const held = partitions.filter(({ replicas }) => replicas.includes(1));
    return { totalBytes, usableBytes: totalBytes - held.length * PARTITION_BYTES };
  });
}

export const growth: Event = async (cell) => {
  const space = vi.spyOn(MemoryDisk.prototype, 'space').mockResolvedValue(ROOMY);
  onTestFinished(() => space.mockRestore());
  const cluster = await cell.startCluster({
    config: { limits: { ...cell.feature.config?.limits, diskFreeBytesMin: 2 ** 30 } },
  });
  await cell.deploy(cluster);
  await fill(cluster);
  const cause = () => cluster.node(1).image?.broker(1)?.degradation?.cause;
  const admin = cluster.client().admin();
  const isFull = async () => cause() === 'full-disk' || (await admin.describeLogDirs(1, null))[0].isFull;
  await expect.poll(isFull, PATIENCE).toBe(true);
  const added = await addNodes(cluster, 2, 3, 4);
  const scaled = odradek(cluster, 'cluster', 'scale');
  const resume = async () => {
    await expect.poll(isFull, PATIENCE).toBe(false);
    // Workers were right to report the full disk while it lasted.
    const { problems } = cell.ledger;
    for (const problem of problems) if (FULL_DISK.test(problem)) problems.delete(problem);
    await cell.underLoad(() => scaled);
  };
  await Promise.all([scaled, resume()]);
  await expect
    .poll(() => odradek(cluster, 'cluster', 'describe'), PATIENCE)
    .toMatchObject({ failureImpacts: [] });
  await cell.settle();
  // The application gets the new addresses. Its backlog must survive the loss.
  await cell.connect({ bootstrap: added.map(({ url }) => url).join(',') });
  await cell.write();
  await cluster.node(1).kill();
  await cell.startReaders();
  await cell.write();
};
