/**
 * Decodes the replication stream (PostgreSQL manual, "Streaming Replication Protocol" and "Logical Replication
 * Message Formats"). Version 1 of pgoutput sends only committed transactions, whole and in commit order.
 */

/** Column values as text. Null is SQL NULL, and undefined is a value that PostgreSQL did not send. */
export type Tuple = (string | null | undefined)[];

export interface Column {
  readonly name: string;
  readonly type: number;
  readonly modifier: number;
}

export interface Relation {
  readonly tag: 'relation';
  readonly oid: number;
  readonly schema: string;
  readonly table: string;
  readonly columns: readonly Column[];
}

/** Precedes a relation that uses a type that is not built in. For a domain, it names the base type. */
export interface TypeName {
  readonly tag: 'type';
  readonly oid: number;
  /** Empty for `pg_catalog`. */
  readonly schema: string;
  readonly name: string;
}

export interface Begin {
  readonly tag: 'begin';
  readonly commitLsn: bigint;
  /** The commit time in microseconds since 1970. */
  readonly micros: number;
  readonly xid: number;
}

export interface RowChange {
  readonly tag: 'row';
  readonly lsn: bigint;
  readonly oid: number;
  readonly op: 'c' | 'u' | 'd';
  readonly before: Tuple | undefined;
  readonly after: Tuple | undefined;
}

export interface LogicalMessage {
  readonly tag: 'message';
  readonly lsn: bigint;
  readonly isTransactional: boolean;
  readonly prefix: string;
  readonly content: Buffer;
}

export type Change =
  RowChange | LogicalMessage | { readonly tag: 'truncate'; readonly oids: readonly number[] };

export type StreamMessage =
  | Begin
  | Relation
  | TypeName
  | Change
  | { readonly tag: 'commit'; readonly endLsn: bigint }
  | { readonly tag: 'keepalive'; readonly lsn: bigint; readonly wantsReply: boolean };

/** PostgreSQL counts time from 2000-01-01. */
const EPOCH_MICROS = 946_684_800_000_000;

export const lsnText = (lsn: bigint): string =>
  `${(lsn >> 32n).toString(16)}/${(lsn & 0xffff_ffffn).toString(16)}`.toUpperCase();

export const lsnOf = (text: string): bigint =>
  text.split('/').reduce((high, part) => (high << 32n) | BigInt(`0x${part}`), 0n);

/** Encodes a standby status update, which lets the server discard the WAL before `lsn`. */
export function statusUpdate(lsn: bigint, nowMs: number, wantsReply: boolean): Buffer {
  const bytes = Buffer.alloc(34);
  bytes.write('r');
  for (const at of [1, 9, 17]) bytes.writeBigUInt64BE(lsn, at);
  bytes.writeBigInt64BE(BigInt(Math.floor(nowMs) * 1000 - EPOCH_MICROS), 25);
  bytes[33] = Number(wantsReply);
  return bytes;
}

/**
 * Decodes one CopyData message, and keeps no reference to its bytes. Returns undefined for an origin.
 * @throws RangeError if it is malformed
 */
export function decode(bytes: Buffer): StreamMessage | undefined {
  const reader = new Reader(bytes);
  const kind = reader.char();
  const lsn = reader.uint64();
  if (kind === 'k') return { tag: 'keepalive', lsn, wantsReply: reader.skip(8).uint(1) === 1 };
  if (kind !== 'w') throw malformed();
  switch (reader.skip(16).char()) {
    case 'B':
      return {
        tag: 'begin',
        commitLsn: reader.uint64(),
        micros: Number(reader.uint64()) + EPOCH_MICROS,
        xid: reader.uint(4),
      };
    case 'C':
      return { tag: 'commit', endLsn: reader.skip(9).uint64() };
    case 'I':
      return rowChange(reader, lsn, 'c');
    case 'U':
      return rowChange(reader, lsn, 'u');
    case 'D':
      return rowChange(reader, lsn, 'd');
    case 'R':
      return {
        tag: 'relation',
        oid: reader.uint(4),
        schema: reader.name(),
        table: reader.name(),
        columns: list(reader.skip(1).uint(2), () => ({
          name: reader.skip(1).name(),
          type: reader.uint(4),
          modifier: reader.uint(4) | 0,
        })),
      };
    case 'T': {
      const count = reader.uint(4);
      reader.skip(1);
      return { tag: 'truncate', oids: list(count, () => reader.uint(4)) };
    }
    case 'M':
      return {
        tag: 'message',
        isTransactional: reader.uint(1) === 1,
        lsn: reader.uint64(),
        prefix: reader.name(),
        content: reader.bytes(),
      };
    case 'Y':
      return { tag: 'type', oid: reader.uint(4), schema: reader.name(), name: reader.name() };
    case 'O':
      return undefined;
    default:
      throw malformed();
  }
}

function rowChange(reader: Reader, lsn: bigint, op: RowChange['op']): RowChange {
  const oid = reader.uint(4);
  const kind = reader.char();
  // A key tuple has nulls in place of all other columns.
  const first = tuple(reader, kind === 'K' ? undefined : null);
  if (kind === 'N') return { tag: 'row', lsn, oid, op, before: undefined, after: first };
  return {
    tag: 'row',
    lsn,
    oid,
    op,
    before: first,
    after: op === 'd' ? undefined : tuple(reader.skip(1), null),
  };
}

function tuple(reader: Reader, ofNull: null | undefined): Tuple {
  return list(reader.uint(2), () => {
    const kind = reader.char();
    if (kind === 't') return reader.text();
    if (kind !== 'n' && kind !== 'u') throw malformed();
    return kind === 'n' ? ofNull : undefined;
  });
}

/** The list grows as it is read, so that a false count allocates nothing. */
function list<T>(count: number, read: () => T): T[] {
  const items: T[] = [];
  while (items.length < count) items.push(read());
  return items;
}

const malformed = (): RangeError => new RangeError('PostgreSQL sent a malformed replication message');

class Reader {
  readonly #bytes: Buffer;
  #at = 0;

  constructor(bytes: Buffer) {
    this.#bytes = bytes;
  }

  /** Advances, and returns the previous position. */
  #take(length: number): number {
    if (length < 0 || this.#at + length > this.#bytes.length) throw malformed();
    this.#at += length;
    return this.#at - length;
  }

  skip(length: number): this {
    this.#take(length);
    return this;
  }

  uint(length: 1 | 2 | 4): number {
    return this.#bytes.readUIntBE(this.#take(length), length);
  }

  uint64(): bigint {
    return this.#bytes.readBigUInt64BE(this.#take(8));
  }

  char(): string {
    return String.fromCharCode(this.uint(1));
  }

  name(): string {
    const end = this.#bytes.indexOf(0, this.#at);
    return this.#bytes.toString('utf8', this.#take(end + 1 - this.#at), end);
  }

  text(): string {
    return this.#bytes.toString('utf8', this.#take(this.uint(4)), this.#at);
  }

  bytes(): Buffer {
    return Buffer.from(this.#bytes.subarray(this.#take(this.uint(4)), this.#at));
  }
}
