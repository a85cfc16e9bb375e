/**
 * Finds the rows of a table whose tombstones expired before it read them, and gives its task those tombstones. The rows
 * come from the changelog, because another task may hold them.
 */

import type { PolledRecord } from '../../client/task-loop.ts';
import { partitionName } from '../../client/topic-partition.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { LookupKeys } from '../../protocol/messages/lookup-keys.ts';
import { murmur2, partitionOfKey } from '../../protocol/murmur2.ts';
import { countOffsets } from '../../protocol/offset-gaps.ts';
import { textOf } from '../state/packing.ts';
import { NO_HEADERS, utf8 } from '../topology/context.ts';
import type { RawRecord, TableInput } from '../topology/types.ts';
import { decodeMetadata } from './commit-metadata.ts';
import { awaitSchema, type Context, lookupDeadline } from './context.ts';
import { resetAdvice, StreamsError } from './failures.ts';
import type { Input } from './input.ts';
import { readRanges } from './read-ranges.ts';
import { TombstoneWatch, tombstoneRetentionOf } from './tombstone-watch.ts';

/**
 * Starts the watch of an input that feeds tables, and queues the deletions that they have missed.
 * @throws StreamsError if a table has missed deletions that cannot be repeated
 */
export async function watchTables(
  context: Context,
  tables: readonly TableInput[],
  input: Input,
  signal: AbortSignal,
): Promise<void> {
  const { admin, cluster, settings, telemetry } = context;
  const { topic, partition, offset } = input;
  const nowMs = cluster.runtime.clock.wallMs();
  const [[start], [end], retentionMs] = await Promise.all([
    admin.listOffsets([input], 'earliest'),
    admin.listOffsets([input], 'latest', { isolationLevel: 'read_committed' }),
    tombstoneRetentionOf(context, topic),
  ]);
  const isCurrent = offset === 0 || input.startMetadata === null || offset >= end.offset;
  const readAtMs = isCurrent ? nowMs : decodeMetadata(input.startMetadata)?.tableReadAtMs;
  if (isCurrent || nowMs - (readAtMs ?? 0) < retentionMs) {
    input.watch = new TombstoneWatch(readAtMs ?? nowMs, retentionMs);
    input.watch.expect(nowMs, end.offset);
    return;
  }
  // A table keeps the rows that retention removes from its topic, and those look like deleted ones.
  const hasRetention = countOffsets(start.gaps, 0, start.offset) > 0;
  const needsEvidence = hasRetention || readAtMs === undefined;
  const isSuspect = !needsEvidence || (await compactedOffsetOf(context, input, signal)) > offset;
  const deleted = new Map<string, number>();
  for (const table of isSuspect ? tables : []) {
    telemetry.info(
      { store: table.name, partition },
      'Comparing a table with its topic, whose tombstones may have expired',
    );
    const absent = await absentKeysOf(context, table, partition, signal);
    if (absent.size === 0) continue;
    const problem = `has ${absent.size} rows that ${topic} no longer has, and it has not read ${partitionName(input)} within delete.retention.ms`;
    if (hasRetention || !table.hasTextKeys)
      reportLoss(context, table, problem, settings.views || !hasRetention);
    else for (const [key, timestamp] of absent) deleted.set(key, timestamp);
  }
  if (deleted.size > 0)
    telemetry.warn(
      { topic, partition, rows: deleted.size },
      'A table has not read its topic within delete.retention.ms, and now deletes the rows that the topic no longer has',
    );
  const tombstone = { topic, partition, offset, value: null, headers: NO_HEADERS };
  // The time of the deletion is unknown. That of the row does not move any watermark.
  input.repair(
    Array.from(deleted, ([key, timestamp]) => ({ ...tombstone, key: utf8(key), timestamp }) as PolledRecord),
  );
  // The tombstone of a row that compaction has not yet removed stays for the whole retention.
  input.watch = new TombstoneWatch(cluster.runtime.clock.wallMs(), retentionMs);
}

/** @throws StreamsError if `isFatal`, unless the application accepts the loss */
export function reportLoss(
  { settings, telemetry }: Context,
  { name }: TableInput,
  problem: string,
  isFatal: boolean,
): void {
  if (isFatal && !settings.acceptChanges.includes(name))
    throw new StreamsError(
      'STATE_LOST',
      `the table "${name}" ${problem}. To rebuild it from the records that remain, ${resetAdvice(settings.applicationId)}. ` +
        `To keep its rows, start once with acceptChanges: ["${name}"]`,
    );
  telemetry.warn(
    { store: name, reason: `it ${problem}` },
    'A table may keep rows that were changed or deleted',
  );
}

