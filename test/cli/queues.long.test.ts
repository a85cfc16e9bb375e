/** Runs `odradek queues` against a cluster. */
import { expect, onTestFinished, test } from 'vitest';
import { UnrecoverableError } from '../../src/client/node.ts';
import { startCluster } from '../../src/testing/index.ts';
import { runBin } from './support/bin.ts';

test('a queue is created, inspected, redriven, purged and deleted', { timeout: 120_000 }, async () => {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const odradek = (line: string) => runBin('odradek', [...line.split(' '), '--bootstrap', cluster.bootstrap]);
  const json = async (line: string) => {
    const { stdout, stderr } = await odradek(`${line} --json`);
    expect(stderr).toBe('');
    return JSON.parse(stdout);
  };
  expect(await json('queues create emails')).toEqual({ name: 'emails', created: true });

  const queue = cluster.client().queue<string>('emails');
  for (const id of ['a', 'b', 'c']) await queue.add(`job ${id}`, { id });
  await queue.add('later', { id: 'later', delayMs: 3_600_000 });
  const worker = queue.work(({ id }) => Promise.reject(new UnrecoverableError(`\x1b[2Jfailed-${id}`)));
  worker.on('failed', () => {});
  await expect.poll(() => queue.describe(), { timeout: 30_000 }).toMatchObject({ dead: 3 });
  expect(await odradek('queues delete emails')).toMatchObject({ status: 1 });
  expect((await odradek('groups describe emails')).stdout).toContain('emails');
  await worker.close();

  const { stdout: letters } = await odradek('queues dead-letters emails');
  expect(letters).toMatch(/failed-b.*job b/);
  expect(letters).not.toContain('\x1b');
  expect(await odradek('queues purge emails')).toMatchObject({ status: 2 });
  expect(await json('queues purge emails --all --dry-run')).toMatchObject({ count: 3 });
  expect(await json('queues redrive emails --error failed-b')).toMatchObject({ count: 1 });
  expect(await json('queues purge emails --id c')).toMatchObject({ count: 1 });
  expect(await json('queues list')).toMatchObject([{ waiting: 1, delayed: 1, dead: 1, workers: 0 }]);

  expect((await odradek('queues delayed emails')).stdout).toContain('later');
  expect(await odradek('queues cancel emails later')).toMatchObject({ status: 0 });
  expect(await json('queues describe emails')).toMatchObject({ delayed: 0 });

  const admin = cluster.client().admin();
  expect(await odradek('groups configs emails share.delivery.count.limit=8')).toMatchObject({ status: 0 });
  expect((await odradek('groups configs emails')).stdout).toMatch(/share.delivery.count.limit\W+8/);
  await json('groups reset-offsets emails --to-latest');
  expect(await admin.fetchShareOffsets('emails')).toContainEqual(
    expect.objectContaining({ topic: 'emails', lag: 0 }),
  );
  await admin.deleteShareOffsets('emails', ['emails']);
  expect(await admin.fetchShareOffsets('emails')).not.toContainEqual(
    expect.objectContaining({ topic: 'emails' }),
  );
  expect(await json('queues delete emails')).toMatchObject({ deleted: true });
  expect(await cluster.client().admin().listTopics()).toEqual([]);
  expect(await odradek('queues describe emails')).toMatchObject({ status: 1 });
});
