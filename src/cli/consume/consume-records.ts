import type { ConsumerRecord, PartitionOffset, TopicPartition } from '../../client/node.ts';
import { type EndGoal, EndWatch } from '../../core/client/consumer/end-watch.ts';
import type { Decoded } from '../../schemas/serdes/typed.ts';

/** The printable bytes of a key or value: the raw bytes, or JSON if it was decoded with a schema. */
export interface Content extends Uint8Array {
  readonly decoded?: Decoded;
}

export type BytesRecord = ConsumerRecord<Content, Content>;

/** The consumer methods that the `consume` command uses. */
export interface RecordSource {
  poll(timeoutMs: number, options: { readonly signal: AbortSignal }): Promise<BytesRecord[]>;
  assignment(): TopicPartition[];
  position(partition: TopicPartition): Promise<number>;
  seek(to: PartitionOffset): void;
  pause(partitions: readonly TopicPartition[]): void;
}

export interface ConsumeGoal {
  /** Reading stops after this many records. */
  readonly recordsMax: number;
  /** The offsets at which to stop. If undefined, consumption continues indefinitely. */
  readonly end: EndGoal | undefined;
  /** Selects the records that are written and counted; all of them by default. */
  readonly matches?: (record: BytesRecord) => boolean;
}

const POLL_MS = 500;

/**
 * Polls and writes records until the goal is reached, the signal aborts, or `write` returns false because the
 * output is closed. The consumer seeks back to any unwritten records, so that their offsets are not
 * committed.
 */
export async function consumeRecords(
  source: RecordSource,
  write: (records: readonly BytesRecord[]) => Promise<boolean>,
  goal: ConsumeGoal,
  signal: AbortSignal,
): Promise<void> {
  const end = goal.end && new EndWatch(source, goal.end);
  let left = goal.recordsMax;
  let isIdle = false;
  while (left > 0 && !signal.aborted) {
    if (await end?.reached(isIdle)) return;
    const polled = await pollUnlessAborted(source, signal);
    const wanted = end ? polled.filter((record) => end.includes(record)) : polled;
    const { records, done } = select(wanted, left, goal.matches);
    isIdle = done.length === 0;
    left -= records.length;
    let isWritten = false;
    try {
      isWritten = records.length === 0 || (await write(records));
    } finally {
      putBack(source, polled, isWritten ? done : []);
    }
    if (!isWritten) return;
  }
}

/**
 * Seeks each partition back to its first record that was polled but not processed, so that the next commit
 * does not skip it. The partition is also paused, so that the record is not fetched again.
 */
function putBack(source: RecordSource, polled: readonly BytesRecord[], done: readonly BytesRecord[]): void {
  if (done.length === polled.length) return;
  const isDone = new Set(done);
  const epochs = new Map<number, number>();
  const moved = new Set<number>();
  for (const record of polled) {
    const { topic, partition, offset, leaderEpoch } = record;
    if (isDone.has(record)) epochs.set(partition, leaderEpoch);
    else if (!moved.has(partition)) {
      moved.add(partition);
      source.pause([{ topic, partition }]);
      source.seek({ topic, partition, offset, leaderEpoch: epochs.get(partition) ?? -1 });
    }
  }
}

/**
 * Returns the first `recordsMax` matching records. `done` holds all records that were examined, including
 * non-matching ones.
 */
function select(
  wanted: readonly BytesRecord[],
  recordsMax: number,
  matches: ConsumeGoal['matches'],
): { readonly records: readonly BytesRecord[]; readonly done: readonly BytesRecord[] } {
  if (!matches) {
    const records = wanted.slice(0, recordsMax);
    return { records, done: records };
  }
  const records: BytesRecord[] = [];
  for (const [i, record] of wanted.entries()) {
    if (matches(record)) records.push(record);
    if (records.length === recordsMax) return { records, done: wanted.slice(0, i + 1) };
  }
  return { records, done: wanted };
}

async function pollUnlessAborted(source: RecordSource, signal: AbortSignal): Promise<BytesRecord[]> {
  try {
    return await source.poll(POLL_MS, { signal });
  } catch (error) {
    if (signal.aborted) return [];
    throw error;
  }
}
