/** A producer that announces offsets and never sends them loses its connection, which wakes librdkafka up. */
import { beforeEach, expect, test, vi } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { AddOffsetsToTxn } from '../../../../src/core/protocol/messages/add-offsets-to-txn.ts';
import { EndTxn } from '../../../../src/core/protocol/messages/end-txn.ts';
import { TxnOffsetCommit } from '../../../../src/core/protocol/messages/txn-offset-commit.ts';
import type { RequestContext } from '../../../../src/core/server/apis/request-context.ts';
import { ask, CLIENT, resetWorld, world } from './support/fake-broker.ts';

const sender = { transactionalId: 'a', producerId: 1, producerEpoch: 0, groupId: 'g' };

beforeEach(resetWorld);

/** Sends AddOffsetsToTxn on a new connection. Returns the function that closes that connection. */
async function announceOffsets(
  encoding: RequestContext['caller']['encoding'],
  errorCode: number = ERROR_CODE.NONE,
) {
  Object.assign(world.context.transactions, { addOffsets: async () => ({ throttleTimeMs: 0, errorCode }) });
  const close = vi.fn();
  await ask(AddOffsetsToTxn, sender, { ...CLIENT, caller: { ...CLIENT.caller, encoding, close } });
  return close;
}

test('the connection is closed after two seconds without TxnOffsetCommit', async () => {
  const close = await announceOffsets('kafka');
  await world.time.pass(1_999);
  expect(close).not.toHaveBeenCalled();
  await world.time.pass(10_000);
  expect(close).toHaveBeenCalledOnce();
});

test.each([
  [
    'sends its offsets',
    () =>
      ask(TxnOffsetCommit, {
        ...sender,
        generationIdOrMemberEpoch: -1,
        memberId: '',
        groupInstanceId: null,
        topics: [],
      }),
  ],
  ['aborts', () => ask(EndTxn, { ...sender, committed: false })],
])('it stays open when the producer %s on another connection', async (_, incrementalFetch) => {
  const close = await announceOffsets('kafka');
  await incrementalFetch();
  await world.time.pass(10_000);
  expect(close).not.toHaveBeenCalled();
});

test('it stays open for our own client, and after a rejected request', async () => {
  const closes = [await announceOffsets('websocket')];
  await world.time.pass(10_000);
  closes.push(await announceOffsets('kafka', ERROR_CODE.CONCURRENT_TRANSACTIONS));
  await world.time.pass(10_000);
  for (const close of closes) expect(close).not.toHaveBeenCalled();
});
