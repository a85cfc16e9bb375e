/** Lists, counts, redrives and purges the dead letters of a queue. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { describeTopics } from '../../../core/client/admin/topics.ts';
import { ClientError } from '../../../core/client/errors.ts';
import { shown } from '../../../core/client/option-rules.ts';
import { firstIndex } from '../../../core/platform/binary-search.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { CountRecords } from '../../../core/protocol/messages/count-records.ts';
import type { RecordData } from '../../../core/protocol/records/record-decoder.ts';
import { trackingOf } from '../../protocol/job-tracking.ts';
import {
  DEAD_LETTER_IDS_PER_REQUEST_MAX,
  FindDeadLetters,
} from '../../protocol/messages/find-dead-letters.ts';
import { checkQueueName } from '../names.ts';
import { checkOwner } from '../ownership.ts';
import { deadLetterOf, filterOf, invalid, jobOf, Matcher, parsePosition } from './dead-letter-records.ts';
import { LetterOwners } from './letter-owners.ts';
import {
  atLeader,
  jobTopics,
  offsetOf,
  type PartitionRef,
  partitionsOf,
  readCommitted,
} from './partition-reads.ts';
import { type DeadPartition, type Removal, RemovalLog } from './removal-log.ts';
import type {
  DeadLetter,
  DeadLetterPage,
  DeadLetterSelection,
  ListDeadLettersOptions,
  RemoveDeadLettersOptions,
  RemovedDeadLetters,
} from './types.ts';

const PAGE_LETTERS_MAX = 1_000;
/** The bytes that one page reads, and that one transaction moves. A listed page therefore fits one transaction. */
const BYTES_MAX = 16 * 1024 * 1024;
const TRANSACTION_LETTERS_MAX = 5_000;

interface Found {
  readonly partition: number;
  readonly offset: number;
  readonly bytes: number;
  readonly letter: DeadLetter;
}

export function checkLetterLimit(limit: number): void {
  if (!Number.isInteger(limit) || limit < 1 || limit > PAGE_LETTERS_MAX)
    throw invalid(`limit must be an integer from 1 to ${PAGE_LETTERS_MAX}, not ${shown(limit)}`);
}

export async function listDeadLetters(
  calls: AdminCalls,
  queue: string,
  { limit = 100, from = '0:0', ...filter }: ListDeadLettersOptions,
): Promise<DeadLetterPage> {
  checkQueueName(queue);
  checkLetterLimit(limit);
  const matcher = new Matcher(filter, calls.cluster.runtime.clock.wallMs());
  const start = parsePosition(from);
  const log = await RemovalLog.open(calls, queue);
  const partitions = ((await log?.read()) ?? [])
    .slice(start.partition)
    .map((each, i) => (i === 0 ? { ...each, removed: each.removed.withAllBelow(start.offset) } : each));
  const letters: DeadLetter[] = [];
  let bytesRead = 0;
  for await (const { letter, bytes } of scan(calls, partitions, matcher)) {
    const isMatch = matcher.matches(letter);
    if (bytesRead >= BYTES_MAX || (isMatch && letters.length === limit))
      return { letters, next: letter.position };
    if (isMatch) letters.push(letter);
    bytesRead += bytes;
  }
  return { letters, next: undefined };
}

export async function countDeadLetters(calls: AdminCalls, queue: string): Promise<number> {
  const log = await RemovalLog.open(calls, queue);
  const counts = await Promise.all(((await log?.read()) ?? []).map((each) => countIn(calls, each)));
  return counts.reduce((sum, count) => sum + count, 0);
}

async function countIn(calls: AdminCalls, of: DeadPartition): Promise<number> {
  const { cluster } = calls;
  const { deadlineMs } = calls.limits();
  const request = { topic: of.topic, partition: of.partition, fromOffset: of.removed.floor };
  do {
    const { count, fromOffset, isExact } = await atLeader(calls, of, (id) =>
      cluster.send(id, CountRecords, request),
    );
    if (isExact) return Math.max(0, count - of.removed.countFrom(fromOffset));
  } while (cluster.runtime.clock.monotonicMs() < deadlineMs);
  throw new ClientError('TIMED_OUT', 'the leader is still counting the records', { retriable: true });
}

