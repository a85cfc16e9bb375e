/**
 * Parses a JSON schema into shapes, the form that compatibility checks use. A shape constrains one kind of
 * value. A schema that mixes keywords of several kinds, or adds keywords to a combinator, becomes an `allOf`
 * of several shapes.
 */

import {
  compilePattern,
  expandedSize,
  PatternError,
  REGEX_SIZE_MAX,
} from '../../../../core/platform/text/patterns.ts';
import { InvalidSchema } from '../format.ts';
import { isArray, isNumber, isObject, type Json, type JsonObject, sortedJson, writeJson } from '../json.ts';
import { regexSizeMax, spend, TooExpensive } from '../work-budget.ts';
import { REFERENCE_KEYWORDS, type References } from './references.ts';

export type Shape = { readonly hasDefault: boolean; readonly isConnectBytes: boolean } & Kind;
type Kind =
  | { readonly kind: 'anything' | 'nothing' | 'boolean' | 'null' | 'condition' }
  | StringShape
  | NumberShape
  | ArrayShape
  | ObjectShape
  | { readonly kind: 'enum' | 'const'; readonly values: ReadonlySet<string> }
  | { readonly kind: 'not'; readonly excluded: Shape }
  | CombinedShape
  | Reference;

interface Limited {
  /** The values of the limit keywords, such as `minLength` and `maximum`, keyed by keyword. */
  readonly limits: ReadonlyMap<string, number>;
}
export interface StringShape extends Limited {
  readonly kind: 'string';
  readonly pattern: string | undefined;
}
export interface NumberShape extends Limited {
  readonly kind: 'number';
  readonly isInteger: boolean;
  readonly multipleOf: number | undefined;
}
/** The rules for undeclared items or properties. */
export interface Rest {
  /**
   * The value of `additionalItems` or `additionalProperties`. It is undefined if the keyword is absent or
   * `true`.
   */
  readonly additional: Shape | false | undefined;
  /** The subschema given by `unevaluatedItems` or `unevaluatedProperties`. */
  readonly unevaluated: Shape | undefined;
}
export interface ArrayShape extends Limited, Rest {
  readonly kind: 'array';
  readonly every: Shape | undefined;
  readonly first: readonly Shape[];
  readonly isUnique: boolean;
}
export interface ObjectShape extends Limited, Rest {
  readonly kind: 'object';
  readonly properties: ReadonlyMap<string, Shape>;
  readonly patterns: readonly { readonly matches: (name: string) => boolean; readonly shape: Shape }[];
  readonly required: ReadonlySet<string>;
  readonly dependentNames: ReadonlyMap<string, ReadonlySet<string>>;
  readonly dependentSchemas: ReadonlyMap<string, Shape>;
}
export interface CombinedShape {
  readonly kind: 'combined';
  readonly by: 'allOf' | 'anyOf' | 'oneOf';
  readonly parts: readonly Shape[];
}
interface Reference {
  readonly kind: 'reference';
  readonly name: string;
  /**
   * The subschema that the `$ref` points to. `shape` is set after the whole schema is parsed, and stays unset
   * if a stored schema has an unresolvable reference.
   */
  readonly target: { shape?: Shape };
}

const KEYWORDS = {
  array: 'items additionalItems prefixItems unevaluatedItems minItems maxItems uniqueItems contains'.split(
    ' ',
  ),
  object:
    'properties required minProperties maxProperties dependencies dependentRequired dependentSchemas patternProperties additionalProperties unevaluatedProperties propertyNames'.split(
      ' ',
    ),
  number: 'minimum maximum exclusiveMinimum exclusiveMaximum multipleOf'.split(' '),
  string: 'minLength maxLength pattern'.split(' '),
};
/** The fixed cost of parsing one subschema, which counts toward the CPU limit `registry.workMax`. */
const SHAPE_WORK = 10;

const UNCOMPARED = ['if', 'then', 'else', 'contains', 'propertyNames'];

type Family = keyof typeof KEYWORDS;
const FAMILIES = Object.keys(KEYWORDS) as Family[];

