/** Real processes: two jobs of one group copy a topic in transactions while they and the nodes are killed. */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { string } from '../../src/client/node.ts';
import { type CompatCluster, leaderOf, startCluster } from '../compat/support.ts';

const PARTITIONS = [0, 1, 2, 3];
const JOBS = ['copier-1', 'copier-2'] as const;
const ROUNDS = 4;
const BATCH = 1_000;

let cluster: CompatCluster;
const jobs = new Map<string, ChildProcess>();
/** The jobs that exited unexpectedly. */
const ended: string[] = [];
beforeAll(async () => {
  cluster = await startCluster();
  const topics = ['in', 'out'].map((name) => ({ name, partitions: PARTITIONS.length }));
  await cluster.client.admin().createTopics(topics);
  for (const name of JOBS) startJob(name);
}, 60_000);

afterAll(async () => {
  for (const name of JOBS) await killJob(name);
  await cluster?.stop();
});

function startJob(name: string): void {
  const args = ['test/chaos/copy-job.mjs', cluster.bootstrap, name];
  const job = spawn(process.execPath, args, { stdio: ['ignore', 'inherit', 'inherit'] });
  jobs.set(name, job);
  job.on('exit', (_, signal) => {
    if (signal !== 'SIGKILL') ended.push(name);
  });
}

async function killJob(name: string): Promise<void> {
  const job = jobs.get(name);
  if (!job || job.exitCode !== null) return;
  job.kill('SIGKILL');
  await once(job, 'exit');
}

async function restart(node: Awaited<ReturnType<typeof leaderOf>>): Promise<void> {
  await node.end('kill');
  await cluster.local.start(node.id);
}

test('the copy equals the original although jobs and nodes are killed', async () => {
  const producer = cluster.client.producer();
  const reader = cluster.client.consumer({
    value: string,
    isolationLevel: 'read_committed',
    autoOffsetReset: 'earliest',
  });
  await reader.assign(PARTITIONS.map((partition) => ({ topic: 'out', partition })));
  /** Each source partition counts up from 0, so the next expected value equals the number of records copied. */
  let written = 0;
  const copied = PARTITIONS.map(() => 0);
  const copiedInAll = () => copied.reduce((sum, count) => sum + count);

  async function write(): Promise<void> {
    const values = Array.from({ length: BATCH }, () => `${written++}`);
    await producer.sendMany(
      values.flatMap((value) => PARTITIONS.map((partition) => ({ topic: 'in', partition, value }))),
    );
  }
  async function untilCopied(count: number): Promise<void> {
    while (copiedInAll() < count) {
      for (const { partition, value } of await reader.poll(1000)) {
        expect({ partition, value }).toEqual({ partition, value: `${copied[partition]}` });
        copied[partition] = (copied[partition] ?? 0) + 1;
      }
      expect(ended).toEqual([]);
    }
  }

  const strikes = [
    async () => restart(await leaderOf(cluster, 'out')),
    async () => restart(cluster.local.node((await cluster.client.admin().describeQuorum()).leaderId)),
    ...JOBS.map((name) => async () => {
      await killJob(name);
      startJob(name);
    }),
  ];
  for (let round = 0; round < ROUNDS; round++)
    for (const strike of strikes) {
      await write();
      await untilCopied(copiedInAll() + 1);
      await strike();
    }
  await write();
  await untilCopied(written * PARTITIONS.length);
}, 300_000);
