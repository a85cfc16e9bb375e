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
/** Caps the clock at the year 2109, so that producer ids stay within JavaScript's safe integer range. */
const WALL_MS_MAX = 2 ** 42;

/**
 * Returns the next producer id, which has a lower bound derived from the clock. A restored or recreated
 * cluster has an outdated counter, while running producers still use later ids. If two producers shared an
 * id, their records would be dropped as duplicates.
 */
export function nextProducerIdAt(
  { nextProducerId }: { readonly nextProducerId: number },
  wallMs: number,
): number {
  return Math.max(nextProducerId, Math.floor(Math.min(wallMs, WALL_MS_MAX)) * IDS_PER_MS);
}
