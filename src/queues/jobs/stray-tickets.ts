/**
 * Finds and withdraws the tickets that no job can use any more, so that they do not count as jobs, and their erasure
 * needs no worker. It reads the queues, because no status has the position of a second copy.
 *
 * A partition is *in doubt* after a change of the owner, and after a failed write. It is then searched from its
 * *cleared offset* on until a search succeeds, and once more for writes that were still on their way. Below that offset,
 * only the tickets of pending withdrawals are read. `StrayNotes` stores both for the next owner. With an erasure
 * deadline, each partition is also searched periodically, from its start.
 */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import { asError } from '../../core/platform/as-error.ts';
import { InvariantError } from '../../core/platform/assert.ts';
import { firstIndex } from '../../core/platform/binary-search.ts';
import { graceMsOf } from '../../core/platform/erasure.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { readUtf8 } from '../../core/protocol/bytes/utf8.ts';
import { loadCodec } from '../../core/protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../core/protocol/feature-levels.ts';
import { AbortedBatches } from '../../core/protocol/reading/aborted-batches.ts';
import { verifyFetched } from '../../core/protocol/reading/verify-fetched.ts';
import {
  ATTRIBUTE,
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../core/protocol/records/record-batch.ts';
import { decodeRecords, type RecordData } from '../../core/protocol/records/record-decoder.ts';
import { sharePartitionOf } from '../metadata/sections/share-state.ts';
import { isFinished } from '../metadata/share-ranges.ts';
import { JOB_ID_HEADER } from '../protocol/delay-headers.ts';
import { type Tracking, trackedDelayKey, trackingOf } from '../protocol/job-tracking.ts';
import type { CatchUp } from './catch-up.ts';
import type { JobHost } from './host.ts';
import { POSITION_DELAY_MS } from './placements.ts';
import { RELAY_WAIT_MS, type Relay } from './relay.ts';
import type { StatusWriter } from './status-writer.ts';
import type { StatusReplica } from './store/status-replica.ts';
import type { ClearedOffsets } from './stray-notes.ts';
import type { TicketPlace } from './tracked-job.ts';

const READ_UNCOMMITTED = 0;
const READ_COMMITTED = 1;
const TIMESTAMP = { latest: -1, earliest: -2 };
const FETCH = { isolationLevel: READ_COMMITTED, maxWaitMs: 0, maxBytes: 2 ** 18, partitionMaxBytes: 2 ** 18 };
const FETCH_PAUSE_MS = 20;
/** The tickets that one search of a partition withdraws. */
const FOUND_MAX = 50_000;
const COPIES_PER_APPEND = 500;
const DOUBT_RETRY_MS = { min: 500, max: 16_000 };
/** The time after which a write that has timed out, or that a deposed owner has sent, is expected to have arrived. */
const LATE_WRITE_MS = 20_000;
/** How often the cleared offsets advance. While the status topic is idle, only plain jobs enter the queues. */
const ADVANCE_MS = { busy: 5_000, idle: 60_000 };
/** The records of pending withdrawals that are retried together. */
const RETRIED_NOTES_MAX = 20;
const NEVER = Number.POSITIVE_INFINITY;

interface Owner {
  readonly replica: StatusReplica;
  readonly writer: StatusWriter;
  readonly catchUp: CatchUp;
}

/** The searches of one partition. The times are monotonic. */
interface Search {
  readonly topic: TopicImage;
  readonly partition: number;
  readonly queue: string;
  /** The time of the next periodic search. */
  dueMs: number;
  /** The start of the last search that was complete, and found nothing left by the one before. */
  clearedMs: number;
  /** The first ticket that the last search has found. */
  firstKey?: string | undefined;
  retryMs?: number | undefined;
  /** Below this offset, only `doubt` and the pending withdrawals can cover a stray ticket. */
  endOffset: number;
  doubt?: Doubt | undefined;
}

interface Doubt {
  readonly fromOffset: number;
  readonly dueMs: number;
  readonly retryMs: number;
  /** True if only late writes are left to find. */
  readonly isLast: boolean;
}

/** A ticket of this owner, and the id of its job. */
interface Found {
  readonly id: string;
  readonly tracking: Tracking;
  readonly place: TicketPlace;
}

export class StrayTickets {
  readonly #host: JobHost;
  readonly #owner: Owner;
  readonly #relay: Relay;
  #searches = new Map<string, Search>();
  /** True until the first run, if there was an earlier owner. */
  #isInherited: boolean;
  /** Looks up the cleared offsets that the earlier owner has stored. */
  #inherited: ((topicId: string, partition: number) => number) | undefined;
  #isRunning = false;
  #nextRunMs = 0;
  /** The next retry of the pending withdrawals, and the pause before it. */
  #retry = { dueMs: 0, pauseMs: 0 };
  /** When the cleared offsets last advanced, and the end of the status topic then. */
  #advanced: { readonly atMs: number; readonly logEndOffset: number };

  constructor(host: JobHost, owner: Owner, relay: Relay) {
    this.#host = host;
    this.#owner = owner;
    this.#relay = relay;
    this.#isInherited = owner.replica.log.logEndOffset > 0;
    this.#advanced = { atMs: host.clock.monotonicMs(), logEndOffset: 0 };
  }

  get isOverdue(): boolean {
    const { clock, erasure } = this.#host;
    if (!erasure) return false;
    const beforeMs = clock.monotonicMs() - erasure.deadlineMs / 2;
    return [...this.#searches.values()].some(({ clearedMs }) => clearedMs < beforeMs);
  }

  /** Has a partition searched soon. By default, the search continues where the last one has ended. */
  onDoubt(topic: TopicImage, partition: number, fromOffset?: number): void {
    const search = this.#searchOf(topic, partition);
    if (!search) return;
    this.#searches.set(keyOf(search), search);
    this.#doubt(search, fromOffset ?? search.endOffset, 0);
  }

  /** Starts the searches that are due. */
  tick(): void {
    const { replica } = this.#owner;
    if (this.#isRunning) return;
    if (this.#host.clock.monotonicMs() < this.#nextRunMs && !this.#isRetryDue && !this.#isAdvanceDue) return;
    // Below the feature level of job records, tickets have no turns.
    if (!replica.jobs.rules.hasRecords()) return;
    this.#isRunning = true;
    this.#run().catch((error: unknown) => replica.onFailure(error));
  }

  get #isRetryDue(): boolean {
    const { replica, writer } = this.#owner;
    const hasFailed = replica.jobs.strayNotes.withdrawalCount > writer.activeWithdrawals.size;
    return hasFailed && this.#host.clock.monotonicMs() >= this.#retry.dueMs;
  }

  get #isAdvanceDue(): boolean {
    const { replica, writer } = this.#owner;
    const { atMs, logEndOffset } = this.#advanced;
    const intervalMs = replica.log.logEndOffset > logEndOffset ? ADVANCE_MS.busy : ADVANCE_MS.idle;
    return writer.hasStrayNotes && this.#host.clock.monotonicMs() >= atMs + intervalMs;
  }

  #doubt(search: Search, fromOffset: number, retryMs: number): void {
    const known = search.doubt;
    const dueMs = this.#host.clock.monotonicMs() + retryMs;
    search.doubt = {
      fromOffset: Math.min(fromOffset, known?.fromOffset ?? NEVER),
      dueMs: known?.isLast === false ? Math.max(known.dueMs, dueMs) : dueMs,
      retryMs: Math.max(retryMs, known?.retryMs ?? 0),
      isLast: false,
    };
    this.#nextRunMs = Math.min(this.#nextRunMs, search.doubt.dueMs);
  }

  async #run(): Promise<void> {
    const { clock, erasure, image } = this.#host;
    const searches = (this.#owner.replica.jobs.topic.config.jobs?.targets ?? []).flatMap((name) => {
      const topic = image().topicByName(name);
      return topic?.partitions.flatMap((_, partition) => this.#searchOf(topic, partition) ?? []) ?? [];
    });
    this.#searches = new Map(searches.map((search) => [keyOf(search), search]));
    if (this.#isInherited) for (const search of searches) this.#doubt(search, search.endOffset, 0);
    this.#isInherited = false;
    if (this.#isRetryDue) await this.#retryWithdrawals();
    for (const search of searches) {
      const dueMs = Math.min(search.dueMs, search.doubt?.dueMs ?? NEVER);
      if (clock.monotonicMs() >= dueMs && !this.#owner.replica.closing) await this.#search(search);
    }
    if (this.#isAdvanceDue && !this.#owner.replica.closing) await this.#advance();
    this.#nextRunMs = [...this.#searches.values()].reduce(
      (nextMs, { doubt }) => Math.min(nextMs, doubt?.dueMs ?? NEVER),
      clock.monotonicMs() + (erasure?.checkMs ?? NEVER),
    );
    this.#isRunning = false;
  }

  /** Returns the known search of a partition or a new one, unless its topic cannot have tickets. */
  #searchOf(topic: TopicImage, partition: number): Search | undefined {
    const { clock, erasure, random } = this.#host;
    const known = this.#searches.get(keyOf({ topic, partition }));
    if (known) return known;
    const queue = topic.config.delay ? /^(.+)\.delayed$/.exec(topic.name)?.[1] : topic.config.queueGroup;
    if (queue === undefined || topic.config.holdsDeadLetters) return undefined;
    const nowMs = clock.monotonicMs();
    // A failover gives a node many queues at once.
    const waitMs = erasure ? random.float() * Math.min(erasure.batchMs, graceMsOf(erasure)) : NEVER;
    this.#inherited ??= this.#owner.replica.jobs.strayNotes.clearedOffsets();
    const endOffset = this.#inherited(topic.id, partition);
    return { topic, partition, queue, dueMs: nowMs + waitMs, clearedMs: nowMs, endOffset };
  }

  /** Moves the cleared offsets to the ends of the partitions that are not in doubt, and stores them. */
  async #advance(): Promise<void> {
    const { clock, timers } = this.#host;
    const { replica, writer } = this.#owner;
    const ends = new Map<Search, number | undefined>();
    this.#advanced = { atMs: clock.monotonicMs(), logEndOffset: 0 };
    const { logEndOffset } = replica.log;
    for (const search of [...this.#searches.values()])
      ends.set(search, await this.#offsetOf(search, TIMESTAMP.latest).catch(this.#postpone));
    // Each ticket below these ends must first have a stored position, a stored withdrawal, or a doubt.
    if (!(await this.#relay.untilReported(RELAY_WAIT_MS))) return;
    await sleep(timers, 2 * POSITION_DELAY_MS);
    if (!writer.isWritable) return;
    const offsets: ClearedOffsets = {};
    for (const [search, end] of ends) {
      search.endOffset = end ?? search.endOffset;
      const offset = Math.min(search.endOffset, search.doubt?.fromOffset ?? NEVER);
      if (offset === 0) continue;
      const ofTopic = offsets[search.topic.id] ?? search.topic.partitions.map(() => 0);
      ofTopic[search.partition] = offset;
      offsets[search.topic.id] = ofTopic;
    }
    const isSettled = [...ends].every(([{ doubt }, end]) => !doubt && end !== undefined);
    const record = replica.jobs.strayNotes.setCleared(offsets, writer.noteBytesMax);
    if (isSettled)
      this.#advanced = { atMs: this.#advanced.atMs, logEndOffset: logEndOffset + (record ? 1 : 0) };
    if (!record) return;
    writer.add([record]);
    await writer.flush();
  }

  /** Retries the stored withdrawals that have failed, or that an earlier owner has left. */
  async #retryWithdrawals(): Promise<void> {
    const { replica, writer } = this.#owner;
    const { strayNotes } = replica.jobs;
    let hasFailed = false;
    for (let lastKey = ''; writer.isWritable;) {
      const notes = [...strayNotes.withdrawalsAfter(lastKey, RETRIED_NOTES_MAX)];
      if (notes.length === 0) break;
      lastKey = notes.at(-1)?.[0] as string;
      const failed = notes.filter(([key]) => !writer.activeWithdrawals.has(key));
      const isDone = await this.#withdrawAgain(failed.flatMap(([, places]) => places));
      hasFailed ||= !isDone;
      if (!isDone || !writer.isWritable) continue;
      for (const [key] of failed) writer.add([strayNotes.deleteWithdrawal(key)]);
      await writer.flush();
    }
    const pauseMs = hasFailed ? nextRetryMs(this.#retry.pauseMs) : 0;
    this.#retry = { dueMs: this.#host.clock.monotonicMs() + pauseMs, pauseMs };
  }

  /** Withdraws those of the tickets that are stray. Returns false if some may remain. */
  async #withdrawAgain(places: readonly TicketPlace[]): Promise<boolean> {
    const bySearch = new Map<Search, TicketPlace[]>();
    for (const place of places) {
      const { queue, topic, partition, offset } = place;
      const id = this.#host.image().topicByName(offset < 0 ? `${queue}.delayed` : topic)?.id;
      const search = this.#searches.get(`${id} ${Math.max(0, partition)}`);
      if (!search) continue;
      if (!bySearch.has(search)) bySearch.set(search, []);
      bySearch.get(search)?.push(place);
    }
    let isDone = true;
    for (const [search, tickets] of bySearch) {
      const offsets = tickets.map(({ offset }) => offset).sort((a, b) => a - b);
      const cleared = search.topic.config.delay
        ? this.#clearDelayed(tickets)
        : this.#clear(search, 0, offsets).then(({ isComplete }) => isComplete);
      if (!(await cleared.catch(this.#postpone))) isDone = false;
    }
    return isDone;
  }

  /** The key of a ticket in a delay topic never names another one, so the ticket need not be read. */
  async #clearDelayed(places: readonly TicketPlace[]): Promise<boolean> {
    const { replica, writer, catchUp } = this.#owner;
    do await catchUp.untilCurrent();
    while (!catchUp.isCurrent);
    const strays = places.filter((place) => replica.jobs.tracked.isStrayAt(place));
    writer.checkWritable();
    await writer.append(true);
    return await this.#relay.withdraw(strays, true);
  }

  readonly #postpone = (error: unknown): undefined => {
    if (error instanceof InvariantError) throw error;
    const fields = { queue: this.#owner.replica.jobs.queue, reason: asError(error).message };
    this.#host.logger.debug(fields, 'Postponed the search for records of removed jobs');
    return undefined;
  };

  /** Runs one search, and plans the next. */
  async #search(search: Search): Promise<void> {
    const { clock, erasure } = this.#host;
    const { doubt, firstKey } = search;
    const startMs = clock.monotonicMs();
    const isPeriodic = startMs >= search.dueMs;
    const fromOffset = isPeriodic ? 0 : (doubt?.fromOffset ?? 0);
    search.doubt = undefined;
    const result = await this.#clear(search, fromOffset).catch(this.#postpone);
    if (erasure && isPeriodic) {
      if (result) [search.firstKey] = result.strays.keys();
      const isCleared = result?.isComplete && (firstKey === undefined || !result.strays.has(firstKey));
      if (isCleared) search.clearedMs = startMs;
      search.retryMs = isCleared
        ? undefined
        : Math.min(erasure.batchMs, 2 * (search.retryMs ?? erasure.checkMs));
      search.dueMs = startMs + (search.retryMs ?? erasure.batchMs);
    }
    if (!doubt) return;
    const retryMs = nextRetryMs(doubt.retryMs);
    if (!result?.isComplete) this.#doubt(search, doubt.fromOffset, retryMs);
    else if (search.doubt || result.hasUnsent) this.#doubt(search, result.nextOffset, retryMs);
    else if (!doubt.isLast) {
      const dueMs = clock.monotonicMs() + LATE_WRITE_MS;
      search.doubt = { fromOffset: result.nextOffset, dueMs, retryMs: 0, isLast: true };
    } else if (startMs < doubt.dueMs) search.doubt = doubt;
  }

  /**
   * Withdraws what it finds from an offset on. `nextOffset` is the first offset that is worth another look.
   * @param only limits the search to these ascending offsets
   */
  async #clear(search: Search, fromOffset: number, only?: readonly number[]) {
    const { replica, writer } = this.#owner;
    const { tracked } = replica.jobs;
    const { topic, partition } = search;
    const epochNow = () => this.#host.image().partition(topic.id, partition)?.leaderEpoch;
    const epoch = epochNow();
    const seeksCopies = !topic.config.delay && this.#host.image().featureLevel >= FEATURE_LEVEL.ticketCopies;
    const strays = new Map<string, TicketPlace>();
    const suspects: Found[] = [];
    let isComplete = true;
    let firstOffset = NEVER;
    for await (const records of this.#unfinishedRecords(search, fromOffset, only)) {
      do await this.#owner.catchUp.untilCurrent();
      while (!this.#owner.catchUp.isCurrent);
      for (const record of records) {
        // In a delay topic, only the newest record of a key counts.
        const key = topic.config.delay && record.key ? readUtf8(record.key) : `${record.offset}`;
        strays.delete(key);
        const found = this.#ticketIn(search, record);
        if (!found || (topic.config.delay && key !== trackedDelayKey(found.place))) continue;
        const isStray = tracked.isStray(found.id, found.tracking, found.place);
        if (!isStray && !(seeksCopies && tracked.jobOfCopy(found.id, found.place))) continue;
        firstOffset = Math.min(firstOffset, record.offset);
        if (strays.size + suspects.length >= FOUND_MAX) isComplete = false;
        else if (isStray) strays.set(key, found.place);
        else suspects.push(found);
      }
      replica.maintain();
    }
    const { copies, hasUnsent } = await this.#copiesAmong(suspects);
    if (strays.size + copies.length > 0) {
      // A deposed owner does not know newer jobs, and a cancellation that is not durable can be undone.
      writer.checkWritable();
      await writer.append(true);
      // Under another leader, the offsets may name other records.
      if (epochNow() !== epoch) throw new KafkaError('FENCED_LEADER_EPOCH');
      if (!(await this.#relay.withdraw([...strays.values(), ...copies], true))) isComplete = false;
    }
    return { strays, isComplete, hasUnsent, nextOffset: Math.min(firstOffset, search.endOffset) };
  }

  /** Returns the second copies, which may be withdrawn once the next append has made their jobs' positions durable. */
  async #copiesAmong(suspects: Found[]): Promise<{ copies: TicketPlace[]; hasUnsent: boolean }> {
    const { replica, writer, catchUp } = this.#owner;
    const { tracked, inbox } = replica.jobs;
    const copies: TicketPlace[] = [];
    let hasUnsent = false;
    if (suspects.length > 0) await this.#relay.flush(undefined, RELAY_WAIT_MS);
    while (suspects.length > 0) {
      do await catchUp.untilCurrent();
      while (!catchUp.isCurrent);
      writer.checkWritable();
      const moving = inbox.movingTokens();
      for (const { id, place } of suspects.splice(0, COPIES_PER_APPEND)) {
        const job = tracked.jobOfCopy(id, place);
        // The record may be the job's only ticket, if the notice of its move has yet to be applied.
        if (!job || moving?.has(job.token)) continue;
        hasUnsent ||= job.unsent !== undefined;
        if (job.unsent) continue;
        tracked.rewrite(job);
        copies.push({ ...place, onlyUndelivered: true });
      }
      await writer.append(false);
    }
    return { copies, hasUnsent };
  }

  #ticketIn({ topic, partition, queue }: Search, { headers, offset }: RecordData): Found | undefined {
    const tracking = trackingOf(headers);
    const id = headers.findLast(({ key }) => key === JOB_ID_HEADER)?.value;
    if (tracking?.owner !== this.#owner.replica.jobs.queue || !id) return undefined;
    const position = topic.config.delay ? { partition: -1, offset: -1 } : { partition, offset };
    const place = { queue, topic: topic.name, token: tracking.token, turn: tracking.turn, ...position };
    return { id: readUtf8(id), tracking, place };
  }

  async #offsetOf(
    { topic, partition }: Search,
    timestamp: number,
    isolation = READ_COMMITTED,
  ): Promise<number> {
    const { leaders, searchReads } = this.#host;
    const { errorCode, offset } = await searchReads.run(() =>
      leaders.listOffset(topic.id, partition, timestamp, isolation),
    );
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
    return offset;
  }

  /** Yields the committed records that the queue has not finished, batch by batch. */
  async *#unfinishedRecords(
    search: Search,
    fromOffset: number,
    only: readonly number[] | undefined,
  ): AsyncGenerator<RecordData[]> {
    const { topic, partition, queue } = search;
    const { leaders, image, timers, searchReads } = this.#host;
    const stateNow = () =>
      topic.config.delay ? undefined : sharePartitionOf(image(), queue, topic.id, partition);
    const wanted = only && new Set(only);
    const nextFrom = (offset: number) => {
      const first = Math.max(offset, stateNow()?.startOffset ?? 0);
      return only ? (only[firstIndex(only, (each) => each >= first)] ?? NEVER) : first;
    };
    const end = await this.#offsetOf(search, TIMESTAMP.latest);
    let offset = nextFrom(fromOffset);
    if (offset < end) offset = nextFrom(Math.max(offset, await this.#offsetOf(search, TIMESTAMP.earliest)));
    for (; offset < end; offset = nextFrom(offset)) {
      this.#owner.writer.checkLeading();
      const read = { topicId: topic.id, partition, offset, lastFetchedEpoch: -1 };
      const { responses } = await searchReads.run(async () =>
        leaders.fetch(leaders.leaderOf(topic.id, partition), [read], FETCH),
      );
      const fetched = responses[0]?.partitions[0];
      if (fetched?.errorCode !== ERROR_CODE.NONE)
        throw errorFor(fetched?.errorCode ?? ERROR_CODE.UNKNOWN_SERVER_ERROR);
      verifyFetched(fetched.records ?? [], `${topic.name}-${partition}`);
      const aborted = new AbortedBatches(
        (fetched.abortedTransactions ?? []).toSorted((a, b) => a.firstOffset - b.firstOffset),
      );
      for (const batch of (fetched.records ?? []).flatMap(splitBatches)) {
        const header = readBatchHeader(batch);
        offset = lastOffsetOf(header) + 1;
        if (aborted.has(header) || header.attributes & ATTRIBUTE.control) continue;
        await loadCodec(compressionOf(batch));
        const state = stateNow();
        yield decodeRecords(batch).filter(
          (record) =>
            record.offset >= read.offset &&
            wanted?.has(record.offset) !== false &&
            !(state && isFinished(state, record.offset)),
        );
      }
      if (offset <= read.offset) throw new KafkaError('OFFSET_NOT_AVAILABLE');
      await sleep(timers, FETCH_PAUSE_MS);
    }
    // An open transaction can hide a ticket for now.
    if (only && offset < NEVER && offset < (await this.#offsetOf(search, TIMESTAMP.latest, READ_UNCOMMITTED)))
      throw new KafkaError('OFFSET_NOT_AVAILABLE');
    if (!only) search.endOffset = end;
  }
}

const nextRetryMs = (lastMs: number): number =>
  Math.min(DOUBT_RETRY_MS.max, Math.max(DOUBT_RETRY_MS.min, 2 * lastMs));

const keyOf = ({ topic, partition }: Pick<Search, 'topic' | 'partition'>): string =>
  `${topic.id} ${partition}`;
