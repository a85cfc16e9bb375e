/**
 * Moves the due records of one delay topic to their targets, exactly once.
 *
 * A move is one transaction. It first *claims* the records, by appending their successors (usually tombstones)
 * to the local log with `acks=all`, and then writes the targets. A deposed leader cannot replicate a claim, so
 * it cannot commit. If it replicated the claim earlier, the new leader finds the claim in its own log, and
 * leaves those records alone until the transaction has ended.
 */

import type { MetadataImage, TopicImage } from '../../core/cluster/metadata/image.ts';
import { isFrozen } from '../../core/cluster/metadata/sections/freezes.ts';
import { asError } from '../../core/platform/as-error.ts';
import { assert } from '../../core/platform/assert.ts';
import { discardAfter, isIsolated, outsideIsolation } from '../../core/platform/isolation.ts';
import type { Timer } from '../../core/platform/ports.ts';
import { isTimeAgreed, isTimeGuessed, unconfirmedMsOf } from '../../core/platform/time/agreed-time.ts';
import { jobTimeMs } from '../../core/platform/time/job-time.ts';
import { ERROR_CODE, errorFor } from '../../core/protocol/errors/errors.ts';
import { sizeAsBatch } from '../../core/protocol/records/record-batch-builder.ts';
import { targetOf, whyForbidden } from './admission.ts';
import { loadCron } from './cron.ts';
import { type DelayEntry, MOVE_BYTES_MAX, MOVE_ENTRIES_MAX } from './delay-index.ts';
import type { DelayHost, DelayLog } from './delay-log.ts';
import { CATCH_UP_MS, type DelayRecord, IMMEDIATE } from './delay-record.ts';
import type { DuePosition } from './due-table.ts';
import {
  type CheckAdd,
  type PlacedNotice,
  placedNotice,
  statusTopicOfTicks,
  tickCommand,
} from './job-commands.ts';
import { SCHEDULER_METRICS } from './metrics.ts';
import { withUnfinishedJobs } from './previous-jobs.ts';
import { ReadAhead } from './read-ahead.ts';
import {
  type OutgoingRecord,
  type RecordContent,
  route,
  transactionalBatches,
  whyUndeliverable,
} from './routing.ts';
import {
  type NodeTransaction,
  TransactionalWriter,
  type TransactionProducer,
  UndeliverableRecords,
} from './transactional-writer.ts';

/** The interval at which `tick` must be called. It bounds the lateness after a jump of the wall clock. */
export const TICK_MS = 200;
/** A transaction costs three metadata entries, so records that fall due in quick succession share one. */
const MOVE_INTERVAL_MS = 20;
/** Covers the time for which jobs are read ahead. */
const IDLE_MS = 6_000;
/** Bounds the time for which a steady stream of records without a delay is collected for one move. */
const LINGER_MS_MAX = 50;
const FAILURE_PAUSE_MS = 100;
const CLAIM_TIMEOUT_MS = 5_000;
/** The interval at which rejected records are retried if their target's metadata does not change. */
const REJECTION_RETRY_MS = 30_000;
/** A partition that goes offline during a move ties up the transactional id, so there are spare ids. */
const WRITERS = 4;

interface Move {
  readonly entry: DelayEntry;
  readonly record: DelayRecord;
  readonly successor: RecordContent;
  /** Undefined for an expired reservation, a skipped tick or a rewound schedule. */
  readonly delivery: (OutgoingRecord & { readonly partition: number }) | undefined;
  readonly isSkipped?: boolean;
  /** Set for a tracked job, with the name of its status topic. */
  readonly notice?: { readonly topic: string; readonly at: PlacedNotice };
}

/** The reason why a due record cannot be moved, and the status topic whose next change may end that. */
interface Blocked {
  readonly reason: string;
  readonly status?: string;
}

