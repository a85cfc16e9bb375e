import type { ConsumerRecord } from '../../client/index.ts';
import type { Value } from '../../values/value.ts';
import type { Decoded } from './decode.ts';
import type { Needle } from './needle.ts';
import { decodePart, type Part, schemaIdOf } from './schema-values.ts';
import { type Searchable, searchedText } from './search-expression.ts';

type Fetched = ConsumerRecord<Uint8Array, Uint8Array>;

/** A record in the table. A long key or value is truncated. */
export interface Row
  extends Pick<Fetched, 'topic' | 'partition' | 'offset' | 'timestamp' | 'key' | 'value' | 'headers'> {
  readonly isWhole: boolean;
  readonly valueBytes: number;
}

/**
 * The maximum bytes of a key or value that a table row keeps for its preview. Keeping hundreds of 1 MB values
 * would use too much memory.
 */
const KEPT_BYTES_MAX = 4_096;
/**
 * The maximum bytes that a table row keeps of a schema-encoded value. The limit is high because a truncated
 * value cannot be decoded.
 */
const KEPT_WITH_SCHEMA_BYTES_MAX = 65_536;

/**
 * Builds a table row from a record. The bytes are copied, because the originals would keep the whole fetch
 * response in memory.
 */
export function rowOf(record: Fetched): Row {
  const { topic, partition, offset, timestamp, key, value, headers } = record;
  const bytesMax = schemaIdOf(record, 'value') === undefined ? KEPT_BYTES_MAX : KEPT_WITH_SCHEMA_BYTES_MAX;
  return {
    topic,
    partition,
    offset,
    timestamp,
    key: key?.slice(0, KEPT_BYTES_MAX) ?? null,
    value: value?.slice(0, bytesMax) ?? null,
    headers: headers.map((header) => ({ key: header.key, value: header.value?.slice() ?? null })),
    isWhole: (value?.length ?? 0) <= bytesMax && (key?.length ?? 0) <= KEPT_BYTES_MAX,
    valueBytes: value?.length ?? 0,
  };
}

const lenient = new TextDecoder();
const NOTHING = new Uint8Array(0);

/** Wraps a record for searching. The key and value are decoded lazily, at most once. */
export class SearchedRecord implements Searchable {
  readonly #record: Fetched;
  readonly #decoded: { key?: Decoded; value?: Decoded } = {};
  readonly #texts: { key?: string; value?: string } = {};

  constructor(record: Fetched) {
    this.#record = record;
  }

  get partition(): number {
    return this.#record.partition;
  }

  get offset(): number {
    return this.#record.offset;
  }

  get timestamp(): number {
    return this.#record.timestamp;
  }

  key(): string {
    return this.#text('key');
  }

  value(): string {
    return this.#text('value');
  }

  has(part: Part, needle: Needle): boolean {
    const bytes = this.#record[part];
    if (bytes === null) return false;
    return this.#isText(part) ? needle.isInBytes(bytes) : needle.isIn(this.#text(part));
  }

  parsed(part: Part): Value | undefined {
    this.#decoded[part] ??= decodePart(this.#record, part);
    return this.#decoded[part].value;
  }

  headers(): readonly (readonly [string, string])[] {
    return this.#record.headers.map(({ key, value }) => [key, lenient.decode(value ?? NOTHING)] as const);
  }

  /**
   * Returns true if the key or value can be searched as plain text: it has no schema id, and begins with an
   * ASCII byte, unlike a MessagePack map or array.
   */
  #isText(part: Part): boolean {
    return (this.#record[part]?.[0] ?? 0) < 0x80 && schemaIdOf(this.#record, part) === undefined;
  }

  /** Returns the text to search. Binary formats are searched in their decoded form. */
  #text(part: Part): string {
    const known = this.#texts[part];
    if (known !== undefined) return known;
    const value = this.#isText(part) ? undefined : this.parsed(part);
    const text = value === undefined ? lenient.decode(this.#record[part] ?? NOTHING) : searchedText(value);
    this.#texts[part] = text;
    return text;
  }
}
