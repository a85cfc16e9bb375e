/** Reads the state of the receiving cluster on which a plan depends. */

import { TOPIC_DEFAULTS } from '../../../core/cluster/metadata/topic-config.ts';
import { forEachConcurrently } from '../../../core/platform/worker-pool.ts';
import { KafkaError } from '../../../core/protocol/errors/errors.ts';
import type { Target } from './target.ts';

const GROUPS_AT_ONCE = 16;

/** A group's committed offset, or a share group's start offset. */
interface LiveOffset {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly metadata: string;
}

/** A group of the receiving cluster. */
export interface LiveGroup {
  readonly isShare: boolean;
  readonly hasMembers: boolean;
  readonly offsets: readonly LiveOffset[];
}

/** The facts about the receiving cluster. */
export interface TargetFacts {
  readonly clusterId: string;
  readonly brokerCount: number;
  readonly topics: ReadonlyMap<string, { readonly topicId: string; readonly partitionCount: number }>;
  /** The groups that the caller may describe, keyed by group id. */
  readonly groups: ReadonlyMap<string, LiveGroup>;
  readonly hasTieredStorage: boolean;
  /** The dynamic defaults of topic configs, keyed by topic config name. */
  readonly topicDefaults: ReadonlyMap<string, string>;
  readonly wallMs: number;
}

/** Describes the cluster. Its groups are read only on request, because each one costs a request. */
export async function describeTarget(target: Target, withGroups: boolean): Promise<TargetFacts> {
  const { admin, cluster } = target;
  const { clusterId, brokers, controllerId } = await admin.describeCluster();
  const [topics, own, common] = await Promise.all([
    admin.listTopics(),
    admin.describeConfigs({ broker: controllerId ?? brokers[0]?.id ?? 'all' }),
    admin.describeConfigs({ broker: 'all' }),
  ]);
  const topicDefaults = new Map<string, string>();
  for (const { name, value, source } of common) {
    const definition = TOPIC_DEFAULTS.get(name);
    if (definition && value !== null && source === 'dynamic-default')
      topicDefaults.set(definition.name, value);
  }
  return {
    clusterId,
    // Fenced brokers count, so that a brief outage does not reduce the replication factor.
    brokerCount: brokers.length,
    topics: new Map(topics.filter(({ isInternal }) => !isInternal).map((topic) => [topic.name, topic])),
    groups: withGroups ? await describeGroups(target) : new Map(),
    hasTieredStorage: own.some(
      ({ name, value }) => name === 'remote.log.storage.system.enable' && value === 'true',
    ),
    topicDefaults,
    wallMs: cluster.runtime.clock.wallMs(),
  };
}

async function describeGroups({ admin }: Target): Promise<Map<string, LiveGroup>> {
  const groups = new Map<string, LiveGroup>();
  await forEachConcurrently(await admin.listGroups(), GROUPS_AT_ONCE, async ({ groupId, state, type }) => {
    const isShare = type === 'share';
    try {
      const fetched = isShare ? await admin.fetchShareOffsets(groupId) : await admin.fetchOffsets(groupId);
      const offsets = fetched.map((each) => ({
        ...each,
        metadata: ('metadata' in each && each.metadata) || '',
      }));
      groups.set(groupId, { isShare, hasMembers: state !== 'Empty', offsets });
    } catch (error) {
      const code = error instanceof KafkaError ? error.code : undefined;
      if (code !== 'GROUP_AUTHORIZATION_FAILED' && code !== 'GROUP_ID_NOT_FOUND') throw error;
    }
  });
  return groups;
}
