import { gunzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { sinkRecord } from '../records.ts';
import { archived, jsonRecords } from './support.ts';

test('JSON stays as it was written, and keeps every digit where its line breaks are removed', async () => {
  const records = jsonRecords(
    '{"id": 12345678901234567890}',
    '{\n  "ä": 12345678901234567890\n}',
    '{"a":\r1.10}',
    null,
    ' null',
  );
  const lines = '{"id": 12345678901234567890}\n{"ä":12345678901234567890}\n{"a":1.10}\n';
  expect(Object.values((await archived([records])).objectStore.texts)).toEqual([lines]);
  const { objectStore } = await archived([records], { compression: 'gzip' });
  expect(Array.from(objectStore.files.values(), ({ bytes }) => gunzipSync(bytes).toString())).toEqual([
    lines,
  ]);
});

test('content: record keeps text, binary and absent keys and headers', async () => {
  const binary = Uint8Array.of(0xff, 0);
  const headers = [
    { key: 'trace', value: Buffer.from('ä') },
    { key: 'trace', value: binary },
    { key: 'none', value: null },
  ];
  const records = [
    sinkRecord({ key: 'ada', value: '{"a":1}', timestamp: 5, headers }),
    sinkRecord({ offset: 1, key: binary, value: null }),
  ];
  const { objectStore } = await archived([records], { content: 'record' });
  expect(Object.values(objectStore.texts)[0]?.split('\n')).toEqual([
    '{"partition":0,"offset":0,"timestamp":5,"key":"ada","headers":[{"key":"trace","value":"ä"},' +
      '{"key":"trace","value":null,"valueBase64":"/wA="},{"key":"none","value":null}],"value":{"a":1}}',
    '{"partition":0,"offset":1,"timestamp":0,"key":null,"keyBase64":"/wA=","headers":[],"value":null}',
    '',
  ]);
});

test('a JSON key keeps every digit, and a key that is not written rejects nothing', async () => {
  const records = ['{"id":9007199254740993}', '{'].map((key, offset) =>
    sinkRecord({ offset, key, value: '1' }, { keys: 'json' }),
  );
  const { objectStore, rejected } = await archived([records], { content: 'record', keys: 'json' });
  expect(Object.values(objectStore.texts)).toEqual([
    expect.stringContaining('"key":{"id":9007199254740993}'),
  ]);
  expect(rejected).toEqual({ 1: expect.stringContaining('keys') });
  expect((await archived([records], { keys: 'json' })).rejected).toEqual({});
});
