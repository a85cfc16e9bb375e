/** Injects a process crash or power loss at every step of a file operation, and again during recovery. */
import { describe, expect, test } from 'vitest';
import type { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, TestNode, TOPIC } from './support.ts';

interface Scene {
  readonly node: TestNode;
  readonly directory: LogDirectory;
  readonly log: PartitionLog;
  /** The synced contents of the log before the scenario. */
  readonly before: [number, string][];
}

interface Outcome {
  readonly log: PartitionLog;
  readonly values: [number, string][];
  readonly finished: boolean;
  /** The largest `syncedOffset` seen before the crash. */
  readonly acknowledged: number;
  readonly directory: LogDirectory;
}

const RECORDS = 24;
const SECOND_EPOCH_AT = 10;
/** The last records are only in the journal, until the checkpoint. */
const JOURNALED = 2;
const KEYS = 5;
/** By this time a checkpoint covers all writes, so recovery scans only the newest segment. */
const CHECKPOINT_MS = 6_000;
/** About the simulated duration of a retention check that trims a segment. */
const TRIM_MS = 30;
const CRASHES = [
  ['process', false],
  ['process', true],
  ['power', false],
  ['power', true],
] as const;

/** Builds the batch for an offset, with a producer id that no other batch uses. */
function record(offset: number, epoch: number): Uint8Array {
  const producer = { producerId: epoch * 1000 + offset, producerEpoch: 0, baseSequence: 0 };
  return batch([`epoch ${epoch} value ${offset} ${'x'.repeat(150)}`], {
    ...producer,
    key: `key ${offset % KEYS}`,
  });
}

function append(log: PartitionLog, count: number, epoch: number): void {
  for (let i = 0; i < count; i++) log.appendAsLeader(record(log.logEndOffset, epoch), epoch, 0);
}

/** Checks the metadata of the records: their leader epochs, and that retries are detected as duplicates. */
function expectKnown(log: PartitionLog, values: readonly [number, string][]): void {
  const known = values
    .filter(([offset]) => offset % 3 === 0)
    .map(([offset, value]) => {
      const epoch = Number(value.split(' ')[1]);
      const isKnownEpoch = offset < log.logStartOffset || log.epochAt(offset) === epoch;
      return [offset, isKnownEpoch, log.appendAsLeader(record(offset, epoch), 99, 0)];
    });
  expect(known).toEqual(
    known.map(([offset]) => [offset, true, { baseOffset: offset, lastOffset: offset, duplicate: true }]),
  );
}

async function crashAt(
  stepsMax: number,
  kind: 'process' | 'power',
  isCheckpointed: boolean,
  act: (scene: Scene) => Promise<unknown>,
): Promise<{ scene: Scene; outcome: Outcome }> {
  const node = new TestNode(
    stepsMax,
    { segmentBytes: 1000 },
    { tailCacheBytesMax: 800, journalBytesMax: 3000 },
  );
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  append(log, SECOND_EPOCH_AT, 0);
  append(log, RECORDS - SECOND_EPOCH_AT - JOURNALED, 1);
  await node.sync(log);
  await node.world.run(node.world.nowMs + 100);
  append(log, JOURNALED, 1);
  await node.sync(log);
  expect([...node.node.disk.files().keys()].join()).toContain('.journal');
  log.setHighWatermark(RECORDS);
  if (isCheckpointed) await node.world.run(node.world.nowMs + CHECKPOINT_MS);
  const before = await node.readAll(log);
  const scene = { node, directory, log, before };
  let finished = false;
  let acknowledged = 0;
  log.onSynced = () => {
    acknowledged = log.syncedOffset;
  };
  act(scene).then(
    () => {
      finished = true;
    },
    () => {},
  );
  for (let steps = 0; steps < stepsMax && !finished; steps++) await node.world.step();
  const finishedBefore = finished;
  node.crash(kind);
  // Crash again during recovery.
  node.openDirectory().catch(() => {});
  for (let steps = 0; steps < stepsMax % 23; steps++) await node.world.step();
  node.crash(kind === 'power' ? 'process' : 'power');
  const reopened = await node.open();
  const again = await node.settle(reopened.create(TOPIC, 0, node.config));
  const values = again.failed === undefined ? await node.readAll(again) : [];
  return {
    scene,
    outcome: { log: again, values, finished: finishedBefore, acknowledged, directory: reopened },
  };
}