/** @throws InvalidSchema if a reference cannot be resolved, unless `stored` is true */
export function readShape(root: Json, references: References, isModern: boolean, stored: boolean): Shape {
  const shapes = new Map<Json, Shape>();
  const open: (readonly [Reference, JsonObject])[] = [];

  const shape = (json: Json): Shape => {
    const known = shapes.get(json);
    if (known) return known;
    spend(SHAPE_WORK);
    const read = isObject(json) ? fromObject(json) : plain({ kind: json === false ? 'nothing' : 'anything' });
    shapes.set(json, read);
    return read;
  };

  const fromObject = (json: JsonObject): Shape => {
    const parts = partsOf(json);
    const [only, ...others] = parts;
    const whole: Kind =
      only && others.length === 0
        ? only
        : only
          ? { kind: 'combined', by: 'allOf', parts }
          : { kind: 'anything' };
    return {
      ...whole,
      hasDefault: json.has('default'),
      isConnectBytes: json.get('connect.type') === 'bytes',
    };
  };

  const partsOf = (json: JsonObject): Shape[] => {
    const parts: Kind[] = [];
    for (const keyword of REFERENCE_KEYWORDS) {
      const name = json.get(keyword);
      if (typeof name !== 'string') continue;
      const reference: Reference = { kind: 'reference', name, target: {} };
      open.push([reference, json]);
      // Up to draft 7, the siblings of `$ref` are ignored.
      if (!isModern) return [plain(reference)];
      parts.push(reference);
    }
    const values = json.get('enum');
    if (isArray(values)) parts.push({ kind: 'enum', values: new Set(values.map(sortedJson)) });
    for (const by of ['allOf', 'anyOf', 'oneOf'] as const) {
      const combined = json.get(by);
      if (isArray(combined)) parts.push({ kind: 'combined', by, parts: distinct(combined) });
    }
    const not = json.get('not');
    if (not !== undefined) parts.push({ kind: 'not', excluded: shape(not) });
    const constant = json.get('const');
    if (constant !== undefined) parts.push({ kind: 'const', values: new Set([sortedJson(constant)]) });
    parts.push(...typed(json));
    // Compatibility checks ignore subschemas such as `if` and `contains`. Parse them anyway, to verify that
    // their references resolve.
    for (const keyword of stored ? [] : UNCOMPARED) {
      const subschema = json.get(keyword);
      if (subschema !== undefined) shape(subschema);
    }
    if (['if', 'then', 'else'].some((keyword) => json.has(keyword))) parts.push({ kind: 'condition' });
    return parts.map(plain);
  };

  const identity = identities();
  /** Parses a list of subschemas, and drops duplicates. */
  const distinct = (schemas: readonly Json[]): Shape[] =>
    [...new Map(schemas.map((each) => [identity(each), each])).values()].map(shape);

  const typed = (json: JsonObject): Kind[] => {
    const type = json.get('type');
    const types = (isArray(type) ? [...new Set(type)] : [type]).filter((each) => typeof each === 'string');
    const kinds = types.map((each) => ofType(json, each));
    const declared: Kind[] = isArray(type)
      ? [{ kind: 'combined', by: 'anyOf', parts: kinds.map(plain) }]
      : kinds;
    // Keywords that apply to a type not listed in `type`, such as `minLength` on a number, become separate
    // subschemas.
    const others = FAMILIES.filter(
      (family) =>
        !kinds.some(({ kind }) => kind === family) && KEYWORDS[family].some((keyword) => json.has(keyword)),
    );
    return [...declared, ...others.map((family) => ofType(json, family))];
  };

  const ofType = (json: JsonObject, type: string): Kind => {
    switch (type) {
      case 'string': {
        const pattern = json.get('pattern');
        const limits = limitsOf(json, ['minLength', 'maxLength']);
        return { kind: 'string', limits, pattern: typeof pattern === 'string' ? pattern : undefined };
      }
      case 'integer':
      case 'number': {
        const limits = limitsOf(json, ['minimum', 'maximum', 'exclusiveMinimum', 'exclusiveMaximum']);
        return {
          kind: 'number',
          isInteger: type === 'integer',
          limits,
          multipleOf: number(json, 'multipleOf'),
        };
      }
      case 'array':
        return arrayShape(json);
      case 'object':
        return objectShape(json);
      default:
        return { kind: type === 'null' ? 'null' : 'boolean' };
    }
  };

  const arrayShape = (json: JsonObject): ArrayShape => {
    const items = json.get('items');
    const prefix = json.get('prefixItems') ?? items;
    const first = isArray(prefix) ? prefix : [];
    // Since draft 2020-12, `items` applies to the elements after `prefixItems`.
    const rest = json.has('prefixItems') ? items : json.get('additionalItems');
    const contained = isModern && json.has('contains') ? [['minContains', 1] as const] : [];
    return {
      kind: 'array',
      limits: new Map([
        ...contained,
        ...limitsOf(json, ['minItems', 'maxItems', 'minContains', 'maxContains']),
      ]),
      every: items === undefined || isArray(items) || json.has('prefixItems') ? undefined : shape(items),
      first: first.map(shape),
      isUnique: json.get('uniqueItems') === true,
      ...restOf(rest, json.get('unevaluatedItems')),
    };
  };

  const objectShape = (json: JsonObject): ObjectShape => {
    const required = json.get('required');
    const dependencies = [...members(json, 'dependencies')];
    return {
      kind: 'object',
      limits: limitsOf(json, ['minProperties', 'maxProperties']),
      properties: shapesOf(members(json, 'properties')),
      patterns: [...members(json, 'patternProperties')].map(([pattern, each]) => ({
        matches: matcher(pattern, stored),
        shape: shape(each),
      })),
      required: names(required),
      dependentNames: new Map(
        [...members(json, 'dependentRequired'), ...dependencies.filter(([, each]) => isArray(each))].map(
          ([name, each]) => [name, names(each)],
        ),
      ),
      dependentSchemas: shapesOf([
        ...members(json, 'dependentSchemas'),
        ...dependencies.filter(([, each]) => !isArray(each)),
      ]),
      ...restOf(json.get('additionalProperties'), json.get('unevaluatedProperties')),
    };
  };

  const restOf = (additional: Json | undefined, unevaluated: Json | undefined): Rest => ({
    additional: additional === false ? false : isObject(additional) ? shape(additional) : undefined,
    unevaluated: isModern && unevaluated !== undefined ? shape(unevaluated) : undefined,
  });

  const shapesOf = (schemas: Iterable<readonly [string, Json]>): ReadonlyMap<string, Shape> =>
    new Map([...schemas].map(([name, each]) => [name, shape(each)]));

  const whole = shape(root);
  for (const [reference, from] of open) {
    const target = references.find(reference.name, from);
    if (target !== undefined) reference.target.shape = shape(target);
    else if (!stored)
      throw new InvalidSchema(`"$ref": "${reference.name}" refers to no schema here or among the references`);
  }
  return whole;
}