export class Mover {
  readonly #host: DelayHost;
  readonly #log: DelayLog;
  readonly #readAhead: ReadAhead;
  readonly #writers: readonly TransactionalWriter[];
  #timer: Timer | undefined;
  /** Invariant: a move starts only while no other runs, and none has an open transaction in the log. */
  #isMoving = false;
  /** True if the last tick found no work, and the log has not changed since. */
  #wasIdle = false;
  #turn = 0;
  // These five times are monotonic.
  #lingerUntilMs = Number.NEGATIVE_INFINITY;
  #progressAtMs: number;
  #startedAtMs = Number.NEGATIVE_INFINITY;
  #pausedUntilMs = Number.NEGATIVE_INFINITY;
  #unblockAtMs = Number.POSITIVE_INFINITY;
  /** The metadata of the delay topic and its targets, under which the blocked records were set aside. */
  #topics: readonly (TopicImage | undefined)[] = [];
  /** The same for the status topics for which records wait, by name. */
  readonly #statusTopics = new Map<string, TopicImage | undefined>();
  /** The position of a running search for schedules that a clock has left in the future. */
  #rewindAfter: DuePosition | undefined;

  /** `onChange` is called when `idleUntilMs` may have decreased. */
  constructor(host: DelayHost, log: DelayLog, onChange: () => void) {
    this.#host = host;
    this.#log = log;
    this.#readAhead = new ReadAhead(log);
    this.#progressAtMs = host.clock.monotonicMs();
    this.#writers = Array.from(
      { length: WRITERS },
      (_, i) => new TransactionalWriter(host, `delay.${log.topic.id}.${i}`),
    );
    log.onChange = () => {
      // An idle topic has no ticks, which would have noted that it was not stalled.
      if (this.#wasIdle) this.#progressAtMs = host.clock.monotonicMs();
      this.#wasIdle = false;
      onChange();
      this.#schedule();
    };
  }

  /** The lateness of the next record. For one without a delay, it is the time since the last progress. */
  get overdueMs(): number {
    const { clock } = this.#host;
    const { nextDueMs } = this.#log.index;
    const stalledMs = this.#hasWork ? clock.monotonicMs() - this.#progressAtMs : 0;
    return nextDueMs === IMMEDIATE ? stalledMs : Math.max(stalledMs, this.#nowMs - nextDueMs);
  }

  get #nowMs(): number {
    return jobTimeMs(this.#host.clock);
  }

  get #hasWork(): boolean {
    const { index } = this.#log;
    return this.#isMoving || index.hasOpenMove || index.nextDueMs <= this.#nowMs;
  }

  /** The job time until which the topic needs no `tick`, unless its log or its metadata changes. */
  get idleUntilMs(): number {
    const { index, isBehind } = this.#log;
    const { job, schedule } = index.tables;
    // A rewind waits for the agreed time, and nothing wakes an idle topic when that comes.
    const mustRewind = index.scheduleWrittenMs > this.#nowMs + CATCH_UP_MS;
    const isBusy = isBehind || this.#isMoving || index.hasOpenMove || this.#rewindAfter || mustRewind;
    return isBusy || job.blocked + schedule.blocked > 0
      ? Number.NEGATIVE_INFINITY
      : index.nextWorkMs - IDLE_MS;
  }

