/** Converts a value to a declared type. The conversion is exact, or it fails and names the field, the value and the type. */

import { nearest } from '../core/platform/text/nearest.ts';
import { conformScalar, Mismatch } from './conform-scalar.ts';
import { ValueError } from './errors.ts';
import { excerpt, parseJson } from './json.ts';
import { isNumeric } from './numbers.ts';
import {
  describeType,
  type Field,
  isNullable,
  type RecordType,
  type Type,
  type UnionBranch,
  type UnionType,
  withoutNull,
} from './type.ts';
import { Branch, type Fields, isFields, isList, type Value } from './value.ts';

export interface ConformOptions {
  /** If true, fields that the record type does not declare are dropped. By default they are rejected. */
  readonly ignoreUnknownFields?: boolean;
  /**
   * True if the value is a row of a format in which everything is a string, such as CSV. Each cell is parsed
   * as its field's type, and nested values as JSON. An empty cell counts as missing, unless its field is a
   * string. Pass a missing cell as null.
   */
  readonly isText?: boolean;
  /** Called before a missing field gets its default value or null. It can throw to limit the size of the result. */
  readonly onDefault?: (field: Field) => void;
}

/**
 * Returns the value in the form of its type: a `Decimal` for a decimal, every field of a record in its declared order,
 * and a `Branch` for a union that has several branches besides null.
 * @throws ValueError
 */
export function conform(value: Value, type: Type, options: ConformOptions = {}): Value {
  const result = new Conversion(options.ignoreUnknownFields ?? false, options.onDefault).of(
    value,
    type,
    options.isText ?? false,
  );
  if (result instanceof Failure) throw new ValueError(result.path.replace(/^\./, ''), result.reason());
  return result;
}

/**
 * A conversion error. Unions try many branches, so it is returned rather than thrown, and its message is
 * built lazily.
 */
class Failure {
  readonly reason: () => string;
  readonly path: string;

  constructor(reason: () => string, path = '') {
    this.reason = reason;
    this.path = path;
  }

  within(step: string): Failure {
    return new Failure(this.reason, step + this.path);
  }
}

const typeMismatch = (value: Value, type: Type, detail = ''): Failure =>
  new Failure(() => `${excerpt(value)} does not fit ${describeType(type)}${detail && `: ${detail}`}`);

type Result = Value | Failure;

class Conversion {
  readonly #ignoresUnknown: boolean;
  readonly #onDefault: ConformOptions['onDefault'];
  /**
   * Caches the result of trying a value against each union branch. Otherwise unions of recursive records take
   * time exponential in the depth of the value.
   */
  #tried: Map<Fields, Map<RecordType, Result>> | undefined;
  #strict: Conversion | undefined;

  constructor(ignoresUnknown: boolean, onDefault: ConformOptions['onDefault']) {
    this.#onDefault = onDefault;
    this.#ignoresUnknown = ignoresUnknown;
  }

  of(value: Value, type: Type, isText: boolean): Result {
    if (type.kind === 'union') return this.#union(value, type, isText);
    if (value instanceof Branch && type.kind !== 'any') return this.of(value.value, type, isText);
    if (type.kind !== 'record' && type.kind !== 'array' && type.kind !== 'map') {
      const result = conformScalar(value, type, isText);
      return result instanceof Mismatch ? typeMismatch(value, type, result.detail) : result;
    }
    if (isText && typeof value === 'string') {
      const parsed = jsonIn(value);
      return parsed === undefined
        ? typeMismatch(value, type, 'write it as JSON')
        : this.of(parsed, type, false);
    }
    if (type.kind === 'array')
      return isList(value) ? this.#items(value, type.items) : typeMismatch(value, type);
    if (!isFields(value)) return typeMismatch(value, type);
    return type.kind === 'map' ? this.#entries(value, type.values) : this.#record(value, type, isText);
  }

