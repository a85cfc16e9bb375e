/** Compares the schema ids of two registries. A record has only the id, so another schema under it decodes wrongly. */

import { parseExact } from '../../core/client/exact-json.ts';
import { ATTRIBUTE } from '../../core/protocol/records/record-batch.ts';
import { readRecord, registeredSchema } from '../../schemas/registry/records.ts';
import { contextOf, unqualified } from '../../schemas/registry/schema.ts';
import type { SchemaVersion } from '../../schemas/serdes/registry-client.ts';
import { batchesIn, cursorOf } from './copied-range.ts';
import type { RemoteCluster } from './remote-cluster.ts';
import { SCHEMAS_TOPIC } from './topics.ts';

export interface SchemaDifferences {
  /** The source's versions whose id the target lacks. */
  readonly missing: SchemaVersion[];
  /** The source's versions whose id names another schema in the target. */
  readonly conflicting: SchemaVersion[];
}

const LISTED_MAX = 10;

/** Returns the versions in a cluster's `_schemas`, including the soft-deleted ones, whose ids records still have. */
export async function readSchemas(cluster: RemoteCluster): Promise<SchemaVersion[]> {
  const { topicId } = cluster.topics.get(SCHEMAS_TOPIC) ?? {};
  if (topicId === undefined) return [];
  const at = { topic: SCHEMAS_TOPIC, topicId, partition: 0 };
  const versions = new Map<string, SchemaVersion>();
  const decoder = new TextDecoder();
  for await (const batch of batchesIn({ cluster, at }, 0, await cluster.offsetOf(at, 'end'))) {
    if (batch.header.attributes & ATTRIBUTE.control) continue;
    for (const cursor = await cursorOf(batch); cursor.next();) {
      const text = (start: number, end: number) => decoder.decode(cursor.bytes.subarray(start, end));
      const record = readRecord(
        cursor.hasKey ? text(cursor.keyStart, cursor.keyEnd) : null,
        cursor.hasValue ? text(cursor.valueStart, cursor.valueEnd) : null,
      );
      if (record?.key.keytype !== 'SCHEMA') continue;
      const { subject, version } = record.key;
      const value = record.value as Omit<SchemaVersion, 'subject' | 'version'> | null;
      if (value) {
        const { guid } = registeredSchema(record.key, value as Parameters<typeof registeredSchema>[1]);
        versions.set(`${version} ${subject}`, { ...value, subject, version, guid });
      } else versions.delete(`${version} ${subject}`);
    }
  }
  return [...versions.values()];
}

export function compareSchemas(
  source: readonly SchemaVersion[],
  target: readonly SchemaVersion[],
): SchemaDifferences {
  const idOf = ({ subject, id }: SchemaVersion) => `${id} ${contextOf(subject)}`;
  const contents = new Map(target.map((each) => [idOf(each), contentOf(each)]));
  return {
    missing: source.filter((each) => !contents.has(idOf(each))),
    conflicting: source.filter(
      (each) => contents.has(idOf(each)) && contents.get(idOf(each)) !== contentOf(each),
    ),
  };
}

/** Registries differ in their white space, and in the order of JSON attributes. */
function contentOf({ schema, schemaType, references }: SchemaVersion): string {
  const sorted = (_: string, value: unknown) => {
    if (typeof value === 'bigint') return { bigint: `${value}` };
    return value !== null && typeof value === 'object' && !Array.isArray(value)
      ? Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)))
      : value;
  };
  const referenced = (references ?? []).map(({ name, subject, version }) => [name, subject, version]);
  const textOf = (body: unknown) => JSON.stringify([schemaType ?? 'AVRO', body, referenced], sorted);
  try {
    return textOf(parseExact(schema));
  } catch {
    return textOf(schema.replace(/\s+/g, ''));
  }
}

/** Returns the topic after which a subject is named. */
export const topicOf = ({ subject }: SchemaVersion): string | undefined =>
  /^(.+)-(?:key|value)$/.exec(unqualified(subject))?.[1];

/** Leaves out the versions whose subject is named after another topic. Other subjects can serve any topic. */
export const usableBy = (versions: readonly SchemaVersion[], topics: ReadonlySet<string>): SchemaVersion[] =>
  versions.filter((version) => {
    const topic = topicOf(version);
    return topic === undefined ? topics.size > 0 : topics.has(topic);
  });

/** Joins the first few names, and counts the others. */
export const listOf = (names: readonly string[]): string =>
  names.slice(0, LISTED_MAX).join(', ') +
  (names.length > LISTED_MAX ? ` and ${names.length - LISTED_MAX} more` : '');

export const idsOf = (versions: readonly SchemaVersion[]): string =>
  listOf(versions.map(({ id, subject }) => `${id} (${subject})`));

export const conflictText = (conflicting: readonly SchemaVersion[]): string =>
  `the target has other schemas than the source under the ids ${idsOf(conflicting)}, so records with these ids would decode wrongly`;
