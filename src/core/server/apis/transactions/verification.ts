/**
 * Verifies a transaction's first batch in a partition with the coordinator before it is appended (KIP-890).
 * Otherwise a late batch could open a transaction that never ends and blocks all `read_committed` consumers.
 */

import type { TopicImage } from '../../../cluster/metadata/image.ts';
import { readInt16, readInt64 } from '../../../protocol/bytes/bytes.ts';
import { codeOf, ERROR_CODE, type ErrorName, errorDefinition } from '../../../protocol/errors/errors.ts';
import {
  AddPartitionsToTxn,
  type AddPartitionsToTxnRequest,
} from '../../../protocol/messages/add-partitions-to-txn.ts';
import { FIELD } from '../../../protocol/records/record-batch.ts';
import type { Verification } from '../../../storage/replication/types.ts';
import type { BrokerContext } from '../context.ts';
import { sendToController } from '../forward.ts';
import { isAtLeast, type RequestContext } from '../request-context.ts';

/** From this version of Produce on, the broker adds the partition to the transaction for the producer. */
const IMPLICIT_ADD_SINCE = 12;
const ABORTABLE_SINCE = 11;
const RESPONSE_TIMEOUT_MS = 10_000;
const ATTEMPT_MS_MAX = 3_000;

/**
 * The error that producers get in place of a transient coordinator error. They retry it without refreshing
 * their metadata.
 */
const TRY_AGAIN = 'NOT_ENOUGH_REPLICAS';
const TRANSIENT_ERRORS: ReadonlySet<ErrorName> = new Set([
  ...(['COORDINATOR_NOT_AVAILABLE', 'COORDINATOR_LOAD_IN_PROGRESS', 'NOT_COORDINATOR'] as const),
  ...(['REQUEST_TIMED_OUT', 'BROKER_NOT_AVAILABLE', 'THROTTLING_QUOTA_EXCEEDED'] as const),
]);

interface Check {
  readonly transactionalId: string;
  readonly producerId: number;
  readonly producerEpoch: number;
  readonly verifyOnly: boolean;
  readonly topic: string;
  readonly partition: number;
}

/**
 * Verifies a transactional batch with the coordinator. Returns undefined if no verification is needed,
 * because the partition is already in the transaction or will reject the batch anyway.
 */
export function verifyTransaction(
  context: BrokerContext,
  transactionalId: string,
  topic: TopicImage,
  index: number,
  batch: Uint8Array,
  from: RequestContext,
): Promise<{ readonly error: ErrorName; readonly verification: Verification | undefined }> | undefined {
  const producer = {
    producerId: readInt64(batch, FIELD.producerId),
    producerEpoch: readInt16(batch, FIELD.producerEpoch),
  };
  const { producerId, producerEpoch } = producer;
  const unverified = context.replicas.unverified(topic.id, index, producerId, producerEpoch);
  // Skip verification only if the producer id belongs to the request's transactional id. Otherwise any caller
  // that knows the producer id could write into another producer's open transaction.
  const isOwner = context.image().transactions.get(transactionalId)?.producerId === producerId;
  if (unverified === undefined && isOwner) return undefined;
  if (unverified === undefined) {
    // A former leader whose metadata lags would ask whether the partition is in the transaction already, and the
    // coordinator's "no" would abort it. The producer must retry at the leader instead.
    const producers = context.replicas.describeProducers(topic.id, index);
    if (typeof producers === 'string') return Promise.resolve({ error: producers, verification: undefined });
  }
  const verifyOnly = !isAtLeast(from, IMPLICIT_ADD_SINCE) || unverified === undefined;
  const verification = unverified && { ...unverified, hasOwnEpoch: !verifyOnly };
  const checks = checksOf.get(context) ?? new TransactionChecks(context);
  checksOf.set(context, checks);
  return checks
    .verify({ transactionalId, ...producer, verifyOnly, topic: topic.name, partition: index })
    .then((error) => ({ error: forVersion(from, error), verification }));
}

