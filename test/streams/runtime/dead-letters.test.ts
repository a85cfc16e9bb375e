import { expect, test } from 'vitest';
import { text } from '../../../src/client/index.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';
import { ProcessingError, type StreamsApp } from '../../../src/streams/index.ts';
import { DeadLetters } from '../../../src/streams/runtime/dead-letters.ts';
import { setUp } from './support.ts';

const failing = (app: StreamsApp) =>
  app.stream('in').forEach(() => {
    throw new Error('é'.repeat(5_000));
  });

async function withLimit(bytesMax: number) {
  const t = await setUp();
  await t.run(
    t.admin.createTopic({ name: 'dead', partitions: 1, configs: { 'max.message.bytes': bytesMax } }),
  );
  const messages = async () =>
    (await t.read('dead')).map(({ headers }) =>
      text(headers.find(({ key }) => key === '__streams.errors.message')?.value),
    );
  return { ...t, messages, instance: t.launch(failing, { onError: { deadLetterTopic: 'dead' } }) };
}

test('the error text of a dead letter is shortened to fit its topic, also after the limit is lowered', async () => {
  const t = await withLimit(1_000);
  await t.send(['a', 'b', 'c']);
  await t.instance.processed(3);
  await t.run(t.admin.alterConfigs({ topic: 'dead' }, { 'max.message.bytes': 500 }));
  await t.send(['d']);
  await t.instance.processed(4);
  const [long, short] = [/^é{300,400}…$/, /^é{50,150}…$/].map((pattern) => expect.stringMatching(pattern));
  expect((await t.messages()).sort()).toEqual([long, long, long, short]);
  expect(t.instance.app.metrics().recoveries).toBe(2);
});

test('a record that is too large without any error text stops the application', async () => {
  const t = await withLimit(1_000);
  await t.send(['a'], 'x'.repeat(1_000));
  expect(await t.instance.failure()).toMatchObject({ cause: { code: 'MESSAGE_TOO_LARGE' } });
  expect(await t.messages()).toEqual([]);
});

test('if the limit of the topic cannot be read, only letters as large as a rejected one lose their text', async () => {
  const admin = { describeConfigs: () => Promise.reject(new KafkaError('TOPIC_AUTHORIZATION_FAILED')) };
  const letters = new DeadLetters(admin, 'dead');
  const letterOf = (bytes: number) => {
    const value = new Uint8Array(bytes);
    const record = { topic: 'in', partition: 0, offset: 7, timestamp: 0, key: null, value, headers: [] };
    return letters.letterOf(new ProcessingError('OPERATOR_FAILED', record, new Error('text')), record);
  };
  const namesOf = (bytes: number) =>
    letterOf(bytes).serializedHeaders?.map(({ key }) => key.split('.').at(-1));
  const tooLarge = new KafkaError('MESSAGE_TOO_LARGE');
  expect(letters.retryAfter(tooLarge, letterOf(1000))).toBeDefined();
  await letters.adjust();
  expect(namesOf(1000)).toEqual(['topic', 'partition', 'offset']);
  expect(namesOf(999)).toContain('message');
  expect(letters.retryAfter(tooLarge, letterOf(1000))).toBeUndefined();
});

test('whatever is thrown becomes a dead letter', async () => {
  const thrown = [
    ...[{ a: 1 }, ['a'], undefined, Symbol('a'), Object.create(null)].map((message) =>
      Object.assign(new Error(), { message }),
    ),
    Object.assign(new Error('named'), { name: 7 }),
    Object.create(null),
    null,
  ];
  const t = await setUp();
  await t.send(thrown.map((_, index) => `${index}`));
  const throwing = (app: StreamsApp) =>
    app.stream('in').forEach((_, key) => {
      throw thrown[Number(key)];
    });
  await t.launch(throwing, { onError: { deadLetterTopic: 'dead' } }).processed(thrown.length);
  expect(await t.read('dead')).toHaveLength(thrown.length);
});

test('the error text of an earlier dead letter is shortened too, if the record fails again', async () => {
  const t = await withLimit(1_000);
  const headers = { '__streams.errors.message': 'x'.repeat(880) };
  await t.run(t.producer.send({ topic: 'in', value: '1', headers }));
  await t.instance.processed(1);
  expect(await t.messages()).toEqual([expect.stringMatching(/^x{700,}…$/)]);
});
