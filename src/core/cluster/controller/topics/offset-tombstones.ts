/** Expires the tombstones of `__consumer_offsets`, because the erasure deadline applies to the names in them. */

import type { MetadataImage } from '../../metadata/image.ts';
import { Draft } from '../draft.ts';

/** Starts the next period if it is due. A tombstone lasts for one to two periods, whichever node is the controller. */
export function expireOffsetTombstones(image: MetadataImage, wallMs: number, retentionMsMax: number): Draft {
  const draft = new Draft(image);
  const period = image.offsetTombstonePeriod;
  // A start far in the future is from a wrong clock, and must not postpone the erasure.
  const isDue = !period || Math.abs(wallMs - period.startedAtMs) >= retentionMsMax / 2;
  if (isDue)
    draft.push({
      type: 'OffsetTombstonePeriod',
      startedAtMs: Math.floor(wallMs),
      logEndOffsets: [...image.offsetsLogEnds],
    });
  return draft;
}
