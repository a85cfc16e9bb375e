/** The metadata format of the shipped node. Tools that read its logs, snapshots or backups use it too. */

import { BACKUP_METADATA } from '../backups/metadata/index.ts';
import type { MetadataFormat } from '../core/cluster/metadata/format.ts';
import { MetadataImage } from '../core/cluster/metadata/image.ts';
import { MIRROR_METADATA } from '../mirrors/metadata/index.ts';
import { QUEUE_METADATA } from '../queues/metadata/index.ts';

/** The metadata of an empty cluster. */
export const EMPTY_IMAGE: MetadataImage = MetadataImage.empty([
  QUEUE_METADATA,
  BACKUP_METADATA,
  MIRROR_METADATA,
]);

export const METADATA_FORMAT: MetadataFormat = EMPTY_IMAGE.format;
