/** The share group APIs (KIP-932). The group coordinator serves most, and a partition's leader lists and discards records. */

import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { rejectionFor } from '../../core/protocol/errors/rejection.ts';
import { FEATURE_LEVEL, requireLevel } from '../../core/protocol/feature-levels.ts';
import { denialOf } from '../../core/server/apis/auth/access-control.ts';
import { withOperations } from '../../core/server/apis/auth/authorized-operations.ts';
import { HIDDEN_TOPICS_MESSAGE, hasHiddenTopic } from '../../core/server/apis/auth/hidden-topics.ts';
import type { BrokerContext } from '../../core/server/apis/context.ts';
import { clientOf, ownerOf, watchMember, withShownHosts } from '../../core/server/apis/group-clients.ts';
import { afterPoolCheck } from '../../core/server/apis/pooled-connections.ts';
import type { RequestContext } from '../../core/server/apis/request-context.ts';
import { serves } from '../../core/server/apis/serves.ts';
import { checkExact } from '../../core/server/apis/validation/exact-integers.ts';
import { statusTopicOf } from '../protocol/job-tracking.ts';
import { AlterShareGroupOffsets } from '../protocol/messages/alter-share-group-offsets.ts';
import { DeleteShareGroupOffsets } from '../protocol/messages/delete-share-group-offsets.ts';
import { DescribeShareGroupOffsets } from '../protocol/messages/describe-share-group-offsets.ts';
import { RunJobCalls } from '../protocol/messages/job-calls.ts';
import { ShareGroupDescribe } from '../protocol/messages/share-group-describe.ts';
import { ShareGroupHeartbeat } from '../protocol/messages/share-group-heartbeat.ts';
import { DiscardShareRecords, ListShareRecords } from '../protocol/messages/share-records.ts';
import { workerLimitIn } from '../protocol/messages/worker-limits.ts';
import { WriteShareState } from '../protocol/messages/write-share-state.ts';

export const shareGroupHeartbeat = serves(ShareGroupHeartbeat, async (context, request, from) => {
  watchMember(context, request, from);
  const response = await afterPoolCheck(context, request, 'heartbeat', from, () =>
    context.shareCoordinator.heartbeat(request, clientOf(context, from)),
  );
  const limit = workerLimitIn(response.errorMessage ?? `limits.${request.exceededLimit}`);
  if (limit) context.shares.rejectedWorkers.add(request.groupId, limit);
  return request.wantsLeases && mayClaim(context, request.groupId, from)
    ? { mayClaim: true, ...response }
    : response;
});

/** A worker that lacks the permissions is not told of the topic, so it causes neither errors nor audit entries. */
function mayClaim(context: BrokerContext, queue: string, from: RequestContext): boolean {
  const { image } = context;
  const topic = statusTopicOf(queue);
  return (
    image().featureLevel >= FEATURE_LEVEL.claimableJobs &&
    image().topicByName(topic)?.config.jobs?.targets.includes(queue) === true &&
    !denialOf(RunJobCalls, context, { topic, batches: [] }, from)
  );
}

export const shareGroupDescribe = serves(ShareGroupDescribe, async (context, request, from) => {
  const response = await context.shareCoordinator.describe(request);
  const groups = response.groups.flatMap((group) => {
    const topics = () => group.members.flatMap(({ subscribedTopicNames }) => subscribedTopicNames);
    if (!hasHiddenTopic(ShareGroupDescribe, context, from, topics))
      return [{ ...withShownHosts(group, from), ...context.shares.rejectedWorkers.of(group.groupId) }];
    const denied = new KafkaError('TOPIC_AUTHORIZATION_FAILED', HIDDEN_TOPICS_MESSAGE);
    return rejectionFor(ShareGroupDescribe, { groupIds: [group.groupId] }, denied).groups;
  });
  if (!request.includeAuthorizedOperations) return { ...response, groups };
  return { ...response, groups: withOperations(groups, context, from) };
});

export const describeShareGroupOffsets = serves(DescribeShareGroupOffsets, (context, request) =>
  context.shareCoordinator.describeOffsets(request),
);

export const alterShareGroupOffsets = serves(AlterShareGroupOffsets, (context, request, from) => {
  for (const { startOffset } of request.topics.flatMap(({ partitions }) => partitions))
    checkExact(startOffset, 'the start offset', 'OFFSET_OUT_OF_RANGE');
  return context.shareCoordinator.alterOffsets(request, ownerOf(context, from));
});

export const deleteShareGroupOffsets = serves(DeleteShareGroupOffsets, (context, request) =>
  context.shareCoordinator.deleteOffsets(request),
);

export const writeShareState = serves(WriteShareState, (context, request) =>
  context.shareCoordinator.write(request),
);

export const listShareRecords = serves(ListShareRecords, async (context, request) => ({
  ranges: await context.shares.list(topicIdOf(context, request.topic), request),
}));

export const discardShareRecords = serves(
  DiscardShareRecords,
  async (context, { groupId, topic, partition, ranges, onlyBackoff, failed, onlyUndelivered }) => {
    requireLevel(context.image(), FEATURE_LEVEL.jobLeases, 'discarding jobs requires');
    return {
      discarded: await context.shares.discard(groupId, topicIdOf(context, topic), partition, ranges, {
        onlyBackoff,
        failed,
        onlyUndelivered,
      }),
    };
  },
);

function topicIdOf(context: BrokerContext, name: string): string {
  const topic = context.image().topicByName(name);
  if (topic === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION');
  return topic.id;
}
