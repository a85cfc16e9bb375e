/** Ends the delay or the long backoff of an untracked job. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../../core/protocol/feature-levels.ts';
import { PromoteDelayedRecords } from '../../protocol/messages/promote-delayed-records.ts';
import { lookupId } from '../adding/job-options.ts';
import { checkQueueName, queueTopicNames } from '../names.ts';
import { checkOwner } from '../ownership.ts';
import { unsupported } from '../unsupported.ts';
import { atLeader, findTopic, partitionsOf } from './partition-reads.ts';

/**
 * Returns true once the job is in its queue, and false if the delay topic has no job with this id. That includes a
 * job that an earlier request has promoted, if its response was lost.
 */
export async function promoteDelayed(calls: AdminCalls, queue: string, id: string): Promise<boolean> {
  checkQueueName(queue);
  const request = { topic: queueTopicNames(queue).delayed, id: lookupId(id) };
  const [of] = partitionsOf(await findTopic(calls, request.topic));
  if (!of) return false;
  await checkOwner(calls, queue, 'delayed');
  try {
    return (
      await atLeader(calls, of, (leader, _metadata, _topicId, attempt) =>
        calls.cluster.send(leader, PromoteDelayedRecords, request, attempt),
      )
    ).promoted;
  } catch (error) {
    const isTooOld = error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION';
    throw isTooOld ? unsupported(FEATURE_LEVEL.jobRecords, 'promoting a job requires') : error;
  }
}
