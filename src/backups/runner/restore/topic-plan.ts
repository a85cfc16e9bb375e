/** Decides the names and configs with which the topics of a backup are restored. Pure: no I/O. */

import {
  COMPRESSION_TYPE,
  withoutIgnoredCompression,
} from '../../../core/cluster/metadata/ignored-compression.ts';
import {
  type MetadataImage,
  replicationFactorOf,
  type TopicImage,
} from '../../../core/cluster/metadata/image.ts';
import { inOrder } from '../../../core/cluster/metadata/in-order.ts';
import { isOverride } from '../../../core/cluster/metadata/sections/topics.ts';
import {
  canonicalTopicConfig,
  type TopicConfig,
  topicConfigOf,
} from '../../../core/cluster/metadata/topic-config.ts';
import { didYouMean } from '../../../core/platform/text/nearest.ts';
import { queueOf } from '../../../queues/metadata/queue-topics.ts';
import type { Manifest } from '../manifest.ts';
import type { Backup } from './history.ts';
import type { RestoreOptions } from './options.ts';
import type { PartitionPlan } from './survey.ts';
import { RestoreError } from './target.ts';
import type { TargetFacts } from './target-facts.ts';

export const SCHEMAS_TOPIC = '_schemas';
const MIN_INSYNC = 'min.insync.replicas';
const CLEANUP = 'cleanup.policy';
const PARTITIONER = 'key.partitioner';
const TIERING_CONFIG = /^(remote|local\.retention)\./;

/** How one topic is created. */
export interface TopicSettings {
  readonly name: string;
  /** The topic in the backup's metadata. */
  readonly source: TopicImage;
  /** The queue to which the restored topic belongs. */
  readonly queue: string | undefined;
  readonly replicationFactor: number;
  readonly configs: ReadonlyMap<string, string>;
  /** The `configs` that were defaults for the original topic. */
  readonly impliedConfigs: readonly string[];
  /** The effective configs after the restore. */
  readonly config: TopicConfig;
  /** True if the restore replaces an existing topic. */
  readonly replaces: boolean;
}

/** How one topic is restored. */
export interface TopicPlan extends TopicSettings {
  readonly partitions: readonly PartitionPlan[];
  /** Equal for two restores only if they write the same records. */
  readonly restoreId: string;
  /** The number of committed records that the topic will have. */
  readonly records: number;
  readonly sizeBytes: number;
}

/** Reports a way in which a topic will differ from the backup. */
export type Warn = (text: string, topic: string) => void;

/** Selects the topics and decides their settings. @throws RestoreError */
export function planSettings(
  { manifest, image }: Backup,
  target: TargetFacts,
  options: RestoreOptions,
  warn: Warn,
): TopicSettings[] {
  const defaults = defaultsAfter(image, target, options);
  const topics = selectTopics(manifest, options).map(({ topicId, name: oldName }): TopicSettings => {
    const source = image.topics.get(topicId);
    const first = source?.partitions[0];
    if (!source || !first)
      throw new RestoreError(`the backup's metadata lacks the topic ${oldName}; use another backup`);
    const name = options.newName ?? oldName;
    const warnOfTopic = (text: string) => warn(text, name);
    const oldFactor = replicationFactorOf(first);
    const replicationFactor = options.replicationFactor ?? Math.min(oldFactor, target.brokerCount);
    if (replicationFactor < oldFactor)
      warnOfTopic(`The replication factor is reduced from ${oldFactor} to ${replicationFactor}`);
    const own = withoutIgnoredCompression(source.configs, image.featureLevel);
    if (source.configs.has(COMPRESSION_TYPE) && !own.has(COMPRESSION_TYPE))
      warnOfTopic(`${COMPRESSION_TYPE} had no effect on the original topic, so it is not restored`);
    // A restore of single topics leaves the cluster's defaults alone, so they become configs of the topic.
    const configs = new Map([...(options.topics ? inOrder(image.topicDefaults) : []), ...inOrder(own)]);
    // Under any other policy, compaction or retention would delete records that the original kept.
    if (
      !source.configs.has(CLEANUP) &&
      (image.topicDefaults.has(CLEANUP) || target.topicDefaults.has(CLEANUP))
    )
      configs.set(CLEANUP, image.topicDefaults.get(CLEANUP) ?? 'delete');
    adaptConfigs({ name, source, configs, replicationFactor }, target, warnOfTopic);
    const inherited = [...configs.keys()].filter((key) => !isOverride(source, key));
    if (options.pauseSchedules && configs.has('delay.targets')) configs.set('delay.schedules.paused', 'true');
    const requested = requestedConfigs(name, options);
    const wasPlaced = configs.get(PARTITIONER) === 'murmur2';
    for (const [key, value] of requested) configs.set(key, canonicalTopicConfig(key, value));
    // Restored records are not checked, and lookups would miss those in other partitions.
    if (!wasPlaced && configs.get(PARTITIONER) === 'murmur2')
      throw new RestoreError(
        `${name} cannot get ${PARTITIONER}=murmur2, because it may have keys in other partitions`,
      );
    adaptLocalRetention(configs, defaults, requested, warnOfTopic);
    return {
      name,
      source,
      queue: name === oldName ? queueOf(image, source) : undefined,
      replicationFactor,
      configs,
      impliedConfigs: inherited.filter((key) => !requested.has(key)),
      config: topicConfigOf(configs, defaults),
      replaces: target.topics.has(name),
    };
  });
  for (const key of Object.keys(options.configs ?? {}))
    if (key.includes(':') && !topics.some(({ name }) => key.startsWith(`${name}:`)))
      throw new RestoreError(`--config ${key} names a topic that is not being restored`);
  checkOverwrite(manifest, topics, target, options);
  return topics;
}

