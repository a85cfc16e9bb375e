/** Chooses between a node that is fastest at its daily work, and one that takes over thousands of partitions soonest. */

import type { MetadataImage } from '../metadata/image.ts';
import type { Inlining } from '../platform/process/v8-flags.ts';
import type { MetadataStore } from '../server/metadata-store.ts';

/** A fail-over of fewer partitions is short either way. */
const MANY_PARTITIONS = 1000;

/** A node starts `sparingly`. Calls `set` whenever the size of its cluster asks for the other way. */
export function followInlining(
  store: Pick<MetadataStore, 'image' | 'subscribe'>,
  set: (how: Inlining) => void,
): void {
  let chosen: Inlining = 'sparingly';
  const choose = (image: MetadataImage): void => {
    const wanted = inliningFor(image);
    if (wanted !== chosen) set(wanted);
    chosen = wanted;
  };
  choose(store.image);
  store.subscribe((before, after) => {
    if (before.topics !== after.topics) choose(after);
  });
}

function inliningFor({ topics }: MetadataImage): Inlining {
  let partitions = 0;
  for (const topic of topics.values()) {
    partitions += topic.partitions.length;
    if (partitions >= MANY_PARTITIONS) return 'sparingly';
  }
  // A node that knows of no partition may be about to read of thousands.
  return partitions > 0 ? 'fully' : 'sparingly';
}
