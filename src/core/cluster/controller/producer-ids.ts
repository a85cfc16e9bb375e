/** Allocates blocks of producer ids to brokers. No id is allocated twice. */

import { KafkaError } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import {
  type AllocateProducerIdsRequest,
  type AllocateProducerIdsResponse,
  ID_POOL,
} from '../../protocol/messages/allocate-producer-ids.ts';
import type { MetadataImage } from '../metadata/image.ts';
import { nextProducerIdAt } from '../metadata/sections/producer-ids.ts';
import { brokerOfEpoch } from './brokers/brokers.ts';
import { type Decision, Draft } from './draft.ts';
import type { Entropy } from './topics/topics.ts';

export function allocateProducerIds(
  image: MetadataImage,
  { brokerId, brokerEpoch, pool = ID_POOL.beforeOwnership }: AllocateProducerIdsRequest,
  producerIdLen: number,
  wallMs: number,
): Decision<AllocateProducerIdsResponse> {
  brokerOfEpoch(image, brokerId, brokerEpoch);
  const ownership = image.producerIdOwnership;
  // Such a broker would give its clients new ids without an owner, which every leader rejects.
  if ((ownership === null) !== (pool === ID_POOL.beforeOwnership))
    throw new KafkaError('STALE_BROKER_EPOCH', "the broker's metadata is outdated");
  const draft = new Draft(image);
  let producerIdStart: number;
  if (ownership === null || pool === ID_POOL.unowned) {
    producerIdStart = nextProducerIdAt(image, wallMs);
    draft.push({ type: 'ProducerIds', nextProducerId: producerIdStart + producerIdLen });
  } else {
    const counter = pool === ID_POOL.services ? 'nextServiceSerial' : 'nextEndUserSerial';
    producerIdStart = ownership[counter];
    draft.push({ type: 'ProducerIdOwnership', ...ownership, [counter]: producerIdStart + producerIdLen });
  }
  return { draft, reply: () => ({ throttleTimeMs: 0, errorCode: 0, producerIdStart, producerIdLen }) };
}

/** Adds to a decision that producer ids have owners from now on, if it is the first at the required feature level. */
export function withOwnership<Response>(
  decision: Decision<Response>,
  { secret, start, wallMs }: Entropy,
): Decision<Response> {
  const { draft } = decision;
  const { featureLevel, producerIdOwnership } = draft.image;
  if (secret === undefined || producerIdOwnership || featureLevel < FEATURE_LEVEL.producerIdOwners)
    return decision;
  // A random start avoids the ids that running producers have from a cluster that this one replaces.
  const serial = Math.floor(start * 2 ** 32);
  draft.push({
    type: 'ProducerIdOwnership',
    secret,
    unownedBelow: nextProducerIdAt(draft.image, wallMs),
    nextServiceSerial: serial,
    nextEndUserSerial: serial + 2 ** 31,
  });
  return { ...decision, immediate: false };
}
