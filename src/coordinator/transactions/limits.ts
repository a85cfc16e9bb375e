/** The limits and intervals of the transaction coordinator. */

import { REGEX_SIZE_MAX } from '../../platform/text/patterns.ts';

export interface TransactionLimits {
  /** The longest time that a producer may ask for to leave a transaction open. */
  readonly transactionMaxTimeoutMs: number;
  /** A transactional id without any change is forgotten after this time. */
  readonly transactionalIdExpirationMs: number;
  /** The interval at which overdue transactions and forgotten ids are looked for. */
  readonly transactionCheckIntervalMs: number;
  /** A partition that could not write its marker is asked again after this time. */
  readonly markerRetryIntervalMs: number;
  readonly markerTimeoutMs: number;
  readonly regexSizeMax: number;
  /** A request that meets an unfinished transaction waits for its markers this long. */
  readonly markerWaitMs: number;
  readonly transactionalIdsMax: number;
  /** The transactional ids that one principal has created. */
  readonly transactionalIdsPerPrincipalMax: number;
  readonly transactionalIdLengthMax: number;
  /** The transactional ids in one response to ListTransactions, which is encoded in one piece. */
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
