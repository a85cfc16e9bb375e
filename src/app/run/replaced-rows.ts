/**
 * Finds the rows that compaction has yet to remove. A view skips them, because a row from before a migration may fit
 * neither its schema nor its query.
 */

import type { Odradek } from '../../client/node.ts';
import type { Position } from '../view-topology.ts';

const POLL_MS = 100;
/** Limits the memory of a scan. The past rows of a partition's further keys are not skipped. */
const KEYS_MAX = 1_000_000;
/** Longer scans take turns, or each view would hold the keys of the same table at once. */
const PARALLEL_RECORDS_MAX = 10_000;
const lastScans = new WeakMap<Odradek, Promise<unknown>>();
const WORD_BITS = 32;
const latin1 = new TextDecoder('latin1');
/** A key that is not UTF-8 is left to the view's `onError`. */
const ANY_BYTES = { deserialize: (bytes: Uint8Array): string => latin1.decode(bytes) };

/** Reads each partition from its position in `from`, or else from its start. Returns whether a record has a successor. */
export async function findReplacedRows(
  client: Odradek,
  topics: readonly string[],
  from: readonly Position[],
  signal: AbortSignal,
): Promise<(record: Position) => boolean> {
  const admin = client.admin();
  const found = new Map<string, Map<number, number>[]>();
  for (const topic of topics) {
    const [{ partitions }] = await admin.describeTopics([topic]);
    const all = partitions.map(({ partition }) => ({ topic, partition }));
    const bitmaps: Map<number, number>[] = [];
    for (const { partition, offset: end } of await admin.listOffsets(all, 'latest', {
      isolationLevel: 'read_committed',
    })) {
      const offset = from.find((each) => each.topic === topic && each.partition === partition)?.offset ?? 0;
      if (end - offset <= 1) continue;
      const read = () => scan(client, { topic, partition, offset }, end, signal);
      bitmaps[partition] = await (end - offset > PARALLEL_RECORDS_MAX ? inTurn(client, read) : read());
    }
    found.set(topic, bitmaps);
  }
  return ({ topic, partition, offset }) =>
    ((found.get(topic)?.[partition]?.get(wordOf(offset)) ?? 0) & bitOf(offset)) !== 0;
}

function inTurn<T>(client: Odradek, read: () => Promise<T>): Promise<T> {
  const result = (lastScans.get(client) ?? Promise.resolve()).then(read, read);
  lastScans.set(client, result);
  return result;
}

const wordOf = (offset: number): number => Math.floor(offset / WORD_BITS);
const bitOf = (offset: number): number => 1 << (offset % WORD_BITS);

/** Returns the replaced offsets as a sparse bitmap. */
async function scan(
  client: Odradek,
  start: Position,
  end: number,
  signal: AbortSignal,
): Promise<Map<number, number>> {
  const { topic, partition } = start;
  const newest = new Map<string, number>();
  const bitmap = new Map<number, number>();
  const consumer = client.consumer({
    key: ANY_BYTES,
    isolationLevel: 'read_committed',
    autoOffsetReset: 'earliest',
  });
  try {
    await consumer.assign([{ topic, partition }]);
    if (start.offset > 0) consumer.seek(start);
    while (!signal.aborted && (await consumer.position({ topic, partition })) < end)
      for (const { key, offset } of await consumer.poll(POLL_MS)) {
        if (key === null) continue;
        const former = newest.get(key);
        if (former !== undefined)
          bitmap.set(wordOf(former), (bitmap.get(wordOf(former)) ?? 0) | bitOf(former));
        if (former !== undefined || newest.size < KEYS_MAX) newest.set(key, offset);
      }
  } finally {
    await consumer.close();
  }
  return bitmap;
}
