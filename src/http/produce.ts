/** The operations that produce records to a topic. */

import type { HttpResponse } from '../core/platform/ports.ts';
import type { RecordHeader } from '../core/protocol/records/record-batch-builder.ts';
import { headerName } from '../schemas/serdes/wire-format.ts';
import { excerpt } from '../values/json.ts';
import { isFields, type Value } from '../values/value.ts';
import type { NewRecord } from './batches.ts';
import {
  BYTES_TYPE,
  JSON_TYPE,
  LINES_TYPES,
  mediaTypeOf,
  readBody,
  readItems,
  readJson,
  readLines,
} from './body.ts';
import type { Checkpoints } from './checkpoints.ts';
import { at, badRequest, HttpError, invalidRecord } from './errors.ts';
import { checkSchemaCount, Expansion } from './expansion.ts';
import { base64Bytes, headersOf, jsonBytes, Members, textBytes, timestampOf } from './fields.ts';
import { type Call, jsonResponse, mapInSlices } from './host.ts';
import type { Leaders } from './leaders.ts';
import type { Encoder, SchemaName, Schemas } from './schemas.ts';
import { openForWriting } from './topics.ts';
import type { RecordWriter, WriteResult, Written } from './writer.ts';

/** The state that all requests share. */
export interface Services {
  readonly leaders: Leaders;
  readonly writer: RecordWriter;
  readonly schemas: Schemas;
  readonly checkpoints: Checkpoints;
}

type Part = 'key' | 'value';

const PARTS = ['key', 'value'] as const;
/** `offset` is ignored. It is allowed so that a record that was read can be sent again. */
const RECORD_FIELDS = [
  'key',
  'keyBase64',
  'keySchema',
  'value',
  'valueText',
  'valueBase64',
  'valueSchema',
  'headers',
  'partition',
  'timestamp',
  'offset',
];

/** Produces objects that have a key, a value and headers. */
export async function produceRecords(call: Call, { writer, schemas }: Services): Promise<HttpResponse> {
  await openForWriting(call);
  const ofQuery = { key: await schemas.ofQuery(call, true), value: await schemas.ofQuery(call, false) };
  const names = new Map<string, readonly [SchemaName, Part]>();
  const rows = await mapInSlices(call, await readItems(call, 'record'), ({ position, value }) =>
    at(position, () => {
      const members = new Members(value, RECORD_FIELDS, '; send bare values to /values');
      const schemaKeys = PARTS.map((part) => {
        const name = ofQuery[part] ? undefined : members.as(`${part}Schema`, schemaNameOf);
        if (!name) return '';
        const key = JSON.stringify([name, part]);
        names.set(key, [name, part]);
        return key;
      });
      return { position, members, schemaKeys };
    }),
  );
  checkSchemaCount(call, names.size);
  const expansion = new Expansion(call);
  const encoders = new Map<string | undefined, Encoder>();
  for (const [key, [name, part]] of names)
    encoders.set(key, await schemas.encoder(call, name, part === 'key'));
  const records = await mapInSlices(call, rows, ({ position, members, schemaKeys }) =>
    at(position, (): NewRecord => {
      const headers = members.as('headers', headersOf) ?? [];
      const [key = null, value = null] = PARTS.map((part, index) =>
        bytesOf(members, part, ofQuery[part] ?? encoders.get(schemaKeys[index]), headers, expansion),
      );
      const timestamp = members.as('timestamp', timestampOf);
      return { topic: call.name, key, value, headers, partition: members.integer('partition'), timestamp };
    }),
  );
  return writeResponse('records', await writer.write(call, records));
}

