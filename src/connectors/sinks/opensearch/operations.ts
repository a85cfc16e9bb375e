/** Converts a record to an operation of a bulk request. */

import { ValueError } from '../../../values/errors.ts';
import type { RejectedRecord, SinkPartition, SinkRecord } from '../store.ts';
import type { DocumentSettings, Documents } from './documents.ts';

export interface Target {
  /** The index name, which may contain the placeholders `{topic}`, `{date}`, `{month}` and `{year}`. */
  readonly index: string;
  readonly mode: DocumentSettings['mode'];
  readonly documents: Documents;
}

export interface Operation {
  readonly record: SinkRecord;
  readonly index: string;
  readonly id: string;
  /** The action line and, except for a delete, the document line. Each ends with a line feed. */
  readonly lines: string;
}

const PLACEHOLDERS = ['topic', 'date', 'month', 'year'];
export const INDEX_NAME = new RegExp(`^([^{}]|\\{(${PLACEHOLDERS.join('|')})\\})+$`);
export const HAS_TIME = /\{(date|month|year)\}/;
/**
 * The largest record timestamp that can be formatted as a date. After the year 9999, `toISOString` uses a
 * different format.
 */
const LAST_MS = Date.UTC(9999, 11, 31);
/**
 * New records of a restored topic reuse the offsets of lost ones, so their versions start above all earlier versions,
 * at a multiple of the restore's time. The result fits OpenSearch's 63 bits until the year 2248.
 */
const VERSIONS_PER_MS = 2n ** 20n;

/**
 * Converts a record to a bulk operation, or rejects it. Returns undefined for a tombstone outside upsert
 * mode. Call `Documents.prepare` first.
 */
export function operationOf(
  record: SinkRecord,
  { topicId, restoredMs = 0 }: Pick<SinkPartition, 'topicId' | 'restoredMs'>,
  { index: template, mode, documents }: Target,
): Operation | RejectedRecord | undefined {
  const { topic, partition, offset, timestamp, source } = record;
  const time = Math.abs(timestamp) <= LAST_MS ? new Date(timestamp).toISOString() : '';
  if (!time && (mode === 'stream' || HAS_TIME.test(template)))
    return { source, reason: `its timestamp is beyond the year 9999: ${timestamp}` };
  const index = indexOf(template, topic, time);
  try {
    const document = documents.sourceOf(record, mode === 'stream' ? time : undefined);
    if (mode !== 'upsert') {
      if (document === undefined) return undefined;
      // The document id uses the topic id rather than its name, because a recreated topic reuses the same
      // name and offsets.
      const id = `${topicId}-${partition}-${offset}`;
      return {
        record,
        index,
        id,
        lines: `${JSON.stringify({ create: { _index: index, _id: id } })}\n${document}\n`,
      };
    }
    const id = documents.idOf(record);
    // With the offset as the external version, an older record cannot overwrite a newer one.
    const version = restoredMs === 0 ? offset : BigInt(restoredMs) * VERSIONS_PER_MS + BigInt(offset);
    const action = `{"_index":${JSON.stringify(index)},"_id":${JSON.stringify(id)},"version":${version},"version_type":"external"}`;
    const lines = document === undefined ? `{"delete":${action}}\n` : `{"index":${action}}\n${document}\n`;
    return { record, index, id, lines };
  } catch (error) {
    if (!(error instanceof ValueError)) throw error;
    return { source, reason: error.message };
  }
}

export function indexOf(template: string, topic: string, time: string): string {
  const date = time.slice(0, 10).replaceAll('-', '.');
  const parts: Readonly<Record<string, string>> = {
    topic,
    date,
    month: date.slice(0, 7),
    year: date.slice(0, 4),
  };
  // Index names must be lower case, unlike topic names.
  return template.replace(/\{(\w+)\}/g, (_, part: string) => parts[part] ?? '').toLowerCase();
}
