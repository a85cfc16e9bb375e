import { expect, test } from 'vitest';
import { SenderCore } from '../../../src/core/client/producer/sender.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';

test('a batch that follows a slow one is not retried in a tight loop', () => {
  const core = new SenderCore({
    lingerMs: 0,
    batchBytes: 200,
    requestBytesMax: 1_000_000,
    deliveryTimeoutMs: 1_000,
    requestsInFlightMax: 5,
    idempotent: true,
  });
  core.setProducerId(1, 0);
  const delivery = { delivered: () => {}, failed: () => {} };
  const record = { timestamp: 0, key: null, value: new Uint8Array(10) };
  for (const number of [0, 1]) core.accumulator.appendToNew('t', 0, record, delivery, 0, 10, number, 0);
  const leaders = { leaderOf: () => 1, whyNone: () => new Error('it has one') };
  const retryAtMs = 100;
  const rejection = { errorCode: ERROR_CODE.OUT_OF_ORDER_SEQUENCE_NUMBER, errorMessage: null };
  const [first, next] = core.plan(leaders, 0).requests;
  let second = next;
  let rejected = 0;
  for (; second && rejected < 50; rejected += 1) {
    const [batch] = second.batches;
    if (!batch) throw new Error('an empty request');
    core.onResponse(second, batch, { ...rejection, baseOffset: -1, logAppendTimeMs: -1 }, retryAtMs);
    core.onRequestDone(second);
    [second] = core.plan(leaders, 0).requests;
  }
  expect(rejected).toBe(3);
  expect(core.plan(leaders, 0).wakeAtMs).toBe(retryAtMs);
  const [ahead] = first?.batches ?? [];
  if (!first || !ahead) throw new Error('nothing is ahead');
  core.onResponse(first, ahead, { errorCode: ERROR_CODE.NONE, baseOffset: 0, logAppendTimeMs: -1 }, 0);
  core.onRequestDone(first);
  expect(core.plan(leaders, 0).requests).toHaveLength(1);
});
