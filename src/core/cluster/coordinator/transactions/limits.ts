/** The limits and intervals of the transaction coordinator. */

import { REGEX_SIZE_MAX } from '../../../platform/text/patterns.ts';

export interface TransactionLimits {
  /** The maximum `transaction.timeout.ms` that a producer may request. */
  readonly transactionMaxTimeoutMs: number;
  /** An unused transactional id expires after this time. */
  readonly transactionalIdExpirationMs: number;
  /** The interval between checks for timed-out transactions and expired ids. */
  readonly transactionCheckIntervalMs: number;
  /** The delay before a failed marker write is retried. */
  readonly markerRetryIntervalMs: number;
  readonly markerTimeoutMs: number;
  readonly regexSizeMax: number;
  /**
   * The time a request waits for the previous transaction's markers before failing with
   * CONCURRENT_TRANSACTIONS.
   */
  readonly markerWaitMs: number;
  readonly transactionalIdsMax: number;
  /** The maximum number of transactional ids that one principal may create. */
  readonly transactionalIdsPerPrincipalMax: number;
  readonly transactionalIdLengthMax: number;
  /**
   * The maximum number of transactional ids in a ListTransactions response. It bounds how long encoding the
   * response blocks the event loop.
   */
  readonly transactionsListedMax: number;
}

export const TRANSACTION_LIMITS: TransactionLimits = {
  transactionMaxTimeoutMs: 15 * 60_000,
  transactionalIdExpirationMs: 7 * 24 * 60 * 60_000,
  transactionCheckIntervalMs: 1_000,
  markerRetryIntervalMs: 100,
  markerTimeoutMs: 3_000,
  regexSizeMax: REGEX_SIZE_MAX,
  markerWaitMs: 1_000,
  transactionalIdsMax: 1_000_000,
  transactionalIdsPerPrincipalMax: 500_000,
  transactionalIdLengthMax: 1_024,
  transactionsListedMax: 100_000,
};
