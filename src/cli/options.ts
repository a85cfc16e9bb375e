/** Parses and checks the values of options. A wrong value is a usage error that says what would be right. */
import { homedir } from 'node:os';
import { UsageError } from './run.ts';

export const BOOTSTRAP_ENV = 'ODRADEK_BOOTSTRAP';
/** With `true`, all nodes are reached by that address, as through a forwarded port. */
export const ONE_ADDRESS_ENV = 'ODRADEK_ONE_ADDRESS';
/** The nodes to ask when there is no --bootstrap. */
export const DEFAULT_BOOTSTRAP = process.env[BOOTSTRAP_ENV] || 'ws://127.0.0.1:7001';

/**
 * Replaces a leading `~` with the home folder, because shells leave it as it is in --config=~/node.yaml and
 * in quotes.
 */
export function expandHome(path: string): string {
  return /^~(?=$|[/\\])/.test(path) ? homedir() + path.slice(1) : path;
}

/** For yargs' `coerce`: an option that takes one text and is given at most once. */
export function oneText(name: string): (value: unknown) => string | undefined {
  return (value) => {
    if (value === undefined) return undefined;
    if (Array.isArray(value)) throw new UsageError(`${name} is given twice`);
    return String(value);
  };
}

/** For yargs' `coerce`: an optional text, converted by `parse`. */
export function optional<T>(name: string, parse: (text: string) => T): (value: unknown) => T | undefined {
  const one = oneText(name);
  return (value) => {
    const text = one(value);
    return text === undefined ? undefined : parse(text);
  };
}

/** For yargs' `coerce` of a string option: an integer from `low` to `high`, in plain digits. */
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
    throw new UsageError(`${name} is an integer, ${range}, not "${digits}"`);
  };
}

/** Turns `k=v` pairs into one object. An empty value stays an empty text. @throws UsageError */
export function keyValues(pairs: readonly string[], name: string): Record<string, string> {
  const entries = pairs.map((pair): [string, string] => {
    const at = pair.indexOf('=');
    if (at < 1) throw new UsageError(`${name} takes key=value, such as retention.ms=3600000, not "${pair}"`);
    return [pair.slice(0, at), pair.slice(at + 1)];
  });
  const keys = entries.map(([key]) => key);
  const twice = keys.find((key, index) => keys.indexOf(key) < index);
  if (twice !== undefined) throw new UsageError(`${name} sets ${twice} twice`);
  return Object.fromEntries(entries);
}

export const csvSeparatorOption = {
  type: 'string',
  nargs: 1,
  coerce: optional('--csv-separator', (text) => {
    if (text === 'tab' || text === '\\t') return '\t';
    if (/^[^"'\w\r\n]$/.test(text)) return text;
    throw new UsageError(`--csv-separator is one character, such as ";" or "tab", not "${text}"`);
  }),
  describe: 'What separates the cells of CSV, such as ";" or "tab"',
} as const;
