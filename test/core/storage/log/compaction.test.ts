/** Compaction of one log: which records are retained, and that the rest of the log's state is unchanged. */

import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { AbortedBatches } from '../../../../src/core/protocol/reading/aborted-batches.ts';
import { ATTRIBUTE, verifyBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import type { LogDirectory } from '../../../../src/core/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../../src/core/storage/log/partition-log.ts';
import { batch, PARTITION_DIR, TestNode, TOPIC } from './support.ts';

const encoder = new TextEncoder();
const decoder = new TextDecoder();
const COMPACTED = {
  isCompacted: true,
  segmentBytes: 400,
  minCleanableDirtyRatio: 0,
  deleteRetentionMs: 1000,
};
const NO_CACHE = { tailCacheBytesMax: 0, compactionBytesPerSecondMax: 1e9, compactionIntervalMs: 1e9 };

function put(log: PartitionLog, entries: Record<string, string | null>, timestamp = 1000): void {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20 });
  for (const [key, value] of Object.entries(entries))
    builder.tryAppend({
      timestamp,
      key: encoder.encode(key),
      value: value === null ? null : encoder.encode(value),
    });
  log.appendAsLeader(builder.build(), 1, timestamp);
}

/** Returns the offset, key and value of every record in the log. */
async function recordsIn(node: TestNode, log: PartitionLog): Promise<[number, string, string | null][]> {
  const found: [number, string, string | null][] = [];
  for (let offset = log.logStartOffset; offset < log.logEndOffset;) {
    const { records, nextOffset } = await node.read(log, offset);
    for (const record of records.flatMap((bytes) => decodeRecords(bytes)))
      found.push([
        record.offset,
        decoder.decode(record.key ?? undefined),
        record.value && decoder.decode(record.value),
      ]);
    offset = nextOffset;
  }
  return found;
}

async function start(changes = {}): Promise<{ node: TestNode; directory: LogDirectory; log: PartitionLog }> {
  const node = new TestNode(1, { ...COMPACTED, ...changes }, NO_CACHE);
  const directory = await node.open();
  return { node, directory, log: await node.settle(directory.create(TOPIC, 0, node.config)) };
}

async function compact(node: TestNode, directory: LogDirectory, log: PartitionLog, nowMs = 1000) {
  await node.sync(log);
  log.setHighWatermark(log.logEndOffset);
  await node.world.run(node.world.nowMs + 100);
  await node.settle(directory.compact(nowMs));
}

test('the newest record of each key is retained at its original offset', async () => {
  const { node, directory, log } = await start();
  for (let i = 0; i < 100; i++) put(log, { [`key ${i % 7}`]: `value ${i}` });
  const before = log.sizeBytes;
  await compact(node, directory, log);
  expect(log.sizeBytes).toBeLessThan(before / 4);
  expect(log.logEndOffset).toBe(100);
  const records = await recordsIn(node, log);
  const newest = new Map(records.map(([offset, key, value]) => [key, [offset, value]]));
  for (let i = 93; i < 100; i++) expect(newest.get(`key ${i % 7}`)).toEqual([i, `value ${i}`]);
  expect(records.length).toBeLessThan(20);
});

test('keyless records from before compaction was enabled are removed and counted in the log message', async () => {
  const { node, directory, log } = await start({ isCompacted: false });
  for (let i = 0; i < 10; i++) log.appendAsLeader(batch([`keyless ${i}`]), 1, 0);
  log.setConfig({ ...node.config, isCompacted: true });
  for (let i = 0; i < 30; i++) put(log, { key: `value ${i}` });
  await compact(node, directory, log);
  const records = await recordsIn(node, log);
  expect(new Set(records.map(([, key]) => key))).toEqual(new Set(['key']));
  const line = node.world.log.find(({ message }) => message === 'Compacted a log');
  expect(line?.fields).toMatchObject({ keylessRecords: 10 });
});

test('compaction resumes at the last batch of the previous run', async () => {
  const { node, directory, log } = await start();
  const expected: string[] = [];
  for (let round = 0; round < 8; round++) {
    for (let i = 0; i < 5; i++) {
      const keys = [0, 1, 2].map((n) => `key ${round} ${i} ${n}`);
      expected.push(...keys);
      put(log, { ...Object.fromEntries(keys.map((key) => [key, 'x'])), often: `${round} ${i}` });
    }
    await compact(node, directory, log);
  }
  const found = (await recordsIn(node, log)).map(([, key]) => key);
  expect(found.filter((key) => key !== 'often')).toEqual(expected);
  expect(found.length - expected.length).toBeLessThan(12);
});

