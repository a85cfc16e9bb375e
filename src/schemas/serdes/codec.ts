/** The interface through which each schema format converts to and from the typed value model. */

import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { ConformOptions } from '../../values/conform.ts';
import type { Type, Typed } from '../../values/type.ts';
import type { Value } from '../../values/value.ts';
import type { Input } from './bytes.ts';
import type { Origin } from './wire-format.ts';

export interface Codec {
  /**
   * Decodes a record key or value.
   * @param indexes the input from which to read the Protobuf message indexes. They follow the schema id, so
   * this is the same object as `payload` unless the id is in a record header.
   * @throws Error if the bytes are not a value of the schema
   */
  decode(payload: Input, indexes: Input, origin: Origin): Typed;
  /**
   * Returns an encoder for this schema.
   * @param message the full name of a Protobuf message; defaults to the first message in the file
   */
  encoder(message?: string): Encoder;
}

interface Encoder {
  readonly type: Type;
  /** The encoded Protobuf message indexes that follow the schema id. Empty for other formats. */
  readonly indexes: Uint8Array;
  /**
   * Returns the headers to add to every record written with this schema. Avro uses one to mark a top-level
   * `bytes` value as having no length prefix.
   */
  headers?(isKey: boolean): readonly RecordHeader[];
  /**
   * Encodes a value, without the schema id prefix.
   * @throws ValueError if the schema cannot represent the value exactly
   */
  encode(value: Value, options: ConformOptions): Uint8Array;
}
