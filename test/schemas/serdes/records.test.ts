/** Compares the generated record code used in Node.js with the simpler closures used in browsers. */

import { expect, test, vi } from 'vitest';
import { parseAvro } from '../../../src/schemas/registry/formats/avro/parse.ts';
import type { AvroType } from '../../../src/schemas/registry/formats/avro/types.ts';
import { readerOf } from '../../../src/schemas/serdes/avro/reader.ts';
import { writerOf } from '../../../src/schemas/serdes/avro/writer.ts';
import { Input, Output, type Writer } from '../../../src/schemas/serdes/bytes.ts';
import { randomAvroTwins } from '../registry/formats/random-avro.ts';
import { draw, randomValue } from './random-values.ts';

vi.resetModules();
vi.doMock(
  '../../../src/schemas/serdes/avro/records.ts',
  () => import('../../../src/schemas/serdes/avro/records.browser.ts'),
);
const { writerOf: inBrowsers } = await import('../../../src/schemas/serdes/avro/writer.ts');
const { readerOf: readerInBrowsers } = await import('../../../src/schemas/serdes/avro/reader.ts');

const SCHEMAS = 150;
const VALUES_EACH = 12;
const EDGES = [6, 7, 13, 14, 20, 21, 27, 28, 30, 31, 32, 53, 63, 64].flatMap((bits) => {
  const edge = 2n ** BigInt(bits);
  return [edge - 1n, edge, -edge, -edge - 1n].flatMap((each) => [each, Number(each)]);
});
const STRANGERS = [
  ...EDGES,
  undefined,
  null,
  '7',
  0.5,
  Number.NaN,
  -0,
  true,
  [],
  {},
  new Map(),
  Uint8Array.of(1),
];

test('both write the same bytes, and reject the same values with the same message', () => {
  const seen = { written: 0, rejected: 0 };
  for (let seed = 1; seed <= SCHEMAS; seed++) {
    const type = schemaOf(seed);
    const writers = [writerOf(type), inBrowsers(type)].map((write) => ({ write, output: new Output() }));
    const below = draw(seed);
    for (let turn = 0; turn < VALUES_EACH; turn++) {
      const value = randomValue(type, below);
      if (turn > 0) spoil(value, below);
      const [generated, closures] = writers.map(({ write, output }) => outcome(write, value, output));
      expect(generated).toEqual(closures);
      seen[typeof generated === 'string' ? 'rejected' : 'written']++;
    }
  }
  expect(Math.min(seen.written, seen.rejected)).toBeGreaterThan(SCHEMAS);
});

test('both read the same values, with and without schema resolution', () => {
  let compared = 0;
  for (let seed = 1; seed <= SCHEMAS; seed++) {
    const [wanted, written] = randomAvroTwins(seed).map((text) => parseAvro(text, []).type) as [
      AvroType,
      AvroType,
    ];
    const bytes = outcome(writerOf(written), randomValue(written, draw(seed)));
    // Skip values that could not be written because they matched the wrong union branch.
    if (typeof bytes === 'string') continue;
    for (const as of [written, wanted]) {
      const [generated, closures] = [readerOf, readerInBrowsers].map((make) => {
        try {
          return make(written, as)(new Input(bytes, 0));
        } catch (error) {
          return String(error);
        }
      });
      expect(generated).toStrictEqual(closures);
      expect(Object.keys(generated as object)).toEqual(Object.keys(closures as object));
      if (typeof generated === 'object') compared++;
    }
  }
  expect(compared).toBeGreaterThan(SCHEMAS);
});

test('a field may be named __proto__', () => {
  const fields = ['__proto__', 'b'].map((name) => ({ name, type: 'int' }));
  const { type } = parseAvro(JSON.stringify({ type: 'record', name: 'Odd', fields }), []);
  for (const make of [readerOf, readerInBrowsers])
    expect(Object.entries(make(type, type)(new Input(Uint8Array.of(2, 4), 0)) as object)).toEqual([
      ['__proto__', 1],
      ['b', 2],
    ]);
});

/** Returns the encoded bytes, or the error message. */
function outcome(write: Writer, value: unknown, output = new Output()): Uint8Array | string {
  try {
    return output.upTo(write(value, output, 0)).slice();
  } catch (error) {
    return String(error);
  }
}

/** Generates a recursive record that references, by name, a random record with logical types. */
function schemaOf(seed: number): AvroType {
  const inner = JSON.parse(randomAvroTwins(seed)[1], (key, json) =>
    key === 'type' && json === 'long' ? { type: 'long', logicalType: 'timestamp-millis' } : json,
  );
  const fields = [
    { name: 'id', type: 'long' },
    { name: 'inner', type: inner.name },
    { name: 'quote"\\\n', type: 'int', default: 1 },
    { name: 'next', type: ['null', 'Outer'], default: null },
    { name: 'others', type: { type: 'array', items: inner.name } },
  ];
  const reference = { name: 'inner', schema: JSON.stringify(inner) };
  return parseAvro(JSON.stringify({ type: 'record', name: 'Outer', fields }), [reference], 'stored').type;
}

/** Replaces a random part of a value. The result may still be valid. */
function spoil(value: unknown, below: (limit: number) => number): void {
  const parent = value as Record<string, unknown>;
  const keys = Object.keys(parent);
  const key = keys[below(keys.length)];
  if (key === undefined) return;
  const child = parent[key];
  const isInside = typeof child === 'object' && child !== null && !ArrayBuffer.isView(child);
  if (isInside && below(3) > 0) spoil(child, below);
  else parent[key] = STRANGERS[below(STRANGERS.length)];
}

test('fields are found by their names, whatever their order and wherever they come from', () => {
  const fields = ['a', 'b'].map((name) => ({ name, type: 'int' }));
  const { type } = parseAvro(JSON.stringify({ type: 'record', name: 'Pair', fields }), []);
  class Pair {
    b = 2;
    get a() {
      return 1;
    }
  }
  for (const make of [writerOf, inBrowsers]) {
    const output = new Output();
    for (const value of [{ a: 1, b: 2 }, { b: 2, other: 0, a: 1 }, new Pair()])
      expect([...output.upTo(make(type)(value, output, 0))]).toEqual([2, 4]);
  }
});

test('a record of many fields is written like others', () => {
  const fields = Array.from({ length: 3_000 }, (_, index) => ({ name: `f${index}`, type: 'int' }));
  const { type } = parseAvro(JSON.stringify({ type: 'record', name: 'Wide', fields }), []);
  const output = new Output();
  const value = Object.fromEntries(fields.map(({ name }, index) => [name, index % 50]));
  expect(writerOf(type)(value, output, 0)).toBe(3_000);
});
