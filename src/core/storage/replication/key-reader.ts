/** Serves LookupKeys for one partition that this broker leads. Each instance lasts for one leader epoch. */

import { isPromise, type MaybePromise } from '../../platform/maybe-promise.ts';
import { Pause } from '../../platform/time/pause.ts';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../protocol/errors/errors.ts';
import type { LookupPage, LookupPosition } from '../../protocol/messages/lookup-keys.ts';
import type { KeyQuery, LookupBudget } from '../log/keys/key-query.ts';
import { type LookupResult, lookUp } from '../log/keys/lookup.ts';
import { findDivergence } from './divergence.ts';
import type { PartitionHost } from './host.ts';
import type { PartitionLeaderCore } from './partition-leader-core.ts';
import type { PartitionId, ReplicaLog } from './types.ts';
import type { PartitionWaiters } from './waiters.ts';

export interface KeyRead {
  readonly query: KeyQuery;
  readonly budget: LookupBudget;
  /** The monotonic time until which the read may wait for the high watermark or for transaction markers. */
  readonly deadlineMs: number;
  /**
   * Resolves once this node has applied all metadata that was committed before the call, and returns whether one of
   * these producers has a committed transaction whose markers are not all written.
   */
  isCommitting(producerIds: readonly number[]): Promise<boolean>;
}

export class KeyReader {
  readonly #host: PartitionHost;
  readonly #owner: PartitionId & { readonly waiters: PartitionWaiters };
  readonly #core: Pick<PartitionLeaderCore, 'leaderEpoch' | 'epochStartOffset'>;
  readonly #log: ReplicaLog;
  /** The end of the records that were produced with `acks=1`, which are acknowledged before they are committed. */
  leaderAckedOffset = 0;
  #isOver = false;

  constructor(
    host: PartitionHost,
    owner: PartitionId & { readonly waiters: PartitionWaiters },
    core: Pick<PartitionLeaderCore, 'leaderEpoch' | 'epochStartOffset'>,
    log: ReplicaLog,
  ) {
    this.#host = host;
    this.#owner = owner;
    this.#core = core;
    this.#log = log;
  }

  end(): void {
    this.#isOver = true;
  }

  /** Reads one page, which includes every record that was acknowledged before the call. @throws KafkaError */
  read(position: LookupPosition, read: KeyRead): MaybePromise<LookupPage> {
    const log = this.#log;
    // A new leader's high watermark may be below records that its predecessor acknowledged (KIP-207).
    const ackedOffset = Math.max(this.#core.epochStartOffset, this.leaderAckedOffset);
    if (this.#isOver) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    if (log.highWatermark >= ackedOffset) return this.#attempt(position, read);
    const isReplicated = () => log.highWatermark >= ackedOffset;
    return this.#until(isReplicated, read.deadlineMs, 'its latest records to be replicated').then(() =>
      this.#attempt(position, read),
    );
  }

  #attempt(position: LookupPosition, read: KeyRead): MaybePromise<LookupPage> {
    const log = this.#log;
    const { query, budget } = read;
    const { offset, partition } = position;
    const { logStartOffset } = log;
    const stopsAtOpen = query.isReadCommitted && !query.skipsOpenTransactions;
    const endOffset = stopsAtOpen ? log.lastStableOffset : log.highWatermark;
    const divergingEpoch = (offset >= 0 && findDivergence(log, offset, position.leaderEpoch)) || null;
    if (divergingEpoch || offset > log.logEndOffset)
      return this.#outOfRange(partition, { divergingEpoch, endOffset, logStartOffset });
    if (offset >= 0 && offset < logStartOffset && !query.isBackward)
      return { ...failedPage(partition, 'OFFSET_OUT_OF_RANGE'), endOffset, logStartOffset };
    const from = query.isBackward || offset < 0 ? logStartOffset : offset;
    const to = query.isBackward && offset >= 0 ? Math.min(offset, endOffset) : endOffset;
    const found = lookUp(log, query, from, to, budget);
    return isPromise(found) || found.skipped.size > 0
      ? this.#settle(found, position, read, endOffset, logStartOffset)
      : this.#page(partition, found, endOffset, logStartOffset);
  }

