import { expect, test } from 'vitest';
import { batch, TestNode, TOPIC } from './support.ts';

test.each([
  ['small', 10],
  ['large', 40_000],
])(
  'a %s segment that rolled before a crash keeps its epochs through the next clean stop',
  async (_, length) => {
    const node = new TestNode(1, { isCompacted: true, segmentMs: 1000 });
    const before = await node.openLog();
    for (const epoch of [1, 2]) before.appendAsLeader(batch(['x'.repeat(length)], { key: 'k' }), epoch, 1000);
    await node.sync(before);
    // The roll writes an index and a snapshot at the log end, but no file for the next segment.
    await node.settle(before.rollIfIdle(node.node.platform.clock.wallMs() + 2000));
    await node.world.run(node.world.nowMs + 100);
    node.crash('process');
    await node.settle((await node.open()).close());
    node.crash('process');

    expect((await node.open()).get(TOPIC, 0)?.epochs).toEqual([
      { epoch: 1, startOffset: 0 },
      { epoch: 2, startOffset: 1 },
    ]);
  },
);
