/** Runs `odradek queues` against a cluster. */
import { once } from 'node:events';
import { Queue as BullQueue } from 'bullmq';
import { expect, onTestFinished, test } from 'vitest';
import { string, UnrecoverableError } from '../../src/client/node.ts';
import { odradekBackend } from '../../src/integrations/bullmq/index.ts';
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
  await json('queues create reports --track --priorities');
  expect(await json('queues delete reports')).toMatchObject({
    topics: expect.arrayContaining(['reports.status', 'reports.high', 'reports.low']),
  });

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
  const { stdout: letter } = await odradek('queues job emails b');
  expect(letter).toMatch(/state +failed.*error .*failed-b\nstack +at /s);
  expect(letters + letter).not.toContain('\x1b');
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

test('a topic is adopted, and its jobs are listed, shown, cancelled, paused and drained', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const odradek = (line: string) => runBin('odradek', [...line.split(' '), '--bootstrap', cluster.bootstrap]);
  const json = async (line: string) => JSON.parse((await odradek(`${line} --json`)).stdout);
  const client = cluster.client();
  await client.admin().createTopic({ name: 'videos', partitions: 1 });
  await client.producer().send({ topic: 'videos', value: '"first"' });
  expect(await json('queues adopt videos')).toMatchObject({ adopted: true });

  const queue = cluster.client().queue<string>('videos');
  await queue.add('slow', { jobId: 'slow', priority: 'high' });
  const { id } = await queue.add('second');
  const worker = queue.work(async (_, { progress, signal }) => {
    await progress({ percent: 40, ns: 1798540000123456789n });
    await once(signal, 'abort');
  });
  await expect.poll(() => queue.getJob('slow'), { timeout: 30_000 }).toHaveProperty('progress');
  expect(await json('queues pause videos')).toEqual({ name: 'videos', paused: true });
  expect(await json('queues list')).toMatchObject([{ paused: true, running: 1, waiting: 2, problems: [] }]);
  expect((await odradek('queues jobs videos')).stdout).toMatch(/slow +running.*\n.*waiting.*"first"/);
  expect((await odradek('queues job videos slow')).stdout).toMatch(
    /state +running.*progress +{"percent":40,"ns":1798540000123456789}/s,
  );
  expect((await odradek('queues job videos slow --json')).stdout).toContain('"ns":1798540000123456789');
  expect(await json(`queues job videos ${id}`)).toMatchObject({
    state: 'waiting',
    job: { value: '"second"' },
  });

  expect(await json(`queues cancel videos ${id}`)).toMatchObject({ cancelled: true });
  expect(await odradek(`queues job videos ${id}`)).toMatchObject({ status: 1 });
  expect(await json('queues drain videos')).toMatchObject({ count: 1 });
  expect(await json('queues cancel videos slow')).toMatchObject({ cancelled: true });
  await worker.close();
  expect(await json('queues resume videos')).toMatchObject({ paused: false });
  expect(await json('queues jobs videos')).toEqual([]);
});

