/**
 * Draws request bodies from the JSON Schemas of the OpenAPI document: long and repeated lists, and a few members with
 * extreme values. Everything else is plausible, so that a request gets past the first checks of its handler.
 */
import { SCHEMAS } from '../../../src/http/openapi-components.ts';
import { type Draw, LONG_STRINGS, times } from '../harness/draw.ts';
import { SHAPES } from '../registry/schemas.ts';

/** The part of JSON Schema that the document uses. */
export interface Schema {
  readonly $ref?: string;
  readonly oneOf?: readonly Schema[];
  readonly type?: string | readonly string[];
  readonly enum?: readonly string[];
  readonly required?: readonly string[];
  readonly properties?: Readonly<Record<string, Schema>>;
  readonly additionalProperties?: Schema | false;
  readonly items?: Schema;
}

export interface StoredSchema {
  readonly subject: string;
  readonly id: number;
  readonly schemaType: string;
  readonly schema: string;
}

export interface Body {
  readonly text: string;
  /** The total number of items in all lists, maps and lines that the schema describes. */
  readonly entries: number;
  readonly traits: readonly string[];
}

/** Just below the default of `limits.httpBodyBytesMax`. */
const BODY_BYTES_MAX = 4_000_000;
/** The path of the sequence of documents, which JSON lines and the streams of the REST Proxy have. */
const LINES = '$';

/** JSON values of about `n` bytes. */
const EXTREME_JSON: Readonly<Record<string, (n: number) => string>> = {
  ...Object.fromEntries(
    Object.entries(LONG_STRINGS).map(([name, make]) => [
      name,
      (n: number) => JSON.stringify(make(name === 'controls' ? n / 6 : n)),
    ]),
  ),
  surrogates: (n) => `"${'\\ud800'.repeat(n / 6)}"`,
  digits: (n) => '9'.repeat(Math.max(1, n)),
  fraction: (n) => `0.${'0'.repeat(n)}1`,
  exponent: () => '1e9999',
  largest: () => '2147483647',
  negative: () => '-1',
  null: () => 'null',
  deepLists: (n) => `${'['.repeat(n / 2)}0${']'.repeat(n / 2)}`,
  deepAndLong: (n) =>
    `${'{"a":'.repeat(Math.min(n / 12, 90))}"${'o'.repeat(n / 2)}"${'}'.repeat(Math.min(n / 12, 90))}`,
  emptyObjects: (n) => `[${'{},'.repeat(n / 3)}{}]`,
  numbers: (n) => `[${'1.0,'.repeat(n / 4)}0]`,
  members: (n) => `{${times(n / 12, (i) => `"f${i}":0`).join()}}`,
  equalMembers: (n) => `{${times(n / 8, () => '"a":[0]').join()}}`,
  spaces: (n) => `${'\r\n'.repeat(n / 2)}0`,
};

/** Returns a realistic value for a member of a body or a parameter, by its name and type. */
export function plausible(name: string, schema: Schema, stored: StoredSchema): unknown {
  const type = [schema.type].flat()[0];
  if (/schema_?id$/i.test(name) || (name === 'id' && type === 'integer')) return stored.id;
  if (/^(subject|schema|keySchema)$/.test(name)) return stored.subject;
  if (/message$/i.test(name)) return 'M';
  if (/^(timestamp|at)$/.test(name)) return 1_800_000_000_000;
  if (name === 'from') return 'earliest';
  if (name === 'traceparent') return `00-${'1'.repeat(32)}-${'1'.repeat(16)}-01`;
  if (schema.enum) return schema.enum[0];
  if (type === 'integer') return /version|limit|Ms$/.test(name) ? 1 : 0;
  if (type === 'boolean') return true;
  // The stored schemas accept these values, and the string is valid base64.
  if (type === undefined) return stored.schemaType === 'AVRO' ? { M: {} } : {};
  return 'aaaa';
}

