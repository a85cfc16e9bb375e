/** Random schemas of each language, with values at the edges of their ranges. */

import type { SinkRecord } from '../../../../src/connectors/sinks/store.ts';
import type { Codec } from '../../../../src/schemas/serdes/codec.ts';
import { protobufCodec } from '../../../../src/schemas/serdes/protobuf/codec.ts';
import { served } from '../../../schemas/serdes/protobuf/support.ts';
import { randomAvro } from '../../../schemas/serdes/random-avro-bytes.ts';
import { draw } from '../../../schemas/serdes/random-values.ts';
import { avro, jsonSchema, typedRecord } from './typed-records.ts';

type Below = (limit: number) => number;

export const LANGUAGES = ['Avro', 'Protobuf', 'JSON Schema'] as const;

export interface RandomRecords {
  readonly codec: Codec;
  readonly records: readonly SinkRecord[];
}

/** The schema of a field, and a source of its values as JSON text. */
type Field<Schema> = readonly [Schema, () => string];

const RECORDS = 12;
const TEXTS = ['""', '"01234"', '"é\\u0000\\n\\"😀"', '"null"'];
const INT32 = ['0', '-1', '2147483647', '-2147483648'];
const INT64 = [...INT32, '9007199254740993', '9223372036854775807', '-9223372036854775808'];
const DOUBLES = ['0', '0.1', '-2.50', '1e21', '5e-324', '1.7976931348623157e308'];

export function randomRecords(language: (typeof LANGUAGES)[number], seed: number): RandomRecords {
  const [codec, next] = { Avro: ofAvro, Protobuf: ofProtobuf, 'JSON Schema': ofJsonSchema }[language](seed);
  return {
    codec,
    records: Array.from({ length: RECORDS }, (_, offset) => typedRecord(codec, next(), offset)),
  };
}

export function randomBatches(records: readonly SinkRecord[], seed: number): SinkRecord[][] {
  const below = draw(seed);
  const [rest, batches] = [[...records], [] as SinkRecord[][]];
  while (rest.length > 0) batches.push(rest.splice(0, below(5)));
  return batches;
}

type Source = readonly [Codec, () => Uint8Array | string];

function ofAvro(seed: number): Source {
  const { schema, bytes } = randomAvro(seed);
  return [avro(schema), () => Uint8Array.from(bytes())];
}

const picker =
  (below: Below) =>
  <T>(items: readonly T[]): T =>
    items[below(items.length)] as T;

const listOf = (below: Below, item: () => string) => () =>
  `[${Array.from({ length: below(3) }, item).join()}]`;

/** Generates objects in which each field is randomly present or absent. */
const objectOf = (below: Below, fields: readonly (readonly [string, () => string])[]) => () =>
  `{${fields.flatMap(([name, value]) => (below(4) ? [`"${name}":${value()}`] : [])).join()}}`;

function ofProtobuf(seed: number): Source {
  const below = draw(seed);
  const pick = picker(below);
  const scalars = Object.entries({
    bool: ['true', 'false'],
    sint32: INT32,
    uint32: ['0', '4294967295', '5'],
    int64: INT64,
    fixed64: ['0', '18446744073709551615', '5'],
    float: ['0.1', '3.4e38', '"NaN"'],
    double: [...DOUBLES, '"-Infinity"'],
    string: TEXTS,
    bytes: ['""', '"/wA="'],
    State: ['"NEW"', '"PAID"', '7'],
    'google.protobuf.Timestamp': [
      '"1969-12-31T23:59:59.999999Z"',
      '"2026-12-24T08:00:00Z"',
      '"0001-01-01T00:00:00Z"',
    ],
    'google.protobuf.Duration': ['"-1.500s"'],
    'google.protobuf.UInt64Value': ['"18446744073709551615"'],
    'google.protobuf.Struct': ['{"a":[1,null,{"b":"c"}]}'],
  });
  const messages: string[] = [];
  const message = (depth: number): Field<string> => {
    const index = messages.push('') - 1;
    const fields = Array.from({ length: 1 + below(4) }, (_, at) => {
      const [scalar, values] = pick(scalars);
      const [type, value] = depth < 2 && below(4) === 0 ? message(depth + 1) : [scalar, () => pick(values)];
      const [label, next] = pick<Field<string>>([
        [type, value],
        [`optional ${type}`, value],
        [`repeated ${type}`, listOf(below, value)],
        [
          `map<int32, ${type}>`,
          objectOf(below, [
            ['2', value],
            ['1', value],
          ]),
        ],
      ]);
      return { text: `${label} field_${at} = ${at + 1};`, entry: [`field_${at}`, next] as const };
    });
    messages[index] = `message M${index} { ${fields.map(({ text }) => text).join(' ')} }`;
    return [
      `M${index}`,
      objectOf(
        below,
        fields.map(({ entry }) => entry),
      ),
    ];
  };
  const [, next] = message(0);
  const imports = ['timestamp', 'duration', 'wrappers', 'struct'].map(
    (name) => `import "google/protobuf/${name}.proto";`,
  );
  const source = ['syntax = "proto3";', ...imports, ...messages, 'enum State { NEW = 0; PAID = 1; }'].join(
    '\n',
  );
  return [protobufCodec(served(source)), next];
}

function ofJsonSchema(seed: number): Source {
  const below = draw(seed);
  const pick = picker(below);
  const anything = () => pick([...TEXTS, ...INT64, 'null', '[1e400,{}]']);
  const object = (depth: number): Field<object> => {
    const fields = ['a', 'b.c', 'constructor', 'ä']
      .slice(below(4))
      .map((name) => [name, ...field(depth + 1)] as const);
    const entries = fields.map(([name, , value]) => [name, value] as const);
    const properties = Object.fromEntries(fields.map(([name, schema]) => [name, schema]));
    const isOpen = depth > 0 && below(2) === 1;
    const next = objectOf(below, isOpen ? [...entries, ['undeclared', anything]] : entries);
    return [{ type: 'object', properties, additionalProperties: isOpen }, next];
  };
  const field = (depth: number): Field<object> => {
    const kind = depth > 2 ? 0 : below(5);
    if (kind === 3) return object(depth);
    if (kind === 4) {
      const [items, item] = field(depth + 1);
      return [{ type: 'array', items }, listOf(below, item)];
    }
    return pick<Field<object>>([
      [{ type: 'boolean' }, () => pick(['true', 'false'])],
      [{ type: ['integer', 'null'] }, () => pick([...INT64, 'null', '18446744073709551616'])],
      [{ type: 'number' }, () => pick([...DOUBLES, '9007199254740993'])],
      [{ type: 'string' }, () => pick(TEXTS)],
      [{ type: ['string', 'integer'] }, () => pick(['1', '"1"'])],
      [{}, anything],
    ]);
  };
  const [schema, next] = object(0);
  return [jsonSchema(schema), () => Buffer.from(next())];
}
