/** The metadata of a file: it tells every process what is in it. */

import { SinkError } from '../errors.ts';
import type { SinkPartition } from '../store.ts';
import type { Directory } from './format.ts';
import type { Metadata } from './place.ts';

export interface Contents {
  readonly group: string;
  readonly topicId: string;
  /** The offset behind the last record. */
  readonly next: number;
}

export const metadataOf = (
  { group, topicId, next }: Contents,
  valueTypes: Directory['valueTypes'],
): Metadata => ({
  // S3 takes nothing but ASCII.
  'odradek-group': encodeURIComponent(group),
  'odradek-topic-id': topicId,
  'odradek-next-offset': String(next),
  'odradek-value-types': valueTypes,
});

/** Files of releases without the value types are legacy. */
export const hasLogicalTypes = (metadata: Metadata): boolean => metadata['odradek-value-types'] === 'logical';

/** @throws SinkError `STORE_REFUSES` for a file that no sink of this group has written */
export function contentsOf(name: string, metadata: Metadata, group: string): Contents {
  const [owner = '', topicId = '', next = ''] = ['group', 'topic-id', 'next-offset'].map(
    (key) => metadata[`odradek-${key}`],
  );
  if (owner === encodeURIComponent(group) && next !== '') return { group, topicId, next: Number(next) };
  const whose = owner === '' ? 'no sink' : `the group ${decodeURIComponent(owner)}`;
  throw new SinkError(
    'STORE_REFUSES',
    `${name} is there already, of ${whose}: each group needs a folder of its own`,
  );
}

const ANNOUNCEMENT = 'next file: ';

/** Goes with the committed offset from before a file is created until the records in it are committed. */
export const announcementOf = (name: string): string => ANNOUNCEMENT + name;

export const announcedIn = ({ metadata }: SinkPartition): string | undefined =>
  metadata?.startsWith(ANNOUNCEMENT) ? metadata.slice(ANNOUNCEMENT.length) : undefined;