/** Produces the body as one value, or each of its lines as a value. */
export async function produceValues(call: Call, { writer, schemas }: Services): Promise<HttpResponse> {
  const { name: topic, query } = call;
  const type = mediaTypeOf(call, [JSON_TYPE, ...LINES_TYPES, BYTES_TYPE]);
  query.exclusive('key', 'keyField');
  const [fixedKey = null, keyField, partition] = [
    query.text('key'),
    query.text('keyField'),
    query.integer('partition'),
  ];
  await openForWriting(call);
  const [keyEncoder, encoder] = [await schemas.ofQuery(call, true), await schemas.ofQuery(call, false)];
  const expansion = new Expansion(call);
  const fixedKeyBytes = Buffer.byteLength(fixedKey ?? '');
  const recordOf = (value: Value): NewRecord => {
    expansion.add(fixedKeyBytes);
    const headers: RecordHeader[] = [];
    const key = keyField === undefined ? fixedKey : isFields(value) ? value.get(keyField) : undefined;
    if (key === undefined)
      throw invalidRecord(`the value has no field ${excerpt(keyField ?? '')} for its key`);
    return {
      topic,
      partition,
      headers,
      key: at('key', () => encode(key, 'key', keyEncoder, headers, expansion)),
      value: encode(value, 'value', encoder, headers, expansion),
    };
  };
  if (type === BYTES_TYPE && (encoder || keyField !== undefined))
    throw badRequest('schema, schemaId and keyField require a JSON body');
  const records = LINES_TYPES.includes(type)
    ? await mapInSlices(call, await readLines(call), ({ position, value }) =>
        at(position, () => recordOf(value)),
      )
    : await mapInSlices(call, [type === BYTES_TYPE ? await readBody(call) : await readJson(call)], recordOf);
  return writeResponse('records', await writer.write(call, records));
}

function schemaNameOf(value: Value): SchemaName {
  const members = new Members(value, ['id', 'message']);
  const given = members.get('id');
  const id = typeof given === 'string' && /^[\da-f-]{36}$/.test(given) ? given : members.integer('id');
  if (id === undefined) throw invalidRecord('the id is missing');
  return { id, message: members.text('message') };
}

/** Returns the bytes of a record's key or value, in whichever form the object has them. */
export function bytesOf(
  members: Members,
  part: Part,
  encoder: Encoder | undefined,
  headers: RecordHeader[],
  expansion: Expansion,
): Uint8Array | null {
  const name = members.oneOf(part, `${part}Text`, `${part}Base64`);
  if (name === undefined && part === 'value') throw invalidRecord('the value is missing; use null for none');
  if (name === undefined) return null;
  if (name === part)
    return members.as(name, (value) => encode(value, part, encoder, headers, expansion)) ?? null;
  if (encoder) throw invalidRecord(`${name} cannot be encoded with a schema; use ${part}`);
  return members.as(name, name.endsWith('Text') ? textBytes : base64Bytes) ?? null;
}

/** Encodes a key or value, and adds the headers that its schema requires. */
export function encode(
  value: Value,
  part: Part,
  encoder: Encoder | undefined,
  headers: RecordHeader[],
  expansion: Expansion,
): Uint8Array | null {
  if (value === null) return null;
  if (!encoder) {
    if (value instanceof Uint8Array) return value;
    return part === 'key' && typeof value === 'string' ? textBytes(value) : jsonBytes(value);
  }
  const bytes = expansion.encode((options) => encoder.encode(value, options));
  headers.push(...encoder.headers.filter(({ key }) => !headers.some((header) => header.key === key)));
  // Consumers prefer a schema id in a header to one in the payload, and a GUID is valid only in a header.
  const key = headerName(part === 'key');
  const index = headers.findLastIndex((header) => header.key === key);
  if (index < 0 && typeof encoder.schemaId === 'number') return bytes;
  headers[index < 0 ? headers.length : index] = { key, value: encoder.tag };
  return bytes.subarray(encoder.tag.length);
}

/** Lists the outcome of every record. If any failed, the status is that of the first error. */
export function writeResponse(
  field: string,
  { outcomes, headers }: WriteResult,
  describe: (written: Written, index: number) => object = (written) => written,
): HttpResponse {
  const error = outcomes.find((outcome) => outcome instanceof HttpError);
  const results = outcomes.map((each, index) =>
    each instanceof HttpError ? { error: each.code } : describe(each, index),
  );
  return {
    ...jsonResponse({ error, [field]: results }, error?.status),
    headers: { ...headers, ...error?.headers },
  };
}
