/** Validates the numeric options of clients, producers and consumers. */

import { ClientError } from './errors.ts';

export interface NumberRange {
  readonly min: number;
  readonly max?: number;
}

/** Formats a value for an error message. Text is quoted, since `"5"` is not 5. */
export const shown = (value: unknown): string =>
  typeof value === 'string' ? JSON.stringify(value) : String(value);

/**
 * Merges numeric options into their defaults. Throws `INVALID_CONFIG` if a value is not an integer within its
 * range. The default range is 1 or more.
 */
export function withLimits<T extends Readonly<Record<string, number>>>(
  what: string,
  defaults: T,
  given: { readonly [K in keyof T]?: number | undefined },
  ranges: { readonly [K in keyof T]?: NumberRange } = {},
): T {
  const limits: Record<string, number> = { ...defaults };
  for (const name of Object.keys(defaults)) {
    const value = given[name];
    if (value === undefined) continue;
    const { min, max = Number.MAX_SAFE_INTEGER } = ranges[name] ?? { min: 1 };
    if (!Number.isInteger(value) || value < min || value > max) {
      throw new ClientError(
        'INVALID_CONFIG',
        `${what}: ${name} must be an integer from ${min} to ${max}, not ${shown(value)}`,
      );
    }
    limits[name] = value;
  }
  return limits as T;
}
