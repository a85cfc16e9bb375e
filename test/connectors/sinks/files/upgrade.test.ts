/** Checks that sinks can continue directories and indexes written by an earlier release. */

import { parquetMetadata } from 'hyparquet';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { openSearch } from '../../../../src/connectors/sinks/opensearch/index.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import { startCluster, type TestCluster } from '../../../../src/testing/index.ts';
import { CASES, type CaseName, crashed, decoded, formsOf, released, sourcesOf } from './released.ts';
import { archived, type Config, type MemoryObjectStore, settingsOf, storeOn } from './support.ts';

let cluster: TestCluster;
let registry: string;
beforeAll(async () => {
  cluster = await startCluster();
  registry = `${cluster.nodes[0]?.url.replace('ws:', 'http:')}/registry`;
});
afterAll(() => cluster?.stop());

const NAMES = Object.keys(CASES) as CaseName[];
const configOf = (name: CaseName, more: Config): Config => ({
  ...formsOf(name),
  registry,
  timeFolders: 'hour',
  ...more,
});
const recordsOf = async (name: CaseName, from: number) =>
  decoded(settingsOf(configOf(name, {})), await sourcesOf(name, registry, from));

const columnsOf = ({ files }: MemoryObjectStore) =>
  Array.from(files.values(), ({ bytes }) =>
    parquetMetadata(new Uint8Array(bytes).buffer)
      .schema.slice(1)
      .map(({ name, type, converted_type }) => `${name} ${converted_type ?? type}`)
      .sort(),
  );

describe.each(NAMES.filter((name) => name !== 'longIds'))('%s', (name) => {
  test.each([
    ['json', 'value'],
    ['json', 'record'],
    ['parquet', 'value'],
    ['parquet', 'record'],
  ] as const)(
    'the sink recovers after the last file, and writes the same form (%s, %s)',
    async (format, content) => {
      const { objectStore, group } = crashed(name, `${format} ${content}`);
      const config = configOf(name, { format, content });
      expect(await storeOn(objectStore, config).position(group.partition())).toBe(1);
      await archived([await recordsOf(name, 1)], config, objectStore);
      const [before, after] =
        format === 'parquet'
          ? columnsOf(objectStore)
          : Object.values(objectStore.texts).map((text) => ({ ...JSON.parse(text), offset: 0 }));
      expect(after).toEqual(before);
    },
  );
});

test('a directory keeps its value types across restarts, unless valueTypes names others', async () => {
  const prices = async (
    objectStore: MemoryObjectStore | undefined,
    ...runs: NonNullable<Config['valueTypes']>[]
  ) => {
    let last = objectStore;
    for (const [offset, valueTypes] of runs.entries())
      last = (await archived([await recordsOf('avro', offset + 1)], configOf('avro', { valueTypes }), last))
        .objectStore;
    return Object.values(last?.texts ?? {}).map((text) => JSON.parse(text).price);
  };
  const old = () => crashed('avro', 'json value').objectStore;
  expect(await prices(undefined, 'auto', 'auto')).toEqual(['19.99', '19.99']);
  expect(await prices(undefined, 'legacy', 'auto')).toEqual(['B88=', 'B88=']);
  expect(await prices(old(), 'logical')).toEqual(['B88=', '19.99']);
  // The released files have expired.
  const { objectStore } = await archived([await recordsOf('avro', 9)], configOf('avro', {}), old());
  objectStore.files.delete(released().avro['json value'].name);
  expect(await prices(objectStore, 'auto')).toEqual(['B88=', 'B88=']);
});

test.each(['', 'PAR1 corrupt \x08\0\0\0PAR1'])(
  'the unreadable first file %j does not stop the sink',
  async (content) => {
    const { objectStore } = crashed('json', 'parquet value');
    objectStore.files.set(released().json['parquet value'].name, {
      bytes: Buffer.from(content),
      metadata: {},
    });
    await archived([await recordsOf('json', 1)], configOf('json', { format: 'parquet' }), objectStore);
    expect(objectStore.files.size).toBe(2);
  },
);

async function bulkOf(name: CaseName, more: object = {}): Promise<string[]> {
  const config = { topics: 'orders', group: 'g', url: 'http://127.0.0.1:1', mode: 'upsert', registry };
  const settings = checkedSettings(openSearch.keys, { ...config, ...formsOf(name), ...more });
  return (await openSearch.preview(settings, await recordsOf(name, 0))).split('\n');
}

test.each(['protobuf', 'jsonSchema', 'json'] as const)(
  'OpenSearch gets the same id and document (%s)',
  async (name) => {
    expect(await bulkOf(name)).toEqual(released()[name].bulk.split('\n'));
  },
);

test('OpenSearch gets the same id and field types for Avro, with decimals and floats as they were written', async () => {
  const [action, document = ''] = released().avro.bulk.split('\n');
  const readable = document.replace('B88=', '19.99').replace('0.10000000149011612', '0.1');
  expect(await bulkOf('avro')).toEqual([action, readable, '']);
});

test('OpenSearch gets ISO times and the standard JSON of Protobuf with valueTypes: logical', async () => {
  const [, document] = await bulkOf('protobuf', { valueTypes: 'logical' });
  expect(document).toContain('"state":"PAID","at":"2026-12-24T08:00:00.500Z"');
});
