/** The query parameters and the JSON Schemas of the OpenAPI document. */

import { PRIORITIES } from '../queues/client/names.ts';
import { HISTORY } from './lookups.ts';
import { ISOLATION_LEVELS, PAGE } from './read.ts';
import { FORMATS } from './record-text.ts';
import { PLAIN_FORMATS, SCHEMA_TYPES } from './rest-proxy/formats.ts';

export const ref = (name: string): object => ({ $ref: `#/components/schemas/${name}` });
const array = (items: object) => ({ type: 'array', items });
export const oneOrMany = (name: string): object => ({
  oneOf: [ref(name), { ...array(ref(name)), minItems: 1 }],
});
const object = (required: object, optional: object = {}) => ({
  type: 'object',
  required: Object.keys(required),
  properties: { ...required, ...optional },
  additionalProperties: false,
});
const orNull = <T extends { type: string }>(schema: T) => ({ ...schema, type: [schema.type, 'null'] });
const choice = (values: readonly string[]) => ({ type: 'string', enum: values });
const about = (schema: object, description: string) => ({ ...schema, description });

const string = { type: 'string' };
const boolean = { type: 'boolean' };
const integer = { type: 'integer', format: 'int64' };
const count = { ...integer, minimum: 0 };
const base64 = { type: 'string', contentEncoding: 'base64' };
const time = about(
  { type: ['integer', 'string'] },
  'Milliseconds since 1970, or ISO 8601 with a UTC offset.',
);

export const PARAMETERS = {
  schema: about(string, 'Encodes values with the latest schema of this subject.'),
  schemaId: about(count, 'Encodes values with the schema that has this id.'),
  message: about(string, 'The full name of the Protobuf message for values. The default is the first.'),
  keySchema: about(string, 'Encodes keys with the latest schema of this subject.'),
  keySchemaId: about(count, 'Encodes keys with the schema that has this id.'),
  keyMessage: about(string, 'The full name of the Protobuf message for keys.'),
  key: about(array(string), 'The keys to read, or the one key to write.'),
  keyBase64: about(array(base64), 'Keys to read, in base64 or base64url.'),
  keyPrefix: about(array(string), 'The key prefixes to read.'),
  keyField: about(string, 'The top-level field of each value that is its key.'),
  keyHeader: about(string, 'The request header whose value is the key.'),
  header: about(
    array(string),
    'The request headers to store, instead of the signatures of well-known providers. Content-Type, Content-Encoding and the attributes of CloudEvents are always stored.',
  ),
  credentials: about(
    string,
    'A user name and password as `name:password`, for a sender that cannot set headers.',
  ),
  last: about(
    { ...integer, minimum: 1, maximum: HISTORY.recordsMax },
    `Starts with the last matching records of all partitions. A history has ${HISTORY.recordsDefault} by default.`,
  ),
  positions: about(
    { ...boolean, default: false },
    'Sends a position event at the start, and after skipped records.',
  ),
  partition: about(count, 'The only partition to read or write.'),
  from: about(
    string,
    '`earliest` (the default for records), `latest` (the default for events), or an ISO 8601 time.',
  ),
  offset: about(count, 'The first offset to read. Requires `partition`.'),
  endOffset: about(count, 'The offset before which reading stops. Requires `partition`.'),
  cursor: about(
    string,
    'Resumes the same query after an earlier page or event. Overrides `from`, `last` and `offset`.',
  ),
  limit: about(
    { ...integer, minimum: 1, maximum: PAGE.recordsMax, default: PAGE.recordsDefault },
    'The maximum number of records.',
  ),
  waitMs: about({ ...count, maximum: PAGE.waitMsMax, default: 0 }, 'The time to wait if there is no record.'),
  format: about({ ...choice(FORMATS), default: FORMATS[0] }, 'The preferred form of values.'),
  isolation: about({ ...choice(ISOLATION_LEVELS), default: ISOLATION_LEVELS[0] }, 'The isolation level.'),
};
export type ParameterName = keyof typeof PARAMETERS;

