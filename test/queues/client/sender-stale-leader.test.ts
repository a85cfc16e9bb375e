import { expect, test } from 'vitest';
import { SenderCore } from '../../../src/core/client/producer/sender.ts';
import type { ProduceWork } from '../../../src/core/client/producer/sender-types.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';

const ERROR_RESPONSE = { errorMessage: null, baseOffset: -1, logAppendTimeMs: -1 };

/**
 * Sets up a batch with an unknown outcome: it was sent to node 1, and node 2 became leader before the
 * response.
 */
function movedBatch() {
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
  core.accumulator.appendToNew('t', 0, record, delivery, 0, 10, 0, 0);
  let leader = 1;
  const leaders = { leaderOf: () => leader, whyNone: () => new Error('it has one') };
  core.plan(leaders, 0);
  leader = 2;
  core.onLeadersChanged(leaders);
  let nowMs = 0;
  const reject = (code: keyof typeof ERROR_CODE): { producerEpoch: number; nodeId: number } => {
    const [work] = core.plan(leaders, nowMs).requests as [ProduceWork];
    const [batch] = work.batches;
    if (!batch) throw new Error('an empty request');
    const { producerEpoch } = core.accumulator.queue('t', 0);
    nowMs += 100;
    core.onResponse(work, batch, { ...ERROR_RESPONSE, errorCode: ERROR_CODE[code] }, nowMs);
    core.onRequestDone(work);
    return { producerEpoch, nodeId: work.nodeId };
  };
  const moveTo = (id: number) => {
    leader = id;
    core.onLeadersChanged(leaders);
  };
  return { reject, moveTo };
}

test('a sequence error from a stale leader does not bump the producer epoch', () => {
  const { reject, moveTo } = movedBatch();
  for (let i = 0; i < 5; i += 1) reject('OUT_OF_ORDER_SEQUENCE_NUMBER');
  moveTo(1);
  expect(reject('NOT_LEADER_OR_FOLLOWER')).toEqual({ producerEpoch: 0, nodeId: 1 });
});

test('a persistent sequence error is trusted as a sign of log truncation', () => {
  const { reject } = movedBatch();
  let rejections = 0;
  while (reject('OUT_OF_ORDER_SEQUENCE_NUMBER').producerEpoch === 0 && rejections < 100) rejections += 1;
  expect(rejections).toBe(14);
});
