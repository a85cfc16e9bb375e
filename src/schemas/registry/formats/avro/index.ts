/** The Avro 1.12 schema format, with the canonical form and compatibility rules of Confluent's registry. */
import type { SchemaFormat } from '../format.ts';
import { parseAvro } from './parse.ts';
import { avroIncompatibilities } from './resolution.ts';
import { canonicalAvro, normalizedAvro, resolvedAvro } from './text.ts';
import type { AvroSchema } from './types.ts';

export const avro: SchemaFormat<AvroSchema> = {
  type: 'AVRO',
  parse: parseAvro,
  canonical: canonicalAvro,
  normalized: normalizedAvro,
  resolved: resolvedAvro,
  fieldNames: ({ type }) => (type.type === 'record' ? type.fields.map(({ name }) => name) : []),
  recordNames: ({ type }) =>
    (type.type === 'union' ? type.branches : [type]).flatMap((each) => ('name' in each ? [each.name] : [])),
  incompatibilities: avroIncompatibilities,
};
