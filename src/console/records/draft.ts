/** Converts keys and values between bytes and their editable form. */
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { SubjectEncoder } from '../../schemas/serdes/typed.ts';
import { headerName, type SchemaId, tagIn } from '../../schemas/serdes/wire-format.ts';
import { parseJson } from '../../values/json.ts';
import { hexOf, textOf } from './decode.ts';
import { prettyJson } from './pretty-json.ts';
import { bytesOf, type Kind } from './produced.ts';
import {
  decodePart,
  originOf,
  type Part,
  type RecordBytes,
  subjectOf,
  typedSchemas,
} from './schema-values.ts';

export interface PartDraft {
  readonly kind: Kind;
  readonly text: string;
  /** The full name of the Protobuf message type. An empty string selects the first message in the schema. */
  readonly message: string;
}

/** Returns the editable form of a record's key or value. */
export function draftOf(record: RecordBytes, part: Part): PartDraft {
  const bytes = record[part];
  if (bytes === null) return { kind: part === 'key' ? 'text' : 'null', text: '', message: '' };
  const { schema, text: json } = decodePart(record, part);
  if (schema) {
    const isMessage = schema.schemaType === 'PROTOBUF' && schema.type.kind === 'record';
    return {
      kind: 'same',
      text: part === 'key' ? json : prettyJson(json),
      message: isMessage ? schema.type.name : '',
    };
  }
  const text = textOf(bytes);
  // Edit a record key that contains line breaks as hex, because the form's single-line key field would drop
  // them.
  const isText = text !== undefined && !(part === 'key' && /[\r\n]/.test(text));
  return { kind: isText ? 'text' : 'hex', text: isText ? text : hexOf(bytes), message: '' };
}

export const isUnchanged = (draft: PartDraft, original: PartDraft | undefined): boolean =>
  draft.kind === original?.kind && draft.text === original.text;

interface Encoded {
  readonly bytes: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

/**
 * Encodes a key or value, and returns it with the record's updated schema headers.
 * @param like the original record, when resending
 */
export async function encodePart(
  { kind, text, message }: PartDraft,
  part: Part,
  { topic, headers }: Pick<RecordBytes, 'topic' | 'headers'>,
  like: RecordBytes | undefined,
): Promise<Encoded> {
  if (part === 'key' && text === '') return { bytes: null, headers };
  if (kind !== 'schema' && kind !== 'same') return { bytes: bytesOf(text, kind), headers };
  const value = parseJson(text);
  const schemas = await typedSchemas();
  const isKey = part === 'key';
  const original = kind === 'same' && like ? decodePart(like, part).schema : undefined;
  const encoder: SubjectEncoder<SchemaId> =
    original && like
      ? await schemas.encoderById(original.schemaId, originOf(like, part), message || undefined)
      : await schemas.encoder(subjectOf(topic, part), { isKey, message: message || undefined });
  const bytes = encoder.encode(value);
  // If the original record carried its schema id in a header, write the id there again. Otherwise remove any
  // schema id header, which would override the id in the payload's prefix.
  const isInHeader = original && like && tagIn(new Uint8Array(0), like.headers, isKey) !== undefined;
  const added = isInHeader
    ? [...encoder.headers, { key: headerName(isKey), value: encoder.tag }]
    : encoder.headers;
  const replaced = new Set([headerName(isKey), ...added.map(({ key }) => key)]);
  return {
    bytes: isInHeader ? bytes.subarray(encoder.tag.length) : bytes,
    headers: [...headers.filter(({ key }) => !replaced.has(key)), ...added],
  };
}
