import { expect, test } from 'vitest';
import type { ProducerBatch } from '../../../src/core/client/producer/accumulator.ts';
import { SenderCore } from '../../../src/core/client/producer/sender.ts';
import type { ProduceWork } from '../../../src/core/client/producer/sender-types.ts';
import { KafkaError } from '../../../src/core/protocol/errors/errors.ts';

test('a cluster reset does not resend a batch behind a later one that was acknowledged', () => {
  const core = new SenderCore({
    lingerMs: 0,
    batchBytes: 200,
    requestBytesMax: 1_000_000,
    deliveryTimeoutMs: 120_000,
    requestsInFlightMax: 5,
    idempotent: true,
  });
  core.setProducerId(1, 0);
  const delivery = { delivered: () => {}, failed: () => {} };
  const record = { timestamp: 0, key: null, value: new Uint8Array(10) };
  for (const number of [0, 1, 2]) core.accumulator.appendToNew('t', 0, record, delivery, 0, 10, number, 0);
  const leaders = { leaderOf: () => 1, whyNone: () => new Error('it has one') };
  const [first, second, third] = core.plan(leaders, 0).requests as [ProduceWork, ProduceWork, ProduceWork];
  const acknowledged = { errorCode: 0, errorMessage: null, baseOffset: 1, logAppendTimeMs: -1 };
  core.onResponse(second, second.batches[0] as ProducerBatch, acknowledged, 0);
  for (const work of [first, third]) core.onRequestFailed(work, new KafkaError('REQUEST_TIMED_OUT'), 0);
  for (const work of [first, second, third]) core.onRequestDone(work);

  core.onClusterReset();
  core.setProducerId(2, 0);

  expect(core.plan(leaders, 1).requests.flatMap(({ batches }) => batches)).toEqual(third.batches);
  expect(core.takeSettled().map(({ batch, error }) => [batch.firstRecordNumber, error])).toEqual([
    [1, undefined],
    [0, undefined],
  ]);
});