interface Options {
  readonly mediaType: string;
  readonly stored: StoredSchema;
  /** The largest number of entries. */
  readonly size: number;
  /** A plain body is valid, and has `size` records if it can have several. */
  readonly isPlain: boolean;
}

export function bodyOf(root: Schema, draw: Draw, { mediaType, stored, size, isPlain }: Options): Body {
  const isLines = /ndjson|jsonl/.test(mediaType);
  const choices = new Map<string, unknown>();
  /** All items of a list make the same choices, as in a request crafted to hit one expensive path. */
  const choose = <T>(path: string, make: () => T): T => {
    if (!choices.has(path)) choices.set(path, make());
    return choices.get(path) as T;
  };
  const resolve = (schema: Schema, path: string): Schema => {
    if (schema.$ref) return (SCHEMAS as Record<string, Schema>)[schema.$ref.replace(/.*\//, '')] as Schema;
    const { oneOf } = schema;
    if (!oneOf) return schema;
    return resolve(
      choose(`${path}|`, () =>
        isLines && path === `${LINES}[]`
          ? (oneOf[0] as Schema)
          : isPlain
            ? (oneOf.at(-1) as Schema)
            : draw.pick(oneOf),
      ),
      path,
    );
  };

  // An object that requires no list of records may be one record of a stream.
  const { properties, required = [] } = root.$ref ? resolve(root, '') : root;
  const isSequence = isLines || (properties !== undefined && required.length === 0);
  const [lists, members] = [isSequence ? [LINES] : [], [] as string[]];
  const visit = (given: Schema, path: string): void => {
    const { items, additionalProperties, properties = {} } = resolve(given, path);
    const element = items ?? additionalProperties;
    if (element) lists.push(path);
    if (element) visit(element, `${path}[]`);
    else if (Object.keys(properties).length === 0) members.push(path);
    for (const [name, each] of Object.entries(properties)) visit(each, `${path}.${name}`);
  };
  visit(root, `${LINES}[]`);

  const some = (paths: readonly string[], counts: readonly number[]) =>
    isPlain ? [] : [...new Set(times(draw.pick(counts), () => draw.pick(paths)))];
  // The first list has the records, so it is the most likely one.
  const long = isPlain
    ? lists.slice(0, 1)
    : some([...lists.slice(0, 1), ...lists], lists.length > 0 ? [0, 1, 1, 1, 2] : [0]);
  const extreme = some(members, long.length === 0 ? [1] : [0, 0, 0, 1]);
  const different = some(members, [0, 1, 1, 2]);
  const wanted = [...long, ...extreme, ...different];
  const isWanted = (path: string) =>
    wanted.some((each) => each === path || each.startsWith(`${path}.`) || each.startsWith(`${path}[]`));
  const isNested = (a: string, b: string) => a.startsWith(`${b}[]`) || b.startsWith(`${a}[]`);
  const count = isPlain ? size : Math.ceil(size / draw.pick([1, 1, 3, 1000]));
  const lengthOf = (path: string) =>
    long.includes(path)
      ? Math.floor(count ** (1 / (1 + long.filter((other) => isNested(path, other)).length)))
      : 1;
  const traits = [
    ...long.map((path) => `${lengthOf(path)} ${path}`),
    ...different.map((path) => `different ${path}`),
  ];

  const formatOf = (schemaType: string) => (schemaType === 'JSON' ? 'JSONSCHEMA' : schemaType);
  const shape = draw.pick(SHAPES.filter(({ type }) => type === stored.schemaType));
  const isSchemaText = (path: string) => /[._]schema$/.test(path);
  const extremeAt = (path: string) => {
    const copies = long.reduce((n, list) => (path.startsWith(`${list}[]`) ? n * lengthOf(list) : n), 1);
    const bytes = Math.floor(Math.min(BODY_BYTES_MAX * 0.9, size * 40) / copies / draw.pick([1, 1, 5]));
    const [style, make] = isSchemaText(path)
      ? [shape.name, (n: number) => JSON.stringify(shape.make(Math.ceil(n / 50) + 1, 0))]
      : draw.entry(EXTREME_JSON);
    traits.push(`${bytes} bytes of ${style} in ${path}`);
    return make(bytes);
  };

  /** The members of an object that are sent: the required and the wanted ones, a value, and what fits them. */
  const namesAt = (path: string, { properties = {}, required = [] }: Schema): string[] => {
    const names = Object.keys(properties).filter(
      (name) => required.includes(name) || isWanted(`${path}.${name}`),
    );
    const add = (name: string, isNeeded: boolean) => isNeeded && name in properties && names.push(name);
    const has = (pattern: RegExp) => names.some((name) => pattern.test(name));
    add('value', !has(/^value(Text|Base64)?$/));
    add('data', !has(/^data$/));
    add('type', !has(/^type$/) && (has(/^schema$/) || !has(/^(schema|subject)/)));
    add('subject_name_strategy', has(/^schema$/) && !has(/^subject/) && draw.float() < 0.5);
    add('subject', has(/^schema_(id|version)$/) && !has(/^subject/));
    for (const part of ['key', 'value'])
      add(
        `${part}_schema_id`,
        /avro|jsonschema|protobuf/.test(mediaType) && !has(new RegExp(`^${part}_schema`)),
      );
    return names;
  };

  const leafAt = (path: string, schema: Schema): unknown => {
    const name = path.replace(/.*\./, '');
    if (isSchemaText(path)) return stored.schema;
    if (name === 'type')
      return wanted.includes(path.replace(/type$/, 'schema')) ? formatOf(stored.schemaType) : 'JSON';
    if (schema.enum && !isPlain) return draw.pick(schema.enum);
    const isBinary = /kafka\.(binary\.)?v2/.test(mediaType) && schema.type === undefined;
    return isBinary ? 'aaaa' : plausible(name, schema, stored);
  };

  let [entries, bytes] = [0, 0];
  const repeat = (path: string, make: (index: number) => string): string[] => {
    const items: string[] = [];
    while (items.length < lengthOf(path) && (bytes < BODY_BYTES_MAX || items.length === 0)) {
      const before = bytes;
      const item = make(items.length);
      bytes = before + item.length + 1;
      items.push(item);
    }
    entries += items.length;
    return items;
  };
  const textAt = (given: Schema, path: string, outerIndex: number): string => {
    const schema = resolve(given, path);
    const { items, additionalProperties: values, properties } = schema;
    const item = (element: Schema, index: number) =>
      textAt(element, `${path}[]`, long.includes(path) ? index : outerIndex);
    if (items) return `[${repeat(path, (index) => item(items, index)).join()}]`;
    if (values) return `{${repeat(path, (index) => `"k${index}":${item(values, index)}`).join()}}`;
    if (properties) {
      const member = (name: string) =>
        `"${name}":${textAt(properties[name] as Schema, `${path}.${name}`, outerIndex)}`;
      return `{${choose(`${path}{`, () => namesAt(path, schema))
        .map(member)
        .join()}}`;
    }
    if (extreme.includes(path)) return choose(`${path}!`, () => extremeAt(path));
    const value = choose(path, () => leafAt(path, schema));
    // The ids of a batch must be distinct.
    const differs = !schema.enum && (different.includes(path) || path.endsWith('entries[].id'));
    if (!differs || outerIndex === 0) return JSON.stringify(value);
    if (typeof value === 'number') return `${value + outerIndex}`;
    return JSON.stringify(isSchemaText(path) ? `${value}${whitespaceOf(outerIndex)}` : `aaaa${outerIndex}`);
  };
  const text = repeat(LINES, (index) => textAt(root, `${LINES}[]`, index)).join('\n');
  return { text, entries, traits };
}

/** Makes the texts of one schema differ. */
const whitespaceOf = (index: number): string => index.toString(2).replaceAll('0', ' ').replaceAll('1', '\t');
