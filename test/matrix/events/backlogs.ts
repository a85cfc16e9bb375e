/** Another queue shares the nodes, with many times the jobs that their memory for jobs could hold. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { Cell } from '../cell.ts';
import type { Event } from '../feature.ts';

const LIMITS = { trackedJobsBytesMax: 2 ** 19, delayedRecordsMax: 5_000 };
const JOBS = 3_000;

async function deployBesideBacklog(cell: Cell, nodes: 1 | 3) {
  const cluster = await cell.startCluster({ nodes, config: { limits: LIMITS } });
  await cell.deploy(cluster);
  const queue = cell.operator.client().queue('neighbour');
  await queue.addMany(Array.from({ length: JOBS }, (_, value) => ({ value, jobId: `${value}` })));
  return { cluster, queue };
}

/** The neighbour reaches the node's limits for running and for delayed jobs, and stays there. */
export const fullNode: Event = async (cell) => {
  const { queue } = await deployBesideBacklog(cell, 1);
  const delayed = Array(LIMITS.delayedRecordsMax + 1).fill({ value: 0, delayMs: 3_600_000 });
  await expect(queue.addMany(delayed)).rejects.toThrow('limits.delayedRecordsMax');
  const worker = queue.work((_, { signal }) => sleep(3_600_000, 0, { signal }), { concurrency: 600 });
  await expect.poll(async () => (await queue.describe()).problems.join()).toContain('the queue neighbour');
  await cell.write();
  await cell.settle();
  await expect(queue.add(0, { jobId: 'more' })).rejects.toThrow('limits.trackedJobsBytesMax');
  await worker.close({ timeoutMs: 0 });
};

/** The owners of all jobs are killed in turn, while the application has a backlog of its own. */
export const failoverWithBacklog: Event = async (cell) => {
  const { cluster, queue } = await deployBesideBacklog(cell, 3);
  const { admin } = cell.operator;
  await cell.stopReaders();
  await cell.write();
  const names = (await admin.listTopics()).flatMap(({ name }) => (name.endsWith('.status') ? name : []));
  const partitions = async () => (await admin.describeTopics(names)).flatMap((topic) => topic.partitions);
  for (const id of new Set((await partitions()).flatMap(({ leader }) => leader ?? []))) {
    await cluster.node(id).kill();
    // No worker runs, so the new owner must withdraw the tickets that it has written a second time.
    await expect.poll(() => queue.countJobs()).toMatchObject({ waiting: JOBS });
    await cluster.node(id).start();
    await expect
      .poll(async () => (await partitions()).every(({ isr, replicas }) => isr.length === replicas.length))
      .toBe(true);
  }
  await cell.startReaders();
  await cell.write();
};
