/**
 * The producer and the current or last transaction of each transactional id. Pending transactional offsets
 * are stored in the groups section.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import { array, int8, int16, int32, int64, string, struct, uuid } from '../../../protocol/schema.ts';
import { inStableOrder } from '../in-order.ts';
import { type PersistentMap, persistentMap } from '../persistent-map.ts';
import { type FieldsOf, recordConflict, section } from '../section.ts';
import { addShare, internedOwner, NO_SHARES, type Shares } from '../shares.ts';
import { topics } from './topics.ts';

/**
 * Kafka's transaction states. A transaction moves from Prepare to Complete once all of its markers are
 * written.
 */
const STATES = [
  'Empty',
  'Ongoing',
  'PrepareCommit',
  'PrepareAbort',
  'CompleteCommit',
  'CompleteAbort',
] as const;
type TransactionState = (typeof STATES)[number];

/**
 * For the limits on the number of transactional ids, a long id counts once for every 128 characters, rounded
 * up. The limits therefore also bound memory use.
 */
const CHARACTERS_PER_WEIGHT = 128;

const producer = { producerId: int64(), producerEpoch: int16() };

const records = {
  /** The full state of a transactional id, written on every change. */
  Transaction: {
    id: 20,
    since: FEATURE_LEVEL.transactions,
    fields: struct({
      transactionalId: string(),
      ...producer,
      /**
       * The producer id and epoch before the last bump. They identify a retry from a producer that missed the
       * response with the new values.
       */
      previous: struct(producer).nullable(),
      timeoutMs: int32(),
      state: string(),
      /**
       * The wall-clock time at which the transaction got its first partition or group, or -1 if it has not
       * started.
       */
      startedMs: int64().default(-1),
      changedMs: int64(),
      /**
       * The partitions added to the transaction. The list is cleared once all of them have the commit or
       * abort marker.
       */
      partitions: array(struct({ topicId: uuid(), partitions: array(int32()) })),
      /** The groups with offsets that the transaction will commit. */
      groupIds: array(string()),
      /**
       * The transaction version: 2 if the last commit or abort bumped the producer epoch (KIP-890), otherwise
       * 0.
       */
      transactionVersion: int8(),
      /** The producer id and epoch to write in the markers. Null once all markers are written. */
      marker: struct(producer).nullable(),
      /**
       * The principal that created the transactional id, such as `User:alice`, used to limit the number of
       * ids per principal. Null if no such limit applies to the id.
       */
      owner: string().nullable().sinceProtocol(FEATURE_LEVEL.owners).optional(),
      /** The principal that initialized the id last, and that alone may use its producer id. Null if any may. */
      holder: string().nullable().sinceProtocol(FEATURE_LEVEL.producerIdOwners).optional(),
    }),
  },
  RemoveTransaction: {
    id: 21,
    since: FEATURE_LEVEL.transactions,
    fields: struct({ transactionalId: string() }),
  },
};

type TransactionFields = FieldsOf<typeof records, 'Transaction'>;

export interface TransactionImage extends Required<Omit<TransactionFields, 'state'>> {
  readonly state: TransactionState;
}

/**
 * The metadata of all transactional ids. The fields other than `transactions` are indexes and counts derived
 * from it, so that periodic work need not scan a million idle ids.
 */
export interface TransactionsState {
  /** The producer and transaction state, keyed by transactional id. */
  readonly transactions: PersistentMap<string, TransactionImage>;
  /** Transactions that are ongoing or still have markers to write. */
  readonly openTransactions: PersistentMap<string, TransactionImage>;
  readonly transactionsByState: PersistentMap<TransactionState, number>;
  readonly transactionalIdShares: Shares;
  readonly openTransactionShares: Shares;
}

export const isOpen = ({ state }: { readonly state: string }): boolean =>
  state === 'Ongoing' || state === 'PrepareCommit' || state === 'PrepareAbort';

/**
 * Returns how much a transactional id counts towards the limits on the number of ids. A long id counts as
 * several.
 */
export const weightOf = (transactionalId: string): number =>
  Math.ceil(transactionalId.length / CHARACTERS_PER_WEIGHT);

