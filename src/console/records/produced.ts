/** Converts keys, values and headers to editable text and back, without losing bytes. */
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { parseJson, printJson } from '../../values/json.ts';
import { hexOf, textOf } from './decode.ts';

/**
 * The way that text typed for a key or value is encoded. `schema` uses the topic's latest schema, and `same`
 * uses the schema of the record that is being resent.
 */
export type Kind = 'same' | 'schema' | 'text' | 'hex' | 'null';

/**
 * Converts the text that the user typed to bytes.
 * @throws Error for invalid hex
 */
export function bytesOf(text: string, kind: 'text' | 'hex' | 'null'): Uint8Array | null {
  if (kind === 'null') return null;
  if (kind === 'text') return new TextEncoder().encode(text);
  const digits = text.replaceAll(/\s/g, '');
  if (!/^[\da-f]*$/i.test(digits) || digits.length % 2 !== 0)
    throw new Error('Hex input must be pairs of the digits 0 to 9 and a to f');
  return Uint8Array.from(digits.match(/../g) ?? [], (pair) => Number.parseInt(pair, 16));
}

const HEADER = /^(?:\s*("(?:[^"\\]|\\.)*")|([^:]*?))(?: \((hex|json)\))?(?::\s?(.*))?$/s;

/**
 * Parses record headers from lines of `name: value`. A name alone has a null value, `name (hex): 00ff` has a
 * binary value, and `name (json): "a\nb"` gives the value as a JSON string. A name may be a JSON string too.
 * @throws Error for invalid hex or JSON
 */
export function headersIn(text: string): RecordHeader[] {
  const lines = text.split('\n').filter((line) => line.trim() !== '');
  return lines.map((line) => {
    const [, quoted, name = '', encoding, value] = HEADER.exec(line) ?? [];
    try {
      const key = quoted === undefined ? name.trim() : stringIn(quoted);
      if (value === undefined) return { key, value: null };
      return {
        key,
        value: bytesOf(encoding === 'json' ? stringIn(value) : value, encoding === 'hex' ? 'hex' : 'text'),
      };
    } catch (cause) {
      throw new Error(`Header ${quoted ?? name}: ${(cause as Error).message}`, { cause });
    }
  });
}

function stringIn(json: string): string {
  const value = parseJson(json);
  if (typeof value !== 'string') throw new Error('a JSON string must be in double quotes');
  return value;
}

/** Formats headers in the syntax that `headersIn` parses. */
export const headersText = (headers: readonly RecordHeader[]): string => headers.map(headerLine).join('\n');

function headerLine({ key, value }: RecordHeader): string {
  const name = /^[^\s\p{C}:"]+$/u.test(key) ? key : printJson(key);
  if (value === null) return name;
  const text = textOf(value);
  if (text === undefined) return `${name} (hex): ${hexOf(value)}`;
  return /[\r\n]/.test(text) ? `${name} (json): ${printJson(text)}` : `${name}: ${text}`;
}
