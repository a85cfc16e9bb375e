import { expect, test } from 'vitest';
import { CLAIMABLE_JOB_SITUATIONS } from '../../../chaos/workloads/queues/claimable-jobs.ts';
import { JOB_MODEL_SITUATIONS } from '../../../chaos/workloads/queues/job-model/index.ts';
import { QUEUE_SITUATIONS } from '../../../chaos/workloads/queues/situations.ts';
import { TRACKED_JOB_SITUATIONS } from '../../../chaos/workloads/queues/tracked-jobs.ts';
import { simulate, unreached } from './support/plans.ts';
import { TIMEOUT_MS } from './support/schedules.ts';

test('job queues keep their guarantees under random faults', { timeout: TIMEOUT_MS }, async () => {
  // Only a quarter of these plans interrupt an acknowledgement, so five plans often miss that situation.
  const output = await simulate('queues', ['--scenario', 'queues', '--seeds', '12']);
  expect(unreached(QUEUE_SITUATIONS, output)).toEqual([]);
});

test('long jobs run once through failovers and connection resets', { timeout: TIMEOUT_MS }, async () => {
  await simulate('queues', ['--scenario', 'queueLeases', '--seeds', '2']);
});

test('an erasure deadline loses no unfinished job', { timeout: TIMEOUT_MS }, async () => {
  await simulate('queues', ['--scenario', 'queueErasure', '--seeds', '2']);
  await simulate('queues', ['--scenario', 'trackedErasure', '--seeds', '1']);
});

test('tracked jobs keep their statuses while nodes and workers crash', { timeout: TIMEOUT_MS }, async () => {
  const output = await simulate('queues', ['--scenario', 'trackedJobs', '--seeds', '10']);
  expect(unreached(TRACKED_JOB_SITUATIONS, output)).toEqual([]);
});

test('random calls of the job API match the reference', { timeout: TIMEOUT_MS }, async () => {
  const failovers = await simulate('queues', ['--scenario', 'jobModel', '--seeds', '5']);
  const network = await simulate('queues', ['--scenario', 'jobModelNetwork', '--base', '6', '--seeds', '3']);
  const steps = await simulate('queues', ['--scenario', 'jobModelSteps', '--seeds', '2']);
  expect(unreached(JOB_MODEL_SITUATIONS, failovers, network, steps)).toEqual([]);
});

test('claimable jobs and their flows keep their guarantees', { timeout: TIMEOUT_MS }, async () => {
  const failovers = await simulate('queues', ['--scenario', 'claimableJobs', '--seeds', '3']);
  const network = await simulate('queues', ['--scenario', 'claimableJobsNetwork', '--seeds', '2']);
  await simulate('queues', ['--scenario', 'addedJobs', '--seeds', '1']);
  expect(unreached(CLAIMABLE_JOB_SITUATIONS, failovers, network)).toEqual([]);
});

test('all kinds of job share the limits of their queue', { timeout: TIMEOUT_MS }, async () => {
  await simulate('queues', ['--scenario', 'mixedLimits', '--seeds', '2']);
});

test.each(['jobStores', 'claimableJobStores'])(
  '%s survive tiny caches and lost files',
  { timeout: TIMEOUT_MS },
  async (scenario) => {
    expect(await simulate('queues', ['--scenario', scenario, '--seeds', '3'])).toContain('jobStores');
  },
);
