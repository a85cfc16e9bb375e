/** What a user removes through a queue, a streams application or a standby's source is in no file after the deadline. */

import { expect, test, vi } from 'vitest';
import { json, string, UnrecoverableError } from '../../../src/client/index.ts';
import { Relay } from '../../../src/queues/jobs/relay.ts';
import { count, streams } from '../../../src/streams/index.ts';
import { inCluster } from '../../backups/restore/support.ts';
import { linkOf } from '../../mirrors/links.ts';
import { between } from '../../mirrors/support.ts';
import { simulatedQueue } from '../client/simulated-queue.ts';
import { claimableQueue, idsOf } from '../jobs/support.ts';
import { DEADLINE_MS, ERASING, filesWithMarker, MARKER } from './support.ts';

const LATER = { delayMs: 86_400_000 };
/** Retries are recognized for ten minutes, so ids and errors need a longer deadline. */
const ID_DEADLINE_MS = 1_600_000;
const CASES = [
  { what: 'values', nodes: 3, erasureDeadlineMs: DEADLINE_MS, prefix: '' },
  { what: 'ids and errors', nodes: 1, erasureDeadlineMs: ID_DEADLINE_MS, prefix: MARKER },
] as const;

test.each(CASES)(
  'the $what of removed and replaced jobs of every kind are erased',
  async ({ nodes, erasureDeadlineMs, prefix }) => {
    const t = await simulatedQueue(nodes, { partitions: 1 }, { erasureDeadlineMs });
    const { queue, run, cluster } = t;
    const id = (name: string) => prefix + name;
    const { worker } = t.work(({ name }) =>
      name === 'fails' ? Promise.reject(new UnrecoverableError(id('error'))) : MARKER,
    );
    await run(queue.add(MARKER, { jobId: id('cleaned') }));
    await run(queue.add([MARKER], { jobId: id('purged'), name: 'fails' }));
    await t.wait(2_000);
    await run(worker.close());
    await run(queue.add('kept'));
    await run(queue.add(MARKER, { jobId: id('waiting') }));
    await run(queue.add(MARKER, { jobId: id('delayed'), ...LATER }));
    await run(queue.add(MARKER, { jobId: 'updated' }));
    await run(queue.add(MARKER, { jobId: 'updated later', ...LATER }));
    await run(queue.add(MARKER, { jobId: 'replaced', ...LATER }));
    // It gives the store its files.
    await run(queue.add('x'.repeat(300_000), { jobId: 'large', ...LATER }));
    const plain = await run(queue.add(MARKER, LATER));
    await run(queue.schedule(id('schedule'), MARKER, { cron: '0 0 29 2 *' }));
    const { session, add, claim, statesOf } = claimableQueue(t, 'bull');
    await add([id('removed'), 'updated'], MARKER.repeat(500));
    await add(idsOf('kept', 100), 'x'.repeat(3_000));
    await claim();
    await run(session.change('log', { id: id('removed'), line: MARKER }));
    await run(session.change('progress', { id: id('removed'), progress: `"${MARKER}"` }));
    await run(
      session.change('finish', {
        id: id('removed'),
        lock: 'lock',
        state: 'completed',
        result: `"${MARKER}"`,
      }),
    );
    const job = { name: 'n', value: `"${MARKER}"`, addedAt: 0 };
    await run(session.change('setSchedule', { id: id('schedule'), nextAt: 4e12, job }));
    const others = ['drained', 'obliterated'].map((name) => claimableQueue(t, name));
    for (const other of others)
      await run(
        other.session.change('add', {
          jobs: [{ ...job, id: id('a'), deduplication: { id: id('d'), ms: 1e9 } }],
        }),
      );
    await t.wait(11_000);
    expect(filesWithMarker(cluster).join()).toContain('bull.status-0/jobs.pages');

    await run(queue.clean({ state: 'completed' }));
    await run(queue.deadLetters.purge('all'));
    for (const each of [id('waiting'), id('delayed'), plain.id]) await run(queue.cancel(each));
    for (const each of ['updated', 'updated later']) await run(queue.updateJob(each, { value: each }));
    await run(queue.add('replaced', { jobId: 'replaced', replace: true }));
    await run(queue.unschedule(id('schedule')));
    await run(session.change('remove', { id: id('removed'), withChildren: true }));
    await run(session.change('update', { id: 'updated', value: '1' }));
    await run(session.change('removeSchedule', { id: id('schedule') }));
    await run(others[0].session.change('drain', { withDelayed: true }));
    await run(t.client.queue('obliterated').pause());
    await t.wait(500);
    await run(others[1].session.change('obliterate', { withRunning: true, limit: 100 }));
    await t.wait(500);
    for (const member of cluster.nodes) cluster.kill(member, 'power');
    await t.start();
    await t.wait(erasureDeadlineMs);
    expect(filesWithMarker(cluster)).toEqual([]);

    expect(await statesOf(['updated', 'kept99'])).toEqual(['waiting', 'waiting']);
    expect(await run(queue.getJob('updated later'))).toMatchObject({ state: 'delayed' });
    await run(queue.promote('updated later'));
    const { completed } = t.work();
    await t.wait(5_000);
    expect(completed.sort()).toEqual(['kept#1', 'replaced#1', 'updated later#1', 'updated#1']);
  },
);

test('an updated job keeps its place among the jobs of its key', async () => {
  const t = await simulatedQueue(1, {}, ERASING);
  await t.run(t.queue.configure({ orderBy: 'key' }));
  for (const jobId of ['a', 'b']) await t.run(t.queue.add(jobId, { jobId, key: 'k' }));
  await t.run(t.queue.updateJob('a', { value: 'new' }));
  await t.wait(DEADLINE_MS);
  const overdue = () => t.cluster.nodes[0]?.node?.erasure?.overdue();
  expect(overdue()).toMatchObject([{ reason: expect.stringContaining('orderBy') }]);
  const { completed } = t.work();
  await t.wait(3_000);
  expect(completed).toEqual(['new#1', 'b#1']);
  await t.wait(DEADLINE_MS / 2);
  expect(overdue()).toEqual([]);
});

