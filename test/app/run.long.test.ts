import { once } from 'node:events';
import { describe, expect, onTestFinished, test } from 'vitest';
import * as z from 'zod';
import { defineApp } from '../../src/app/index.ts';
import { startApp } from '../../src/testing/index.ts';
import { rowOf, securedCluster, statesOf } from './support.ts';

const empty = defineApp({ name: 'shop', edition: 2027 });
const base = empty.topic('orders', { value: z.object({ by: z.string(), cents: z.int() }), partitions: 2 });
const counting = base.view('totals', ({ orders }, { count }) =>
  orders.groupBy(({ by }) => by).aggregate('total', { n: count() }),
);
const summing = base.view('totals', ({ orders }, { count, sum }) =>
  orders
    .filter(({ by }) => by !== 'bob')
    .groupBy(({ by }) => by)
    .aggregate('total', { n: count(), cents: sum(({ cents }) => cents) }),
);
const order = (by: string) => ({ partition: 0, value: { by, cents: 5 } });

describe('run', () => {
  test('requires apply, and runs only the selected parts', async () => {
    const { apply, run, cluster } = await securedCluster();
    await expect(run(base)).rejects.toThrow(/lacks the grants.*odradek apply/);
    await expect(run(base, { client: { bootstrap: cluster.bootstrap } })).rejects.toThrow(
      'does not have the application',
    );
    await apply(base);
    const app = counting.queue('mail', { value: z.string() }).worker('mail', () => {});
    await expect(run(app)).rejects.toThrow('lacks these parts of shop: view totals, queue mail');
    await apply(app);
    await expect(run(app, { only: ['mial' as never] })).rejects.toThrow('there is no part "mial"');
    await expect(run(app, { signal: AbortSignal.abort() })).rejects.toMatchObject({ code: 'ABORTED' });
    expect(statesOf(await run(app, { only: ['workers'] }))).toEqual(['mail running']);
    const running = await run(app, { only: ['totals'] });
    expect(running.health()).toMatchObject({ ok: true, parts: [{ name: 'totals' }] });
    await cluster.node(1).kill();
    await expect.poll(() => running.health()).toMatchObject({ ok: false, connection: 'unavailable' });
    await running.close({ timeoutMs: 100 });
    await running.done;
  });

  test('does not write the topic of another application, even with the permission', async () => {
    const { cluster } = await securedCluster();
    const shop = empty
      .topic('clicks', { value: z.int(), external: true })
      .connect({ bootstrap: cluster.bootstrap });
    onTestFinished(() => shop.close());
    // @ts-expect-error
    await expect(shop.topics.clicks.send({ value: 1 })).rejects.toThrow('can only be read');
  });

  test('keeps the views running until the jobs have finished, and releases a job at the time limit', async () => {
    const { deploy, run } = await securedCluster();
    const stop = new AbortController();
    const started: string[] = [];
    const app = counting
      .queue('jobs', { value: z.string(), track: true })
      .worker('jobs', async (job, context) => {
        started.push(`${job.value} ${job.attempt}`);
        if (job.value === 'endless') return void (await once(context.signal, 'abort'));
        await once(stop.signal, 'abort');
        await context.transaction((transaction) =>
          context.app.topics.orders.send(order('ada'), { transaction }),
        );
        await expect.poll(rowOf(context.app.views.totals, 'ada')).toEqual({ n: 1 });
        started.push('seen');
      });
    const first = await deploy(app, { signal: stop.signal });
    await first.queues.jobs.add('slow');
    await expect.poll(() => started).toHaveLength(1);
    stop.abort();
    expect(first.health().ok).toBe(false);
    await first.done;
    expect(statesOf(first)).toEqual(['totals stopped', 'jobs stopped']);
    const second = await run(app, { only: ['jobs'] });
    await second.queues.jobs.add('endless');
    await expect.poll(() => started).toHaveLength(3);
    await second.close({ timeoutMs: 2_000 });
    const third = await run(app, { only: ['jobs'] });
    await expect.poll(() => started).toEqual(['slow 1', 'seen', 'endless 1', 'endless 1']);
    await third.close({ timeoutMs: 0 });
  });

  test('reports a failed part, keeps the others running, and fails the test at stop', async () => {
    const app = counting
      .topic('clicks', { value: z.number(), external: true })
      .queue('echo', { value: z.number(), result: z.int(), progress: z.number().max(9), attempts: 1 })
      .worker('echo', ({ value }, { progress }) => progress(value).then(() => value));
    const shop = await startApp(app);
    onTestFinished(() => shop.cluster.stop());
    await shop.topics.clicks.send({ value: 1 });
    await expect(shop.topics.orders.send({ value: { by: 'a', cents: 0.5 } })).rejects.toThrow('cents: ');
    await shop.client.producer().send({ topic: 'orders', value: '{}' });
    await expect(shop.done).rejects.toThrow(/the view totals has failed.*by: /);
    expect(shop.health()).toMatchObject({ ok: false, parts: [{ state: 'failed' }, { state: 'running' }] });
    const { echo } = shop.queues;
    expect(await echo.request(1)).toBe(1);
    await expect(echo.add('1' as never)).rejects.toThrow('a job of echo');
    await expect(echo.request(0.5)).rejects.toThrow('the result of echo');
    await expect(echo.request(10)).rejects.toThrow('the progress of echo');
    await expect(shop.stop()).rejects.toMatchObject({ code: 'PART_FAILED' });
  });
});

