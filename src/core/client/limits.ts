/** Fills in the numeric options of clients, producers and consumers. */

import { check, checkedLater, integer, knownOptions, type Rules } from './option-rules.ts';

/** Lists numeric options in a table of rules. `withLimits` checks their values. */
export const limitRules = <T extends object>(defaults: T): Rules<T> =>
  Object.fromEntries(Object.keys(defaults).map((name) => [name, checkedLater])) as Rules<T>;

/**
 * Merges numeric options into their defaults. Throws `INVALID_CONFIG` if a value is not an integer within its
 * range. The default range is 1 or more.
 */
export function withLimits<T extends Readonly<Record<string, number>>>(
  what: string,
  defaults: T,
  given: { readonly [K in keyof T]?: number | undefined },
  ranges: { readonly [K in keyof T]?: { readonly min: number; readonly max?: number } } = {},
): T {
  const limits: Record<string, number> = { ...defaults };
  for (const name in defaults) {
    check(what, knownOptions({ [name]: integer(ranges[name]?.min ?? 1, ranges[name]?.max) }), given);
    limits[name] = given[name] ?? (defaults[name] as number);
  }
  return limits as T;
}
