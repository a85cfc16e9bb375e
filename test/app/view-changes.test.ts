import { expect, test } from 'vitest';
import * as z from 'zod';
import { planApp } from '../../src/app/apply/apply.ts';
import { planLines } from '../../src/app/apply/plan-text.ts';
import { type AnyApp, defineApp, typed } from '../../src/app/index.ts';
import type { Odradek } from '../../src/client/node.ts';
import { json, string } from '../../src/core/client/serde.ts';
import { digestOf } from '../../src/streams/state/digest.ts';
import { rowOf, securedCluster, statesOf } from './support.ts';

const ROWS = 3_000;

test.each([false, true])(
  'an edited view shows its old result until the new one is complete (compacted input: %s)',
  async (compact) => {
    const { deploy, root, warnings } = await securedCluster();
    const version = (group: string, weight: number) =>
      defineApp({ name: 'shop', edition: 2027 })
        .topic('rows', { value: typed<number>(), partitions: 2, compact: compact as true })
        .view('totals', ({ rows }, { sum }) =>
          rows
            .groupBy((n) => (n < 0 ? group : 'all'))
            .aggregate(
              'total',
              sum((n) => n * weight),
            ),
        );
    const old = await deploy(version('old', 1));
    const { send } = old.topics.rows;
    await Promise.all(Array.from({ length: ROWS }, (_, at) => send({ key: `${at}`, value: 1 })));
    await send({ key: 'odd', value: -1 });
    await expect.poll(rowOf(old.views.totals, 'all')).toBe(ROWS);
    await expect.poll(rowOf(old.views.totals, 'old')).toBe(-1);
    await old.close();
    await using consumer = root.consumer({ key: string, value: json(), isolationLevel: 'read_committed' });
    const [{ partitions }] = await root.admin().describeTopics(['totals']);
    const all = partitions.map(({ partition }) => ({ topic: 'totals', partition }));
    await consumer.assign(all);
    for (const end of await root.admin().listOffsets(all, 'latest')) consumer.seek(end);

    const next = await deploy(version('new', 2));
    await expect.poll(rowOf(next.views.totals, 'old')).toBeUndefined();
    await expect.poll(rowOf(next.views.totals, 'all')).toBe(2 * ROWS);
    await expect.poll(rowOf(next.views.totals, 'new')).toBe(-2);
    const written: string[] = [];
    for await (const { key, value } of consumer.untilEnd()) written.push(`${key} ${value}`);
    expect(written.sort()).toEqual([`all ${2 * ROWS}`, 'new -2', 'old null']);
    await next.topics.rows.send({ key: 'later', value: 1 });
    await expect.poll(rowOf(next.views.totals, 'all')).toBe(2 * ROWS + 2);
    expect(warnings.filter((line) => !/computed again|stray-row/.test(line))).toEqual([]);
  },
);

const chain = (field: string, factor: number, revision = field) =>
  defineApp({ name: 'shop', edition: 2027 })
    .topic('rows', { value: typed<number>(), partitions: 2, compact: true })
    .view('prices', ({ rows }) => rows.map((n) => ({ [field]: n * factor })), { revision: field })
    .view('labels', ({ prices }) => prices.map((price) => price[field].toFixed(1)), { revision });

test('a view is rebuilt after the view that it reads, and shows its old result meanwhile', async () => {
  const { deploy, run } = await securedCluster();
  const old = await deploy(chain('euros', 1));
  await old.topics.rows.send({ key: 'a', value: 2 });
  await expect.poll(rowOf(old.views.labels, 'a')).toBe('2.0');
  await old.close();

  const reader = await deploy(chain('cents', 100), { only: ['labels'] });
  expect(reader.health().parts).toMatchObject([
    { state: 'standby', problem: expect.stringContaining('prices') },
  ]);
  expect(await rowOf(reader.views.labels, 'a')()).toBe('2.0');
  const input = await run(chain('cents', 100), { only: ['prices'] });
  await Promise.race([reader.done, expect.poll(rowOf(reader.views.labels, 'a')).toBe('200.0')]);
  await Promise.all([input.close(), reader.close()]);

  // An input that keeps its state need not even run.
  const alone = await deploy(chain('cents', 100, 'other'), { only: ['labels'] });
  expect(statesOf(alone)).toEqual(['labels running']);
});

