/**
 * Checks, for broker-side validation, that a schema is registered under the subject of a topic's keys or
 * values.
 */

import { RegistryError } from './errors.ts';
import { InvalidSchema } from './formats/format.ts';
import { formatOf, hasFormat } from './formats/index.ts';
import { spend } from './formats/work-budget.ts';
import { parse } from './reading-schemas.ts';
import { DEFAULT_CONTEXT, type RegisteredSchema } from './schema.ts';
import type { RegistryState } from './state.ts';

/**
 * Determines the subject of a topic's keys or values. `strategy` is one of Confluent's subject name
 * strategies: `topic` (`orders-value`), `record` (`shop.Order`) or `topicRecord` (`orders-shop.Order`).
 */
export interface SubjectRule {
  readonly topic: string;
  readonly part: 'key' | 'value';
  readonly strategy: 'topic' | 'record' | 'topicRecord';
}

export type IsRegistered = (rule: SubjectRule, id: number | string) => boolean;

/**
 * Returns true if the schema id or GUID is registered under the subject that the rule selects. Soft-deleted
 * versions count, because producers have cached their ids and consumers can still fetch them.
 */
export function isRegistered(
  state: RegistryState,
  { topic, part, strategy }: SubjectRule,
  id: number | string,
): boolean {
  const isUnder = (name: string): boolean => state.hasSchema(state.resolve(DEFAULT_CONTEXT, name), id);
  if (strategy === 'topic') return isUnder(`${topic}-${part}`);
  const schema = state.anyWith(id);
  // Finding the schema's record names requires the parser for its format, which is loaded lazily. If it is
  // not loaded yet, report the id as unknown. The broker then refreshes the registry, which loads the parser.
  const names = schema && hasFormat(schema.type) ? recordNames(state, schema) : [];
  spend(names.length);
  return names.some((name) => isUnder(strategy === 'record' ? name : `${topic}-${name}`));
}

const cache = new WeakMap<RegisteredSchema, readonly string[]>();

function recordNames(state: RegistryState, schema: RegisteredSchema): readonly string[] {
  try {
    const names =
      cache.get(schema) ??
      formatOf(schema.type).recordNames(parse(state, schema.subject, schema, 'stored').parsed);
    cache.set(schema, names);
    return names;
  } catch (error) {
    if (error instanceof InvalidSchema || error instanceof RegistryError) return [];
    throw error;
  }
}
