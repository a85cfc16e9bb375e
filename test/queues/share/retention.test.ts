import '../../../src/queues/client/engine.ts';
import { expect, test, vi } from 'vitest';
import type { NodeConfigInput } from '../../../src/core/server/config/config.ts';
import { QueueContext } from '../../../src/queues/client/context.ts';
import { simulated } from '../../core/client/support/simulated.ts';
import { never, range } from '../client/simulated-queue.ts';

const CHECK_MS = 500;
const JOB_BYTES = 1_000;

async function setUp(nodes: 1 | 3 = 1) {
  const sim = await simulated(nodes, 1, { limits: { retentionCheckMs: CHECK_MS } });
  const { client } = sim.program('app');
  const queue = client.queue<string>('jobs', { replicationFactor: nodes });
  const configured = queue.configure();
  await vi.dynamicImportSettled();
  await sim.run(configured);
  const topicId = sim.cluster.controller?.node?.store.image.topicIds.get('jobs') ?? '';
  const segmentBytes = sim.cluster.nodes.map(({ machine }) => async () => {
    const { disk } = machine.platform;
    const directory = `data/log/${topicId}-0`;
    let bytes = 0;
    for (const name of await disk.readDir(directory)) {
      if (!name.endsWith('.log')) continue;
      const file = await disk.open(`${directory}/${name}`);
      bytes += await file.size();
      await file.close();
    }
    return bytes;
  });
  return {
    ...sim,
    client,
    queue,
    admin: client.admin(),
    add: (count: number, options = {}) =>
      sim.run(queue.addMany(range(count).map(() => ({ value: 'x'.repeat(JOB_BYTES), ...options })))),
    settle: () => sim.wait(8 * CHECK_MS),
    logStart: () => sim.cluster.member(1).node?.logs.get(topicId, 0)?.logStartOffset,
    bytesOnDisk: () => sim.run(Promise.all(segmentBytes.map((measure) => measure()))),
    warnings: () =>
      sim.world.log.filter(({ message }) => message.startsWith('Retention will')).map(({ fields }) => fields),
  };
}

test('every replica frees the active segment of a drained queue, which still works after a power failure', async () => {
  const { cluster, queue, add, settle, bytesOnDisk, start } = await setUp(3);
  await add(50);
  // A delayed job ends the log with a transaction marker.
  await add(1, { delayMs: 10 });
  await settle();
  expect(Math.min(...(await bytesOnDisk()))).toBeGreaterThan(50 * JOB_BYTES);
  let handled = 0;
  queue.work(() => void handled++, { concurrency: 10 });
  await settle();
  expect(await bytesOnDisk()).toEqual([0, 0, 0]);
  for (const member of cluster.nodes) cluster.kill(member, 'power');
  await start();
  await add(1);
  await settle();
  expect(handled).toBe(52);
});

test('a queue that is never empty frees its space too', async () => {
  const { queue, add, wait, bytesOnDisk } = await setUp();
  // Each job finishes when the next one starts.
  let finishPrevious = () => {};
  queue.work(
    () =>
      new Promise<void>((resolve) => {
        finishPrevious();
        finishPrevious = resolve;
      }),
    { concurrency: 2 },
  );
  for (const _ of range(50)) {
    await add(1);
    await wait(CHECK_MS / 2);
  }
  expect((await bytesOnDisk())[0]).toBeLessThan(15 * JOB_BYTES);
});

test('small logs take turns, so that many quiet queues cause no burst of deletions', async () => {
  const { cluster, client, run, wait } = await setUp();
  const queue = client.queue('many', { partitions: 40, replicationFactor: 1 });
  await run(queue.addMany(range(400).map((value) => ({ value, key: `${value}` }))));
  await run(queue.work(() => {}, { concurrency: 400 }).ready());
  const logs = [...(cluster.member(1).node?.logs.all() ?? [])];
  const counts = new Set<number>();
  for (const _ of range(30)) {
    counts.add(logs.filter(({ logStartOffset }) => logStartOffset > 0).length);
    await wait(CHECK_MS / 5);
  }
  expect([...counts]).toEqual([0, 32, 40]);
});

