import { expect, test } from 'vitest';
import { checkTrackedJobs, type JobHistory } from '../../../chaos/checker/tracked-jobs.ts';
import type { JobStatus } from '../../../src/client/index.ts';

/** Returns the problem of a job that has completed, and whose add reported a duplicate. */
const problemOf = (fields: Partial<JobHistory>) =>
  checkTrackedJobs([
    {
      name: 'a',
      id: 'a',
      sharesId: false,
      sentAt: 1,
      added: { at: 2, duplicate: true },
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

test('only a resent job may be a duplicate of itself', () => {
  expect(problemOf({})).toBe('a was reported as a duplicate of itself');
  expect(problemOf({ isResent: true })).toBeUndefined();
});

test('a resent job must still have a status and its result', () => {
  expect(problemOf({ isResent: true, status: undefined })).toBe('a has no status');
  const status = { state: 'completed', result: 'b' } as JobStatus;
  expect(problemOf({ isResent: true, status })).toBe('a has the result b');
});