  #items(values: readonly Value[], type: Type): Result {
    const items: Value[] = [];
    for (const value of values) {
      const item = this.of(value, type, false);
      if (item instanceof Failure) return item.within(`[${items.length}]`);
      items.push(item);
    }
    return items;
  }

  #entries(values: Fields, type: Type): Result {
    const entries = new Map<string, Value>();
    for (const [key, value] of values) {
      const checkedKey = this.of(key, { kind: 'string' }, false);
      const entry = checkedKey instanceof Failure ? checkedKey : this.of(value, type, false);
      if (entry instanceof Failure) return entry.within(`.${key}`);
      entries.set(key, entry);
    }
    return entries;
  }

  #record(values: Fields, type: RecordType, isText: boolean): Result {
    const byName = fieldsByName(type);
    const given = new Map<string, Value>();
    for (const [name, value] of values) {
      const field = byName.get(name);
      if (!field && type.isOpen) given.set(name, value);
      if (!field && !type.isOpen && !this.#ignoresUnknown) return unknownField(name, type);
      if (!field) continue;
      const isEmpty = isText && isEmptyCell(value, field.type);
      if (isEmpty && !field.keepsNull) continue;
      if (given.has(field.name)) return new Failure(() => 'the field is given under two names', `.${name}`);
      const result = isEmpty ? null : this.of(value, field.type, isText);
      if (result instanceof Failure) return result.within(`.${name}`);
      given.set(field.name, result);
    }
    if (type.isSparse) return given;
    const record = new Map<string, Value>();
    for (const field of type.fields) {
      const value = given.get(field.name);
      const result = value === undefined ? this.#absent(field, isText && values.has(field.name)) : value;
      if (result instanceof Failure) return result.within(`.${field.name}`);
      record.set(field.name, result);
    }
    return record;
  }

  /**
   * Returns the value of a missing field. An empty CSV cell means null if the field is nullable, even if it
   * has a default.
   */
  #absent(field: Field, isEmpty: boolean): Result {
    this.#onDefault?.(field);
    if (isEmpty && isNullable(field.type)) return null;
    if (field.default !== undefined) return this.of(field.default, field.type, false);
    if (isNullable(field.type)) return null;
    return new Failure(() => `the field is missing, and has no default (${describeType(field.type)})`);
  }

  #union(value: Value, type: UnionType, isText: boolean): Result {
    if (value === null) return isNullable(type) ? null : typeMismatch(value, type);
    const candidates = candidatesFor(value, type, isText);
    // Prefer a branch that keeps every field over one that drops unknown fields.
    if (this.#ignoresUnknown && candidates.length > 1) {
      this.#strict ??= new Conversion(false, this.#onDefault);
      const exact = this.#strict.#union(value, type, isText);
      if (!(exact instanceof Failure)) return exact;
    }
    let failure: Failure | undefined;
    for (const candidate of candidates) {
      const result = this.#branch(candidate, candidates.length > 1);
      if (result instanceof Failure) {
        failure ??= result;
        continue;
      }
      const twin = type.isTagged && !(value instanceof Branch) && this.#twinOf(candidate, value, candidates);
      if (twin)
        return new Failure(
          () =>
            `${excerpt(value)} fits ${candidate.name} and ${twin.name}; name one, as in {"${twin.name}":{...}}`,
        );
      return result !== null && withoutNull(type) === type ? new Branch(candidate.name, result) : result;
    }
    return failure && (candidates.length === 1 || failure.path !== '') ? failure : typeMismatch(value, type);
  }

  /** Returns another record that fits a value without a branch name as well as the chosen one does. */
  #twinOf(chosen: Candidate, value: Value, candidates: readonly Candidate[]): Candidate | undefined {
    if (chosen.type.kind !== 'record' || chosen.value !== value || !isFields(value)) return undefined;
    return candidates.find(
      (other) =>
        other.name !== chosen.name &&
        other.value === value &&
        other.type.kind === 'record' &&
        distance(value, other.type) === distance(value, chosen.type) &&
        !(this.#branch(other, true) instanceof Failure),
    );
  }

  #branch({ value, type, isText }: Candidate, isOneOfSeveral: boolean): Result {
    if (!isOneOfSeveral || isText || !isFields(value) || type.kind !== 'record')
      return this.of(value, type, isText);
    this.#tried ??= new Map();
    const results = this.#tried.get(value) ?? new Map<RecordType, Result>();
    this.#tried.set(value, results);
    const result = results.get(type) ?? this.#record(value, type, false);
    results.set(type, result);
    return result;
  }
}

interface Candidate extends UnionBranch {
  readonly value: Value;
  readonly isText: boolean;
}

/** Lists the union branches to try for a value, best match first. */
function candidatesFor(given: Value, { branches, isTagged }: UnionType, isText: boolean): Candidate[] {
  const value = given instanceof Branch ? given.value : given;
  const [tag] = isTagged && isFields(value) && value.size === 1 ? value : [];
  const [name, inner = null] = given instanceof Branch ? [given.name, value] : (tag ?? []);
  const named = branches.filter((branch) => branch.name === name);
  const others = branches.filter(({ type }) => type.kind !== 'null');
  if (others.length > 1) others.sort((a, b) => distance(value, a.type) - distance(value, b.type));
  return [
    ...named.map((branch) => ({ name: branch.name, type: branch.type, value: inner, isText })),
    ...others.map((branch) => ({ name: branch.name, type: branch.type, value, isText })),
  ];
}

/** Scores how well a type matches a value; lower is better. Nested values are not inspected. */
function distance(value: Value, type: Type): number {
  if (isFields(value)) {
    if (type.kind !== 'record') return type.kind === 'map' ? 0.5 : Number.MAX_SAFE_INTEGER;
    const shared = type.fields.filter(({ name }) => value.has(name)).length;
    return value.size + type.fields.length - 2 * shared;
  }
  if (typeof value === 'string') return type.kind === 'enum' ? 0 : type.kind === 'string' ? 1 : 2;
  if (!isNumeric(value)) return type.kind === 'string' ? 1 : 0;
  if (type.kind === 'integer') return /^-?\d+$/.test(String(value)) && !Object.is(value, -0) ? 0 : 4;
  if (type.kind === 'float') return type.bits === 64 ? 1 : 2;
  return type.kind === 'decimal' ? 3 : 5;
}

const isEmptyCell = (value: Value, type: Type): boolean =>
  value === null || (value === '' && !['string', 'bytes', 'any'].includes(withoutNull(type).kind));

function jsonIn(text: string): Value | undefined {
  try {
    return parseJson(text);
  } catch {
    return undefined;
  }
}

function unknownField(name: string, type: RecordType): Failure {
  return new Failure(() => {
    const similar = nearest(name, fieldsByName(type).keys());
    return `${describeType(type)} has no such field${similar ? `; the nearest is "${similar}"` : ''}`;
  }, `.${name}`);
}

const indexes = new WeakMap<RecordType, ReadonlyMap<string, Field>>();

/** Finds the fields of a record by name or alias. A name takes precedence over another field's alias. */
export function fieldsByName(type: RecordType): ReadonlyMap<string, Field> {
  let index = indexes.get(type);
  if (!index) {
    const aliases = type.fields.flatMap((field) => field.aliases.map((alias) => [alias, field] as const));
    index = new Map([...aliases, ...type.fields.map((field) => [field.name, field] as const)]);
    indexes.set(type, index);
  }
  return index;
}
