/** The dead letter topic of `run` may be deleted, or have a lower size limit than `run` would give it. */
import { describe, expect, test } from 'vitest';
import { header } from '../../../../src/core/client/serde.ts';
import { scene } from './scene.ts';

describe.each([
  ['without a transaction', {}],
  ['with a transaction', { transaction: {} }],
  ['with batches and a transaction', { transaction: {}, batch: {} }],
])('%s', (_, mode) => {
  const options = { attempts: 1, deadLetterTopic: 'dead', ...(mode as object) };
  const fail = () => Promise.reject(new Error('é'.repeat(900)));

  test('a deleted topic is created again', async () => {
    const { app, start, run, wait, admin, write, output, committed } = await scene(1);
    const { consumer } = app('a');
    consumer.subscribe('in');
    const result = await start(consumer.run(fail, options));
    await run(admin.deleteTopics(['dead']));
    await write([1]);
    await wait(10_000);
    expect([result.outcome, await committed()]).toEqual([undefined, 2]);
    expect(await output('dead')).toEqual([1]);
  });

  test('a long error is shortened to fit the topic', async () => {
    const { app, start, run, admin, read, committed } = await scene(2);
    await run(admin.createTopic({ name: 'dead', configs: { 'max.message.bytes': 1_000 } }));
    const { consumer } = app('a');
    consumer.subscribe('in');
    const { outcome } = await start(consumer.run(fail, options), 10_000);
    expect([outcome, await committed()]).toEqual([undefined, 2]);
    const messages = (await read('dead')).map((letter) => header(letter, '__dlq.errors.message'));
    expect(messages).toEqual(Array(2).fill(expect.stringMatching(/^é{50,}…$/)));
  });
});
