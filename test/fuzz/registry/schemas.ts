/**
 * Schemas that stress one part of a parser or a comparison each. `n` is the number of elements, of roughly 10 to 50 bytes
 * each. `v` is the version, 0 or 1, so that two schemas of one shape differ.
 */
import descriptor from 'protobufjs/ext/descriptor.js';
import type { SchemaType } from '../../../src/schemas/registry/formats/format.ts';
import { times } from '../harness/draw.ts';

type Shape = (n: number, v: number) => unknown;

const text = (n: number, make: (i: number) => string): string => times(n, make).join('');
const members = (n: number, make: (i: number) => unknown, prefix = 'p') =>
  Object.fromEntries(times(n, (i) => [`${prefix}${i}`, make(i)]));
const long = (n: number): string => 'x'.repeat(10 * n);
const nest = (depth: number, open: string, inner: string, close: string): string =>
  open.repeat(depth) + inner + close.repeat(depth);

const record = (name: string, fields: unknown[]) => ({ type: 'record', name, fields });
const fields = (n: number, type: (i: number) => unknown, prefix = 'f') =>
  times(n, (i) => ({ name: `${prefix}${i}`, type: type(i) }));
const scalar = (v: number) => (v === 0 ? 'string' : 'boolean');
/** Generates types that share a short name, which forces pairwise comparison. */
const namesakes = (n: number, make: (name: string) => unknown) =>
  times(Math.min(n / 4, 250), (i) => make(`n${i}.R`));

const AVRO: Record<string, Shape> = {
  fields: (n, v) =>
    record(
      'R',
      fields(n, () => scalar(v)),
    ),
  longName: (n, v) =>
    record(
      long(n),
      fields(n / 2, () => scalar(v)),
    ),
  longNamespace: (n) =>
    record(
      `${'a.'.repeat(5 * n)}R`,
      fields(n / 2, (i) => ({ type: 'fixed', name: `F${i}`, size: 1 })),
    ),
  longNamespaceUses: (n) =>
    record(
      `${long(n)}.map`,
      fields(n / 2, () => 'map'),
    ),
  deep: (n, v) => nest(n, '{"type":"array","items":', `"${scalar(v)}"`, '}'),
  deepAndLong: (n, v) =>
    nest(450, '{"type":"map","values":', JSON.stringify({ type: scalar(v), x: long(2 * n) }), '}'),
  deepObstacles: (n, v) =>
    nest(
      400,
      '{"type":"map","values":',
      JSON.stringify(
        record(
          'R',
          fields(n, () => scalar(v)),
        ),
      ),
      '}',
    ),
  union: (n, v) => times(n / 2, (i) => record(`R${i}_${v}`, [])),
  unionAgainstRecord: (n, v) =>
    v === 0
      ? record(
          'R',
          fields(n, () => 'int'),
        )
      : times(n / 2, (i) =>
          record(
            `n${i}.R`,
            fields(1, () => 'null'),
          ),
        ),
  namesakes: (n, v) =>
    namesakes(n, (name) =>
      record(
        name,
        fields(n / 250, () => scalar(v)),
      ),
    ),
  enums: (n, v) =>
    namesakes(n, (name) => ({ type: 'enum', name, symbols: times(n / 60, (i) => `s${i}_${v}`) })),
  aliases: (n, v) =>
    v === 0
      ? times(n / 2, (i) => record(`R${i}`, []))
      : { ...record('X', []), aliases: times(2 * n, (i) => `a${i}`) },
  ambiguousDefault: (n) => {
    const depth = Math.min(n / 8, 100);
    const level = (i: number) =>
      ['A', 'B'].map((kind) =>
        record(`${kind}${i}`, [{ name: 'f', type: i === 0 ? 'int' : [`A${i - 1}`, `B${i - 1}`] }]),
      );
    const value = JSON.parse(nest(Math.floor(depth), '{"f":', '"no"', '}'));
    return record('R', [
      ...fields(depth, level),
      { name: 'd', type: `A${Math.floor(depth) - 1}`, default: value },
    ]);
  },
  wideDefault: (n) => {
    const items = record(
      'I',
      times(n / 2, (i) => ({ name: `f${i}`, type: 'null', default: null })),
    );
    return record('R', [{ name: 'f', type: { type: 'array', items }, default: times(3 * n, () => ({})) }]);
  },
  longNumber: (n) => `{"type":"fixed","name":"F","size":${'9'.repeat(30 * n)}}`,
  escapes: (n) => ({ type: 'int', doc: '\\"'.repeat(5 * n) }),
};

