/** Looks up what the descriptions of a set of queues need, with requests that all of them share. */

import { AdminCalls, BEST_EFFORT_TIMEOUT_MS, ignoreFailure } from '../../../core/client/admin/calls.ts';
import { resourceOf } from '../../../core/client/admin/configs.ts';
import { topicDescription } from '../../../core/client/admin/responses.ts';
import { check, only } from '../../../core/client/admin/retry.ts';
import { finderOf, requestNamedTopics } from '../../../core/client/admin/topics.ts';
import type { RequestOf, ResponseOf } from '../../../core/protocol/api.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../../core/protocol/errors/errors.ts';
import { DescribeConfigs } from '../../../core/protocol/messages/describe-configs.ts';
import type { MetadataResponse } from '../../../core/protocol/messages/metadata.ts';
import type { QUEUE_PART_APIS, QueuePartKind } from '../../protocol/messages/describe-queue-parts.ts';
import type { MissedJobs, PartitionEnd } from '../../protocol/messages/list-jobs.ts';
import { ShareGroupDescribe } from '../../protocol/messages/share-group-describe.ts';
import { queueTopicNames } from '../names.ts';
import { countDeadLetters } from './dead-letters.ts';
import { PartBatches } from './part-batches.ts';
import { atLeader, type PartitionRef, partitionsOf } from './partition-reads.ts';
import { removalTopicOf } from './removal-log.ts';

const REMOVAL_LOGS_AT_ONCE = 10;

type Group = ResponseOf<typeof ShareGroupDescribe>['groups'][number];
type PauseConfig = 'share.paused' | 'delay.schedules.paused';

export class QueueSurvey {
  readonly #calls: AdminCalls;
  readonly #queues: readonly string[];
  readonly #find: ReturnType<typeof finderOf>;
  readonly #topics: ReadonlyMap<string | null, MetadataResponse['topics'][number]>;
  readonly #batches: PartBatches;
  readonly #paused: Partial<Record<PauseConfig, Promise<ReadonlySet<string>>>> = {};
  /** The latest reads of removal logs. Each further one waits for the oldest. */
  readonly #removalReads: Promise<unknown>[] = [];
  #groups: Promise<ReadonlyMap<string, Group>> | undefined;

