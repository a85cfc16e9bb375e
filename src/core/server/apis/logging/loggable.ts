/** Sanitizes request fields for logging: it truncates them and removes secrets. */

import { logText } from '../../../platform/logging/log-text.ts';

/** Logged strings are truncated to this length, which fits any topic name and nearly every principal. */
const STRING_LENGTH_MAX = 300;
const KEY_LENGTH_MAX = 40;
/** The maximum number of values in one log line, including nested ones. */
const VALUES_MAX = 100;
/** No list gets a further item once the line has this many characters. */
const CHARACTERS_MAX = 6_000;
/** An object may come from a client's JSON, and then have any size. */
const FIELDS_MAX = 24;
const DEPTH_MAX = 8;
/** Matches the names of configs that hold credentials in Kafka and related tools. */
const SECRET_NAME = /password|secret|jaas|\.key$/i;
/** Matches the fields whose text is a credential, or belongs to the application. */
const PRIVATE_FIELD = /password|secret|token$|^committedMetadata$|^error$/i;

/** Returns a copy in which long strings and lists are truncated, and bytes (salts, keys) are left out. */
export function loggable(fields: object): object {
  let valuesLeft = VALUES_MAX;
  let charactersLeft = CHARACTERS_MAX;
  const copyText = (value: string, lengthMax: number): string => {
    const text = logText(value, lengthMax);
    charactersLeft -= text.length;
    return text;
  };
  const copyFields = (value: object, depth: number): object => {
    const { name } = value as { readonly name?: unknown };
    const isSecret = typeof name === 'string' && SECRET_NAME.test(name);
    const entries: [string, unknown][] = [];
    for (const [key, each] of Object.entries(value)) {
      if (depth > 0 && (entries.length === FIELDS_MAX || charactersLeft <= 0)) break;
      const isHidden =
        key === 'value' ? isSecret : typeof each === 'string' && each !== '' && PRIVATE_FIELD.test(key);
      entries.push([copyText(key, KEY_LENGTH_MAX), isHidden ? '[hidden]' : copy(each, depth + 1)]);
    }
    return Object.fromEntries(entries);
  };
  const copy = (value: unknown, depth: number): unknown => {
    valuesLeft--;
    if (typeof value === 'string') return copyText(value, STRING_LENGTH_MAX);
    if (typeof value !== 'object' || value === null) return value;
    if (value instanceof Uint8Array || depth > DEPTH_MAX) return undefined;
    if (!Array.isArray(value)) return copyFields(value, depth);
    const items: unknown[] = [];
    while (items.length < value.length && valuesLeft > 0 && charactersLeft > 0)
      items.push(copy(value[items.length], depth + 1));
    return items.length < value.length ? [...items, `... (${value.length} items)`] : items;
  };
  return copyFields(fields, 0);
}
