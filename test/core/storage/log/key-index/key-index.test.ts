import { describe, expect, test, vi } from 'vitest';
import { COMPRESSION } from '../../../../../src/core/protocol/codecs/compression.ts';
import { writeReplacing } from '../../../../../src/core/storage/log/files/file-helpers.ts';
import { checksumOf, viewOf } from '../../../../../src/core/storage/log/keys/block.ts';
import type { LogConfig } from '../../../../../src/core/storage/log/log-config.ts';
import { MemoryTier, TIERING } from '../memory-tier.ts';
import { TestNode, TOPIC } from '../support.ts';
import {
  endTransaction,
  expectRebuildsAfterCorruption,
  find,
  get,
  IN_FILES,
  keyFiles,
  put,
  type Row,
  settleIndex,
} from './support.ts';

async function start(changes: Partial<LogConfig> = {}, limits = {}) {
  const node = new TestNode(1, { hasKeyIndex: true, ...changes }, limits);
  const directory = await node.open();
  return { node, directory, log: await node.settle(directory.create(TOPIC, 0, node.config)) };
}

const rows = (count: number, keyOf: (index: number) => string, value = 'v'): Row[] =>
  Array.from({ length: count }, (_, index) => [keyOf(index), `${value}${index}`]);

const isInFiles = (node: TestNode, text: string): boolean =>
  keyFiles(node).some((path) => Buffer.from(node.node.disk.peek(path) ?? []).includes(text));

const messagesOf = (node: TestNode): string[] => node.world.log.map(({ message }) => message);

describe('the cost of a lookup', () => {
  test("does not depend on other keys, on a key's history or on the compressed batches of others", async () => {
    const { node, log } = await start({ maxMessageBytes: 2 ** 26 });
    put(
      log,
      rows(20, (index) => `ada/${index}`, 'old'),
    );
    // One batch has more records than a run, and the runs merge into one of several groups.
    put(
      log,
      rows(40_000, (index) => `other/${(index * 7919) % 40_000}`),
    );
    for (let i = 0; i < 10; i++)
      put(
        log,
        rows(2000, (index) => `ada/${index % 2}`, `hot ${i} `),
      );
    put(log, [['eve/0', 'x'.repeat(2 ** 23)]], { compression: COMPRESSION.gzip });
    await settleIndex(node, log);
    expect(keyFiles(node)).toHaveLength(1);

    const table = await node.settle(find(log, { prefixes: ['ada/'], newestOnly: true }));
    expect(table.records.map(({ value }) => value).slice(-3)).toEqual(['old19', 'hot 9 1998', 'hot 9 1999']);
    expect([table.records.length, table.pages, table.scannedBytes]).toEqual([20, 1, 0]);
    expect(table.workBytes).toBeLessThan(50_000);
    const recent = await node.settle(find(log, { keys: ['ada/1'], from: 50_000, to: 50_010 }));
    expect(recent.records.map(({ offset }) => offset)).toEqual([50_001, 50_003, 50_005, 50_007, 50_009]);
    expect(recent.workBytes).toBeLessThan(20_000);
    for (let index = 0; index < 40_000; index += 499)
      expect(await node.settle(get(log, `other/${(index * 7919) % 40_000}`))).toBe(`v${index}`);
    const absent = await node.settle(find(log, { keys: ['other/x'], isBackward: true, newestOnly: true }));
    expect([absent.records, absent.workBytes < 100]).toEqual([[], true]);
  });

  test('is one read for matches that lie close together, and one decompression per batch', async () => {
    const { node, log } = await start();
    const mixed = (prefix: string) =>
      rows(5000, (index) => `${index % 10 === 0 ? prefix : 'other'}/${index}`);
    put(log, mixed('plain'));
    put(log, mixed('packed'), { compression: COMPRESSION.gzip });
    await settleIndex(node, log);
    const reads = vi.spyOn(log.keys, 'read');
    for (const prefix of ['plain/', 'packed/']) {
      reads.mockClear();
      const { records, scannedBytes } = await node.settle(find(log, { prefixes: [prefix] }));
      expect([records.length, records.at(-1)?.value, scannedBytes]).toEqual([500, 'v4990', 0]);
      expect(reads.mock.calls.length).toBeLessThanOrEqual(prefix === 'plain/' ? 5 : 1);
    }
  });

  test('is that of a scan if most keys match', async () => {
    const { node, log } = await start();
    for (let i = 0; i < 6; i++)
      put(
        log,
        rows(1000, (index) => `${i}/${index}`),
      );
    await settleIndex(node, log);
    const all = await node.settle(find(log, { prefixes: [''], newestOnly: true }));
    expect(new Set(all.records.map(({ key }) => key)).size).toBe(6000);
    expect(all.scannedBytes).toBeGreaterThan(0);
  });

  test('includes no scan right after a write, a restart or a compaction', async () => {
    const config = { isCompacted: true, segmentBytes: 2000, minCleanableDirtyRatio: 0 };
    const { node, directory, log } = await start(config, IN_FILES);
    for (let i = 0; i < 20; i++)
      put(
        log,
        rows(20, (index) => `key ${index + i}`),
      );
    await node.sync(log);
    log.setHighWatermark(log.logEndOffset);
    const table = { prefixes: ['key'], newestOnly: true };
    expect((await node.settle(find(log, table))).scannedBytes).toBe(0);
    await settleIndex(node, log);
    await node.settle(directory.compact(1000));
    expect(messagesOf(node)).toContain('Compacted a log');
    const compacted = await node.settle(find(log, { ...table, catchUpBytes: 0 }));
    expect([compacted.records.length, compacted.scannedBytes]).toEqual([39, 0]);

    await node.world.run(node.world.nowMs + 6000);
    const files = keyFiles(node);
    const reopened = await node.reopenLog('process');
    expect((await node.settle(find(reopened, table))).scannedBytes).toBe(0);
    await settleIndex(node, reopened);
    expect(keyFiles(node)).toEqual(files);
  });
});

