/** Sanitizes request fields for logging: it truncates them and removes secrets. */

import { logText } from '../../../platform/logging/log-text.ts';

/** Logged strings are truncated to this length, which fits any topic name and nearly every principal. */
const STRING_LENGTH_MAX = 300;
/** The maximum number of values in one log line, including nested ones. */
const VALUES_MAX = 100;
/** Matches the names of configs that hold credentials in Kafka and related tools. */
const SECRET_NAME = /password|secret|jaas|\.key$/i;

/** Returns a copy in which long strings and lists are truncated, and bytes (salts, keys) are left out. */
export function loggable(fields: object): object {
  let valuesLeft = VALUES_MAX;
  const copy = (value: unknown): unknown => {
    valuesLeft--;
    if (typeof value === 'string') return logText(value, STRING_LENGTH_MAX);
    if (typeof value !== 'object' || value === null) return value;
    if (value instanceof Uint8Array) return undefined;
    if (!Array.isArray(value)) {
      const { name } = value as { readonly name?: unknown };
      const isSecret = typeof name === 'string' && SECRET_NAME.test(name);
      return Object.fromEntries(
        Object.entries(value).map(([key, each]) => [
          key,
          isSecret && key === 'value' ? '[hidden]' : copy(each),
        ]),
      );
    }
    const items: unknown[] = [];
    while (items.length < value.length && valuesLeft > 0) items.push(copy(value[items.length]));
    return items.length < value.length ? [...items, `... (${value.length} items)`] : items;
  };
  return copy(fields) as object;
}
