import { expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import { stampProducer } from '../../../../src/core/protocol/records/record-batch.ts';
import type { RequestContext } from '../../../../src/core/server/apis/request-context.ts';
import { FirstSequence } from '../../../../src/core/server/apis/validation/first-sequences.ts';
import { batch, errorName, kafkaListener, produceOf } from '../support/kafka-listener.ts';

const { peer, newTopic } = kafkaListener();

/** A batch of one record of a producer in its first epoch. */
function numbered(baseSequence: number, producerId = 7): Uint8Array {
  const bytes = batch(['v']);
  stampProducer(bytes, 0, { producerId, producerEpoch: 0, baseSequence });
  return bytes;
}

/** The errors of requests that are sent at once, on one connection. */
async function sendAll(client: ReturnType<typeof peer>, name: string, sequences: readonly number[]) {
  const answers = sequences.map((sequence) => client.call(Produce, 9, produceOf(name, [numbered(sequence)])));
  return (await Promise.all(answers)).map(({ responses }) =>
    errorName(responses[0]?.partitionResponses[0]?.errorCode),
  );
}

test('an unknown producer may start at any sequence, as in Kafka, and must then stay in order', async () => {
  await newTopic('forgotten');
  const client = peer();
  expect(await sendAll(client, 'forgotten', [41, 42, 41, 44])).toEqual([
    ...['NONE', 'NONE', 'NONE'],
    'OUT_OF_ORDER_SEQUENCE_NUMBER',
  ]);
});

test("a new producer's second batch is not accepted after its first was rejected", async () => {
  const client = peer();
  expect(await sendAll(client, 'late', [0, 1])).toEqual([
    'UNKNOWN_TOPIC_OR_PARTITION',
    'UNKNOWN_TOPIC_OR_PARTITION',
  ]);
  await newTopic('late');
  expect(await sendAll(client, 'late', [1, 2])).toEqual(['UNKNOWN_PRODUCER_ID', 'UNKNOWN_PRODUCER_ID']);
  expect(await sendAll(client, 'late', [0, 1, 2])).toEqual(['NONE', 'NONE', 'NONE']);
});

test('a connection with more rejected batches than it can track accepts no later batch as the first', () => {
  const caller = {} as RequestContext['caller'];
  const of = (producerId: number, sequence: number) =>
    new FirstSequence(caller, { name: 't', topicId: '' }, 0, numbered(sequence, producerId));
  const first = numbered(0);
  of(0, 0).recordResult(ERROR_CODE.NOT_ENOUGH_REPLICAS);
  for (let partition = 1; partition < 10_000; partition++)
    new FirstSequence(caller, { name: 't', topicId: '' }, partition, first).recordResult(
      ERROR_CODE.NOT_ENOUGH_REPLICAS,
    );
  of(1, 0).recordResult(ERROR_CODE.NOT_ENOUGH_REPLICAS);
  expect([of(0, 1), of(1, 1), of(0, 0)].map(({ isAcceptable }) => isAcceptable)).toEqual([
    false,
    false,
    true,
  ]);
});
