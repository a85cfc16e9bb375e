import { describe, expect, expectTypeOf, test } from 'vitest';
import { json, text } from '../../src/client/serde.ts';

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
