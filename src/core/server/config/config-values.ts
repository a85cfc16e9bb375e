/**
 * Parses config values given as strings (in the environment, `--set` or a file) according to their key's
 * type.
 */
import { booleanOf } from '../../platform/text/booleans.ts';
import { baseUnitOf, type ConfigKey } from './config-keys.ts';

const BYTES = new Map([
  ['B', 1],
  ['KiB', 2 ** 10],
  ['MiB', 2 ** 20],
  ['GiB', 2 ** 30],
]);
const MILLISECONDS = new Map([
  ['ms', 1],
  ['s', 1000],
  ['m', 60_000],
  ['h', 3_600_000],
  ['d', 86_400_000],
]);

/** Parses a string for a key. An unparsable string is returned unchanged, so that the schema rejects it. */
export function valueOfText(key: ConfigKey, text: string): unknown {
  switch (key.type) {
    case 'integer':
      return integerOf(text, unitsOf(key)) ?? text;
    case 'flag':
      return booleanOf(text) ?? text;
    case 'list':
      return text.split(',').map((item) => item.trim());
    default:
      return text;
  }
}

/** Expands a leading `~` to the home directory, as a shell does. */
export function expandHome(text: string, home: string | undefined): string {
  return home && /^~(\/|$)/.test(text) ? home + text.slice(1) : text;
}

/** Returns the unit suffixes that a key accepts and their factors, or undefined for a unitless number. */
export function unitsOf({ name }: Pick<ConfigKey, 'name'>): ReadonlyMap<string, number> | undefined {
  const unit = baseUnitOf(name);
  return unit && { milliseconds: MILLISECONDS, bytes: BYTES }[unit];
}

/** Formats a value in the largest unit that divides it, such as `16 MiB`. Returns undefined if no unit does. */
export function withUnit(key: Pick<ConfigKey, 'name'>, value: number): string | undefined {
  const units = [...(unitsOf(key) ?? [])].reverse();
  const best = units.find(([, factor]) => factor > 1 && value >= factor && value % factor === 0);
  return best && `${value / best[1]} ${best[0]}`;
}

function integerOf(text: string, units: ReadonlyMap<string, number> | undefined): number | undefined {
  const match = /^(-?\d{1,16}) ?([A-Za-z]*)$/.exec(text.trim());
  if (!match) return undefined;
  const factor = match[2] ? units?.get(match[2]) : 1;
  return factor === undefined ? undefined : Number(match[1]) * factor;
}
