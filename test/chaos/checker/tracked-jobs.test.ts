import { expect, test } from 'vitest';
import { checkTrackedJobs, type JobHistory } from '../../../chaos/checker/tracked-jobs.ts';
import type { JobStatus } from '../../../src/client/index.ts';

/** Returns the problem of a job that has completed. */
const problemOf = (fields: Partial<JobHistory>) =>
  checkTrackedJobs([
    {
      name: 'a',
      id: 'a',
      sharesId: false,
      sentAt: 1,
      added: { at: 2, duplicate: false },
      children: [],
      followUps: [],
      starts: [3],
      succeededAt: 4,
      childResults: [],
      finalStates: [],
      status: { state: 'completed', result: 'a' } as JobStatus,
      ...fields,
    },
  ])?.[1];

test('a job is neither a duplicate of itself, nor runs after its cancellation', () => {
  expect(problemOf({})).toBeUndefined();
  expect(problemOf({ added: { at: 2, duplicate: true } })).toBe('a was reported as a duplicate of itself');
  expect(problemOf({ finalStates: ['cancelled'] })).toBe('a was cancelled, and is now completed');
});

test('a job must have a status and its result', () => {
  expect(problemOf({ status: undefined })).toBe('a has no status');
  const status = { state: 'completed', result: 'b' } as JobStatus;
  expect(problemOf({ status })).toBe('a has the result b');
});
