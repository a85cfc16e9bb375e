/** Tests how a partition leader verifies transactions with the coordinator and responds to the producer. */

import { beforeEach, describe, expect, it } from 'vitest';
import { ERROR_CODE, type ErrorName, KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import {
  AddPartitionsToTxn,
  type AddPartitionsToTxnRequest,
} from '../../../../src/core/protocol/messages/add-partitions-to-txn.ts';
import { DescribeProducers } from '../../../../src/core/protocol/messages/describe-producers.ts';
import { Produce } from '../../../../src/core/protocol/messages/produce.ts';
import { WriteTxnMarkers } from '../../../../src/core/protocol/messages/write-txn-markers.ts';
import { batch } from '../../storage/log/support.ts';
import { ask, CLIENT, KNOWN_PRODUCER, resetWorld, TOPIC, world } from './support/fake-broker.ts';

let asked: AddPartitionsToTxnRequest['transactions'];
let answers: Partial<Record<string, ErrorName>>;

beforeEach(() => {
  resetWorld();
  asked = [];
  answers = {};
  world.onController = async (api, request) => {
    expect(api).toBe(AddPartitionsToTxn);
    const { transactions } = request as AddPartitionsToTxnRequest;
    asked.push(...transactions);
    const resultsByTransaction = transactions.map(({ transactionalId, topics }) => ({
      transactionalId,
      topicResults: topics.map(({ name, partitions }) => ({
        name,
        resultsByPartition: partitions.map((partitionIndex) => ({
          partitionIndex,
          partitionErrorCode: ERROR_CODE[answers[transactionalId] ?? 'NONE'],
        })),
      })),
    }));
    return { throttleTimeMs: 0, errorCode: 0, resultsByTransaction };
  };
});

/** Produces a transactional batch as a Kafka client, or as an Odradek client if no version is given. */
async function send(transactionalId: string, indexes: number[], apiVersion?: number, producerId = 1) {
  const kafka = {
    ...CLIENT,
    apiVersion: apiVersion ?? 0,
    caller: { ...CLIENT.caller, encoding: 'kafka' as const },
  };
  const ids = { producerId, producerEpoch: 3, baseSequence: 0, transactional: true };
  const partitionData = indexes.map((index) => ({ index, records: [batch(['x'], ids)] }));
  const request = {
    transactionalId,
    acks: -1,
    timeoutMs: 1000,
    topicData: [{ topicId: TOPIC, partitionData }],
  };
  const response = ask(Produce, request, apiVersion === undefined ? CLIENT : kafka);
  await world.time.pass(1);
  const { responses } = await response;
  return responses[0]?.partitionResponses.map(({ errorCode }) => errorCode);
}

describe('a transactional batch', () => {
  it('is added to its transaction first, in one request for concurrent batches', async () => {
    await Promise.all([send('a', [0, 1]), send('a', [0]), send('b', [1], 12), send('c', [0], 11)]);
    expect(world.calls).toHaveLength(1);
    const of = { producerId: 1, producerEpoch: 3 };
    expect(asked).toEqual([
      { ...of, transactionalId: 'a', verifyOnly: false, topics: [{ name: 't', partitions: [0, 1] }] },
      { ...of, transactionalId: 'b', verifyOnly: false, topics: [{ name: 't', partitions: [1] }] },
      { ...of, transactionalId: 'c', verifyOnly: true, topics: [{ name: 't', partitions: [0] }] },
    ]);
  });

  it('is not verified while its transaction is open in the partition', async () => {
    const transactions = new Map([['a', { producerId: KNOWN_PRODUCER }]]);
    world.image = Object.assign(world.image.at(world.image.index + 1), { transactions });
    expect(await send('a', [0], 12, KNOWN_PRODUCER)).toEqual([0]);
    expect(world.calls).toEqual([]);
  });

  it('is still verified unless the transactional id is known to own the producer id', async () => {
    expect(await send('new', [0], 12, KNOWN_PRODUCER)).toEqual([0]);
    expect(asked).toMatchObject([{ transactionalId: 'new', verifyOnly: true }]);
  });

  it.each([
    ['PRODUCER_FENCED', 'INVALID_PRODUCER_EPOCH', 12],
    ['INVALID_PRODUCER_ID_MAPPING', 'INVALID_PRODUCER_ID_MAPPING', 12],
    ['CONCURRENT_TRANSACTIONS', 'CONCURRENT_TRANSACTIONS', 12],
    ['CONCURRENT_TRANSACTIONS', 'NOT_ENOUGH_REPLICAS', 11],
    ['NOT_COORDINATOR', 'NOT_ENOUGH_REPLICAS', 12],
    ['TRANSACTION_ABORTABLE', 'TRANSACTION_ABORTABLE', 11],
    ['TRANSACTION_ABORTABLE', 'INVALID_TXN_STATE', 10],
  ] as const)(
    'is rejected after the coordinator error %s with %s in version %i',
    async (said, code, version) => {
      answers = { a: said };
      expect(await send('a', [0], version)).toEqual([ERROR_CODE[code]]);
    },
  );

  it('fails with a retriable error if the coordinator is unreachable', async () => {
    world.onController = async () => {
      throw new KafkaError('REQUEST_TIMED_OUT');
    };
    expect(await send('a', [0])).toEqual([ERROR_CODE.NOT_ENOUGH_REPLICAS]);
  });
});

it('writes markers and returns a result for each', async () => {
  const marker = (producerId: number, producerEpoch: number) => ({
    producerId,
    producerEpoch,
    transactionResult: true,
    coordinatorEpoch: 1,
    transactionVersion: 2,
    topics: [
      { name: 't', partitionIndexes: [0, 9] },
      { name: 'gone', partitionIndexes: [0] },
    ],
  });
  const request = { markers: [marker(1, 5), marker(2, 4)] };
  await expect(ask(WriteTxnMarkers, request)).rejects.toMatchObject({ code: 'UNSUPPORTED_VERSION' });
  world.image = world.image.apply([{ type: 'CatalogueLevel', level: FEATURE_LEVEL.transactions }], 2);
  const { markers } = await ask(WriteTxnMarkers, request);
  const codes = markers.map(({ topics }) =>
    topics.flatMap(({ partitions }) => partitions.map(({ errorCode }) => errorCode)),
  );
  const { UNKNOWN_TOPIC_OR_PARTITION: unknown, INVALID_PRODUCER_EPOCH: fenced } = ERROR_CODE;
  expect(codes).toEqual([
    [0, unknown, unknown],
    [fenced, unknown, unknown],
  ]);
});

it('describes the producers of the partitions that it leads', async () => {
  const topics = ['t', 'led-elsewhere', 'gone'].map((name) => ({ name, partitionIndexes: [0] }));
  const response = await ask(DescribeProducers, { topics });
  const [known, elsewhere, gone] = response.topics.map(({ partitions }) => partitions[0]);
  expect(known?.activeProducers).toMatchObject([
    { producerId: 7, producerEpoch: 5, lastSequence: 6, coordinatorEpoch: 3, currentTxnStartOffset: 40 },
  ]);
  expect(elsewhere?.errorCode).toBe(ERROR_CODE.NOT_LEADER_OR_FOLLOWER);
  expect(gone?.errorCode).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
});
