import { expect, test } from 'vitest';
import { UnrecoverableError } from '../../../../src/core/client/errors.ts';
import { header, json } from '../../../../src/core/client/serde.ts';
import { IN, range, scene } from './scene.ts';

const backoff = { type: 'exponential', delayMs: 1_000, jitter: 0 } as const;

test('only the failing key waits for its backoff, which doubles, and holds no handler slot', async () => {
  const { app, start, world, committed, wait } = await scene(4, { keyOf: (i) => 'abab'[i] as string });
  const { consumer } = app('a', { autoCommitIntervalMs: 100 });
  const calls: string[] = [];
  const delaysMs: number[] = [];
  let sinceMs: number | undefined;
  consumer.on('handlerRetry', ({ delayMs }) => delaysMs.push(delayMs));
  consumer.subscribe('in');
  const running = consumer.run(
    ({ offset }, { attempt }) => {
      sinceMs ??= world.nowMs;
      calls.push(`${offset}#${attempt} at ${Math.round((world.nowMs - sinceMs) / 1_000)}`);
      if (offset === 0 && attempt < 3) throw new Error('no');
    },
    { orderBy: 'key', backoff },
  );
  await start(running, 2_000);
  expect([await committed(), consumer.health()]).toMatchObject([
    0,
    { oldest: { failures: 2 }, error: { message: 'no' } },
  ]);
  await wait(3_000);
  expect(calls).toEqual(['0#1 at 0', '1#1 at 0', '3#1 at 0', '0#2 at 1', '0#3 at 3', '2#1 at 3']);
  expect([delaysMs, consumer.metrics().handlerRetries, await committed()]).toEqual([[1_000, 2_000], 2, 4]);
});

test('without a dead letter topic, run rejects after the last attempt and stays at the record', async () => {
  const { app, start, committed } = await scene(3);
  const { consumer } = app('a');
  const seen: number[] = [];
  const error = new Error('no');
  consumer.subscribe('in');
  const handler = ({ offset }: { offset: number }) => seen.push(offset) > 1 && Promise.reject(error);
  const { outcome } = await start(consumer.run(handler, { attempts: 2 }));
  expect([outcome, seen, await committed()]).toEqual([error, [0, 1, 1], 1]);
});

test.each([[{}], [{ transaction: {} }]])(
  'a dead letter has the record, its origin and its error (%j)',
  async (more) => {
    const { app, start, run, read, writer, committed } = await scene(0);
    await run(
      writer.sendMany(
        ['0', 'not JSON', '2', '3'].map((value) => ({ ...IN, key: 'k', value, headers: { a: 'b' } })),
      ),
    );
    const { client, messages } = app('a');
    const consumer = client.consumer({ group: 'g', value: json<number>() });
    consumer.subscribe('in');
    const running = consumer.run(
      ({ value }) => {
        if (value === 0) throw new Error('again');
        if (value === 2) throw new UnrecoverableError('never');
      },
      { attempts: 2, deadLetterTopic: 'dead', ...more },
    );
    await start(running, 5_000);
    await run(consumer.close());
    const names = ['topic', 'partition', 'offset', 'group', 'delivery.count', 'message'];
    const letters = (await read('dead')).map((letter) =>
      [
        letter.key,
        letter.value,
        header(letter, 'a'),
        ...names.map((name) => header(letter, `__dlq.errors.${name}`)),
      ].join(),
    );
    expect(letters).toEqual([
      'k,0,b,in,0,0,g,2,again',
      expect.stringMatching(/^k,not JSON,b,in,0,1,g,0,.*cannot be deserialized/),
      'k,2,b,in,0,2,g,1,never',
    ]);
    expect([await committed(), consumer.metrics().deadLetters]).toEqual([4, 3]);
    expect(messages().filter((message) => /dead letter/.test(message))).toHaveLength(3);
  },
);

test('a record is not committed while its dead letter cannot be written', async () => {
  const { app, start, run, admin, wait, committed, output } = await scene(2);
  await run(admin.createTopic({ name: 'dead', partitions: 1, configs: { 'max.message.bytes': 80 } }));
  const { consumer, messages } = app('a', { autoCommitIntervalMs: 100 });
  consumer.subscribe('in');
  await start(
    consumer.run(({ offset }) => offset > 0 || Promise.reject('no'), {
      attempts: 1,
      deadLetterTopic: 'dead',
    }),
  );
  expect([await committed(), messages()[0]]).toEqual([0, expect.stringMatching(/cannot be written/)]);
  await run(admin.alterConfigs({ topic: 'dead' }, { 'max.message.bytes': 100_000 }));
  await wait(10_000);
  expect([await committed(), await output('dead')]).toEqual([2, [0]]);
});

test('a record of the dead letter topic itself ends the run instead of circling', async () => {
  const { app, start } = await scene(1);
  const { consumer } = app('a');
  consumer.subscribe('in');
  const { outcome } = await start(
    consumer.run(() => Promise.reject('no'), { attempts: 1, deadLetterTopic: 'in' }),
  );
  expect(outcome).toBe('no');
});

test('close does not wait for a backoff, and a seek past the record ends it', async () => {
  const { app, start, run, wait, world, committed } = await scene(4);
  const { consumer } = app('a');
  const seen: number[] = [];
  consumer.subscribe('in');
  const handler = ({ offset }: { offset: number }) =>
    seen.push(offset) && offset % 2 === 0 && Promise.reject('no');
  const result = await start(consumer.run(handler, { backoff: { type: 'fixed', delayMs: 3_600_000 } }));
  consumer.seek({ ...IN, offset: 1 });
  await wait(1_000);
  const sinceMs = world.nowMs;
  await run(consumer.close());
  expect(world.nowMs - sinceMs).toBeLessThan(500);
  expect([seen, await committed(), result.outcome]).toEqual([range(3), 2, 'resolved']);
});

test('run reports an unreadable record only after the retries of earlier ones', async () => {
  const { app, start, run, writer } = await scene(1);
  await run(writer.send({ ...IN, value: 'not JSON' }));
  const consumer = app('a').client.consumer({ group: 'g', value: json() });
  const attempts: number[] = [];
  consumer.subscribe('in');
  const running = consumer.run((_, { attempt }) => attempts.push(attempt) < 3 && Promise.reject('no'), {
    backoff,
  });
  const { outcome } = await start(running, 5_000);
  expect([attempts, outcome]).toMatchObject([[1, 2, 3], { code: 'SERIALIZATION_FAILED', offset: 1 }]);
});
