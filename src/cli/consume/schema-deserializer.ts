/** Shows keys and values that have a schema as JSON. */

import type { Deserializer } from '../../client/node.ts';
import { asError } from '../../core/platform/as-error.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { Decoded, TypedSchemas } from '../../schemas/serdes/typed.ts';
import { idIn, type SchemaId, tagIn } from '../../schemas/serdes/wire-format.ts';
import { printJson } from '../../values/json.ts';
import type { Content } from './consume-records.ts';

export const RECORD_PARTS = ['key', 'value'] as const;
export type RecordPart = (typeof RECORD_PARTS)[number];

const SCHEMA_NOT_FOUND = 40403;
const UNKNOWN_IDS_MAX = 10_000;

/**
 * Returns the time format for a decoded value. Protobuf always uses ISO 8601, because its JSON mapping has no
 * numeric form of times that `produce` could read back.
 */
const timesOf = (decoded: Decoded, times: 'iso' | 'epoch'): 'iso' | 'epoch' =>
  decoded.schemaType === 'PROTOBUF' ? 'iso' : times;

/**
 * Returns a deserializer that decodes keys or values with their registry schemas. Data without a schema, such
 * as a 64-bit integer key, can happen to begin like a schema id prefix. Data with an unknown id and keys that
 * fail to decode are therefore printed raw, with one warning. A value that fails to decode with a known
 * schema is an error.
 */
export function schemaDeserializer(
  schemas: Pick<TypedSchemas, 'prepareFor' | 'decode'>,
  part: RecordPart,
  times: 'iso' | 'epoch',
  warn: (text: string) => void,
): Deserializer<Content> {
  const isKey = part === 'key';
  const unknownIds = new Set<SchemaId>();
  const idOf = (bytes: Uint8Array, headers: readonly RecordHeader[]) => {
    const tag = tagIn(bytes, headers, isKey);
    const id = tag && idIn(tag);
    return id === undefined || unknownIds.has(id) ? undefined : id;
  };
  let hasWarned = false;
  const report = (cause: string) => {
    if (!hasWarned) warn(`a ${part} ${cause}; every ${part} that cannot be decoded is shown as its bytes`);
    hasWarned = true;
  };
  return {
    prepareFor(bytes, topic, headers = []) {
      const id = idOf(bytes, headers);
      if (id === undefined) return undefined;
      return schemas.prepareFor(bytes, { topic, headers, isKey })?.catch((error: unknown) => {
        if (!(error instanceof Error && 'errorCode' in error && error.errorCode === SCHEMA_NOT_FOUND))
          throw error;
        if (unknownIds.size >= UNKNOWN_IDS_MAX) unknownIds.clear();
        unknownIds.add(id);
        report(`names schema ${id}, which the registry does not have (is --schema-context missing?)`);
      });
    },
    deserialize(bytes, topic, headers = []) {
      const id = idOf(bytes, headers);
      if (id === undefined) return bytes;
      try {
        const decoded = schemas.decode(bytes, { topic, headers, isKey });
        return Object.assign(Buffer.from(printJson(decoded.value, { times: timesOf(decoded, times) })), {
          decoded,
        });
      } catch (error) {
        if (!isKey) throw error;
        report(`does not fit schema ${id}: ${asError(error).message} (--schemas-in value skips keys)`);
        return bytes;
      }
    },
  };
}
