/**
 * The side of a consumer that feeds transactions through `sendOffsets`. It keeps their input and output together:
 *
 * - An abort undoes the reads of its transaction: the next read returns those records again. The rewind waits for that
 *   read, so an application can also repeat the transaction with the records that it still has.
 * - Records from before the transaction stay with the application, which may be keeping them for a retry, or skipping
 *   them on purpose. They are read again only if the producer is fenced, or if `sendOffsets` rejects them.
 * - If a partition with uncommitted records goes to another member, `sendOffsets` fails until the next read.
 */

import type { Cluster } from '../cluster/cluster.ts';
import { ClientError } from '../errors.ts';
import {
  candidatesOf,
  type InputOutcome,
  type TransactionInput,
  TransactionInputs,
} from '../producer/transaction-inputs.ts';
import type { FetchPositions } from './fetch-positions.ts';
import { UNKNOWN } from './ledger.ts';
import type { Commit } from './offset-committer.ts';
import type { ConsumerSettings } from './options.ts';
import type { PartitionState } from './partition-state.ts';
import type { ConsumerStats } from './stats.ts';

/** A partition that was released while the application had uncommitted records of it. */
interface Released {
  readonly name: string;
  /** The number of transactions that had begun by then. */
  readonly begun: number;
  /** True if a rebalance listener could discard those records. */
  readonly wasAnnounced: boolean;
  /** True if an abort had already undone the reads of those records, so that the next read ends the matter. */
  readonly wasUndone: boolean;
}

/** What the next read must undo of a transaction that has not committed. */
interface Rewind {
  /** True if it also covers the records from before the transaction. */
  isWhole: boolean;
  /** True if the offsets that were sent may have been committed. */
  isInDoubt: boolean;
}

export class ConsumerInput implements TransactionInput {
  isClosed = false;
  lateCallbacks = 0;
  readonly #cluster: Cluster;
  readonly #positions: FetchPositions;
  readonly #stats: ConsumerStats;
  readonly #canJoin: boolean;
  #rewind: Rewind | undefined;
  #released: Released | undefined;
  /** True if the application has read since the records that `mayBeAborted` marks became suspect. */
  #hasReadOn = false;
  /** True if a callback that outlived its transaction may have taken some of the uncommitted records. */
  #isShared = false;
  /** True from the abort of a producer that does not know this consumer until the next read. */
  #hasOtherAborted = false;
  #lastStarts = '';

