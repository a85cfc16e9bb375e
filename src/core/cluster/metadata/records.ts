/**
 * Metadata records describe all changes to the cluster's replicated state. A Raft entry carries a list of
 * records that are applied atomically. The record types are declared in `sections/`.
 */

import { int16, int32, struct } from '../../protocol/schema.ts';
import type { RecordIn } from './section.ts';
import type { SectionRecord } from './sections/index.ts';

/** Declares the header record that starts every metadata snapshot. Applying the header changes no metadata. */
export const HEADER = {
  SnapshotHeader: { id: 15, fields: struct({ version: int16(), recordCount: int32() }) },
};

/** A record in the metadata log or in a snapshot. Its `type` property determines its other fields. */
export type MetadataRecord = SectionRecord | RecordIn<typeof HEADER>;
export type RecordOf<K extends MetadataRecord['type']> = Extract<MetadataRecord, { type: K }>;

/** Returns the feature level that these records set, if any. */
export function featureLevelIn(records: readonly MetadataRecord[]): number | undefined {
  return records.find((record) => record.type === 'CatalogueLevel')?.level;
}
