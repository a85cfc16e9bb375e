/** Checks that a caller uses only the producer ids that it received. */

import { nodeDigests } from '../../../platform/crypto/digests.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { OWNED_IDS_START } from '../../../protocol/records/producer-id-ranges.ts';
import { ANONYMOUS, NODE, type Principal, principalText } from '../../../security/principal.ts';
import { ownsProducerId, storedProducerId } from '../../../security/producer-ids.ts';
import type { BrokerContext } from '../context.ts';
import { ownerOf } from '../group-clients.ts';
import { isPeer, type RequestContext } from '../request-context.ts';

const isNode = (from: RequestContext): boolean => from.caller.principal.type === NODE || isPeer(from);

/**
 * Returns the principal to which the caller's producer ids must belong. Returns null for a node, and for an
 * anonymous client of a cluster without ACLs, which may use any id.
 */
export const holderOf = (context: BrokerContext, from: RequestContext): string | null =>
  isNode(from) ? null : ownerOf(context, from);

/** The last id that passed the check on each connection, which saves a hash per batch. */
const lastOwned = new WeakMap<Principal, number>();

/**
 * Returns the id under which a batch outside a transaction is stored, or the error with which to reject it.
 * @param isScoped True if the caller may write only some keys of the topic
 */
export function admittedProducerId(
  context: BrokerContext,
  from: RequestContext,
  producerId: number,
  isScoped: boolean,
): number | KafkaError {
  const ownership = context.image().producerIdOwnership;
  const { principal, encoding } = from.caller;
  if (ownership === null || producerId < 0) return producerId;
  if (!isScoped && lastOwned.get(principal) === producerId) return producerId;
  const holder = holderOf(context, from);
  if (holder === null) return producerId;
  // An anonymous producer has an id from the counter if it started before ACLs were enabled.
  const unownedBelow = principal === ANONYMOUS && !isScoped ? OWNED_IDS_START : ownership.unownedBelow;
  if (producerId >= unownedBelow) {
    // Odradek clients request a new id after UNKNOWN_PRODUCER_ID. Kafka clients would retry with the same one.
    if (!ownsProducerId(nodeDigests, holder, producerId))
      return new KafkaError(
        encoding === 'kafka' ? 'INVALID_PRODUCER_ID_MAPPING' : 'UNKNOWN_PRODUCER_ID',
        `producer id ${producerId} was not issued to ${principalText(principal)}; create a new producer`,
      );
    lastOwned.set(principal, producerId);
  }
  return isScoped ? storedProducerId(nodeDigests, ownership.secret, holder, producerId) : producerId;
}

/**
 * Returns an error if another principal initialized the transactional id last. This is the check of a partition
 * leader, whose metadata may be older than the coordinator's.
 */
export function transactionHolderError(
  context: BrokerContext,
  from: RequestContext,
  transactionalId: string,
  producerId: number,
  producerEpoch: number,
): KafkaError | undefined {
  const known = context.image().transactions.get(transactionalId);
  // The coordinator rejects an earlier producer id, whoever sends it.
  if (!known?.holder || producerId < known.producerId) return undefined;
  const holder = holderOf(context, from);
  if (holder === null || holder === known.holder) return undefined;
  const isNewer = producerId > known.producerId || producerEpoch > known.producerEpoch;
  // The caller may just have taken the id over. Every client retries NOT_ENOUGH_REPLICAS.
  return new KafkaError(
    isNewer ? 'NOT_ENOUGH_REPLICAS' : 'INVALID_PRODUCER_EPOCH',
    'another principal has initialized the transactional id',
  );
}
