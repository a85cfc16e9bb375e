/** Builds the partitions of a ShareAcknowledge request from deliveries, and finds their results in the response. */

import { addTo, topicsOf } from '../../../core/client/grouping.ts';
import { registerTwin } from '../../../core/platform/process/twin-classes.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../../core/protocol/errors/errors.ts';
import {
  ACKNOWLEDGE_TYPE,
  ACKNOWLEDGEMENT_ERROR_CHARS_MAX,
  type AcknowledgementBatch,
  type ShareAcknowledgeRequest,
  type ShareAcknowledgeResponse,
} from '../../protocol/messages/share-acknowledge.ts';
import type { Delivery, SharePartition } from './delivery.ts';

/** The deliveries for which a request failed. */
export type Failures = Map<Delivery, Error>;

/** The leader found that the member does not hold a record. */
export class NotHeldError extends KafkaError {
  /** True if the record has the outcome that the member asked for. */
  readonly isDecided: boolean;

  constructor(isDecided: boolean) {
    super('INVALID_RECORD_STATE', 'this member no longer holds its lock');
    this.isDecided = isDecided;
  }
}
registerTwin('NotHeldError', NotHeldError);

export function topicsFor(
  bySource: ReadonlyMap<SharePartition, Delivery[]>,
  isRenewal: boolean,
  hasLeases: boolean,
): ShareAcknowledgeRequest['topics'] {
  const topics = new Map<string, ShareAcknowledgeRequest['topics'][number]['partitions'][number][]>();
  for (const [{ topicId, partition }, deliveries] of bySource)
    addTo(topics, topicId, {
      partitionIndex: partition,
      acknowledgementBatches: batchesOf(deliveries, isRenewal, hasLeases),
    });
  return topicsOf(topics);
}

/** Sorts the deliveries of a partition, and merges adjacent ones that have the same outcome. */
export function batchesOf(
  deliveries: Delivery[],
  isRenewal: boolean,
  hasLeases: boolean,
): AcknowledgementBatch[] {
  const batches: AcknowledgementBatch[] = [];
  let last: AcknowledgementBatch | undefined;
  for (const delivery of deliveries.sort((a, b) => a.record.offset - b.record.offset)) {
    const { offset } = delivery.record;
    const type = isRenewal ? ACKNOWLEDGE_TYPE.renew : delivery.type;
    const error = isRenewal ? null : (delivery.reason?.slice(0, ACKNOWLEDGEMENT_ERROR_CHARS_MAX) ?? null);
    const deliveryCount = hasLeases ? delivery.deliveryCount : 0;
    const leaderEpoch = hasLeases ? delivery.leaderEpoch : 0;
    const { delayMs, isUnstarted } = delivery;
    const postponedKey = isRenewal && delivery.isKeyPostponed ? -1 : delivery.postponedKey;
    if (
      last?.lastOffset === offset - 1 &&
      last.acknowledgeTypes[0] === type &&
      last.error === error &&
      last.deliveryCount === deliveryCount &&
      last.leaderEpoch === leaderEpoch &&
      last.delayMs === delayMs &&
      last.postponedKey === postponedKey &&
      last.isUnstarted === isUnstarted
    ) {
      last.lastOffset = offset;
    } else {
      const acknowledgeTypes = [type];
      last = {
        firstOffset: offset,
        lastOffset: offset,
        acknowledgeTypes,
        error,
        deliveryCount,
        leaderEpoch,
        delayMs,
        postponedKey,
        isUnstarted,
      };
      batches.push(last);
    }
  }
  return batches;
}

/** Adds the failures in one partition. Returns the error of the partition as a whole, if any. */
export function addFailures(
  failures: Failures,
  { responses }: ShareAcknowledgeResponse,
  source: SharePartition,
  deliveries: readonly Delivery[],
): Error | undefined {
  const result = responses
    .find(({ topicId }) => topicId === source.topicId)
    ?.partitions.find(({ partitionIndex }) => partitionIndex === source.partition);
  if (result?.errorCode !== ERROR_CODE.NONE) {
    const error = errorFor(result?.errorCode ?? ERROR_CODE.UNKNOWN_SERVER_ERROR, result?.errorMessage);
    for (const delivery of deliveries) failures.set(delivery, error);
    return error;
  }
  for (const { firstOffset, lastOffset, isDecided = false } of result.notAcquired ?? []) {
    const error = new NotHeldError(isDecided);
    for (const delivery of deliveries)
      if (delivery.record.offset >= firstOffset && delivery.record.offset <= lastOffset)
        failures.set(delivery, error);
  }
  return undefined;
}
