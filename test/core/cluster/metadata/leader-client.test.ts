import { expect, test } from 'vitest';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import {
  LeaderClient,
  type RetryOptions,
  type SendToNode,
} from '../../../../src/core/cluster/metadata/leader-client.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import type { LookupKeysRequest } from '../../../../src/core/protocol/messages/lookup-keys.ts';
import type { ProduceRequest } from '../../../../src/core/protocol/messages/produce.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { batchOf } from '../../protocol/support/records.ts';
import { topicRecords } from '../coordinator/support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const DISCONNECTED = new Error('disconnected');
const ledBy = (leader: number) =>
  EMPTY_IMAGE.apply(topicRecords('t', TOPIC, 1, { replicas: [1, 2], leader }), 1);

function setUp(respond: (nodeId: number, request: unknown) => unknown = () => undefined) {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('n').platform;
  const state = { image: ledBy(1) };
  const client = new LeaderClient({
    clock,
    timers,
    timeoutMs: 1000,
    image: () => state.image,
    isConnectionError: (error) => error === DISCONNECTED,
    send: (async (nodeId, _, request) => respond(nodeId, request)) as SendToNode,
  });
  /** Retries an attempt that always fails, and returns the final error and the time of each attempt. */
  const failing = async (error: Error, options: Partial<RetryOptions> = {}) => {
    const startMs = clock.monotonicMs();
    const attemptsMs: number[] = [];
    const attempt = () => {
      attemptsMs.push(Math.round((clock.monotonicMs() - startMs) / 50) * 50);
      return Promise.reject(error);
    };
    const retried = client.retry(attempt, { forMs: 200, isFinal: () => false, ...options });
    return { thrown: await world.settle(retried.catch((thrown: unknown) => thrown)), attemptsMs };
  };
  return { world, state, client, failing };
}

test('a retried write follows the leader, and each attempt sends the original bytes', async () => {
  const sent: number[][] = [];
  const { world, state, client } = setUp((nodeId, request) => {
    const batch = (request as ProduceRequest).topicData[0]?.partitionData[0]?.records[0] as Uint8Array;
    sent.push([nodeId, ...batch]);
    batch.fill(0);
    if (nodeId === 2) return { responses: [{ partitionResponses: [{ errorCode: 0, baseOffset: 5 }] }] };
    state.image = ledBy(-1);
    throw DISCONNECTED;
  });
  const batch = Uint8Array.of(7);
  const onRetry = (error: unknown) => {
    if (error !== DISCONNECTED) state.image = ledBy(2);
  };
  const written = client.retry(() => client.produce(TOPIC, 0, batch), {
    forMs: 1000,
    isFinal: () => false,
    onRetry,
  });
  expect(await world.settle(written)).toMatchObject({ baseOffset: 5 });
  expect(sent).toEqual([
    [1, 7],
    [2, 7],
  ]);
});

test.each([DISCONNECTED, new KafkaError('NOT_LEADER_OR_FOLLOWER'), new KafkaError('BROKER_NOT_AVAILABLE')])(
  '%s is retried until the deadline',
  async (error) => {
    const expired = (cause: unknown) => new Error('expired', { cause });
    expect(await setUp().failing(error, { expired })).toMatchObject({
      thrown: { message: 'expired', cause: error },
      attemptsMs: [0, 50, 150, 250],
    });
  },
);

test.each([new KafkaError('INVALID_RECORD'), new TypeError('a bug')])('%s is not retried', async (error) => {
  expect(await setUp().failing(error)).toEqual({ thrown: error, attemptsMs: [0] });
});

test('a caller that gives up during the backoff makes no further attempt', async () => {
  let isClosed = false;
  const onRetry = () => {
    isClosed = true;
  };
  const outcome = await setUp().failing(DISCONNECTED, { isFinal: () => isClosed, onRetry });
  expect(outcome).toEqual({ thrown: DISCONNECTED, attemptsMs: [0] });
});

test('a lookup does not return records that were corrupted in transit', async () => {
  const batch = batchOf([{ timestamp: 0, key: null, value: Uint8Array.of(1) }]);
  const batches = [batch.with(-2, 0), batch];
  const { world, client } = setUp(() => ({ partitions: [{ partition: 0, records: [batches.shift()] }] }));
  const read = () => client.lookupKeys(1, { topic: 't' } as LookupKeysRequest);
  const response = await world.settle(client.retry(read, { forMs: 1000, isFinal: () => false }));
  expect(response.partitions[0]?.records).toEqual([batch]);
});
