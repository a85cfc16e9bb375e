/** Parses and validates option values. An invalid value causes a usage error that states what is expected. */

import { bootstrapOf, EDITION_ENV } from '../core/client/environment.ts';
import { EDITION } from '../core/platform/editions.ts';
import { UsageError } from './run.ts';

export { BOOTSTRAP_ENV, EDITION_ENV, ONE_ADDRESS_ENV } from '../core/client/environment.ts';
export { expandHome } from '../core/platform/process/environment.ts';

/** The default value of --bootstrap. */
export const DEFAULT_BOOTSTRAP = bootstrapOf(process.env);

/** The options that every command of `odradek` has. */
export interface CommonOptions {
  readonly bootstrap: string;
  readonly json: boolean;
}

/** Returns the edition of the command. `--edition` sets the variable, so that nodes and child processes have it too. */
export function commandEdition(
  text = process.env[EDITION_ENV] || undefined,
  source = EDITION_ENV,
): number | undefined {
  if (text === undefined) return undefined;
  if (text !== `${EDITION}`) throw new UsageError(`${source} must be ${EDITION}, not "${text}"`);
  return EDITION;
}

/** Returns a yargs `coerce` function for a string option that must not be repeated. */
export function oneText(name: string): (value: unknown) => string | undefined {
  return (value) => {
    if (value === undefined) return undefined;
    if (Array.isArray(value)) throw new UsageError(`${name} is given twice`);
    return String(value);
  };
}

/** Returns a yargs `coerce` function that converts an optional string with `parse`. */
export function optional<T>(name: string, parse: (text: string) => T): (value: unknown) => T | undefined {
  const one = oneText(name);
  return (value) => {
    const text = one(value);
    return text === undefined ? undefined : parse(text);
  };
}

/**
 * The yargs type of an integer option. The help shows `[number]`, but `coerce` receives the original text, because
 * yargs' own conversion accepts `1e3`, `0x10` and an empty value. Outside `command()`, a numeric positional also
 * needs `.string(name)`.
 */
export const NUMERIC = { type: 'number', string: true } as const;

/** The yargs `coerce` function of `--throttle`, in MiB/s. A slow link requires a fraction. */
export function throttleRate(value: unknown): number | undefined {
  const digits = oneText('--throttle')(value);
  if (digits === undefined) return undefined;
  if (/^\d{0,9}(\.\d+)?$/.test(digits) && Number(digits) >= 0.01) return Number(digits);
  throw new UsageError(`--throttle must be a number of MiB/s, 0.01 or more, not "${digits}"`);
}

/** Returns a yargs `coerce` function that accepts a decimal integer from `low` to `high`. */
export function integer(
  name: string,
  low: number,
  high = Number.MAX_SAFE_INTEGER,
): (value: unknown) => number | undefined {
  const text = oneText(name);
  return (value) => {
    const digits = text(value);
    if (digits === undefined) return undefined;
    const number = /^\d+$/.test(digits) ? Number(digits) : Number.NaN;
    if (number >= low && number <= high) return number;
    const range = high === Number.MAX_SAFE_INTEGER ? `${low} or more` : `${low} to ${high}`;
    throw new UsageError(`${name} must be an integer, ${range}, not "${digits}"`);
  };
}

/** Converts `key=value` pairs to an object. Empty values are kept as empty strings. @throws UsageError */
export function keyValues(pairs: readonly string[], name: string): Record<string, string> {
  const entries = pairs.map((pair): [string, string] => {
    const at = pair.indexOf('=');
    if (at < 1)
      throw new UsageError(`${name} requires key=value, such as retention.ms=3600000, not "${pair}"`);
    return [pair.slice(0, at), pair.slice(at + 1)];
  });
  const keys = entries.map(([key]) => key);
  const twice = keys.find((key, index) => keys.indexOf(key) < index);
  if (twice !== undefined) throw new UsageError(`${name} sets ${twice} twice`);
  return Object.fromEntries(entries);
}

/** A positional that the command requires. */
export const required = (describe: string) => ({ type: 'string', demandOption: true, describe }) as const;

/** A boolean option that is false unless it is given. */
export const flag = (describe: string) => ({ type: 'boolean', default: false, describe }) as const;

/** A boolean option that is undefined unless it is given, as `conflicts`, `implies` and editions require. */
export const optionalFlag = (describe: string) => ({ type: 'boolean', describe }) as const;

/** A string option that may be given several times. */
export const repeated = (describe: string) => ({ type: 'string', array: true, nargs: 1, describe }) as const;

/** An option that may be given once, and whose text `parse` converts. `name` is `--NAME`. */
export function parsed<T>(describe: string, parse: (text: string, name: string) => T) {
  const coerce = (value: unknown, name: string) => optional(name, (given) => parse(given, name))(value);
  return { type: 'string', nargs: 1, coerce, describe } as const;
}

/** A string option that may be given once. */
export const text = (describe: string) => parsed(describe, (given) => given);

/** An option that may be given once, with a decimal integer from `low` to `high`. */
export function int(describe: string, low: number, high?: number) {
  const coerce = (value: unknown, name: string) => integer(name, low, high)(value);
  return { ...NUMERIC, nargs: 1, coerce, describe } as const;
}

export const throttleOption = (describe: string) =>
  ({ ...NUMERIC, nargs: 1, coerce: throttleRate, describe }) as const;

export const csvSeparatorOption = parsed('CSV field separator, such as ";" or "tab"', (given) => {
  if (given === 'tab' || given === '\\t') return '\t';
  if (/^[^"'\w\r\n]$/.test(given)) return given;
  throw new UsageError(`--csv-separator must be one character, such as ";" or "tab", not "${given}"`);
});
