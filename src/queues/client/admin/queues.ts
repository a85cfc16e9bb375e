/** Lists, describes and deletes queues. `Admin` loads this module on demand. */

import { AdminCalls, BEST_EFFORT_TIMEOUT_MS, ignoreFailure } from '../../../core/client/admin/calls.ts';
import { alterConfigs, describeConfigs, TOPIC_RESOURCE } from '../../../core/client/admin/configs.ts';
import { deleteGroup } from '../../../core/client/admin/groups.ts';
import { isUnknownTopic } from '../../../core/client/admin/retry.ts';
import { deleteTopic } from '../../../core/client/admin/topic-changes.ts';
import { listTopics, lookUpTopicIds } from '../../../core/client/admin/topics.ts';
import { asError } from '../../../core/platform/as-error.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import { DescribeConfigs } from '../../../core/protocol/messages/describe-configs.ts';
import { JOB_STATES } from '../../protocol/messages/list-jobs.ts';
import { checkQueueName, type QueueTopicNames, queueTopicNames, REPLY_RETENTION_MS } from '../names.ts';
import { ForeignTopicError, isForeign } from '../ownership.ts';
import { StatusTopic } from '../tracking/status-topic.ts';
import { findTopic, type PartitionRef } from './partition-reads.ts';
import { removalTopicOf } from './removal-log.ts';
import { findShareGroup } from './share-groups.ts';
import { QueueSurvey } from './survey.ts';
import type { QueueDescription, QueuePartition } from './types.ts';

export { listAllDeadLetters, listAllJobs, removeAllDeadLetters } from './all-jobs.ts';
export { cancelJob, drainQueue, findJob, setQueuePaused } from './job-control.ts';

const QUEUE_GROUP = 'queue.group';
const TARGETS = 'delay.targets';
const DEAD_LETTERS = 'errors.deadletterqueue.group.enable';
const QUEUES_AT_ONCE = 500;
const TOPICS_PER_REQUEST = 1_000;
const PARTITIONS_NAMED_MAX = 3;
const JOB_COUNTS = ['waiting', 'running', 'retrying', 'oldestAgeMs'] as const;

const unknownQueue = (name: string) =>
  new KafkaError('UNKNOWN_TOPIC_OR_PARTITION', `there is no queue "${name}"`);

export async function listQueues(calls: AdminCalls): Promise<string[]> {
  const topics = await calls.retry(() => listTopics(calls.cluster));
  const marks = new Map<string, readonly string[]>();
  for (let at = 0; at < topics.length; at += TOPICS_PER_REQUEST) {
    const resources = topics.slice(at, at + TOPICS_PER_REQUEST).map(({ name }) => ({
      resourceType: TOPIC_RESOURCE,
      resourceName: name,
      configurationKeys: [
        name.startsWith('dlq.') ? DEAD_LETTERS : name.endsWith('.delayed') ? TARGETS : QUEUE_GROUP,
      ],
    }));
    const request = { resources, includeSynonyms: false, includeDocumentation: false };
    const { results } = await calls.retry(() => calls.cluster.sendHedged(DescribeConfigs, request));
    // A topic that was just deleted, or that the caller is not authorized for, has no configs.
    for (const { resourceName, configs } of results)
      if (configs[0]) marks.set(resourceName, configs[0].value?.split(',') ?? []);
  }
  const has = (topic: string, mark: string) => marks.get(topic)?.includes(mark) === true;
  // The main topic lacks its mark if a Kafka producer created it.
  const isQueue = (name: string) => {
    const { delayed, dead } = queueTopicNames(name);
    return has(name, name) || (has(delayed, name) && has(dead, 'true'));
  };
  return [...marks.keys()].filter(isQueue).sort();
}

