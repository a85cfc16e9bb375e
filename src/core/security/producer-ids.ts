/**
 * Ties producer ids to principals, without any state per principal.
 *
 * An owned id is a serial number followed by a hash of that number and its principal. The hash is not keyed, so the
 * id stays valid in a cluster that was restored from a backup: Kafka clients never replace a rejected id.
 *
 * The hash has only 19 bits. That separates services, which are few, but some of 100,000 end users will pass
 * for any id. A key-scoped writer's batches are therefore stored under another id, a keyed hash of its principal and
 * the id that it sent. Whichever id it sends, it reaches only its own sequence numbers.
 */

import type { Digests } from '../platform/ports.ts';
import { readUint32 } from '../protocol/bytes/bytes.ts';
import { endUserProducerId, OWNED_IDS_START } from '../protocol/records/producer-id-ranges.ts';

/** Serial numbers wrap around, so they cannot be used up. */
const SERIALS = 2 ** 32;
const TAGS = 2 ** 19;

const encoder = new TextEncoder();

/** Returns the id that a principal receives for a serial number. */
export function ownedProducerId(digests: Digests, principal: string, serial: number): number {
  const wrapped = serial % SERIALS;
  const tag = readUint32(digests.hash('sha256', encoder.encode(`${wrapped} ${principal}`)), 0) % TAGS;
  return OWNED_IDS_START + wrapped * TAGS + tag;
}

export const ownsProducerId = (digests: Digests, principal: string, producerId: number): boolean =>
  producerId >= OWNED_IDS_START &&
  ownedProducerId(digests, principal, Math.floor((producerId - OWNED_IDS_START) / TAGS)) === producerId;

/** Returns the id under which the batches of a key-scoped writer are stored. */
export function storedProducerId(
  digests: Digests,
  secret: string,
  principal: string,
  producerId: number,
): number {
  const hashOf = (text: string) => digests.hmac('sha256', encoder.encode(secret), encoder.encode(text));
  return endUserProducerId(hashOf(` ${principal}`), hashOf(`${producerId} ${principal}`));
}
