import { DeliveryError } from '../../../core/client/errors.ts';
import type { RecordMetadata } from '../../../core/client/producer/record.ts';

/**
 * Returns whether a delay topic has ignored a record, as a duplicate or because it had nothing to cancel.
 *
 * A producer infers from the acknowledgement of a later batch that a batch is written, and then has no offset for it.
 * Only the lost response said which of its records were ignored or rejected.
 * @throws DeliveryError if that is unknown
 */
export function wasIgnored({ topic, partition, offset, ignored }: RecordMetadata): boolean {
  if (offset >= 0) return ignored === true;
  throw new DeliveryError(
    'DELIVERY_FAILED',
    `${topic}-${partition}: the response was lost, so it is unknown whether the call took effect; repeat it with the same job id`,
    { topic, partition, maybeWritten: true, retriable: true },
  );
}
