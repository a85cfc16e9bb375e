import { describe, expect, expectTypeOf, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import type { JsonOptions } from '../../../src/core/client/json-options.ts';
import { forClient, json, string, text } from '../../../src/core/client/serde.ts';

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

class Order {
  readonly items: unknown[];
  constructor(extra: unknown) {
    this.items = [{ extra }];
  }
}

class Outcome {
  toJSON() {
    return new Error('gone');
  }
}

/** Returns a JSON serde as a client with these options uses it, and the warnings of that client. */
function ofClient(defaults: JsonOptions = {}, serde = json()) {
  const warned: string[] = [];
  const warn = (fields: object, message: string) => void warned.push(`${JSON.stringify(fields)} ${message}`);
  return { ...forClient(serde, { json: defaults, warnings: { ...silentLogger, warn } }), warned };
}

test.each([new Set([1]), new Map()])('json rejects a nested %s and names its field', (lost) => {
  for (const value of [{ order: { extra: lost } }, new Order(lost), { extra: [[lost]] }])
    expect(() => json().serialize(value, 't')).toThrow(/^the field "extra": /);
});

describe.each([
  new Map([[1, 2]]).keys(),
  [1].values(),
  new Error('gone'),
  /a/,
  Promise.resolve(),
  new ArrayBuffer(1),
  Uint8Array.of(1),
  Number.NaN,
  1 / 0,
  -1 / 0,
  new Date(Number.NaN),
])('a nested %s', (lost) => {
  const values = [{ order: { extra: lost } }, new Order(lost), { extra: [0, lost] }];

  test('is written as JSON.stringify writes it, with a warning that names the field', () => {
    for (const value of values) {
      const { serialize, warned } = ofClient();
      expect(text(serialize(value, 't'))).toBe(JSON.stringify(value));
      expect(warned).toEqual([expect.stringMatching(/^{"topic":"t","count":1} .* the field "extra": /)]);
    }
  });

  test('is rejected with the option of the serde or of the client', () => {
    for (const value of values)
      for (const { serialize } of [json({ onLoss: 'throw' }), ofClient({ onLoss: 'throw' })])
        expect(() => serialize(value, 't')).toThrow(/^the field "extra": /);
  });
});

test.each([Number.NaN, 1 / 0, new Date(Number.NaN), Uint8Array.of(1), new Outcome()])(
  'json writes a bare %s with a warning',
  (value) => {
    const { serialize, warned } = ofClient();
    expect(text(serialize(value, 't'))).toBe(JSON.stringify(value));
    expect(warned).toHaveLength(1);
  },
);

test('json warns on the console if no client has given it a logger', () => {
  const warn = vi.spyOn(console, 'warn').mockImplementation(() => {});
  onTestFinished(() => warn.mockRestore());
  expect(text(json().serialize({ ratio: 0 / 0, id: 2n ** 60n }, 't'))).toBe(
    '{"ratio":null,"id":1152921504606846976}',
  );
  expect(warn.mock.calls).toEqual([
    [expect.stringContaining('the field "ratio": NaN'), { topic: 't', count: 1 }],
  ]);
});

test('the warnings are rate-limited, also if every value has a field of its own', () => {
  const same = ofClient();
  const distinct = ofClient();
  for (let i = 0; i < 2_000; i++) {
    same.serialize({ ratio: 0 / 0 }, 't');
    distinct.serialize({ [`user ${i}`]: 0 / 0 }, 't');
  }
  expect(same.warned.map((line) => /"count":(\d+)/.exec(line)?.[1])).toEqual(['1', '10', '100', '1000']);
  expect(distinct.warned).toHaveLength(32 + 4);
});

test('the option numbers reads as JSON.parse does, and that of a serde overrides that of its client', () => {
  const given = '{"ns":1798540000123456789,"third":0.33333333333333333333}';
  const bytes = string.serialize(given, '');
  for (const { serialize, deserialize } of [json({ numbers: 'rounded' }), ofClient({ numbers: 'rounded' })]) {
    expect(deserialize(bytes, 't')).toEqual(JSON.parse(given));
    expect(text(serialize(deserialize(bytes, 't'), 't'))).toBe(JSON.stringify(JSON.parse(given)));
  }
  const { deserialize } = ofClient({ numbers: 'rounded' }, json({ numbers: 'exact' }));
  expect(deserialize(bytes, 't')).toMatchObject({ ns: 1798540000123456789n });
});

test('a client leaves alone a serde that overrides a method of json()', () => {
  const custom = { ...json(), deserialize: () => 'custom' };
  expect(forClient(custom, { json: { numbers: 'rounded' } })).toBe(custom);
});

test('json rejects an invalid option', () => {
  expect(() => json({ numbers: 'float' } as never)).toThrow('json: numbers must be "exact" or "rounded"');
  expect(() => json({ onloss: 'throw' } as never)).toThrow('did you mean onLoss?');
});

test('json reads a bare fraction that loses digits as the nearest number, with a warning', () => {
  const { deserialize, warned } = ofClient();
  expect(deserialize(string.serialize('0.33333333333333333333', ''), 't')).toBe(1 / 3);
  expect(warned).toEqual([expect.stringContaining('cannot hold all digits')]);
});

test('onLoss rejects a bare fraction that would lose digits, but not one that was printed from a double', () => {
  const read = (given: string) => json({ onLoss: 'throw' }).deserialize(string.serialize(given, ''), '');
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
