/** The record with which a request claims an idempotency key. */

import type { MetadataImage } from '../core/cluster/metadata/image.ts';
import { readUtf8 } from '../core/protocol/bytes/utf8.ts';
import { continuedEnd } from '../core/protocol/recovery/lineage.ts';
import type { Batch, Layout } from './batches.ts';
import { HttpError } from './errors.ts';
import type { Appended } from './leaders.ts';

const OWNER_LENGTH = 10;

export interface Claim {
  readonly id: string;
  readonly fingerprint: string;
  readonly layout: Layout;
  readonly expiresAtMs: number;
  /** The result of each batch, once all are written. */
  readonly appended?: readonly Appended[];
}

/** An id begins with a hash of its principal. */
export const ownerOf = (id: string): string => id.slice(0, OWNER_LENGTH);

/** Returns undefined for any other value. */
export function parseClaim(value: Uint8Array | null | undefined): Claim | undefined {
  try {
    const claim = JSON.parse(readUtf8(value ?? new Uint8Array(0)));
    return typeof claim.id === 'string' && typeof claim.expiresAtMs === 'number' ? claim : undefined;
  } catch {
    return undefined;
  }
}

/**
 * Carries a claim over to the restored or promoted topics of `own`. Returns the results of the batches that these
 * topics have, and the layout with which the producer of `own` writes the others.
 *
 * @throws HttpError if a topic does not continue that of the claim, or if it is unknown what was written
 */
export function carryOver(
  image: MetadataImage,
  { layout, appended }: Claim,
  own: Layout,
  batches: readonly Batch[][],
): { readonly kept: readonly (Appended | undefined)[]; readonly layout: Layout } {
  const gone = (reason: string) => new HttpError(410, 'UNKNOWN_TOPIC_ID', reason);
  const endOf = new Map<string, (partition: number) => number | undefined>();
  const topics = layout.topics.map((topic) => {
    const { id = '', partitionCount = 0 } = own.topics.find(({ name }) => name === topic.name) ?? {};
    const { origins = [] } = image.topicOrigins.get(id) ?? {};
    const end = (partition: number) =>
      id === topic.id ? Number.POSITIVE_INFINITY : continuedEnd(origins, topic.id, partition);
    if (end(0) === undefined || partitionCount < topic.partitionCount)
      throw gone('the topic was recreated after this Idempotency-Key was used; use a new key');
    endOf.set(topic.id, end);
    return { ...topic, id };
  });
  // A copy of a batch has no producer id, so a leader could not recognize its repetition.
  if (!appended)
    throw gone(
      'a restore or a promotion interrupted the request with this Idempotency-Key; check whether the topic has its records, and use a new key',
    );
  const kept = batches.flat().map(({ topicId, partition }, index) => {
    const result = appended[index];
    return result && result.baseOffset < (endOf.get(topicId)?.(partition) ?? 0) ? result : undefined;
  });
  return {
    kept,
    layout: { ...layout, producerId: own.producerId, producerEpoch: own.producerEpoch, topics },
  };
}
