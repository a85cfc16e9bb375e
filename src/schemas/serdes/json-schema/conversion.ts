/**
 * Gives a JSON value the shape of the reader's schema. JSON Schema defines no conversion, so this follows Avro's: a
 * property that the writer's schema lacks gets its default, and one that the reader's schema forbids is left out.
 */

import type { Schema } from '@cfworker/json-schema';
import { isPlainObject } from '../../../core/platform/plain-object.ts';
import type { Subschemas } from './validator.ts';

type Fields = Record<string, unknown>;

/** Returns a function that modifies a parsed value in place. */
export function converterOf(written: Subschemas, wanted: Subschemas): (value: unknown) => void {
  const convert = (
    value: unknown,
    from: readonly unknown[],
    to: readonly unknown[],
    filling: readonly unknown[] = [],
  ): void => {
    if (to.length === 0 || !(Array.isArray(value) || isPlainObject(value))) return;
    const writer = applying(written, from, value);
    const reader = applying(wanted, to, value);
    if (Array.isArray(value)) {
      for (const [index, item] of value.entries())
        convert(item, ofItem(writer, index), ofItem(reader, index), filling);
      return;
    }
    for (const name of Object.keys(value)) {
      const own = ofProperty(reader, name);
      if (own.includes(false)) delete value[name];
      else convert(value[name], ofProperty(writer, name), own, filling);
    }
    for (const [name, schema] of reader.flatMap(({ properties = {} }) => Object.entries(properties))) {
      if (Object.hasOwn(value, name) || writer.some((each) => declares(each, name))) continue;
      const given = applying(wanted, [schema], undefined).find((each) => 'default' in each);
      // In a recursive schema, a default would otherwise get itself as a property without end.
      if (!given || filling.includes(given)) continue;
      const fallback: unknown = structuredClone(given.default);
      convert(fallback, [], [schema], [...filling, given]);
      // JSON Schema does not require a default to be valid, and null is often used for "none".
      if (!wanted.matches(schema as Schema, fallback)) continue;
      Object.defineProperty(value, name, {
        value: fallback,
        enumerable: true,
        writable: true,
        configurable: true,
      });
    }
  };
  return (value) => convert(value, [written.root], [wanted.root]);
}

/** Lists the schemas that apply to a value: the given ones, their references, and the branches that it matches. */
function applying(subschemas: Subschemas, given: readonly unknown[], value: unknown): Schema[] {
  const found = new Set(given.filter(isPlainObject) as Schema[]);
  for (const schema of found) {
    const branches = [schema.anyOf, schema.oneOf].flatMap((each) =>
      each && value ? branchesOf(subschemas, each, value) : [],
    );
    for (const each of [subschemas.referencedBy(schema), ...(schema.allOf ?? []), ...branches])
      if (isPlainObject(each)) found.add(each);
  }
  return [...found];
}

/** A value of another version may match no branch before it is converted. Then its type, constants and required properties decide. */
function branchesOf(subschemas: Subschemas, branches: readonly Schema[], value: unknown): Schema[] {
  const matching = branches.filter((branch) => subschemas.matches(branch, value));
  if (matching.length > 0) return matching;
  const type = Array.isArray(value) ? 'array' : 'object';
  const isPossible = ({ type: types = type, properties = {} }: Schema): boolean =>
    [types].flat().includes(type) &&
    Object.entries(properties).every(([name, each]) => {
      const field = (value as Fields)[name];
      const isConstant = isPlainObject(each) && ('const' in each || 'enum' in each);
      return !isConstant || field === undefined || subschemas.matches(each, field);
    });
  const possible = branches.filter((branch) => applying(subschemas, [branch], undefined).every(isPossible));
  if (possible.length === 1) return possible;
  const hasRequired = ({ required = [] }: Schema): boolean =>
    required.every((name) => Object.hasOwn(value as Fields, name));
  const complete = possible.filter((branch) => applying(subschemas, [branch], undefined).every(hasRequired));
  return complete.length === 1 ? complete : [];
}

const declares = ({ properties = {} }: Schema, name: string): boolean => Object.hasOwn(properties, name);

const ofProperty = (schemas: readonly Schema[], name: string): unknown[] =>
  schemas.flatMap((schema) => {
    const own = Object.entries(schema.patternProperties ?? {})
      .filter(([pattern]) => new RegExp(pattern, 'u').test(name))
      .map(([, each]): unknown => each);
    if (declares(schema, name)) own.push(schema.properties?.[name]);
    if (own.length > 0) return own;
    // The conditional keywords are not followed, so they may evaluate any property.
    const isEvaluated = schemas.some(
      (each) => declares(each, name) || each.patternProperties || each.if || each.dependentSchemas,
    );
    return [
      schema.additionalProperties ?? (isEvaluated ? undefined : schema.unevaluatedProperties) ?? [],
    ].flat();
  });

const ofItem = (schemas: readonly Schema[], index: number): unknown[] =>
  schemas.flatMap(
    ({ prefixItems, items }) => prefixItems?.[index] ?? (Array.isArray(items) ? items[index] : items) ?? [],
  );
