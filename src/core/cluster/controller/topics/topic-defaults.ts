/**
 * Decides which topics follow the cluster-wide defaults. A topic that a default would endanger gets its safe value as
 * a topic config, so that backups and mirrors need no rules of their own.
 */

import { FEATURE_LEVEL } from '../../../protocol/feature-levels.ts';
import {
  HTTP_STATE_TOPICS,
  INTERNAL_SUFFIX,
  SCHEMAS_TOPIC,
} from '../../../protocol/topics/internal-topics.ts';
import type { MetadataImage, TopicImage } from '../../metadata/image.ts';
import { persistentMap } from '../../metadata/persistent-map.ts';
import type { MetadataRecord, RecordOf } from '../../metadata/records.ts';
import { formerNameOf, publishedNameOf } from '../../metadata/sections/topics.ts';
import { MIN_INSYNC_REPLICAS, topicConfigOf } from '../../metadata/topic-config.ts';
import { itemsOf } from '../../metadata/topic-config-definition.ts';

const CLEANUP_POLICY = 'cleanup.policy';
const UNCLEAN_ELECTION = 'unclean.leader.election.enable';

/** A topic as it will be after a change. */
interface ChangedTopic extends Pick<TopicImage, 'id' | 'configs'> {
  /** The name by which clients know the topic. */
  readonly name: string;
  readonly restoreId?: string | undefined;
  readonly initialMinIsr?: number | undefined;
}

/** Returns the name by which clients know a topic, or will know it once it is restored. */
export const clientNameOf = (topic: Pick<TopicImage, 'name' | 'restoreId'>): string =>
  topic.restoreId === undefined ? formerNameOf(topic) : publishedNameOf(topic);

/** True if a record may turn on `unclean.leader.election.enable`, which is off while a topic is staged or mirrored. */
export function mayAllowUncleanElection(record: MetadataRecord): boolean {
  if (record.type === 'Config' || record.type === 'BrokerConfig')
    return record.name === UNCLEAN_ELECTION && record.value !== 'false';
  return record.type === 'PublishTopic' || (record.type === 'TopicMirrored' && !record.isMirrored);
}

/** Returns the overrides that result from applying `records`. */
export function configsAfter(
  records: readonly RecordOf<'Config'>[],
  before: TopicImage['configs'] = persistentMap(),
): TopicImage['configs'] {
  return records.reduce(
    (configs, { name, value }) => (value === null ? configs.delete(name) : configs.set(name, value)),
    before,
  );
}

/** Returns the record that marks a `min.insync.replicas` as the cluster's choice, which a default overrides. */
export function markInitialMinIsr(
  { featureLevel }: MetadataImage,
  topicId: string,
  value: number | undefined,
): RecordOf<'InitialMinIsr'>[] {
  const isMarked = value !== undefined && featureLevel >= FEATURE_LEVEL.clusterDefaults;
  return isMarked ? [{ type: 'InitialMinIsr', topicId, value }] : [];
}

/** Returns the records that mark configs as set by no client. They must follow the records that set the configs. */
export const markImplied = (
  { featureLevel }: MetadataImage,
  configs: readonly Pick<RecordOf<'Config'>, 'topicId' | 'name'>[],
): RecordOf<'ImpliedConfig'>[] =>
  featureLevel < FEATURE_LEVEL.impliedConfigs
    ? []
    : configs.map(({ topicId, name }) => ({ type: 'ImpliedConfig', topicId, name }));

/**
 * Returns the configs that protect a topic from the defaults in `image`.
 * @param before the topic before the change, unless it is new or empty
 */
export function protectiveConfigs(
  image: MetadataImage,
  topic: ChangedTopic,
  before?: TopicImage,
): RecordOf<'Config'>[] {
  const inherited = (name: string) => (topic.configs.has(name) ? undefined : image.topicDefaults.get(name));
  const changesCleanup = (inherited(CLEANUP_POLICY) ?? 'delete') !== 'delete';
  const electsUnclean = inherited(UNCLEAN_ELECTION) === 'true';
  const lowersMinIsr = Number(image.topicDefaults.get(MIN_INSYNC_REPLICAS)) < (topic.initialMinIsr ?? 0);
  if (!changesCleanup && !electsUnclean && !lowersMinIsr) return [];

  const needsEveryRecord = holdsWork(image, topic);
  const isOwn = needsEveryRecord || holdsState(topic.name);
  // Retention must not start to delete from a topic that the default has already made a compacted one.
  const wasCompacted = before?.config.isCompacted && !before.configs.has(CLEANUP_POLICY);
  const mustNotCompact =
    needsEveryRecord ||
    topic.restoreId !== undefined ||
    before?.config.tiering ||
    delayTargetsOf(image).has(topic.name);
  const config = (key: string, value: string) =>
    ({ type: 'Config', topicId: topic.id, name: key, value }) as const;
  return [
    ...(changesCleanup && mustNotCompact && !wasCompacted ? [config(CLEANUP_POLICY, 'delete')] : []),
    ...(electsUnclean && isOwn ? [config(UNCLEAN_ELECTION, 'false')] : []),
    ...(lowersMinIsr && isOwn ? [config(MIN_INSYNC_REPLICAS, String(topic.initialMinIsr))] : []),
  ];
}

/** True for the topics of queues, for dead letters, and for the logs of the HTTP API. */
function holdsWork(image: MetadataImage, { id, name, configs }: ChangedTopic): boolean {
  const config = topicConfigOf(configs);
  return (
    Boolean(config.holdsDeadLetters || config.holdsJobCopies) ||
    image.rules.ownerOf(image, { id, name, configs, config, partitions: [] }) !== undefined ||
    image.rules.isOwner(image, name) ||
    HTTP_STATE_TOPICS.includes(name) ||
    /\.dead-(letters|events)$/.test(name)
  );
}

/** A change of a default asks once for each topic. */
const delayTargets = new WeakMap<MetadataImage['topics'], ReadonlySet<string>>();

/** Returns the topics to which delay topics deliver. A waiting record without a key could not enter a compacted one. */
function delayTargetsOf({ topics }: MetadataImage): ReadonlySet<string> {
  const names =
    delayTargets.get(topics) ??
    new Set([...topics.values()].flatMap(({ configs }) => itemsOf(configs.get('delay.targets') ?? '')));
  delayTargets.set(topics, names);
  return names;
}

/** True for the topics of the registry and of streams applications, which set their own `cleanup.policy`. */
const holdsState = (name: string): boolean =>
  name === SCHEMAS_TOPIC || INTERNAL_SUFFIX.test(name) || name.endsWith('.stream-progress');
