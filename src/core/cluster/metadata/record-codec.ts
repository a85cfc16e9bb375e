/** Encodes and decodes metadata log entries from a set of record declarations. */

import { assert } from '../../platform/assert.ts';
import { PartsReader } from '../../protocol/encoding/message-parts.ts';
import { packArrays, readMsgpack } from '../../protocol/encoding/msgpack.ts';
import { type Compiled, compile } from '../../protocol/encoding/schema-compiler.ts';
import { KafkaError } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import type { RecordDeclarations } from './section.ts';

/**
 * The field decoder is shared with network messages, where raw bytes can follow the encoded fields. Metadata
 * records have no such bytes, so the decoder is given this empty reader.
 */
const NO_RAW_BYTES = new PartsReader([]);

interface Row {
  readonly type: string;
  readonly id: number;
  readonly since: number;
  readonly fields: Compiled<object>;
}

export class RecordCodec<Record extends { readonly type: string }> {
  readonly #ofType: ReadonlyMap<unknown, Row>;
  readonly #ofId: ReadonlyMap<unknown, Row>;

  constructor(declarations: RecordDeclarations) {
    const rows = Object.entries(declarations).map(
      ([type, { id, since = 0, fields }]): Row => ({
        type,
        id,
        since,
        fields: compile(fields, `${type} record`),
      }),
    );
    this.#ofType = new Map(rows.map((row) => [row.type, row]));
    this.#ofId = new Map(rows.map((row) => [row.id, row]));
    const taken = rows.filter((row) => this.#ofId.get(row.id) !== row).map(({ id }) => id);
    assert(taken.length === 0, 'each record type has an id of its own', { taken });
  }

  /**
   * Encodes the payload of one Raft entry as a list of [record id, fields], readable at feature level
   * `level`. Every value is validated against its schema.
   * @throws KafkaError UNSUPPORTED_VERSION if a record or field requires a higher level
   */
  encode(records: readonly Record[], level: number): Uint8Array {
    return packArrays(records.map((record) => this.#encodeRow(record, level)));
  }

  /**
   * Decodes the records of one Raft entry. The empty no-op entry of a new leader has none.
   * @throws ProtocolError
   */
  decode(payload: Uint8Array): Record[] {
    if (payload.length === 0) return [];
    const rows = readMsgpack(payload);
    if (!Array.isArray(rows)) throw new ProtocolError('a metadata entry is not a list of records');
    return rows.map((row) => this.#decodeRow(row));
  }

  #encodeRow(record: Record, level: number): unknown {
    const row = this.#ofType.get(record.type);
    if (!row) throw new ProtocolError(`unknown metadata record ${JSON.stringify(record)}`);
    const { type, id, since, fields } = row;
    if (since > level)
      throw new KafkaError(
        'UNSUPPORTED_VERSION',
        `${type} requires feature level ${since}, but the cluster is at level ${level}`,
      );
    return [id, fields.encode(record, [], level)];
  }

  #decodeRow(encoded: unknown): Record {
    if (!Array.isArray(encoded)) throw new ProtocolError('a metadata record is not an array');
    // An unknown record type cannot be skipped, because this node's image would diverge from the others.
    const row = this.#ofId.get(encoded[0]);
    if (!row) throw new ProtocolError(`unknown metadata record type ${String(encoded[0])}`);
    return Object.assign(row.fields.decode(encoded[1], NO_RAW_BYTES), {
      type: row.type,
    }) as unknown as Record;
  }
}