test('a tombstone is removed only after its retention time and when all replicas have it', async () => {
  const { node, directory, log } = await start();
  put(log, { gone: 'x' });
  put(log, { gone: null });
  const deletions = async () => (await recordsIn(node, log)).filter(([, key]) => key === 'gone');
  const compactMore = async (nowMs: number) => {
    for (let i = 0; i < 20; i++) put(log, { other: 'y' }, nowMs);
    await compact(node, directory, log, nowMs);
  };
  await compactMore(1000);
  expect(await deletions()).toEqual([[1, 'gone', null]]);
  await compactMore(1900);
  expect(await deletions()).toHaveLength(1);
  log.setOnAllReplicas(false);
  await compactMore(2100);
  expect(await deletions()).toHaveLength(1);
  log.setOnAllReplicas(true);
  await compactMore(2200);
  expect(await deletions()).toEqual([]);
});

/** Runs the cleaner twice: once to roll the active segment, and once to compact it. */
async function rollAndCompact(node: TestNode, directory: LogDirectory, log: PartitionLog, nowMs: number) {
  await compact(node, directory, log, nowMs);
  await compact(node, directory, log, nowMs);
}

const IDLE = { segmentBytes: 2 ** 20, segmentMs: 100, maxCompactionLagMs: 100, minCleanableDirtyRatio: 0.5 };

test('a single update is compacted after a batch with many keys', async () => {
  const { node, directory, log } = await start(IDLE);
  put(log, Object.fromEntries(Array.from({ length: 1000 }, (_, i) => [`key ${i}`, 'old'])));
  await rollAndCompact(node, directory, log, 2000);
  put(log, { 'key 0': 'new' }, 2000);
  await rollAndCompact(node, directory, log, 3000);
  expect((await recordsIn(node, log)).filter(([, key]) => key === 'key 0')).toEqual([[1000, 'key 0', 'new']]);
});

test('a timestamp in the future does not postpone max.compaction.lag.ms', async () => {
  const { node, directory, log } = await start({ ...IDLE, minCleanableDirtyRatio: 1 });
  for (const value of ['old', 'new'])
    log.appendAsLeader(batch([value], { key: 'k', timestamp: 9000 }), 1, 1000);
  await rollAndCompact(node, directory, log, 2000);
  expect(await recordsIn(node, log)).toEqual([[1, 'k', 'new']]);
});

test('an idle log drops its tombstones once all replicas have them, and then causes no more work', async () => {
  const { node, directory, log } = await start(IDLE);
  const compactions = () => node.world.log.filter(({ message }) => message === 'Compacted a log').length;
  const files = () => [...node.node.disk.files().keys()].filter((path) => path.startsWith(PARTITION_DIR));
  const empty = files();
  await rollAndCompact(node, directory, log, 1e12);
  expect([files(), compactions()]).toEqual([empty, 0]);
  put(log, { gone: null, last: null });
  await rollAndCompact(node, directory, log, 2000);
  log.setOnAllReplicas(false);
  await compact(node, directory, log, 4000);
  expect([(await recordsIn(node, log)).length, compactions()]).toEqual([2, 1]);
  log.setOnAllReplicas(true);
  await compact(node, directory, log, 4000);
  // The last record stays, so that a fetch from any offset returns a record.
  expect(await recordsIn(node, log)).toEqual([[1, 'last', null]]);
  const settled = files();
  await rollAndCompact(node, directory, log, 1e12);
  expect([files(), compactions()]).toEqual([settled, 2]);
});

