import { expect, test } from 'vitest';
import {
  type BytesRecord,
  type ConsumeGoal,
  consumeRecords,
  type RecordSource,
} from '../../../src/cli/consume/consume-records.ts';
import type { PartitionOffset, TopicPartition } from '../../../src/client/node.ts';
import type { EndGoal } from '../../../src/core/client/consumer/end-watch.ts';

const record = (partition: number, offset: number): BytesRecord => ({
  topic: 't',
  partition,
  offset,
  timestamp: 0,
  key: null,
  value: Buffer.from(`${partition}-${offset}`),
  headers: [],
  leaderEpoch: 3,
});

/** Returns prepared poll results, and advances its positions past the returned records. */
class FakeSource implements RecordSource {
  readonly #polls: BytesRecord[][];
  readonly #positions = new Map<number, number>();
  polled = 0;
  readonly putBack: unknown[] = [];
  readonly paused: number[] = [];

  constructor(owned: readonly number[], polls: BytesRecord[][]) {
    this.#polls = polls;
    for (const partition of owned) this.#positions.set(partition, 0);
  }

  async poll(_timeoutMs: number, { signal }: { signal: AbortSignal }): Promise<BytesRecord[]> {
    this.polled++;
    const records = this.#polls.shift();
    if (!records) {
      if (signal.aborted) throw new Error('aborted');
      throw new Error('polled in vain');
    }
    for (const { partition, offset } of records) this.#positions.set(partition, offset + 1);
    return records;
  }

  assignment() {
    return [...this.#positions.keys()].map((partition) => ({ topic: 't', partition }));
  }

  async position({ partition }: { partition: number }): Promise<number> {
    return this.#positions.get(partition) ?? -1;
  }

  seek({ partition, offset, leaderEpoch }: PartitionOffset): void {
    this.#positions.set(partition, offset);
    this.putBack.push([partition, offset, leaderEpoch]);
  }

  pause([partition]: readonly TopicPartition[]): void {
    this.paused.push(partition?.partition ?? -1);
  }
}

const at = (...offsets: number[]): EndGoal => ({ offsets, check: async () => {} });

async function consume(
  source: FakeSource,
  goal: Partial<ConsumeGoal>,
  signal = new AbortController().signal,
) {
  const rows: string[] = [];
  const write = async (records: readonly BytesRecord[]) => {
    rows.push(...records.map(({ value }) => Buffer.from(value ?? '').toString()));
    return true;
  };
  await consumeRecords(
    source,
    write,
    { recordsMax: Number.POSITIVE_INFINITY, end: undefined, ...goal },
    signal,
  );
  return rows;
}

test('stops at the record limit, even in the middle of a poll', async () => {
  const source = new FakeSource([0], [[record(0, 0)], [record(0, 1), record(0, 2), record(0, 3)]]);
  expect(await consume(source, { recordsMax: 2 })).toEqual(['0-0', '0-1']);
  // A consumer in a group commits its position, so it must seek back.
  expect(source.putBack).toEqual([[0, 2, 3]]);
});

test('only matching records are written and counted, but skipped records are consumed too', async () => {
  const source = new FakeSource(
    [0],
    [
      [record(0, 0), record(0, 1)],
      [record(0, 2), record(0, 3), record(0, 4)],
    ],
  );
  const matches = ({ offset }: BytesRecord) => offset % 2 === 1;
  expect(await consume(source, { recordsMax: 2, matches })).toEqual(['0-1', '0-3']);
  expect(source.putBack).toEqual([[0, 4, 3]]);
});

test('records are not consumed once the output is closed', async () => {
  const source = new FakeSource([0, 1], [[record(0, 4), record(1, 7), record(0, 5)]]);
  const goal = { recordsMax: 9, end: undefined };
  await consumeRecords(source, async () => false, goal, new AbortController().signal);
  expect(source.putBack).toEqual([
    [0, 4, -1],
    [1, 7, -1],
  ]);
});

test('stops at the initial end offsets, and prints nothing beyond them', async () => {
  const source = new FakeSource([0, 1], [[record(0, 0)], [], [record(1, 0), record(1, 1), record(0, 1)]]);
  expect(await consume(source, { end: at(1, 1, 0) })).toEqual(['0-0', '1-0']);
  expect(source.putBack).toEqual([
    [1, 1, 3],
    [0, 1, -1],
  ]);
  expect(source.paused).toEqual([1, 0]);
});

test('an empty topic ends at once', async () => {
  const source = new FakeSource([0, 1], []);
  expect(await consume(source, { end: at(0, 0) })).toEqual([]);
  expect(source.polled).toBe(0);
});

test.each([
  ['some', [0], ['0-0', '0-1']],
  ['none', [], []],
])(
  'a member of a group that has %s of the partitions waits until the others have committed the rest',
  async (_, owned, rows) => {
    const polls = owned.map((partition) => [record(partition, 0), record(partition, 1)]);
    const source = new FakeSource(owned, [...polls, [], [], []]);
    let asked = 0;
    const committed = async () =>
      new Map([
        [0, 2],
        [1, asked++ === 0 ? 4 : 5],
      ]);
    expect(await consume(source, { end: { ...at(2, 5), committed } })).toEqual(rows);
    expect(asked).toBe(2);
  },
);

test('an unreachable end offset causes an error', async () => {
  const check = async () => {
    throw new Error('made again');
  };
  await expect(consume(new FakeSource([0], [[]]), { end: { ...at(2), check } })).rejects.toThrow(
    'made again',
  );
});

test('an interruption returns normally, and any other failure throws', async () => {
  const controller = new AbortController();
  const source = new FakeSource([0], []);
  controller.abort();
  expect(await consume(source, {}, controller.signal)).toEqual([]);
  await expect(consume(source, {})).rejects.toThrow('polled in vain');
});

test('records that cannot be printed are put back, so that a group does not commit them', async () => {
  const source = new FakeSource([0], [[record(0, 0), record(0, 1)]]);
  const write = () => Promise.reject(new Error('no column'));
  const goal = { recordsMax: 5, end: undefined };
  await expect(consumeRecords(source, write, goal, new AbortController().signal)).rejects.toThrow(
    'no column',
  );
  expect(await source.position({ partition: 0 })).toBe(0);
});