  async #outOfRange(partition: number, details: Partial<LookupPage>): Promise<LookupPage> {
    return (await this.#host.isLeader(this.#owner, this.#core.leaderEpoch))
      ? { ...failedPage(partition, 'OFFSET_OUT_OF_RANGE'), ...details }
      : failedPage(partition, 'NOT_LEADER_OR_FOLLOWER');
  }

  /** Waits for a lookup, and repeats it if its result is outdated by then. */
  async #settle(
    finding: MaybePromise<LookupResult>,
    position: LookupPosition,
    read: KeyRead,
    endOffset: number,
    logStartOffset: number,
  ): Promise<LookupPage> {
    let found: LookupResult | undefined;
    try {
      found = await finding;
    } catch (error) {
      // Retention may have deleted the records during the read.
      if (!this.#isOver && this.#log.logStartOffset <= logStartOffset) throw error;
    }
    const isSettled = !found?.skipped.size || (await this.#areStillOpen(found.skipped, read));
    // A follower may have truncated the log meanwhile.
    if (this.#isOver) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
    if (found && isSettled) return this.#page(position.partition, found, endOffset, logStartOffset);
    for (const { length } of found?.records ?? []) read.budget.responseBytes += length;
    return this.#attempt(position, read);
  }

  #page(partition: number, found: LookupResult, endOffset: number, logStartOffset: number): LookupPage {
    const log = this.#log;
    const { records, isComplete, nextOffset } = found;
    return {
      partition,
      errorCode: ERROR_CODE.NONE,
      errorMessage: null,
      divergingEpoch: null,
      records,
      isComplete,
      nextOffset,
      leaderEpoch: log.epochAt(nextOffset - 1),
      endOffset,
      endLeaderEpoch: log.epochAt(endOffset - 1),
      logStartOffset,
      compactedOffset: log.compactedOffset,
      ...(log.purgedOffset && { purgedOffset: log.purgedOffset }),
    };
  }

  /**
   * A commit is acknowledged before its markers are written. This returns true if none of the transactions had
   * committed when the lookup began. Otherwise it waits for a marker, and the lookup must be repeated.
   */
  async #areStillOpen(skipped: ReadonlyMap<number, number>, read: KeyRead): Promise<boolean> {
    const hasEnded = () =>
      [...skipped].some(([producerId, offset]) => this.#log.producer(producerId)?.txnStartOffset !== offset);
    if (await read.isCommitting([...skipped.keys()]))
      await this.#until(hasEnded, read.deadlineMs, 'the marker of a committed transaction');
    return !hasEnded();
  }

  /** Waits for a condition that can become true when the high watermark advances. */
  async #until(isMet: () => boolean, deadlineMs: number, what: string): Promise<void> {
    const { consumerFetches } = this.#owner.waiters;
    const pause = new Pause(this.#host);
    const waiter = { wake: () => pause.end() };
    consumerFetches.add(waiter);
    try {
      while (!isMet()) {
        if (this.#isOver) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
        const waitMs = deadlineMs - this.#host.clock.monotonicMs();
        if (waitMs < 1) throw new KafkaError('OFFSET_NOT_AVAILABLE', `the partition is waiting for ${what}`);
        pause.extend(waitMs);
        await pause.over;
      }
    } finally {
      consumerFetches.delete(waiter);
    }
  }
}

export function failedPage(
  partition: number,
  code: ErrorName,
  errorMessage: string | null = null,
): LookupPage {
  return {
    partition,
    errorCode: ERROR_CODE[code],
    errorMessage,
    divergingEpoch: null,
    records: [],
    isComplete: false,
    nextOffset: -1,
    leaderEpoch: -1,
    endOffset: -1,
    endLeaderEpoch: -1,
    logStartOffset: -1,
    compactedOffset: -1,
  };
}
