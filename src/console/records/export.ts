/** Exports records as JSON lines or CSV. */

import type { ConsumerRecord } from '../../client/index.ts';
import { escapeCell, NULL_MARKERS } from '../../values/csv-cells.ts';
import { type Decoded, decode } from './decode.ts';

type Text = string | null;

export interface ExportedRecord {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly key: Text;
  readonly value: Text;
  /** The record's headers, keyed by name. A repeated header name maps to a list of values. */
  readonly headers: Readonly<Record<string, Text | readonly Text[]>>;
  /**
   * The fields that hold hex-encoded binary data, such as `value` or `headers.trace`. Omitted if there are
   * none.
   */
  readonly hex?: readonly string[];
}

export function exported(
  record: Pick<ConsumerRecord<unknown, unknown>, 'partition' | 'offset' | 'timestamp' | 'headers'>,
  key: Decoded,
  value: Decoded,
): ExportedRecord {
  const hex: string[] = [];
  const textOf = ({ format, text }: Decoded, name: string): Text => {
    if (format === 'hex') hex.push(name);
    return format === 'null' ? null : text;
  };
  const { partition, offset, timestamp } = record;
  const parts = { partition, offset, timestamp, key: textOf(key, 'key'), value: textOf(value, 'value') };
  const byName = new Map<string, Decoded[]>();
  for (const header of record.headers) {
    const values = byName.get(header.key) ?? [];
    values.push(decode(header.value));
    byName.set(header.key, values);
  }
  const headers = [...byName].map(([name, values]) => {
    const isOne = values.length === 1;
    const texts = values.map((each, at) => textOf(each, `headers.${name}${isOne ? '' : `[${at}]`}`));
    return [name, isOne ? texts[0] : texts];
  });
  return { ...parts, headers: Object.fromEntries(headers), ...(hex.length > 0 && { hex }) };
}

export const jsonLines = (records: readonly ExportedRecord[]): string =>
  records.map((record) => `${JSON.stringify(record)}\n`).join('');

const TITLES = ['partition', 'offset', 'timestamp', 'key', 'value', 'headers'] as const;

/** Formats RFC 4180 CSV, with a byte order mark so that Excel detects UTF-8. */
export function csv(records: readonly ExportedRecord[]): string {
  const rows = records.map((record) => [
    String(record.partition),
    String(record.offset),
    new Date(record.timestamp).toISOString(),
    escapeCell(record.key ?? ''),
    escapeCell(record.value ?? ''),
    escapeCell(Object.keys(record.headers).length === 0 ? '' : JSON.stringify(record.headers)),
  ]);
  return `\ufeff${[TITLES, ...rows].map((cells) => `${cells.map(quoted).join(',')}\r\n`).join('')}`;
}

const quoted = (cell: string): string =>
  /[",\r\n]/.test(cell) || NULL_MARKERS.includes(cell) ? `"${cell.replaceAll('"', '""')}"` : cell;
