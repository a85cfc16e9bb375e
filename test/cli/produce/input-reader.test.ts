import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { topicCheck } from '../../../src/cli/produce/topic-check.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { chunked, produced, sourceOf } from '../support/input.ts';

test('gzip is decompressed, unless bytes are sent as they are', async () => {
  const bytes = Buffer.concat([gzipSync('a\n'), gzipSync('b\n')]);
  expect((await produced(sourceOf(chunked(bytes, 1)))).values).toEqual(['a', 'b']);
  expect((await produced(bytes, { input: 'whole' })).records).toEqual([{ key: null, value: bytes }]);
  await expect(produced(bytes.subarray(0, -9))).rejects.toThrow('the gzip input is corrupt or truncated');
});

test.each([
  ['[\n  {\n    "a": 1\n  }\n]\n', '--input json-array'],
  ['[{"a":1},{"a":2}]', '--input json-array'],
  ['{\n  "a": 1\n}\n', '--input json-array'],
  ['\ufeffid;"full name"\r\n1;"a;b"\r\n', '--input csv'],
  ['PAR1\x15', '--input parquet'],
  ['Obj\x01\x04', '--input avro'],
  ['a\rb\r', "--delimiter '\\r'"],
])('%j causes a warning, unless --input lines is given', async (text, advice) => {
  expect((await produced(text)).warnings).toEqual([expect.stringContaining(advice)]);
  expect((await produced(text, { input: 'lines' })).warnings).toEqual([]);
});

test('ordinary lines cause no warning', async () => {
  for (const text of [
    '{"a":1,"b":2}\n{"a":3,"b":4}\n',
    '[1,2]\n[3,4]\n',
    '[INFO] a, b\n[WARN] c, d\n',
    'hello, world\n',
    '',
  ])
    expect((await produced(text)).warnings, text).toEqual([]);
});

test('every record gets the headers of the options', async () => {
  const { records } = await produced('a=b|v\n', { headerSeparator: '|', header: ['all=1'] });
  expect(records[0]?.headers?.map(({ key }) => key)).toEqual(['a', 'all']);
});

test('a record that the brokers would reject is found before it is sent', () => {
  const headers = [{ key: 'é', value: null }];
  for (const length of [0, 50, 63, 64, 8180, 8192]) {
    const record = { key: null, value: new Uint8Array(length), headers };
    const builder = new RecordBatchBuilder({ sizeBytesMax: 0 });
    builder.tryAppend({ ...record, timestamp: 0 });
    const bytes = builder.build().length;
    const check = (limit: number) => () =>
      topicCheck(1, [{ name: 'max.message.bytes', value: String(limit) }], false)(record);
    expect(check(bytes)).not.toThrow();
    expect(check(bytes - 1)).toThrow(`requires ${bytes} bytes`);
  }
  const compacted = topicCheck(2, [{ name: 'cleanup.policy', value: 'compact' }], false);
  expect(() => compacted({ key: null, value: null })).toThrow('has no key');
  expect(() => compacted({ key: new Uint8Array(1), value: null, partition: 2 })).toThrow('no partition 2');
});
