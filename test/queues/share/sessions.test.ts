import { expect, test } from 'vitest';
import { parseAcknowledgements } from '../../../src/queues/share/acknowledgements.ts';
import { type ShareCaller, ShareSessions } from '../../../src/queues/share/sessions.ts';

const failure = (code: string) => expect.objectContaining({ code });
const connection = (connectionId: number, principal = 'User:a'): ShareCaller => ({
  principal,
  connectionId,
  isKafka: true,
  closeCallbacks: new Map(),
});
const LIMITS = { maxWaitMs: 0, minBytes: 1, maxBytes: 1, maxRecords: 1, batchSize: 1 };
const request = (shareSessionEpoch: number, memberId = 'm') => ({
  ...LIMITS,
  groupId: 'g',
  memberId,
  shareSessionEpoch,
  topics: [],
  forgottenTopicsData: [],
});

function setUp() {
  const ended: string[] = [];
  const sessions = new ShareSessions({
    sessionsMax: 1,
    hasPartition: () => true,
    awakeMs: () => 0,
    onDetached: () => {},
    onEnded: (_, cause) => ended.push(cause),
  });
  const caller = connection(1);
  return { ended, sessions, caller, session: sessions.forFetch(request(0), caller, 0) };
}

test('both APIs count the same epoch of a Kafka client', () => {
  const { sessions, caller, session } = setUp();
  sessions.continued(request(1), caller, 0);
  for (const epoch of [0, 1, 3, -2])
    expect(() => sessions.continued(request(epoch), caller, 0)).toThrow(
      failure('INVALID_SHARE_SESSION_EPOCH'),
    );
  expect(sessions.forFetch(request(2), caller, 0)).toBe(session);
});

test('a session belongs to its principal and to its newest connection', () => {
  const { sessions, caller, session, ended } = setUp();
  expect(() => sessions.continued(request(-1), connection(2, 'User:b'), 0)).toThrow(
    failure('SHARE_SESSION_NOT_FOUND'),
  );
  const newer = connection(3);
  expect(sessions.forFetch(request(0), newer, 0)).toBe(session);
  expect(() => sessions.forFetch(request(0), caller, 0)).toThrow(failure('INVALID_SHARE_SESSION_EPOCH'));
  expect(caller.closeCallbacks.size).toBe(0);
  for (const close of newer.closeCallbacks.values()) close();
  expect(ended).toEqual(['disconnected']);
});

test('the number of sessions is limited, and abandoned ones expire', () => {
  const { sessions, caller } = setUp();
  expect(() => sessions.forFetch(request(0, 'other'), caller, 0)).toThrow('limits.shareSessionsMax');
  sessions.expire(3_600_000);
  expect(sessions.size).toBe(0);
});

test.each([
  ['an overlap', 4, 6, [1]],
  ['a reversed range', 9, 8, [1]],
  ['no type', 5, 5, []],
  ['too few types', 5, 7, [1, 2]],
  ['an unknown type', 5, 5, [5]],
  ["Odradek's own type", 5, 5, [100]],
  ['a renewal without IsRenewAck', 5, 5, [4]],
])("a Kafka client's acknowledgement with %s is invalid", (_, firstOffset, lastOffset, acknowledgeTypes) => {
  const valid = { firstOffset: 0, lastOffset: 4, acknowledgeTypes: [1] };
  const rules = { isKafka: true, isRenewAck: false, isTransactional: false };
  const parse = () => parseAcknowledgements([valid, { firstOffset, lastOffset, acknowledgeTypes }], rules);
  expect(parse).toThrow(failure('INVALID_REQUEST'));
});
