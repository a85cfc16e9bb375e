/** Tests consumers whose topic is deleted and recreated under the same name. */

import { describe, expect, test } from 'vitest';
import { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import type { ConsumerOptions } from '../../../src/core/client/consumer/options.ts';
import { string } from '../../../src/core/client/serde.ts';
import { append, P0, setUp } from './support/consuming.ts';
import { FakeLog } from './support/fake-log.ts';

/** A consumer that has read two records of the old topic and committed one, and the new topic with one record. */
async function recreated(mode: 'assign' | 'subscribe', options: Omit<ConsumerOptions, 'key' | 'value'>) {
  const all = setUp({ from: 'latest', autoCommitIntervalMs: 100, ...options }, 2);
  const { fake, log, consumer, run, poll } = all;
  if (mode === 'subscribe') consumer.subscribe('t');
  else await run(consumer.assign([P0, { topic: 't', partition: 1 }]));
  await poll(1000);
  append(log, 'a', 'b');
  expect(await poll()).toEqual(['a', 'b']);
  const again = fake.addTopic('t', 1);
  append(again.partitions[0], 'c');
  return { ...all, again, isCommitted: () => fake.coordinator.committed.has(`${again.topicId}:0`) };
}

describe.each([
  ['assigned', 'assign', {}],
  ['assigned, with a group to commit for', 'assign', { group: 'g' }],
  ['subscribed', 'subscribe', { group: 'g' }],
] as const)('%s', (_, mode, options) => {
  // Even `latest` reads the whole new topic, because all its records were written after the consumer started.
  test.each(['earliest', 'latest'] as const)('%s: the new topic is read from its start', async (reset) => {
    const { again, consumer, run, poll } = await recreated(mode, { ...options, autoOffsetReset: reset });
    expect(await poll(5000)).toEqual(['c']);
    append(again.partitions[0], 'd');
    expect(await poll(5000)).toEqual(['d']);
    await run(consumer.close());
  });

  test('none: poll fails until the application seeks', async () => {
    const { consumer, run, poll } = await recreated(mode, { ...options, autoOffsetReset: 'none' });
    await expect(run(consumer.poll(5000))).rejects.toMatchObject({ code: 'NO_OFFSET', topic: 't' });
    consumer.seekToBeginning([P0]);
    expect(await poll()).toEqual(['c']);
    await run(consumer.close());
  });

  test('offsets from the old topic are never committed for the new one', async () => {
    if (!('group' in options)) return;
    const { fake, cluster, consumer, run, poll, isCommitted } = await recreated(mode, options);
    // The client learns of the new topic while the application is still processing records from the old one.
    await fake.world.run(fake.nowMs + 900);
    const beganMs = fake.nowMs;
    await run(consumer.commitSync([{ ...P0, offset: 2 }]));
    await run(consumer.commitSync());
    await run(consumer.close());
    expect(fake.nowMs - beganMs).toBeLessThan(1000);
    expect(isCommitted()).toBe(false);
    const next = new Consumer(cluster, { group: 'g', value: string, autoOffsetReset: 'earliest' });
    next.subscribe('t');
    expect((await run(next.poll(5000))).map(({ value }) => value)).toEqual(['c']);
    await run(next.close());
    expect(await poll().catch((error: Error) => error)).toMatchObject({ code: 'CLOSED' });
  });
});

test('a partition missing from the new topic does not block the others, and is read once it exists', async () => {
  const { again, consumer, run, poll } = await recreated('assign', { group: 'g' });
  expect(await poll(5000)).toEqual(['c']);
  await run(consumer.commitSync());
  const added = new FakeLog(2);
  again.partitions.push(added);
  append(added, 'x');
  expect(await poll(5000)).toEqual(['x']);
  await run(consumer.close());
});