const value = {
  value: about(
    {},
    'A JSON value, or null for a tombstone. Exactly one of value, valueText and valueBase64 is present.',
  ),
  valueText: string,
  valueBase64: base64,
};
const content = {
  key: about({}, 'Without a schema, a string is stored as UTF-8 and any other key as JSON.'),
  keyBase64: base64,
  keySchema: ref('SchemaName'),
  ...value,
  valueSchema: ref('SchemaName'),
};
const headers = { oneOf: [{ type: 'object', additionalProperties: orNull(string) }, array(ref('Header'))] };
const outcomes = (name: string) =>
  array({ oneOf: [ref(name), object({ error: about(string, 'The error code.') })] });
const v2SchemaIds = { key_schema_id: orNull(count), value_schema_id: orNull(count) };
const v3Format = {
  type: choice([...Object.keys(PLAIN_FORMATS), ...SCHEMA_TYPES.keys()]),
  subject: string,
  schema_id: count,
  schema_version: count,
};
const v3Record = {
  partition_id: orNull(count),
  headers: array(object({ name: string }, { value: orNull(base64) })),
  key: ref('V3Data'),
  value: ref('V3Data'),
  timestamp: time,
};
const v3Position = {
  cluster_id: string,
  topic_name: string,
  partition_id: count,
  offset: count,
  timestamp: string,
};
const v3Sizes = { key: ref('V3DataReport'), value: ref('V3DataReport') };
const restProxyError = { error_code: count, message: string };

export const SCHEMAS = {
  Header: object({ key: string }, { value: orNull(string), valueBase64: base64 }),
  SchemaName: object({ id: { type: ['integer', 'string'] } }, { message: string }),
  NewRecord: object(
    {},
    { ...content, headers, partition: count, timestamp: time, offset: about(count, 'Ignored.') },
  ),
  Record: object(
    { partition: count, offset: count, timestamp: integer, headers: array(ref('Header')) },
    content,
  ),
  Written: object(
    { partition: count, offset: count, timestamp: integer },
    { ignored: about(boolean, 'A delay topic ignored the record as a duplicate.') },
  ),
  Produced: object({ records: array(ref('Written')) }),
  Page: object({
    records: array(ref('Record')),
    cursor: string,
    atEnd: about(boolean, 'The cursor has passed all requested records that existed when the request began.'),
  }),
  History: object({ records: array(ref('Record')) }),
  NewJob: object(
    {},
    {
      ...value,
      key: string,
      headers,
      priority: choice(PRIORITIES),
      id: string,
      delayMs: count,
      at: time,
      replace: boolean,
      deduplicationMs: count,
    },
  ),
  AddedJob: object({ id: string, duplicate: boolean }),
  AddedJobs: object({ jobs: array(ref('AddedJob')) }),
  Error: object(
    { code: string, message: string, retriable: boolean },
    { cursor: about(string, 'In a failure event: the position from which to resume.') },
  ),
  Failure: object({ error: ref('Error') }, { records: outcomes('Written'), jobs: outcomes('AddedJob') }),
  RestProxyError: object(restProxyError),
  V2Request: object(
    { records: array(object({}, { key: {}, value: {}, partition: orNull(count) })) },
    { key_schema: orNull(string), value_schema: orNull(string), ...v2SchemaIds },
  ),
  V2Response: object({
    offsets: array(
      object({
        partition: orNull(count),
        offset: orNull(count),
        error_code: orNull(count),
        error: orNull(string),
      }),
    ),
    ...v2SchemaIds,
  }),
  V3Clusters: object({
    kind: string,
    metadata: { type: 'object' },
    data: array(object({ kind: string, cluster_id: string })),
  }),
  V3Data: object(
    {},
    {
      ...v3Format,
      subject_name_strategy: choice(['TOPIC_NAME', 'RECORD_NAME', 'TOPIC_RECORD_NAME']),
      schema: string,
      data: {},
    },
  ),
  V3DataReport: object({ size: count }, v3Format),
  V3Record: object({}, v3Record),
  V3Report: {
    oneOf: [object({ error_code: { const: 200 }, ...v3Position }, v3Sizes), ref('RestProxyError')],
  },
  V3Batch: object({ entries: array(object({ id: string }, v3Record)) }),
  V3BatchReport: object({
    successes: array(object({ id: string, ...v3Position }, v3Sizes)),
    failures: array(object({ id: string, ...restProxyError })),
  }),
};
