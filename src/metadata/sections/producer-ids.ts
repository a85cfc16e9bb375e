import { int64, struct } from '../../protocol/schema.ts';
import { section } from '../section.ts';

/** The counter from which producer ids are allocated. */
export const producerIds = section({
  empty: { nextProducerId: 0 },
  records: { ProducerIds: { id: 7, fields: struct({ nextProducerId: int64() }) } },
  apply: { ProducerIds: (_, { nextProducerId }) => ({ nextProducerId }) },
  recordsOf: ({ nextProducerId }) => [{ type: 'ProducerIds', nextProducerId }],
});

const IDS_PER_MS = 1024;
/**
 * The latest wall-clock time (in the year 2109) from which producer ids are derived. A later clock reading is
 * capped, so that the time multiplied by `IDS_PER_MS` stays a safe JavaScript integer.
 */
const WALL_MS_MAX = 2 ** 42;

/**
 * Returns the next producer id: the stored counter, or an id derived from the current time if that is higher.
 * In a restored or recreated cluster, the counter alone could reissue ids that running producers still use.
 * Records from two producers with the same id would be dropped as duplicates.
 */
export function nextProducerIdAt(
  { nextProducerId }: { readonly nextProducerId: number },
  wallMs: number,
): number {
  return Math.max(nextProducerId, Math.floor(Math.min(wallMs, WALL_MS_MAX)) * IDS_PER_MS);
}
