/** The calls on claimable jobs, which the leader of their status topic serves. */

import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { denialOf, revocationOf } from '../../core/server/apis/auth/access-control.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { closeCallbacks } from '../../core/server/apis/request-context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { JobAccess } from '../access/job-access.ts';
import type { CheckQueue } from '../jobs/claims/changes.ts';
import { type ClaimService, onlyRenews } from '../jobs/claims/claim-service.ts';
import { statusTopicOf as statusTopicName } from '../protocol/job-tracking.ts';
import { type CallBatch, callBytesOf, QueryJobs, RunJobCalls } from '../protocol/messages/job-calls.ts';
import { runAdderCalls } from './adder-calls.ts';
import { statusTopicOf } from './tracked-jobs.ts';

/** The size of a small job in a call, from which their number is estimated before the calls are parsed. */
const BYTES_PER_JOB = 250;

export const runJobCalls = serves(RunJobCalls, async (context, request, from) => {
  const { topic } = request;
  const isRestricted = context.access.stampOf(from) !== undefined;
  // Without the permissions of its own ACLs, only the role can have admitted the caller.
  const onlyAdds = isRestricted && denialOf(RunJobCalls, context, request, from) !== undefined;
  const access = new JobAccess(context, from, RunJobCalls.name, topic, onlyAdds);
  const checkQueue: CheckQueue = (queue, use) => {
    const denial =
      isRestricted && (access.ofWrite(statusTopicName(queue)) ?? (use === 'job' && access.ofTarget(queue)));
    if (denial) throw denial;
  };
  const run = (batches: readonly CallBatch[]) =>
    withClaims(
      context,
      topic,
      (claims) => claims.change(batches, checkQueue),
      callBytesOf({ batches }) / BYTES_PER_JOB,
      onlyRenews(batches),
    );
  return await (onlyAdds ? runAdderCalls({ context, from, access }, request, run) : run(request.batches));
});

export const queryJobs = serves(QueryJobs, async (context, request, from) => {
  const { topic, calls, waitMs } = request;
  const stamp = context.access.stampOf(from);
  const mayClaim = !stamp || new JobAccess(context, from, QueryJobs.name, topic, false).mayWrite(topic);
  const waits = closeCallbacks(from.caller);
  try {
    const response = await withClaims(context, topic, async (claims) => ({
      results: await claims.query(calls, waitMs, (end) => waits.set(request, end), mayClaim),
    }));
    const [denial] = revocationOf(QueryJobs, context, request, from, stamp)?.rejected ?? [];
    if (denial) throw denial.error;
    return response;
  } finally {
    waits.delete(request);
  }
});

async function withClaims<T extends object>(
  { image, catchUp, jobs }: BrokerContext,
  name: string,
  use: (claims: ClaimService) => Promise<T>,
  changedJobs = 0,
  isRenewal = false,
): Promise<T & { hasOtherJobs: boolean }> {
  // The client may just have created the topic, or have seen the level rise.
  if (!image().topicByName(name) || image().featureLevel < FEATURE_LEVEL.claimableJobs)
    await catchUp.confirm();
  requireLevel(image(), FEATURE_LEVEL.claimableJobs, 'BullMQ and the logs of jobs require');
  const { id } = statusTopicOf(image(), name);
  const claims = await jobs.claims(id, changedJobs, isRenewal);
  const response = await jobs.isolated(id, () => use(claims));
  return Object.assign(response, { hasOtherJobs: jobs.hasOtherJobs(id) });
}
