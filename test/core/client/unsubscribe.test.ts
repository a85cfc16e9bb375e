import { expect, test } from 'vitest';
import { append, P0, setUp } from './support/consuming.ts';

test('a concurrent poll returns no records from partitions that are being released', async () => {
  const { fake, log, consumer, run, committed } = setUp({ group: 'g' });
  append(log, '0', '1');
  await run(consumer.assign([P0]));
  consumer.seek({ ...P0, offset: 0 });
  fake.fault = (api) => ({ kind: 'ok', delayMs: api === 'OffsetCommit' ? 500 : 1 });
  const polled = consumer.poll(1_000);
  await run(consumer.unsubscribe());
  expect(committed()).toBe(0);
  expect(await run(polled)).toEqual([]);
});
