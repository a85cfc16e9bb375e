import { describe, expect, test } from 'vitest';
import { batch, TestNode, TOPIC } from './support.ts';

const KIB = 1024;
const MIB = 1024 * KIB;
const BATCH_BYTES = 64 * KIB;

async function openLog() {
  const node = new TestNode(1, { segmentBytes: 64 * MIB }, { tailCacheBytesMax: 2 * MIB });
  const directory = await node.open();
  const log = await node.settle(directory.create(TOPIC, 0, node.config));
  const append = async (batches: number) => {
    for (let n = 0; n < batches; n++) {
      const bytes = batch(['a']);
      const message = new Uint8Array(BATCH_BYTES);
      message.set(bytes);
      log.appendAsLeader(message.subarray(0, bytes.length), 1, 0);
      await node.sync(log);
    }
  };
  /** Reads the last batches and returns whether they came from memory or from disk. */
  const readLast = async (batches: number) => {
    const read = log.read(log.logEndOffset - batches, MIB, log.logEndOffset);
    expect((await node.settle(Promise.resolve(read))).nextOffset).toBe(log.logEndOffset);
    return read instanceof Promise ? 'disk' : 'memory';
  };
  /** Simulates a reader that repeatedly falls behind by a fixed number of batches. */
  const follow = async (times: number, batches: number) => {
    const sources = [];
    for (let n = 0; n < times; n++) {
      await append(batches);
      sources.push(await readLast(batches));
    }
    return sources;
  };
  return { directory, append, readLast, follow };
}

describe('the tail cache', () => {
  test('stays small while readers keep up', async () => {
    const { directory, follow } = await openLog();
    expect(await follow(40, 1)).not.toContain('disk');
    expect(directory.tailCacheBytes).toBe(256 * KIB);
  });

  test('serves a lagging reader from its second read on', async () => {
    const { follow } = await openLog();
    expect(await follow(12, 12)).toEqual(['disk', ...Array(11).fill('memory')]);
  });

  test('still serves a lagging reader whose lag grows by a third', async () => {
    const { follow } = await openLog();
    await follow(12, 12);
    expect(await follow(1, 16)).toEqual(['memory']);
  });

  test('shrinks after a lagging reader stops reading', async () => {
    const { directory, follow, append } = await openLog();
    await follow(3, 20);
    expect(directory.tailCacheBytes).toBeGreaterThan(MIB);
    await append(64);
    expect(directory.tailCacheBytes).toBe(256 * KIB);
  });

  test('stays within its limit, however far a reader lags', async () => {
    const { directory, append, readLast } = await openLog();
    await append(40);
    for (let n = 0; n < 40; n++) {
      expect(await readLast(40)).toBe('disk');
      await append(1);
    }
    expect(directory.tailCacheBytes).toBeGreaterThan(1.5 * MIB);
    expect(directory.tailCacheBytes).toBeLessThanOrEqual(2 * MIB);
  });
});
