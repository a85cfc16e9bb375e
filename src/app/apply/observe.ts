/** Reads what the planner must know of a cluster. It changes nothing. */

import { listAccess } from '../../client/admin/role-changes.ts';
import type { Admin, OdradekClient } from '../../client/index.ts';
import { AdminCalls } from '../../core/client/admin/calls.ts';
import { resourceOf } from '../../core/client/admin/configs.ts';
import { configDescription } from '../../core/client/admin/responses.ts';
import { check } from '../../core/client/admin/retry.ts';
import { describeTopics, successorOf } from '../../core/client/admin/topics.ts';
import { string } from '../../core/client/serde.ts';
import { CONFIG_SOURCE } from '../../core/cluster/metadata/topic-config.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import { DescribeConfigs } from '../../core/protocol/messages/describe-configs.ts';
import { Metadata } from '../../core/protocol/messages/metadata.ts';
import { queueTopicNames } from '../../queues/client/names.ts';
import type { AppModel } from '../model.ts';
import { scheduleText } from './changes.ts';
import { inParallel } from './execute.ts';
import { MARKS_TOPIC, type Mark, type MarkedPart } from './mark.ts';
import { readMarks } from './mark-store.ts';
import type { Observed, ObservedConfigs, ObservedTopic } from './types.ts';

const CONFIGS_PER_REQUEST = 100;

/** Makes every reachable node apply the changes so far, because any of them may serve the next request. */
export async function catchUp(client: OdradekClient, signal: AbortSignal | undefined): Promise<void> {
  const calls = new AdminCalls(client.internalCluster(), { signal });
  const request = { topics: [], allowAutoTopicCreation: false, isLinearizable: true };
  const { brokers } = await calls.retry(() => calls.cluster.sendHedged(Metadata, request));
  await Promise.all(
    brokers.map(({ nodeId }) => calls.bestEffort(calls.cluster.send(nodeId, Metadata, request))),
  );
}

export async function observe(
  client: OdradekClient,
  model: AppModel,
  signal: AbortSignal | undefined,
): Promise<Observed> {
  const calls = new AdminCalls(client.internalCluster(), { signal });
  await catchUp(client, signal);
  const [described, groups, access] = await Promise.all([
    describeTopics(calls, null),
    client.admin({ signal }).listGroups(),
    listAccess(calls.cluster).catch((error: unknown) =>
      error instanceof KafkaError && error.code === 'SECURITY_DISABLED' ? undefined : Promise.reject(error),
    ),
  ]);
  const queues = model.queues.map(({ name }) => name);
  const declared = new Set([
    MARKS_TOPIC,
    ...(model.externalTopics ?? []),
    ...[...model.topics, ...model.tables, ...model.views].map(({ name }) => name),
    ...queues.map(queueTopicNames).flatMap(({ dead, status }) => [dead, status]),
  ]);
  const [configs, settings, marks] = await Promise.all([
    readConfigs(
      calls,
      described.flatMap(({ name }) => (declared.has(name) ? { topic: name } : [])),
    ),
    readConfigs(
      calls,
      queues.map((group) => ({ group })),
    ),
    described.some(({ name }) => name === MARKS_TOPIC) ? readMarks(client, signal) : ([] as Mark[]),
  ]);
  const topics = new Map<string, ObservedTopic>(
    described.map(({ name, topicId, partitions, queue }) => [
      name,
      {
        topicId,
        queue,
        partitions: partitions.length,
        replicationFactor: partitions[0]?.replicas.length ?? 0,
        configs: configs.get(name),
      },
    ]),
  );
  const own = marks.find(({ name }) => name === model.name);
  if (own) marks[marks.indexOf(own)] = await withCurrentIds(calls, own, topics);
  await findUnused(client.admin({ signal }), model, own?.parts ?? [], topics);
  const scheduled = new Set([...model.schedules, ...(own?.parts ?? [])].flatMap(({ queue }) => queue ?? []));
  return {
    marks,
    topics,
    settings,
    groups: new Map(
      groups.map(({ groupId, state }) => [groupId, { isActive: !/^(empty|dead)$/i.test(state) }]),
    ),
    schedules: await readSchedules(
      client,
      [...scheduled].filter((name) => topics.get(queueTopicNames(name).delayed)?.queue === name),
      signal,
    ),
    acls: access?.entries,
  };
}

