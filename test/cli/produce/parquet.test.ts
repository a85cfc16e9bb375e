import { closeSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, test } from 'vitest';
import { draw } from '../../schemas/serdes/random-values.ts';
import { produced, sourceOf } from '../support/input.ts';

const directory = mkdtempSync(join(tmpdir(), 'odradek-parquet-'));
afterAll(() => rmSync(directory, { recursive: true }));

/** Written by pyarrow, with all six codecs: see fixtures/write.py. */
const fixture = (name: string) => readFileSync(join(import.meta.dirname, 'fixtures', `${name}.parquet`));

async function read(bytes: Uint8Array, keyField?: string) {
  const path = join(directory, 'input');
  writeFileSync(path, bytes);
  const fd = openSync(path, 'r');
  return produced({ ...sourceOf([]), fd }, { input: 'parquet', keyField }).finally(() => closeSync(fd));
}

const ROWS = [
  '{"long":9223372036854775807,"unsigned":18446744073709551615,"small":4294967295,"money":19.90,' +
    '"wide":1234567890123456789012345678.0123456789,"float":0.1,"day":"2024-02-29","time":"23:59:59.999999999",' +
    '"instant":"2024-01-01T12:00:00.123456789Z","local":"2024-01-01T12:00:00.123456","bytes":"/wA=","text":"\ufeffé",' +
    '"uuid":"00000000-0000-0000-0000-000000000001","map":{"2":true,"1":null},' +
    '"points":[{"__proto__":1,"a.b":[[1,null],[],null]},null]}',
  '{"long":null,"unsigned":null,"small":null,"money":null,"wide":null,"float":null,"day":null,"time":null,' +
    '"instant":null,"local":null,"bytes":null,"text":null,"uuid":null,"map":null,"points":null}',
  '{"long":-1,"unsigned":0,"small":0,"money":-0.01,"wide":null,"float":"-Infinity","day":"1969-12-31",' +
    '"time":"00:00:00","instant":"1969-12-31T23:59:59.999999999Z","local":null,"bytes":"","text":"","uuid":null,' +
    '"map":{},"points":[]}',
];

test.each(['v1', 'v2'])('every logical type is exact in %s pages', async (name) => {
  expect(await read(fixture(name), 'long')).toMatchObject({
    values: ROWS,
    keys: ['9223372036854775807', null, '-1'],
  });
});

test('a truncated file and another format are rejected with the cause', async () => {
  for (const bytes of [fixture('v1').subarray(0, -1), Buffer.from('a,b\n'), Buffer.alloc(0)])
    await expect(read(bytes)).rejects.toThrow('it is not a Parquet file, or it is truncated');
});

test('a corrupt page is rejected with its column', async () => {
  const bytes = fixture('v2');
  bytes[bytes.indexOf(Buffer.from('ffffffffffffff7f', 'hex'))] = 0;
  await expect(read(bytes)).rejects.toThrow(
    'row 1 of the Parquet file cannot be read: column long: the checksum',
  );
});

test('a run of two billion levels without a value is rejected', async () => {
  const bytes = fixture('v1');
  const levels = bytes.indexOf(Buffer.from('020000000305', 'hex'));
  expect(levels).toBeGreaterThan(0);
  bytes.write('05000000feffffff0f', levels, 'hex');
  await expect(read(bytes)).rejects.toThrow('column long: a page is truncated');
});

test('a file with a random corrupt byte has three rows, or is rejected as a Parquet file', async () => {
  const below = draw(1);
  for (let run = 0; run < Number(process.env.FUZZ_RUNS ?? 200); run++) {
    const bytes = fixture(run % 2 === 0 ? 'v1' : 'v2');
    bytes[below(bytes.length)] = below(256);
    const outcome = await read(bytes).then(({ values }) => `${values.length} rows`, String);
    expect(outcome, `run ${run}`).toMatch(/^3 rows$|Parquet file/);
  }
});
