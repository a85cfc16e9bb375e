/** Records of the topic `_schemas`, in the form that Confluent's registry reads and writes. */

import * as z from 'zod';
import { fromBase64 } from '../../core/protocol/access/scram.ts';
import { guidFromBytes } from '../../core/protocol/bytes/uuid.ts';
import { guidOf } from './guid.ts';
import type { RegisteredSchema } from './schema.ts';

const reference = z.object({ name: z.string(), subject: z.string(), version: z.int() });
const schemaValue = z.object({
  id: z.int().min(0),
  /** The schema's GUID in base64. It is present only in records written by Confluent's registry. */
  md5: z.base64().length(24).nullish().catch(null),
  schema: z.string(),
  schemaType: z.enum(['AVRO', 'JSON', 'PROTOBUF']).nullish(),
  references: z.array(reference).nullish(),
  metadata: z.unknown().optional(),
  ruleSet: z.unknown().optional(),
  deleted: z.boolean().nullish(),
});
const settings = z.looseObject({});

/**
 * The key of a config or mode record. `subject` is a subject, a context (`:.name:`), or null for the whole
 * registry.
 */
const settingsKey = <T extends string>(keytype: T) =>
  z.object({ keytype: z.literal(keytype), subject: z.string().nullish() });

const record = z.union([
  z.object({
    key: z.object({ keytype: z.literal('SCHEMA'), subject: z.string(), version: z.int() }),
    value: schemaValue.nullable(),
  }),
  z.object({ key: settingsKey('CONFIG'), value: settings.nullable() }),
  z.object({ key: settingsKey('MODE'), value: z.object({ mode: z.string() }).nullable() }),
  z.object({
    key: z.object({ keytype: z.literal('DELETE_SUBJECT'), subject: z.string() }),
    value: z.object({ version: z.int() }).nullable(),
  }),
  z.object({
    key: z.object({ keytype: z.literal('CLEAR_SUBJECT'), subject: z.string() }),
    value: z.unknown().optional(),
  }),
  z.object({ key: z.object({ keytype: z.literal('NOOP') }), value: z.unknown().optional() }),
]);

export type RegistryRecord = z.output<typeof record>;

/** A record to append to `_schemas`. A null value is a tombstone. */
export interface Change {
  readonly key: string;
  readonly value: string | null;
}

/** Parses a record of `_schemas`. Returns undefined if it is not a valid registry record. */
export function readRecord(key: string | null, value: string | null): RegistryRecord | undefined {
  try {
    const read = { key: JSON.parse(key ?? 'null'), value: value === null ? null : JSON.parse(value) };
    return record.safeParse(read).data;
  } catch {
    return undefined;
  }
}

/**
 * Serializes the key of a `_schemas` record. The field order is the same as Confluent's: compaction compares
 * keys byte by byte, so another order would not replace the records that Confluent's registry wrote.
 */
const keyOf = (keytype: string, subject: string | null, magic: number, version?: number): string =>
  JSON.stringify({ keytype, subject, ...(version === undefined ? {} : { version }), magic });

/**
 * Tracks `_schemas` keys that other registries, including early Confluent releases, serialized differently
 * from this one. Compaction removes a record only if the tombstone's key has the same bytes. A delete must
 * therefore write a tombstone for each variant, or the schema or config would reappear once the tombstone
 * expired.
 */
export class KeySpellings {
  /**
   * Maps a record key, as this registry serializes it, to the other serializations of that key that still
   * have a value in the topic, oldest first.
   */
  readonly #others = new Map<string, readonly string[]>();

  note(written: string, { key, value }: RegistryRecord): void {
    if (key.keytype !== 'SCHEMA' && key.keytype !== 'CONFIG' && key.keytype !== 'MODE') return;
    const ours =
      key.keytype === 'SCHEMA'
        ? schemaTombstone(key.subject, key.version).key
        : keyOf(key.keytype, key.subject ?? null, 0);
    if (written === ours) return;
    const others = (this.#others.get(ours) ?? []).filter((each) => each !== written);
    if (value !== null) others.push(written);
    if (others.length > 0) this.#others.set(ours, others.slice(-SPELLINGS_MAX));
    else this.#others.delete(ours);
  }

  /**
   * Returns the records to write for a change. A tombstone is repeated for every known serialization of its
   * key.
   */
  expand(change: Change): Change[] {
    const others = change.value === null ? (this.#others.get(change.key) ?? []) : [];
    return [...others.map((key) => ({ key, value: null })), change];
  }
}

/**
 * The maximum number of alternative serializations tracked per record key. It exceeds the number that known
 * registries have used.
 */
const SPELLINGS_MAX = 8;

export function schemaRecord(registered: RegisteredSchema): Change {
  const { subject, version, id, type, text, references, metadata, ruleSet, isDeleted } = registered;
  const value = {
    subject,
    version,
    id,
    ...(type === 'AVRO' ? {} : { schemaType: type }),
    ...(references.length === 0 ? {} : { references }),
    ...(metadata === undefined ? {} : { metadata }),
    ...(ruleSet === undefined ? {} : { ruleSet }),
    schema: text,
    deleted: isDeleted,
  };
  return { key: keyOf('SCHEMA', subject, 1, version), value: JSON.stringify(value) };
}

/** Returns the tombstone that deletes a version permanently. */
export const schemaTombstone = (subject: string, version: number): Change => ({
  key: keyOf('SCHEMA', subject, 1, version),
  value: null,
});

/** Returns the record that soft-deletes all versions of a subject up to and including `version`. */
export const subjectDeletion = (subject: string, version: number): Change => ({
  key: keyOf('DELETE_SUBJECT', subject, 0),
  value: JSON.stringify({ subject, version }),
});

/**
 * Returns the record that sets the config or mode of a subject, or of the registry if `subject` is null. A
 * null value deletes the setting.
 */
export const settingsRecord = (
  keytype: 'CONFIG' | 'MODE',
  subject: string | null,
  value: object | null,
): Change => ({ key: keyOf(keytype, subject, 0), value: value && JSON.stringify(value) });

/**
 * Returns a record that saves the highest schema id of each context. It is written before a permanent delete,
 * so that an id is not reused after compaction has removed its schema. Its key type is NOOP, so that
 * Confluent's registry ignores it.
 */
export const lastIdRecord = (lastIds: Readonly<Record<string, number>>): Change => ({
  key: JSON.stringify({ keytype: 'NOOP', magic: 0 }),
  value: JSON.stringify({ lastIds }),
});

export function registeredSchema(
  { subject, version }: { readonly subject: string; readonly version: number },
  value: z.output<typeof schemaValue>,
): RegisteredSchema {
  const schema = {
    type: value.schemaType ?? ('AVRO' as const),
    text: value.schema,
    references: value.references ?? [],
    ...(value.metadata == null ? {} : { metadata: value.metadata }),
    ...(value.ruleSet == null ? {} : { ruleSet: value.ruleSet }),
  };
  return {
    subject,
    version,
    id: value.id,
    ...schema,
    guid: value.md5 ? guidFromBytes(fromBase64(value.md5)) : guidOf(schema),
    isDeleted: value.deleted ?? false,
  };
}
