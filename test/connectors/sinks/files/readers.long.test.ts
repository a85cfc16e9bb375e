/** Checks that pyarrow and DuckDB read the output of a Parquet sink correctly. */

import { describe, expect, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { startCluster } from '../../../../src/testing/index.ts';
import { printJson, scalarText } from '../../../../src/values/json.ts';
import { Decimal, isNumeric } from '../../../../src/values/numbers.ts';
import { TimeValue } from '../../../../src/values/times.ts';
import { Branch, isFields, isList, type Value } from '../../../../src/values/value.ts';
import { sinkRecord } from '../records.ts';
import { datasetsOf, hasReaders } from './datasets.ts';
import { LANGUAGES, randomBatches, randomRecords } from './random-records.ts';
import { type CaseName, crashed, decoded, formsOf, sourcesOf } from './released.ts';
import { archived, type Config, jsonRecords, settingsOf } from './support.ts';
import { avro, avroRecord, typedRecord } from './typed-records.ts';

const SEEDS = Number(process.env.SEEDS ?? 25);
const PARQUET: Config = { format: 'parquet', timeFolders: 'hour' };

/** Whether a reader returned this value, as `read-datasets.py` prints it. Columns without a Parquet type have JSON text. */
function isSame(read: unknown, value: Value): boolean {
  if (value === null || read === null) return read === value;
  if (typeof read === 'string' && read === printJson(value)) return true;
  if (value instanceof Branch) return typeof read === 'object' && isSame(read, value.value);
  if (isList(value))
    return (
      Array.isArray(read) && read.length === value.length && value.every((item, at) => isSame(read[at], item))
    );
  if (isFields(value)) {
    const { additionalProperties, ...declared } = read as Record<string, unknown>;
    const fields = new Map(Object.entries(declared));
    const undeclared = new Map([...value].filter(([name]) => !fields.has(name)));
    return (
      (additionalProperties ?? '{}') === printJson(undeclared) &&
      [...fields].every(([name, each]) => isSame(each, value.get(name) ?? null))
    );
  }
  if (value instanceof TimeValue) {
    // DuckDB reads the maximum of any unit as infinity, and returns that in microseconds.
    const nanos = value.count === 2n ** 63n - 1n ? [value.nanos, value.count * 1_000n] : [value.nanos];
    return nanos.some((each) => read === `${value.kind}:${each}`);
  }
  if (value instanceof Uint8Array) return read === `bytes:${scalarText(value)}`;
  if (value instanceof Decimal) return read === `decimal:${value}` || read === String(value);
  // UUIDs are compared without regard to case.
  if (!isNumeric(value))
    return [value, String(value), /^[\w-]{36}$/.exec(String(value))?.[0].toLowerCase()].includes(
      read as string,
    );
  const [kind, text] = String(read).split(':');
  if (kind === 'int') return text === String(value);
  const number = typeof value === 'number' ? value : Number(String(value));
  const isRounded =
    /^\d+$/.test(String(value)) && typeof value !== 'number' && BigInt(number) !== BigInt(String(value));
  return !isRounded && Object.is(Number(text), kind === 'float32' ? Math.fround(number) : number);
}

/** The only values of these schemas that Parquet cannot hold. */
const UNFIT =
  /^[^:]+: (18446744073709551616|9007199254740993|"(0001-01-01|-292275055-05-16)T.*") does not fit/;

describe.skipIf(!hasReaders)('pyarrow and DuckDB (needs python)', () => {
  test.each(LANGUAGES)(
    'random %s records are read exactly or were rejected, for any split into batches',
    async (language) => {
      const runs = [];
      for (let seed = 1; seed <= SEEDS; seed++) {
        const { records } = randomRecords(language, seed);
        const config = { ...PARQUET, fileBytes: 200 };
        const whole = await archived([records], config);
        const split = await archived(randomBatches(records, seed), config);
        expect([split.objectStore.files, split.rejected], `seed ${seed}`).toEqual([
          whole.objectStore.files,
          whole.rejected,
        ]);
        for (const reason of Object.values(whole.rejected)) expect(reason, `seed ${seed}`).toMatch(UNFIT);
        runs.push({
          seed,
          objectStore: whole.objectStore,
          kept: records.filter(({ offset }) => !(offset in whole.rejected)),
        });
      }
      const written = runs.filter(({ kept }) => kept.length > 0);
      const datasets = datasetsOf(written.map(({ objectStore }) => objectStore));
      const wrong = written.flatMap(({ seed, kept }, index) =>
        Object.entries(datasets[index] ?? {}).flatMap(([reader, { error, rows }]) => {
          const values = rows.map(({ day, hour, ...fields }) => fields);
          const expected = kept.map(({ typedValue }) => typedValue?.value ?? null);
          return isSame(values, expected)
            ? []
            : [`seed ${seed}, ${reader}: ${error ?? JSON.stringify(values)} for ${printJson(expected)}`];
        }),
      );
      expect(wrong).toEqual([]);
    },
    SEEDS * 4_000,
  );

  test('declared types, fields named like directories, long numbers, and binary keys and headers', async () => {
    const logical = (type: string, logicalType: string) => ({ type, logicalType });
    const fields = {
      day: logical('int', 'date'),
      hour: logical('int', 'time-millis'),
      id: logical('string', 'uuid'),
      price: { type: 'bytes', logicalType: 'decimal', precision: 6, scale: 2 },
      at: logical('long', 'timestamp-micros'),
      local: logical('long', 'local-timestamp-nanos'),
      __filename: ['null', 'string'],
      lines: { type: 'array', items: avroRecord('Line', { count: 'int' }) },
    };
    const id = '123e4567-e89b-12d3-a456-426614174000';
    const order = `{"day":1,"hour":2,"id":"${id}","price":-19.99,"at":3,"local":4,"lines":[{"count":5}]}`;
    const binary = Uint8Array.of(0xff, 0);
    const numbers = [
      '{"id":9007199254740993,"big":18446744073709551615,"rate":0.1234567890123456789}',
      '{"rate":-1e3}',
    ];
    const [typed, json, whole] = datasetsOf(
      (
        await Promise.all([
          archived([[typedRecord(avro(avroRecord('Order', fields)), order)]], PARQUET),
          archived([jsonRecords(...numbers)], PARQUET),
          archived([[sinkRecord({ key: binary, value: '"1"', headers: [{ key: 'h', value: binary }] })]], {
            ...PARQUET,
            content: 'record',
          }),
        ])
      ).map(({ objectStore }) => objectStore),
    );
    expect(typed?.pyarrow.types).toEqual({
      day_: 'date32[day]',
      hour_: 'time32[ms]',
      id: 'fixed_size_binary[16]',
      price: 'decimal128(6, 2)',
      at: 'timestamp[us, tz=UTC]',
      local: 'timestamp[ns]',
      __filename_: 'string',
      lines: 'list<element: struct<count: int64>>',
      day: 'string',
      hour: 'int32',
    });
    for (const reader of ['pyarrow', 'duckdb'] as const) {
      expect(typed?.[reader].rows).toMatchObject([
        {
          day: expect.stringMatching(/^(1970-01-01|date:0)$/),
          day_: 'date:86400000000000',
          hour_: 'time:2000000',
          id,
          price: 'decimal:-19.99',
        },
      ]);
      expect(json?.[reader].rows).toMatchObject([
        {
          id: 'int:9007199254740993',
          big: 'decimal:18446744073709551615',
          rate: 'decimal:0.1234567890123456789',
        },
        { id: null, rate: 'decimal:-1000.0000000000000000000' },
      ]);
      expect(whole?.[reader].rows).toMatchObject([
        { key: null, keyBase64: '/wA=', headers: [{ key: 'h', value: 'bytes:/wA=' }], value: '"1"' },
      ]);
    }
  }, 60_000);

  test('a directory that a released sink started is read as a whole', async () => {
    await using cluster = await startCluster();
    const registry = `${cluster.nodes[0]?.url.replace('ws:', 'http:')}/registry`;
    const warn = vi.fn();
    const continued = async (name: CaseName, content: 'value' | 'record', values?: string[]) => {
      const config = { ...PARQUET, ...formsOf(name), content, registry };
      const records = await decoded(settingsOf(config), await sourcesOf(name, registry, 1, values));
      return (
        await archived([records], config, crashed(name, `parquet ${content}`).objectStore, {
          ...silentLogger,
          warn,
        })
      ).objectStore;
    };
    const [longIds, shortIds, ...others] = datasetsOf([
      await continued('longIds', 'value'),
      await continued('jsonSchema', 'value', ['{"id":9007199254740993,"more":false}']),
      ...(await Promise.all(
        (['avro', 'protobuf', 'jsonSchema', 'json'] as const).map((name) => continued(name, 'value')),
      )),
      ...(await Promise.all(
        (['avro', 'protobuf', 'jsonSchema'] as const).map((name) => continued(name, 'record')),
      )),
    ]);
    for (const { error, rows } of others.flatMap((read) => [read.pyarrow, read.duckdb])) {
      const [before, after] = rows.map(({ offset, ...fields }) => fields);
      expect([error, rows.length, after]).toEqual([undefined, 2, before]);
    }
    for (const reader of ['pyarrow', 'duckdb'] as const) {
      expect(shortIds?.[reader].rows).toMatchObject([{ id: 'int:1' }, { id: 'int:9007199254740993' }]);
      expect(longIds?.[reader].rows.map(({ id }) => id)).toEqual(Array(2).fill('float64:9007199254740992.0'));
    }
    expect(warn).toHaveBeenCalledExactlyOnceWith(
      expect.objectContaining({ column: 'id_exact' }),
      expect.anything(),
    );
    // Readers take their columns from the first file, which has no id_exact.
    const objectStore = await continued('longIds', 'value');
    objectStore.files.delete([...objectStore.files.keys()][0] ?? '');
    expect(datasetsOf([objectStore])[0]?.pyarrow.rows).toMatchObject([{ id_exact: '9007199254740993' }]);
  }, 60_000);
});
