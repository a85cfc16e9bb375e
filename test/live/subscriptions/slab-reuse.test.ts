import { expect, test } from 'vitest';
import { slabScene, VALUES } from '../../core/storage/slab-scene.ts';

test('a subscription that catches up releases all the batches of a read', async () => {
  const { client, send, returnedShare, follow, wait } = await slabScene();
  for (let offset = 0; offset < VALUES.length; offset += 4) {
    const values = VALUES.slice(offset, offset + 4);
    for (const value of values) await send(value);
    const subscription = client.subscribe('a', { from: [{ partition: 0, offset }] });
    const received = follow(subscription);
    await wait(200);
    expect(received).toEqual(values);
    subscription.close();
    await wait(2_000);
  }
  expect(returnedShare()).toBeGreaterThan(0.5);
});