/** Returns the offset up to which the leader has compacted a partition. */
function compactedOffsetOf(
  { cluster }: Context,
  { topic, partition }: Input,
  signal: AbortSignal,
): Promise<number> {
  const lookUp = async (): Promise<number> => {
    const {
      partitions: [page],
    } = await cluster.sendHedged(LookupKeys, {
      topic,
      // No record precedes offset 0, so the leader reads nothing.
      partitions: [{ partition, currentLeaderEpoch: -1, offset: 0, leaderEpoch: -1 }],
      keys: [],
      keyPrefixes: [],
      isBackward: true,
      newestOnly: false,
      isolationLevel: 0,
      skipsOpenTransactions: false,
      maxRecords: 1,
      maxBytes: 1,
    });
    if (page.errorCode !== ERROR_CODE.NONE) throw errorFor(page.errorCode, page.errorMessage);
    return page.compactedOffset;
  };
  return cluster.retry(lookupDeadline(cluster), lookUp, signal).catch((error: unknown) => {
    // An early release of the nodes cannot say.
    if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return 0;
    throw error;
  });
}

/** Returns the keys that have a row in the table but no value in its topic, with the timestamps of those rows. */
async function absentKeysOf(
  context: Context,
  table: TableInput,
  partition: number,
  signal: AbortSignal,
): Promise<Map<string, number>> {
  const { admin, cluster } = context;
  const countOf = async (topic: string) =>
    (await cluster.topic(topic, lookupDeadline(cluster))).partitions.length;
  async function* read(topic: string): AsyncGenerator<RawRecord[]> {
    const numbers = table.repartitionTopic ? [...Array(await countOf(topic)).keys()] : [partition];
    // A transaction of another application may stay open for minutes.
    const isolationLevel = topic === table.topic ? 'read_committed' : 'read_uncommitted';
    const ends = await admin.listOffsets(
      numbers.map((each) => ({ topic, partition: each })),
      'latest',
      { isolationLevel },
    );
    yield* readRanges(
      context,
      ends.map((end) => ({ ...end, from: 0, to: end.offset })),
      signal,
    );
  }
  /** A tombstone that is still there needs a repair too, because it may expire before the task reaches it. */
  const readKeys = async (visit: (key: string) => void): Promise<void> => {
    for await (const records of read(table.topic))
      for (const record of records) {
        const loading = table.prepare(record);
        if (loading && (await awaitSchema(loading, record))) continue;
        const key = record.value === null && table.hasTextKeys ? undefined : table.keyOf(record);
        if (key !== undefined) visit(key);
      }
  };

  const present = new KeyHashes();
  await readKeys((key) => present.add(key));
  const count = await countOf(table.topic);
  // Only the task that would receive the next record of a key may delete it, or the tombstone could overtake that record.
  const isOwn = (key: string) =>
    !table.repartitionTopic || !table.hasTextKeys || partitionOfKey(utf8(key), count) === partition;
  const isAbsent = (key: string) => !present.has(key) && isOwn(key);

  // Changes move from the repartition topic to the changelog, so this order of reading misses none.
  const inTransit = new Map<string, number | null>();
  for await (const records of table.repartitionTopic ? read(table.repartitionTopic) : [])
    for (const change of records.map(table.changeOf))
      if (change && isAbsent(change[0])) inTransit.set(...change);
  const rows = new Map<string, ReturnType<TableInput['keysOfRow']>>();
  for await (const records of read(table.changelog))
    for (const { key, value } of records) {
      const id = textOf(key as Uint8Array);
      const keys = value ? table.keysOfRow(id, value).filter(([each]) => isAbsent(each)) : [];
      if (keys.length > 0) rows.set(id, keys);
      else rows.delete(id);
    }
  const absent = new Map([...rows.values()].flat());
  for (const [key, timestamp] of inTransit)
    if (timestamp === null) absent.delete(key);
    else absent.set(key, timestamp);
  // Meanwhile, other tasks may have added rows, and compaction may have replaced a value with a later one.
  if (absent.size > 0) await readKeys((key) => absent.delete(key));
  return absent;
}

/** A lookup scans one bucket, which has about 80 hashes for 5 million keys. */
const BUCKETS = 65_536;

/** A set that costs about 10 bytes for each key. It confuses two keys with a probability of 2^-53. */
class KeyHashes {
  readonly #buckets: (number[] | undefined)[] = Array(BUCKETS);

  add(key: string): void {
    const hash = wideHashOf(key);
    const bucket = this.#buckets[hash % BUCKETS];
    if (!bucket) this.#buckets[hash % BUCKETS] = [hash];
    else if (!bucket.includes(hash)) bucket.push(hash);
  }

  has(key: string): boolean {
    const hash = wideHashOf(key);
    return this.#buckets[hash % BUCKETS]?.includes(hash) ?? false;
  }
}

/** Combines murmur2 with 21 bits of FNV-1a. */
function wideHashOf(key: string): number {
  const bytes = utf8(key);
  let fnv = 0x811c9dc5;
  for (const byte of bytes) fnv = Math.imul(fnv ^ byte, 0x01000193);
  return (fnv >>> 11) * 2 ** 32 + (murmur2(bytes) >>> 0);
}
