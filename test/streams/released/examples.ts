/** A program that runs unchanged on every release, and whose results show which semantics are in force. */

import type * as Streams from '../../../src/streams/index.ts';
import { setUp } from '../runtime/support.ts';

const HOUR_MS = 3_600_000;
const PAGES = Array.from({ length: 10 }, (_, i) => `page-${i}`);

/** The results after 11 clicks on each page. */
export const RESULTS = {
  1: { clicks: 110, names: ['Ada', 'Bob'], status: 'arrived last' },
  2: { clicks: 110, names: ['Bob, mistyped'], status: 'newest' },
};

export async function examplesIn() {
  const t = await setUp({ clicks: 3, hourly: 3, orders: 2, customers: 2, named: 1, events: 1, status: 1 });
  // The clicks and their windows have timestamps in 1970.
  for (const topic of ['clicks', 'hourly'])
    await t.run(t.admin.alterConfigs({ topic }, { 'retention.ms': -1 }));
  const nowMs = Math.floor(t.world.node('test').platform.clock.wallMs());
  const send = async (records: [topic: string, key: string, value: unknown, timestamp: number][]) => {
    for (const [topic, key, value, timestamp] of records)
      await t.run(t.producer.send({ topic, key, value: JSON.stringify(value), timestamp }));
    await t.wait(2_000);
  };
  const values = async (topic: string) => (await t.read(topic)).map(({ value }) => JSON.parse(value ?? ''));
  return {
    ...t,
    define(app: Streams.StreamsApp, { count, tumbling }: Pick<typeof Streams, 'count' | 'tumbling'>): void {
      app
        .stream('clicks')
        .groupByKey()
        .window(tumbling({ hours: 1 }))
        .aggregate('hourly', count())
        .updates()
        .to('hourly');
      app
        .stream<{ at: number }>('orders', { timestamp: ({ at }) => at })
        .join('named', app.table('customers'), (_, name) => name)
        .to('named');
      app
        .stream('events')
        .keyBy(() => 'device')
        .toTable('status')
        .to('status');
    },
    /** Clicks on each of 10 pages. In this hour, 6 of their windows have another partition in each semantics. */
    async click(times: number): Promise<void> {
      for (let i = 0; i < times; i++) await send(PAGES.map((page) => ['clicks', page, 1, 16 * HOUR_MS]));
    },
    async sendTheRest(): Promise<void> {
      // One row is written after the time of its order, and the other is corrected after it.
      await send([
        ['customers', 'bob', 'Bob, mistyped', nowMs - 2 * HOUR_MS],
        ['customers', 'bob', 'Bob', nowMs],
        ['customers', 'ada', 'Ada', nowMs],
      ]);
      await send([
        ['orders', 'ada', { at: nowMs - HOUR_MS }, nowMs],
        ['orders', 'bob', { at: nowMs - HOUR_MS }, nowMs],
        ['events', 'a', 'newest', nowMs],
        ['events', 'b', 'arrived last', nowMs - 1],
      ]);
    },
    async results() {
      // Compaction and the tasks of a reader keep one row for each key in each partition.
      const rows = new Map(
        (await t.read('hourly')).map(({ partition, key, value }) => [`${partition} ${key}`, value]),
      );
      return {
        clicks: [...rows.values()].reduce((total, row) => total + JSON.parse(row ?? '').value, 0),
        names: (await values('named')).sort(),
        status: (await values('status')).at(-1),
      };
    },
  };
}
