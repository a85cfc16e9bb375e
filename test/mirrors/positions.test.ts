/** Whatever stores a topic id and an offset continues in the promoted copy, unless that lacks records before it. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { string, UnrecoverableError } from '../../src/client/index.ts';
import { loadCron } from '../../src/queues/scheduler/cron.ts';
import { count, lmdb, streams } from '../../src/streams/index.ts';
import { linkOf, type Scene, type Side } from './links.ts';
import { between } from './support.ts';

// Modules load in real time, which a simulated world does not wait for.
await loadCron();

/** Returns the positions of a subscription that has read `count` records. */
async function positionsAfter({ client }: Side, count: number) {
  const subscription = client.subscribe('t', { from: 'earliest' });
  const records = subscription[Symbol.asyncIterator]();
  for (let read = 0; read < count; read++) await records.next();
  subscription.close();
  return subscription.positions();
}

async function nextValue({ client }: Side, from: Awaited<ReturnType<typeof positionsAfter>>) {
  for await (const { value } of client.subscribe('t', { from })) return value;
  return undefined;
}

test(
  'stored positions wait for the promotion, and then continue',
  between(async (scene) => {
    const { source, target, start, promote, sleep } = scene;
    await source.write('t', 'a', 'b');
    // The leader epochs of the two clusters are unrelated.
    const from = (await positionsAfter(source, 2)).map((each) => ({ ...each, leaderEpoch: 7 }));
    await start();
    const subscription = target.client.subscribe('t', { from });
    await sleep(5_000);
    expect(subscription.error?.message).toContain('has not been promoted');
    await promote();
    await subscription.ready;
    const positions = subscription.positions();
    expect(positions).toMatchObject([{ topicId: target.image().topicIds.get('t'), offset: 2 }]);
    await target.write('t', 'c');
    expect([await nextValue(target, from), await nextValue(target, positions)]).toEqual(['c', 'c']);
  }),
);

test(
  'a position beyond the copy fails, also when it is tried again after new records have reached it',
  between(async ({ source, target, start, promote }) => {
    await source.write('t', 'a');
    await (await start()).stop();
    await source.write('t', 'lost');
    const [valid, lost] = [await positionsAfter(source, 1), await positionsAfter(source, 2)];
    await promote({ source: undefined });
    await target.write('t', 'b', 'c', 'd');
    const subscription = target.client.subscribe('t', { from: lost });
    const truncation = { code: 'LOG_TRUNCATED', divergentOffset: 1 };
    await expect(subscription.ready).rejects.toMatchObject(truncation);
    await expect(nextValue(target, subscription.positions())).rejects.toMatchObject(truncation);
    expect(await nextValue(target, valid)).toBe('b');
  }),
);

test(
  'redriven dead letters stay removed, and hide no new one at their offsets',
  between(async ({ source, target, start, promote, sleep }) => {
    const fail = async ({ client }: Side, ...values: string[]) => {
      const refunds = client.queue('refunds', { value: string });
      const worker = refunds.work(() => Promise.reject(new UnrecoverableError('outage')));
      for (const value of values) await refunds.add(value, { key: 'one' }).then(() => sleep(1_000));
      await worker.close();
      return refunds.deadLetters;
    };
    const letters = await fail(source, 'stays', 'paid');
    const listed = async (from: typeof letters) => (await from.list()).letters;
    await letters.purge((await listed(letters)).slice(1));
    await (await start()).stop();
    // The list of removals gets ahead of the copy of the dead letters.
    await fail(source, 'lost');
    await letters.purge((await listed(letters)).slice(1));
    await (await start({ topics: { include: ['*'], exclude: ['dlq.refunds'] } })).stop();
    await promote({ source: undefined });
    expect((await listed(await fail(target, 'new'))).map(({ value }) => value)).toEqual(['stays', 'new']);
  }),
);

