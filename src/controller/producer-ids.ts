/** Hands out blocks of producer ids. Each id is given out only once, whichever broker asks. */

import type { MetadataImage } from '../metadata/image.ts';
import type {
  AllocateProducerIdsRequest,
  AllocateProducerIdsResponse,
} from '../protocol/messages/allocate-producer-ids.ts';
import { brokerOfEpoch } from './brokers.ts';
import { type Decision, Draft } from './draft.ts';

const IDS_PER_MS = 1024;
/** The year 2109. A later time would leave too few of the integers that JavaScript represents exactly. */
const WALL_MS_MAX = 2 ** 42;

/**
 * Returns the next producer id, which grows with the time as well as with the counter. A cluster that is restored
 * from a copy, or set up again, has an older counter, while producers still use ids that were given out since. Two
 * producers with one id would have their records dropped as duplicates of each other's.
 */
export function nextProducerIdAt({ nextProducerId }: MetadataImage, wallMs: number): number {
  return Math.max(nextProducerId, Math.floor(Math.min(wallMs, WALL_MS_MAX)) * IDS_PER_MS);
}

export function allocateProducerIds(
  image: MetadataImage,
  request: AllocateProducerIdsRequest,
  producerIdLen: number,
  wallMs: number,
): Decision<AllocateProducerIdsResponse> {
  brokerOfEpoch(image, request.brokerId, request.brokerEpoch);
  const draft = new Draft(image);
  const producerIdStart = nextProducerIdAt(image, wallMs);
  draft.push({ type: 'ProducerIds', nextProducerId: producerIdStart + producerIdLen });
  return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: 0, producerIdStart, producerIdLen }) };
}