export async function describeQueues(calls: AdminCalls): Promise<QueueDescription[]> {
  const names = await listQueues(calls);
  const queues: QueueDescription[] = [];
  for (let at = 0; at < names.length; at += QUEUES_AT_ONCE) {
    const page = names.slice(at, at + QUEUES_AT_ONCE);
    const survey = await QueueSurvey.open(calls, page);
    const describe = (name: string) =>
      descriptionOf(survey, name).catch((error) => (isUnknownTopic(error) ? [] : Promise.reject(error)));
    queues.push(...(await Promise.all(page.map(describe))).flat());
  }
  return queues;
}

export async function describeQueue(calls: AdminCalls, name: string): Promise<QueueDescription> {
  return await descriptionOf(await QueueSurvey.open(calls, [name]), name);
}

async function descriptionOf(survey: QueueSurvey, name: string): Promise<QueueDescription> {
  const topics = queueTopicNames(name);
  const main = survey.partitionsOf(name);
  if (main.length === 0) throw unknownQueue(name);
  const problems: string[] = [];
  const uncounted = new Set<keyof QueueDescription>();
  const noting =
    (part: string, ...fields: (keyof QueueDescription)[]) =>
    (error: unknown) => {
      for (const field of fields) uncounted.add(field);
      problems.push(`${part} could not be counted: ${asError(error).message}`);
      return ignoreFailure(error);
    };
  const isOwn = (role: keyof QueueTopicNames) => !isForeign(name, survey.ownerOf(topics[role]));
  // Only a queue that tracks jobs needs the name of the status topic.
  for (const role of Object.keys(topics) as (keyof QueueTopicNames)[])
    if (role !== 'status' && !isOwn(role))
      problems.push(`T${new ForeignTopicError(name, role).message.slice(1)}`);
  const optional = (role: 'high' | 'low') => {
    try {
      return isOwn(role) ? survey.partitionsOf(topics[role]) : [];
    } catch (error) {
      return noting(`The jobs in ${topics[role]}`, ...JOB_COUNTS)(error) ?? [];
    }
  };
  const all = [...optional('high'), ...main, ...optional('low')];
  const [paused, group, delays, dead = 0, described, tracked] = await Promise.all([
    survey.isPaused(name, 'share.paused'),
    survey.groupOf(name).catch(noting('The workers', 'workers')),
    isOwn('delayed')
      ? describeDelays(survey, topics.delayed).catch(noting('The delayed jobs', 'delayed', 'schedules'))
      : undefined,
    isOwn('dead') ? survey.countDeadLetters(name).catch(noting('The dead letters', 'dead')) : 0,
    Promise.allSettled(all.map((of) => describePartition(survey, name, of))),
    countTracked(survey, name).catch(noting('The tracked jobs', 'waiting', 'waitingChildren', 'completed')),
  ]);
  const failure = described.find((each) => each.status === 'rejected');
  const failed = all.filter((_, at) => described[at]?.status === 'rejected');
  if (failure) noting(`The jobs in ${partitionsText(failed)}`, ...JOB_COUNTS)(failure.reason);
  if (tracked?.shortage) problems.push(`New jobs are rejected: ${tracked.shortage}`);
  if (delays?.blocked)
    problems.push(
      `Due jobs cannot enter the queue (${delays.blocked} blocked); see the log of the leader of ${topics.delayed}`,
    );
  if (delays?.schedules && (await survey.isPaused(name, 'delay.schedules.paused')))
    problems.push(
      `The schedules are paused; set delay.schedules.paused=false on the topic ${topics.delayed}`,
    );
  const counted = described.flatMap((each) => (each.status === 'fulfilled' ? each.value : []));
  for (const limit of new Set([group, ...counted].map((each) => each?.exceededLimit)))
    if (limit)
      problems.push(
        `A worker gets no jobs, because a node has reached limits.${limit}; raise it, or stop unused workers`,
      );
  const partitions = counted.map(({ counts }) => counts);
  const ends = counted.map(({ end }) => end);
  if (delays) ends.push({ topic: topics.delayed, partition: 0, endOffset: delays.endOffset });
  const missed =
    tracked?.missed &&
    (await survey
      .countMissed(name, tracked.missed, ends)
      .catch(noting('The new tracked jobs', 'waiting', 'delayed')));
  const backlog = tracked?.backlog;
  const rated = backlog ? [...counted, backlog] : counted;
  const rate = (field: 'completedPerMinute' | 'failedPerMinute') =>
    uncounted.has('running') || rated.some((each) => each[field] < 0)
      ? null
      : rated.reduce((sum, each) => sum + each[field], 0);
  const total = (state: 'waiting' | 'running' | 'retrying') =>
    partitions.reduce((sum, each) => sum + each[state], 0);
  const ages = partitions.flatMap(({ oldestAgeMs }) => oldestAgeMs ?? []);
  if (backlog && backlog.oldestAgeMs >= 0) ages.push(backlog.oldestAgeMs);
  const { waiting = 0, running = 0, delayed = 0, failed: failedJobs = 0 } = tracked?.claimable ?? {};
  const claimable = { waiting, running, delayed, failed: failedJobs, workers: tracked?.workers ?? 0 };
  return {
    name,
    paused,
    waiting: total('waiting') + (tracked?.held ?? 0) + (missed?.waiting ?? 0),
    running: total('running') + running,
    retrying: total('retrying'),
    delayed: (delays?.delayed ?? 0) + delayed + (missed?.delayed ?? 0),
    schedules: (delays?.schedules ?? 0) + (backlog?.schedules ?? 0),
    dead: dead + (survey.coversAllJobs ? failedJobs : 0),
    waitingChildren: tracked?.counts['waiting-children'] ?? 0,
    completed: tracked?.counts.completed ?? 0,
    oldestAgeMs: ages.length === 0 ? null : Math.max(...ages),
    workers: (group?.members.length ?? 0) + claimable.workers,
    completedPerMinute: rate('completedPerMinute'),
    failedPerMinute: rate('failedPerMinute'),
    ...(Object.values(claimable).some(Boolean) && { claimable }),
    uncounted: [...uncounted],
    partitions,
    problems: problems.sort(),
  };
}

