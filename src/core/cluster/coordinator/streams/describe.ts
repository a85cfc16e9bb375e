/** Describes a streams group for admin clients. */

import { ERROR_CODE } from '../../../protocol/errors/errors.ts';
import {
  type DescribedStreamsGroup,
  failedStreamsGroup,
} from '../../../protocol/messages/streams-group-describe.ts';
import type { MetadataImage, TopicPartitions } from '../../metadata/image.ts';
import { inOrder } from '../../metadata/in-order.ts';
import { streamsStateOf } from '../describe.ts';
import { toKeys } from '../partitions.ts';
import { sourcesOfMember, streamsMemberOf } from './members.ts';
import type { TaskPlanner } from './planner.ts';
import { parseTaskId, type TaskId, tasksOf, toTaskIds, toTasks } from './tasks.ts';
import type { InternalTopic } from './topology.ts';

export function describeStreamsGroup(
  image: MetadataImage,
  groupId: string,
  planner: TaskPlanner,
): DescribedStreamsGroup {
  const group = image.groups.get(groupId);
  if (!group?.topology) {
    const message = group ? `${groupId} is not a streams group` : `there is no group ${groupId}`;
    return failedStreamsGroup(groupId, ERROR_CODE.GROUP_ID_NOT_FOUND, message);
  }
  const withCount = (topic: InternalTopic) => ({
    ...topic,
    partitions: image.topicByName(topic.name)?.partitions.length ?? topic.partitions,
    topicConfigs: [...topic.topicConfigs],
  });
  return {
    errorCode: ERROR_CODE.NONE,
    errorMessage: null,
    groupId,
    groupState: streamsStateOf(group, image, planner.isDelayed(groupId)),
    groupEpoch: group.groupEpoch,
    assignmentEpoch: group.assignmentEpoch,
    assignorName: 'highly_available',
    topology: {
      epoch: group.topology.epoch,
      subtopologies: group.topology.subtopologies.map((subtopology) => ({
        subtopologyId: subtopology.subtopologyId,
        sourceTopics: [...subtopology.sourceTopics],
        repartitionSinkTopics: [...subtopology.repartitionSinkTopics],
        stateChangelogTopics: subtopology.stateChangelogTopics.map(withCount),
        repartitionSourceTopics: subtopology.repartitionSourceTopics.map(withCount),
      })),
    },
    members: inOrder(group.members).map(([memberId, member]) => {
      const { copies, targetCopies, clientTags, ...identity } = streamsMemberOf(group, memberId);
      const report = planner.reportOf(groupId, memberId);
      const assignmentOf = (partitions: TopicPartitions, { standbyTasks, warmupTasks }: typeof copies) => ({
        activeTasks: tasksOf(toKeys(partitions), sourcesOfMember(image, group, memberId)),
        standbyTasks: toTasks(toTaskIds(standbyTasks)),
        warmupTasks: toTasks(toTaskIds(warmupTasks)),
      });
      return {
        ...identity,
        memberEpoch: member.memberEpoch,
        instanceId: member.instanceId,
        rackId: member.rackId,
        clientId: member.clientId,
        clientHost: member.clientHost,
        clientTags: [...clientTags],
        taskOffsets: listed(report?.offsets),
        taskEndOffsets: listed(report?.endOffsets),
        assignment: assignmentOf(member.assignedPartitions, copies),
        targetAssignment: assignmentOf(group.targets.get(memberId) ?? [], targetCopies),
        isClassic: false,
      };
    }),
  };
}

const listed = (offsets: ReadonlyMap<TaskId, number> = new Map()) =>
  [...offsets].map(([id, offset]) => ({ ...parseTaskId(id), offset }));
