import { expect, test } from 'vitest';
import { defineApp, typed } from '../../src/app/index.ts';
import { json, string } from '../../src/client/serde.ts';
import { rowOf, securedCluster } from './support.ts';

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
    expect(warnings.filter((line) => !line.includes('computed again'))).toEqual([]);
  },
);
