/** Parses and validates an Avro schema (Avro 1.12, "Schema Declaration"). */

import { InvalidSchema, type ReferencedText } from '../format.ts';
import { excerpt, isArray, isNumber, isObject, type Json, type JsonObject, readJson } from '../json.ts';
import { spend, spendOnText } from '../work-budget.ts';
import { namespaceOf, qualified, shortName } from './names.ts';
import { writeDefinition } from './text.ts';
import {
  type AvroSchema,
  type AvroType,
  describe,
  type EnumType,
  type Field,
  type NamedType,
  PRIMITIVES,
  type UnionType,
} from './types.ts';

const TYPE_ATTRIBUTES = 'doc fields items name namespace size symbols values type aliases'.split(' ');
const ENUM_ATTRIBUTES = [...TYPE_ATTRIBUTES, 'default'];
const FIELD_ATTRIBUTES = 'default doc name order type aliases'.split(' ');
const ORDERS = ['ascending', 'descending', 'ignore'] as const;

/**
 * Parses an Avro schema, which may use the named types that `references` define.
 * @throws InvalidSchema
 */
export function parseAvro(
  text: string,
  references: readonly ReferencedText[],
  origin: 'new' | 'stored' = 'new',
): AvroSchema {
  const known = new Map<string, NamedType>();
  const names = references.map(({ name, schema }) => {
    const type = new TypeReader(known, false).read(readJson(schema), '', name);
    return 'name' in type ? type.name : name;
  });
  const json = readJson(text);
  const name = isObject(json) ? json.get('name') : undefined;
  const path = typeof name === 'string' ? shortName(name) : 'schema';
  return { type: new TypeReader(known, origin === 'new').read(json, '', path), references: names };
}

class TypeReader {
  /** The types defined so far, including those of referenced schemas, by full name. */
  readonly #known: Map<string, NamedType>;
  /**
   * Whether to reject invalid names and defaults. Stored schemas may contain them, because older registries
   * accepted them.
   */
  readonly #strict: boolean;
  /** The Avro record types whose fields are still being parsed. */
  readonly #open = new Set<AvroType>();

  constructor(known: Map<string, NamedType>, strict: boolean) {
    this.#known = known;
    this.#strict = strict;
  }

  /** @param path the location of the type in the schema, for error messages */
  read(json: Json, namespace: string, path: string): AvroType {
    if (typeof json === 'string') return this.#find(json, namespace, path);
    if (isArray(json)) return this.#union(json, namespace, path);
    if (!isObject(json)) throw new InvalidSchema(`${path}: ${excerpt(json)} is not a type`);
    const type = json.get('type');
    const primitive = PRIMITIVES.find((each) => each === type);
    if (primitive) return { type: primitive, extra: rest(json, TYPE_ATTRIBUTES) };
    switch (type) {
      case 'array': {
        const items = this.read(required(json, 'items', path), namespace, `${path}[]`);
        return { type, items, extra: rest(json, TYPE_ATTRIBUTES) };
      }
      case 'map': {
        const values = this.read(required(json, 'values', path), namespace, `${path}{}`);
        return { type, values, extra: rest(json, TYPE_ATTRIBUTES) };
      }
      case 'record':
      case 'error':
      case 'enum':
      case 'fixed':
        return this.#named(json, type, namespace, path);
      default:
        throw new InvalidSchema(
          `${path}: "type" is ${type === undefined ? 'missing' : excerpt(type)}, not a primitive type, record, enum, fixed, array or map`,
        );
    }
  }

