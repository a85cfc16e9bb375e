/**
 * Serializes Avro schemas exactly as Apache Avro does in Confluent's registry, so that a schema migrated from
 * there can be looked up by its text.
 */

import { type Json, sortedJson, writeJson } from '../json.ts';
import { spendOnName, spendOnText } from '../work-budget.ts';
import { namespaceOf, shortName } from './names.ts';
import type { AvroSchema, AvroType, Field, NamedType } from './types.ts';

export const canonicalAvro = ({ type, references }: AvroSchema): string => writeType(type, among(references));

/**
 * Returns the normalized schema text: extra attributes and aliases are sorted, and an empty `doc` of a named
 * type is omitted.
 */
export const normalizedAvro = ({ type, references }: AvroSchema): string =>
  writeType(type, among(references), true);

/** The normalized text, with referenced types inlined and the keys of attribute values sorted. */
export const resolvedAvro = ({ type }: AvroSchema): string => writeType(type, () => false, true, sortedJson);

function among(names: readonly string[]): (name: string) => boolean {
  const set = new Set(names);
  return (name) => set.has(name);
}

/** Serializes the definition of one type. Other named types appear only by name. */
export const writeDefinition = (type: NamedType): string => writeType(type, (name) => name !== type.name);

type Members = readonly (readonly [name: string, text: string | undefined])[];

/** @param isKnown returns true for types that are written by name, without their definition */
function writeType(
  type: AvroType,
  isKnown: (name: string) => boolean,
  normalize = false,
  writeValue = writeJson,
): string {
  const written = new Set<string>();

  const write = (type: AvroType, namespace: string): string => {
    if (type.type === 'union')
      return spendOnText(`[${type.branches.map((branch) => write(branch, namespace)).join()}]`);
    if ('name' in type) return named(type, namespace);
    const extra = extras(type);
    if (type.type === 'array')
      return object([['type', '"array"'], ['items', write(type.items, namespace)], ...extra]);
    if (type.type === 'map')
      return object([['type', '"map"'], ['values', write(type.values, namespace)], ...extra]);
    const name = quote(type.type);
    return extra.length === 0 ? name : object([['type', name], ...extra]);
  };

  const named = (type: NamedType, outer: string): string => {
    if (isKnown(type.name) || written.has(type.name)) return quote(relativeName(type.name, outer));
    written.add(type.name);
    const namespace = namespaceOf(type.name);
    const doc = normalize && type.doc === '' ? undefined : type.doc;
    const aliases = type.aliases.map((alias) => relativeName(alias, namespace));
    return object([
      ['type', quote(type.type === 'record' && type.isError && !normalize ? 'error' : type.type)],
      ['name', quote(shortName(type.name))],
      ['namespace', namespace === outer ? undefined : quote(namespace)],
      ['doc', doc === undefined ? undefined : quote(doc)],
      ...own(type, namespace),
      ...extras(type),
      ['aliases', list(normalize ? aliases.sort() : aliases)],
    ]);
  };

  const own = (type: NamedType, namespace: string): Members => {
    switch (type.type) {
      case 'record':
        return [['fields', `[${type.fields.map((each) => field(each, namespace)).join()}]`]];
      case 'enum':
        return [
          ['symbols', `[${type.symbols.map(quote).join()}]`],
          ['default', type.default === undefined ? undefined : quote(type.default)],
        ];
      case 'fixed':
        return [['size', String(type.size)]];
    }
  };

  const field = (field: Field, namespace: string): string =>
    object([
      ['name', quote(field.name)],
      ['type', write(field.type, namespace)],
      ['doc', field.doc === undefined ? undefined : quote(field.doc)],
      ['default', field.default === undefined ? undefined : writeValue(field.default)],
      ['order', field.order === 'ascending' ? undefined : quote(field.order)],
      ['aliases', list(normalize ? [...field.aliases].sort() : field.aliases)],
      ...extras(field),
    ]);

  const extras = ({ extra }: { readonly extra: ReadonlyMap<string, Json> }): Members => {
    const members = [...extra];
    if (normalize) members.sort(([a], [b]) => rank(a) - rank(b) || (a < b ? -1 : 1));
    return members.map(([name, value]) => [name, writeValue(value)] as const);
  };

  return write(type, '');
}

/**
 * Returns the sort rank of an attribute name. `logicalType`, `precision` and `scale` sort before all other
 * attributes.
 */
const rank = (name: string): number => (['logicalType', 'precision', 'scale'].indexOf(name) + 4) % 4;

/**
 * Returns a type name without its namespace if that equals the enclosing namespace, unless the short name is
 * an Avro type keyword.
 */
function relativeName(name: string, namespace: string): string {
  const short = shortName(spendOnName(name));
  return namespaceOf(name) === namespace && !TYPE_WORDS.has(short) ? short : name;
}

const TYPE_WORDS = new Set(
  'record enum array map union fixed string bytes int long float double boolean null'.split(' '),
);

const quote = (text: string): string => JSON.stringify(text);
const list = (texts: readonly string[]): string | undefined =>
  texts.length === 0 ? undefined : `[${texts.map(quote).join()}]`;
const object = (members: Members): string =>
  spendOnText(
    `{${members.flatMap(([name, text]) => (text === undefined ? [] : `${quote(name)}:${text}`)).join()}}`,
  );
