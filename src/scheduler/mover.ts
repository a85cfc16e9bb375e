/**
 * Moves the due records of one delay topic to their targets, exactly once.
 *
 * A move is one transaction. It first *claims* the records, by appending their successors (usually tombstones)
 * to the local log with `acks=all`, and then writes the targets. A deposed leader cannot replicate a claim, so
 * it cannot commit. If it replicated the claim earlier, the new leader finds the claim in its own log, and
 * leaves those records alone until the transaction has ended.
 */

import type { MetadataImage, TopicImage } from '../metadata/image.ts';
import { asError } from '../platform/as-error.ts';
import { assert, InvariantError } from '../platform/assert.ts';
import type { Timer } from '../platform/ports.ts';
import { jobTimeMs } from '../platform/time/job-time.ts';
import { ERROR_CODE, errorFor } from '../protocol/errors.ts';
import { sizeAsBatch } from '../protocol/record-batch-builder.ts';
import { targetOf, whyForbidden } from './admission.ts';
import { loadCron } from './cron.ts';
import type { DelayEntry } from './delay-index.ts';
import type { DelayHost, DelayLog } from './delay-log.ts';
import { type DelayRecord, IMMEDIATE } from './delay-record.ts';
import { SCHEDULER_METRICS } from './metrics.ts';
import { ReadAhead } from './read-ahead.ts';
import { type OutgoingRecord, type RecordContent, route, transactionalBatches } from './routing.ts';
import {
  TransactionalWriter,
  type TransactionProducer,
  UndeliverableRecords,
} from './transactional-writer.ts';

/** The interval at which `tick` must be called. It bounds the lateness after a jump of the wall clock. */
export const TICK_MS = 200;
/** A transaction costs three metadata entries, so records that fall due in quick succession share one. */
const MOVE_INTERVAL_MS = 20;
const FAILURE_PAUSE_MS = 100;
const CLAIM_TIMEOUT_MS = 5_000;
/** The interval at which rejected records are retried if their target's metadata does not change. */
const REJECTION_RETRY_MS = 30_000;
/** A partition that goes offline during a move ties up the transactional id, so there are spare ids. */
const WRITERS = 4;

interface Move {
  readonly entry: DelayEntry;
  readonly successor: RecordContent;
  /** Undefined for an expired reservation. */
  readonly delivery: (OutgoingRecord & { readonly partition: number }) | undefined;
}

export class Mover {
  readonly #host: DelayHost;
  readonly #log: DelayLog;
  readonly #readAhead: ReadAhead;
  readonly #writers: readonly TransactionalWriter[];
  #timer: Timer | undefined;
  /** Invariant: a move starts only while no other runs, and none has an open transaction in the log. */
  #isMoving = false;
  #turn = 0;
  // These four times are monotonic.
  #progressAtMs: number;
  #startedAtMs = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #unblockAtMs = Number.POSITIVE_INFINITY;
  /** The metadata of the delay topic and its targets, under which the blocked records were set aside. */
  #topics: readonly (TopicImage | undefined)[] = [];