/**
 * Compiles a pattern on first use. A pattern that RE2 does not support matches nothing. A new schema with an
 * oversized pattern is rejected immediately, because no later version could be compared with it.
 */
function matcher(pattern: string, stored: boolean): (name: string) => boolean {
  const sizeMax = regexSizeMax() ?? REGEX_SIZE_MAX;
  const size = pattern.length > sizeMax ? pattern.length : expandedSize(pattern);
  let compiled: ((name: string) => boolean) | undefined;
  const matches = (name: string): boolean => {
    try {
      if (!compiled && size <= sizeMax) spend(500 + 20 * size);
      compiled ??= compilePattern(pattern, { match: 'part', sizeMax });
      // Count this regex match toward the request's CPU limit. Assume the worst case, in which each character
      // of the property name adds a state to the regex automaton.
      spend(name.length * (1 + size / 8));
      return compiled(name);
    } catch (cause) {
      if (!(cause instanceof PatternError)) throw cause;
      if (cause.reason === 'cost') throw new TooExpensive(`patternProperties: ${cause.message}`, { cause });
      compiled = () => false;
      return false;
    }
  };
  if (!stored && size > sizeMax) matches('');
  return matches;
}

/** Returns a function that assigns equal ids to equal JSON values. It serializes each nested value only once. */
function identities(): (json: Json) => number {
  const byText = new Map<string, number>();
  const known = new Map<Json, number>();
  const identity = (json: Json): number => {
    const before = known.get(json);
    if (before !== undefined) return before;
    const text = isObject(json)
      ? `{${[...json].map(([name, value]) => `${JSON.stringify(name)}:${identity(value)}`).join()}}`
      : isArray(json)
        ? `[${json.map(identity).join()}]`
        : writeJson(json);
    const number = byText.get(text) ?? byText.size;
    byText.set(text, number);
    known.set(json, number);
    return number;
  };
  return identity;
}

const plain = (kind: Kind): Shape => ({ hasDefault: false, isConnectBytes: false, ...kind });

function number(json: JsonObject, keyword: string): number | undefined {
  const value = json.get(keyword);
  return isNumber(value) ? Number(value.digits) : undefined;
}

function limitsOf(json: JsonObject, keywords: readonly string[]): ReadonlyMap<string, number> {
  return new Map(
    keywords.flatMap((keyword) => {
      const limit = number(json, keyword);
      return limit === undefined ? [] : [[keyword, limit] as const];
    }),
  );
}

function members(json: JsonObject, keyword: string): JsonObject {
  const value = json.get(keyword);
  return isObject(value) ? value : new Map();
}

const names = (json: Json | undefined): ReadonlySet<string> =>
  new Set(isArray(json) ? json.filter((each) => typeof each === 'string') : []);
