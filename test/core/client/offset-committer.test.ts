import { expect, test } from 'vitest';
import { append, P0, setUp } from './support/consuming.ts';

test('queued commits are coalesced into the newest one', async () => {
  const { fake, log, consumer, run, committed } = setUp({ group: 'g', autoCommit: false });
  append(log, ...Array.from({ length: 1_000 }, () => 'x'));
  fake.fault = (api) => ({ kind: 'ok', delayMs: api === 'OffsetCommit' ? 10 : 0 });
  await run(consumer.assign([P0]));
  const called: number[] = [];
  const read = async () => {
    for await (const { offset } of consumer) {
      consumer.commitAsync([{ ...P0, offset: offset + 1 }], (error) => called.push(error ? -1 : offset));
      if (offset === 999) return;
    }
  };
  await run(read());
  const beganMs = fake.nowMs;
  await run(consumer.close());
  expect(fake.nowMs - beganMs).toBeLessThan(100);
  expect(committed()).toBe(1_000);
  expect(called).toEqual(Array.from({ length: 1_000 }, (_, offset) => offset));
});

test('an offset below 0 is not committed', async () => {
  const { consumer, run, committed } = setUp({ group: 'g', autoCommit: false });
  await run(consumer.assign([P0]));
  const commit = run(consumer.commitSync([{ ...P0, offset: -1 }]));
  await expect(commit).rejects.toMatchObject({ code: 'INVALID_REQUEST' });
  expect(committed()).toBeUndefined();
});
