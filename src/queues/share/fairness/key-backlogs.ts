/** Finds the keys with the most unfinished records in a fair partition, for the admin API. */

import { isolate } from '../../../core/platform/isolation.ts';
import { jobTimeMs } from '../../../core/platform/time/job-time.ts';
import { sleep } from '../../../core/platform/time/retry.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import {
  backlogOf,
  LISTED_KEY_BYTES_MAX,
  type ListedShareKey,
  type ListShareKeysRequest,
  type ListShareKeysResponse,
} from '../../protocol/messages/list-share-keys.ts';
import { SHARE_RECORD_STATES } from '../../protocol/messages/share-records.ts';
import { readBatches } from '../batch-cache.ts';
import { stateOf } from '../listing.ts';
import type { ShareHost } from '../partition/context.ts';
import { NO_KEY, type RangeList, sizeOf, UNSCANNED } from '../range-list.ts';
import { readRulesOf, type SharePartition } from '../share-partition.ts';
import type { KeyTurns } from './key-turns.ts';
import { RankHeap } from './rank-heap.ts';

/** Bounds the offsets that one request checks for records that were discarded in the middle of a line. */
const RECOUNTED_OFFSETS_MAX = 200_000;
/** A request waits this long for the indexer, and then returns partial counts. */
const INDEX_WAIT_MS = 1_000;
const INDEX_POLL_MS = 10;

interface KeyBacklog extends Record<(typeof SHARE_RECORD_STATES)[number], number> {
  readonly hash: number;
  /** The offset of a record with the key. */
  readonly offset: number;
}

/** @throws KafkaError if the partition is closed meanwhile, or its log cannot be read */
export async function listKeys(
  host: ShareHost,
  partition: SharePartition,
  request: ListShareKeysRequest,
): Promise<ListShareKeysResponse> {
  const { clock, timers } = host;
  const deadlineMs = clock.monotonicMs() + INDEX_WAIT_MS;
  partition.update();
  while (partition.fair?.indexer.isBusy && clock.monotonicMs() < deadlineMs)
    await sleep(timers, INDEX_POLL_MS);
  const { fair, window, isClosed, isolation } = partition;
  if (isClosed || !fair) throw new KafkaError('NOT_LEADER_OR_FOLLOWER');
  const nowMs = jobTimeMs(clock);
  const { isBehind } = fair.indexer;
  const { largest, hasMore, isExact } = isolate(isolation, () =>
    largestBacklogs(fair.turns, window.ranges, request, nowMs),
  );
  const unnamed = request.hashes.length > 0 ? [] : largest.filter(({ hash }) => hash !== NO_KEY);
  const names = await readKeys(
    host,
    partition,
    unnamed.map(({ offset }) => offset),
  );
  const keys = largest
    .filter((each) => !unnamed.includes(each) || names.has(each.offset))
    .map(
      ({ offset, ...counts }): ListedShareKey => ({
        ...counts,
        key: names.get(offset) ?? null,
        limitedUntilMs:
          counts.hash === NO_KEY
            ? 0
            : Math.ceil(
                fair.group.ledger.allowanceOf(counts.hash, window.config.fairness?.rateLimit, nowMs).untilMs,
              ),
      }),
    );
  return { keys, hasMore, isExact: isExact && !isBehind };
}

function largestBacklogs(
  turns: KeyTurns,
  { items, parked }: RangeList,
  { keysMax, hashes }: ListShareKeysRequest,
  jobTimeMs: number,
) {
  const inWindow = new Map<number, KeyBacklog>();
  const backlogAt = (hash: number, offset: number) =>
    inWindow.get(hash) ?? { hash, offset, waiting: 0, running: 0, retrying: 0 };
  for (const range of items) {
    if (range.state === 'finished') continue;
    const backlog = backlogAt(range.key, range.firstOffset);
    backlog[SHARE_RECORD_STATES[stateOf(range, { jobTimeMs })] ?? 'waiting'] += sizeOf(range);
    inWindow.set(range.key, backlog);
  }
  const hasUnknownKeys = inWindow.delete(UNSCANNED);

  const wanted = new Set(hashes);
  const heap = new RankHeap<KeyBacklog>();
  let candidates = 0;
  const consider = (backlog: KeyBacklog) => {
    if (wanted.size > 0 && !wanted.has(backlog.hash)) return;
    if (++candidates > keysMax) {
      if (backlogOf(backlog) <= heap.firstRank) return;
      heap.pop();
    }
    heap.push(backlog, backlogOf(backlog));
  };

  // A discarded record stays in its line until it is the head, so the lines exceed the parked records by that many.
  const lines = [...turns.rotation.lines.values()].filter((line) => Number.isFinite(turns.headOf(line)));
  let discarded = lines.reduce((sum, { size }) => sum + size, 0) - parked.size;
  let budget = RECOUNTED_OFFSETS_MAX;
  for (const line of lines) {
    let waiting = line.size;
    if (discarded > 0 && line.size <= budget) {
      waiting = line.countIn(parked);
      budget -= line.size;
      discarded -= line.size - waiting;
    }
    const backlog = backlogAt(line.key, line.head);
    backlog.waiting += waiting;
    inWindow.delete(line.key);
    consider(backlog);
  }
  for (const backlog of inWindow.values()) consider(backlog);

  const largest: KeyBacklog[] = [];
  for (let next = heap.pop(); next; next = heap.pop()) largest.unshift(next);
  return { largest, hasMore: candidates > keysMax, isExact: discarded === 0 && !hasUnknownKeys };
}

/** Returns the keys by offset, except those of records that were finished and deleted meanwhile. */
async function readKeys(
  host: ShareHost,
  { log, groupId, topicId }: SharePartition,
  offsets: readonly number[],
): Promise<Map<number, Uint8Array>> {
  const rules = readRulesOf(host.image(), groupId, topicId);
  const wanted = new Set(offsets);
  const keys = new Map<number, Uint8Array>();
  for (const offset of offsets) {
    if (keys.has(offset) || offset < log.logStartOffset) continue;
    try {
      const [batch] = await readBatches(log, offset, 1, rules);
      for (const cursor = batch?.cursor(); cursor?.next();) {
        if (!wanted.has(cursor.offset)) continue;
        const { bytes, keyStart, keyEnd } = cursor;
        keys.set(
          cursor.offset,
          new Uint8Array(bytes.subarray(keyStart, Math.min(keyEnd, keyStart + LISTED_KEY_BYTES_MAX))),
        );
      }
    } catch (error) {
      if (!(error instanceof KafkaError && error.code === 'OFFSET_OUT_OF_RANGE')) throw error;
    }
    // Cached reads do not yield, and each batch may have to be decompressed.
    await new Promise<void>((resolve) => host.timers.soon(resolve));
  }
  return keys;
}