describe('overlapping versions', () => {
  test('an old worker leaves a newer job and the newer settings alone', async () => {
    const { deploy, run, root, warnings } = await securedCluster();
    const v1 = empty
      .queue('jobs', { value: z.enum(['a']), attempts: 9, globalConcurrency: 3 })
      .worker('jobs', () => 'old');
    const v2 = empty
      .queue('jobs', { value: z.enum(['a', 'b']), attempts: 1 })
      .worker('jobs', (job) => `new ${job.attempt}`);
    await deploy(v1, { only: [] });
    const { jobs } = (await deploy(v2, { only: [] })).queues;
    const settings = await root.admin().describeConfigs({ group: 'jobs' });
    const old = await run(v1);
    expect(await root.admin().describeConfigs({ group: 'jobs' })).toEqual(settings);
    const results = Promise.all([jobs.request('b'), jobs.request('b', { jobId: 'tracked' })]);
    await expect
      .poll(() => warnings)
      .toEqual([expect.stringContaining('waits for a worker of another version')]);
    expect(await jobs.request('a')).toBe('old');
    await root.producer().send({ topic: 'jobs', value: '"stale"', timestamp: Date.now() - 11 * 60_000 });
    await expect.poll(() => jobs.countJobs()).toMatchObject({ failed: 1 });
    await run(v2);
    await old.close();
    expect(await results).toEqual(['new 1', 'new 1']);
  });

  test('a changed view waits for the old version, is rebuilt once that has stopped, and can be rolled back', async () => {
    const { deploy, run, root } = await securedCluster();
    const old = await deploy(counting);
    for (const by of ['ada', 'bob']) await old.topics.orders.send(order(by));
    await expect.poll(rowOf(old.views.totals, 'bob')).toEqual({ n: 1 });
    const v2 = summing.view('doubled', ({ totals }) => totals.map(({ n }) => 2 * n));
    const [a, b] = [await deploy(v2), await run(v2)];
    expect([a.health().ok, ...statesOf(a)]).toEqual([true, 'totals standby', 'doubled standby']);
    await a.topics.orders.send(order('ada'));
    await expect.poll(rowOf(a.views.totals, 'ada')).toEqual({ n: 2 });
    await old.close();
    await expect.poll(rowOf(a.views.doubled, 'ada')).toBe(4);
    await expect.poll(rowOf(a.views.totals, 'ada')).toEqual({ n: 2, cents: 10 });
    await expect.poll(rowOf(a.views.doubled, 'bob')).toBeUndefined();
    await expect
      .poll(async () => (await root.admin().describeStreamsGroup('shop.totals.view')).members)
      .toHaveLength(2);
    const back = await deploy(counting);
    await Promise.all([a.close(), b.close(), a.done, b.done]);
    await expect.poll(rowOf(back.views.totals, 'ada')).toEqual({ n: 2 });
  });

  test('an edited constant of a query applies to all records', async () => {
    const { deploy } = await securedCluster();
    const scaled = (factor: number) =>
      base.view('totals', ({ orders }, { sum }) =>
        orders
          .groupBy(({ by }) => by)
          .aggregate(
            'total',
            sum(({ cents }) => cents * factor),
          ),
      );
    const old = await deploy(scaled(1));
    await old.topics.orders.send(order('ada'));
    await expect.poll(rowOf(old.views.totals, 'ada')).toBe(5);
    await old.close();
    await expect.poll(rowOf((await deploy(scaled(100))).views.totals, 'ada')).toBe(500);
  });

  test('a new column is used after a join, whose stored rows lack it', async () => {
    const { deploy } = await securedCluster();
    const Ticket = z.object({ agent: z.string() });
    const version = <T extends { agent: string }>(value: z.ZodType<T>, weight: (ticket: T) => number) =>
      empty
        .topic('agents', { value: z.string(), compact: true })
        .topic('tickets', { value: value as z.ZodType<{ agent: string }>, compact: true })
        .view('load', ({ tickets, agents }, { sum }) =>
          tickets
            .join('j', agents, (ticket, name) => ({ ticket, name }), { on: ({ agent }) => agent })
            .groupBy(({ name }) => name)
            .aggregate(
              'n',
              sum(({ ticket }) => weight(ticket as T) * 2),
            ),
        );
    const old = await deploy(version(Ticket, () => 1));
    await old.topics.agents.send({ key: 'a', value: 'ada' });
    await old.topics.tickets.send({ key: '1', value: { agent: 'a' } });
    await expect.poll(rowOf(old.views.load, 'ada')).toBe(2);
    const next = await deploy(version(Ticket.extend({ rank: z.int().default(3) }), ({ rank }) => rank));
    await old.close();
    await Promise.race([next.done, expect.poll(rowOf(next.views.load, 'ada')).toBe(6)]);
    await next.close();
    const strict = deploy(version(Ticket.extend({ size: z.int() }), ({ size }) => size));
    await expect(strict.then(({ done }) => done)).rejects.toThrow(/size: .*give a new field a default/);
  });

  test('a view whose former input was pruned names the remedy', async () => {
    const { apply, deploy, run } = await securedCluster();
    const old = await deploy(counting);
    await old.topics.orders.send(order('ada'));
    await expect.poll(rowOf(old.views.totals, 'ada')).toEqual({ n: 1 });
    await old.close();
    const v2 = empty
      .topic('sales', { value: z.string() })
      .view('totals', ({ sales }, { count }) => sales.groupByKey().aggregate('total', { n: count() }));
    const pruning = { prune: true, deleteData: true };
    await expect(apply(v2, pruning)).rejects.toThrow('prunes its former input orders');
    await apply(v2, { ...pruning, revisions: [] });
    await expect((await run(v2)).done).rejects.toThrow(/was pruned.*give the view a new name/);
  });

  test('state that cannot be computed again is kept', async () => {
    const { deploy, root, warnings } = await securedCluster();
    const kept = empty
      .topic('orders', {
        value: z.object({ by: z.string(), cents: z.int() }),
        partitions: 2,
        configs: { 'retention.ms': -1 },
      })
      .topic('prices', { value: z.int(), compact: true });
    const totals = (name: string) =>
      kept.view(name, ({ orders }, { count }) => orders.groupBy(({ by }) => by).aggregate('n', count()), {
        revision: '1',
      });
    const changes = kept.view('changes', ({ prices }, { count }) =>
      prices.toStream().groupByKey().aggregate('n', count()),
    );
    const old = await deploy(totals('totals').include(changes));
    await old.topics.orders.send(order('ada'));
    await old.topics.prices.send({ key: 'a', value: 1 });
    await expect.poll(rowOf(old.views.totals, 'ada')).toBe(1);
    await expect.poll(rowOf(old.views.changes, 'a')).toBe(1);
    await root.admin().deleteRecords([{ topic: 'orders', partition: 0, offset: 1 }]);
    const other = (name: string) =>
      kept.view(name, ({ prices }, { sum }) =>
        prices
          .toStream()
          .groupByKey()
          .aggregate(
            'n',
            sum((n) => n),
          ),
      );
    await expect(deploy(other('totals'))).rejects.toThrow('orders no longer has its first records');
    await expect(deploy(other('changes'))).rejects.toThrow('past rows of a table');
    const extended = kept.view(
      'totals',
      ({ orders }, { count }) =>
        orders
          .groupBy(({ by }) => by)
          .aggregate('n', count())
          .keyBy('upper', (_, by) => by.toUpperCase()),
      { revision: '1' },
    );
    const next = await deploy(extended.include(totals('late')));
    expect(statesOf(next)).toEqual(['totals standby', 'late running']);
    expect(warnings.join()).toContain('The new view lacks the records');
    await old.close();
    await expect.poll(rowOf(next.views.totals, 'ADA')).toBe(1);
  });

  test('a worker waits with an unknown key, does not repeat a wrong result, and reports a lost grant', async () => {
    const { deploy, root, warnings } = await securedCluster();
    const seen: unknown[] = [];
    const running = await deploy(
      empty.queue('jobs', { value: z.object({ n: z.number() }), result: z.int() }).worker('jobs', (job) => {
        seen.push([job.constructor.name, job.value]);
        return job.value.n;
      }),
    );
    await root.queue('jobs').add({ n: 1, dryRun: true });
    await expect.poll(() => warnings.join()).toMatch(/waits for a worker.*dryRun/);
    await expect(running.queues.jobs.request({ n: 0.5 })).rejects.toThrow('the result of jobs');
    expect(seen).toEqual([['AcquiredJob', { n: 0.5 }]]);
    await root
      .admin()
      .createAcls([
        { permission: 'deny', principal: 'User:shop', resource: 'group', name: 'jobs', operation: 'read' },
      ]);
    await expect.poll(() => running.health()).toMatchObject({ ok: false, parts: [{ state: 'retrying' }] });
  });
});