test('retained transactional records need no marker, and later transactions are not treated as aborted', async () => {
  const { node, directory, log } = await start();
  const write = (baseSequence: number, key: string) => {
    const builder = new RecordBatchBuilder({ sizeBytesMax: 1000, transactional: true });
    builder.tryAppend({ timestamp: 1000, key: encoder.encode(key), value: encoder.encode(key) });
    const batch = builder.build({ producerId: 7, producerEpoch: 0, baseSequence });
    log.appendAsLeader(batch, 1, 1000, { verification: { entry: log.producer(7) } });
  };
  const end = (isCommit: boolean) => {
    const marker = { producerId: 7, producerEpoch: 0, isCommit, coordinatorEpoch: 1, transactionVersion: 1 };
    log.appendMarker(marker, 1, 1000);
  };
  write(0, 'aborted');
  end(false);
  write(1, 'committed');
  end(true);
  for (const nowMs of [1000, 3000, 5000]) {
    for (let i = 0; i < 20; i++) put(log, { other: 'y' }, nowMs);
    await compact(node, directory, log, nowMs);
    expect((await committedIn(node, log)).get(2)).toEqual(['committed', 'committed']);
    expect((await committedIn(node, log)).get(0)).toBeUndefined();
  }
  expect(log.abortedBetween(0, log.logEndOffset)).toEqual([]);
  await removeSnapshots(node);
  node.crash('process');
  const again = (await node.open()).get(TOPIC, 0) ?? expect.fail('the log is gone');
  again.setHighWatermark(again.logEndOffset);
  expect(again.lastStableOffset).toBe(again.logEndOffset);
  expect(again.producer(7)?.batches.at(-1)).toMatchObject({ lastSequence: 1, baseOffset: 2 });
});

interface Model {
  /** All committed records, by offset. */
  readonly records: Map<number, [key: string, value: string | null]>;
  /** The records of open transactions, by producer. */
  readonly open: Map<number, [offset: number, key: string, value: string | null][]>;
}

const steps = fc.array(
  fc.tuple(
    fc.constantFrom(
      ...([
        'put',
        'put',
        'put',
        'delete',
        'write',
        'write',
        'commit',
        'abort',
        'compact',
        'compact',
      ] as const),
      ...(['process', 'power', 'clean', 'forget', 'later', 'idempotent', 'lagging'] as const),
    ),
    fc.integer({ min: 0, max: 4 }),
  ),
  { minLength: 10, maxLength: 60 },
);

/** Reads like a consumer with `read_committed` from the start. */
async function committedIn(node: TestNode, log: PartitionLog): Promise<Map<number, [string, string | null]>> {
  const found = new Map<number, [string, string | null]>();
  const end = log.lastStableOffset;
  for (let offset = log.logStartOffset; offset < end;) {
    const { records, nextOffset } = await node.read(log, offset, 300, end);
    expect(nextOffset).toBeGreaterThan(offset);
    const aborted = new AbortedBatches(
      await node.settle(Promise.resolve(log.abortedBetween(offset, nextOffset))),
    );
    for (const bytes of records) {
      const header = verifyBatch(bytes);
      if (aborted.has(header) || (header.attributes & ATTRIBUTE.control) !== 0) continue;
      for (const { offset: at, key, value } of decodeRecords(bytes))
        found.set(at, [decoder.decode(key ?? undefined), value && decoder.decode(value)]);
    }
    offset = nextOffset;
  }
  return found;
}

function newestOf(records: Map<number, [string, string | null]>): Map<string, string> {
  const newest = new Map<string, string>();
  for (const [, [key, value]] of [...records].sort(([a], [b]) => a - b)) {
    newest.delete(key);
    if (value !== null) newest.set(key, value);
  }
  return newest;
}

