/** The calls on claimable jobs, which the leader of their status topic serves. */

import { KafkaError } from '../../../protocol/errors.ts';
import { FEATURE_LEVEL, requireLevel } from '../../../protocol/feature-levels.ts';
import { statusTopicOf as statusTopicName } from '../../../protocol/job-tracking.ts';
import { callBytesOf, QueryJobs, RunJobCalls } from '../../../protocol/messages/job-calls.ts';
import { type ClaimService, onlyRenews } from '../../../queues/jobs/claims/claim-service.ts';
import { deferredPermission, revocationOf } from '../auth/access-control.ts';
import type { BrokerContext } from '../context.ts';
import { closeCallbacks } from '../request-context.ts';
import { serves } from '../serves.ts';
import { statusTopicOf } from './tracked-jobs.ts';

/** The size of a small job in a call, from which their number is estimated before the calls are parsed. */
const BYTES_PER_JOB = 250;

export const runJobCalls = serves(RunJobCalls, async (context, { topic, batches }, from) => {
  const checkQueue = (queue: string) => {
    const other = statusTopicName(queue);
    if (deferredPermission(RunJobCalls, 'write', context, from)?.(other) !== false) return;
    context.audit.denied(RunJobCalls.name, from, [
      { operation: 'write', resourceType: 'topic', resource: other },
    ]);
    throw new KafkaError('TOPIC_AUTHORIZATION_FAILED', context.access.explain(from, 'write', 'topic', other));
  };
  return await withClaims(
    context,
    topic,
    (claims) => claims.change(batches, checkQueue),
    callBytesOf({ batches }) / BYTES_PER_JOB,
    onlyRenews(batches),
  );
});

export const queryJobs = serves(QueryJobs, async (context, request, from) => {
  const { topic, calls, waitMs } = request;
  const stamp = context.access.stampOf(from);
  const waits = closeCallbacks(from.caller);
  try {
    const response = await withClaims(context, topic, async (claims) => ({
      results: await claims.query(calls, waitMs, (end) => waits.set(request, end)),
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