test('an unfinished job and another share group keep their records', async () => {
  const { client, admin, queue, add, run, settle, logStart } = await setUp();
  await add(10);
  await run(admin.alterConfigs({ group: 'audit' }, { 'share.auto.offset.reset': 'earliest' }));
  const audit = client.shareConsumer({ group: 'audit', topics: ['jobs'] });
  const polled = audit.poll(5_000);
  await vi.dynamicImportSettled();
  for (const record of (await run(polled)).slice(0, 3)) await run(audit.accept(record));
  await run(audit.close());
  await settle();
  expect(logStart()).toBe(0);
  queue.work(({ offset }) => (offset === 7 ? never() : undefined), { concurrency: 10 });
  await settle();
  expect(logStart()).toBe(3);
  await run(admin.deleteGroups(['audit']));
  await settle();
  expect(logStart()).toBe(7);
});

test('a topic that is not a queue keeps its finished records, and they cause no warning', async () => {
  const { admin, queue, add, run, wait, logStart, warnings } = await setUp();
  await run(queue.work(() => {}).ready());
  await run(admin.alterConfigs('jobs', { 'queue.group': '', 'retention.ms': 10_000 }));
  await add(5);
  await wait(8_000);
  expect([logStart(), warnings()]).toEqual([0, []]);
});

test.each([{ 'retention.ms': 12_000 }, { 'retention.bytes': 10 * JOB_BYTES }])(
  'warns before %o deletes jobs',
  async (limit) => {
    const { admin, add, run, settle, logStart, warnings } = await setUp();
    await run(admin.alterConfigs('jobs', { ...limit, 'segment.bytes': 1024 }));
    await add(3);
    await settle();
    expect(warnings()).toEqual([]);
    await add(6);
    await settle();
    expect(warnings()).toMatchObject([{ group: 'jobs', topic: 'jobs', records: 3 }]);
    expect(logStart()).toBe(0);
  },
);

test('a share consumer that reads an ordinary topic is warned of its retention too', async () => {
  const { client, admin, run, wait, warnings } = await setUp();
  await run(
    admin.createTopic({
      name: 'events',
      partitions: 1,
      replicationFactor: 1,
      configs: { 'retention.ms': 60_000 },
    }),
  );
  const consumer = client.shareConsumer({ group: 'readers', topics: ['events'] });
  await run(consumer.poll(2_000));
  await run(consumer.close());
  await run(client.producer().send({ topic: 'events', value: '1' }));
  await wait(35_000);
  expect(warnings()).toMatchObject([{ group: 'readers', topic: 'events', records: 1 }]);
});

/** Writes 20 jobs to a topic with the default retention of one minute, and only then configures the queue. */
async function withAutoCreatedTopic(config: Partial<NodeConfigInput> = {}, isOnlyBullMq = false) {
  const sim = await simulated(1, 1, { limits: { retentionCheckMs: CHECK_MS }, ...config });
  const { client } = sim.program('app');
  const admin = client.admin();
  await sim.run(admin.alterConfigs({ broker: 'all' }, { 'log.retention.ms': 60_000, 'log.roll.ms': 1_000 }));
  await sim.run(admin.createTopic({ name: 'jobs', partitions: 1, replicationFactor: 1 }));
  for (const value of range(20)) {
    await sim.run(client.producer().send({ topic: 'jobs', value: `${value}` }));
    await sim.wait(1_100);
  }
  const queue = client.queue<number>('jobs');
  // BullMQ creates only the status topic.
  await sim.run(
    isOnlyBullMq
      ? new QueueContext(client.internalCluster(), 'jobs', {}).create('status')
      : queue.configure(),
  );
  const startOffsetAfter = async (ms: number) => {
    await sim.wait(ms);
    return [...(sim.cluster.member(1).node?.logs.all() ?? [])].find(({ logEndOffset }) => logEndOffset === 20)
      ?.logStartOffset;
  };
  return { ...sim, client, queue, startOffsetAfter };
}

test('the default retention of an auto-created topic deletes only finished jobs', async () => {
  const { queue, world, startOffsetAfter } = await withAutoCreatedTopic();
  expect(await startOffsetAfter(90_000)).toBe(0);
  queue.work(({ value }) => (value === 12 ? never() : undefined), { concurrency: 2 });
  expect(await startOffsetAfter(10_000)).toBe(12);
  expect(world.log.filter(({ level, message }) => level === 'warn' && /retention/i.test(message))).toEqual(
    [],
  );
});

