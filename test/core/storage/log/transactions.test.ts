/**
 * Tests the last stable offset and the aborted transactions that a log reports to `read_committed` consumers.
 */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { readBatchHeader } from '../../../../src/core/protocol/records/record-batch.ts';
import { encodeMarker, readMarker } from '../../../../src/core/protocol/records/transaction-marker.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import type { SentMarker } from '../../../../src/core/storage/log/producers/producer-states.ts';
import { type BatchOptions, batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const EPOCH = 1;

/** Appends a transactional batch as if the coordinator had verified it. */
function write(log: PartitionLog, producerId: number, baseSequence = 0, producerEpoch = 0, size = 1): number {
  const values = Array.from({ length: size }, (_, i) => `${producerId} ${baseSequence + i}`);
  const options: BatchOptions = { producerId, producerEpoch, baseSequence, transactional: true };
  const verification = { entry: log.producer(producerId) };
  return log.appendAsLeader(batch(values, options), EPOCH, 0, { verification }).baseOffset;
}

function end(
  log: PartitionLog,
  producerId: number,
  isCommit: boolean,
  more: Partial<SentMarker> = {},
): number {
  const marker = { producerId, producerEpoch: 0, isCommit, coordinatorEpoch: 1, transactionVersion: 1 };
  return log.appendMarker({ ...marker, ...more }, EPOCH, 0);
}

const rejected = (code: string) => expect.objectContaining({ code });

test('a transaction marker survives encoding and decoding', () => {
  for (const isCommit of [true, false]) {
    const marker = { producerId: 5, producerEpoch: 3, isCommit, coordinatorEpoch: 9 };
    const bytes = encodeMarker(marker, 77);
    expect(readMarker(bytes)).toEqual({ isCommit, coordinatorEpoch: 9 });
    expect(readBatchHeader(bytes)).toMatchObject({
      producerId: 5,
      producerEpoch: 3,
      baseSequence: -1,
      attributes: 0x30,
    });
  }
});

describe('the last stable offset', () => {
  test('stays at the oldest open transaction until its marker is replicated', async () => {
    const log = await new TestNode(1).openLog();
    write(log, 1);
    write(log, 2);
    end(log, 1, true);
    log.setHighWatermark(2);
    expect(log.lastStableOffset).toBe(0);
    log.setHighWatermark(3);
    expect(log.lastStableOffset).toBe(1);
    end(log, 2, false);
    log.setHighWatermark(4);
    expect(log.lastStableOffset).toBe(4);
    expect(log.abortedBetween(0, 4)).toEqual([{ producerId: 2, firstOffset: 1, lastOffset: 3 }]);
    expect(log.abortedBetween(0, 1)).toEqual([]);
  });

  test('is never below the log start, even if retention removes the first records of a transaction', async () => {
    const node = new TestNode(1, { segmentBytes: 100 });
    const log = await node.openLog();
    for (let i = 0; i < 3; i++) write(log, 1, i);
    await node.sync(log);
    log.setHighWatermark(3);
    await node.settle(log.advanceLogStartOffset(2));
    expect(log.lastStableOffset).toBe(2);
  });
});

describe('a transactional batch is rejected', () => {
  test('unless its transaction is open on the partition or verified by the coordinator', async () => {
    const log = await new TestNode(1).openLog();
    const send = (baseSequence: number, producerEpoch = 0, transactional = true) =>
      log.appendAsLeader(
        batch(['x'], { producerId: 1, producerEpoch, baseSequence, transactional }),
        EPOCH,
        0,
      );
    expect(() => send(0)).toThrow(rejected('INVALID_TXN_STATE'));
    write(log, 1);
    expect(send(1).baseOffset).toBe(1);
    expect(() => send(2, 0, false)).toThrow(rejected('INVALID_TXN_STATE'));
    expect(() => send(0, 1)).toThrow(rejected('CONCURRENT_TRANSACTIONS'));
    end(log, 1, true);
    expect(() => send(2)).toThrow(rejected('INVALID_TXN_STATE'));
    expect(send(1)).toMatchObject({ baseOffset: 1, duplicate: true });
  });

  test('if a marker was written during verification (KIP-890)', async () => {
    const log = await new TestNode(1).openLog();
    const late = batch(['late'], { producerId: 1, producerEpoch: 0, baseSequence: 0, transactional: true });
    for (let i = 0; i < 2; i++) {
      const verification = { entry: log.producer(1) };
      // The second marker repeats the first, and is not written.
      end(log, 1, false);
      expect(() => log.appendAsLeader(late, EPOCH, 0, { verification })).toThrow(
        rejected('NOT_ENOUGH_REPLICAS'),
      );
    }
    expect(log.logEndOffset).toBe(1);
  });

  test('but not because of the previous marker, if each transaction has its own epoch', async () => {
    const log = await new TestNode(1).openLog();
    write(log, 1);
    const next = (producerEpoch: number) => {
      const ids = { producerId: 1, producerEpoch, baseSequence: 0, transactional: true };
      const verification = { entry: undefined, hasOwnEpoch: true };
      return log.appendAsLeader(batch(['next'], ids), EPOCH, 0, { verification }).baseOffset;
    };
    end(log, 1, true, { producerEpoch: 1, transactionVersion: 2 });
    expect(next(1)).toBe(2);
    end(log, 1, false, { producerEpoch: 2, transactionVersion: 2 });
    expect(() => next(1)).toThrow(rejected('INVALID_PRODUCER_EPOCH'));
  });

  test('if its producer has been fenced', async () => {
    const log = await new TestNode(1).openLog();
    write(log, 1);
    end(log, 1, false, { producerEpoch: 1 });
    expect(() => write(log, 1, 1)).toThrow(rejected('INVALID_PRODUCER_EPOCH'));
  });
});

describe('a marker', () => {
  test('is written once', async () => {
    const log = await new TestNode(1).openLog();
    write(log, 1);
    for (let i = 0; i < 3; i++) expect(end(log, 1, true)).toBe(2);
    // A new coordinator resends the marker. It is detected as a duplicate only if each transaction has its
    // own epoch.
    expect(end(log, 1, true, { coordinatorEpoch: 2 })).toBe(3);
    expect(end(log, 1, true, { coordinatorEpoch: 3, transactionVersion: 2 })).toBe(3);
  });

  test('is reflected in the producer states of a replica that restarts its log after it', async () => {
    const node = new TestNode(1, { segmentBytes: 100 });
    const log = await node.openLog();
    const marker = { producerEpoch: 1, transactionVersion: 2 };
    write(log, 1);
    end(log, 1, true, marker);
    await node.sync(log);
    log.setHighWatermark(2);
    await node.settle(log.advanceLogStartOffset(2));
    const other = new TestNode(2);
    const replica = await other.openLog();
    await other.settle(replica.resetTo(2, EPOCH, log.producerSnapshot()));
    expect(end(replica, 1, true, marker)).toBe(2);
    expect(() => write(replica, 1, 1)).toThrow(rejected('INVALID_PRODUCER_EPOCH'));
  });

  test('from a fenced coordinator or producer is rejected', async () => {
    const log = await new TestNode(1).openLog();
    write(log, 1, 0, 4);
    end(log, 1, true, { producerEpoch: 5, coordinatorEpoch: 2, transactionVersion: 2 });
    write(log, 1, 0, 5);
    expect(() => end(log, 1, true, { producerEpoch: 4 })).toThrow(rejected('INVALID_PRODUCER_EPOCH'));
    expect(() => end(log, 1, true, { producerEpoch: 5 })).toThrow(rejected('TRANSACTION_COORDINATOR_FENCED'));
    const late = { producerEpoch: 5, coordinatorEpoch: 2, transactionVersion: 2 };
    expect(() => end(log, 1, true, late)).toThrow(rejected('INVALID_PRODUCER_EPOCH'));
    expect(end(log, 1, true, { ...late, producerEpoch: 6 })).toBe(4);
  });
});

interface Written {
  readonly offset: number;
  readonly producerId: number;
  readonly kind: 'write' | 'commit' | 'abort';
}

/** Computes the last stable offset and the aborted transactions from the full history of writes. */
function expectedState(written: readonly Written[]) {
  const open = new Map<number, number>();
  const aborted: { producerId: number; firstOffset: number; lastOffset: number }[] = [];
  for (const { offset, producerId, kind } of written) {
    const firstOffset = open.get(producerId);
    if (kind === 'write') open.set(producerId, firstOffset ?? offset);
    else open.delete(producerId);
    if (kind === 'abort' && firstOffset !== undefined)
      aborted.push({ producerId, firstOffset, lastOffset: offset });
  }
  return {
    unstable: Math.min(Number.POSITIVE_INFINITY, ...open.values()),
    aborted: aborted.sort((left, right) => left.firstOffset - right.firstOffset),
  };
}

const STEPS = [
  ...(['write', 'write', 'write', 'commit', 'abort', 'abort', 'plain'] as const),
  ...(['process', 'power', 'clean', 'truncate', 'forget', 'delete'] as const),
];
type Step = (typeof STEPS)[number];

const steps = fc.array(fc.tuple(fc.constantFrom(...STEPS), fc.integer({ min: 0, max: 3 })), {
  minLength: 5,
  maxLength: 40,
});

/** A case in which the transactions of all segments do not fit into the test's small cache together. */
const threeSegments: [number, [Step, number][]] = [
  0,
  [
    ...([
      ['write', 0],
      ['write', 3],
      ['write', 1],
      ['write', 1],
      ['plain', 0],
      ['abort', 3],
      ['power', 0],
    ] as const),
    ...([
      ['write', 1],
      ['abort', 0],
      ['delete', 0],
      ['write', 3],
      ['delete', 1],
    ] as const),
  ].map(([step, n]) => [step, n]),
];

test('the transaction state of a log matches its records after restarts, truncations and retention', async () => {
  await fc.assert(
    fc.property(fc.integer(), steps, async (seed, list) => {
      const node = new TestNode(
        seed,
        { segmentBytes: 400 },
        { tailCacheBytesMax: 300, indexCacheBytesMax: 100 },
      );
      let directory = await node.open();
      let log = await node.settle(directory.create(TOPIC, 0, node.config));
      let written: Written[] = [];
      for (const [step, n] of list) {
        const { logEndOffset: offset, logStartOffset } = log;
        switch (step) {
          case 'write': {
            const next = (log.producer(n)?.batches.at(-1)?.lastSequence ?? -1) + 1;
            written.push({ offset: write(log, n, next, 0, n + 1), producerId: n, kind: step });
            break;
          }
          case 'commit':
          case 'abort':
            if (end(log, n, step === 'commit') > offset) written.push({ offset, producerId: n, kind: step });
            break;
          case 'plain':
            log.appendAsLeader(batch(['plain']), EPOCH, 0);
            break;
          case 'truncate':
            await node.sync(log);
            // The batch that contains the log start is committed, so it is never truncated.
            await node.settle(
              log.truncateTo(
                written.findLast((each, i) => i < written.length - n && each.offset >= logStartOffset)
                  ?.offset ?? offset,
              ),
            );
            written = written.filter((each) => each.offset < log.logEndOffset);
            break;
          case 'delete':
            await node.sync(log);
            await node.settle(log.advanceLogStartOffset(Math.min(offset, logStartOffset + n * 4)));
            break;
          default:
            await node.sync(log);
            if (step === 'clean') await node.settle(directory.close());
            if (step === 'forget' && logStartOffset === 0) await removeSnapshots(node);
            node.crash(step === 'power' ? 'power' : 'process');
            directory = await node.open();
            log = directory.get(TOPIC, 0) ?? expect.fail('the log is gone');
        }
        log.setHighWatermark(log.logEndOffset);
        const expected = expectedState(written);
        const stable = Math.min(log.logEndOffset, expected.unstable);
        expect(log.lastStableOffset).toBe(Math.max(log.logStartOffset, stable));
        for (const from of [log.logStartOffset, Math.floor((log.logStartOffset + log.logEndOffset) / 2)]) {
          const aborted = log.abortedBetween(from, log.logEndOffset);
          const overlapping = expected.aborted.filter(({ lastOffset }) => lastOffset >= from);
          expect(await node.settle(Promise.resolve(aborted))).toEqual(overlapping);
        }
      }
    }),
    { numRuns: 100, examples: [threeSegments] },
  );
});

/** Deletes files that recovery can rebuild from the segments. */
async function removeSnapshots(node: TestNode): Promise<void> {
  await node.world.run(node.world.nowMs + 50);
  const { disk } = node.node.platform;
  for (const name of await node.settle(disk.readDir(PARTITION_DIR)))
    if (name.endsWith('.snapshot')) await node.settle(disk.remove(`${PARTITION_DIR}/${name}`));
}