  constructor(cluster: Cluster, settings: ConsumerSettings, positions: FetchPositions, stats: ConsumerStats) {
    this.#cluster = cluster;
    this.#positions = positions;
    this.#stats = stats;
    this.#canJoin = settings.group !== undefined && !settings.autoCommit;
    if (this.#canJoin) candidatesOf(cluster).add(this);
  }

  get recordCount(): number {
    return this.#stats.recordsConsumed;
  }

  /** True if `beforeRead` has work to do. This is checked for every record, so it must be cheap. */
  get isDue(): boolean {
    return this.#rewind !== undefined || this.#hasOtherAborted;
  }

  close(): void {
    this.isClosed = true;
    candidatesOf(this.#cluster).delete(this);
  }

  /** Called within the application's call of `poll`. */
  onPoll(): void {
    const { calling } = TransactionInputs;
    if (this.#canJoin && calling?.add(this) && this.#isSuspect) this.#plan(true);
  }

  /** A seek after an abort, or past all returned records, replaces the rewind. That is how to skip a record. */
  beforeSeek({ ledger }: PartitionState, offset: number): void {
    // The application has read on since the abort, so this seek concerns later records.
    if (ledger.mayBeAborted && !this.#rewind && this.#hasReadOn) return;
    // The seek may be the caller's skip of a record that hangs, or a retry by the callback.
    if (this.lateCallbacks > 0 && offset > ledger.uncommitted.offset)
      this.#cluster.warnOnce(
        'consumer: a seek skips the aborted input before it, and the callback of a timed-out transaction is still running; do not seek in that callback',
      );
    if (offset < 0) ledger.wasSoughtPast = false;
    else if (!this.isDue && offset >= ledger.handedEnd)
      ledger.wasSoughtPast ||= ledger.handedEnd > ledger.uncommitted.offset;
    if (this.#rewind || offset >= ledger.handedEnd) ledger.onPosition(UNKNOWN);
    ledger.mayBeAborted = false;
  }

  onReleased(state: PartitionState, wasAnnounced: boolean): void {
    const { atBegin, uncommitted, sent, wasSoughtPast, hasUncommitted } = state.ledger;
    if (!hasUncommitted && !(wasSoughtPast && sent === UNKNOWN)) return;
    const wasUndone = this.#rewind !== undefined && atBegin.offset <= uncommitted.offset;
    this.#released = {
      wasUndone: wasUndone && this.#released?.wasUndone !== false,
      name: state.name,
      begun: TransactionInputs.begun,
      wasAnnounced: wasAnnounced && this.#released?.wasAnnounced !== false,
    };
  }

  onSuspicion(): void {
    if (!this.#isSuspect) this.#hasReadOn = false;
    this.#hasOtherAborted = true;
    for (const { ledger } of this.#positions.all()) ledger.mayBeAborted ||= ledger.hasUncommitted;
  }

  onOtherAbort(): void {
    this.#hasOtherAborted = true;
  }

  onOutlived(): void {
    this.#isShared ||= [...this.#positions.all()].some(({ ledger }) => ledger.hasUncommitted);
  }

  get #isSuspect(): boolean {
    return [...this.#positions.all()].some(({ ledger }) => ledger.mayBeAborted);
  }

  onBegin(): void {
    // The records of the aborted transaction before this one are still to be read again.
    if (this.#rewind) return;
    for (const { ledger, next } of this.#positions.all()) ledger.atBegin = next;
  }

  /**
   * Adds offsets to a transaction.
   *
   * @throws ClientError `TRANSACTION_FAILED` if they would leave out input of this or an aborted transaction
   */
  join(transaction: TransactionInputs, commits: readonly Commit[], isExplicit: boolean): void {
    if (transaction.add(this) && this.#isSuspect && this.#hasReadOn)
      throw this.#reject('the consumer has read past the input of an aborted transaction');
    if (this.#isShared)
      throw this.#reject('the callback of an ended transaction may have polled this consumer');
    const released = this.#released;
    if (released && (released.begun >= transaction.number || !(released.wasAnnounced || isExplicit)))
      throw this.#reject(`the consumer has lost ${released.name}, whose records it had returned`);
    if (released && !isExplicit)
      this.#cluster.warnOnce(
        'consumer: a partition was released with uncommitted records; unless onRevoked and onLost discard them, their output is committed twice',
      );
    if (
      !isExplicit &&
      [...this.#positions.all()].some(({ ledger }) => ledger.mayBeDiscarded && ledger.hasUncommitted)
    )
      this.#cluster.warnOnce(
        'consumer: if onRevoked has discarded records, sendOffsets commits them too; pass the offsets of the processed records',
      );
    if ([...this.#positions.all()].some(({ ledger }) => ledger.mayBeDropped)) this.#warnOfEarlierRecords();
    this.#hasOtherAborted = false;
    this.#released = undefined;
    this.#rewind = undefined;
    for (const { ledger } of this.#positions.all()) ledger.mayBeAborted = false;
    for (const commit of commits) {
      const state = this.#positions.get(commit);
      if (state) state.ledger.sent = { offset: commit.offset, leaderEpoch: commit.leaderEpoch };
    }
  }

  #reject(why: string): ClientError {
    this.#plan(true);
    return new ClientError(
      'TRANSACTION_FAILED',
      `${why}; abort, discard the records that you hold, and poll again`,
    );
  }

  #plan(isWhole: boolean): Rewind {
    this.#rewind ??= { isWhole, isInDoubt: false };
    this.#rewind.isWhole ||= isWhole;
    return this.#rewind;
  }

  onEnd(outcome: InputOutcome): void {
    const ledgers = Array.from(this.#positions.all(), ({ ledger }) => ledger);
    if (outcome === 'committed') {
      const sent = ledgers.filter((ledger) => ledger.sent !== UNKNOWN);
      for (const ledger of sent) ledger.onCommitted(ledger.sent);
      if (sent.length > 0) this.#rewind = undefined;
      return;
    }
    const rewind = this.#plan(outcome === 'fenced');
    rewind.isInDoubt ||= outcome === 'unknown';
    // A repeated `commit` can still confirm the offsets of a transaction whose outcome is unknown.
    if (!rewind.isInDoubt) for (const ledger of ledgers) ledger.sent = UNKNOWN;
  }

  beforeRead(): void {
    if (this.isDue && [...this.#positions.all()].some(({ ledger }) => ledger.wasSoughtPast))
      this.#cluster.warnOnce(
        'consumer: a transaction aborted after the consumer had sought past its input, which is not read again; call seekToCommitted() to repeat it',
      );
    if (this.#hasOtherAborted) {
      this.#hasReadOn = true;
      for (const { ledger } of this.#positions.all()) ledger.mayBeDropped ||= ledger.hasUncommitted;
    }
    this.#hasOtherAborted = false;
    if (!this.#rewind) return;
    const { isWhole } = this.#rewind;
    this.#rewind = undefined;
    if (isWhole || this.#released?.wasUndone) this.#released = undefined;
    if (isWhole) this.#isShared = false;
    const starts = [...this.#positions.all()].flatMap((state) => this.#rewindPartition(state, isWhole));
    this.onBegin();
    if (starts.length === 0) return;
    this.#cluster.runtime.logger.info({ starts }, 'Reading the input of an aborted transaction again');
    if (starts.join() === this.#lastStarts)
      this.#cluster.warnOnce(
        'consumer: transactions keep aborting, so the same input is read again; to skip a record, catch its error inside the transaction',
      );
    this.#lastStarts = starts.join();
  }

  #warnOfEarlierRecords(): void {
    this.#cluster.warnOnce(
      'consumer: records that were read before a transaction are not read again after its abort; send them again, call seekToCommitted(), or poll inside the transaction',
    );
  }

  /** Returns the new position as text, if it has changed. */
  #rewindPartition(state: PartitionState, isWhole: boolean): string | [] {
    const { uncommitted, atBegin, sent, handedEnd } = state.ledger;
    if (handedEnd <= uncommitted.offset || state.inProgress) return [];
    const start = isWhole || atBegin.offset <= uncommitted.offset ? uncommitted : atBegin;
    if (start !== uncommitted) this.#warnOfEarlierRecords();
    if (handedEnd <= start.offset) return [];
    state.ledger.sent = UNKNOWN;
    // Only the coordinator knows whether offsets that are still in doubt were committed.
    if (sent !== UNKNOWN) this.#positions.seekTo(state, 'committed');
    else this.#positions.seek(state, start.offset, start.leaderEpoch);
    return `${state.name}@${start.offset}`;
  }
}