test('a view of a topic whose keys have moved warns that deleted keys can appear', async () => {
  const { root, deploy, warnings } = await securedCluster();
  await deploy(chain('euros', 1));
  await using producer = root.producer({ key: string, value: json() });
  for (const partition of [0, 1]) await producer.send({ topic: 'rows', partition, key: 'a', value: 1 });
  await expect.poll(() => warnings.join()).toContain('murmur2');
  expect(warnings.join()).toMatch(/deleted keys.*new topic/);
});

const base = defineApp({ name: 'shop', edition: 2027 })
  .topic('orders', { value: typed<number>(), partitions: 1 })
  .queue('echo', { value: typed<number>() })
  .worker('echo', ({ value }) => value);
const ORDER = { key: 'ada', value: 1_000 };

const totals = (price: (cents: number) => number, options: { revision?: string } = {}) =>
  base.view('totals', ({ orders }, { sum }) => orders.groupByKey().aggregate('total', sum(price)), options);

async function check(root: Odradek, app: AnyApp) {
  const plan = await planApp(root, await app.describe(), { revisions: await app.viewRevisions?.() });
  const text = planLines(plan).join('\n');
  return { ...plan, text, revision: /totals has \{ revision: "(.+?)"/.exec(text)?.[1] as string };
}

test('a plan shows the revision and a rebuild, and rejects a change that would not start', async () => {
  const { root, apply, deploy, run } = await securedCluster();
  const [first, renamed] = [totals((a) => a), totals((attempt) => attempt)];
  const old = await deploy(first);
  await old.topics.orders.send(ORDER);
  await expect.poll(rowOf(old.views.totals, 'ada')).toBe(1_000);
  await old.close();
  const { revision, steps } = await check(root, first);
  expect(steps).toEqual([]);
  const edited = await check(root, renamed);
  expect(edited).toMatchObject({
    steps: [{ type: 'revise', from: revision, to: edited.revision }],
    problems: [],
  });
  expect(edited.text).toContain('will be rebuilt from up to 1 records');

  await root.admin().deleteRecords([{ topic: 'orders', partition: 0, offset: 1 }]);
  expect(await check(root, first)).toMatchObject({
    problems: [],
    notes: [expect.stringContaining(revision)],
  });
  const remedy = `declare { revision: "${revision}" }`;
  await expect(apply(renamed)).rejects.toThrow(remedy);
  const unapplied = await run(renamed);
  await expect(unapplied.done).rejects.toThrow(remedy);
  expect(statesOf(unapplied)).toEqual(['echo running', 'totals failed']);
  await unapplied.close();

  const pinned = totals((attempt) => attempt, { revision });
  expect(await check(root, pinned)).toMatchObject({ steps: [], problems: [] });
  const next = await run(pinned);
  await next.topics.orders.send(ORDER);
  await expect.poll(rowOf(next.views.totals, 'ada')).toBe(2_000);
  const regrouped = base.view(
    'totals',
    ({ orders }, { count }) => orders.groupByKey().aggregate('total', count()),
    { revision },
  );
  expect((await check(root, regrouped)).problems).toEqual([expect.not.stringContaining('declare')]);
});

test('instances that run another build of a declaration do not block its apply', async () => {
  const { root, apply, run } = await securedCluster();
  const [source, bundle] = [totals((cents) => cents), totals((c) => c)];
  await apply(source);
  const running = await run(bundle);
  await running.topics.orders.send(ORDER);
  await expect.poll(rowOf(running.views.totals, 'ada')).toBe(1_000);
  await root.admin().deleteRecords([{ topic: 'orders', partition: 0, offset: 1 }]);
  const { revision } = await check(root, bundle);
  expect((await apply(source)).notes.join()).toMatch(new RegExp(`Warning: unless .*"${revision}"`));
});

test('a plan rejects the options and the partition counts that a view would reject', async () => {
  const { root } = await securedCluster();
  const value = typed<number>();
  const app = defineApp({ name: 'shop', edition: 2027 })
    .topic('a', { value, compact: true, partitions: 1 })
    .topic('b', { value, compact: true, partitions: 2 })
    .view('joined', ({ a, b }) => a.join('j', b, (x, y) => x + y))
    .view('copy', ({ a }) => a, { standbyReplicas: -1 });
  expect((await check(root, app)).problems).toEqual([
    expect.stringContaining('a has 1 and b has 2'),
    expect.stringContaining('standbyReplicas'),
  ]);
});

test('a constant beside an unreadable helper counts, but only warns if the text of the query names the state', async () => {
  const { root, deploy, warnings } = await securedCluster();
  const Cents = z.int();
  const checked = (cents: number) => Cents.parse(cents);
  const priced = (rate: number, options?: { revision: string }) =>
    totals((cents) => rate * checked(cents), options);
  const view = priced(1).declaration.steps.at(-1) as { options: { query: unknown } };
  const revision = digestOf(String(view.options.query));
  const released = await deploy(priced(1, { revision }));
  await released.topics.orders.send(ORDER);
  await expect.poll(rowOf(released.views.totals, 'ada')).toBe(1_000);
  await released.close();

  const upgrade = await check(root, priced(1));
  expect(upgrade).toMatchObject({ revision, steps: [], text: expect.not.stringContaining('rebuilt') });
  const upgraded = await deploy(priced(1));
  await upgraded.topics.orders.send(ORDER);
  await expect.poll(rowOf(upgraded.views.totals, 'ada')).toBe(2_000);
  await upgraded.close();
  expect(await check(root, priced(1))).toMatchObject({ revision, steps: [] });

  expect(warnings.join()).not.toContain('keeps its state');

  // The constant may as well be a host name that a helper logs.
  const changed = await check(root, priced(2));
  expect(changed).toMatchObject({ revision, steps: [], text: expect.not.stringContaining('rebuilt') });
  expect(changed.text).toContain('keeps its state');
  const restarted = await deploy(priced(2));
  await restarted.topics.orders.send(ORDER);
  await expect.poll(rowOf(restarted.views.totals, 'ada')).toBe(4_000);
  expect(warnings.join()).toContain('keeps its state');
  await restarted.close();

  const rebuilt = await deploy(priced(2, { revision: 'other' }));
  await expect.poll(rowOf(rebuilt.views.totals, 'ada')).toBe(6_000);
  await rebuilt.close();
  expect((await check(root, priced(3))).revision).not.toBe((await check(root, priced(4))).revision);
});

test('a rebuild that is interrupted keeps the old result, and the next instance completes it', async () => {
  const { root, deploy, run } = await securedCluster();
  const stop = new AbortController();
  const old = await deploy(totals(() => 1, { revision: '1' }));
  // A task takes turns of 10 ms, and these records need longer.
  await Promise.all(Array.from({ length: 200 }, () => old.topics.orders.send(ORDER)));
  await expect.poll(rowOf(old.views.totals, 'ada')).toBe(200);
  await old.close();
  const pause = new Int32Array(new SharedArrayBuffer(4));
  const slow = () => {
    stop.abort();
    Atomics.wait(pause, 0, 0, 5);
    return 2;
  };
  const interrupted = await deploy(totals(slow, { revision: '2' }), { only: [] });
  await run(totals(slow, { revision: '2' }), { signal: stop.signal, only: ['views'] }).then(
    ({ done }) => done,
    (error: unknown) => expect(error).toMatchObject({ code: 'ABORTED' }),
  );
  const [{ offset }] = (await root.admin().fetchOffsets('shop.totals.view')).filter(
    ({ topic }) => topic === 'orders',
  );
  expect([offset > 0, offset < 200]).toEqual([true, true]);
  expect(await rowOf(interrupted.views.totals, 'ada')()).toBe(200);
  await run(totals(() => 2, { revision: '2' }));
  await expect.poll(rowOf(interrupted.views.totals, 'ada')).toBe(400);
});
