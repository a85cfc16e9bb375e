/** A replay, a restart or an outage must not change the results of an application. */

import { expect, test } from 'vitest';
import { count, json, type StreamsApp, string, tumbling } from '../../../src/streams/index.ts';
import { setUp } from './support.ts';

type Cluster = Awaited<ReturnType<typeof setUp>>;
type Event = { readonly id: string; readonly at: number };

const MINUTE = 60_000;
const HOUR = 60 * MINUTE;
const range = (length: number): number[] => Array.from({ length }, (_, i) => i);
const nowOf = (t: Cluster): number => Math.floor(t.world.node('test').platform.clock.wallMs());
/** Returns a full hour that is at least that many hours ago. */
const hoursAgo = (t: Cluster, hours: number): number => (Math.floor(nowOf(t) / HOUR) - hours) * HOUR;

const events = (app: StreamsApp, topic = 'in') =>
  app.stream(topic, { value: json<Event>(), timestamp: ({ at }) => at });

const write = (t: Cluster, topic: string, all: readonly Event[], keyOf = ({ id }: Event) => id) =>
  t.run(
    t.producer.sendMany(all.map((event) => ({ topic, key: keyOf(event), value: JSON.stringify(event) }))),
  );

const values = async (t: Cluster, topic = 'out') =>
  (await t.read(topic)).map(({ value }) => JSON.parse(value ?? 'null'));

const countPer = (ms: number) => (app: StreamsApp) =>
  events(app)
    .groupBy(({ id }) => id.slice(-1))
    .window(tumbling({ ms }))
    .aggregate('counts', count())
    .final()
    .map(({ value }) => value)
    .to('out');

test.each([1, 2])('a backlog is regrouped into complete windows by %i instances', async (instances) => {
  const t = await setUp({ in: 3, out: 1 });
  const start = hoursAgo(t, 2);
  await write(
    t,
    'in',
    range(3601).map((i) => ({ id: `${i}`, at: start + i * 1000 })),
  );
  const apps = range(instances).map(() => t.launch(countPer(5 * MINUTE)).app);
  await t.wait(15_000);
  expect(await values(t)).toEqual(range(120).map(() => 30));
  for (const app of apps) expect(app.metrics().recordsLate).toBe(0);
});

test('a left join waits for its repartitioned side, and a window waits for its unmatched results', async () => {
  const t = await setUp({ orders: 3, payments: 2, out: 1, unpaid: 1 });
  const start = hoursAgo(t, 2);
  const orders = range(2000).map((i) => ({ id: `${i}`, at: start + i * 1000 }));
  const end = { id: 'end', at: start + HOUR + 10 * MINUTE };
  const payments = orders.filter((_, i) => i % 40 !== 0).map(({ id, at }) => ({ id, at: at + 5000 }));
  await write(t, 'orders', [...orders, end]);
  await write(t, 'payments', [...payments, end], ({ id }) => `payment-${id}`);
  const { app } = t.launch((app) => {
    const paid = events(app, 'payments').keyBy(({ id }) => id);
    const unpaid = events(app, 'orders')
      .leftJoin('paid', paid, (order, payment) => (payment ? '' : order.id), { within: { minutes: 5 } })
      .filter((id) => id !== '');
    unpaid.to('unpaid');
    unpaid
      .groupBy(() => 'all')
      .window(tumbling({ seconds: 80 }))
      .aggregate('counts', count())
      .final()
      .map(({ value }) => value)
      .to('out');
  });
  await t.wait(15_000);
  expect((await values(t, 'unpaid')).map(Number).sort((a, b) => a - b)).toEqual(range(50).map((i) => 40 * i));
  expect(await values(t)).toEqual(range(25).map(() => 2));
  expect(app.metrics().recordsLate).toBe(0);
});

test('a stream waits for a table that a key deserializer sends through a repartition topic', async () => {
  const t = await setUp({ in: 3, rows: 3, out: 1 });
  const at = hoursAgo(t, 1);
  const ids = range(1000).map(String);
  await t.run(
    t.producer.sendMany(ids.map((id) => ({ topic: 'rows', key: `#${id}`, value: id, timestamp: at }))),
  );
  await write(
    t,
    'in',
    ids.map((id, i) => ({ id, at: at + 1 + i })),
  );
  const key = { deserialize: (bytes: Uint8Array) => string.deserialize(bytes, '').slice(1) };
  const { app } = t.launch((app) =>
    events(app)
      .join('joined', app.table('rows', { key }), (_, row) => row)
      .to('out'),
  );
  await t.wait(5_000);
  expect(await t.table()).toEqual(Object.fromEntries(ids.map((id) => [id, Number(id)])));
  expect(app.metrics().joinMisses).toBe(0);
});