  private constructor(calls: AdminCalls, queues: readonly string[], metadata: MetadataResponse) {
    // An unavailable part must not hide the rest, because that is when an operator needs the counts most.
    this.#calls = new AdminCalls(calls.cluster, {
      timeoutMs: Math.min(calls.timeoutMs, BEST_EFFORT_TIMEOUT_MS),
      signal: calls.signal,
    });
    this.#queues = queues;
    this.#find = finderOf(metadata);
    this.#topics = new Map(metadata.topics.map((topic) => [topic.name, topic]));
    this.#batches = new PartBatches(calls.cluster);
  }

  static async open(calls: AdminCalls, queues: readonly string[]): Promise<QueueSurvey> {
    const names = queues.flatMap((queue) => [
      ...Object.values(queueTopicNames(queue)),
      removalTopicOf(queue),
    ]);
    return new QueueSurvey(
      calls,
      queues,
      await calls.retry(() => requestNamedTopics(calls.cluster, names, {}, 'every')),
    );
  }

  get coversAllJobs(): boolean {
    return this.#calls.cluster.runtime.allJobs === true;
  }

  /** Returns the field `queue` of a topic's metadata. */
  ownerOf(topic: string): string | null | undefined {
    return this.#topics.get(topic)?.queue;
  }

  /** Returns no partitions if the topic does not exist. @throws KafkaError if the caller may not describe it */
  partitionsOf(topic: string): PartitionRef[] {
    if (this.#topics.get(topic)?.errorCode === ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION) return [];
    return partitionsOf(topicDescription(topic, this.#find(topic)));
  }

  /** Sends a request to the leader of a partition, with retries. */
  count<Kind extends QueuePartKind>(
    of: PartitionRef,
    kind: Kind,
    request: RequestOf<(typeof QUEUE_PART_APIS)[Kind]>,
  ): Promise<ResponseOf<(typeof QUEUE_PART_APIS)[Kind]>> {
    return atLeader(this.#calls, of, (leaderId) => this.#batches.send(leaderId, kind, request));
  }

  /**
   * Counts the tracked jobs whose tickets the counts of the partitions have missed. That requires a second request to the
   * owner only if its first response shows unsent tickets, or tickets beyond the end of a count.
   */
  async countMissed(
    queue: string,
    first: MissedJobs,
    ends: readonly PartitionEnd[],
  ): Promise<{ waiting: number; delayed: number }> {
    const topics = queueTopicNames(queue);
    const counted = ends.filter(({ endOffset }) => endOffset >= 0);
    const countedEnds = new Map(
      counted.map(({ topic, partition, endOffset }) => [`${partition} ${topic}`, endOffset]),
    );
    // These bounds keep out most of the jobs that a busy queue adds and completes between the two responses.
    const most = { waiting: first.waiting, delayed: first.delayed };
    for (const { topic, partition, endOffset } of first.written) {
      const beyond = endOffset - (countedEnds.get(`${partition} ${topic}`) ?? endOffset);
      most[topic === topics.delayed ? 'delayed' : 'waiting'] += Math.max(0, beyond);
    }
    const [of] = this.partitionsOf(topics.status);
    if (!of || counted.length === 0 || most.waiting + most.delayed === 0) return most;
    const second = (await this.count(of, 'jobs', { topic: of.topic, counted })).missed ?? most;
    return {
      waiting: Math.min(most.waiting, second.waiting),
      delayed: Math.min(most.delayed, second.delayed),
    };
  }

  /** Only a queue that has both records in its dead-letter topic and a removal log needs requests of its own. */
  async countDeadLetters(queue: string): Promise<number> {
    const partitions = this.partitionsOf(queueTopicNames(queue).dead);
    const hasRemovals = partitions.length > 0 && this.partitionsOf(removalTopicOf(queue)).length > 0;
    const counts = await Promise.all(
      partitions.map((of) =>
        this.count(of, 'records', { topic: of.topic, partition: of.partition, fromOffset: 0 }),
      ),
    );
    const total = counts.reduce((sum, { count }) => sum + count, 0);
    if (counts.every(({ isExact }) => isExact) && (total === 0 || !hasRemovals)) return total;
    const reads = this.#removalReads;
    const turn = reads.length < REMOVAL_LOGS_AT_ONCE ? undefined : reads.shift();
    const read = Promise.allSettled([turn]).then(() => countDeadLetters(this.#calls, queue));
    reads.push(read);
    return await read;
  }

  /** Returns whether a queue or its schedules are paused. It is false if the config cannot be read. */
  async isPaused(queue: string, config: PauseConfig): Promise<boolean> {
    this.#paused[config] ??= this.#findPaused(config);
    return (await this.#paused[config]).has(pausedResourceOf(queue, config).resourceName);
  }

  /** A group that does not exist has no members. Returns undefined if the cluster predates share groups. */
  async groupOf(queue: string): Promise<Group | undefined> {
    this.#groups ??= this.#describeGroups();
    const group = (await this.#groups).get(queue);
    if (group?.errorCode === ERROR_CODE.UNSUPPORTED_VERSION) return undefined;
    if (group && group.errorCode !== ERROR_CODE.GROUP_ID_NOT_FOUND) check(group);
    return group;
  }

  async #findPaused(config: PauseConfig): Promise<ReadonlySet<string>> {
    const calls = this.#calls;
    const resources = this.#queues.map((queue) => ({
      ...pausedResourceOf(queue, config),
      configurationKeys: [config],
    }));
    const request = { resources, includeSynonyms: false, includeDocumentation: false };
    const response = await calls
      .retry(() => calls.cluster.sendHedged(DescribeConfigs, request))
      .catch(ignoreFailure);
    const paused = response?.results.filter(({ configs }) =>
      configs.some(({ name, value }) => name === config && value === 'true'),
    );
    return new Set(paused?.map(({ resourceName }) => resourceName));
  }

  async #describeGroups(): Promise<ReadonlyMap<string, Group>> {
    const { coordinators } = this.#calls.cluster;
    const request = { groupIds: [...this.#queues], includeAuthorizedOperations: false };
    const retriableIn = ({ groups }: { readonly groups: readonly Group[] }) =>
      groups.find(({ errorCode }) => errorCode !== ERROR_CODE.NONE && errorFor(errorCode).retriable) ?? {
        errorCode: ERROR_CODE.NONE,
      };
    try {
      return await this.#calls.retry(async () => {
        // One node coordinates all groups.
        const response = await coordinators.send(
          only(this.#queues),
          ShareGroupDescribe,
          request,
          (each) => retriableIn(each).errorCode,
        );
        check(retriableIn(response));
        return new Map(response.groups.map((group) => [group.groupId, group]));
      });
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION') return new Map();
      throw error;
    }
  }
}

const pausedResourceOf = (queue: string, config: PauseConfig) =>
  resourceOf(config === 'share.paused' ? { group: queue } : { topic: queueTopicNames(queue).delayed });