/** Returns the mark with the ids that its topics have after a restore or a promotion. */
async function withCurrentIds(calls: AdminCalls, mark: Mark, topics: Observed['topics']): Promise<Mark> {
  const parts = [...mark.parts];
  await inParallel([...parts.entries()], async ([at, part]) => {
    const { topic: name = '', topicId } = part;
    if (topicId !== undefined && (topics.get(name)?.topicId ?? topicId) !== topicId)
      parts[at] = { ...part, topicId: (await successorOf(calls, name, topicId)) ?? topicId };
  });
  return { ...mark, parts };
}

/** Sets `isUnused` where the planner needs it. */
async function findUnused(
  admin: Admin,
  model: AppModel,
  parts: Mark['parts'],
  topics: Map<string, ObservedTopic>,
): Promise<void> {
  const pending = parts.filter(({ kind, topic, topicId }) => topic && !topicId && kind !== 'external');
  const added = [...model.tables, ...model.views].filter(
    ({ name }) => !parts.some(({ topic }) => topic === name),
  );
  await inParallel<Pick<MarkedPart, 'name' | 'auxiliary'>>(
    [...pending, ...added],
    async ({ name, auxiliary = [] }) => {
      const topic = topics.get(name);
      if (!topic) return;
      const partitions = [name, ...auxiliary].flatMap((each) =>
        Array.from({ length: topics.get(each)?.partitions ?? 0 }, (_, partition) => ({
          topic: each,
          partition,
        })),
      );
      const ends = await admin.listOffsets(partitions, 'latest');
      topics.set(name, { ...topic, isUnused: ends.every(({ offset }) => offset === 0) });
    },
  );
}

/** Unlike `admin.describeConfigs`, it reads many resources at once, and the value that a reset would give. */
async function readConfigs(
  calls: AdminCalls,
  all: readonly ({ topic: string } | { group: string })[],
): Promise<Map<string, ObservedConfigs>> {
  const found = new Map<string, ObservedConfigs>();
  for (let at = 0; at < all.length; at += CONFIGS_PER_REQUEST) {
    const resources = all
      .slice(at, at + CONFIGS_PER_REQUEST)
      .map((each) => ({ ...resourceOf(each), configurationKeys: null }));
    const request = { resources, includeSynonyms: true, includeDocumentation: false };
    for (const result of (await calls.retry(() => calls.cluster.sendHedged(DescribeConfigs, request)))
      .results) {
      check(result);
      const configs = result.configs.map((config) => {
        const { name, value, source } = configDescription(config);
        const next = config.synonyms.at(1);
        // The controller chooses this one by the replication factor and the policy, until `cluster scale` stores a default.
        const isAutomatic = name === 'min.insync.replicas' && next?.source !== CONFIG_SOURCE.dynamicDefault;
        const fallback = isAutomatic ? 'automatic' : (next?.value ?? '');
        const isSet = source === 'topic' || source === 'group';
        return [name, { value: value ?? '', fallback: isSet ? fallback : undefined }] as const;
      });
      found.set(result.resourceName, new Map(configs));
    }
  }
  return found;
}

async function readSchedules(
  client: OdradekClient,
  queues: readonly string[],
  signal: AbortSignal | undefined,
): Promise<Observed['schedules']> {
  const found = new Map<string, Map<string, string>>();
  await inParallel(queues, async (name) => {
    const queue = client.queue(name, { value: string });
    const texts = new Map<string, string>();
    try {
      for await (const each of queue.schedules({ signal }))
        texts.set(each.id, scheduleText(each.value, each));
    } finally {
      await queue.close();
    }
    found.set(name, texts);
  });
  return found;
}
