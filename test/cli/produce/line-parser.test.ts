import { expect, test } from 'vitest';
import { lineParser } from '../../../src/cli/produce/line-parser.ts';
import type { InputRecord } from '../../../src/cli/produce/line-record.ts';

const parsed = (options: Parameters<typeof lineParser>[0], line: string): InputRecord => {
  const record = lineParser(options)(Buffer.from(line), 7);
  if (record) return record;
  throw new Error('a blank line between records');
};

const text = (part: InputRecord['key']) =>
  part instanceof Uint8Array ? Buffer.from(part).toString() : part && String(part.value);

const show = (options: Parameters<typeof lineParser>[0], line: string) => {
  const { key, value } = parsed(options, line);
  return [text(key), text(value)];
};

/** Parses a line, and returns the record with its headers as text. */
const whole = (options: Parameters<typeof lineParser>[0], line: string) => {
  const { headers = [], ...record } = parsed(options, line);
  const shown = headers.map(({ key, value }) => [key, text(value)]);
  return { ...record, key: text(record.key), value: text(record.value), headers: shown };
};

test('the whole line is the value', () => {
  expect(show({}, 'a:b')).toEqual([null, 'a:b']);
});

test('a key before the first separator', () => {
  expect(show({ keySeparator: ':' }, 'a:b:c')).toEqual(['a', 'b:c']);
  expect(show({ keySeparator: '=>' }, 'é=>')).toEqual(['é', '']);
  expect(() => show({ keySeparator: ':' }, 'abc')).toThrow('line 7 has no key separator ":"');
});

test('the key is taken from a field, and the line is unchanged', () => {
  const line = '{"origin": "ATL", "n": 5, "x": null}';
  expect(show({ keyField: 'origin' }, line)).toEqual(['ATL', line]);
  expect(show({ keyField: 'n' }, line)).toEqual(['5', line]);
  expect(() => show({ keyField: 'z' }, line)).toThrow('line 7 has no field "z"');
  expect(() => show({ keyField: 'toString' }, line)).toThrow('line 7 has no field');
  expect(() => show({ keyField: 'z' }, 'plain')).toThrow('line 7 is not JSON');
  expect(() => show({ keyField: 'z' }, '[1]')).toThrow('line 7 is not a JSON object');
});

test('a blank line is skipped in structured input, and is an empty record in plain text', () => {
  for (const blank of ['', '  ', '\t', '\r']) {
    for (const options of [
      { input: 'json' },
      { keyField: 'f' },
      { schema: 'orders-value' },
      { keySeparator: ':' },
      { headerSeparator: '|', keySeparator: ':' },
    ] as const)
      expect(lineParser(options)(Buffer.from(blank), 7), JSON.stringify([options, blank])).toBeUndefined();
    expect(show({}, blank)).toEqual([null, blank]);
  }
  expect(show({ keySeparator: '\\t' }, '\t')).toEqual(['', '']);
});

test('only one key option is allowed', () => {
  expect(() => lineParser({ keySeparator: ':', keyField: 'f' })).toThrow('mutually exclusive');
  expect(() => lineParser({ keySeparator: '' })).toThrow('empty');
  expect(() => lineParser({ keyField: '' })).toThrow('empty');
});

test('headers before a separator', () => {
  const options = { headerSeparator: '\\t', keySeparator: '\\t' };
  expect(whole(options, 'a=b,c\tk\tv\tw')).toEqual({
    key: 'k',
    value: 'v\tw',
    headers: [
      ['a', 'b'],
      ['c', null],
    ],
  });
  expect(whole(options, '\tk\tv').headers).toEqual([]);
  expect(() => whole(options, 'none')).toThrow('line 7 has no header separator');
  expect(() => lineParser({ headerSeparator: '\\q' })({} as Uint8Array, 1)).toThrow('unknown escape \\q');
});

test('base64 and hex are decoded', () => {
  expect(whole({ encoding: 'hex', keySeparator: ':' }, '6b:7621')).toMatchObject({ key: 'k', value: 'v!' });
  expect(whole({ encoding: 'base64' }, 'w6k=')).toMatchObject({ value: 'é' });
  expect(whole({ encoding: 'base64', input: 'whole' }, 'w6\r\nk=\r\n')).toMatchObject({ value: 'é' });
  expect(() => whole({ encoding: 'hex' }, '6')).toThrow('line 7 is not hex: 6');
  expect(() => whole({ encoding: 'base64' }, 'a b')).toThrow('line 7 is not base64');
});

test('JSON rows as consume prints them', () => {
  const row = {
    topic: 'x',
    partition: 3,
    offset: 9,
    timestamp: 5,
    key: { base64: '/w==' },
    value: 'v',
    headers: [{ key: 'h', value: 'w' }],
  };
  const parse = lineParser({ input: 'json' });
  expect(parse(Buffer.from(JSON.stringify(row)), 1)).toEqual({
    key: Buffer.from([0xff]),
    value: Buffer.from('v'),
    headers: [{ key: 'h', value: Buffer.from('w') }],
    timestamp: 5,
  });
  const kept = lineParser({ input: 'json', keepPartitions: true });
  expect(kept(Buffer.from(JSON.stringify(row)), 1)).toMatchObject({ partition: 3 });
  expect(whole({ input: 'json' }, '{"value":null,"headers":{"a":"b"}}')).toEqual({
    key: null,
    value: null,
    headers: [['a', 'b']],
  });
  for (const [wrong, why] of [
    ['nonsense', 'line 7 is not JSON'],
    ['[1]', 'line 7 is not a JSON object'],
    ['{"key":"k"}', 'line 7 has no "value"'],
    ['{"value":5}', 'line 7: "value" must be a string'],
    ['{"value":{"base64":"!"}}', 'line 7: "value" must be a string'],
    ['{"value":{"base64":"","hex":"ff"}}', 'line 7: "value" must be a string'],
    ['{"value":"\\udc00"}', 'line 7: "value" has a lone surrogate'],
    ['{"value":"","timestamp":"now"}', 'line 7: "timestamp" must be a non-negative integer'],
    ['{"value":"","headers":[{}]}', 'line 7: a header has no "key"'],
  ] as const) {
    expect(() => whole({ input: 'json' }, wrong), wrong).toThrow(why);
  }
});

test('conflicting options are rejected', () => {
  expect(() => lineParser({ input: 'json', keySeparator: ':' })).toThrow('--key-separator is for lines');
  expect(() => lineParser({ input: 'whole', keyField: 'f' })).toThrow('--key-field is for lines');
  expect(() => lineParser({ keyField: 'f', encoding: 'hex' })).toThrow('--encoding hex is for');
  expect(() => lineParser({ input: 'json', encoding: 'bytes' })).toThrow('is not for JSON');
  expect(() => lineParser({ keepPartitions: true })).toThrow('requires --input json');
});
