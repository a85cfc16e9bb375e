/**
 * Metadata records describe all changes to the cluster's replicated state. A Raft entry carries a list of
 * records that are applied atomically. The record types are declared in `sections/`.
 */

import { int16, int32, struct } from '../../protocol/schema.ts';
import { RecordCodec } from './record-codec.ts';
import type { RecordDeclarations, RecordIn } from './section.ts';
import { SECTIONS, type SectionRecord } from './sections/index.ts';

/** Declares the header record that starts every metadata snapshot. Applying the header changes no metadata. */
const HEADER = {
  SnapshotHeader: { id: 15, fields: struct({ version: int16(), recordCount: int32() }) },
};

/** A record in the metadata log or in a snapshot. Its `type` property determines its other fields. */
export type MetadataRecord = SectionRecord | RecordIn<typeof HEADER>;
export type RecordOf<K extends MetadataRecord['type']> = Extract<MetadataRecord, { type: K }>;

/** The declarations of all metadata record types, keyed by type name. */
export const RECORDS: RecordDeclarations = Object.assign(
  {},
  HEADER,
  ...SECTIONS.map(({ records }) => records),
);
const codec = new RecordCodec<MetadataRecord>(RECORDS);

/**
 * Encodes the payload of one Raft entry, readable at feature level `level`.
 * @throws KafkaError UNSUPPORTED_VERSION if a record or field requires a higher level
 */
export function encodeRecords(records: readonly MetadataRecord[], level: number): Uint8Array {
  return codec.encode(records, level);
}

/** Decodes the records of one Raft entry. Throws `ProtocolError`. */
export function decodeRecords(payload: Uint8Array): MetadataRecord[] {
  return codec.decode(payload);
}

/** Returns the feature level that these records set, if any. */
export function featureLevelIn(records: readonly MetadataRecord[]): number | undefined {
  return records.find((record) => record.type === 'CatalogueLevel')?.level;
}
