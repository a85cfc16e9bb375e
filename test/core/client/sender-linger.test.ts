import { expect, test } from 'vitest';
import { SenderCore } from '../../../src/core/client/producer/sender.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';

const ACK = { errorCode: ERROR_CODE.NONE, baseOffset: 0, logAppendTimeMs: -1 };
/** Node 0 leads the even partitions, and node 1 the odd ones. */
const LEADERS = {
  leaderOf: (_: string, partition: number) => partition % 2,
  whyNone: () => new Error('none'),
};

/** Sends one record to each partition at time 0. Node 0 then responds at `latencyMs`. */
function afterFirstResponse(partitions: number, latencyMs: number, isUsed = (_partition: number) => true) {
  const core = new SenderCore({
    lingerMs: 5,
    sendsWhenIdle: true,
    batchBytes: 10_000,
    requestBytesMax: 1_000_000,
    deliveryTimeoutMs: 60_000,
    requestsInFlightMax: 5,
    idempotent: false,
  });
  const delivery = { delivered: () => {}, failed: () => {} };
  const record = { timestamp: 0, key: null, value: null };
  const send = (partition: number, nowMs: number) =>
    core.accumulator.appendToNew('t', partition, record, delivery, 0, 10, 0, nowMs);
  for (let partition = 0; partition < partitions; partition++) if (isUsed(partition)) send(partition, 0);
  const { requests } = core.plan(LEADERS, 0);
  const respond = (nodeId: number) => {
    const work = requests[nodeId] ?? expect.fail('an idle producer did not send at once');
    for (const batch of work.batches) core.onResponse(work, batch, ACK, 0);
    core.onRequestDone(work);
  };
  for (const nodeId of [0, 1]) core.linger?.observe(nodeId, latencyMs);
  respond(0);
  const sent = (nowMs: number) =>
    core.plan(LEADERS, nowMs).requests.map(({ nodeId, batches }) => `${batches.length} to ${nodeId}`);
  return { core, send, respond, sent };
}

test('with few records, a batch for an idle leader is sent at once', () => {
  const { send, sent } = afterFirstResponse(10, 8);
  for (const partition of [0, 1]) send(partition, 8);
  expect(sent(8)).toEqual(['1 to 0']);
});

test('a busy producer waits for all responses, and then sends one request per leader', () => {
  const { send, respond, sent } = afterFirstResponse(100, 8);
  for (const partition of [0, 1]) send(partition, 8);
  expect(sent(14)).toEqual([]);
  respond(1);
  for (const partition of [2, 3]) send(partition, 15);
  expect(sent(15).sort()).toEqual(['2 to 0', '2 to 1']);
});

test.each([
  [2, 2],
  [300, 20],
])('a silent node delays a leader with a latency of %i ms by %i ms', (latencyMs, delayMs) => {
  const { core, send, sent } = afterFirstResponse(100, latencyMs);
  send(0, latencyMs);
  expect(core.plan(LEADERS, latencyMs)).toMatchObject({ requests: [], wakeAtMs: latencyMs + delayMs });
  send(2, latencyMs + 1);
  expect(sent(latencyMs + delayMs)).toEqual(['2 to 0']);
});

test('sparse records for one leader do not wait for the load on another', () => {
  const { send, sent } = afterFirstResponse(100, 8, (partition) => partition === 0 || partition % 2 === 1);
  send(0, 8);
  expect(sent(8)).toEqual(['1 to 0']);
});

test('a node that has been silent for long no longer delays the others', () => {
  const { send, sent } = afterFirstResponse(100, 8);
  send(0, 100);
  expect(sent(100)).toEqual(['1 to 0']);
});

test('a node whose responses are much slower does not delay the others', () => {
  const { core, send, sent } = afterFirstResponse(100, 8);
  core.linger?.observe(1, 300);
  send(0, 8);
  expect(sent(8)).toEqual(['1 to 0']);
});
