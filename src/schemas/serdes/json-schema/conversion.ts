/**
 * Gives a JSON value the shape of the reader's schema. JSON Schema defines no conversion, so this follows Avro's: a
 * property that the writer's schema lacks gets its default, and one that the reader's schema forbids is left out.
 */

import type { Schema } from '@cfworker/json-schema';
import { isPlainObject } from '../../../platform/plain-object.ts';
import type { Subschemas } from './validator.ts';

type Fields = Record<string, unknown>;

/** Returns a function that modifies a parsed value in place. */
export function converterOf(written: Subschemas, wanted: Subschemas): (value: unknown) => void {
  const convert = (value: unknown, from: readonly unknown[], to: readonly unknown[]): void => {
    if (to.length === 0 || !(Array.isArray(value) || isPlainObject(value))) return;
    const writer = applying(written, from, value);
    const reader = applying(wanted, to, value);
    if (Array.isArray(value)) {
      for (const [index, item] of value.entries())
        convert(item, ofItem(writer, index), ofItem(reader, index));
      return;
    }
    for (const name of Object.keys(value)) {
      const own = ofProperty(reader, name);
      if (own.includes(false)) delete value[name];
      else convert(value[name], ofProperty(writer, name), own);
    }
    for (const [name, schema] of reader.flatMap(({ properties = {} }) => Object.entries(properties))) {
      if (Object.hasOwn(value, name) || writer.some((each) => declares(each, name))) continue;
      const given = applying(wanted, [schema], undefined).find((each) => 'default' in each);
      if (!given) continue;
      const property = { value: structuredClone(given.default), enumerable: true, writable: true };
      Object.defineProperty(value, name, { ...property, configurable: true });
    }
  };
  return (value) => convert(value, [written.root], [wanted.root]);
}

/** Lists the schemas that apply to a value: the given ones, their references, and the branch that it matches. */
function applying(subschemas: Subschemas, given: readonly unknown[], value: unknown): Schema[] {
  const found = new Set(given.filter(isPlainObject) as Schema[]);
  for (const schema of found) {
    const branches = [schema.anyOf, schema.oneOf].map(
      (each) => each && value && branchOf(subschemas, each, value),
    );
    for (const each of [subschemas.referencedBy(schema), ...(schema.allOf ?? []), ...branches])
      if (isPlainObject(each)) found.add(each);
  }
  return [...found];
}

/** A value of another version may match no branch before it is converted. Then its type, constants and required properties decide. */
function branchOf(subschemas: Subschemas, branches: readonly Schema[], value: unknown): Schema | undefined {
  const matching = branches.find((branch) => subschemas.matches(branch, value));
  if (matching) return matching;
  const type = Array.isArray(value) ? 'array' : 'object';
  const isPossible = ({ type: types = type, properties = {} }: Schema): boolean =>
    [types].flat().includes(type) &&
    Object.entries(properties).every(([name, each]) => {
      const field = (value as Fields)[name];
      const isConstant = isPlainObject(each) && ('const' in each || 'enum' in each);
      return !isConstant || field === undefined || subschemas.matches(each, field);
    });
  const possible = branches.filter((branch) => applying(subschemas, [branch], undefined).every(isPossible));
  if (possible.length === 1) return possible[0];
  const hasRequired = ({ required = [] }: Schema): boolean =>
    required.every((name) => Object.hasOwn(value as Fields, name));
  const complete = possible.filter((branch) => applying(subschemas, [branch], undefined).every(hasRequired));
  return complete.length === 1 ? complete[0] : undefined;
}

const declares = ({ properties = {} }: Schema, name: string): boolean => Object.hasOwn(properties, name);

const ofProperty = (schemas: readonly Schema[], name: string): unknown[] =>
  schemas.flatMap((schema) => {
    const own = Object.entries(schema.patternProperties ?? {})
      .filter(([pattern]) => new RegExp(pattern, 'u').test(name))
      .map(([, each]): unknown => each);
    if (declares(schema, name)) own.push(schema.properties?.[name]);
    if (own.length > 0) return own;
    const isEvaluated = schemas.some((each) => declares(each, name) || each.patternProperties);
    return [
      schema.additionalProperties ?? (isEvaluated ? undefined : schema.unevaluatedProperties) ?? [],
    ].flat();
  });

const ofItem = (schemas: readonly Schema[], index: number): unknown[] =>
  schemas.flatMap(
    ({ prefixItems, items }) => prefixItems?.[index] ?? (Array.isArray(items) ? items[index] : items) ?? [],
  );
