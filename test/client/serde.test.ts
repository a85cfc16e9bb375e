import { describe, expect, expectTypeOf, test } from 'vitest';
import { json, string, text } from '../../src/client/serde.ts';

describe('text', () => {
  test('decodes the bytes of a record', () => {
    expect(text(new TextEncoder().encode('één 🧵'))).toBe('één 🧵');
    expect(text(Buffer.from('\ufeffmarked'))).toBe('\ufeffmarked');
    expect(text(new Uint8Array())).toBe('');
  });

  test('leaves null and undefined as they are, and says so in its type', () => {
    const value = null as Uint8Array | null;
    expect(text(value)).toBeNull();
    expectTypeOf(text(value)).toEqualTypeOf<string | null>();
    expectTypeOf(text(new Uint8Array())).toEqualTypeOf<string>();
    const header = [{ key: 'a', value: new Uint8Array() }].find(({ key }) => key === 'b');
    expect(text(header?.value)).toBeUndefined();
  });

  test('rejects invalid UTF-8 instead of replacing it', () => {
    expect(() => text(Uint8Array.of(0x61, 0xff))).toThrow(TypeError);
  });
});

test('json rejects values whose contents would be lost, such as an unawaited promise', () => {
  const { serialize } = json();
  for (const value of [Promise.resolve(1), new Map([['a', 1]]), new Set([1]), new Error('gone'), /a/])
    expect(() => serialize(value, 't')).toThrow(/would be serialized as \{\}/);
  for (const value of [{}, [], { a: new Date(0) }, null, '', 0]) {
    expect(text(serialize(value, 't'))).toBe(JSON.stringify(value));
  }
});

test.each([
  '{"id":1234567890123456789,"name":"1234567890123456789"}',
  '[-9007199254740993,9007199254740992,"#0#1",0.30000000000000004]',
  '{"price":{"net":12345678901234567.89,"rates":[1,0.12345678901234567890123]},"__proto__":1.00000000000000000001}',
  '123456789012345678901234567890',
  '{"tiny":1e-400,"more":[-1.2345E-322,1e-100],"id":"4e-400-a"}',
])('json writes %s as it has read it', (given) => {
  const { serialize, deserialize } = json();
  for (let padding = 0; padding < 17; padding++)
    expect(text(serialize(deserialize(string.serialize(' '.repeat(padding) + given, 't'), 't'), 't'))).toBe(
      given,
    );
});

test('json reads a bigint only where a number would print other digits, and forgets the digits of a changed field', () => {
  const { serialize, deserialize } = json<Record<string, unknown>>();
  const given = `{"id":1234567890123456789,"double":${2 ** 60},"third":0.33333333333333333333,"text":"\\u00230#7"}`;
  const value = deserialize(string.serialize(given, 't'), 't');
  expect(value).toEqual({ id: 1234567890123456789n, double: 2 ** 60, third: 1 / 3, text: '#0#7' });
  value.third = 0.5;
  expect(text(serialize(value, 't'))).toContain('"third":0.5,"text":"#0#7"');
});

test.each([
  new Set([1]),
  new Map(),
  new Map([[1, 2]]).keys(),
  [1].values(),
  new Error('gone'),
  Uint8Array.of(1),
  Number.NaN,
  1 / 0,
  new Date(Number.NaN),
])('json rejects a nested %s and names its field', (lost) => {
  class Order {
    items = [{ extra: lost }];
  }
  for (const value of [{ order: { extra: lost } }, new Order()])
    expect(() => json().serialize(value, 't')).toThrow(/^the field "extra": /);
});

test('json rejects a bare fraction that would lose digits, but not one that was printed from a double', () => {
  const read = (given: string) => json().deserialize(string.serialize(given, ''), '');
  for (const given of ['0.12345678901234567890123', ' -1e-400', '12345678901234567.89'])
    expect(() => read(given), given).toThrow(/cannot hold all digits/);
  for (const given of [
    '0.10000000000000001',
    '1.500000000000000000',
    '0.000000000000000000',
    '5E-324',
    '1e-100',
  ])
    expect(read(given)).toBe(Number(given));
});

test('json finds the shortest rounded integer at any position, and after a number of any length', () => {
  for (let padding = 0; padding < 17; padding++)
    for (let digits = 1; digits < 17; digits++) {
      const encoded = `${' '.repeat(padding)}[${'1'.repeat(digits)},9007199254740993]`;
      expect(json<unknown[]>().deserialize(string.serialize(encoded, ''), '')[1]).toBe(9007199254740993n);
    }
});
