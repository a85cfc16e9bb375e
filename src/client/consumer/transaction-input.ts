/**
 * The side of a consumer that feeds transactions through `sendOffsets`. It keeps their input and output together:
 *
 * - After an abort, the next read returns to the first uncommitted record. The rewind waits for that read, so an
 *   application can also repeat the transaction with the records that it still has.
 * - If a partition with uncommitted records goes to another member, `sendOffsets` fails until that rewind.
 */

import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import {
  type InputOutcome,
  type TransactionInput,
  type TransactionInputs,
  transactionCounts,
} from '../producer/transaction-inputs.ts';
import type { FetchPositions } from './fetch-positions.ts';
import { UNKNOWN } from './ledger.ts';
import type { Commit } from './offset-committer.ts';
import type { PartitionState } from './partition-state.ts';

/** A partition that was released while the application had uncommitted records of it. */
interface Released {
  readonly name: string;
  /** The number of transactions that had begun by then. */
  readonly begun: number;
  /** True if a rebalance listener could discard those records. */
  readonly wasAnnounced: boolean;
}

export class ConsumerInput implements TransactionInput {
  isClosed = false;
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  /** The outcome of the last transaction, until the consumer has rewound or has joined another one. */
  #failed: Exclude<InputOutcome, 'committed'> | undefined;
  #released: Released | undefined;
  #abortsSeen = transactionCounts.aborted;
  #lastRewind = '';

  constructor(cluster: Cluster, positions: FetchPositions) {
    this.#cluster = cluster;
    this.#positions = positions;
  }

  /** True if `beforeRead` has work to do. This is checked for every record, so it must be cheap. */
  get isDue(): boolean {
    return this.#failed !== undefined || this.#abortsSeen !== transactionCounts.aborted;
  }

  beforeRead(): void {
    if (!this.isDue) return;
    this.#abortsSeen = transactionCounts.aborted;
    if (this.#failed) this.#rewind();
    // A producer learns of its consumer only in `sendOffsets`, so the abort may yet turn out to concern these records.
    else for (const { ledger } of this.#positions.all()) ledger.mayBeAborted ||= ledger.hasUncommitted;
  }

  /** A seek after an abort replaces the rewind of its partition, for example to skip a record. */
  beforeSeek({ ledger }: PartitionState): void {
    if (this.isDue || ledger.mayBeAborted) ledger.onPosition(UNKNOWN);
  }

  onReleased(state: PartitionState, wasAnnounced: boolean): void {
    if (!state.ledger.hasUncommitted) return;
    const isOnlyAnnounced = wasAnnounced && this.#released?.wasAnnounced !== false;
    this.#released = { name: state.name, begun: transactionCounts.begun, wasAnnounced: isOnlyAnnounced };
  }

  /**
   * Adds offsets to a transaction.
   *
   * @throws ClientError `TRANSACTION_FAILED` if they would leave out input of this or an aborted transaction
   */
  join(transaction: TransactionInputs, commits: readonly Commit[], isExplicit: boolean): void {
    const ledgers = Array.from(this.#positions.all(), ({ ledger }) => ledger);
    if (transaction.add(this) && ledgers.some(({ mayBeAborted }) => mayBeAborted))
      throw failed('the consumer has read past the input of an aborted transaction');
    const released = this.#released;
    if (released && (released.begun >= transaction.number || !(released.wasAnnounced || isExplicit)))
      throw failed(`the consumer has lost ${released.name}, whose records it had returned`);
    this.#released = undefined;
    this.#failed = undefined;
    this.#abortsSeen = transactionCounts.aborted;
    for (const ledger of ledgers) ledger.mayBeAborted = false;
    for (const commit of commits) {
      const state = this.#positions.get(commit);
      if (state) state.ledger.sent = { offset: commit.offset, leaderEpoch: commit.leaderEpoch };
    }
  }

  onEnd(outcome: InputOutcome): void {
    if (outcome !== 'committed' && this.#failed !== 'unknown') this.#failed = outcome;
    // A repeated `commit` can still confirm the offsets of a transaction whose outcome is unknown.
    if (outcome === 'unknown' || (outcome === 'aborted' && this.#failed === 'unknown')) return;
    for (const { ledger } of this.#positions.all()) {
      if (ledger.sent === UNKNOWN) continue;
      if (outcome === 'aborted') ledger.sent = UNKNOWN;
      else {
        ledger.onCommitted(ledger.sent);
        this.#failed = undefined;
      }
    }
  }

  #rewind(): void {
    this.#failed = undefined;
    this.#released = undefined;
    const starts: string[] = [];
    for (const state of this.#positions.all()) {
      const { ledger } = state;
      const { uncommitted, sent, handedEnd } = ledger;
      ledger.sent = UNKNOWN;
      if (handedEnd <= uncommitted.offset || state.inProgress) continue;
      starts.push(`${state.name}@${uncommitted.offset}`);
      // Only the coordinator knows whether offsets that are still in doubt were committed.
      if (sent !== UNKNOWN) this.#positions.seekTo(state, 'committed');
      else this.#positions.seek(state, uncommitted.offset, uncommitted.leaderEpoch);
    }
    if (starts.length === 0) return;
    this.#cluster.runtime.logger.info({ starts }, 'Reading the input of an aborted transaction again');
    if (starts.join() === this.#lastRewind)
      this.#cluster.warnOnce(
        'consumer: transactions keep aborting, so the same input is read again; to skip a record, seek past it after the abort',
      );
    this.#lastRewind = starts.join();
  }
}

const failed = (why: string): ClientError =>
  new ClientError('TRANSACTION_FAILED', `${why}; abort, discard the records that you hold, and poll again`);
