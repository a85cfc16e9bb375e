/**
 * Finds the keys that have a row in a table but no record in its topic. The rows come from the changelog, because
 * another task may hold them. To bound its memory, each scan covers a range of key hashes, which shrinks until it fits.
 */

import { murmur2, partitionOfKey } from '../../core/protocol/keys/murmur2.ts';
import { textOf } from '../state/packing.ts';
import { utf8 } from '../topology/context.ts';
import type { RawRecord, TableInput } from '../topology/types.ts';
import { awaitSchema, type Context, lookupDeadline } from './context.ts';
import { readRanges } from './read-ranges.ts';

/** A lookup scans one bucket, and a range consists of whole buckets. */
const BUCKETS = 65_536;
/** Each hash costs about 10 bytes. */
const HASHES_MAX = 4_000_000;
/** A task holds the result of one scan until it has deleted those rows. */
const ABSENT_BYTES_MAX = 8_000_000;
const KEY_OVERHEAD_BYTES = 100;

/** The timestamp of each row, by its key. */
type AbsentKeys = Map<string, number>;

/** Runs the scans of all tasks of a session, one at a time. */
export class TableScans {
  readonly #context: Context;
  #last: Promise<unknown> = Promise.resolve();

  constructor(context: Context) {
    this.#context = context;
  }

  /** Yields the absent keys of each range that has any. The task must not read its partition meanwhile. */
  async *absentKeys(table: TableInput, partition: number, signal: AbortSignal): AsyncGenerator<AbsentKeys> {
    for (let from = 0, width = BUCKETS; from < BUCKETS; from += width) {
      yield* await this.#inTurn(async () => {
        signal.throwIfAborted();
        const range = new KeyRange(from, Math.min(from + width, BUCKETS));
        const absent = await scan(this.#context, table, partition, range, signal);
        width = range.to - from;
        return absent.size > 0 ? [absent] : [];
      });
    }
  }

  countTombstones(range: Parameters<typeof readRanges>[1][number], signal: AbortSignal): Promise<number> {
    return this.#inTurn(async () => {
      let count = 0;
      for await (const records of readRanges(this.#context, [range], signal))
        for (const { value } of records) if (value === null) count++;
      return count;
    });
  }

  #inTurn<T>(work: () => Promise<T>): Promise<T> {
    const result = this.#last.then(work);
    this.#last = result.then(
      () => {},
      () => {},
    );
    return result;
  }
}

async function scan(
  context: Context,
  table: TableInput,
  partition: number,
  range: KeyRange,
  signal: AbortSignal,
): Promise<AbsentKeys> {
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
  /** A tombstone that is still there counts, because the task reads it in order. */
  const readKeys = async (visit: (key: string) => void): Promise<void> => {
    for await (const records of read(table.topic))
      for (const record of records) {
        const loading = table.prepare(record);
        if (loading && (await awaitSchema(loading, record))) continue;
        const key = table.keyOf(record);
        if (key !== undefined) visit(key);
      }
  };

  const count = await countOf(table.topic);
  // Only the task that would receive the next record of a key may delete it, or the tombstone could overtake that record.
  const isOwn = (key: string) =>
    !table.repartitionTopic || !table.hasTextKeys || partitionOfKey(utf8(key), count) === partition;
  const isAbsent = (key: string) => isOwn(key) && range.lacks(key);
  await readKeys((key) => isOwn(key) && range.addPresent(key));

  // Changes move from the repartition topic to the changelog, so this order of reading misses none.
  for await (const records of table.repartitionTopic ? read(table.repartitionTopic) : [])
    for (const change of records.map(table.changeOf))
      if (change && isAbsent(change[0])) range.setInTransit(...change);
  for await (const records of read(table.changelog))
    for (const { key, value } of records) {
      const id = textOf(key as Uint8Array);
      range.setRow(id, value ? table.keysOfRow(id, value, isAbsent) : []);
    }
  const absent = range.absent();
  // Meanwhile, other tasks may have added rows, and compaction may have replaced a value with a later one.
  if (absent.size > 0) await readKeys((key) => absent.delete(key));
  return absent;
}

type RowKeys = ReturnType<TableInput['keysOfRow']>;

const bytesOf = (key: string): number => KEY_OVERHEAD_BYTES + key.length;

/** What a scan knows about the keys in a range of buckets. It confuses two keys with a probability of 2^-53. */
class KeyRange {
  to: number;
  readonly #from: number;
  readonly #present: (number[] | undefined)[] = Array(BUCKETS);
  readonly #rows = new Map<string, RowKeys>();
  readonly #inTransit = new Map<string, number | null>();
  #hashes = 0;
  #absentBytes = 0;

  constructor(from: number, to: number) {
    this.#from = from;
    this.to = to;
  }

  addPresent(key: string): void {
    const hash = wideHashOf(key);
    if (!this.#lacksHash(hash)) return;
    this.#present[hash % BUCKETS] ??= [];
    this.#present[hash % BUCKETS]?.push(hash);
    this.#hashes++;
    this.#shrinkToFit();
  }

  /** True if the key is in the range, but not in the topic. */
  lacks(key: string): boolean {
    return this.#lacksHash(wideHashOf(key));
  }

  setInTransit(key: string, timestamp: number | null): void {
    if (!this.#inTransit.has(key)) this.#absentBytes += bytesOf(key);
    this.#inTransit.set(key, timestamp);
    this.#shrinkToFit();
  }

  setRow(id: string, absentKeys: RowKeys): void {
    this.#replaceRow(id, absentKeys);
    this.#shrinkToFit();
  }

  absent(): AbsentKeys {
    const absent = new Map([...this.#rows.values()].flat());
    for (const [key, timestamp] of this.#inTransit)
      if (timestamp === null) absent.delete(key);
      else absent.set(key, timestamp);
    return absent;
  }

  #lacksHash(hash: number): boolean {
    const bucket = hash % BUCKETS;
    return bucket >= this.#from && bucket < this.to && !this.#present[bucket]?.includes(hash);
  }

  #replaceRow(id: string, keys: RowKeys): void {
    for (const [key] of this.#rows.get(id) ?? []) this.#absentBytes -= bytesOf(key);
    for (const [key] of keys) this.#absentBytes += bytesOf(key);
    if (keys.length > 0) this.#rows.set(id, keys);
    else this.#rows.delete(id);
  }

  #shrinkToFit(): void {
    while ((this.#hashes > HASHES_MAX || this.#absentBytes > ABSENT_BYTES_MAX) && this.to - this.#from > 1) {
      this.to = (this.#from + this.to) >>> 1;
      for (const bucket of this.#present.splice(this.to)) this.#hashes -= bucket?.length ?? 0;
      for (const [id, keys] of this.#rows)
        this.#replaceRow(
          id,
          keys.filter(([key]) => this.lacks(key)),
        );
      for (const key of this.#inTransit.keys()) {
        if (this.lacks(key)) continue;
        this.#inTransit.delete(key);
        this.#absentBytes -= bytesOf(key);
      }
    }
  }
}

/** Combines murmur2 with 21 bits of FNV-1a. */
function wideHashOf(key: string): number {
  const bytes = utf8(key);
  let fnv = 0x811c9dc5;
  for (const byte of bytes) fnv = Math.imul(fnv ^ byte, 0x01000193);
  return (fnv >>> 11) * 2 ** 32 + (murmur2(bytes) >>> 0);
}