/** Returns the cluster's defaults of topic configs after the restore. */
export function defaultsAfter(
  image: MetadataImage,
  target: TargetFacts,
  { topics }: RestoreOptions,
): Map<string, string> {
  return new Map([...(topics ? [] : inOrder(image.topicDefaults)), ...target.topicDefaults]);
}

/** Joins names for a message, and abbreviates a long list. */
export function listOf(names: readonly string[]): string {
  return names.length > 10
    ? `${names.slice(0, 10).join(', ')} and ${names.length - 10} more`
    : names.join(', ');
}

/** Returns the topics that have these names, or all. @throws RestoreError */
function selectTopics(
  { id, topics, excludedTopics }: Manifest,
  { topics: names }: RestoreOptions,
): Manifest['topics'] {
  if (!names) return topics;
  const byName = new Map(topics.map((topic) => [topic.name, topic]));
  return [...new Set(names)].map((name) => {
    const topic = byName.get(name);
    if (topic) return topic;
    if (excludedTopics?.includes(name))
      throw new RestoreError(`the topic ${name} was excluded from the backup ${id}`);
    const hint = didYouMean(name, byName.keys()) || '.';
    throw new RestoreError(
      `the backup ${id} has no topic "${name}"${hint} If the topic was deleted before that backup, choose an earlier one with --id`,
    );
  });
}

/** The configs for one topic take precedence over those for all. */
function requestedConfigs(name: string, { configs = {} }: RestoreOptions): Map<string, string> {
  const entries = Object.entries(configs);
  const own = entries.filter(([key]) => key.startsWith(`${name}:`));
  return new Map([
    ...entries.filter(([key]) => !key.includes(':')),
    ...own.map(([key, value]): [string, string] => [key.slice(name.length + 1), value]),
  ]);
}

function checkOverwrite(
  { clusterId }: Manifest,
  topics: readonly TopicSettings[],
  target: TargetFacts,
  options: RestoreOptions,
): void {
  if (!options.topics && clusterId === target.clusterId)
    throw new RestoreError(
      `the backup was taken from this cluster (${clusterId}); point --bootstrap at a new cluster, or restore single topics with --topic`,
    );
  // The nodes would go on serving the schemas in their memory, and disagree with those that restart.
  if (options.overwrite && topics.some(({ name, replaces }) => replaces && name === SCHEMAS_TOPIC))
    throw new RestoreError(
      `${SCHEMAS_TOPIC} cannot be overwritten; if no records require this cluster's schemas, delete the topic and restart the nodes first`,
    );
  if (options.overwrite) return;
  if (!options.topics && target.topics.size > 0)
    throw new RestoreError(
      `the cluster is not empty: it has ${listOf([...target.topics.keys()].sort())}. Point --bootstrap at a new cluster, or add --overwrite to replace the topics that are also in the backup`,
    );
  const replaced = topics.filter(({ replaces }) => replaces).map(({ name }) => name);
  if (replaced.length > 0)
    throw new RestoreError(
      `the cluster already has ${listOf(replaced)}; choose another name with --as, or add --overwrite to replace all records`,
    );
}

function adaptConfigs(
  topic: Pick<TopicSettings, 'name' | 'source' | 'replicationFactor'> & {
    readonly configs: Map<string, string>;
  },
  target: TargetFacts,
  warn: (text: string) => void,
): void {
  const { name, source, configs, replicationFactor } = topic;
  if (source.config.minInsyncReplicas > replicationFactor) {
    configs.set(MIN_INSYNC, String(replicationFactor));
    warn(`${MIN_INSYNC} is reduced to ${replicationFactor}`);
  }
  if (configs.get('remote.storage.enable') === 'true' && !target.hasTieredStorage) {
    for (const key of configs.keys()) if (TIERING_CONFIG.test(key)) configs.delete(key);
    warn('The cluster has no tiered storage, so all records will be on local disks');
  }
  // A former source keeps the config while it is a mirror, whose records are not checked.
  if (source.isMirrored && source.config.placesKeys && configs.delete(PARTITIONER))
    warn(`The topic was a mirror, so it is restored without ${PARTITIONER}`);
  // A copy of a delay topic would deliver its jobs to the original queue a second time.
  if (name !== source.name)
    for (const key of [
      'queue.group',
      'queue.name',
      'delay.targets',
      'job.targets',
      'errors.deadletterqueue.group.enable',
    ])
      if (configs.delete(key)) warn(`The copy is an ordinary topic without ${key}`);
}

/**
 * The controller checks local retention only when a topic's own configs change. Other defaults, in the original
 * cluster or in this one, can therefore make a topic invalid that worked well.
 */
function adaptLocalRetention(
  configs: Map<string, string>,
  defaults: ReadonlyMap<string, string>,
  requested: ReadonlyMap<string, string>,
  warn: (text: string) => void,
): void {
  const { tiering, retentionMs, retentionBytes } = topicConfigOf(configs, defaults);
  if (!tiering) return;
  for (const [name, local, total] of [
    ['retention.ms', tiering.localRetentionMs, retentionMs],
    ['retention.bytes', tiering.localRetentionBytes, retentionBytes],
  ] as const) {
    const isTooLong = total >= 0 && (local === -1 || local > total);
    if (local === total || requested.has(`local.${name}`) || !(isTooLong || tiering.isCopyDisabled)) continue;
    configs.set(`local.${name}`, '-2');
    warn(`local.${name} conflicts with ${name}, and is set to follow it`);
  }
}