  tick(): void {
    const isIdle = !this.#hasWork;
    if (isIdle || this.#wasIdle) this.#progressAtMs = this.#host.clock.monotonicMs();
    this.#wasIdle = isIdle;
    if (!this.#log.isLeading) return;
    for (const writer of this.#writers) writer.recover();
    this.#log.follow();
    this.#schedule();
    const { index, isLoaded } = this.#log;
    if (isLoaded && !this.#isMoving) this.#readAhead.advance(index.tables.job.first(), this.#nowMs);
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
    index.pausesSchedules = this.#log.topic.config.pausesSchedules === true;
    // Records of an aborted move must be retried before later records with the same key are moved.
    if (this.#isMoving || index.hasOpenMove || !isLeading || !isLoaded || !leader.core.hasEnoughReplicas)
      return;
    const image = this.#host.image();
    if (isFrozen(image, this.#log.topic.id) || isTimeGuessed(clock)) return;
    this.#unblockIfChanged(image);
    const nowMs = this.#nowMs;
    if (index.scheduleWrittenMs > nowMs + CATCH_UP_MS && isTimeAgreed(clock)) {
      index.scheduleWrittenMs = 0;
      this.#rewindAfter = { dueMs: nowMs + CATCH_UP_MS, offset: -1 };
    }
    const nextWorkMs = Math.min(index.nextWorkMs, this.#rewindAfter ? nowMs : Number.POSITIVE_INFINITY);
    const lingerUntilMs = this.#log.hasWaiters ? Number.NEGATIVE_INFINITY : this.#lingerUntilMs;
    const pacedAtMs = nextWorkMs === IMMEDIATE ? lingerUntilMs : this.#startedAtMs + MOVE_INTERVAL_MS;
    const allowedAtMs = Math.max(this.#pausedUntilMs, pacedAtMs);
    const waitMs = Math.max(nextWorkMs - nowMs, allowedAtMs - clock.monotonicMs());
    if (waitMs <= 0) void this.#move(image);
    else if (waitMs <= TICK_MS) this.#timer = timers.set(Math.ceil(waitMs), () => this.#schedule());
  }

  #unblockIfChanged(image: MetadataImage): void {
    const { topic, index } = this.#log;
    const topics = [topic, ...(topic.config.delay?.targets ?? []).map((name) => image.topicByName(name))];
    const isSame =
      topics.every((each, at) => each === this.#topics[at]) &&
      [...this.#statusTopics].every(([name, status]) => image.topicByName(name) === status);
    if (isSame && this.#host.clock.monotonicMs() < this.#unblockAtMs) return;
    this.#topics = topics;
    this.#statusTopics.clear();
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
    const entries = log.index.take(this.#nowMs);
    try {
      if (entries[0]?.kind === 'schedule') await loadCron();
      const records = await this.#readAhead.read(entries, this.#nowMs);
      const busy =
        entries[0]?.kind === 'schedule'
          ? await withUnfinishedJobs(this.#host, log.topic.config.delay?.targets ?? [], records.values())
          : undefined;
      const moves = await log.atEnd(() => this.#plan(entries, records, busy, image));
      if (moves.length > 0) await this.#transact(moves);
      if (this.#rewindAfter && (await log.until(() => !log.index.hasOpenMove, CLAIM_TIMEOUT_MS)))
        await this.#rewind(this.#rewindAfter);
      this.#progressAtMs = clock.monotonicMs();
    } catch (err) {
      discardAfter(err, this.#host.isolationOf(log.topic.id));
      if (isIsolated(err)) return;
      this.#pausedUntilMs = clock.monotonicMs() + FAILURE_PAUSE_MS;
      meter.counter(SCHEDULER_METRICS.failedMoves).add();
      if (log.isLeading)
        logger.warn({ topic: log.topic.name, err }, 'Moving delayed records failed; retrying');
    }
    // Index the claims before the entries are released. A failure here recurs, and is logged, at the next tick.
    await log.atEnd(() => {}).catch(() => {});
    for (const entry of entries) log.index.release(entry);
    // Moves that ran back to back would take most of the node's time, and slow down the producers.
    const isStream = log.index.nextDueMs === IMMEDIATE && entries.length < MOVE_ENTRIES_MAX.job;
    const pauseMs = Math.max(MOVE_INTERVAL_MS, 2 * (clock.monotonicMs() - this.#startedAtMs));
    const lingerMs = isStream ? Math.min(pauseMs, LINGER_MS_MAX) : 0;
    this.#lingerUntilMs = clock.monotonicMs() + lingerMs;
    this.#isMoving = false;
    log.changed();
  }

  /** Brings one page of schedules back to the present. */
  async #rewind(after: DuePosition): Promise<void> {
    const { index, topic } = this.#log;
    const limits = { count: MOVE_ENTRIES_MAX.schedule, bytes: MOVE_BYTES_MAX };
    const { offsets, more } = index.tables.schedule.page(after, limits);
    await loadCron();
    const moves: Move[] = [];
    for (const record of (await this.#log.read(offsets)).values()) {
      const entry = record.entry(index.digest(record.key));
      try {
        const successor = record.rewound(this.#nowMs);
        if (entry && successor) moves.push({ entry, record, successor, delivery: undefined });
      } catch {
        // A schedule that this node cannot evaluate is reported when it is due.
      }
    }
    if (moves.length > 0) {
      await this.#transact(moves);
      this.#host.logger.warn(
        { topic: topic.name, schedules: moves.length },
        'Reset schedules that a clock in the future had advanced; their ticks from that time will fire again',
      );
    }
    this.#rewindAfter = more;
  }

  #plan(
    entries: readonly DelayEntry[],
    records: ReadonlyMap<number, DelayRecord>,
    busy: ReadonlySet<DelayRecord> | undefined,
    image: MetadataImage,
  ): Move[] {
    const { index, topic } = this.#log;
    const nowMs = this.#nowMs;
    const moves: Move[] = [];
    const blocked: DelayEntry[] = [];
    let reason = '';
    for (const entry of entries) {
      const record = records.get(entry.offset);
      const move = record
        ? planMove(entry, record, topic, image, nowMs, this.#turn++, this.#host.checkAdd)
        : { reason: `offset ${entry.offset} is not in the log` };
      if ('entry' in move)
        moves.push(busy?.has(move.record) ? { ...move, delivery: undefined, isSkipped: true } : move);
      else if (index.isCurrent(entry)) {
        blocked.push(entry);
        reason = move.reason;
        if (move.status) this.#statusTopics.set(move.status, image.topicByName(move.status));
      }
    }
    if (blocked.length > 0) this.#block(blocked, reason);
    return moves;
  }

  async #transact(planned: readonly Move[]): Promise<void> {
    const writer = this.#writers.find(({ isStuck }) => !isStuck);
    if (!writer) throw new Error('earlier moves are waiting for partitions that are offline');
    const partitions = new Map([[this.#log.topic.name, new Set([0])]]);
    const include = (topic: string, partition: number) =>
      partitions.set(topic, (partitions.get(topic) ?? new Set<number>()).add(partition));
    for (const { delivery, notice } of planned) {
      if (delivery) include(delivery.topic, delivery.partition);
      if (notice) include(notice.topic, 0);
    }
    try {
      const moved = await writer.transact(async (transaction) => {
        await transaction.include(partitions);
        const claimed = await this.#log.atEnd(() => this.#claim(planned, transaction.producer));
        await this.#deliver(claimed, transaction);
        return claimed;
      });
      const { meter } = this.#host;
      meter.counter(SCHEDULER_METRICS.moved).add(moved.filter(({ delivery }) => delivery).length);
      meter.counter(SCHEDULER_METRICS.skippedTicks).add(moved.filter(({ isSkipped }) => isSkipped).length);
    } catch (error) {
      // If the records are only unreachable, the next plan sets aside all records of their partition in order.
      if (!(error instanceof UndeliverableRecords) || error.code === 'NOT_ENOUGH_REPLICAS') throw error;
      const rejected = new Set<OutgoingRecord | undefined>(error.records);
      const topics = new Set(error.records.map(({ topic }) => topic));
      const entries = planned
        .filter(({ delivery, notice }) => rejected.has(delivery) || (notice && topics.has(notice.topic)))
        .map(({ entry }) => entry);
      this.#block(entries, error.message);
      this.#unblockAtMs = Math.min(this.#unblockAtMs, this.#host.clock.monotonicMs() + REJECTION_RETRY_MS);
    }
  }

  /**
   * Claims the records that were not replaced or canceled since they were read. Nothing is awaited between that
   * check and the append, so a successor never supersedes a producer's newer record.
   */
  async #claim(planned: readonly Move[], producer: TransactionProducer): Promise<Move[]> {
    const moves = planned.filter(({ entry }) => this.#log.index.isCurrent(entry));
    await this.#append(
      moves.map(({ successor }) => successor),
      producer,
      0,
    );
    return moves;
  }

  /**
   * Writes the targets, and then the positions: that of a tracked job to its status topic, and that of a tick to its
   * schedule, if that skips ticks.
   */
  async #deliver(claimed: readonly Move[], transaction: NodeTransaction): Promise<void> {
    const deliveries = claimed.map(({ delivery }) => delivery).filter((each) => each !== undefined);
    const watched = new Map<OutgoingRecord | undefined, Move>(
      claimed
        .filter(({ record, notice }) => record.watchesJob || notice)
        .map((move) => [move.delivery, move]),
    );
    const schedules: RecordContent[] = [];
    const notices: OutgoingRecord[] = [];
    await transaction.send(deliveries, (written, topicId, baseOffset) => {
      for (const [at, each] of watched.size > 0 ? written.entries() : []) {
        const { record, delivery, notice } = watched.get(each) ?? {};
        if (!record || !delivery) continue;
        const job = { topicId, partition: delivery.partition, offset: baseOffset + at };
        if (notice) notices.push(notice.at(job));
        else schedules.push(record.successor(this.#nowMs, job));
      }
    });
    if (notices.length > 0) await transaction.send(notices);
    if (schedules.length > 0)
      await this.#log.atEnd(() => this.#append(schedules, transaction.producer, claimed.length));
  }

  /** Appends synchronously, and then waits for the replicas. */
  async #append(
    records: readonly RecordContent[],
    producer: TransactionProducer,
    baseSequence: number,
  ): Promise<void> {
    if (records.length === 0) return;
    const { leader, topic } = this.#log;
    const { clock } = this.#host;
    const appendTimeMs = Math.floor(clock.wallMs() - unconfirmedMsOf(clock));
    const batches = transactionalBatches(records, topic, { ...producer, baseSequence }, appendTimeMs);
    const verification = { entry: undefined, hasOwnEpoch: true };
    const produced = await outsideIsolation(this.#host.crash, () =>
      leader.produce(
        Array.from(batches, ({ bytes }) => bytes),
        -1,
        CLAIM_TIMEOUT_MS,
        { verification, appendTimeMs },
      ),
    );
    if (produced.errorCode !== ERROR_CODE.NONE) throw errorFor(produced.errorCode, produced.errorMessage);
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
  checkAdd: CheckAdd,
): Move | Blocked {
  let successor: RecordContent;
  try {
    successor = record.successor(nowMs);
  } catch (error) {
    return { reason: asError(error).message };
  }
  if (sizeAsBatch(successor) > topic.config.maxMessageBytes)
    return { reason: `the record exceeds max.message.bytes of ${topic.name}` };
  if (entry.kind === 'reservation') return { entry, record, successor, delivery: undefined };
  const job = record.delivery(targetOf(record, topic), entry);
  const forbidden = whyForbidden(job.topic, topic, image);
  if (forbidden !== undefined) return { reason: forbidden };
  const blocked = (reason: string): Blocked =>
    record.track === undefined ? { reason } : { reason, status: statusTopicOfTicks(topic) };
  const delivery = record.track === undefined ? job : tickCommand(record, job, topic, image, checkAdd);
  if (typeof delivery === 'string') return blocked(delivery);
  const partition = route(image, delivery, turn);
  if (typeof partition !== 'number') return blocked(partition.message);
  const move = { entry, record, successor, delivery: { ...delivery, partition } };
  const at = placedNotice(record, job, topic, image);
  if (!at) return move;
  const largest = at({ partition, offset: Number.MAX_SAFE_INTEGER });
  const problem = whyUndeliverable(image, largest);
  if (!problem) return { ...move, notice: { topic: largest.topic, at } };
  // A job with a key does not wait for its owner, because later jobs with that key would overtake it.
  return job.key || !problem.retriable ? move : { reason: problem.message, status: largest.topic };
}
