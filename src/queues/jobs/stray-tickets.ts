/**
 * Finds and withdraws the tickets that no job can use any more, so that their erasure needs no worker. It reads the
 * queues, because no status has the position of a second copy, or of a ticket whose withdrawal has failed.
 */

import type { TopicImage } from '../../cluster/metadata/image.ts';
import { sharePartitionOf } from '../../cluster/metadata/sections/share-state.ts';
import { isFinished } from '../../cluster/metadata/share-ranges.ts';
import { asError } from '../../platform/as-error.ts';
import { InvariantError } from '../../platform/assert.ts';
import { type ErasureSchedule, graceMsOf } from '../../platform/erasure.ts';
import { sleep } from '../../platform/time/retry.ts';
import { readUtf8 } from '../../protocol/bytes/utf8.ts';
import { loadCodec } from '../../protocol/codecs/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { JOB_ID_HEADER } from '../../protocol/queues/delay-headers.ts';
import { trackedDelayKey, trackingOf } from '../../protocol/queues/job-tracking.ts';
import { AbortedBatches } from '../../protocol/reading/aborted-batches.ts';
import { verifyFetched } from '../../protocol/reading/verify-fetched.ts';
import {
  ATTRIBUTE,
  compressionOf,
  lastOffsetOf,
  readBatchHeader,
  splitBatches,
} from '../../protocol/records/record-batch.ts';
import { decodeRecords, type RecordData } from '../../protocol/records/record-decoder.ts';
import type { CatchUp } from './catch-up.ts';
import type { JobHost } from './host.ts';
import type { Relay } from './relay.ts';
import type { StatusWriter } from './status-writer.ts';
import type { StatusReplica } from './store/status-replica.ts';
import type { TicketPlace } from './tracked-job.ts';

const READ_COMMITTED = 1;
const TIMESTAMP = { latest: -1, earliest: -2 };
const FETCH = { isolationLevel: READ_COMMITTED, maxWaitMs: 0, maxBytes: 2 ** 18, partitionMaxBytes: 2 ** 18 };
const FETCH_PAUSE_MS = 20;
/** The tickets that one search of a partition withdraws. */
const FOUND_MAX = 50_000;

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
  dueMs: number;
  /** The start of the last search that was complete, and found nothing left by the one before. */
  clearedMs: number;
  /** The first ticket that the last search has found. */
  firstKey?: string | undefined;
  retryMs?: number | undefined;
}

export class StrayTickets {
  readonly #host: JobHost;
  readonly #schedule: ErasureSchedule;
  readonly #owner: Owner;
  readonly #relay: Relay;
  #searches = new Map<string, Search>();
  #nextRunMs = 0;

  constructor(host: JobHost, schedule: ErasureSchedule, owner: Owner, relay: Relay) {
    this.#host = host;
    this.#schedule = schedule;
    this.#owner = owner;
    this.#relay = relay;
  }

  get isOverdue(): boolean {
    const beforeMs = this.#host.clock.monotonicMs() - this.#schedule.deadlineMs / 2;
    return [...this.#searches.values()].some(({ clearedMs }) => clearedMs < beforeMs);
  }

  /** Starts the searches that are due. Each partition is searched once in `batchMs`. */
  tick(): void {
    const { replica } = this.#owner;
    // Below the feature level of job records, tickets have no turns.
    if (this.#host.clock.monotonicMs() < this.#nextRunMs || !replica.jobs.rules.hasRecords()) return;
    this.#nextRunMs = Number.POSITIVE_INFINITY;
    this.#run().catch((error: unknown) => replica.onFailure(error));
  }

  async #run(): Promise<void> {
    const { clock, logger } = this.#host;
    const { batchMs, checkMs } = this.#schedule;
    this.#searches = new Map(this.#currentSearches());
    for (const search of this.#searches.values()) {
      const startMs = clock.monotonicMs();
      if (startMs < search.dueMs || this.#owner.replica.closing) continue;
      const isCleared = await this.#clear(search).catch((error: unknown) => {
        if (error instanceof InvariantError) throw error;
        const fields = { topic: search.topic.name, reason: asError(error).message };
        logger.debug(fields, 'Postponed the search for records of removed jobs');
        return false;
      });
      if (isCleared) search.clearedMs = startMs;
      search.retryMs = isCleared ? undefined : Math.min(batchMs, 2 * (search.retryMs ?? checkMs));
      search.dueMs = startMs + (search.retryMs ?? batchMs);
    }
    this.#nextRunMs = clock.monotonicMs() + checkMs;
  }