test.each([
  ['loaded', 100],
  ['as-of', 0],
] as const)('the %s join with a newer table joins %i records, live and replayed', async (table, joined) => {
  const t = await setUp({ in: 2, rows: 2, live: 1, replay: 1 });
  const ids = range(100).map(String);
  const launch = (applicationId: string) =>
    t.launch(
      (app) =>
        events(app)
          .join('joined', app.table('rows'), (_, row) => row, { table })
          .to(applicationId),
      { applicationId },
    );
  await t.send(ids, 1, 'rows');
  const live = launch('live');
  await live.processed(100);
  await write(
    t,
    'in',
    ids.map((id) => ({ id, at: hoursAgo(t, 24) })),
  );
  const replay = launch('replay');
  for (const [topic, { app, processed, warnings }] of Object.entries({ live, replay })) {
    await processed(200);
    expect(await t.read(topic)).toHaveLength(joined);
    expect(app.metrics().joinMisses).toBe(100 - joined);
    expect(warnings.some(({ message }) => message.includes("{ table: 'loaded' }"))).toBe(joined === 0);
  }
});

test.each([
  [{}, 1],
  [{ grace: 0 }, 'none'],
])(
  'a join with the options %j and a row that is written 150 ms after the record gives %j',
  async (options, result) => {
    const t = await setUp({ in: 1, rows: 1, out: 1 });
    const { runs, processed } = t.launch((app) =>
      events(app)
        .leftJoin('joined', app.table('rows'), (_, row) => row ?? 'none', options)
        .to('out'),
    );
    await runs(1);
    const at = nowOf(t);
    await write(t, 'in', [{ id: 'a', at }]);
    await t.wait(150);
    await t.run(t.producer.send({ topic: 'rows', key: 'a', value: '1', timestamp: at }));
    await processed(2);
    expect(await values(t)).toEqual([result]);
  },
);

test('an as-of join finds the version of its time in a table whose keys are in no order', async () => {
  const t = await setUp({ in: 1, rows: 1, out: 1 });
  const start = hoursAgo(t, 1);
  const rows = [
    ['new', 900],
    ['a', 100],
    ['a', 300],
  ] as const;
  await t.run(
    t.producer.sendMany(
      rows.map(([key, ms]) => ({ topic: 'rows', key, value: `${ms}`, timestamp: start + ms })),
    ),
  );
  await write(
    t,
    'in',
    [50, 200, 400].map((ms) => ({ id: 'a', at: start + ms })),
  );
  const { processed } = t.launch((app) =>
    events(app)
      .leftJoin('joined', app.table('rows'), (_, row) => row ?? 'none')
      .to('out'),
  );
  await processed(6);
  expect(await values(t)).toEqual(['none', 100, 300]);
});

test.each([
  ['differ', 1000],
  ['are equal', 0],
])(
  'a global table keeps the newest row of keys that new partitions have moved, if timestamps %s',
  async (_, ms) => {
    const t = await setUp({ in: 1, prices: 2, out: 1 });
    const ids = range(60).map(String);
    const at = hoursAgo(t, 1);
    const setPrices = (priceOf: (id: string) => string | null, timestamp: number) => {
      const producer = t.program(`shop-${priceOf('1')}`).client.producer();
      return t.run(
        producer.sendMany(ids.map((key) => ({ topic: 'prices', key, value: priceOf(key), timestamp }))),
      );
    };
    const newPrice = (id: string) => (Number(id) % 4 === 0 ? null : '2');
    await setPrices(() => '1', at);
    await t.run(t.admin.createPartitions('prices', 5));
    await t.wait(100);
    await setPrices(newPrice, at + ms);
    await t.send(ids);
    const { processed } = t.launch((app) =>
      app
        .stream('in')
        .leftJoin('priced', app.globalTable('prices'), (_, price) => price ?? 'none')
        .to('out'),
    );
    await processed(60);
    expect(await t.table()).toEqual(Object.fromEntries(ids.map((id) => [id, newPrice(id) ? 2 : 'none'])));
  },
);

