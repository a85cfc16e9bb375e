/** Validates the acknowledgement batches of one partition, and turns them into ranges of one type each. */

import { KafkaError } from '../protocol/errors.ts';
import {
  ACKNOWLEDGE_TYPE,
  ACKNOWLEDGEMENT_ERROR_CHARS_MAX,
  type AcknowledgementBatch,
} from '../protocol/messages/share-acknowledge.ts';

/** One outcome for consecutive records. */
export interface Acknowledgement {
  readonly firstOffset: number;
  lastOffset: number;
  /** One of `ACKNOWLEDGE_TYPE`. */
  readonly type: number;
  readonly error: string | null;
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
  const add = (firstOffset: number, lastOffset: number, type: number, error: string | null) => {
    const last = parsed.at(-1);
    if (last?.type === type && last.error === error && last.lastOffset + 1 === firstOffset) {
      last.lastOffset = lastOffset;
      return;
    }
    checkType(type, rules);
    parsed.push({ firstOffset, lastOffset, type, error });
  };
  for (const { firstOffset, lastOffset, acknowledgeTypes: types, error } of batches) {
    if (firstOffset > lastOffset || firstOffset <= (parsed.at(-1)?.lastOffset ?? -1))
      throw invalid('acknowledgement batches must be ascending and must not overlap');
    const text = error?.slice(0, ACKNOWLEDGEMENT_ERROR_CHARS_MAX) ?? null;
    if (types.length === 1) add(firstOffset, lastOffset, types[0] as number, text);
    else if (types.length !== lastOffset - firstOffset + 1)
      throw invalid('an acknowledgement batch must have one type, or one type for each offset');
    else for (const [i, type] of types.entries()) add(firstOffset + i, firstOffset + i, type, text);
  }
  return parsed;
}

function checkType(type: number, { isKafka, isRenewAck, isTransactional }: AcknowledgementRules): void {
  const { gap, accept, renew, unprocessed } = ACKNOWLEDGE_TYPE;
  if (isTransactional && type !== accept) throw invalid('a transaction can only accept records');
  if (type === renew && isKafka && !isRenewAck) throw invalid('renewing a lock requires IsRenewAck');
  if ((type < gap || type > renew) && (isKafka || type !== unprocessed))
    throw invalid(`${type} is not an acknowledgement type`);
}

const invalid = (message: string) => new KafkaError('INVALID_REQUEST', message);
