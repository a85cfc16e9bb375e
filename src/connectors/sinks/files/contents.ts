/**
 * The object metadata of a sink file: its consumer group, topic and end offset. After a crash or rebalance,
 * the sink reads this metadata to find the offset at which to resume.
 */

import { NEXT_FILE_PREFIX } from '../../../core/client/sink-commits.ts';
import { SinkError } from '../errors.ts';
import type { SinkPartition } from '../store.ts';
import type { Directory } from './format.ts';
import type { Metadata } from './write-once-store.ts';

export interface Contents {
  readonly group: string;
  readonly topicId: string;
  /** The offset after the last record in the file. */
  readonly next: number;
}

export const metadataOf = (
  { group, topicId, next }: Contents,
  valueTypes: Directory['valueTypes'],
): Metadata => ({
  // Percent-encode the group name, because S3 metadata must be ASCII.
  'odradek-group': encodeURIComponent(group),
  'odradek-topic-id': topicId,
  'odradek-next-offset': String(next),
  'odradek-value-types': valueTypes,
});

/**
 * Returns true if a file was written with `valueTypes: logical`. Files from earlier releases lack this
 * metadata key, and count as `valueTypes: legacy`.
 */
export const hasLogicalTypes = (metadata: Metadata): boolean => metadata['odradek-value-types'] === 'logical';

/**
 * Reads the consumer group, topic id and end offset from a file's object metadata.
 * @throws SinkError `STORE_REFUSES` if the file was not written by a sink of this consumer group
 */
export function contentsOf(name: string, metadata: Metadata, group: string): Contents {
  const [owner = '', topicId = '', next = ''] = ['group', 'topic-id', 'next-offset'].map(
    (key) => metadata[`odradek-${key}`],
  );
  if (owner === encodeURIComponent(group) && next !== '') return { group, topicId, next: Number(next) };
  const whose = owner === '' ? 'another program' : `the group ${decodeURIComponent(owner)}`;
  throw new SinkError(
    'STORE_REFUSES',
    `${name} already exists and was written by ${whose}: set a different folder for each group`,
  );
}

/**
 * Returns the offset metadata that names the next file. It is committed before the upload, so that a new
 * partition owner can check for the file.
 */
export const announcementOf = (name: string): string => NEXT_FILE_PREFIX + name;

export const announcedIn = ({ metadata }: SinkPartition): string | undefined =>
  metadata?.startsWith(NEXT_FILE_PREFIX) ? metadata.slice(NEXT_FILE_PREFIX.length) : undefined;
