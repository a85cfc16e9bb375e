/** The status of a promoted claimable job, as the first release with `enteredAt` wrote it. Never change it. */
import { expect, test } from 'vitest';
import { parseJob, statusRecord, textOf } from '../../src/queues/jobs/claims/claimable-job.ts';

const STATUS =
  '{"tracking":{"token":"~1","order":3,"enteredAt":5000},"id":"a","queue":"jobs","state":"waiting","attempts":0,"addedAt":1000,"name":"send"}';

test('a job keeps the time at which it became ready', () => {
  const job = parseJob(STATUS);
  expect(job).toMatchObject({ addedAt: 1000, enteredAt: 5000 });
  expect(job && textOf(statusRecord(job, 'jobs', 0, 0).value)).toBe(STATUS);
});
