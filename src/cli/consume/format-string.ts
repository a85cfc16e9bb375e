/** kcat-style format strings, such as `%t %p %o %k %v\n`. */

import { unescaped } from '../escapes.ts';
import { UsageError } from '../run.ts';
import type { BytesRecord } from './consume-records.ts';

type Piece = Uint8Array | ((record: BytesRecord) => Uint8Array | string);

const NOTHING = new Uint8Array(0);

/**
 * Maps each `%` token of `--format` to its output. A null key or value prints nothing and has length -1. A
 * header with a null value prints only its name.
 */
const TOKENS: ReadonlyMap<string, Piece> = new Map<string, Piece>([
  ['t', ({ topic }) => topic],
  ['p', ({ partition }) => String(partition)],
  ['o', ({ offset }) => String(offset)],
  ['k', ({ key }) => key ?? NOTHING],
  ['v', ({ value }) => value ?? NOTHING],
  ['s', ({ value }) => value ?? NOTHING],
  ['h', (record) => headersText(record)],
  ['T', ({ timestamp }) => String(timestamp)],
  ['K', ({ key }) => String(key?.length ?? -1)],
  ['S', ({ value }) => String(value?.length ?? -1)],
  ['%', Buffer.from('%')],
]);

const KNOWN =
  '%t topic, %p partition, %o offset, %k key, %v (or %s) value, %h headers, %T timestamp, %K and %S length of key ' +
  'and value, %% a percent sign';

/**
 * Compiles a format string into a formatter, which adds no separator between records. `shown` escapes record
 * content for display.
 * @throws UsageError for an unknown token
 */
export function formatString(
  format: string,
  shown: (bytes: Uint8Array) => Uint8Array,
): (records: readonly BytesRecord[]) => Buffer {
  const pieces = Array.from(format.matchAll(/%(.?)|[^%]+/gsu), ([piece, token]): Piece => {
    if (token === undefined) return unescaped(piece, '--format');
    const known = TOKENS.get(token);
    if (known === undefined)
      throw new UsageError(`--format: unknown token ${piece}; the tokens are ${KNOWN}`);
    return known;
  });
  return (records) =>
    Buffer.concat(
      records.flatMap((record) =>
        pieces.map((piece) => {
          if (typeof piece !== 'function') return piece;
          const part = piece(record);
          return shown(typeof part === 'string' ? Buffer.from(part) : part);
        }),
      ),
    );
}

/** Formats headers as `name=value,name=value`, which `produce --header-separator` reads. */
export function headersText({ headers }: Pick<BytesRecord, 'headers'>): string {
  return headers
    .map(({ key, value }) => (value === null ? key : `${key}=${Buffer.from(value).toString()}`))
    .join(',');
}