const JSON_SCHEMA: Record<string, Shape> = {
  properties: (n, v) => ({ type: 'object', properties: members(n, () => ({ type: scalar(v) })) }),
  emptySchemas: (n, v) => ({ items: times(8 * n, () => ({})), minItems: v }),
  deep: (n, v) => nest(n, '{"not":', `{"type":"${scalar(v)}"}`, '}'),
  deepAndLong: (n, v) =>
    nest(
      200,
      `{"properties":{"${long(n / 100)}":`,
      JSON.stringify({ enum: times(n, (i) => i + v / 2) }),
      '}}',
    ),
  repeatedTypes: (n) => ({ type: times(n, () => 'object'), properties: members(n, () => true) }),
  longId: (n) => ({
    $id: `http://a/${long(n)}`,
    items: times(n / 2, (i) => ({ $id: `#a${i}`, $anchor: `a${i}` })),
  }),
  referenceChain: (n, v) => ({
    definitions: members(n / 2, (i) => (i === 0 ? { type: scalar(v) } : { $ref: `#/definitions/p${i - 1}` })),
    items: times(n / 2, (i) => ({ $ref: `#/definitions/p${i}` })),
  }),
  referenceDiamonds: (n, v) => ({
    definitions: members(n / 4, (i) =>
      i === 0 ? { type: scalar(v) } : { properties: members(2, () => ({ $ref: `#/definitions/p${i - 1}` })) },
    ),
    $ref: `#/definitions/p${Math.ceil(n / 4) - 1}`,
  }),
  nestedEnums: (n) =>
    `{"x":${nest(200, '{"enum":[', JSON.stringify(times(4 * n, () => 0)), ']}')},"items":${JSON.stringify(times(100, (i) => ({ $ref: `#/x${'/enum/0'.repeat(i)}` })))}}`,
  alternatives: (n, v) => ({
    oneOf: times(Math.min(n, 300), (i) => ({ type: 'number', maximum: i + 1000 * v })),
  }),
  manyAlternatives: (n, v) => ({ anyOf: times(n, (i) => ({ const: i + v * n })) }),
  oneAgainstMany: (n, v) =>
    v === 0
      ? { properties: members(n, () => ({ type: 'null' })) }
      : { anyOf: times(n / 2, (i) => ({ minProperties: i + 1 })) },
  enumAgainstMany: (n, v) =>
    v === 0 ? { enum: times(3 * n, (i) => i) } : { anyOf: times(n, (i) => ({ enum: [i] })) },
  dependencies: (n, v) =>
    v === 1 ? { dependencies: members(n, () => ['a']) } : { anyOf: times(n, (i) => ({ minProperties: i })) },
  largePattern: (n) => ({ patternProperties: { ['a{1000}'.repeat(n)]: true } }),
  manyPatterns: (n, v) => ({
    patternProperties: members(n / 2, () => true, 'a{999}b{999}'),
    properties: { [`name${v}`]: false },
  }),
  largeAutomata: (n, v) => ({
    patternProperties: members(Math.min(n / 10, 100), () => true, '[01]*1[01]{20}'),
    properties: { [text(n, (i) => (i * 7919 + v).toString(2))]: false },
  }),
  backtracking: (n, v) => ({
    patternProperties: { '^(a+)+$': true },
    properties: { [`${'a'.repeat(n)}!${v}`]: true },
  }),
  modern: (n, v) =>
    nest(
      Math.min(n, 200),
      '{"$schema":"https://json-schema.org/draft/2020-12/schema","allOf":[',
      JSON.stringify({ prefixItems: times(4 * n, () => ({})), minItems: v }),
      ']}',
    ),
};

const protoFields = (n: number, type: string) => text(Math.min(n, 2900), (i) => `${type} f${i}=${i + 1};`);
const protoScalar = (v: number) => (v === 0 ? 'string' : 'bool');
const proto3 = (body: string) => `syntax="proto3";${body}`;
const { FileDescriptorProto } = descriptor;
const serialized = (file: Record<string, unknown>): string =>
  Buffer.from(FileDescriptorProto.encode(FileDescriptorProto.fromObject(file)).finish()).toString('base64');

