import { expect, test } from 'vitest';
import { SenderCore } from '../../../src/core/client/producer/sender.ts';
import type { ProduceWork } from '../../../src/core/client/producer/sender-types.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { ATTRIBUTE, readBatchHeader } from '../../../src/core/protocol/records/record-batch.ts';

const leaders = { leaderOf: () => 1, whyNone: () => new Error('it has one') };
const delivery = { delivered: () => {}, failed: () => {} };
const record = { timestamp: 0, key: null, value: new Uint8Array(10) };

test('in a transaction, a sequence gap fails the batch, and only the next transaction has a new epoch', () => {
  const core = new SenderCore({
    lingerMs: 0,
    batchBytes: 200,
    requestBytesMax: 1_000_000,
    deliveryTimeoutMs: 120_000,
    requestsInFlightMax: 5,
    idempotent: true,
    transactional: true,
    format: { transactional: true },
  });
  const send = (): { readonly work: ProduceWork; readonly header: object } => {
    core.accumulator.appendToNew('t', 0, record, delivery, 0, 10, 0, 0);
    const [work] = core.plan(leaders, 0).requests as [ProduceWork];
    const [batch] = work.batches;
    if (!batch) throw new Error('an empty request');
    const { producerEpoch, baseSequence, attributes } = readBatchHeader(batch.bytes());
    return { work, header: { producerEpoch, baseSequence, attributes } };
  };
  const respond = (work: ProduceWork, code: keyof typeof ERROR_CODE) => {
    const [batch] = work.batches;
    const response = { errorCode: ERROR_CODE[code], baseOffset: 0, logAppendTimeMs: -1 };
    if (batch) core.onResponse(work, batch, response, 0);
    core.onRequestDone(work);
    return core.takeSettled().map(({ error }) => error?.code);
  };
  const transactional = { attributes: ATTRIBUTE.transactional };
  core.setProducerId(1, 5);
  const first = send();
  expect(first.header).toEqual({ producerEpoch: 5, baseSequence: 0, ...transactional });
  expect(respond(first.work, 'NONE')).toEqual([undefined]);
  const second = send();
  expect(second.header).toEqual({ producerEpoch: 5, baseSequence: 1, ...transactional });
  expect(respond(second.work, 'OUT_OF_ORDER_SEQUENCE_NUMBER')).toEqual(['DELIVERY_FAILED']);
  core.setProducerId(1, 6);
  expect(send().header).toEqual({ producerEpoch: 6, baseSequence: 0, ...transactional });
});
