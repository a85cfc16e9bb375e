import { expect, test } from 'vitest';
import { ROOT } from '../releases/checkout.ts';
import { typeErrors } from '../releases/type-errors.ts';

const START = `import { json, Odradek, type OdradekOptions } from 'odradek';
import { OdradekLive } from 'odradek/live';
import { streams, type StreamsBuilder, TestDriver } from 'odradek/streams';
import { startCluster, type TestCluster } from 'odradek/testing';
type Total = { cents: number };
declare const options: OdradekOptions;`;

const TRUE = [
  "client.table<Total>('t', { value: json() }).get('ada')?.cents",
  "client.subscribe<number, Total>('t', { key: json(), value: json() })",
  "client.shareConsumer({ group: 'g', topics: [], value: json<Total>() })",
  "app.table<Total, number>('t', { key: json() })",
  "app.captured<Total, { id: number }>('t')",
  '[client, app, driver, cluster] satisfies [Odradek, StreamsBuilder, TestDriver, TestCluster]',
];
const FALSE = [
  "client.table('t').get('ada')?.length",
  "(await live.get('t', 'ada'))?.value.length",
  "cluster.client().table('t').get('ada')?.length",
  "client.subscribe<Total>('t')",
  "live.subscribe<number, Total>('t')",
  "client.shareConsumer<Uint8Array, Total>({ group: 'g', topics: [] })",
  "app.stream<Total, number>('t')",
  "driver.table<Total, number>('t')",
  "app.captured<Total, number>('t')",
];

const programOf = (edition: string, client = `{ bootstrap: '', ${edition} }`) =>
  [
    START,
    `const client = new Odradek(${client}), live = new OdradekLive({ bootstrap: '', ${edition} })`,
    `const app = streams(client, { applicationId: 'a' }), driver = new TestDriver({ ${edition} })`,
    `const cluster = await startCluster({ ${edition} })`,
    ...TRUE,
    ...FALSE.map((line) => (edition ? `// @ts-expect-error\n${line}` : line)),
  ].join(';\n');

test.each([true, false])(
  'with strict: %s, only the edition rejects types that disagree with a default serde',
  async (strict) => {
    const files = {
      'current.ts': programOf('edition: 2027'),
      'earlier.ts': programOf(''),
      'typed.ts': programOf('', 'options'),
    };
    expect(await typeErrors(ROOT, files, { strict })).toEqual([]);
  },
);
