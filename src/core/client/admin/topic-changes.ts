/** Creates and deletes topics, and adds partitions. */

import { ZERO_UUID } from '../../protocol/bytes/uuid.ts';
import { ERROR_CODE, KafkaError } from '../../protocol/errors/errors.ts';
import { CreatePartitions } from '../../protocol/messages/create-partitions.ts';
import { CreateTopics } from '../../protocol/messages/create-topics.ts';
import { DeleteTopics } from '../../protocol/messages/delete-topics.ts';
import type { Attempt } from '../cluster/rpc.ts';
import { ClientError } from '../errors.ts';
import { OTHER_OPTIONS } from '../kafkajs-hints.ts';
import { checkedLater, type Rules, unknownOptions } from '../option-rules.ts';
import type { AdminCalls } from './calls.ts';
import { configText } from './configs.ts';
import { check, isUnknownTopic, only } from './retry.ts';
import { warnIfNoSpare } from './spare-replica.ts';
import { describeTopics, lookUpTopicIds, successorOf } from './topics.ts';
import type { NewTopic } from './types.ts';

const TOPIC_RULES: Rules<NewTopic> = {
  name: checkedLater,
  partitions: checkedLater,
  replicationFactor: checkedLater,
  configs: checkedLater,
  ifNotExists: checkedLater,
  allowsOffline: checkedLater,
};

/**
 * Returns the id of the new topic or, with `ifNotExists`, of the existing topic.
 * @param fallback The replicas of each partition to use if too few brokers are up for automatic placement. A queue
 * creates topics on first use, which must also work while a broker is down.
 */
export async function createTopic(
  calls: AdminCalls,
  { ifNotExists = false, ...topic }: NewTopic,
  fallback: readonly (readonly number[])[] = [],
): Promise<string> {
  const problems = unknownOptions('topic', TOPIC_RULES, topic, OTHER_OPTIONS.topic);
  if (typeof topic.name !== 'string')
    throw new ClientError('INVALID_CONFIG', ['topic: a name is required, { name }', ...problems].join('. '));
  for (const problem of problems) calls.cluster.warnOnce(problem);
  try {
    return await create(calls, topic, []).catch((error: KafkaError) => {
      if (error.code !== 'INVALID_REPLICATION_FACTOR' || fallback.length === 0) throw error;
      return create(calls, { ...topic, partitions: -1, replicationFactor: -1 }, fallback);
    });
  } catch (error) {
    if (!ifNotExists || !(error instanceof KafkaError) || error.code !== 'TOPIC_ALREADY_EXISTS') throw error;
    // Retry the lookup, because a node may not yet know a topic that another client has just created.
    return calls.retry(() => topicIdOf(calls, topic.name));
  }
}

/** Returns a topic as an element of a CreateTopics request. */
export function creationOf(
  { name, partitions = -1, replicationFactor = -1, configs = {}, allowsOffline }: NewTopic,
  replicas: readonly (readonly number[])[],
) {
  return {
    name,
    numPartitions: partitions,
    replicationFactor,
    assignments: replicas.map((ids, partitionIndex) => ({ partitionIndex, brokerIds: [...ids] })),
    configs: Object.entries(configs).map(([key, value]) => ({ name: key, value: configText(value) })),
    ...(allowsOffline && { allowsOffline }),
  };
}

function create(
  calls: AdminCalls,
  wanted: NewTopic,
  replicas: readonly (readonly number[])[],
): Promise<string> {
  const topic = creationOf(wanted, replicas);
  const request = { topics: [topic], timeoutMs: calls.timeoutMs, validateOnly: false };
  return calls.change('TOPIC_ALREADY_EXISTS', async (attempt, maybeDone) => {
    const result = only((await calls.cluster.sendAny(CreateTopics, request, attempt)).topics);
    // If an earlier attempt got no response, it may have created the topic. TOPIC_ALREADY_EXISTS then counts
    // as success.
    if (!maybeDone || result.errorCode !== ERROR_CODE.TOPIC_ALREADY_EXISTS) check(result);
    // The response lacks the configs if the principal may not describe them.
    warnIfNoSpare(calls.cluster, topic.name, result.replicationFactor, [
      ...(result.configs ?? []),
      ...topic.configs,
    ]);
    return result.topicId;
  });
}

/** Deletes topics in order. All are looked up first, so that none can belong to a cluster that has taken over since. */
export async function deleteTopics(calls: AdminCalls, names: readonly string[]): Promise<void> {
  const idOf = await lookUpTopicIds(calls, names);
  for (const name of names) await deleteTopic(calls, { name, topicId: idOf(name) });
}

/** Deletes a topic only by id, because its name may by now belong to a new topic, or to one of another cluster. */
export async function deleteTopic(
  calls: AdminCalls,
  { name, topicId }: { readonly name: string; readonly topicId: string },
): Promise<void> {
  const attempted = async (id: string, attempt: Attempt) => {
    const request = { topics: [{ name: null, topicId: id }], timeoutMs: calls.timeoutMs };
    check(only((await calls.cluster.sendAny(DeleteTopics, request, attempt)).responses));
  };
  try {
    await calls.change('UNKNOWN_TOPIC_ID', (attempt) =>
      attempted(topicId, attempt).catch(async (error) => {
        if (!isUnknownTopic(error)) throw error;
        // After a planned switch, the same topic has another id.
        const successor = await successorOf(calls, name, topicId);
        if (successor === undefined) throw error;
        await attempted(successor, attempt);
      }),
    );
  } catch (cause) {
    if (!isUnknownTopic(cause)) throw cause;
    const message = `the topic ${name} with the id ${topicId} no longer exists; a new topic with that name is not deleted`;
    throw new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', message, { cause });
  }
}

/** Raises the number of partitions to `total`. */
export async function createPartitions(
  calls: AdminCalls,
  topic: string,
  total: number,
  validateOnly = false,
): Promise<void> {
  const topics = [{ name: topic, count: total, assignments: null }];
  const request = { topics, timeoutMs: calls.timeoutMs, validateOnly };
  // The broker returns INVALID_PARTITIONS if the topic already has this many partitions. After a lost
  // response, that means that the first attempt succeeded.
  await calls.change('INVALID_PARTITIONS', async (attempt) => {
    check(only((await calls.cluster.sendAny(CreatePartitions, request, attempt)).results));
  });
}

async function topicIdOf(calls: AdminCalls, name: string): Promise<string> {
  const [topic] = await describeTopics(calls, [name]);
  return topic?.topicId ?? ZERO_UUID;
}
