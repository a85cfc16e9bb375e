import { describe, expect, test } from 'vitest';
import { batch, TestNode, TOPIC } from './support.ts';

describe('a removed log', () => {
  test('a log is removed in the middle of appends, rolls, reads and retention', async () => {
    for (let steps = 0; steps < 80; steps += 3) {
      const node = new TestNode(steps, { segmentBytes: 200, retentionBytes: 500 }, { tailCacheBytesMax: 0 });
      const directory = await node.open();
      const log = await node.settle(directory.create(TOPIC, 0, node.config));
      for (let i = 0; i < 6; i++) log.appendAsLeader(batch(['x'.repeat(50)]), 1, 0);
      await node.sync(log);
      log.setHighWatermark(6);
      const others = [directory.applyRetention(0), Promise.resolve(log.read(5, 1, 6))];
      for (let i = 0; i < 6; i++) log.appendAsLeader(batch(['y'.repeat(50)]), 1, 0);
      for (let i = 0; i < steps; i++) await node.world.step();
      const removed = directory.remove(TOPIC, 0);
      await node.settle(Promise.all([removed, Promise.allSettled(others)]));
      const again = await node.settle(directory.create(TOPIC, 0, node.config));
      again.appendAsLeader(batch(['new']), 1, 0);
      await node.sync(again);
      expect(await node.readAll(again)).toEqual([[0, 'new']]);
      expect(node.node.crashes).toEqual([]);
    }
  });

  test('logs removed with unwritten batches free their memory and do not block cache eviction', async () => {
    const node = new TestNode(4, {}, { tailCacheBytesMax: 10_000 });
    const directory = await node.open();
    for (let i = 0; i < 70; i++) {
      const removed = await node.settle(directory.create(TOPIC, 1, node.config));
      removed.appendAsLeader(batch(['a']), 1, 0);
      await node.settle(directory.remove(TOPIC, 1));
    }
    expect(directory.tailCacheBytes).toBe(0);
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 50; i++) {
      log.appendAsLeader(batch(['x'.repeat(1000)]), 1, 0);
      await node.sync(log);
    }
    expect(directory.tailCacheBytes).toBeLessThan(12_000);
  });

  test('a removed log goes to the trash, and is then deleted', async () => {
    const node = new TestNode(4);
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    log.appendAsLeader(batch(['a']), 1, 0);
    await node.sync(log);
    await node.settle(directory.remove(TOPIC, 0));
    expect(directory.get(TOPIC, 0)).toBeUndefined();
    expect(() => log.appendAsLeader(batch(['b']), 1, 0)).toThrow(/closed/);
    expect([...node.node.disk.files().keys()].some((path) => path.includes('.trash/'))).toBe(true);
    const fresh = await node.settle(directory.create(TOPIC, 0, node.config));
    expect(fresh.logEndOffset).toBe(0);
    await node.world.run(node.world.nowMs + 61_000);
    expect([...node.node.disk.files().keys()].some((path) => path.includes('.trash/'))).toBe(false);
  });
});
