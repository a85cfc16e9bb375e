/** Lists and describes topics. */

import type { Explained } from '../../protocol/denials.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors.ts';
import { Metadata, type MetadataResponse } from '../../protocol/messages/metadata.ts';
import { ZERO_UUID } from '../../protocol/uuid.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { continues } from '../cluster/lineage.ts';
import type { AdminCalls } from './calls.ts';
import { topicDescription, topicListing } from './responses.ts';
import type { DescribeOptions, TopicDescription, TopicListing } from './types.ts';

export async function listTopics(cluster: Cluster): Promise<TopicListing[]> {
  const { topics } = await cluster.sendHedged(Metadata, { topics: null, allowAutoTopicCreation: false });
  return topics
    .filter(({ errorCode, isInternal }) => errorCode === ERROR_CODE.NONE && !isInternal)
    .map(topicListing)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

type TopicResults = MetadataResponse['topics'];

/** Requests metadata for the named topics, or for all. An unknown topic has an error code in the response. */
async function requestTopics(
  cluster: Cluster,
  names: readonly string[] | null,
  { includeAuthorizedOperations = false, isForUse = false },
): Promise<TopicResults> {
  const request = {
    topics: names === null ? null : names.map((name) => ({ topicId: ZERO_UUID, name })),
    allowAutoTopicCreation: false,
    ...(isForUse && names && { topicsToUse: [...names] }),
    ...(includeAuthorizedOperations && { includeTopicAuthorizedOperations: true }),
  };
  return (await cluster.sendHedged(Metadata, request)).topics;
}

/** Describes the named topics, or all topics. @throws KafkaError if a topic does not exist */
export async function describeTopics(
  calls: AdminCalls,
  names: readonly string[] | null,
  options: DescribeOptions = {},
): Promise<TopicDescription[]> {
  const topics = await calls.retry(() => requestTopics(calls.cluster, names, options));
  if (names === null) {
    const known = topics.filter(({ errorCode }) => errorCode === ERROR_CODE.NONE);
    return known.map((topic) => topicDescription(topic.name ?? '', topic));
  }
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  // Check for errors outside the retry loop, so that an unknown topic fails immediately.
  return names.map((name) => {
    const topic: (TopicResults[number] & Explained) | undefined = byName.get(name);
    if (topic === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no topic ${name}`);
    if (topic.errorCode !== ERROR_CODE.NONE)
      throw errorFor(
        topic.errorCode,
        topic[options.purpose ?? 'errorMessage'] ?? `topic ${name}: ${errorFor(topic.errorCode).message}`,
      );
    return topicDescription(name, topic);
  });
}

/** Returns the id of the restored or promoted copy that has taken the place of a topic, if there is one. */
export async function successorOf(
  calls: AdminCalls,
  name: string,
  formerId: string,
): Promise<string | undefined> {
  return calls.retry(async () => {
    const [topic] = await requestTopics(calls.cluster, [name], {});
    if (topic?.errorCode !== ERROR_CODE.NONE || topic.topicId === formerId) return undefined;
    const { topicId } = topic;
    return (await continues(calls.cluster, { name, topicId }, formerId)) ? topicId : undefined;
  });
}

/** Returns the name of the topic with the given id, or undefined if the topic has just been deleted. */
export async function topicName(cluster: Cluster, topicId: string): Promise<string | undefined> {
  const known = cluster.metadata.topicById(topicId);
  if (known !== undefined) return known.name;
  const request = { topics: [{ topicId, name: null }], allowAutoTopicCreation: false };
  const { topics } = await cluster.sendHedged(Metadata, request);
  const found = topics.find((topic) => topic.topicId === topicId && topic.errorCode === ERROR_CODE.NONE);
  return found?.name ?? undefined;
}
