/** Fills in the numeric options of clients, producers and consumers. */

import { check, integer, knownOptions } from './option-rules.ts';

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