/** Maps a coordinator error to one that producers can handle in the request's version of Produce. */
function forVersion(from: RequestContext, error: ErrorName): ErrorName {
  if (TRANSIENT_ERRORS.has(error)) return TRY_AGAIN;
  if (error === 'PRODUCER_FENCED') return 'INVALID_PRODUCER_EPOCH';
  if (error === 'CONCURRENT_TRANSACTIONS' && !isAtLeast(from, IMPLICIT_ADD_SINCE)) return TRY_AGAIN;
  if (error === 'TRANSACTION_ABORTABLE' && !isAtLeast(from, ABORTABLE_SINCE)) return 'INVALID_TXN_STATE';
  return error;
}

/**
 * The queue of transaction verifications of each broker. It is keyed by broker because tests run many brokers
 * in one process.
 */
const checksOf = new WeakMap<BrokerContext, TransactionChecks>();

/** Batches all verifications from one event loop iteration into one request. */
class TransactionChecks {
  readonly #context: BrokerContext;
  /** The results of in-flight verifications, keyed by the serialized check. */
  readonly #pending = new Map<string, Promise<ErrorName>>();
  #waiting: { readonly check: Check; readonly resolve: (error: ErrorName) => void }[] = [];

  constructor(context: BrokerContext) {
    this.#context = context;
  }

  /**
   * Queues a verification. Batches that need the same verification wait on one promise, so they resume in the
   * order in which they arrived.
   */
  verify(check: Check): Promise<ErrorName> {
    const key = JSON.stringify(check);
    const pending = this.#pending.get(key);
    if (pending) return pending;
    const response = new Promise<ErrorName>((resolve) => {
      if (this.#waiting.push({ check, resolve }) === 1) this.#context.timers.soon(() => void this.#send());
    });
    this.#pending.set(key, response);
    void response.then(() => this.#pending.delete(key));
    return response;
  }

  async #send(): Promise<void> {
    const waiting = this.#waiting;
    this.#waiting = [];
    const errorOf = await this.#request(transactionsOf(waiting.map(({ check }) => check)));
    for (const { check, resolve } of waiting) resolve(errorOf(check));
  }

  /** Sends the request, and returns a function that looks up the result of each check. */
  async #request(transactions: ReadonlyMap<string, Transaction>): Promise<(check: Check) => ErrorName> {
    const request = { transactions: [...transactions.values()] };
    const options = { isIdempotent: true, attemptTimeoutMs: ATTEMPT_MS_MAX };
    try {
      const response = await sendToController(
        this.#context,
        AddPartitionsToTxn,
        request,
        RESPONSE_TIMEOUT_MS,
        options,
      );
      const { errorCode = ERROR_CODE.NONE } = response;
      if (errorCode !== ERROR_CODE.NONE) return () => errorDefinition(errorCode).name;
      // Results are matched by position, because the request may contain a transactional id twice.
      const errors = new Map<string, number>();
      for (const [at, key] of [...transactions.keys()].entries())
        for (const { name, resultsByPartition } of response.resultsByTransaction[at]?.topicResults ?? [])
          for (const { partitionIndex, partitionErrorCode } of resultsByPartition)
            errors.set(`${partitionIndex} ${name} ${key}`, partitionErrorCode);
      return (check) => {
        const code = errors.get(`${check.partition} ${check.topic} ${transactionKey(check)}`);
        return code === undefined ? 'COORDINATOR_NOT_AVAILABLE' : errorDefinition(code).name;
      };
    } catch (error) {
      return () => errorDefinition(codeOf(error)).name;
    }
  }
}

type Transaction = AddPartitionsToTxnRequest['transactions'][number];

const transactionKey = ({ producerId, producerEpoch, verifyOnly, transactionalId }: Check): string =>
  `${producerId} ${producerEpoch} ${verifyOnly} ${transactionalId}`;

/**
 * Groups partition verifications into the transactions of an AddPartitionsToTxn request, keyed by
 * `transactionKey`.
 */
function transactionsOf(checks: readonly Check[]): Map<string, Transaction> {
  const transactions = new Map<string, Transaction>();
  const partitionsOf = new Map<string, number[]>();
  for (const check of checks) {
    const { topic: name, partition, ...ids } = check;
    const key = transactionKey(check);
    const transaction = transactions.get(key) ?? { ...ids, topics: [] };
    transactions.set(key, transaction);
    const partitions = partitionsOf.get(`${name} ${key}`) ?? [];
    if (partitions.push(partition) > 1) continue;
    partitionsOf.set(`${name} ${key}`, partitions);
    transaction.topics.push({ name, partitions });
  }
  return transactions;
}
