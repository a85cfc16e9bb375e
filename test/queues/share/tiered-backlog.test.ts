import '../../../src/queues/client/engine.ts';
import { expect, test, vi } from 'vitest';
import { PrometheusMeter } from '../../../src/core/platform/metrics/prometheus.ts';
import { range, tieredTopic } from '../../core/storage/tiering/tiered-topic.ts';

/** Returns a queue whose six jobs are only in the store. */
async function tieredQueue() {
  const t = await tieredTopic(1, { 'queue.group': 't' });
  const member = t.leader();
  const meter = new PrometheusMeter(member.machine.platform.clock);
  t.cluster.kill(member, 'process');
  Object.assign(member.machine.restart(), { meter });
  await t.start();
  const queue = t.client.queue<number>('t');
  const configured = queue.configure();
  await vi.dynamicImportSettled();
  await t.run(configured);
  await t.write(3);
  await t.untilTiered();
  return { t, queue, meter };
}

test('a hanging store does not block the metrics of a tiered backlog', async () => {
  const { t, meter } = await tieredQueue();
  t.store.isHanging = true;
  const startMs = t.world.nowMs;
  const { body } = await t.run(meter.scrape());
  expect(t.world.nowMs - startMs).toBeLessThan(100);
  expect(body).toContain('odradek_share_records{group="t",topic="t",state="waiting"} 6');
});

test('workers wait out an outage, and finished jobs are deleted from the store', async () => {
  const { t, queue } = await tieredQueue();
  const handled: number[] = [];
  t.store.isDown = true;
  queue.work(({ value }) => void handled.push(value));
  await t.wait(3_000);
  // The retention check has brought the first segment into the cache.
  expect(handled).not.toContain(5);
  t.store.isDown = false;
  await t.until(() => t.objects().length === 0);
  expect(handled).toEqual(range(0, 6));
});
