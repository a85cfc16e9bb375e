/** The option checker of the client and of streams. Each API declares a table with one rule per option. */

import { EDITION } from '../platform/editions.ts';
import { didYouMean } from '../platform/text/nearest.ts';
import { ClientError } from './errors.ts';
import { stringifyExact } from './exact-json.ts';

/** Returns the problem with the option at `path`, or undefined if it is valid. */
export type Rule = (value: unknown, path: string) => string | undefined;
/** Requires a rule for every option of `T`, so that the compiler reports an option without one. */
export type Rules<T = Record<string, unknown>> = { readonly [Name in keyof Required<T>]: Rule };

/** How an API treats the options that its table does not list, and those that it requires. */
export interface TableStyle {
  readonly required?: readonly string[];
  /** Lists the names that must be known. By default, an option that is undefined counts as absent. */
  readonly namesIn?: (given: object) => readonly string[];
  /** Describes an unknown option. By default, and for undefined, a similar known name is suggested. */
  readonly unknown?: (name: string, path: string) => string | undefined;
}

/** Formats a value for an error message. Text is quoted, since `"5"` is not 5. */
export const shown = (value: unknown): string =>
  typeof value === 'string' || !('toString' in Object(value)) ? stringifyExact(value) : String(value);

/** Creates a rule from a predicate. `expected` is worded to follow "must be". */
export const rule =
  <T>(expected: string, accepts: (value: T) => boolean): Rule =>
  (value, path) =>
    accepts(value as T) ? undefined : `${path} must be ${expected}, not ${shown(value)}`;

export const between = (min: number, max: number, expected: string): Rule =>
  rule(expected, (value) => typeof value === 'number' && value >= min && value <= max);

export const integer = (min: number, max = Number.MAX_SAFE_INTEGER): Rule =>
  rule(`an integer from ${min} to ${max}`, (n: number) => Number.isInteger(n) && n >= min && n <= max);

export const oneOf = (...values: readonly unknown[]): Rule =>
  rule(values.map(shown).join(' or '), (value) => values.includes(value));

export const editionRule: Rule = oneOf(EDITION);

export const keyOf = (table: object): Rule =>
  rule(`one of ${Object.keys(table).join(', ')}`, (name: string) => Object.hasOwn(table, name));

/** Also accepts null, for an option that treats it as absent. */
export const orNull =
  (expected: Rule): Rule =>
  (value, path) =>
    value === null ? undefined : expected(value, path);

export const ofType = (type: 'string' | 'boolean' | 'function'): Rule =>
  rule(`a ${type}`, (value) => typeof value === type);

export const withMethods = (expected: string, ...methods: readonly string[]): Rule =>
  rule(expected, (value) => methods.every((method) => typeof Object(value)[method] === 'function'));

export const deserializer = withMethods('a deserializer, such as string or json()', 'deserialize');

export const deserializationPolicy = rule(
  'throw, skip or a function',
  (value) => value === 'throw' || value === 'skip' || typeof value === 'function',
);

/** Marks an option that is validated where it is used. */
export const checkedLater: Rule = () => undefined;

const definedNames = (given: object): string[] =>
  Object.keys(given).filter((name) => given[name as never] !== undefined);

const pathOf = (path: string, name: string): string => (path ? `${path}.${name}` : name);

/** Describes each option in `given` that is not a key of `known`. */
function unknownIn(given: object, known: object, style: TableStyle, path = ''): string[] {
  return (style.namesIn ?? definedNames)(given)
    .filter((name) => !Object.hasOwn(known, name))
    .map(
      (name) =>
        style.unknown?.(name, pathOf(path, name)) ??
        `${pathOf(path, name)} is unknown${didYouMean(name, Object.keys(known))}`,
    );
}

/**
 * Returns a warning for each option in `given` that has no rule, for the APIs that accept unknown options.
 * @param equivalents What to write instead of another client's option. Otherwise a similar name is suggested.
 */
export function unknownOptions(
  what: string,
  rules: Rules,
  given: object,
  equivalents: Readonly<Record<string, string>> = {},
): string[] {
  const advice = (name: string) =>
    Object.hasOwn(equivalents, name) ? `; write ${equivalents[name]}` : didYouMean(name, Object.keys(rules));
  return unknownIn(given, rules, {
    unknown: (name) => `${what}: ${name} is unknown and does nothing${advice(name)}`,
  });
}

/** Creates a rule that ignores unknown options, for the APIs that only warn of them. */
export const knownOptions =
  (rules: Rules, required: readonly string[] = []): Rule =>
  (given, path) => {
    for (const name in rules) {
      const value = (given as Readonly<Record<string, unknown>>)[name];
      const problem =
        (value !== undefined || required.includes(name)) && rules[name]?.(value, pathOf(path, name));
      if (problem) return problem;
    }
    return undefined;
  };

/** Creates the rule for an object of options from their table. */
export function object(rules: Rules, style: TableStyle = {}): Rule {
  const known = knownOptions(rules, style.required);
  return (given, path) =>
    typeof given === 'object' && given !== null
      ? (unknownIn(given, rules, style, path)[0] ?? known(given, path))
      : `${path || 'the options'} must be { ${Object.keys(rules).join(', ')} }, not ${shown(given)}`;
}

/** @throws ClientError with `code` if the value breaks the rule. The message starts with `what`. */
export function check(
  what: string,
  expected: Rule,
  value: unknown,
  code: 'INVALID_CONFIG' | 'INVALID_RECORD' = 'INVALID_CONFIG',
): void {
  const problem = expected(value, '');
  if (problem) throw new ClientError(code, `${what}: ${problem}`);
}
