import { encode } from '@msgpack/msgpack';
import { expect, test } from 'vitest';
import { decode, type Format, hexRows } from '../../src/console/records/decode.ts';
import { NumberLiteral } from '../../src/values/numbers.ts';

const utf8 = (text: string) => new TextEncoder().encode(text);
const seen = (bytes: Uint8Array | null, as?: Format) => {
  const { format, text } = decode(bytes, as);
  return `${format}: ${text}`;
};

test('detects the format of bytes', () => {
  expect(seen(null)).toBe('null: null');
  expect(seen(new Uint8Array())).toBe('empty: ');
  expect(seen(utf8('{"a":[1,"שלום"]}'))).toBe('json: {"a":[1,"שלום"]}');
  expect(seen(utf8('{not json}'))).toBe('text: {not json}');
  expect(seen(utf8('<b>👩‍🚀</b>\n'))).toBe('text: <b>👩‍🚀</b>\n');
  expect(seen(utf8('12'))).toBe('text: 12');
  expect(seen(encode({ id: 7n, raw: new Uint8Array([255]) }, { useBigInt64: true }))).toBe(
    'msgpack: {"id":"7","raw":"/w=="}',
  );
  expect(seen(new Uint8Array([0, 1, 2, 255]))).toBe('hex: 000102ff');
  // It begins like a map, but more bytes follow.
  expect(seen(new Uint8Array([0x80, 0xff, 0x00]))).toBe('hex: 80ff00');
});

test('keeps what JSON.parse and Date would change', () => {
  expect(decode(utf8('{"id":9007199254740993}')).value).toEqual(
    new Map([['id', new NumberLiteral('9007199254740993')]]),
  );
  expect(seen(encode([Number.NaN]))).toBe('msgpack: ["NaN"]');
  // A list of one timestamp: 1 ns after second 1.
  expect(seen(Buffer.from('91d7ff0000000400000001', 'hex'))).toBe(
    'msgpack: ["1970-01-01T00:00:01.000000001Z"]',
  );
});

test('decodes bytes in an explicitly selected format', () => {
  expect(seen(utf8('{}'), 'hex')).toBe('hex: 7b7d');
  expect(seen(utf8('{}'), 'text')).toBe('text: {}');
  expect(seen(new Uint8Array([255]), 'text')).toBe('text: \ufffd');
  expect(seen(new Uint8Array([7]), 'msgpack')).toBe('msgpack: 7');
});

test('a dump has offsets, bytes and characters', () => {
  expect(hexRows(utf8('0123456789abcdef\x00!'))).toBe(
    '00000000  30 31 32 33 34 35 36 37  38 39 61 62 63 64 65 66  0123456789abcdef\n' +
      '00000010  00 21                                             .!',
  );
});