async function atEveryStep(
  act: (scene: Scene) => Promise<unknown>,
  check: (scene: Scene, outcome: Outcome, steps: number) => void,
): Promise<void> {
  for (const [kind, isCheckpointed] of CRASHES) {
    let finishedTimes = 0;
    for (let steps = 0; finishedTimes < 3; steps++) {
      if (steps > 1000) throw new Error('the scene never ends');
      const { scene, outcome } = await crashAt(steps, kind, isCheckpointed, act);
      expect([kind, steps, outcome.log.failed]).toEqual([kind, steps, undefined]);
      check(scene, outcome, steps);
      expectKnown(outcome.log, outcome.values);
      if (outcome.finished) finishedTimes += 1;
    }
  }
}

async function synced(node: TestNode, log: PartitionLog): Promise<void> {
  do await new Promise<void>((resolve) => node.node.platform.timers.set(0.1, () => resolve()));
  while (log.syncedOffset !== log.logEndOffset);
}

describe('a crash at every step', () => {
  test('of appends that roll segments', async () => {
    await atEveryStep(
      async ({ node, log }) => {
        append(log, 9, 2);
        await synced(node, log);
        append(log, 3, 3);
        await synced(node, log);
      },
      ({ before }, { values, acknowledged, finished, log }) => {
        expect(values.slice(0, RECORDS)).toEqual(before);
        expect(log.logEndOffset).toBeGreaterThanOrEqual(acknowledged);
        if (finished) expect(log.logEndOffset).toBe(RECORDS + 12);
        for (const [offset, value] of values.slice(RECORDS)) {
          expect(value.startsWith(`epoch ${offset < RECORDS + 9 ? 2 : 3} value ${offset} `)).toBe(true);
        }
      },
    );
  });

  test('of journaled appends while the journal is trimmed', async () => {
    await atEveryStep(
      async ({ node, log }) => {
        log.setConfig({ ...node.config, segmentBytes: 2 ** 20 });
        for (let i = 0; i < 8; i++) {
          append(log, 1, 2);
          await synced(node, log);
        }
      },
      ({ before }, { values, acknowledged, finished }) => {
        expect(values.slice(0, RECORDS)).toEqual(before);
        expect(values.length).toBeGreaterThanOrEqual(finished ? RECORDS + 8 : acknowledged);
      },
    );
  });

  for (const target of [RECORDS - 1, RECORDS - 6, 3, 0]) {
    test(`of a truncation to ${target} and appends after it`, async () => {
      await atEveryStep(
        async ({ node, log }) => {
          await log.truncateTo(target);
          append(log, 4, 7);
          await synced(node, log);
        },
        ({ before }, { values, finished, log }) => {
          const isNew = values.findIndex(([, value]) => value.startsWith('epoch 7'));
          const kept = isNew < 0 ? values : values.slice(0, isNew);
          expect(kept).toEqual(before.slice(0, kept.length));
          expect(kept.length).toBeGreaterThanOrEqual(target);
          if (isNew >= 0) expect(isNew).toBe(target);
          if (finished) expect(values.length).toBe(target + 4);
          if (isNew >= 0) expect(log.epochAt(target)).toBe(7);
        },
      );
    });
  }

  test('of a reset', async () => {
    await atEveryStep(
      async ({ node, log }) => {
        await log.resetTo(10);
        append(log, 2, 7);
        await synced(node, log);
      },
      ({ before }, { values, finished, log, acknowledged }) => {
        if (log.logEndOffset === RECORDS) expect(values).toEqual(before);
        else for (const [, value] of values) expect(value.startsWith('epoch 7')).toBe(true);
        if (finished) expect([log.logStartOffset, log.logEndOffset]).toEqual([10, 12]);
        if (acknowledged === 12) expect(log.logEndOffset).toBe(12);
      },
    );
  });

  test('of moving the log start', async () => {
    await atEveryStep(
      ({ log }) => log.advanceLogStartOffset(13),
      ({ before }, { values, finished, log }) => {
        expect([0, 13]).toContain(log.logStartOffset);
        if (finished) expect(log.logStartOffset).toBe(13);
        const first = values[0]?.[0] ?? 0;
        expect(first).toBeLessThanOrEqual(log.logStartOffset);
        expect(values).toEqual(before.slice(first));
        expectKnown(log, before);
      },
    );
  });

  test('of retention that deletes all segments while appends continue', async () => {
    await atEveryStep(
      async ({ node, directory, log }) => {
        log.setConfig({ ...node.config, retentionMs: 0 });
        const removed = directory.applyRetention(1_000_000);
        append(log, 6, 7);
        await Promise.all([removed, synced(node, log)]);
      },
      ({ before }, { finished, log, acknowledged }) => {
        expect(log.logEndOffset).toBeGreaterThanOrEqual(Math.max(RECORDS, acknowledged));
        if (finished) expect([log.logStartOffset, log.logEndOffset]).toEqual([RECORDS, RECORDS + 6]);
        expectKnown(log, before);
      },
    );
  });

  for (const meanwhile of ['appends', 'a truncation', 'a reset']) {
    test(`of trimming an oversized segment during ${meanwhile}`, async () => {
      const [tailOffset, endOffset] = [RECORDS + 2, RECORDS + 6];
      await atEveryStep(
        async ({ node, directory, log }) => {
          log.setConfig({ ...node.config, segmentBytes: 2 ** 20 });
          append(log, 1, 1);
          log.appendAsLeader(batch(['x'.repeat(70_000)]), 1, 0);
          append(log, 4, 2);
          await synced(node, log);
          log.setHighWatermark(endOffset - 2);
          log.setConfig({ ...log.config, retentionBytes: 500 });
          const trimmed = directory.applyRetention(0);
          // The seed moves the concurrent operation through the steps of the trim.
          const { timers, random } = node.node.platform;
          await new Promise<void>((resolve) => timers.set(random.float() * TRIM_MS, resolve));
          if (meanwhile === 'a truncation') await log.truncateTo(endOffset - 1);
          if (meanwhile === 'a reset') await log.resetTo(endOffset);
          append(log, 2, 7);
          await Promise.all([trimmed, synced(node, log)]);
          // This repeats a trim that the operation has cancelled.
          await directory.applyRetention(0);
        },
        ({ before }, { values, finished, log }) => {
          const offsets = values.map(([offset]) => offset);
          expect(offsets).toEqual(offsets.map((_, i) => log.logStartOffset + i));
          if (
            meanwhile === 'a reset' &&
            (finished || values.every(([, value]) => value.startsWith('epoch 7')))
          ) {
            if (finished) expect(offsets).toEqual([endOffset, endOffset + 1]);
            return;
          }
          expect(log.logStartOffset).toBeLessThanOrEqual(tailOffset);
          expectKnown(log, before);
          if (!finished) return;
          const epochs = meanwhile === 'appends' ? '222277' : '22277';
          expect(values.map(([, value]) => value.split(' ')[1]).join('')).toBe(epochs);
          expect(log.sizeBytes).toBeLessThan(2000);
        },
      );
    });
  }

  test('of a compaction into fewer segments', async () => {
    await atEveryStep(
      async ({ node, directory, log }) => {
        log.setConfig({ ...node.config, segmentBytes: 2500, isCompacted: true, minCleanableDirtyRatio: 0 });
        append(log, 6, 7);
        const { sizeBytes } = log;
        // Retry, because a segment is compacted only after its data, index and producer snapshot are on disk.
        while (log.sizeBytes > sizeBytes * 0.75) {
          await synced(node, log);
          await directory.compact(1_000_000);
        }
      },
      ({ before }, { values, finished, log }) => {
        const kept = values.filter(([offset]) => offset < RECORDS);
        for (const [offset, value] of kept) expect(value).toBe(before[offset]?.[1]);
        const offsets = kept.map(([offset]) => offset);
        expect(offsets).toEqual(expect.arrayContaining(before.slice(-KEYS).map(([offset]) => offset)));
        if (finished) expect(kept.length).toBeLessThan(RECORDS);
        if (finished) expect(log.logEndOffset).toBe(RECORDS + 6);
      },
    );
  });

  test('of a truncation while the log start moves', async () => {
    await atEveryStep(
      async ({ node, log }) => {
        const moved = log.advanceLogStartOffset(13);
        await log.truncateTo(17);
        append(log, 4, 7);
        await Promise.all([moved, synced(node, log)]);
      },
      ({ before }, { finished, log }) => {
        expect([0, 13]).toContain(log.logStartOffset);
        if (finished) expect([log.logStartOffset, log.logEndOffset]).toEqual([13, 21]);
        expectKnown(log, before.slice(0, 17));
      },
    );
  });

  test('of a clean shutdown', async () => {
    await atEveryStep(
      ({ directory, log }) => {
        append(log, 2, 4);
        return directory.close();
      },
      ({ before }, { values, finished, acknowledged, log }) => {
        expect(values.slice(0, RECORDS)).toEqual(before);
        expect(log.logEndOffset).toBeGreaterThanOrEqual(finished ? RECORDS + 2 : acknowledged);
      },
    );
  });

  test('of a removal leaves the log either complete or deleted', async () => {
    await atEveryStep(
      ({ directory }) => directory.remove(TOPIC, 0),
      ({ before }, { values, finished }) => {
        if (values.length > 0) expect(values).toEqual(before);
        if (finished) expect(values).toEqual([]);
      },
    );
  });
});
