/** Validates the acknowledgement batches of one partition, and turns them into ranges of one type each. */

import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  ACKNOWLEDGE_TYPE,
  ACKNOWLEDGEMENT_ERROR_CHARS_MAX,
  type AcknowledgementBatch,
  POSTPONE_MS_MAX,
} from '../protocol/messages/share-acknowledge.ts';

/** One outcome for consecutive records. */
export interface Acknowledgement {
  readonly firstOffset: number;
  lastOffset: number;
  /** One of `ACKNOWLEDGE_TYPE`. */
  readonly type: number;
  readonly error: string | null;
  /** The attempt that a member with leases holds. Otherwise 0 or missing. */
  readonly deliveryCount?: number;
  /** The leader epoch in which the records were written, if `deliveryCount` is given. */
  readonly leaderEpoch?: number;
  readonly delayMs?: number;
  /** The hash of the key that a postponement also applies to, or -1. */
  readonly postponedKey?: number;
  /** True if a postponement returns the turn and the part of the rate limits that the delivery has used. */
  readonly isUnstarted?: boolean;
}

/** The properties of a request that determine which acknowledgement types it may contain. */
export interface AcknowledgementRules {
  readonly isKafka: boolean;
  readonly isRenewAck: boolean;
  readonly isTransactional: boolean;
}

/** @throws KafkaError INVALID_REQUEST if a batch is malformed */
export function parseAcknowledgements(
  batches: readonly AcknowledgementBatch[],
  rules: AcknowledgementRules,
): Acknowledgement[] {
  const parsed: Acknowledgement[] = [];
  for (const batch of batches) {
    const { firstOffset, lastOffset, acknowledgeTypes: types } = batch;
    const { deliveryCount = 0, leaderEpoch = 0, delayMs = 0, postponedKey = -1, isUnstarted = false } = batch;
    if (firstOffset > lastOffset || firstOffset <= (parsed.at(-1)?.lastOffset ?? -1))
      throw invalid('acknowledgement batches must be ascending and must not overlap');
    if (delayMs < 0 || delayMs > POSTPONE_MS_MAX)
      throw invalid(`a record can be postponed for 0 to ${POSTPONE_MS_MAX} ms`);
    const error = batch.error?.slice(0, ACKNOWLEDGEMENT_ERROR_CHARS_MAX) ?? null;
    const add = (from: number, to: number, type: number) => {
      const last = parsed.at(-1);
      const isAlike = last?.type === type && last.error === error && !last.deliveryCount && !deliveryCount;
      if (isAlike && last.lastOffset + 1 === from) {
        last.lastOffset = to;
        return;
      }
      checkType(type, rules, deliveryCount > 0);
      parsed.push({
        firstOffset: from,
        lastOffset: to,
        type,
        error,
        deliveryCount,
        leaderEpoch,
        delayMs,
        postponedKey,
        isUnstarted,
      });
    };
    if (types.length === 1) add(firstOffset, lastOffset, types[0] as number);
    else if (types.length !== lastOffset - firstOffset + 1)
      throw invalid('an acknowledgement batch must have one type, or one type for each offset');
    else for (const [i, type] of types.entries()) add(firstOffset + i, firstOffset + i, type);
  }
  return parsed;
}

function checkType(
  type: number,
  { isKafka, isRenewAck, isTransactional }: AcknowledgementRules,
  isLeased: boolean,
): void {
  const { gap, accept, renew, unprocessed, postpone } = ACKNOWLEDGE_TYPE;
  if (isTransactional && type !== accept) throw invalid('a transaction can only accept records');
  if (type === renew && isKafka && !isRenewAck) throw invalid('renewing a lock requires IsRenewAck');
  const isExtension = type === unprocessed || (type === postpone && isLeased);
  if ((type < gap || type > renew) && (isKafka || !isExtension))
    throw invalid(`${type} is not an acknowledgement type`);
}

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);
