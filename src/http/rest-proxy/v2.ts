/** The produce requests of version 2 of Confluent's REST Proxy API. */

import type { HttpResponse } from '../../core/platform/ports.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { itemsOf, JSON_TYPE, mediaTypeOf, readJson } from '../body.ts';
import { at, HttpError } from '../errors.ts';
import { Expansion } from '../expansion.ts';
import { listOf, Members } from '../fields.ts';
import { type Call, jsonResponse, mapInSlices } from '../host.ts';
import type { Services } from '../produce.ts';
import { integerIn } from '../query.ts';
import { type Encoder, idOfSchema, registryFor } from '../schemas.ts';
import { openForWriting } from '../topics.ts';
import { KAFKA_ERROR, type PlainFormat, RETRIABLE_KAFKA_ERROR, SCHEMA_TYPES, serialize } from './formats.ts';

export const V2_TYPE = 'application/vnd.kafka.v2+json';
export const V2_REQUEST_TYPES: readonly string[] = [
  ...['json', 'binary', 'avro', 'jsonschema', 'protobuf'].map(
    (name) => `application/vnd.kafka.${name}.v2+json`,
  ),
  V2_TYPE,
];

export async function produceV2(call: Call, { writer, schemas }: Services): Promise<HttpResponse> {
  const { host, from, name: topic, params, request } = call;
  const format = /kafka\.(\w+)\.v2/.exec(mediaTypeOf(call, V2_REQUEST_TYPES))?.[1]?.toUpperCase() ?? 'BINARY';
  const schemaType = SCHEMA_TYPES.get(format);
  const inPath = params.partition === undefined ? undefined : integerIn('the partition', params.partition);
  await openForWriting(call);
  const body = new Members(await readJson(call), [
    'records',
    'key_schema',
    'key_schema_id',
    'value_schema',
    'value_schema_id',
  ]);
  const items = itemsOf(call, body.as('records', listOf) ?? [], 'record');
  const encoderOf = async (part: 'key' | 'value'): Promise<Encoder | undefined> => {
    if (!schemaType) return undefined;
    const schema = body.text(`${part}_schema`);
    let id = body.integer(`${part}_schema_id`);
    if (schema !== undefined)
      id ??= await idOfSchema(registryFor(host, from), `${topic}-${part}`, { schema, schemaType });
    return id === undefined ? undefined : schemas.encoder(call, { id }, part === 'key');
  };
  const encoders = { key: await encoderOf('key'), value: await encoderOf('value') };
  const expansion = new Expansion(call);
  const records = await mapInSlices(call, items, ({ position, value }) =>
    at(position, () => {
      const record = new Members(value, ['key', 'value', 'partition']);
      const headers: RecordHeader[] = [];
      const bytesOf = (part: 'key' | 'value') => {
        const data = record.get(part) ?? null;
        if (data !== null && schemaType && !encoders[part])
          throw new HttpError(
            422,
            `${part.toUpperCase()}_SCHEMA_MISSING`,
            `a ${part} in this format requires ${part}_schema or ${part}_schema_id`,
          );
        return serialize(data, encoders[part] ?? (format as PlainFormat), part, headers, expansion);
      };
      return {
        topic,
        key: bytesOf('key'),
        value: bytesOf('value'),
        headers,
        partition: record.integer('partition') ?? inPath,
      };
    }),
  );
  const { outcomes, headers } = await writer.write(call, records);
  const offsets = outcomes.map((each) =>
    each instanceof HttpError
      ? {
          partition: null,
          offset: null,
          error_code: each.retriable ? RETRIABLE_KAFKA_ERROR : KAFKA_ERROR,
          error: each.message,
        }
      : { partition: each.partition, offset: each.offset, error_code: null, error: null },
  );
  return {
    ...jsonResponse({
      offsets,
      key_schema_id: encoders.key?.schemaId ?? null,
      value_schema_id: encoders.value?.schemaId ?? null,
    }),
    contentType: request.headers.accept === JSON_TYPE ? JSON_TYPE : V2_TYPE,
    headers,
  };
}
