/**
 * Generates the cases of the property. A draft describes a type, its successor and its values in no particular format.
 * Each draft carries its own samples, so that fast-check shrinks schemas and values together.
 */

import * as fc from 'fast-check';
import type { Plan } from './application.ts';
import type { Style } from './objects.ts';

const text = fc.oneof(fc.string({ unit: 'binary', maxLength: 6 }), fc.constantFrom('', '7', '\ufeffa'));

const SCALARS = {
  int: fc.integer(),
  boolean: fc.boolean(),
  long: fc.oneof(fc.bigInt(-9n, 9n), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n)),
  float: fc.float(),
  double: fc.oneof(fc.integer(), fc.double()),
  string: text,
  bytes: fc.uint8Array({ maxLength: 6 }),
  timestamp: fc.date({ min: new Date('0001-01-01'), max: new Date('9999-12-31'), noInvalidDate: true }),
  enum: fc.nat(2),
};

export type Scalar = keyof typeof SCALARS;
export type ScalarValue = boolean | number | bigint | string | Uint8Array | Date;

export interface ScalarDraft {
  readonly kind: 'scalar';
  /** The type in the first schema and in its successor. */
  readonly types: readonly [Scalar, Scalar];
  readonly samples: readonly [readonly ScalarValue[], readonly ScalarValue[]];
}

export interface FieldDraft {
  readonly change: 'kept' | 'added' | 'removed' | 'renamed';
  readonly type: Draft;
}

/** Record types with equal fields. If `isDistinct`, each also has a required field that the others lack. */
export interface UnionDraft {
  readonly kind: 'union';
  readonly fields: readonly FieldDraft[];
  readonly count: number;
  readonly isDistinct: boolean;
  /** The branch of each sample. */
  readonly picks: readonly number[];
}

export type Draft =
  | ScalarDraft
  | UnionDraft
  | { readonly kind: 'list' | 'map' | 'optional'; readonly of: Draft; readonly sizes: readonly number[] }
  | { readonly kind: 'record'; readonly fields: readonly FieldDraft[] };

/** How the application names a record type: `{ 'ns.Name': value }` or `$typeName`, `withRecordName`, or not at all. */
type Naming = 'inline' | 'marked' | 'unnamed';

export interface Message {
  /** Selects the samples of all drafts. */
  readonly sample: number;
  readonly naming: Naming;
  readonly style: Style;
  readonly headers: 'none' | 'map' | 'list';
}

export interface Case {
  readonly format: 'avro' | 'protobuf' | 'jsonSchema';
  /** The topic has one event type, an Avro union of them, or several that one serde lists. */
  readonly layout: 'single' | 'union' | 'several';
  readonly events: UnionDraft;
  readonly key: 'none' | 'bytes' | 'record';
  readonly routing: 'default' | 'explicit' | 'partitioner';
  readonly preloaded: Plan['preloaded'];
  readonly messages: readonly Message[];
}

export const SAMPLES = 6;

const some = <T>(item: fc.Arbitrary<T>) => fc.array(item, { minLength: 1, maxLength: 3 });

function scalar(from: Scalar, to = from, wide: fc.Arbitrary<ScalarValue> = SCALARS[to]): fc.Arbitrary<Draft> {
  return fc
    .tuple(some<ScalarValue>(SCALARS[from]), some(wide))
    .map((samples) => ({ kind: 'scalar', types: [from, to], samples }));
}

const anyScalar = fc.oneof(
  ...(Object.keys(SCALARS) as Scalar[]).map((type) => scalar(type)),
  scalar('int', 'long'),
  scalar('int', 'double'),
  scalar('float', 'double'),
  scalar(
    'string',
    'bytes',
    text.map((each) => new TextEncoder().encode(each)),
  ),
);

function fields(depth: number): fc.Arbitrary<FieldDraft[]> {
  const change = fc.constantFrom('kept', 'kept', 'added', 'removed', 'renamed');
  return fc.array(fc.record({ change, type: draft(depth) }, PLAIN), { maxLength: depth + 2 });
}

const PLAIN = { noNullPrototype: true };

function union(depth: number): fc.Arbitrary<UnionDraft> {
  return fc.record(
    {
      kind: fc.constant('union'),
      fields: fields(depth),
      count: fc.integer({ min: 2, max: 3 }),
      isDistinct: fc.constantFrom(false, false, true),
      picks: some(fc.nat(2)),
    },
    PLAIN,
  );
}

function draft(depth: number): fc.Arbitrary<Draft> {
  if (depth === 0) return anyScalar;
  const kind = fc.constantFrom('list', 'map', 'optional');
  return fc.oneof(
    { withCrossShrink: true },
    { weight: 3, arbitrary: anyScalar },
    { weight: 3, arbitrary: fc.record({ kind, of: draft(depth - 1), sizes: some(fc.nat(2)) }, PLAIN) },
    fc.record({ kind: fc.constant('record'), fields: fields(depth - 1) }, PLAIN),
    union(depth - 1),
  );
}

const message: fc.Arbitrary<Message> = fc.record(
  {
    sample: fc.nat(SAMPLES - 1),
    naming: fc.constantFrom('inline', 'marked', 'inline', 'marked', 'unnamed'),
    style: fc.constantFrom('plain', 'publicFields', 'getters'),
    headers: fc.constantFrom('none', 'map', 'list'),
  },
  PLAIN,
);

export const cases: fc.Arbitrary<Case> = fc.record(
  {
    format: fc.constantFrom('avro', 'protobuf', 'jsonSchema'),
    layout: fc.constantFrom('single', 'union', 'several'),
    key: fc.constantFrom('none', 'bytes', 'record'),
    routing: fc.constantFrom('default', 'explicit', 'partitioner'),
    preloaded: fc.constantFrom('nothing', 'nothing', 'schema', 'metadata'),
    messages: fc.array(message, { minLength: 1, maxLength: 4 }),
    events: union(3),
  },
  PLAIN,
);