test.each([false, true])(
  'wall-clock timers wait for the backlog after downtime (keyBy: %s)',
  async (isRekeyed) => {
    const t = await setUp({ in: 3, out: 1 });
    const devices = range(1500).map(String);
    const alertOnSilence = (app: StreamsApp) =>
      (isRekeyed ? app.stream('in').keyBy((_, key) => `device-${key}`) : app.stream('in'))
        .process<number, string>('deadlines', {
          onRecord(_, context) {
            if (context.state) context.clearTimer(context.state, 'wall');
            context.state = context.now + 20_000;
            context.setTimer(context.state, 'wall');
          },
          onTimer: (_, context) => context.emit('silent'),
        })
        .to('out');
    await t.send([...devices, 'broken']);
    const first = t.launch(alertOnSilence);
    await first.processed(isRekeyed ? 3002 : 1501);
    await first.stop();
    for (let i = 0; i < 2; i++) {
      await t.wait(12_000);
      await t.send(devices);
    }
    t.launch(alertOnSilence);
    await t.wait(5_000);
    expect(await t.table()).toEqual({ [isRekeyed ? 'device-broken' : 'broken']: 'silent' });
  },
);

test('the quiet period that closes an idle window spans restarts', async () => {
  const t = await setUp({ in: 2, out: 1 });
  const launch = () =>
    t.launch((app) =>
      events(app)
        .groupBy(() => 'all')
        .window(tumbling({ seconds: 1, idle: { seconds: 15 } }))
        .aggregate('counts', count())
        .final()
        .map(({ value }) => value)
        .to('out'),
    );
  await write(t, 'in', [{ id: 'a', at: nowOf(t) }]);
  for (const results of [[], [1]]) {
    const { stop } = launch();
    await t.wait(8_000);
    await stop();
    expect(await values(t)).toEqual(results);
  }
});

test('a partition with unread records holds back the watermark while its instance is down', async () => {
  const t = await setUp({ in: 2, out: 1 });
  const start = hoursAgo(t, 1);
  const [first, second] = range(2).map(() => t.launch(countPer(1000), { idleTimeoutMs: 1_500 }));
  await first.runs(2);
  await second.runs(2);
  second.machine.processCrash();
  for (const i of range(13)) {
    const value = JSON.stringify({ id: 'a', at: start + 1000 * i });
    await t.run(t.producer.sendMany(range(2).map((partition) => ({ topic: 'in', partition, value }))));
    await t.wait(500);
  }
  await first.runs(4);
  await t.wait(2_000);
  expect(await values(t)).toEqual(range(12).map(() => 2));
});

test('an idle window does not close while an earlier window holds a result for it', async () => {
  const t = await setUp({ in: 1, out: 1 });
  const start = hoursAgo(t, 1);
  t.launch((app) =>
    events(app)
      .groupByKey()
      .window(tumbling({ seconds: 1 }))
      .aggregate('seconds', count())
      .final()
      .groupBy(() => 'all')
      .window(tumbling({ seconds: 2, idle: { seconds: 1 } }))
      .aggregate('pairs', count())
      .final()
      .map(({ value }) => value)
      .to('out'),
  );
  for (const times of [[0, 1000], [2000]]) {
    await write(
      t,
      'in',
      times.map((ms) => ({ id: 'a', at: start + ms })),
    );
    await t.wait(5_000);
  }
  expect(await values(t)).toEqual([2]);
});

test.each([
  ['two hours ahead', (now: number) => now + 2 * HOUR],
  ['in the year 2100', () => Date.UTC(2100, 0)],
])('an event time %s follows the error policy and moves no clock', async (_, futureOf) => {
  const t = await setUp({ in: 1, out: 1 });
  const start = hoursAgo(t, 1);
  const times = [start, futureOf(nowOf(t)), start + 1, start + 2, start + MINUTE];
  await write(
    t,
    'in',
    times.map((at) => ({ id: 'a', at })),
  );
  expect(await t.launch(countPer(MINUTE)).failure()).toMatchObject({
    offset: 1,
    message: expect.stringContaining('timestampAheadMsMax'),
  });
  const { app } = t.launch(countPer(MINUTE), { onError: { deadLetterTopic: 'dead' } });
  await t.wait(3_000);
  expect(await values(t)).toEqual([3]);
  expect(await values(t, 'dead')).toEqual([{ id: 'a', at: times[1] }]);
  expect(app.metrics()).toMatchObject({ recordsLate: 0, recordsFailed: 1 });
});