const PROTOBUF: Record<string, Shape> = {
  fields: (n, v) => proto3(text(n / 2900, (i) => `message M${i}{${protoFields(n, protoScalar(v))}}`)),
  messages: (n, v) => proto3(text(n, (i) => `message M${i}_${v}{}`)),
  oneofs: (n, v) =>
    proto3(
      `message M{${text(n, (i) => `oneof o${i}{${i < 2900 ? `${protoScalar(v)} f${i}=${i + 1};` : ''}}`)}}`,
    ),
  optionals: (n) => proto3(`message M{${protoFields(n, 'optional bool')}}`),
  enumValues: (n) => proto3(`enum E{${text(2 * n, (i) => `V${i}=${i};`)}}`),
  reserved: (n) =>
    proto3(
      `enum E{reserved ${times(n, (i) => n + i).join()};reserved ${times(n, (i) => `"r${i}"`).join()};${text(n, (i) => `V${i}=${i};`)}}`,
    ),
  reservedFields: (n) =>
    proto3(`message M{reserved ${times(3 * n, (i) => 20_000 + i).join()};${protoFields(n, 'bool')}}`),
  options: (n) => proto3(text(n, (i) => `option (o${i}).a=1;`)),
  repeatedOption: (n) => proto3(`${'option (o).a=1;'.repeat(n)}option (p)={${'a:1 '.repeat(3 * n)}};`),
  fieldOptions: (n) => proto3(`message M{bool f=1[${times(n, (i) => `(o${i})=1`).join()}];}`),
  optionPath: (n) => proto3(`option (o)${'.a'.repeat(5 * n)}=1;`),
  deepOption: (n) =>
    proto3(`option (o)=${nest(90, `{${long(n / 90)}:`, `{${text(n, (i) => `a${i}:1 `)}}`, '}')};`),
  joinedStrings: (n) => proto3(`option o=${'"aaa"'.repeat(5 * n)};`),
  meta: (n) => proto3(`option (confluent.file_meta)={${'unknown:1 '.repeat(n)}};`),
  methods: (n) => proto3(`message M{}service S{${text(n, (i) => `rpc R${i}(M)returns(M);`)}}`),
  extensions: (n) =>
    `message M{extensions 1 to max;}${text(n, (i) => `extend M{optional bool f${i}=${20_000 + i};}`)}`,
  imports: (n) => proto3(text(n, (i) => `import "f${i}";`)),
  deep: (n) => proto3(nest(n, 'message M{', '', '}')),
  deepAndWide: (n, v) =>
    proto3(
      `message T{}${nest(30, `message ${long(n / 30)}{`, `${protoFields(n, 'T')}${text(n / 2, (i) => `message M${i}_${v}{}`)}`, '}')}`,
    ),
  deepLines: (n) => proto3(nest(30, 'message M{', `enum E{${text(2 * n, (i) => `V${i}=${i};`)}}`, '}')),
  deepPackage: (n) => proto3(`package ${'a.'.repeat(5 * n)}a;message M{${protoFields(n, 'M')}}`),
  longPackage: (n, v) =>
    proto3(`package ${long(n)};${text(n, (i) => `message M${i}{${protoScalar(v)} f=1;}`)}`),
  spaces: (n) => `${' '.repeat(30 * n)};`,
  comments: (n) => proto3(`${'/** a */ /// b\n'.repeat(n)}${'/**a*/'.repeat(n)}message M{}`),
  openComments: (n) => '/* '.repeat(10 * n),
  openStrings: (n) => `"${'\\"'.repeat(8 * n)}`,
  binaryGroups: (n) => {
    let type: object = { name: 'G' };
    const field = times(4, (i) => ({ name: `g${i}`, number: i + 1, type: 'TYPE_GROUP', typeName: 'G' }));
    for (let depth = 0; depth < Math.min(n / 4, 25); depth++) type = { name: 'G', field, nestedType: [type] };
    return serialized({ messageType: [type] });
  },
  binaryMaps: (n) => {
    const entry = {
      name: 'E',
      options: { mapEntry: true },
      field: times(2, () => ({ name: 'k', typeName: long(n / 2) })),
    };
    return serialized({
      messageType: [
        {
          name: 'M',
          nestedType: [entry],
          field: times(n, (i) => ({ name: `f${i}`, number: i + 1, typeName: 'E' })),
        },
      ],
    });
  },
  binaryExtensions: (n) =>
    serialized({ extension: times(n, (i) => ({ name: 'f', number: 1, extendee: `M${i}` })) }),
  binaryWithoutNames: (n) =>
    serialized({ messageType: times(4 * n, () => ({ field: [{ jsonName: 'a' }] })) }),
};

export const SHAPES = Object.entries({ AVRO, JSON: JSON_SCHEMA, PROTOBUF }).flatMap(([type, shapes]) =>
  Object.entries(shapes).map(([name, shape]) => ({
    name,
    type: type as SchemaType,
    make(n: number, version: number): string {
      const schema = shape(n, version);
      return typeof schema === 'string' ? schema : JSON.stringify(schema);
    },
  })),
);

/** A schema named `name` that uses other schemas, nested `depth` levels deep. */
export function using(
  type: SchemaType,
  name: string,
  used: readonly string[],
  depth: number,
  padding: number,
): string {
  if (type === 'PROTOBUF')
    return proto3(
      `${used.map((each) => `import "${each}";`).join('')}message ${name}{${used.map((each, i) => `${each} f${i}=${i + 1};`).join('')}${text(padding / 16, (i) => `message P${i}{}`)}}`,
    );
  if (type === 'JSON') {
    const inner = {
      properties: members(used.length, (i) => ({ $ref: used[i] })),
      examples: times(padding / 3, () => ({})),
    };
    return nest(depth, '{"items":', JSON.stringify(inner), '}');
  }
  const wrapped = (i: number) => JSON.parse(nest(depth, '{"type":"array","items":', `"${used[i]}"`, '}'));
  return JSON.stringify(
    record(name, [...fields(used.length, wrapped), ...fields(padding / 30, () => 'int', 'p')]),
  );
}
