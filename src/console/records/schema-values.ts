/** Decodes and encodes keys and values with schemas from the cluster's registry. */

import { signal } from '@preact/signals';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { TypedSchemas } from '../../schemas/serdes/typed.ts';
import { idIn, type Origin, type SchemaId, tagIn } from '../../schemas/serdes/wire-format.ts';
import { Feed } from '../feed.ts';
import { subjectNames } from '../schemas/schemas.ts';
import { registry, theClient } from '../session.ts';
import { type Decoded, decode, type Format, ofSchema } from './decode.ts';

const SCHEMA_NOT_FOUND = 40403;

export type Part = 'key' | 'value';
export const PARTS: readonly Part[] = ['key', 'value'];

export interface RecordBytes {
  readonly topic: string;
  readonly key: Uint8Array | null;
  readonly value: Uint8Array | null;
  readonly headers: readonly RecordHeader[];
}

interface Schemas {
  loading: Promise<TypedSchemas> | undefined;
  typed: TypedSchemas | undefined;
  /** The errors of failed schema lookups, by `lookupKey`. */
  readonly failures: Map<string, Error & { readonly errorCode?: number }>;
  /** A record whose schema could not be loaded because the registry was unavailable. */
  undecoded?: RecordBytes | undefined;
}

/**
 * The schema cache of each cluster client. Logging in creates a new client, so a user never sees schemas that
 * were loaded with another user's credentials.
 */
const byClient = new WeakMap<object, Schemas>();

function schemas(): Schemas {
  const client = theClient();
  const found = byClient.get(client) ?? { loading: undefined, typed: undefined, failures: new Map() };
  byClient.set(client, found);
  return found;
}

/** Loads the Avro, Protobuf and JSON Schema parsers on first use. */
export function typedSchemas(): Promise<TypedSchemas> {
  const own = schemas();
  own.loading ??= Promise.all([import('../../schemas/serdes/typed.ts'), registry()]).then(
    ([{ TypedSchemas }, options]) => {
      own.typed = new TypedSchemas(options);
      return own.typed;
    },
    (error: unknown) => {
      own.loading = undefined;
      throw error;
    },
  );
  return own.loading;
}

export const subjectOf = (topic: string, part: Part): string => `${topic}-${part}`;

/**
 * Returns true if the registry has a subject for the topic's keys or values. Returns false until the subject
 * names have loaded.
 */
export const hasSubject = (topic: string, part: Part): boolean =>
  subjectNames.value.value?.has(subjectOf(topic, part)) === true;

export const originOf = ({ topic, headers }: RecordBytes, part: Part): Origin => ({
  topic,
  headers,
  isKey: part === 'key',
});

/**
 * Returns the schema id in the prefix or header of a key or value, if any. The id may be spurious, because
 * binary data without a schema can happen to begin like a schema id prefix.
 */
export function schemaIdOf(record: RecordBytes, part: Part): SchemaId | undefined {
  const bytes = record[part];
  const tag = bytes && tagIn(bytes, record.headers, part === 'key');
  return tag ? idIn(tag) : undefined;
}

const lookupKey = (topic: string, part: Part, id: SchemaId): string => `${subjectOf(topic, part)} ${id}`;

/** Loads the schemas that `decodePart` needs for these records, which must belong to one topic. */
export async function loadSchemas(records: Iterable<RecordBytes>): Promise<void> {
  const { failures } = schemas();
  const seen = { key: new Set<SchemaId>(), value: new Set<SchemaId>() };
  for (const record of records) {
    for (const part of PARTS) {
      const id = schemaIdOf(record, part);
      if (id === undefined || seen[part].has(id)) continue;
      seen[part].add(id);
      const key = lookupKey(record.topic, part, id);
      if (failures.get(key)?.errorCode === SCHEMA_NOT_FOUND) continue;
      try {
        await (await typedSchemas()).prepareFor(record[part] as Uint8Array, originOf(record, part));
        if (failures.delete(key)) schemaRecoveries.value += 1;
      } catch (error) {
        failures.set(key, error as Error);
        // The registry's error codes begin with the HTTP status, and a 4xx error would only be repeated.
        if (!String(failures.get(key)?.errorCode).startsWith('4')) schemas().undecoded = record;
      }
    }
  }
}

/** Counts the schemas that loaded after a failure. Records that were read before then must be read again. */
export const schemaRecoveries = signal(0);

/** Repeats a failed schema lookup until the registry is available again. */
export const schemaRetries = new Feed(async () => {
  const own = schemas();
  const { undecoded } = own;
  own.undecoded = undefined;
  if (undecoded) await loadSchemas([undecoded]);
}, 2_000);

/**
 * Decodes a record's key or value with its schema. If that is not possible, the format is detected from the
 * bytes, and `problem` explains the failure if the data should have had a schema.
 */
export function decodePart(record: RecordBytes, part: Part, as: Format = 'auto'): Decoded {
  const bytes = record[part];
  const result = as === 'auto' && bytes !== null ? bySchema(record, part, bytes) : undefined;
  if (typeof result === 'object') return result;
  return result === undefined ? decode(bytes, as) : { ...decode(bytes, as), problem: result };
}

/**
 * Decodes a key or value with its schema. Returns an error message if that fails, or undefined if no schema
 * is expected.
 */
function bySchema(record: RecordBytes, part: Part, bytes: Uint8Array): Decoded | string | undefined {
  const { topic } = record;
  const id = schemaIdOf(record, part);
  if (id === undefined) {
    if (!hasSubject(topic, part)) return undefined;
    return `The ${part} has no schema id, although the subject ${subjectOf(topic, part)} exists.`;
  }
  const { typed, failures } = schemas();
  const failure = failures.get(lookupKey(topic, part, id));
  if (failure?.errorCode === SCHEMA_NOT_FOUND)
    return hasSubject(topic, part) || typeof id === 'string'
      ? `The registry has no schema ${id}.`
      : undefined;
  if (failure || !typed) return `Schema ${id} could not be loaded: ${failure?.message}`;
  try {
    return ofSchema(typed.decode(bytes, originOf(record, part)));
  } catch (error) {
    return `The ${part} does not match schema ${id}: ${(error as Error).message}`;
  }
}