test('aborted and open transactions hide no older value', async () => {
  const { node, log } = await start();
  put(log, [['a', 'committed']], { producerId: 1 });
  endTransaction(log, 1, true);
  put(
    log,
    rows(500, () => 'a', 'aborted'),
    { producerId: 1 },
  );
  endTransaction(log, 1, false);
  put(log, [['a', null]], { producerId: 2 });
  await settleIndex(node, log);
  expect(await node.settle(get(log, 'a'))).toBe('committed');
  endTransaction(log, 2, true);
  expect(await node.settle(get(log, 'a'))).toBe(null);
});

describe('index files', () => {
  test('that were written for other records are not believed', async () => {
    const { node, log } = await start({}, IN_FILES);
    put(log, [['a', 'lost']]);
    await settleIndex(node, log);
    const saved = keyFiles(node).map((path) => [path, node.node.disk.peek(path)?.slice()] as const);
    // A release without key indexes leaves the files in place. The new record has the same size and offset.
    log.setConfig({ ...node.config, hasKeyIndex: false });
    await node.settle(log.truncateTo(0));
    put(log, [['b', 'kept']], { epoch: 1 });
    await settleIndex(node, log);
    expect(keyFiles(node)).toEqual([]);
    for (const [path, bytes = new Uint8Array()] of saved)
      await node.settle(writeReplacing(node.node.platform.disk, path, bytes, { sync: false }));

    const reopened = await node.reopenLog('process');
    reopened.setHighWatermark(1);
    expect([await node.settle(get(reopened, 'b')), await node.settle(get(reopened, 'a'))]).toEqual([
      'kept',
      undefined,
    ]);
    expect(messagesOf(node)).toContain('Deleted outdated key index files');
  });

  test('are rebuilt if their first, middle or last byte is corrupt', () =>
    expectRebuildsAfterCorruption((sizeBytes) => [0, sizeBytes >> 1, sizeBytes - 1]));

  test('lose the keys that compaction or retention erases', async () => {
    const config = { isCompacted: true, segmentBytes: 200, minCleanableDirtyRatio: 0, deleteRetentionMs: 0 };
    const { node, directory, log } = await start(config, IN_FILES);
    put(log, [
      ['expired', 'value'],
      ['erased', 'value'],
      ['erased', null],
    ]);
    for (let i = 0; i < 6; i++) put(log, [[`key ${i}`, 'value']]);
    await settleIndex(node, log);
    expect(isInFiles(node, 'erased')).toBe(true);
    for (const nowMs of [2000, 3000]) await node.settle(directory.compact(nowMs));
    await settleIndex(node, log);
    expect([isInFiles(node, 'erased'), isInFiles(node, 'expired')]).toEqual([false, true]);
    await node.settle(log.advanceLogStartOffset(log.logEndOffset));
    expect(isInFiles(node, 'expired')).toBe(false);
  });

  test('are deleted at startup if the index was disabled meanwhile, but not before the config is known', async () => {
    const { node, log } = await start({ hasKeyIndex: false }, IN_FILES);
    log.setConfig({ ...node.config, hasKeyIndex: true });
    put(log, [['a', 'value']]);
    await settleIndex(node, log);
    const reopened = await node.reopenLog('process');
    await settleIndex(node, reopened);
    expect(keyFiles(node)).toHaveLength(1);
    reopened.setConfig(node.config);
    await settleIndex(node, reopened);
    expect(keyFiles(node)).toEqual([]);
  });

  test('that cannot be written leave lookups correct, and are written later', async () => {
    const { node, log } = await start({}, IN_FILES);
    node.node.disk.inject({ operation: 'write', code: 'ENOSPC', path: '.keys', times: 2, isShort: true });
    put(log, [['a', 'value']]);
    await node.sync(log);
    log.setHighWatermark(1);
    expect(await node.settle(get(log, 'a'))).toBe('value');
    expect(log.keys.lagBytes).toBeGreaterThan(0);
    await settleIndex(node, log);
    expect([log.keys.lagBytes, keyFiles(node).length, node.node.crashes]).toEqual([0, 1, []]);
  });
});