test('a deleted row leaves its topic and the topics of a view whose application has stopped', () =>
  inCluster({ config: ERASING }, async ({ admin, producer, client, machine, cluster, read }) => {
    // A source creates its topics of the format `debezium` like this.
    const configs = {
      'cleanup.policy': 'compact',
      'max.message.bytes': 32 * 2 ** 20,
      'min.compaction.lag.ms': 604_800_000,
      'delete.retention.ms': 604_800_000,
    };
    await admin.createTopic({ name: 'users', partitions: 1, configs });
    await admin.createTopic({ name: 'names', partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    await producer.sendMany(['kept', MARKER].map((key) => ({ topic: 'users', key, value: key })));
    const app = streams(client, { applicationId: 'app', views: true });
    app
      .table('users', { key: string, value: string })
      .groupBy((name) => `name ${name}`)
      .aggregate('names', { users: count() })
      .to('names', { key: string, value: json() });
    await Promise.race([app.run(), machine.sleep(5_000)]);
    expect(await read('names')).toHaveLength(2);
    await producer.send({ topic: 'users', key: MARKER, value: null });
    await machine.sleep(2_000);
    await app.close();
    await machine.sleep(DEADLINE_MS);
    expect([filesWithMarker(cluster), await read('names')]).toMatchObject([[], [{ key: 'name kept' }]]);
  }));

test(
  'deleted records, keys, jobs and topics leave an idle standby',
  between(
    async (scene) => {
      const { source, target, sleep } = scene;
      const { admin } = source;
      const queue = source.client.queue('jobs');
      await admin.createTopics([
        { name: 'deleted' },
        { name: 'table', configs: { 'cleanup.policy': 'compact' } },
      ]);
      for (const topic of ['t', 'deleted', 'table']) await source.write(topic, MARKER, 'kept');
      await queue.add(MARKER, { jobId: MARKER, ...LATER });
      await queue.add(MARKER);
      await linkOf(scene, source, target).run();
      expect(await target.lines('deleted')).toHaveLength(2);
      await admin.deleteRecords([{ topic: 't', partition: 0, offset: 1 }]);
      await admin.deleteTopics(['deleted']);
      await source.producer.send({ topic: 'table', key: MARKER, value: null });
      await queue.cancel(MARKER);
      await queue.drain();
      await sleep(DEADLINE_MS);
      expect([source, target].map(({ cluster }) => filesWithMarker(cluster))).toEqual([[], []]);
      expect([await target.lines('t'), await target.lines('table')]).toEqual([['1:kept'], ['1:kept']]);
    },
    { source: ERASING, target: ERASING, targetNodes: 3 },
  ),
);

test('a repartition topic keeps what any of its groups has not processed', () =>
  inCluster({ config: ERASING }, async ({ admin, producer, client, machine, cluster, read }) => {
    await admin.createTopic({ name: 'users', partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    await producer.send({ topic: 'users', key: 'a', value: 'a' });
    const app = streams(client, { applicationId: 'app', views: true });
    app
      .table('users', { key: string, value: string })
      .groupBy((name) => `name ${name}`)
      .aggregate('names', { users: count() });
    await Promise.race([app.run(), machine.sleep(5_000)]);
    await app.close();
    const node = cluster.nodes[0]?.node;
    const topic =
      [...(node?.store.image.topicIds.keys() ?? [])].find((name) => name.endsWith('-repartition')) ?? '';
    const { offset } = await producer.send({ topic, partition: 0, key: 'b', value: 'b' });
    await admin.alterOffsets('other', [{ topic, partition: 0, offset }]);
    await admin.alterOffsets('app', [{ topic, partition: 0, offset: offset + 1 }]);
    await machine.sleep(1.25 * DEADLINE_MS);
    expect(await read(topic)).toMatchObject([{ offset }]);
    expect(node?.erasure?.overdue()).toMatchObject([{ reason: expect.stringContaining('another group') }]);
  }));

test('the record of a cancelled job is erased although its owner failed to withdraw it', async () => {
  const t = await simulatedQueue(1, { partitions: 1 }, ERASING);
  await t.run(t.queue.add('kept'));
  await t.run(t.queue.add(MARKER, { jobId: 'a' }));
  await t.run(t.queue.add(MARKER, { jobId: 'b', ...LATER }));
  await t.wait(500);
  {
    using _failover = vi.spyOn(Relay.prototype, 'withdraw').mockResolvedValue(false);
    await t.run(t.queue.cancel('a'));
    await t.run(t.queue.cancel('b'));
  }
  await t.wait(DEADLINE_MS);
  expect(filesWithMarker(t.cluster)).toEqual([]);
  const { completed } = t.work();
  await t.wait(3_000);
  expect(completed).toEqual(['kept#1']);
});

test('a job at the former offset of a cancelled one stays', async () => {
  const t = await simulatedQueue(1, { partitions: 1 }, ERASING);
  await t.run(t.queue.add(MARKER, { jobId: 'a' }));
  await t.wait(500);
  await t.run(t.queue.cancel('a'));
  await t.run(t.client.admin().deleteTopics([t.queue.name]));
  await t.run(t.queue.add('kept'));
  await t.wait(DEADLINE_MS / 2);
  const { completed } = t.work();
  await t.wait(3_000);
  expect(completed).toEqual(['kept#1']);
});
