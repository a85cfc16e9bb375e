/** A partition that starts below its minimum ISR commits nothing, so its absent replicas lack nothing (KIP-966). */

import { expect, test } from 'vitest';
import { Harness } from './support/harness.ts';

async function createdWithout(absent: number[]) {
  const h = new Harness();
  const brokers = await h.startAll(1, 2, 3);
  for (const broker of brokers) await h.heartbeat(broker, { wantFence: absent.includes(broker.id) });
  await h.createPartition([1, 2, 3], { 'min.insync.replicas': '2' });
  return { h, brokers };
}

test('the absent replicas can take over from the only one that was up at the creation', async () => {
  const { h, brokers } = await createdWithout([2, 3]);
  expect(h.partition()).toMatchObject({ leader: 1, isr: [1], elr: [2, 3] });
  for (const broker of brokers) await h.heartbeat(broker, { wantFence: broker.id !== 2 });
  expect(h.partition()).toMatchObject({ leader: 2, isr: [2] });
});

test('an absent replica is not eligible if the others can commit without it', async () => {
  const { h } = await createdWithout([3]);
  expect(h.partition()).toMatchObject({ isr: [1, 2], elr: [] });
});
