import { expect, test } from 'vitest';
import { batch, TestNode, TOPIC } from './support.ts';

test('a reset at any step of a compaction is not a disk failure', async () => {
  for (let steps = 0; steps < 60; steps++) {
    const node = new TestNode(steps, { segmentBytes: 200, isCompacted: true, minCleanableDirtyRatio: 0 });
    const directory = await node.open();
    const log = await node.settle(directory.create(TOPIC, 0, node.config));
    for (let i = 0; i < 8; i++) log.appendAsLeader(batch([`${i}`], { key: 'key' }), 1, 0);
    await node.world.run(node.world.nowMs + 100);
    log.setHighWatermark(8);
    const compacted = directory.compact(1_000_000);
    for (let step = 0; step < steps; step++) await node.world.step();
    await node.settle(Promise.all([log.resetTo(0), compacted]));
    expect([node.node.crashes, log.failed, log.logEndOffset]).toEqual([[], undefined, 0]);
  }
});
