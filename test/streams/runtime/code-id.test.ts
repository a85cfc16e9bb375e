import { expect, test, vi } from 'vitest';
import { json } from '../../../src/client/index.ts';
import { StreamsBuilder, tableCodeOf } from '../../../src/streams/dsl/builder.ts';
import { ascending, count, decimal, fold, sum, type Table } from '../../../src/streams/index.ts';
import { codeIdentifier } from '../../../src/streams/runtime/code-id.ts';
import { settingsOf } from '../../../src/streams/runtime/options.ts';

type Query = (table: Table<number>, other: Table<number>) => unknown;

function idOf(query: Query, options = {}) {
  const builder = new StreamsBuilder('app', { views: true });
  query(builder.table('a'), builder.table('b'));
  const info = vi.fn();
  const id = codeIdentifier(tableCodeOf(builder), settingsOf({ applicationId: 'app', ...options }, 2027), {
    info,
  } as never)(false);
  return id ?? info.mock.calls[0][0];
}

const using =
  <T>(held: T, read: (held: T) => unknown): Query =>
  (table) =>
    table.map(() => read(held));
/** The test runner would rewrite this source. */
const compiled =
  (body: string, n = 0): Query =>
  (table) =>
    table.map(new Function('n', body)(n));

test.each<[string, (n: number) => Query]>([
  ['filter', (n) => (table) => table.filter((v) => v > n)],
  ['keyBy', (n) => (table) => table.keyBy('k', (v) => v + n)],
  [
    'groupBy',
    (n) => (table) =>
      table
        .groupBy((v) => v % n)
        .aggregate('g', { rows: count(), all: fold({ initial: 0, add: (s) => s, subtract: (s) => s }) }),
  ],
  [
    'an aggregate',
    (n) => (table) =>
      table.groupBy(String).aggregate(
        'g',
        sum((v) => decimal(v).times(n)),
      ),
  ],
  ['a rank', (n) => (table) => table.top('t', 1, (v) => ascending(v * n))],
  ['the groups of top', (n) => (table) => table.groupBy((v) => v % n).top('t', 1, Number)],
  ['a joiner', (n) => (a, b) => a.join('j', b, (x, y) => x + y + n)],
  ['a foreign key', (n) => (a, b) => a.join('j', b, (x) => x, { on: (x) => x + n })],
  ['a serializer', (n) => (table) => table.to('out', { value: { serialize: () => Uint8Array.of(n) } })],
  [
    'the options of json',
    (n) => (table) => table.to('out', { value: json({ numbers: n > 1 ? 'exact' : 'rounded' }) }),
  ],
  ['the table of a function', (n) => (a, b) => (n > 1 ? a : b).map(String)],
  ['a Map', (n) => using(new Map([['vat', { n }]]), (rates) => rates.get('vat'))],
  ['a Date', (n) => using(new Date(n), Number)],
  ['a pattern', (n) => using(new RegExp(`${n}`), String)],
  ['bytes', (n) => using(Buffer.of(n), String)],
  ['a Decimal', (n) => using(decimal(n), String)],
  ['the source', (n) => compiled(`return () => ${n}`)],
  ['a recursive helper', (n) => compiled('const f = (i) => i ? f(i - 1) : n; return (v) => f(v)', n)],
  ['an escaped name', (n) => compiled('const gebühr = n; return () => geb\\u00FChr', n)],
  [
    'a variable beside names of globals',
    (n) => compiled('return () => ({ performance: n, kind: "crypto" })', n),
  ],
  ['a spread', (n) => compiled('const o = { n }; return () => ({ ...o })', n)],
  ['a computed member', (n) => compiled('const o = { a: { n } }; return (v) => o.a[v]', n)],
  [
    'the object of a method',
    (n) =>
      compiled('class A { x = 0; f() { return this.x } }; const a = new A(); a.x = n; return () => a.f()', n),
  ],
  ['a static field', (n) => compiled('class A {}; class B extends A {}; A.x = n; return () => B.x', n)],
  ['an array', (n) => compiled('const a = [n]; return (v) => a.includes(v)', n)],
  ['a default argument', (n) => compiled('return (v, k, m = n) => m', n)],
  ['an environment variable', (n) => vi.stubEnv('RATE', `${n}`) && compiled('return () => process.env.RATE')],
  ['a global', (n) => vi.stubGlobal('rate', n) && compiled('return () => globalThis.rate')],
])('the ID follows %s', (_, queryOf) => {
  const [first, same, other] = [1, 1, 2].map((n) => idOf(queryOf(n)));
  expect([first, same, other]).toEqual([expect.any(String), first, expect.any(String)]);
  expect(other).not.toBe(first);
});

test.each([
  'return () => Date.now()',
  'const clock = Date; return () => clock.now()',
  'return () => new Date()',
  'return () => Math.random()',
  'return () => this.limit',
  'return (() => n).bind(null)',
  'const p = new Proxy({}, {}); return (v) => p[v]',
  'const w = new WeakMap(); return (v) => w.get(v)',
  'const f = new Intl.NumberFormat("de"); return (v) => f.format(v)',
  'const a = new (class { #x; f() { return this.#x } })(); return () => a.f()',
  'const fs = process.getBuiltinModule("fs"); return () => fs.readFileSync("rates")',
  'return (v) => globalThis[v]',
])('there is no ID for hidden state, unless the application gives one: %s', (body) => {
  expect(idOf(compiled(body))).toEqual({ reason: expect.stringContaining('a function uses') });
  const [first, same, other] = ['a', 'a', 'b'].map((codeVersion) => idOf(compiled(body), { codeVersion }));
  expect([first === same, first === other]).toEqual([true, false]);
});
