import { PartsReader } from '../../../../src/core/protocol/encoding/message-parts.ts';
import { packArrays, readMsgpack } from '../../../../src/core/protocol/encoding/msgpack.ts';
import { compile } from '../../../../src/core/protocol/encoding/schema-compiler.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import type { Schema } from '../../../../src/core/protocol/schema.ts';

/** Encodes a value with its schema, without message framing. */
export function encodeValue<T>(schema: Schema<T>, name: string, value: T): Uint8Array {
  return packArrays(compile(schema, name).encode(value, [], PROTOCOL_VERSION));
}

export function decodeValue<T>(schema: Schema<T>, name: string, bytes: Uint8Array): T {
  return compile(schema, name).decode(readMsgpack(bytes), new PartsReader([]));
}
