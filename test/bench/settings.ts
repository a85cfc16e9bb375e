/** The settings of a benchmark are environment variables: `make bench ONLY=bulk NODES=3` exports `NODES`. */

import { parseArgs } from 'node:util';

/** Returns the empty string if the variable is not set. */
export const setting = (name: string): string => process.env[name] ?? '';

export function numberSetting(name: string, fallback: number): number {
  const value = Number(setting(name) || fallback);
  if (Number.isFinite(value)) return value;
  console.error(`${name} must be a number, got ${setting(name)}`);
  process.exit(2);
}

/** Returns the paths in `BEFORE`, which name the builds to compare with. */
export const buildsBefore = (): string[] => setting('BEFORE').match(/\S+/g) ?? [];

/**
 * Returns the value of `--name`, or else of the variable `NAME`, for each name.
 * @param flagsOnly the options that only other programs set, for which the environment is ignored
 */
export function settings<Name extends string>(
  names: readonly Name[],
  flagsOnly: readonly Name[] = [],
): Record<Name, string> {
  const options = Object.fromEntries([
    ...names.map((name) => [name, { type: 'string', default: setting(name.toUpperCase()) }]),
    ...flagsOnly.map((name) => [name, { type: 'string', default: '' }]),
  ]);
  return parseArgs({ options }).values as Record<Name, string>;
}