test('a corrupt record is never returned, and takes the replica offline if another has it', async () => {
  const { node, log } = await start({}, { ...IN_FILES, tailCacheBytesMax: 0 });
  put(log, [['a', 'value']]);
  await settleIndex(node, log);
  log.setOnAllReplicas(true, true);
  const [segment = ''] = [...node.node.disk.files().keys()].filter((path) => path.endsWith('.log'));
  node.node.disk.rot(segment, log.sizeBytes - 3);
  put(log, [['b', 'evicts the first batch from the cache']]);
  await expect(node.settle(get(log, 'a'))).rejects.toMatchObject({ code: 'KAFKA_STORAGE_ERROR' });
  expect(log.failed).toBe('corrupt');
});

test('the runs of many logs move to files when their memory is used up', async () => {
  const { node, directory } = await start({}, { keyIndexMemoryBytesMax: 40_000 });
  const logs = await node.settle(
    Promise.all(Array.from({ length: 20 }, (_, i) => directory.create(TOPIC, i, node.config))),
  );
  for (const log of logs) put(log, [['a', 'value']]);
  for (const log of logs) await settleIndex(node, log);
  expect([...node.node.disk.files().keys()].filter((path) => path.endsWith('.keys'))).toHaveLength(16);
});

describe('records that only tiered storage holds', () => {
  async function offloaded(hasKeyIndex: boolean) {
    const config = { tiering: TIERING, segmentBytes: 160, hasKeyIndex };
    const { node, log } = await start(config, { tailCacheBytesMax: 0 });
    const remote = new MemoryTier();
    node.policy.remoteOf = () => remote;
    for (const key of ['old', 'both', 'x', 'y', 'both', 'new'])
      put(log, [[key, `${key} ${log.logEndOffset}`]]);
    await settleIndex(node, log);
    await node.settle(remote.upload(log, 4));
    await node.settle(log.retention.apply(1e12));
    expect(log.localLogStartOffset).toBe(4);
    await settleIndex(node, log);
    return { node, log, remote };
  }

  test('keep their index, also across a restart, until they expire', async () => {
    const { node, remote } = await offloaded(true);
    const log = await node.reopenLog('process');
    log.setHighWatermark(6);
    expect([await node.settle(get(log, 'none')), remote.requests]).toEqual([undefined, 0]);
    expect([await node.settle(get(log, 'old')), remote.requests]).toEqual(['old 0', 1]);
    const history = await node.settle(find(log, { keys: ['both'] }));
    expect([history.records.map(({ value }) => value), history.scannedBytes]).toEqual([
      ['both 1', 'both 4'],
      0,
    ]);
    expect([log.keys.remoteLagBytes, isInFiles(node, 'old')]).toEqual([0, true]);
    remote.startOffset = 2;
    await node.settle(log.retention.apply(1e12));
    expect([await node.settle(get(log, 'old')), isInFiles(node, 'old')]).toEqual([undefined, false]);
  });

  test('are downloaded once if the index is enabled later, and only when a lookup needs them', async () => {
    const { node, log, remote } = await offloaded(false);
    log.setConfig({ ...node.config, hasKeyIndex: true });
    await settleIndex(node, log);
    expect([await node.settle(get(log, 'both')), remote.requests]).toEqual(['both 4', 0]);
    expect(log.keys.remoteLagBytes).toBe(remote.sizeBytes);
    const resume = remote.hang();
    const missing = get(log, 'none');
    put(log, [['local', 'is not delayed']]);
    await node.sync(log);
    log.setHighWatermark(7);
    expect(await node.settle(get(log, 'local'))).toBe('is not delayed');
    resume();
    expect([await node.settle(missing), remote.requests]).toEqual([undefined, 1]);
    await settleIndex(node, log);
    expect([await node.settle(get(log, 'none')), remote.requests, log.keys.remoteLagBytes]).toEqual([
      undefined,
      1,
      0,
    ]);
    expect(await node.settle(get(log, 'old'))).toBe('old 0');
  });
});

test('the checksum of a record is MurmurHash3', () => {
  const texts = ['', 'test', 'Hello, world!', 'The quick brown fox jumps over the lazy dog'];
  const checksums = texts.map((text) => checksumOf(viewOf(Buffer.from(`-${text}`)), 1, text.length + 1));
  expect(checksums).toEqual([0, 0xba6bd213, 0xc0363e43, 0x2e4ff723]);
});