  #find(name: string, namespace: string, path: string): AvroType {
    const primitive = PRIMITIVES.find((each) => each === name);
    if (primitive) return { type: primitive, extra: NONE };
    const type = this.#known.get(qualified(name, namespace)) ?? this.#known.get(name);
    if (!type) throw new InvalidSchema(`${path}: the type ${name} is not defined before it is used`);
    return type;
  }

  #union(json: readonly Json[], namespace: string, path: string): UnionType {
    const branches = json.map((each) => this.read(each, namespace, path));
    const seen = new Set<string>();
    for (const branch of branches) {
      if (branch.type === 'union')
        throw new InvalidSchema(`${path}: a union cannot directly contain another union`);
      const name = 'name' in branch ? branch.name : branch.type;
      if (seen.has(name)) throw new InvalidSchema(`${path}: ${name} appears twice in the union`);
      seen.add(name);
    }
    return { type: 'union', branches };
  }

  #named(
    json: JsonObject,
    type: 'record' | 'error' | 'enum' | 'fixed',
    outer: string,
    path: string,
  ): NamedType {
    const ownNamespace = json.get('namespace');
    const name = qualified(text(json, 'name', path), typeof ownNamespace === 'string' ? ownNamespace : outer);
    if (PRIMITIVES.some((each) => each === name))
      throw new InvalidSchema(`${path}: ${name} is a primitive type`);
    for (const part of name.split('.')) this.#checkName(part, path);
    const namespace = namespaceOf(name);
    const named = {
      name,
      aliases: aliases(json, path).map((alias) => qualified(alias, namespace)),
      doc: optionalText(json, 'doc'),
      extra: rest(json, type === 'enum' ? ENUM_ATTRIBUTES : TYPE_ATTRIBUTES),
    };
    // A record may be recursive, so its name is registered before its fields are parsed.
    const existing = this.#known.get(name);
    const define = <T extends NamedType>(defined: T): T => {
      if (!existing) this.#known.set(name, defined);
      return defined;
    };
    let defined: NamedType;
    if (type === 'enum') defined = define({ type, ...named, ...this.#symbols(json, path) });
    else if (type === 'fixed') defined = define({ type, ...named, size: size(json, path) });
    else {
      const fields: Field[] = [];
      defined = define({ type: 'record', isError: type === 'error', ...named, fields });
      this.#open.add(defined);
      this.#readFields(fields, required(json, 'fields', path), namespace, path);
      this.#open.delete(defined);
    }
    if (existing && writeDefinition(existing) !== writeDefinition(defined)) {
      throw new InvalidSchema(`${path}: ${name} is defined twice`);
    }
    return existing ?? defined;
  }

  #readFields(fields: Field[], json: Json, namespace: string, record: string): void {
    if (!isArray(json)) throw new InvalidSchema(`${record}: "fields" must be an array`);
    const seen = new Set<string>();
    for (const each of json) {
      if (!isObject(each)) throw new InvalidSchema(`${record}: ${excerpt(each)} is not a field`);
      const name = text(each, 'name', record);
      const path = `${record}.${name}`;
      this.#checkName(name, path);
      if (seen.has(name)) throw new InvalidSchema(`${path}: defined twice`);
      seen.add(name);
      const type = this.read(required(each, 'type', path), namespace, path);
      const defaultValue = each.get('default');
      if (this.#strict && defaultValue !== undefined && !this.#accepts(type, defaultValue)) {
        throw new InvalidSchema(
          `${path}: the default ${excerpt(defaultValue)} is not a valid ${describe(type)}`,
        );
      }
      const order = each.get('order') ?? 'ascending';
      const known = ORDERS.find((one) => typeof order === 'string' && one === order.toLowerCase());
      if (!known)
        throw new InvalidSchema(`${path}: the order ${excerpt(order)} is not one of ${ORDERS.join(', ')}`);
      fields.push({
        name,
        type,
        order: known,
        default: defaultValue,
        aliases: aliases(each, path),
        doc: optionalText(each, 'doc'),
        extra: rest(each, FIELD_ATTRIBUTES),
      });
    }
  }

  #symbols(json: JsonObject, path: string): Pick<EnumType, 'symbols' | 'default'> {
    const symbols = strings(required(json, 'symbols', path), `${path}: "symbols"`);
    for (const symbol of symbols) this.#checkName(symbol, path);
    if (new Set(symbols).size < symbols.length)
      throw new InvalidSchema(`${path}: the enum has a duplicate symbol`);
    const defaultValue = optionalText(json, 'default');
    if (defaultValue !== undefined && !symbols.includes(defaultValue)) {
      throw new InvalidSchema(`${path}: the default ${defaultValue} is not one of its symbols`);
    }
    return { symbols, default: defaultValue };
  }

  #checkName(name: string, path: string): void {
    if (this.#strict && !/^[A-Za-z_][A-Za-z0-9_]*$/.test(name)) {
      throw new InvalidSchema(`${path}: the name "${name}" is not made of letters, digits and _`);
    }
  }

  /** True if `json` is a valid default for the type. The default of a union may match any branch. */
  #accepts(type: AvroType, json: Json): boolean {
    spend(type.type === 'record' ? 1 + type.fields.length : 1);
    switch (type.type) {
      case 'null':
        return json === null;
      case 'boolean':
        return typeof json === 'boolean';
      case 'int':
        return isInteger(json, 32);
      case 'long':
        return isInteger(json, 64);
      case 'float':
      case 'double':
        return isNumber(json) || (typeof json === 'string' && /^-?(\d|Infinity$|NaN$)/.test(json));
      case 'bytes':
      case 'string':
      case 'enum':
      case 'fixed':
        return typeof json === 'string';
      case 'array':
        return isArray(json) && json.every((each) => this.#accepts(type.items, each));
      case 'map':
        if (isObject(json)) spend(json.size);
        return isObject(json) && [...json.values()].every((each) => this.#accepts(type.values, each));
      case 'union':
        return type.branches.some((branch) => this.#accepts(branch, json));
      case 'record': {
        // Reject a default whose type is a record that is still being parsed (`#open`). That record would
        // contain itself, so expanding the default could recurse infinitely.
        if (!isObject(json) || this.#open.has(type)) return false;
        return type.fields.every((field) => {
          const value = json.get(spendOnText(field.name));
          return value === undefined ? field.default !== undefined : this.#accepts(field.type, value);
        });
      }
    }
  }
}

function isInteger(json: Json, bits: number): boolean {
  if (!isNumber(json) || !/^-?\d{1,20}$/.test(json.digits)) return false;
  const value = BigInt(json.digits);
  return BigInt.asIntN(bits, value) === value;
}

/** An empty attribute map. All types without extra attributes share it, to save memory. */
const NONE: JsonObject = new Map();

function rest(json: JsonObject, known: readonly string[]): JsonObject {
  const others = [...json].filter(([name]) => !known.includes(name));
  return others.length === 0 ? NONE : new Map(others);
}

function required(json: JsonObject, name: string, path: string): Json {
  const value = json.get(name);
  if (value === undefined) throw new InvalidSchema(`${path}: "${name}" is missing`);
  return value;
}

function text(json: JsonObject, name: string, path: string): string {
  const value = required(json, name, path);
  if (typeof value !== 'string') throw new InvalidSchema(`${path}: "${name}" must be a string`);
  return value;
}

function optionalText(json: JsonObject, name: string): string | undefined {
  const value = json.get(name);
  return typeof value === 'string' ? value : undefined;
}

function aliases(json: JsonObject, path: string): string[] {
  return [...new Set(strings(json.get('aliases') ?? [], `${path}: "aliases"`))];
}

function strings(json: Json, subject: string): readonly string[] {
  if (!isArray(json) || !json.every((each) => typeof each === 'string')) {
    throw new InvalidSchema(`${subject} must be an array of strings`);
  }
  return json;
}

function size(json: JsonObject, path: string): number {
  const value = required(json, 'size', path);
  if (!isNumber(value) || !isInteger(value, 32) || value.digits.startsWith('-')) {
    throw new InvalidSchema(`${path}: "size" must be a non-negative integer`);
  }
  return Number(value.digits);
}
