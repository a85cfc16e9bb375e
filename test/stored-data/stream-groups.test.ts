/** The rows that the aggregates of `views` keep in stores and changelogs. A later release must read them as they are. */

import { expect, test } from 'vitest';
import {
  ascending,
  countDistinct,
  mean,
  min,
  sum,
  TestDriver,
  top,
  tumbling,
} from '../../src/streams/index.ts';
import { watchSets } from '../streams/dsl/support.ts';

type Sale = { shop?: string; item: string; price: string };

const AGGREGATES = {
  items: countDistinct((sale: Sale) => sale.item),
  mean: mean((sale: Sale) => sale.price),
  min: min((sale: Sale) => sale.price),
  sum: sum((sale: Sale) => sale.price),
  top: top(1, (sale: Sale) => [sale.price, ascending(sale.item)]),
};

function storedRows(define: (driver: TestDriver) => unknown): string[] {
  const sets = watchSets();
  const driver = new TestDriver({ views: true });
  define(driver);
  driver.send('sales', [
    { key: 1, value: { item: 'é t', price: '19.90' }, timestamp: 1 },
    { key: 2, value: { item: 'b', price: '-0.5' }, timestamp: 2 },
  ]);
  return sets
    .rows()
    .map(
      ([key, text]) =>
        `${JSON.stringify(key).replace('\uFDD0', '<FDD0>').replace('\uFDD1', '<FDD1>')} ${text}`,
    );
}

test('the group of a table', () => {
  const rows = storedRows((driver) =>
    driver
      .table<Sale>('sales')
      .groupBy((sale) => sale.shop)
      .aggregate('totals', AGGREGATES),
  );
  expect(rows.join('\n')).toMatchInlineSnapshot(`
    ""<FDD0>null" $[2,[2,[[0,2],[[{"$":["decimal",[{"$":["bigint","1940"]},2]]},{"s2":1,"s1":1}],2],[["Binnnnnnnnni~\\n\\"-0.5\\""],[1,2,["Binnnnnnnnni~\\n\\"-0.5\\"","D5000000002199 \\n\\"19.90\\""]]],[{"$":["decimal",[{"$":["bigint","1940"]},2]]},{"s2":1,"s1":1}],[["Zinnnnnnnnlmee~E~0000e9!20t \\n{\\"item\\":\\"é t\\",\\"price\\":\\"19.90\\"}"],[2,2,["Zinnnnnnnnlmee~E~0000e9!20t \\n{\\"item\\":\\"é t\\",\\"price\\":\\"19.90\\"}","Zinnnnnnnnlmee~E~0000e9!20t \\n{\\"item\\":\\"é t\\",\\"price\\":\\"19.90\\"}"]]]]]]
    "<FDD1>{0:b" [0,1]
    "<FDD1>{0:é t" [0,1]
    "<FDD1>{1:Binnnnnnnnni~\\n\\"-0.5\\"" [0,[1,["D5000000002199 \\n\\"19.90\\""]]]
    "<FDD1>{1:D5000000002199 \\n\\"19.90\\"" [0,[1,[]]]
    "<FDD1>{2:Zinnnnnnnnlmee~E~0000e9!20t \\n{\\"item\\":\\"é t\\",\\"price\\":\\"19.90\\"}" [0,[1,["\\\\50000000005 Eb \\n{\\"item\\":\\"b\\",\\"price\\":\\"-0.5\\"}"]]]
    "<FDD1>{2:\\\\50000000005 Eb \\n{\\"item\\":\\"b\\",\\"price\\":\\"-0.5\\"}" [0,[1,[]]]
    "<FDD1>{sequence" [0,3]"
  `);
});

test('the window of a stream', () => {
  const rows = storedRows((driver) =>
    driver
      .stream<Sale>('sales')
      .groupBy((sale) => sale.shop)
      .window(tumbling({ ms: 10 }))
      .aggregate('totals', AGGREGATES)
      .final()
      .to('out'),
  );
  expect(rows.join('\n')).toMatchInlineSnapshot(`
    ""#watermark" [0,2]
    "w<FDD0>null\\u0000a0b10" $[2,[[0,2,"b"],[[{"$":["decimal",[{"$":["bigint","1940"]},2]]},{"s2":1,"s1":1}],2],"-0.5",[{"$":["decimal",[{"$":["bigint","1940"]},2]]},{"s2":1,"s1":1}],["Zinnnnnnnnlmee~E~0000e9!20t \\n{\\"item\\":\\"é t\\",\\"price\\":\\"19.90\\"}"]]]
    "<FDD1>{0:b" [0,"é t"]
    "<FDD1>{0:é t" [0,null]
    "<FDD1>{sequence" [0,1]"
  `);
});

test('special numbers and timestamps', () => {
  const prices = ['NaN', 'Infinity', '-Infinity'];
  const [row] = storedRows((driver) =>
    driver
      .table<Sale>('sales')
      .groupBy(() => 'all')
      .aggregate('totals', {
        ...Object.fromEntries(prices.map((price) => [price, sum(() => price)])),
        time: min(() => '2026-01-01T10:00:00.500Z'),
      }),
  );
  for (const part of ['{"?0":2}', '{"+0":2}', '{"-0":2}', '"E2026-01-01T10:00:00.5 '])
    expect(row).toContain(part);
});
