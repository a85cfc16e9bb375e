/** Lists and describes topics. */

import { sleep } from '../../platform/time/retry.ts';
import type { Explained, Purpose } from '../../protocol/access/denials.ts';
import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { Metadata, type MetadataResponse } from '../../protocol/messages/metadata.ts';
import type { Cluster } from '../cluster/cluster.ts';
import { continues } from '../cluster/lineage.ts';
import type { AdminCalls } from './calls.ts';
import { topicDescription, topicListing } from './responses.ts';
import { check } from './retry.ts';
import type { DescribeOptions, TopicDescription, TopicListing } from './types.ts';

export async function listTopics(cluster: Cluster): Promise<TopicListing[]> {
  const { topics } = await cluster.sendHedged(Metadata, { topics: null, allowAutoTopicCreation: false });
  return topics
    .filter(({ errorCode, isInternal }) => errorCode === ERROR_CODE.NONE && !isInternal)
    .map(topicListing)
    .sort((a, b) => (a.name < b.name ? -1 : 1));
}

type TopicResult = MetadataResponse['topics'][number];

/** The time after which a node that cannot confirm its metadata has usually applied a committed change. */
const LAG_MS = 100;

/** Requests metadata for the named topics, or for all. An unknown topic has an error code in the response. */
export function requestTopics(
  cluster: Cluster,
  names: readonly string[] | null,
  { includeAuthorizedOperations = false, isForUse = false, isLinearizable = false },
): Promise<MetadataResponse> {
  const request = {
    topics: names === null ? null : names.map((name) => ({ topicId: ZERO_UUID, name })),
    allowAutoTopicCreation: false,
    ...(isForUse && names && { topicsToUse: [...names] }),
    ...(includeAuthorizedOperations && { includeTopicAuthorizedOperations: true }),
    ...(isLinearizable && { isLinearizable }),
  };
  return cluster.sendHedged(Metadata, request);
}

/**
 * Like `requestTopics`, but only a node that has confirmed its metadata reports that the topics are missing.
 * @param missing `every` if some of the topics are optional, as those of a queue are
 */
export async function requestNamedTopics(
  cluster: Cluster,
  names: readonly string[],
  options: DescribeOptions,
  missing: 'some' | 'every' = 'some',
): Promise<MetadataResponse> {
  const response = await requestTopics(cluster, names, options);
  if (!response.topics[missing](({ errorCode }) => errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION))
    return response;
  const confirmed = await requestTopics(cluster, names, { ...options, isLinearizable: true });
  if (confirmed.errorCode === ERROR_CODE.BROKER_NOT_AVAILABLE) check(confirmed);
  return confirmed;
}

/** Returns a function that finds a topic in a response. It throws a KafkaError if the topic has an error. */
export function finderOf({ topics }: MetadataResponse, purpose?: Purpose): (name: string) => TopicResult {
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  return (name) => {
    const topic: (TopicResult & Explained) | undefined = byName.get(name);
    if (topic === undefined) throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no topic ${name}`);
    if (topic.errorCode !== ERROR_CODE.NONE)
      throw errorFor(
        topic.errorCode,
        topic[purpose ?? 'errorMessage'] ?? `topic ${name}: ${errorFor(topic.errorCode).message}`,
      );
    return topic;
  };
}

/** Describes the named topics, or all topics. @throws KafkaError if a topic does not exist */
export async function describeTopics(
  calls: AdminCalls,
  names: readonly string[] | null,
  options: DescribeOptions = {},
): Promise<TopicDescription[]> {
  const response = await calls.retry(() =>
    names ? requestNamedTopics(calls.cluster, names, options) : requestTopics(calls.cluster, null, options),
  );
  if (names === null) {
    const known = response.topics.filter(({ errorCode }) => errorCode === ERROR_CODE.NONE);
    return known.map((topic) => topicDescription(topic.name ?? '', topic));
  }
  // Check for errors outside the retry loop, so that an unknown topic fails immediately.
  const find = finderOf(response, options.purpose);
  return names.map((name) => topicDescription(name, find(name)));
}

/**
 * Looks up the ids that topics have after all changes that were acknowledged before the call. The returned function
 * throws a KafkaError for a topic that does not exist.
 */
export async function lookUpTopicIds(
  calls: AdminCalls,
  names: readonly string[],
): Promise<(name: string) => string> {
  const lookUp = () =>
    calls.retry(async () => {
      const response = await requestTopics(calls.cluster, [...new Set(names)], { isLinearizable: true });
      if (response.errorCode === ERROR_CODE.BROKER_NOT_AVAILABLE) check(response);
      return response;
    });
  let response = await lookUp();
  const isMissing = response.topics.some(
    ({ errorCode }) => errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION,
  );
  // A node of an earlier release ignores `isLinearizable`, and may not know a new topic yet.
  if (isMissing && response.brokers.length > 1) {
    await sleep(calls.cluster.runtime.timers, LAG_MS);
    response = await lookUp();
  }
  const find = finderOf(response);
  return (name) => find(name).topicId;
}

/** Returns the id of the restored or promoted copy that has taken the place of a topic, if there is one. */
export async function successorOf(
  calls: AdminCalls,
  name: string,
  formerId: string,
): Promise<string | undefined> {
  return calls.retry(async () => {
    const [topic] = (await requestTopics(calls.cluster, [name], {})).topics;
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
