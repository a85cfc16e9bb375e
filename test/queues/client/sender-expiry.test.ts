import { expect, test } from 'vitest';
import { SenderCore } from '../../../src/core/client/producer/sender.ts';
import type { ProduceWork } from '../../../src/core/client/producer/sender-types.ts';
import { ERROR_CODE, type ErrorName } from '../../../src/core/protocol/errors/errors.ts';

const DELIVERY_TIMEOUT_MS = 1_000;
const leaders = { leaderOf: () => 1, whyNone: () => new Error('it has one') };

function append(core: SenderCore, number: number, atMs: number): void {
  const delivery = { delivered: () => {}, failed: () => {} };
  const record = { timestamp: 0, key: null, value: new Uint8Array(10) };
  core.accumulator.appendToNew('t', 0, record, delivery, 0, 10, number, atMs);
}

/** A producer of one partition whose batches have one record each, at the times given. */
function producerOf(createdAtMs: readonly number[]) {
  const core = new SenderCore({
    lingerMs: 0,
    batchBytes: 200,
    requestBytesMax: 1_000_000,
    deliveryTimeoutMs: DELIVERY_TIMEOUT_MS,
    requestsInFlightMax: 5,
    idempotent: true,
  });
  core.setProducerId(1, 0);
  for (const [number, atMs] of createdAtMs.entries()) append(core, number, atMs);
  const respond = (work: ProduceWork | undefined, error: ErrorName | 'NONE') => {
    const [batch] = work?.batches ?? [];
    if (!work || !batch) throw new Error('no request to respond to');
    const errorCode = ERROR_CODE[error];
    core.onResponse(work, batch, { errorCode, errorMessage: null, baseOffset: 0, logAppendTimeMs: -1 }, 0);
    core.onRequestDone(work);
  };
  /** Plans the next requests and returns the epoch and sequence number of each batch sent. */
  const send = (nowMs: number) => {
    const { requests } = core.plan(leaders, nowMs);
    const { producerEpoch } = core.accumulator.queue('t', 0);
    const sent = requests.flatMap(({ batches }) =>
      batches.map((batch) => [producerEpoch, batch.baseSequence]),
    );
    return { requests, sent };
  };
  return { core, respond, send };
}

test('an expired batch leaves no sequence gap that a delayed request could fill', () => {
  const { core, respond, send } = producerOf([0, 500]);
  const [first, second] = send(500).requests;
  if (!first) throw new Error('nothing was sent');
  send(DELIVERY_TIMEOUT_MS);
  expect(core.takeSettled()).toMatchObject([{ error: { code: 'DELIVERY_TIMEOUT', maybeWritten: true } }]);
  core.onRequestFailed(first, new Error('the connection broke'), 0);
  core.onRequestDone(first);
  respond(second, 'OUT_OF_ORDER_SEQUENCE_NUMBER');
  const again = send(DELIVERY_TIMEOUT_MS);
  expect(again.sent).toEqual([
    [0, 0],
    [0, 1],
  ]);
  for (const request of again.requests) respond(request, 'NONE');
  // The first batch was already settled when it expired.
  expect(core.takeSettled()).toMatchObject([{ batch: { baseSequence: 1 }, error: undefined }]);
});

test('an expired batch is not resent if no later batch is in flight', () => {
  const { core, send } = producerOf([0]);
  send(0);
  expect(send(DELIVERY_TIMEOUT_MS).sent).toEqual([]);
  expect(core.oldestRecordNumber()).toBe(Number.POSITIVE_INFINITY);
  expect(core.plan(leaders, DELIVERY_TIMEOUT_MS).wakeAtMs).toBe(Number.POSITIVE_INFINITY);
});

test('after a rejected batch expires, later batches use a new epoch', () => {
  const { respond, send } = producerOf([0, 500]);
  const [first, second] = send(500).requests;
  respond(first, 'NOT_ENOUGH_REPLICAS');
  respond(second, 'OUT_OF_ORDER_SEQUENCE_NUMBER');
  const [alone] = send(DELIVERY_TIMEOUT_MS).requests;
  respond(alone, 'OUT_OF_ORDER_SEQUENCE_NUMBER');
  expect(send(DELIVERY_TIMEOUT_MS).sent).toEqual([[1, 0]]);
});

test('a long-expired batch is not resent ahead of a new batch', () => {
  const { core, respond, send } = producerOf([0, 900]);
  const [first, second] = send(900).requests;
  send(DELIVERY_TIMEOUT_MS);
  respond(first, 'REQUEST_TIMED_OUT');
  respond(second, 'REQUEST_TIMED_OUT');
  const again = send(DELIVERY_TIMEOUT_MS);
  expect(again.sent.length).toBe(2);
  send(900 + DELIVERY_TIMEOUT_MS);
  const DAY_MS = 86_400_000;
  append(core, 2, DAY_MS);
  // The broker may have expired the producer's state by now, and would write the old batches again.
  const next = send(DAY_MS);
  expect(next.sent).toEqual([[1, 0]]);
  core.takeSettled();
  for (const request of [...again.requests, ...next.requests]) respond(request, 'NONE');
  expect(core.takeSettled()).toMatchObject([{ batch: { firstRecordNumber: 2 }, error: undefined }]);
});
