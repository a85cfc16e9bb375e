/** Deletes the topics of an obliterated queue, because temporary queues would use up the cluster's partitions. */

import { AdminCalls } from '../../core/client/admin/calls.ts';
import { isUnknownTopic } from '../../core/client/admin/retry.ts';
import { hasCode } from '../../core/client/fitted-send.ts';
import { StatusTopic } from '../../queues/client/tracking/status-topic.ts';
import type { QueueScope } from './scope.ts';

const USES = [
  'waiting',
  'running',
  'retrying',
  'delayed',
  'schedules',
  'dead',
  'completed',
  'workers',
  'waitingChildren',
] as const;

/** Returns false if the queue stays: it still has jobs, workers or listeners, or the principal may not delete it. */
export async function deleteIfUnused({ link, queue, session }: QueueScope): Promise<boolean> {
  const admin = link.client.admin();
  try {
    if ((await session.query('clients', {})).length > 0) return false;
    // `deleteQueue` would reset the queue's settings before it fails on the first topic.
    const [topic] = await admin.describeTopics([queue], { includeAuthorizedOperations: true });
    if (!topic?.authorizedOperations?.includes('delete')) {
      link.cluster.warnOnce(
        'odradek/bullmq: obliterate leaves the topics of a queue; grant the role operator, or set deleteOnObliterate to false',
      );
      return false;
    }
    // Parents in other queues must first learn that their children are gone.
    await session.settled();
    const found = await admin.describeQueue(queue);
    if (USES.some((use) => found[use] !== 0 || found.uncounted.includes(use))) return false;
    await admin.deleteQueue(queue);
    // The owner catches up with the controller before it counts, and from then on accepts no job for the deleted topic.
    await new StatusTopic(new AdminCalls(link.cluster, {}), queue).count();
    return true;
  } catch (error) {
    if (isUnknownTopic(error)) return true;
    if (
      hasCode(error, [
        'NON_EMPTY_GROUP',
        'GROUP_AUTHORIZATION_FAILED',
        'TOPIC_AUTHORIZATION_FAILED',
        'TOPIC_DELETION_DISABLED',
      ])
    )
      return false;
    throw error;
  }
}
