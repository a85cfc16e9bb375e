import { expect, test } from 'vitest';
import { Leadership } from '../../../../src/core/cluster/metadata/leadership.ts';
import { ERROR_CODE, KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { Heartbeat } from '../../../../src/core/protocol/messages/heartbeat.ts';
import { FakeTime } from '../coordinator/support/fakes.ts';

interface Term {
  readonly epoch: number;
}

const OK = { throttleTimeMs: 0, errorCode: ERROR_CODE.NONE };

function setUp(duringTick = () => {}) {
  const time = new FakeTime();
  const events: string[] = [];
  const errors: unknown[] = [];
  const onError = (error: unknown) => void errors.push(error);
  const leadership: Leadership<Term> = new Leadership({
    timers: time,
    notLeaderError: 'NOT_COORDINATOR',
    tickMs: 100,
    onTick: ({ epoch }) => {
      events.push(`tick ${epoch}`);
      duringTick();
    },
    onTickError: onError,
    onStop: ({ epoch }) => {
      expect(leadership.term).toBeUndefined();
      events.push(`stop ${epoch}`);
    },
  });
  const start = (epoch: number) =>
    leadership.start(() => {
      events.push(`start ${epoch}`);
      return { epoch };
    });
  const request = { groupId: 'g', generationId: 1, memberId: 'm', groupInstanceId: null };
  const respond = (handle: (term: Term) => Promise<typeof OK>) =>
    leadership.respond(Heartbeat, request, handle, onError);
  return { time, events, errors, leadership, start, respond };
}

test('ticks run only during a term, and a term is stopped once', async () => {
  const { time, events, leadership, start } = setUp();
  leadership.stop();
  start(1);
  await time.pass(250);
  leadership.stop();
  leadership.stop();
  await time.pass(500);
  expect(events).toEqual(['start 1', 'tick 1', 'tick 1', 'stop 1']);
});

test('a new term stops the previous one first and restarts the timer', async () => {
  const { time, events, start } = setUp();
  start(1);
  await time.pass(50);
  start(2);
  await time.pass(199);
  expect(events).toEqual(['start 1', 'stop 1', 'start 2', 'tick 2']);
});

test('a failing tick is reported and does not stop the timer', async () => {
  const failure = new Error('tick failed');
  const { time, errors, start } = setUp(() => {
    throw failure;
  });
  start(1);
  await time.pass(200);
  expect(errors).toEqual([failure, failure]);
});

test('a tick that loses leadership is the last one', async () => {
  const { time, events, leadership, start } = setUp(() => leadership.stop());
  start(1);
  await time.pass(500);
  expect(events).toEqual(['start 1', 'tick 1', 'stop 1']);
});

test('requests succeed only on the leader, and failures become error responses', async () => {
  const { errors, start, respond } = setUp();
  expect(await respond(async () => OK)).toMatchObject({ errorCode: ERROR_CODE.NOT_COORDINATOR });
  start(1);
  expect(await respond(async () => OK)).toBe(OK);
  const rejected = await respond(() => Promise.reject(new KafkaError('ILLEGAL_GENERATION')));
  expect(rejected.errorCode).toBe(ERROR_CODE.ILLEGAL_GENERATION);
  expect(errors).toMatchObject([{ code: 'NOT_COORDINATOR' }, { code: 'ILLEGAL_GENERATION' }]);
});

test('a request from an earlier term fails even if this node was re-elected', async () => {
  const { leadership, start, respond } = setUp();
  start(1);
  const response = respond(async (term) => {
    await Promise.resolve();
    leadership.checkCurrent(term);
    return OK;
  });
  start(2);
  expect((await response).errorCode).toBe(ERROR_CODE.NOT_COORDINATOR);
});
