/**
 * Allocates ids and epochs to transactional producers. A new epoch fences the previous producer (KIP-98,
 * KIP-360).
 */

import type { RequestOf } from '../../../protocol/api.ts';
import { KafkaError } from '../../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import type { InitProducerId } from '../../../protocol/messages/init-producer-id.ts';
import type { MetadataImage } from '../../metadata/image.ts';
import type { Decision } from '../decision.ts';
import { LimitError } from '../limit-errors.ts';
import { abortByForce } from './end-transaction.ts';
import type { TransactionLimits } from './limits.ts';
import {
  changed,
  checkHolder,
  isPrepared,
  isSame,
  newProducer,
  type Producer,
  producerOf,
  successorOf,
} from './transaction.ts';

/**
 * Handles InitProducerId for a transactional id. If an open transaction must be aborted first, the reply is
 * undefined, and the caller calls again once the abort has completed.
 *
 * @param owner The principal whose limit is charged for a new id. The caller enforces that limit.
 * @param holder The principal that alone may use the producer id from now on.
 */
export function initProducer(
  image: MetadataImage,
  transactionalId: string,
  request: Pick<RequestOf<typeof InitProducerId>, 'transactionTimeoutMs' | 'producerId' | 'producerEpoch'>,
  wallMs: number,
  limits: TransactionLimits,
  owner: string | null = null,
  holder: string | null = null,
): Decision<Producer | undefined> {
  const { transactionTimeoutMs: timeoutMs } = request;
  checkTransactionalId(transactionalId, limits);
  if (timeoutMs <= 0 || timeoutMs > limits.transactionMaxTimeoutMs)
    throw new LimitError(
      'INVALID_TRANSACTION_TIMEOUT',
      'transactionMaxTimeoutMs',
      `transaction.timeout.ms must be from 1 to ${limits.transactionMaxTimeoutMs}`,
    );
  const known = image.transactions.get(transactionalId);
  const fresh = {
    timeoutMs,
    state: 'Empty',
    startedMs: -1,
    partitions: [],
    groupIds: [],
    holder: image.featureLevel >= FEATURE_LEVEL.producerIdOwners ? holder : null,
  } as const;
  if (!known) {
    const { next, allocation } = newProducer(image, wallMs);
    const none = { previous: null, marker: null, transactionVersion: 0 };
    const first = {
      type: 'Transaction',
      transactionalId,
      ...next,
      ...fresh,
      ...none,
      changedMs: wallMs,
      owner: image.featureLevel >= FEATURE_LEVEL.owners ? owner : null,
    } as const;
    return { records: [...allocation, first], reply: next };
  }
  // A producer that is recovering from an error sends its current id and epoch, and a new producer sends -1.
  // If the values are outdated, a newer producer has taken over the transactional id, and the request is
  // rejected so that it cannot fence that producer.
  const self = request.producerId < 0 ? null : producerOf(request);
  if (self) checkHolder(image, transactionalId, holder);
  const isRetry = self !== null && isSame(self, known.previous);
  if (self && !isRetry && !isSame(self, known)) throw new KafkaError('PRODUCER_FENCED');
  if (isPrepared(known)) throw new KafkaError('CONCURRENT_TRANSACTIONS');
  if (known.state === 'Ongoing') return { records: abortByForce(known, wallMs, self), reply: undefined };
  if (isRetry) return { records: [changed(known, fresh, wallMs)], reply: producerOf(known) };
  const { next, allocation } = successorOf(known, image, wallMs);
  return {
    records: [...allocation, changed(known, { ...next, ...fresh, previous: self }, wallMs)],
    reply: next,
  };
}

function checkTransactionalId(transactionalId: string, limits: TransactionLimits): void {
  if (transactionalId === '') throw new KafkaError('INVALID_REQUEST', 'the transactional id is empty');
  if (transactionalId.length > limits.transactionalIdLengthMax)
    throw new LimitError(
      'INVALID_REQUEST',
      'transactionalIdLengthMax',
      `the transactional id is longer than ${limits.transactionalIdLengthMax} characters`,
    );
}
