import { expect, test } from 'vitest';
import { string } from '../../../src/client/index.ts';
import { simulatedQueue } from './simulated-queue.ts';

const OUTDATED = { code: 'SERIALIZATION_FAILED', retriable: true };

/** A queue whose schema ids become invalid once, as in a restore, between serializing "late" and sending it. */
async function setUp() {
  const sim = await simulatedQueue();
  let generation = 0;
  const serde = {
    ...string,
    idGeneration: () => generation,
    serialize(text: string, topic: string) {
      if (text === 'late') void Promise.resolve().then(() => (generation = 1));
      return string.serialize(`${text} with id ${generation}`, topic);
    },
  };
  const queue = sim.client.queue('q', { value: serde, result: serde });
  await sim.run(queue.add('first', { jobId: 'a' }));
  return { ...sim, queue, stored: () => sim.run(queue.getJob('a')) };
}

test('updateJob stores no value with an invalid schema id, and can be repeated', async () => {
  const { queue, run, stored } = await setUp();
  await expect(run(queue.updateJob('a', { value: 'late' }))).rejects.toMatchObject(OUTDATED);
  expect(await stored()).toMatchObject({ value: 'first with id 0' });
  await run(queue.updateJob('a', { value: 'late' }));
  expect(await stored()).toMatchObject({ value: 'late with id 1' });
});

test("a handler's update stores no value with an invalid schema id", async () => {
  const { queue, wait, stored } = await setUp();
  const errors: unknown[] = [];
  queue.work(async (_, { update }) => {
    await update('late').catch((error) => errors.push(error));
    return 'done';
  });
  await wait(10_000);
  expect(errors).toMatchObject([OUTDATED]);
  expect(await stored()).toMatchObject({ value: 'first with id 0' });
});

test('a result with an invalid schema id is serialized again, without a second run', async () => {
  const { queue, wait, stored } = await setUp();
  queue.work(() => 'late');
  await wait(10_000);
  expect(await stored()).toMatchObject({ state: 'completed', attempts: 1, result: 'late with id 1' });
});