interface RemovalOptions extends RemoveDeadLettersOptions {
  /** Gets each dead letter that this call has removed, and none that another operator took first. */
  readonly onRemoved?: ((letter: DeadLetter) => void) | undefined;
}

/** With `tokens`, only the dead letters of those tracked jobs are removed. */
export async function removeDeadLetters(
  calls: AdminCalls,
  queue: string,
  action: 'redrive' | 'purge',
  selection: DeadLetterSelection,
  { onProgress, onRemoved }: RemovalOptions,
  tokens?: ReadonlySet<string>,
): Promise<RemovedDeadLetters> {
  checkQueueName(queue);
  const matcher = new Matcher(filterOf(selection), calls.cluster.runtime.clock.wallMs());
  const result = { count: 0, skipped: 0 };
  const log = await RemovalLog.open(calls, queue);
  if (log === undefined) return result;
  // Removing dead letters deletes records, which must not happen to an unrelated topic.
  await checkOwner(calls, queue, 'dead');
  // Fail at once if the queue is gone. The producer would wait for its topic to appear.
  if (action === 'redrive') await describeTopics(calls, [queue]);
  const targets = action === 'redrive' ? (await jobTopics(calls, queue)).flatMap(partitionsOf) : undefined;
  const owners = new LetterOwners(calls, queue);
  const isRemovable = (letter: DeadLetter) => {
    if (!matcher.matches(letter) || tokens?.has(trackingOf(letter.headers)?.token ?? '') === false)
      return false;
    if (action === 'purge' || letter.hasPayload) return true;
    result.skipped++;
    return false;
  };
  /** Returns false if a job is too large for its topic. */
  const tryRemove = (batch: readonly Found[], form?: 'compressed' | 'bare') => {
    let remaining = batch;
    return log
      .update(
        async (current): Promise<Removal> => {
          // Another operator may have removed some of the batch since it was read.
          remaining = batch.filter(({ partition, offset }) => !current[partition]?.removed.has(offset));
          const letters = targets ? remaining.map(({ letter }) => letter) : [];
          return {
            partitions: await Promise.all(current.map((each) => without(calls, each, remaining))),
            count: remaining.length,
            jobs: letters.map((letter) => jobOf(letter, queue, targets ?? [], form === 'bare')),
            notices: (written) => owners.commandsFor(letters, written),
          };
        },
        form === 'compressed' ? 'gzip' : 'none',
      )
      .then(
        (count) => {
          result.count += count;
          for (const { letter } of remaining) onRemoved?.(letter);
          return true;
        },
        (error: unknown) => (targets && isTooLarge(error) ? false : Promise.reject(error)),
      );
  };
  const remove = async (batch: readonly Found[]): Promise<void> => {
    if (await tryRemove(batch)) return;
    const half = batch.length >> 1;
    if (half > 0) for (const part of [batch.slice(0, half), batch.slice(half)]) await remove(part);
    // The job may have fitted only because its producer compressed it, or because it had no id header.
    else if (!(await tryRemove(batch, 'compressed')) && !(await tryRemove(batch, 'bare'))) result.skipped++;
  };
  const partitions = await log.read();
  try {
    for await (const batch of inBatches(scan(calls, partitions, matcher), isRemovable)) {
      await remove(batch);
      if (!targets) await owners.onPurged(batch.map(({ letter }) => letter));
      onProgress?.(result.count);
    }
  } catch (error) {
    if (!(await log.isOutdated().catch(() => false))) throw error;
    // A planned switch has aborted the transaction. The new primary has all earlier ones.
    const options = { onProgress: (count: number) => onProgress?.(result.count + count), onRemoved };
    const rest = await removeDeadLetters(calls, queue, action, selection, options, tokens);
    return { ...rest, count: result.count + rest.count };
  }
  await Promise.all([log.freeSpace(), targets && owners.applied()]);
  return result;
}

