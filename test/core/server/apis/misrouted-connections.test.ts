import { expect, test, vi } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { MisroutedConnections } from '../../../../src/core/server/apis/misrouted-connections.ts';

const { NONE, NOT_LEADER_OR_FOLLOWER: NOT_LEADER, NOT_COORDINATOR } = ERROR_CODE;
const produced = (...codes: number[]) =>
  ['Produce', { responses: [{ partitionResponses: codes.map((errorCode) => ({ errorCode })) }] }] as const;
const METADATA = ['Metadata', { topics: [] }] as const;

/** Returns whether the connection is closed after ten seconds of these responses. */
function isClosedAfter(...responses: (readonly [string, object])[]) {
  let nowMs = 0;
  const clock = { monotonicMs: () => nowMs, wallMs: () => nowMs };
  const connections = new MisroutedConnections({ clock, logger: silentLogger });
  const caller = { close: vi.fn() };
  for (; nowMs < 10_000; nowMs += 500)
    for (const [api, response] of responses) connections.onResponse(api, response, { caller } as never);
  return caller.close.mock.calls.length > 0;
}

test('a connection whose requests are all meant for another node is closed', () => {
  expect(isClosedAfter(produced(NOT_LEADER, NOT_LEADER), METADATA)).toBe(true);
  expect(isClosedAfter(['Heartbeat', { errorCode: NOT_COORDINATOR }])).toBe(true);
});

test('any success or other error keeps it open', () => {
  expect(isClosedAfter(produced(NOT_LEADER, NONE))).toBe(false);
  expect(isClosedAfter(produced(NOT_LEADER), ['Heartbeat', { errorCode: NONE }])).toBe(false);
  expect(isClosedAfter(produced(ERROR_CODE.NOT_ENOUGH_REPLICAS))).toBe(false);
  expect(isClosedAfter(['Fetch', { errorCode: NONE, responses: [] }])).toBe(false);
});