test('reading from the log start yields the newest values after any sequence of operations', async () => {
  await fc.assert(
    fc.property(fc.integer(), steps, async (seed, list) => {
      const node = new TestNode(seed, COMPACTED, { ...NO_CACHE, indexCacheBytesMax: 100 });
      let directory = await node.open();
      let log = await node.settle(directory.create(TOPIC, 0, node.config));
      const model: Model = { records: new Map(), open: new Map() };
      let nowMs = 1000;
      let count = 0;
      for (const [step, n] of list) {
        const key = `key ${n}`;
        const value = step === 'delete' ? null : `value ${count++}`;
        const record = {
          timestamp: nowMs,
          key: encoder.encode(key),
          value: value === null ? null : encoder.encode(value),
        };
        const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 20, transactional: step === 'write' });
        builder.tryAppend(record);
        // Some batches contain extra records, with the same key and with another key.
        const others = (step === 'put' || step === 'delete') && n > 2 ? [`key ${n - 2}`, key] : [];
        for (const other of others)
          builder.tryAppend({
            ...record,
            key: encoder.encode(other),
            value: encoder.encode(value ?? 'put again'),
          });
        const next = (log.producer(n + (step === 'write' ? 0 : 10))?.batches.at(-1)?.lastSequence ?? -1) + 1;
        switch (step) {
          case 'put':
          case 'delete':
            model.records.set(log.logEndOffset, [key, value]);
            for (const [i, other] of others.entries())
              model.records.set(log.logEndOffset + 1 + i, [other, value ?? 'put again']);
            log.appendAsLeader(builder.build(), 1, nowMs);
            break;
          case 'idempotent':
            model.records.set(log.logEndOffset, [key, value]);
            log.appendAsLeader(
              builder.build({ producerId: n + 10, producerEpoch: 0, baseSequence: next }),
              1,
              nowMs,
            );
            break;
          case 'write': {
            const written = [...(model.open.get(n) ?? []), [log.logEndOffset, key, value] as const];
            model.open.set(n, written as never);
            const verification = { entry: log.producer(n) };
            log.appendAsLeader(
              builder.build({ producerId: n, producerEpoch: 0, baseSequence: next }),
              1,
              nowMs,
              { verification },
            );
            break;
          }
          case 'commit':
          case 'abort': {
            const isCommit = step === 'commit';
            const marker = {
              producerId: n,
              producerEpoch: 0,
              isCommit,
              coordinatorEpoch: 1,
              transactionVersion: 1,
            };
            log.appendMarker(marker, 1, nowMs);
            if (isCommit) for (const [at, ...kept] of model.open.get(n) ?? []) model.records.set(at, kept);
            model.open.delete(n);
            break;
          }
          case 'later':
            nowMs += 600;
            break;
          case 'lagging':
            log.setOnAllReplicas(n > 2);
            break;
          case 'compact':
            await compact(node, directory, log, nowMs);
            break;
          default: {
            await node.sync(log);
            const known = log
              .producers()
              .map(({ lastAppendMs: _, coordinatorEpoch: __, ...producer }) => producer);
            if (step === 'clean') await node.settle(directory.close());
            if (step === 'forget') await removeSnapshots(node);
            node.crash(step === 'power' ? 'power' : 'process');
            directory = await node.open();
            log = directory.get(TOPIC, 0) ?? expect.fail('the log is gone');
            const after = log
              .producers()
              .map(({ lastAppendMs: _, coordinatorEpoch: __, ...producer }) => producer);
            expect(after).toEqual(known);
          }
        }
        expect(log.failed).toBeUndefined();
        await node.sync(log);
        log.setHighWatermark(log.logEndOffset);
        const found = await committedIn(node, log);
        const stable = new Map([...model.records].filter(([offset]) => offset < log.lastStableOffset));
        for (const [offset, kept] of found) expect([offset, kept]).toEqual([offset, stable.get(offset)]);
        expect(newestOf(found)).toEqual(newestOf(stable));
      }
    }),
    { numRuns: 150 },
  );
});

/** Deletes files that recovery can rebuild from the segments. */
async function removeSnapshots(node: TestNode): Promise<void> {
  await node.world.run(node.world.nowMs + 50);
  const { disk } = node.node.platform;
  for (const name of await node.settle(disk.readDir(PARTITION_DIR)))
    if (name.endsWith('.snapshot')) await node.settle(disk.remove(`${PARTITION_DIR}/${name}`));
}

test('records that the next backup needs are compacted only once 64 MiB of them are waiting', async () => {
  const { node, log } = await start();
  const survey = () => node.settle(log.cleaner.survey(10_000, 2000));
  const write = async (timestamp: number, bytes: number) => {
    put(log, { key: 'x'.repeat(bytes) }, timestamp);
    await node.sync(log);
    log.setHighWatermark(log.logEndOffset);
  };
  await write(1000, 500);
  for (let i = 0; i < 64; i++) await write(3000, 2 ** 20 - 1000);
  expect((await survey())?.endOffset).toBe(1);
  await write(3000, 100_000);
  expect((await survey())?.endOffset).toBeGreaterThan(60);
});