  constructor(host: DelayHost, log: DelayLog) {
    this.#host = host;
    this.#log = log;
    this.#readAhead = new ReadAhead(log);
    this.#progressAtMs = host.clock.monotonicMs();
    this.#writers = Array.from(
      { length: WRITERS },
      (_, i) => new TransactionalWriter(host, `delay.${log.topic.id}.${i}`),
    );
    log.onChange = () => this.#schedule();
  }

  /** The lateness of the next record. For one without a delay, it is the time since the last progress. */
  get overdueMs(): number {
    const { clock } = this.#host;
    const { nextDueMs } = this.#log.index;
    const stalledMs = this.#hasWork ? clock.monotonicMs() - this.#progressAtMs : 0;
    return nextDueMs === IMMEDIATE ? stalledMs : Math.max(stalledMs, jobTimeMs(clock) - nextDueMs);
  }

  get #hasWork(): boolean {
    const { index } = this.#log;
    return this.#isMoving || index.hasOpenMove || index.nextDueMs <= jobTimeMs(this.#host.clock);
  }

  tick(): void {
    if (!this.#hasWork) this.#progressAtMs = this.#host.clock.monotonicMs();
    if (!this.#log.isLeading) return;
    for (const writer of this.#writers) writer.recover();
    this.#log.follow();
    this.#schedule();
    const { index, isLoaded } = this.#log;
    if (isLoaded && !this.#isMoving)
      this.#readAhead.advance(index.tables.job.first(), jobTimeMs(this.#host.clock));
  }

  close(): void {
    if (this.#timer) this.#host.timers.clear(this.#timer);
    for (const writer of this.#writers) writer.close();
  }

  /** Starts a move if one is due, or sets a timer if one is due before the next tick. */
  #schedule(): void {
    const { clock, timers } = this.#host;
    const { index, isLeading, isLoaded, leader } = this.#log;
    if (this.#timer) timers.clear(this.#timer);
    this.#timer = undefined;
    // Records of an aborted move must be retried before later records with the same key are moved.
    if (this.#isMoving || index.hasOpenMove || !isLeading || !isLoaded || !leader.core.hasEnoughReplicas)
      return;
    const image = this.#host.image();
    this.#unblockIfChanged(image);
    const { nextWorkMs } = index;
    const intervalMs = nextWorkMs === IMMEDIATE ? 0 : MOVE_INTERVAL_MS;
    const allowedAtMs = Math.max(this.#pausedUntilMs, this.#startedAtMs + intervalMs);
    const waitMs = Math.max(nextWorkMs - jobTimeMs(clock), allowedAtMs - clock.monotonicMs());
    if (waitMs <= 0) void this.#move(image);
    else if (waitMs <= TICK_MS) this.#timer = timers.set(Math.ceil(waitMs), () => this.#schedule());
  }

  #unblockIfChanged(image: MetadataImage): void {
    const { topic, index } = this.#log;
    const topics = [topic, ...(topic.config.delay?.targets ?? []).map((name) => image.topicByName(name))];
    const isSame = topics.every((each, at) => each === this.#topics[at]);
    if (isSame && this.#host.clock.monotonicMs() < this.#unblockAtMs) return;
    this.#topics = topics;
    this.#unblockAtMs = Number.POSITIVE_INFINITY;
    index.unblock();
  }

  async #move(image: MetadataImage): Promise<void> {
    const { clock, timers, logger, meter } = this.#host;
    const log = this.#log;
    assert(
      !this.#isMoving && !log.index.hasOpenMove,
      'one move runs at a time, so that records keep their order',
    );
    this.#isMoving = true;
    this.#startedAtMs = clock.monotonicMs();
    // Yield first, so that a backlog of blocked records cannot monopolize the event loop.
    await new Promise<void>((resolve) => timers.soon(resolve));
    const entries = log.index.take(jobTimeMs(clock));
    try {
      if (entries[0]?.kind === 'schedule') await loadCron();
      const records = await this.#readAhead.read(entries, jobTimeMs(clock));
      const moves = await log.atEnd(() => this.#plan(entries, records, image));
      if (moves.length > 0) await this.#transact(moves);
      this.#progressAtMs = clock.monotonicMs();
    } catch (err) {
      if (err instanceof InvariantError) this.#host.crash(err);
      this.#pausedUntilMs = clock.monotonicMs() + FAILURE_PAUSE_MS;
      meter.counter(SCHEDULER_METRICS.failedMoves).add();
      if (log.isLeading)
        logger.warn({ topic: log.topic.name, err }, 'Moving delayed records failed; retrying');
    }
    // Index the claims before the entries are released. A failure here recurs, and is logged, at the next tick.
    await log.atEnd(() => {}).catch(() => {});
    for (const entry of entries) log.index.release(entry);
    this.#isMoving = false;
    log.changed();
  }

  #plan(
    entries: readonly DelayEntry[],
    records: ReadonlyMap<number, DelayRecord>,
    image: MetadataImage,
  ): Move[] {
    const { index, topic } = this.#log;
    const nowMs = jobTimeMs(this.#host.clock);
    const moves: Move[] = [];
    const blocked: DelayEntry[] = [];
    let reason = '';
    for (const entry of entries) {
      const record = records.get(entry.offset);
      const move = record
        ? planMove(entry, record, topic, image, nowMs, this.#turn++)
        : `offset ${entry.offset} is not in the log`;
      if (typeof move !== 'string') moves.push(move);
      else if (index.isCurrent(entry)) {
        blocked.push(entry);
        reason = move;
      }
    }
    if (blocked.length > 0) this.#block(blocked, reason);
    return moves;
  }

  async #transact(planned: readonly Move[]): Promise<void> {
    const writer = this.#writers.find(({ isStuck }) => !isStuck);
    if (!writer) throw new Error('earlier moves are waiting for partitions that are offline');
    const partitions = new Map([[this.#log.topic.name, new Set([0])]]);
    for (const { delivery } of planned)
      if (delivery)
        partitions.set(
          delivery.topic,
          (partitions.get(delivery.topic) ?? new Set<number>()).add(delivery.partition),
        );
    try {
      const moved = await writer.transact(async (transaction) => {
        await transaction.include(partitions);
        const claimed = await this.#log.atEnd(() => this.#claim(planned, transaction.producer));
        const deliveries = claimed.map(({ delivery }) => delivery).filter((each) => each !== undefined);
        await transaction.send(deliveries);
        return deliveries.length;
      });
      this.#host.meter.counter(SCHEDULER_METRICS.moved).add(moved);
    } catch (error) {
      // If the records are only unreachable, the next plan sets aside all records of their partition in order.
      if (!(error instanceof UndeliverableRecords) || error.code === 'NOT_ENOUGH_REPLICAS') throw error;
      const rejected = new Set<OutgoingRecord | undefined>(error.records);
      const entries = planned.filter(({ delivery }) => rejected.has(delivery)).map(({ entry }) => entry);
      this.#block(entries, error.message);
      this.#unblockAtMs = Math.min(this.#unblockAtMs, this.#host.clock.monotonicMs() + REJECTION_RETRY_MS);
    }
  }

  /**
   * Claims the records that were not replaced or canceled since they were read. Nothing is awaited between that
   * check and the append, so a successor never supersedes a producer's newer record.
   */
  async #claim(planned: readonly Move[], producer: TransactionProducer): Promise<Move[]> {
    const { index, leader, topic } = this.#log;
    const moves = planned.filter(({ entry }) => index.isCurrent(entry));
    if (moves.length === 0) return moves;
    const successors = moves.map(({ successor }) => successor);
    const timestamp = Math.floor(this.#host.clock.wallMs());
    const batches = transactionalBatches(successors, topic, { ...producer, baseSequence: 0 }, timestamp);
    const verification = { entry: undefined, hasOwnEpoch: true };
    const produced = await leader.produce(
      Array.from(batches, ({ bytes }) => bytes),
      -1,
      CLAIM_TIMEOUT_MS,
      { verification },
    );
    if (produced.errorCode !== ERROR_CODE.NONE) throw errorFor(produced.errorCode, produced.errorMessage);
    return moves;
  }

  #block(entries: readonly DelayEntry[], reason: string): void {
    for (const entry of entries) this.#log.index.block(entry);
    this.#host.logger.warn(
      { topic: this.#log.topic.name, records: entries.length, offset: entries.at(-1)?.offset, reason },
      'Due records cannot be written to their target; they stay in the delay topic',
    );
  }
}

/** Returns the move of a due record, or the reason why it is blocked. */
function planMove(
  entry: DelayEntry,
  record: DelayRecord,
  topic: TopicImage,
  image: MetadataImage,
  nowMs: number,
  turn: number,
): Move | string {
  let successor: RecordContent;
  try {
    successor = record.successor(nowMs);
  } catch (error) {
    return asError(error).message;
  }
  if (sizeAsBatch(successor) > topic.config.maxMessageBytes)
    return `the record exceeds max.message.bytes of ${topic.name}`;
  if (entry.kind === 'reservation') return { entry, successor, delivery: undefined };
  const delivery = record.delivery(targetOf(record, topic));
  const forbidden = whyForbidden(delivery.topic, topic, image);
  if (forbidden !== undefined) return forbidden;
  const partition = route(image, delivery, turn);
  return typeof partition === 'number'
    ? { entry, successor, delivery: { ...delivery, partition } }
    : partition.message;
}