test(
  'a schedule that skips ticks still waits for the job of its previous tick',
  between(async ({ source, target, start, promote, sleep }) => {
    await source.client
      .queue('reports')
      .schedule('daily', 'report', { everyMs: 1_000, skipIfUnfinished: true });
    await sleep(3_000);
    expect(await source.admin.describeQueue('reports')).toMatchObject({ waiting: 1 });
    await start();
    await promote({ source: undefined });
    const end = async () =>
      (await target.admin.listOffsets([{ topic: 'reports.delayed', partition: 0 }], 'latest'))[0]?.offset ??
      0;
    // Each tick writes the schedule again.
    for (const before = await end(); (await end()) < before + 6;) await sleep(1_000);
    expect(await target.admin.describeQueue('reports')).toMatchObject({ waiting: 1 });
  }),
);

test(
  'a reader that began before its queue had a status topic continues in the promoted one',
  between(async ({ source, target, start, promote, sleep }) => {
    await source.client.queue('reports').add('untracked');
    const subscription = source.client.subscribe('reports.status', { from: 'earliest' });
    await subscription.ready;
    await source.client.queue('reports', { track: true }).add('report', { jobId: 'first' });
    await subscription[Symbol.asyncIterator]().next();
    const from = subscription.positions();
    expect(from).toMatchObject([{ topicId: source.image().topicIds.get('reports'), offset: 2 }]);
    await sleep(1_000);
    await start();
    await promote({ source: undefined });
    const resumed = target.client.subscribe('reports.status', { from });
    await resumed.ready;
    expect(resumed.positions()).toMatchObject([
      { topicId: target.image().topicIds.get('reports.status'), offset: 2 },
    ]);
  }),
);

/** Forces the promotion of `standby`, which loses what `lose` writes, and makes the former primary follow it. */
async function failOver(scene: Scene, primary: Side, standby: Side, lose?: () => Promise<unknown>) {
  const link = linkOf(scene, primary, standby);
  await (await link.run()).kill();
  await lose?.();
  await link.force();
  await linkOf(scene, standby, primary).reverse();
}

test(
  'positions keep their meaning when a topic continues its earlier self',
  between(async (scene) => {
    const { source, target } = scene;
    await source.write('t', 'a');
    const first = await positionsAfter(source, 1);
    let lost = first;
    await failOver(scene, source, target, async () => {
      await source.write('t', 'lost');
      lost = await positionsAfter(source, 2);
    });
    await target.write('t', 'b');
    const second = await positionsAfter(target, 2);
    const check = async (side: Side) => {
      expect([await nextValue(side, first), await nextValue(side, second)]).toEqual(['b', 'c']);
      for (const from of [lost, lost.map((each) => ({ ...each, leaderEpoch: -1 }))])
        await expect(nextValue(side, from)).rejects.toMatchObject({ code: 'LOG_TRUNCATED' });
    };
    await failOver(scene, target, source);
    expect(source.image().topicIds.get('t')).toBe(first[0]?.topicId);
    await source.write('t', 'c');
    await check(source);
    await failOver(scene, source, target);
    await check(target);
  }),
);

test('after a failback, a streams application discards the local state that its changelog has lost', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-failback-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  // Virtual time does not wait for real files, so they are opened outside the simulation.
  const opened = (await lmdb({ directory: dir }).open('app', 0)) ?? expect.unreachable();
  onTestFinished(() => opened.close());
  const storage = { open: async () => ({ ...opened, close: async () => {} }) };
  await between(async (scene) => {
    const { source, target, sleep } = scene;
    const countOne = async () => {
      await source.producer.send({ topic: 't', key: 'clicks', value: '1' });
      const app = streams(source.machine.client(), { applicationId: 'app', storage });
      app.stream('t').groupByKey().aggregate('counts', count()).to('out');
      const running = app.run();
      while (app.metrics().recordsProcessed === 0) await Promise.race([running, sleep(500)]);
      await sleep(2_000);
      await app.close();
    };
    await source.admin.createTopic({ name: 'out' });
    await countOne();
    await failOver(scene, source, target, countOne);
    await failOver(scene, target, source);
    await countOne();
    expect((await source.read('out')).map(({ value }) => value)).toEqual(['1', '2']);
  })();
});
