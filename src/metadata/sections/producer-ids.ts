import { int64, struct } from '../../protocol/schema.ts';
import { section } from '../section.ts';

/** The ids of producers, which are handed out in ascending order. */
export const producerIds = section({
  empty: { nextProducerId: 0 },
  records: { ProducerIds: { id: 7, fields: struct({ nextProducerId: int64() }) } },
  apply: { ProducerIds: (_, { nextProducerId }) => ({ nextProducerId }) },
  recordsOf: ({ nextProducerId }) => [{ type: 'ProducerIds', nextProducerId }],
});

const IDS_PER_MS = 1024;
/** The year 2109. A later time would leave too few of the integers that JavaScript represents exactly. */
const WALL_MS_MAX = 2 ** 42;

/**
 * Returns the next producer id, which grows with the time as well as with the counter. A cluster that is restored
 * from a copy, or set up again, has an older counter, while producers still use ids that were given out since. Two
 * producers with one id would have their records dropped as duplicates of each other's.
 */
export function nextProducerIdAt(
  { nextProducerId }: { readonly nextProducerId: number },
  wallMs: number,
): number {
  return Math.max(nextProducerId, Math.floor(Math.min(wallMs, WALL_MS_MAX)) * IDS_PER_MS);
}