test('a topic that only has the name of a BullMQ queue expires, after warnings', async () => {
  const { world, startOffsetAfter } = await withAutoCreatedTopic({}, true);
  const warnings = () => world.log.filter(({ message }) => message.includes('queues adopt'));
  expect(await startOffsetAfter(20_000)).toBe(0);
  expect(warnings()).toMatchObject([
    { message: expect.stringContaining('its retention deletes them'), fields: { topic: 'jobs' } },
    { message: expect.stringContaining('Retention will delete'), fields: { group: 'jobs', topic: 'jobs' } },
  ]);
  expect(await startOffsetAfter(70_000)).toBe(20);
});

test('its own retention.ms marks such a topic as unrelated, which ends the repeated warning', async () => {
  const { client, world, run, startOffsetAfter } = await withAutoCreatedTopic({}, true);
  await run(client.admin().alterConfigs({ topic: 'jobs' }, { 'retention.ms': 60_000 }));
  expect(await startOffsetAfter(90_000)).toBe(20);
  expect(world.log.filter(({ message }) => message.startsWith('Retention will delete'))).toEqual([]);
});

test('an auto-created topic keeps a tracked job before the first worker, unless another group reads it', async () => {
  const { client, queue, cluster, world, run, wait } = await withAutoCreatedTopic({}, true);
  await run(queue.add(20, { jobId: 'a' }));
  const logs = [...(cluster.member(1).node?.logs.all() ?? [])];
  const log = logs.find(({ logEndOffset }) => logEndOffset >= 20);
  await wait(90_000);
  expect(log).toMatchObject({ logStartOffset: 0, logEndOffset: 21 });
  expect(world.log.filter(({ message }) => message.includes('records do not expire'))).toHaveLength(1);
  await run(client.admin().alterOffsets('readers', [{ topic: 'jobs', partition: 0, offset: 1 }]));
  await wait(10_000);
  expect(log?.logStartOffset).toBeGreaterThanOrEqual(20);
});

test("an auto-created topic does not keep jobs beyond the topic policy's retention", async () => {
  const { startOffsetAfter } = await withAutoCreatedTopic({
    topicPolicy: { retentionMsMax: 8 * 24 * 3_600_000, retentionExemptTopics: ['dlq.jobs'] },
  });
  expect(await startOffsetAfter(90_000)).toBe(20);
});

test('jobs in a topic that a producer created cause a warning before the first worker starts', async () => {
  const sim = await simulated(1, 1, { limits: { retentionCheckMs: CHECK_MS } });
  const { client } = sim.program('app');
  for (const name of ['jobs', 'events']) {
    await sim.run(
      client
        .admin()
        .createTopic({ name, partitions: 1, replicationFactor: 1, configs: { 'retention.ms': 60_000 } }),
    );
    await sim.run(client.producer().send({ topic: name, value: '1' }));
  }
  await sim.run(client.queue('jobs').configure());
  const logged = (start: string) =>
    sim.world.log.filter(({ message }) => message.startsWith(start)).map(({ fields }) => fields);
  await sim.wait(8 * CHECK_MS);
  expect(logged('The topic of a queue')).toMatchObject([{ topic: 'jobs', retentionMs: 60_000 }]);
  await sim.wait(35_000);
  expect(logged('Retention will')).toMatchObject([{ group: 'jobs', topic: 'jobs', records: 1 }]);
  expect(logged('The topic of a queue')).toHaveLength(1);
});

test('finished jobs outlast an unconfirmed jump of the clock, and go once it has lasted', async () => {
  const { cluster, admin, queue, add, run, wait, settle, logStart } = await setUp();
  await run(admin.alterConfigs({ topic: 'jobs' }, { 'queue.finished.retention.ms': '3600000' }));
  await add(3);
  queue.work(() => {});
  await settle();
  cluster.member(1).machine.wallOffsetMs = 20_000_000;
  await wait(15_000);
  expect(logStart()).toBe(0);
  await wait(10_000);
  expect(logStart()).toBe(3);
});
