import { expect, test } from 'vitest';
import { simulated } from '../client/support/simulated.ts';

const MIB = 2 ** 20;
const limits = { connectionBuffersBytesMax: 8 * MIB };

async function filled() {
  const simulation = await simulated(1, 1, { limits });
  const { client } = simulation.program('producer');
  await simulation.run(client.admin().createTopic({ name: 'a', partitions: 2, replicationFactor: 1 }));
  const producer = client.producer({ compression: 'none' });
  for (let n = 0; n < 60; n++)
    await simulation.run(producer.send({ topic: 'a', partition: n % 2, value: new Uint8Array(30_000) }));
  return simulation;
}

test('a consumer that waits for more bytes than it may get does not wait in vain', async () => {
  const { program, follow, wait } = await filled();
  const { client } = program('consumer');
  const consumer = client.consumer({
    autoOffsetReset: 'earliest',
    fetchBytesMin: 1.5 * MIB,
    fetchWaitMs: 20_000,
  });
  consumer.assign([0, 1].map((partition) => ({ topic: 'a', partition })));
  const received = follow(consumer);
  await wait(2_000);
  expect(received.length).toBeGreaterThanOrEqual(30);
});
