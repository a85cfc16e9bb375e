/** The rules of the job table that only rare orders of events reach. */

import { describe, expect, test, vi } from 'vitest';
import type { TrackedJob } from '../../../src/queues/jobs/tracked-job.ts';
import {
  JOB_COMMAND,
  JOB_VERDICT,
  type JobCommandInput,
} from '../../../src/queues/protocol/messages/update-jobs.ts';
import { CONTENT, type Copy, TableWorld } from './table-world.ts';

const { add, cancel, start, complete, update } = JOB_COMMAND;
const valued = (...bytes: number[]) => [{ ...CONTENT, value: Uint8Array.from(bytes) }];

/** Adds the job `a` with the token `t`, and writes the tickets. */
function withJob(jobs: NonNullable<JobCommandInput['jobs']> = [CONTENT], hasRecords = true) {
  const world = new TableWorld(hasRecords);
  const settle = () => [world.sync(), world.relay(), world.sync()];
  world.execute({ type: add, id: 'a', token: 't', jobs });
  settle();
  const deliver = () => {
    const copy = [...world.tickets].at(-1) as Copy;
    copy.deliveries++;
    return { ...world.about(copy), lease: `m ${copy.deliveries}` };
  };
  const verdictOf = (command: JobCommandInput) => world.execute(command)?.verdict;
  const states = () => Object.fromEntries(world.jobs.map(({ token, state }) => [token, state]));
  return {
    world,
    settle,
    deliver,
    verdictOf,
    states,
    job: () => world.table.store.byToken('t') as TrackedJob,
  };
}

test('a job whose workers are lost fails once it has used its own attempts', () => {
  const { world, deliver, verdictOf, job } = withJob([{ ...CONTENT, options: '{"attempts":2}' }]);
  for (const _ of [1, 2]) expect(verdictOf({ type: start, ...deliver() })).toBe(JOB_VERDICT.applied);
  const third = { type: start, ...deliver() };
  const failed = { verdict: JOB_VERDICT.failed, text: expect.stringContaining('worker') };
  expect([world.execute(third), world.execute(third)]).toMatchObject([failed, failed]);
  expect(job()).toMatchObject({ state: 'failed', attempts: 2, isDead: true });
});

test.each([{}, { tracking: '', lease: '' }])(
  'a report does not reach the next ticket of its job (%j)',
  (worker) => {
    const { world, deliver, states } = withJob();
    const attempt = deliver();
    world.execute({ type: start, ...attempt });
    world.execute({ type: cancel, id: 'a', token: 'u' });
    world.execute({ type: JOB_COMMAND.rerun, id: 'a', token: 't', request: 'r' });
    world.execute({ type: complete, ...attempt, ...worker });
    expect(states()).toEqual({ t: 'waiting' });
  },
);

describe('rerun guarantees a later run', () => {
  const rerun = { type: add, id: 'a', token: 'u', rerun: true, jobs: valued(1) };

  test('while the worker only seems to be lost', () => {
    const { world, deliver, verdictOf, states, job } = withJob();
    const attempt = deliver();
    world.execute({ type: start, ...attempt });
    world.step(() => world.table.onLeaseLost(job()));
    world.execute(rerun);
    expect(verdictOf({ type: complete, ...attempt })).toBe(JOB_VERDICT.lost);
    expect(states()).toEqual({ t: 'waiting' });
  });

  test.each([start, complete])('after a failover that has forgotten the start (command %i)', (type) => {
    const { world, deliver, verdictOf } = withJob();
    const attempt = deliver();
    world.execute({ type: start, ...attempt });
    world.failOver(false);
    world.execute(rerun);
    expect(verdictOf({ type, ...attempt, isRenewal: true })).toBe(JOB_VERDICT.lost);
    expect(world.execute({ type: start, ...attempt, lease: 'm 2' })?.grant?.isUpdated).toBe(true);
  });
});

describe('the late copy of a request has no effect', () => {
  test('if it has added a job, also after a failover', () => {
    const { world, verdictOf, states } = withJob();
    world.failOver(true);
    expect(verdictOf({ type: add, id: 'a', token: 't', jobs: [CONTENT] })).toBe(JOB_VERDICT.applied);
    expect(states()).toEqual({ t: 'waiting' });
  });

  test('if it was a duplicate, or found nothing to cancel', () => {
    const { world, verdictOf, states } = withJob();
    const late = [
      { type: add, id: 'a', token: 'u', jobs: [CONTENT] },
      { type: cancel, id: 'b', token: 'v' },
    ];
    for (const command of late) world.execute(command);
    world.execute({ type: cancel, id: 'a', token: 'w' });
    world.execute({ type: add, id: 'b', token: 'x', jobs: [CONTENT] });
    expect(late.map(verdictOf)).toEqual([JOB_VERDICT.ignored, JOB_VERDICT.ignored]);
    expect(states()).toEqual({ t: 'cancelled', x: 'waiting' });
  });

  test('if it has cleaned jobs, also after a failover', () => {
    const { world, settle, states } = withJob();
    const clean = { type: JOB_COMMAND.clean, id: '', token: '', request: 'r', text: 'waiting' };
    world.execute(clean);
    world.execute({ type: add, id: 'b', token: 'x', jobs: [CONTENT] });
    expect(world.execute(clean)?.number).toBe(1);
    settle();
    world.failOver(true);
    world.execute(clean);
    expect(states()).toEqual({ t: 'cancelled', x: 'waiting' });
  });

  test("if it was a handler's update", () => {
    const { world, deliver } = withJob();
    const attempt = deliver();
    world.execute({ type: start, ...attempt });
    for (const number of [1, 2, 1])
      world.execute({ type: update, ...attempt, request: `r${number}`, jobs: valued(number) });
    world.sync();
    expect(world.compacted.get('odradek.job:t')?.headers?.[1]?.value).toEqual(Uint8Array.of(2));
  });
});

