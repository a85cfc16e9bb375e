import { expect, test } from 'vitest';
import { MemoryTier, TIERING } from '../memory-tier.ts';
import { TestNode, TOPIC } from '../support.ts';
import { endTransaction, find, put } from './support.ts';

test('tiered records stay committed in every lookup after an unclean truncation has removed their marker', async () => {
  const config = { hasKeyIndex: true, tiering: TIERING, segmentBytes: 2000 };
  const node = new TestNode(1, config, { retentionIntervalMs: 1e9 });
  const remote = new MemoryTier();
  node.policy.remoteOf = () => remote;
  const log = await node.settle((await node.open()).create(TOPIC, 0, node.config));
  for (const key of ['tiered', 'local']) put(log, [[key, 'v'.repeat(1500)]], { producerId: 1 });
  endTransaction(log, 1, true);
  await node.sync(log);
  log.setHighWatermark(log.logEndOffset);
  await node.settle(remote.upload(log, 2));
  await node.settle(log.retention.apply(1e12));
  await node.settle(log.truncateTo(2));
  expect([log.localLogStartOffset, log.lastStableOffset]).toEqual([1, 1]);

  for (const to of [1, 2])
    expect((await node.settle(find(log, { to }))).records).toMatchObject([{ key: 'tiered' }]);
});