test('jobs are added, listed by state, promoted, retried and cleaned', { timeout: 120_000 }, async () => {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const odradek = (line: string) =>
    runBin('odradek', ['queues', ...line.split(' '), '--bootstrap', cluster.bootstrap]);
  const json = async (line: string) => JSON.parse((await odradek(`${line} --json`)).stdout);
  const queue = cluster.client().queue('reports');
  await queue.configure();
  expect(await odradek('add reports plain')).toMatchObject({ status: 2 });
  expect(await odradek('add reports 1 --priority soon')).toMatchObject({ status: 2 });
  await json(
    'add reports 12345678901234567890 --job-id big --priority 7 --attempts 2 --backoff 1s --delay 1h',
  );
  expect((await odradek('job reports big')).stdout).toMatch(
    /state +delayed.*options +{"attempts":2,.*"delayMs":1000.*"priority":7}\nvalue +12345678901234567890\n/s,
  );
  const { id } = await json('add reports \x1b[2J --text --delay 1h --key k');
  expect(await json(`job reports ${id}`)).toMatchObject({ delayedJob: { key: 'k', value: '\x1b[2J' } });
  for (const each of ['big', id])
    expect(await json(`promote reports ${each}`)).toMatchObject({ promoted: true });
  expect(await odradek('retry reports big')).toMatchObject({ status: 1 });

  await queue.add('second', { jobId: '\x1b[2J' });
  const worker = cluster
    .client()
    .queue('reports', { value: string })
    .work(({ id: own }) => {
      if (own === id) throw new UnrecoverableError('no');
      return { pages: 3 };
    });
  worker.on('failed', () => {});
  await expect.poll(() => queue.describe(), { timeout: 30_000 }).toMatchObject({ completed: 2, dead: 1 });
  await worker.close();
  expect((await odradek('list')).stdout).toMatch(/completed\/min +failed\/min\nreports .* \d +\d\n/);
  expect(await json('tracked reports')).toMatchObject({ completed: 2, waiting: 0 });
  const { stdout: listed } = await odradek('tracked reports --state completed');
  expect(listed).toMatch(/big +1 +7 .*{"pages":3} +12345678901234567890\n/);
  expect(listed).not.toContain('\x1b');
  expect(await json('tracked reports --state completed --limit 1')).toMatchObject({
    jobs: [{ result: { pages: 3 }, value: expect.any(String) }],
    next: expect.any(String),
  });

  expect(await json('purge reports --older-than 1h')).toMatchObject({ count: 0 });
  expect(await json('dead-letters reports --older-than 0s')).toMatchObject({ letters: [{ id }] });
  for (const each of ['big', id])
    expect(await json(`retry reports ${each}`)).toMatchObject({ retried: true });
  expect(await json('clean reports --state completed --older-than 1h')).toMatchObject({ count: 0 });
  expect(await json('clean reports --state completed')).toMatchObject({ count: 1 });

  const retention = async () =>
    (await cluster.client().admin().describeConfigs({ topic: 'dlq.reports' })).find(
      ({ name }) => name === 'retention.ms',
    )?.value;
  await json('retention reports --dead-letters 14d');
  expect(await retention()).toBe(String(14 * 86_400_000));
  await json('retention reports --dead-letters forever');
  expect(await retention()).toBe('-1');
});

test('the jobs that BullMQ has added are counted and shown with their logs', {
  timeout: 120_000,
}, async () => {
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const odradek = (line: string) =>
    runBin('odradek', ['queues', ...line.split(' '), '--bootstrap', cluster.bootstrap]);
  const bull = new BullQueue('mails', { connection: {} }, odradekBackend(cluster.client()));
  await (await bull.add('welcome', { to: 'ada' })).log('\x1b[2Jqueued');
  await bull.close();
  const [job, jobs] = await Promise.all([odradek('job mails 1'), odradek('jobs mails')]);
  expect(job.stdout).toMatch(/name +welcome\nstate +waiting.*\nlog .*queued/s);
  expect(job.stdout).not.toContain('\x1b');
  expect(jobs.stderr).toContain('BullMQ has added 1 more');
});

test("commands accept and show BullMQ's names", { timeout: 120_000 }, async () => {
  const cluster = await startCluster({
    config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } },
  });
  onTestFinished(() => cluster.stop());
  const odradek = async (line: string) => {
    const { stdout, stderr } = await runBin('odradek', [
      '--bootstrap',
      cluster.bootstrap,
      ...line.split(' '),
    ]);
    return stdout + stderr;
  };
  const queue = new BullQueue('{mail}', { connection: {} }, odradekBackend(cluster.client()));
  await queue.add('job', {});
  await queue.close();
  for (const line of ['list', 'describe {mail}', 'describe -- --7Bmail--7D'])
    expect(await odradek(`queues ${line}`)).toMatch(/^\{mail\} +1 /m);
  expect(await odradek('queues cancel bull:{mail} unknown')).toContain("odradek queues jobs '{mail}'");
  expect(await odradek('topics describe --7Bmail--7D.status --json')).toContain('"--7Bmail--7D.status"');
  expect(await odradek('acls grant User:a worker {mail} --parent --7Ball--7D --json')).toContain(
    '"--7Bmail--7D.status"',
  );
  expect(await odradek('acls roles')).toMatch(/worker +\{mail\} +--parent '\{all\}'/);
  expect(await odradek('acls revoke User:a worker {mail}')).toContain('revoked');
});