test('below feature level 18, a failed parent does not expire before its dead letter is written', () => {
  const { world, deliver, job } = withJob([CONTENT, { ...CONTENT, parent: 0 }], false);
  world.execute({ type: JOB_COMMAND.fail, ...deliver(), text: 'no' });
  world.sync();
  world.failOver(false);
  world.step(() => world.table.expire(Number.POSITIVE_INFINITY, 10));
  expect(job()?.unsent).toBeDefined();
});

test.each([
  { type: cancel, token: 'u' },
  { type: add, token: 'u', replace: true, jobs: [CONTENT] },
  { type: JOB_COMMAND.promote, token: 't', request: 'r' },
])(
  'a delayed ticket that only the former owner knows to be written is removed (command $type)',
  (command) => {
    const world = new TableWorld(true);
    world.execute({ type: add, id: 'a', token: 't', jobs: [{ ...CONTENT, delayMs: 60_000 }] });
    world.sync();
    world.relay();
    world.failOver(false);
    const takeEffects = vi.spyOn(world.table, 'takeEffects');
    world.execute({ id: 'a', ...command });
    expect(takeEffects.mock.results[0].value.withdrawn).toMatchObject([{ token: 't', turn: 1, offset: -1 }]);
  },
);

test('a reported attempt counts once, even if the share partition has counted it too', () => {
  const { world, deliver } = withJob([{ ...CONTENT, options: '{"attempts":3}' }]);
  for (const attempt of [1, 2, 3]) {
    const delivery = deliver();
    expect(world.execute({ type: start, ...delivery })?.grant).toMatchObject({ attempt });
    world.execute({ type: JOB_COMMAND.retry, ...delivery, text: 'no' });
    world.nowMs += 30_000;
  }
});

test.each([start, JOB_COMMAND.release, complete])(
  'a late command does not bring back a ticket that has moved to the delay topic (command %i)',
  (type) => {
    const { world, deliver, verdictOf, job } = withJob();
    const [stalled, attempt] = [deliver(), deliver()];
    world.execute({ type: start, ...attempt });
    world.execute({ type: JOB_COMMAND.postpone, ...attempt, delayMs: 60_000 });
    world.execute({ type: JOB_COMMAND.moved, ...attempt, dueAt: world.nowMs + 60_000 }, true);
    world.sync();
    world.failOver(true);
    for (const _ of ['before it is due', 'afterwards']) {
      world.execute({ type, ...stalled, attempt: 2 });
      expect(job()).toMatchObject({ state: 'delayed', offset: -1 });
      world.nowMs += 60_000;
    }
    // The ticket can return before the notice of its position.
    expect(verdictOf({ type: start, ...attempt, lease: 'm 3', offset: 1 })).toBe(JOB_VERDICT.applied);
  },
);

test('a postponement after a retry costs no attempt if its lock is lost', () => {
  const { world, deliver } = withJob([{ ...CONTENT, options: '{"attempts":3}' }]);
  const first = deliver();
  const second = { ...first, lease: 'n 1' };
  world.execute({ type: start, ...first });
  world.execute({ type: JOB_COMMAND.retry, ...first, text: 'no' });
  world.execute({ type: start, ...second });
  world.execute({ type: JOB_COMMAND.postpone, ...second, delayMs: 10 });
  expect(world.execute({ type: start, ...deliver() })?.grant).toMatchObject({ attempt: 2 });
});

test.each([
  ['is behind', 59_950],
  ['is right', 60_000],
])(
  'a retry that returns to its old offset is kept until its notice arrives, if the clock %s',
  (_, passedMs) => {
    const { world, deliver, verdictOf, job } = withJob();
    const attempt = deliver();
    const dueAt = world.nowMs + 60_000;
    world.execute({ type: start, ...attempt });
    world.execute({ type: JOB_COMMAND.retry, ...attempt, text: 'no' });
    world.execute({ type: JOB_COMMAND.moved, ...attempt, dueAt }, true);
    world.nowMs += passedMs;
    const returned = { type: start, ...deliver() };
    expect(verdictOf(returned)).toBe(JOB_VERDICT.lost);
    expect(world.execute({ ...returned, delayMs: 3_600_000 })).toMatchObject({
      verdict: JOB_VERDICT.early,
      number: 1_000,
    });
    world.execute({ type: JOB_COMMAND.placed, ...attempt, dueAt }, true);
    expect(job()).toMatchObject({ state: 'retrying', error: 'no' });
    expect(world.execute(returned)?.grant).toMatchObject({ attempt: 2 });
  },
);
