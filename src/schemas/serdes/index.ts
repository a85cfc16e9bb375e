/**
 * Avro, JSON Schema and Protobuf serdes and a schema registry client, for Node.js and browsers.
 * @packageDocumentation
 */

export { avroBranch, recordName, withRecordName } from '../../core/platform/record-names.ts';
export { Decimal } from '../../values/numbers.ts';
export { Interval, type TimeKind, type TimeUnit, TimeValue } from '../../values/times.ts';
export { anySchema } from './any.ts';
export type { AvroValue } from './avro/value-type.ts';
export { type AvroOptions, avro } from './avro.ts';
export { type JsonSchemaOptions, jsonSchema } from './json-schema.ts';
export type { SchemaOptions } from './options.ts';
export { type ProtobufOptions, protobuf } from './protobuf.ts';
export {
  type RegistryCallOptions,
  type RegistryOptions,
  type SchemaReference,
  SchemaRegistry,
  SchemaRegistryError,
  type SchemaText,
  type SchemaVersion,
} from './registry-client.ts';
export {
  byRecord,
  byTopic,
  byTopicAndRecord,
  type SubjectNameInput,
  type SubjectStrategy,
} from './subjects.ts';