/** A job that cannot be compressed, because the client has no codec, stays too large. */
function isTooLarge(error: unknown): boolean {
  const code = error instanceof KafkaError ? error.code : undefined;
  if (code === 'MESSAGE_TOO_LARGE' || code === 'UNSUPPORTED_COMPRESSION_TYPE') return true;
  return error instanceof Error && isTooLarge(error.cause);
}

/**
 * Yields the remaining dead letters at the selected positions. The end offsets are fixed first, so that a redrive
 * terminates even if its jobs fail again immediately.
 */
async function* scan(
  calls: AdminCalls,
  partitions: readonly DeadPartition[],
  matcher: Matcher,
): AsyncGenerator<Found> {
  const ends = await Promise.all(partitions.map((each) => offsetOf(calls, each, 'stable')));
  for (const [i, of] of partitions.entries()) {
    const { partition, removed } = of;
    const skip = (offset: number) => matcher.skip(partition, removed.skip(offset));
    for await (const record of readCandidates(calls, of, ends[i] ?? 0, skip, matcher.idHashes))
      yield { partition, offset: record.offset, bytes: sizeOf(record), letter: deadLetterOf(of, record) };
  }
}

/** Like `readCommitted`, but omits the records that have other ids according to the leader's index. */
async function* readCandidates(
  calls: AdminCalls,
  of: PartitionRef,
  end: number,
  skip: (offset: number) => number,
  idHashes: number[] | undefined,
): AsyncGenerator<RecordData> {
  let fromOffset = skip(0);
  const usesIndex = idHashes !== undefined && idHashes.length <= DEAD_LETTER_IDS_PER_REQUEST_MAX;
  for (let searched = 0; usesIndex && fromOffset < end; fromOffset = Math.max(fromOffset, searched)) {
    const request = { topic: of.topic, partition: of.partition, fromOffset, idHashes };
    const found = await atLeader(calls, of, (id) => calls.cluster.send(id, FindDeadLetters, request)).catch(
      (error: unknown) =>
        error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION'
          ? undefined
          : Promise.reject(error),
    );
    if (!found || found.endOffset <= searched) break;
    searched = found.endOffset;
    const offsets = found.offsets.filter((offset) => skip(offset) === offset);
    yield* readCommitted(calls, of, end, (from) => offsets[firstIndex(offsets, (at) => at >= from)] ?? end);
  }
  yield* readCommitted(calls, of, end, (offset) => skip(Math.max(offset, fromOffset)));
}

const sizeOf = ({ key, value, headers }: RecordData): number =>
  [{ key, value }, ...headers].reduce(
    (sum, each) => sum + 2 + (each.key?.length ?? 0) + (each.value?.length ?? 0),
    0,
  );

async function* inBatches(
  all: AsyncIterable<Found>,
  isWanted: (letter: DeadLetter) => boolean,
): AsyncGenerator<Found[]> {
  let batch: Found[] = [];
  let bytes = 0;
  for await (const found of all) {
    if (!isWanted(found.letter)) continue;
    batch.push(found);
    bytes += found.bytes;
    if (batch.length < TRANSACTION_LETTERS_MAX && bytes < BYTES_MAX) continue;
    yield batch;
    [batch, bytes] = [[], 0];
  }
  if (batch.length > 0) yield batch;
}

/** Marks dead letters as removed, and raises the floor to the oldest remaining one, which keeps the state small. */
async function without(
  calls: AdminCalls,
  of: DeadPartition,
  found: readonly Found[],
): Promise<DeadPartition> {
  const offsets = found.filter(({ partition }) => partition === of.partition).map(({ offset }) => offset);
  if (offsets.length === 0) return of;
  const removed = of.removed.with(offsets);
  const end = await offsetOf(calls, of, 'stable');
  const oldest = await readCommitted(calls, of, end, (offset) => removed.skip(offset)).next();
  return { ...of, removed: removed.withAllBelow(oldest.done ? end : oldest.value.offset) };
}