export const transactions = section({
  empty: {
    transactions: persistentMap(),
    openTransactions: persistentMap(),
    transactionsByState: persistentMap(),
    transactionalIdShares: NO_SHARES,
    openTransactionShares: NO_SHARES,
  } as TransactionsState,
  records,
  otherRecords: { RemoveTopic: topics.records.RemoveTopic },

  apply: {
    Transaction: (state, record) => replace(state, record.transactionalId, imageOf(state, record)),
    RemoveTransaction: (state, { transactionalId }) => replace(state, transactionalId, undefined),
    /** Removes a deleted topic from open transactions, since no marker can be written to it. */
    RemoveTopic(before, { topicId }) {
      let state = before;
      for (const [transactionalId, transaction] of before.openTransactions) {
        const partitions = transaction.partitions.filter((each) => each.topicId !== topicId);
        if (partitions.length < transaction.partitions.length)
          state = replace(state, transactionalId, { ...transaction, partitions });
      }
      return state === before ? {} : state;
    },
  },

  *recordsOf({ transactions }) {
    for (const [, transaction] of inStableOrder(transactions)) yield { type: 'Transaction', ...transaction };
  },
});

const NONE: readonly never[] = [];

/**
 * Converts a Transaction record to its in-memory form. It reuses existing strings and one shared empty array
 * instead of keeping the record's own copies, which almost halves the memory used by an idle transactional
 * id.
 */
function imageOf(
  { transactions, transactionalIdShares }: TransactionsState,
  record: TransactionFields,
): TransactionImage {
  const state = STATES.find((each) => each === record.state);
  if (!state) throw recordConflict(record, STATES);
  return {
    transactionalId: transactions.get(record.transactionalId)?.transactionalId ?? record.transactionalId,
    producerId: record.producerId,
    producerEpoch: record.producerEpoch,
    previous: record.previous,
    timeoutMs: record.timeoutMs,
    state,
    startedMs: record.startedMs,
    changedMs: record.changedMs,
    partitions: record.partitions.length > 0 ? record.partitions : NONE,
    groupIds: record.groupIds.length > 0 ? record.groupIds : NONE,
    transactionVersion: record.transactionVersion,
    marker: record.marker,
    owner: internedOwner(transactionalIdShares, record.owner ?? null),
    holder: internedOwner(transactionalIdShares, record.holder ?? null),
  };
}

/** Sets or removes the state of a transactional id, and updates the derived indexes and counts. */
function replace(
  state: TransactionsState,
  transactionalId: string,
  after: TransactionImage | undefined,
): TransactionsState {
  const before = state.transactions.get(transactionalId);
  const openAfter = after && isOpen(after) ? after : undefined;
  const openBefore = before && isOpen(before) ? before : undefined;
  const put = (map: TransactionsState['transactions'], value: TransactionImage | undefined) =>
    value ? map.set(value.transactionalId, value) : map.delete(transactionalId);
  return {
    transactions: put(state.transactions, after),
    openTransactions: put(state.openTransactions, openAfter),
    transactionsByState:
      before?.state === after?.state
        ? state.transactionsByState
        : countState(countState(state.transactionsByState, before, -1), after, 1),
    transactionalIdShares: moveShare(state.transactionalIdShares, before, after),
    openTransactionShares: moveShare(state.openTransactionShares, openBefore, openAfter),
  };
}

function countState(
  counts: TransactionsState['transactionsByState'],
  transaction: TransactionImage | undefined,
  delta: number,
): TransactionsState['transactionsByState'] {
  if (!transaction) return counts;
  const count = (counts.get(transaction.state) ?? 0) + delta;
  return count === 0 ? counts.delete(transaction.state) : counts.set(transaction.state, count);
}

function moveShare(
  shares: Shares,
  from: TransactionImage | undefined,
  to: TransactionImage | undefined,
): Shares {
  if (from?.owner === to?.owner) return shares;
  const without = from ? addShare(shares, from.owner, -weightOf(from.transactionalId)) : shares;
  return to ? addShare(without, to.owner, weightOf(to.transactionalId)) : without;
}
