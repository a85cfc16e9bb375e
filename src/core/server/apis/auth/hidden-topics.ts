/**
 * A group's description reveals topic names. As in Kafka, it is denied unless the caller may describe all of
 * them.
 */

import type { AnyApi } from '../../../protocol/api.ts';
import { ProtocolError } from '../../../protocol/errors/protocol-error.ts';
import type { ConsumerGroupDescribeResponse } from '../../../protocol/messages/consumer-group-describe.ts';
import type { DescribeGroupsResponse } from '../../../protocol/messages/describe-groups.ts';
import {
  CONSUMER_PROTOCOL_TYPE,
  readAssignment,
  readSubscription,
} from '../../../protocol/reading/consumer-protocol.ts';
import type { BrokerContext } from '../context.ts';
import type { RequestContext } from '../request-context.ts';
import { deferredPermission } from './access-control.ts';

/** Returns whether the caller may not describe one of the topics, and logs that denial. */
export function hasHiddenTopic(
  api: AnyApi,
  context: BrokerContext,
  from: RequestContext,
  topics: () => readonly string[],
): boolean {
  const mayDescribe = deferredPermission(api, 'describe', context, from);
  const resource = mayDescribe && topics().find((name) => !mayDescribe(name));
  if (resource === undefined) return false;
  context.audit.denied(api.name, from, [{ operation: 'describe', resourceType: 'topic', resource }]);
  return true;
}

export const topicsOfGroup = ({ members }: ConsumerGroupDescribeResponse['groups'][number]): string[] =>
  members.flatMap(({ subscribedTopicNames, assignment, targetAssignment }) => [
    ...subscribedTopicNames,
    ...[...assignment.topicPartitions, ...targetAssignment.topicPartitions].map(({ topicName }) => topicName),
  ]);

/** Returns the topics of a classic consumer group. Other protocol types, such as Kafka Connect's, have none. */
export function topicsOfClassicGroup(group: DescribeGroupsResponse['groups'][number]): string[] {
  if (group.protocolType !== CONSUMER_PROTOCOL_TYPE) return [];
  return group.members.flatMap(({ memberMetadata, memberAssignment }) => [
    ...ifReadable(() => {
      const { topics, ownedPartitions } = readSubscription(memberMetadata);
      return [...topics, ...ownedPartitions.map(({ topic }) => topic)];
    }),
    ...ifReadable(() => readAssignment(memberAssignment).assignedPartitions.map(({ topic }) => topic)),
  ]);
}

function ifReadable(read: () => string[]): string[] {
  try {
    return read();
  } catch (error) {
    if (error instanceof ProtocolError) return [];
    throw error;
  }
}

export const HIDDEN_TOPICS_MESSAGE = 'the group has topics that the caller may not describe';
