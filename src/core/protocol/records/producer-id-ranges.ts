/**
 * The ranges of producer ids. All ids are safe JavaScript integers.
 *
 * | from | ids |
 * | --- | --- |
 * | 0 | From the cluster's counter: transactional producers, clusters without authentication, earlier releases. |
 * | 2^48 to 2^49 | Mirrored transactions. The counter follows the clock, which passed this range in 1987. |
 * | `OWNED_IDS_START` | Issued to one principal (`security/producer-ids.ts`). |
 * | `END_USER_IDS_START` | Never issued. Nodes store the batches of key-scoped writers under these ids. |
 */

import type { Random } from '../../platform/ports.ts';

/** The counter follows the clock up to 2^52, and needs room beyond that. */
export const OWNED_IDS_START = 2 ** 52 + 2 ** 50;
export const END_USER_IDS_START = 2 ** 53 - 2 ** 50;
const IDS_PER_GROUP = 2 ** 40;
const GROUPS = 2 ** 10;

/** Returns an id in the range of end users. Two bytes select its group, and five its place in that group. */
export function endUserProducerId(group: Uint8Array, member: Uint8Array): number {
  const numberOf = (bytes: Uint8Array) => bytes.reduce((sum, byte) => sum * 256 + byte, 0);
  return (
    END_USER_IDS_START +
    (numberOf(group.subarray(0, 2)) % GROUPS) * IDS_PER_GROUP +
    numberOf(member.subarray(0, 5))
  );
}

/** All stored ids of one principal are in one group, by which a leader limits its producer states. */
export const endUserGroupOf = (producerId: number): number =>
  Math.floor((producerId - END_USER_IDS_START) / IDS_PER_GROUP);

/** Returns an id with which a node writes on behalf of key-scoped writers. */
export const randomEndUserProducerId = (random: Random): number =>
  endUserProducerId(random.bytes(2), random.bytes(5));

const MIRRORED_IDS = 2 ** 48;

/** Returns the id under which another cluster's producer is stored. A mirror of a mirror keeps the id. */
export const mirroredProducerId = (producerId: number): number => MIRRORED_IDS + (producerId % MIRRORED_IDS);

export const isMirroredProducerId = (producerId: number): boolean =>
  producerId >= MIRRORED_IDS && producerId < 2 * MIRRORED_IDS;
