/** Whatever stores a topic id and an offset continues in the promoted copy, unless that lacks records before it. */
import { expect, test } from 'vitest';
import { string, UnrecoverableError } from '../../../src/client/index.ts';
import { loadCron } from '../../../src/queues/scheduler/cron.ts';
import { between } from './support.ts';

// Modules load in real time, which a simulated world does not wait for.
await loadCron();

type Scene = Parameters<Parameters<typeof between>[0]>[0];
type Side = Scene['source'];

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
    await sleep(5_000);
    expect(await target.admin.describeQueue('reports')).toMatchObject({ waiting: 1 });
  }),
);