  *#currentSearches(): Generator<[string, Search]> {
    const { clock, image, random } = this.#host;
    const nowMs = clock.monotonicMs();
    // A failover gives a node many queues at once.
    const spreadMs = Math.min(this.#schedule.batchMs, graceMsOf(this.#schedule));
    for (const name of this.#owner.replica.jobs.topic.config.jobs?.targets ?? []) {
      const topic = image().topicByName(name);
      const queue = topic?.config.delay ? /^(.+)\.delayed$/.exec(name)?.[1] : topic?.config.queueGroup;
      if (!topic || queue === undefined || topic.config.holdsDeadLetters) continue;
      for (const partition of topic.partitions.keys()) {
        const key = `${topic.id} ${partition}`;
        const known = this.#searches.get(key);
        yield [
          key,
          known ?? { topic, partition, queue, dueMs: nowMs + random.float() * spreadMs, clearedMs: nowMs },
        ];
      }
    }
  }

  /** Returns false if tickets may remain. */
  async #clear(search: Search): Promise<boolean> {
    const { replica, writer, catchUp } = this.#owner;
    const { topic, partition, firstKey } = search;
    const epochNow = () => this.#host.image().partition(topic.id, partition)?.leaderEpoch;
    const epoch = epochNow();
    const found = new Map<string, TicketPlace>();
    let isComplete = true;
    for await (const records of this.#unfinishedRecords(search)) {
      do await catchUp.untilCurrent();
      while (!catchUp.isCurrent);
      for (const record of records) {
        // In a delay topic, only the newest record of a key counts.
        const key = topic.config.delay && record.key ? readUtf8(record.key) : `${record.offset}`;
        found.delete(key);
        const place = this.#strayIn(search, record);
        if (!place || (topic.config.delay && key !== trackedDelayKey(place))) continue;
        if (found.size < FOUND_MAX) found.set(key, place);
        else isComplete = false;
      }
      replica.maintain();
    }
    [search.firstKey] = found.keys();
    if (found.size === 0) return isComplete;
    // A deposed owner does not know newer jobs, and a cancellation that is not durable can be undone.
    writer.checkWritable();
    await writer.append(true);
    // Under another leader, the offsets may name other records.
    if (epochNow() !== epoch) return false;
    await this.#relay.withdraw([...found.values()]);
    return isComplete && (firstKey === undefined || !found.has(firstKey));
  }

  #strayIn({ topic, partition, queue }: Search, { headers, offset }: RecordData): TicketPlace | undefined {
    const { jobs } = this.#owner.replica;
    const tracking = trackingOf(headers);
    const id = headers.findLast(({ key }) => key === JOB_ID_HEADER)?.value;
    if (tracking?.owner !== jobs.queue || !id) return undefined;
    const position = topic.config.delay ? { partition: -1, offset: -1 } : { partition, offset };
    const place = { queue, topic: topic.name, token: tracking.token, turn: tracking.turn, ...position };
    return jobs.tracked.isStray(readUtf8(id), tracking, place) ? place : undefined;
  }

  /** Yields the committed records that the queue has not finished, batch by batch. */
  async *#unfinishedRecords({ topic, partition, queue }: Search): AsyncGenerator<RecordData[]> {
    const { leaders, image, timers } = this.#host;
    const stateNow = () =>
      topic.config.delay ? undefined : sharePartitionOf(image(), queue, topic.id, partition);
    const offsetOf = async (timestamp: number) => {
      const { errorCode, offset } = await leaders.listOffset(topic.id, partition, timestamp, READ_COMMITTED);
      if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
      return offset;
    };
    const end = await offsetOf(TIMESTAMP.latest);
    for (let offset = await offsetOf(TIMESTAMP.earliest); ; await sleep(timers, FETCH_PAUSE_MS)) {
      offset = Math.max(offset, stateNow()?.startOffset ?? 0);
      if (offset >= end) return;
      this.#owner.writer.checkLeading();
      const read = { topicId: topic.id, partition, offset, lastFetchedEpoch: -1 };
      const { responses } = await leaders.fetch(leaders.leaderOf(topic.id, partition), [read], FETCH);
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
          (record) => record.offset >= read.offset && !(state && isFinished(state, record.offset)),
        );
      }
      if (offset <= read.offset) throw new KafkaError('OFFSET_NOT_AVAILABLE');
    }
  }
}
