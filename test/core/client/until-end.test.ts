import { expect, test } from 'vitest';
import type { Consumer } from '../../../src/core/client/consumer/consumer.ts';
import { append, setUp } from './support/consuming.ts';

/** Reads up to the end, and calls `onRecord` at each record. */
async function untilEnd(consumer: Consumer<Uint8Array, string>, onRecord = () => {}) {
  const values: (string | null)[] = [];
  for await (const { value } of consumer.untilEnd()) {
    values.push(value);
    onRecord();
  }
  return values.sort();
}

test('reading stops at the initial end offsets, and the next reader resumes there', async () => {
  const { topic, consumer, run, poll } = setUp({}, 3);
  append(topic.partitions[0], 'a', 'b');
  append(topic.partitions[1], 'c');
  await run(consumer.assign('t'));
  expect(consumer.assignment()).toHaveLength(3);
  const write = () => append(topic.partitions[0], 'later');
  expect(await run(untilEnd(consumer, write))).toEqual(['a', 'b', 'c']);
  expect(await poll()).toEqual(['later', 'later', 'later']);
  expect(await run(untilEnd(consumer))).toEqual([]);
});

test('exiting a loop early does not limit the next loop', async () => {
  const { log, consumer, run, poll } = setUp();
  append(log, 'a', 'b');
  await run(consumer.assign('t'));
  const leave = async () => {
    for await (const _ of consumer.untilEnd()) break;
  };
  await run(leave());
  append(log, 'c');
  expect([...(await poll()), ...(await poll())]).toEqual(['b', 'c']);
});

test('partitions that are paused are left out', async () => {
  const { topic, consumer, run } = setUp({}, 2);
  append(topic.partitions[0], 'a');
  append(topic.partitions[1], 'b');
  await run(consumer.assign('t'));
  consumer.pause([{ topic: 't', partition: 0 }]);
  expect(await run(untilEnd(consumer))).toEqual(['b']);
});

test('untilEnd is rejected for a group subscription', async () => {
  const { consumer, run } = setUp({ group: 'g' });
  consumer.subscribe('t');
  await expect(run(untilEnd(consumer))).rejects.toMatchObject({ code: 'INVALID_STATE' });
  await run(consumer.close());
  await expect(run(untilEnd(consumer))).rejects.toMatchObject({ code: 'CLOSED' });
});