function partitionsText(partitions: readonly PartitionRef[]): string {
  const names = partitions.map(({ topic, partition }) => `${topic}-${partition}`);
  const others = names.splice(PARTITIONS_NAMED_MAX).length;
  return names.join(', ') + (others > 0 ? ` and ${others} more` : '');
}

/** Returns undefined without a status topic that the caller may use, and below the feature level of job records. */
async function countTracked(survey: QueueSurvey, queue: string) {
  const topic = queueTopicNames(queue).status;
  const [of] = survey.ownerOf(topic) === queue ? survey.partitionsOf(topic) : [];
  if (of === undefined) return undefined;
  const byState = (numbers: readonly number[] = []) =>
    Object.fromEntries(JOB_STATES.map((state, at) => [state, numbers[at]]));
  try {
    const response = await survey.count(of, 'jobs', { topic });
    return { ...response, counts: byState(response.counts), claimable: byState(response.claimable) };
  } catch (error) {
    if (isUnknownTopic(error) || (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION'))
      return undefined;
    throw error;
  }
}

async function describeDelays(survey: QueueSurvey, topic: string) {
  const [of] = survey.partitionsOf(topic);
  return of && (await survey.count(of, 'delays', { topic }));
}

async function describePartition(survey: QueueSurvey, groupId: string, of: PartitionRef) {
  const { topic, partition } = of;
  const { oldestAgeMs, completedPerMinute, failedPerMinute, exceededLimit, endOffset, ...jobs } =
    await survey.count(of, 'partitions', {
      groupId,
      topic,
      partition,
    });
  const counts: QueuePartition = {
    topic,
    partition,
    ...jobs,
    oldestAgeMs: oldestAgeMs < 0 ? null : oldestAgeMs,
  };
  return { counts, end: { topic, partition, endOffset }, completedPerMinute, failedPerMinute, exceededLimit };
}

/** Deletes the main topic last, so that an interrupted deletion can be repeated. */
export async function deleteQueue(calls: AdminCalls, name: string): Promise<string[]> {
  checkQueueName(name);
  const { cluster } = calls;
  const idOf = await lookUpTopicIds(calls, [...Object.values(queueTopicNames(name)), removalTopicOf(name)]);
  const topics = await topicsToDelete(calls, name);
  const found = topics.map((topic) => ({ name: topic, topicId: idOf(topic) }));
  // An unmarked main topic stays, because it may hold more than jobs.
  if (!topics.includes(name) && !(await listQueues(calls)).includes(name)) throw unknownQueue(name);
  // A status topic that is unavailable must not prevent the deletion.
  const quick = new AdminCalls(cluster, { timeoutMs: BEST_EFFORT_TIMEOUT_MS, signal: calls.signal });
  if (
    topics.includes(queueTopicNames(name).status) &&
    (await new StatusTopic(quick, name).countIfSupported().catch(ignoreFailure))?.workers
  )
    throw new KafkaError('NON_EMPTY_GROUP', `queue "${name}" has BullMQ workers; stop them first`);
  const configs = await calls.retry(() => describeConfigs(cluster, { group: name }));
  const resets = configs.filter(({ source }) => source === 'group').map((config) => [config.name, null]);
  const group = await findShareGroup(calls, name, { includeAuthorizedOperations: true });
  if (group !== undefined) {
    if (group.members.length > 0)
      throw new KafkaError('NON_EMPTY_GROUP', `queue "${name}" has workers; stop them first`);
    if (!group.authorizedOperations?.includes('alterConfigs'))
      throw new KafkaError(
        'GROUP_AUTHORIZATION_FAILED',
        `not authorized to reset the configs of the group ${name}`,
      );
    await calls.change('GROUP_ID_NOT_FOUND', (attempt) => deleteGroup(cluster, name, attempt));
  }
  // Group configs outlive their group, and would apply to a new queue with the same name.
  if (resets.length > 0)
    await calls.change(undefined, (attempt) =>
      alterConfigs(cluster, { group: name }, Object.fromEntries(resets), attempt),
    );
  for (const topic of found) await deleteTopic(calls, topic);
  return topics;
}

/** Recognizes a queue's topics by their configs, so that an unrelated topic with a matching name is never deleted. */
async function topicsToDelete(calls: AdminCalls, queue: string): Promise<string[]> {
  const names = queueTopicNames(queue);
  const candidates: readonly (readonly [topic: string, config: string, value: string])[] = [
    [names.delayed, TARGETS, queue],
    [names.replies, 'segment.ms', String(REPLY_RETENTION_MS)],
    [names.high, QUEUE_GROUP, queue],
    [names.low, QUEUE_GROUP, queue],
    [names.dead, DEAD_LETTERS, 'true'],
    [removalTopicOf(queue), 'retention.ms', '-1'],
    ...Object.values(names).map((topic) => [topic, 'queue.name', queue] as const),
    [names.normal, QUEUE_GROUP, queue],
  ];
  const topics: string[] = [];
  for (const [topic, config, expected] of candidates) {
    if (topics.includes(topic)) continue;
    const found = await findTopic(calls, topic, { includeAuthorizedOperations: true });
    if (found === undefined) continue;
    const configs = await calls.retry(() => describeConfigs(calls.cluster, { topic }));
    const { source, value } = configs.find(({ name }) => name === config) ?? {};
    if (source !== 'topic' || !value?.split(',').includes(expected)) continue;
    if (!found.authorizedOperations?.includes('delete'))
      throw new KafkaError(
        'TOPIC_AUTHORIZATION_FAILED',
        `not authorized to delete the topic ${topic}; that requires the role operator (odradek acls grant)`,
      );
    // Without this check, the queue would lose its progress but keep its jobs, which would all run again.
    if (configs.some(({ name }) => name === 'delete.topic.enable'))
      throw new KafkaError(
        'TOPIC_DELETION_DISABLED',
        'topic deletion is disabled by the node config allowTopicDeletion=false',
      );
    topics.push(topic);
  }
  return topics;
}
