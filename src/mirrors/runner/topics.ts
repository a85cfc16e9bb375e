/** Selects the topics of the source, creates their copies, and keeps their partition counts and configs equal. */

import { inRequests } from '../../backups/runner/restore/target.ts';
import { NO_EFFECT_CONFIGS } from '../../core/cluster/metadata/no-effect-configs.ts';
import {
  CLUSTER_SPECIFIC_CONFIGS,
  CONFIG_SOURCE,
  canonicalTopicConfig,
  TOPIC_CONFIGS,
  topicConfigProblem,
} from '../../core/cluster/metadata/topic-config.ts';
import { LONG_MAX } from '../../core/cluster/metadata/topic-config-definition.ts';
import type { RequestOf } from '../../core/protocol/api.ts';
import { ZERO_UUID } from '../../core/protocol/bytes/uuid.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  DescribeConfigs,
  type DescribeConfigsResponse,
} from '../../core/protocol/messages/describe-configs.ts';
import { DescribeTopicOrigins, type TopicLineage } from '../../core/protocol/messages/topic-origins.ts';
import { SCHEMAS_TOPIC } from '../../core/protocol/topics/internal-topics.ts';
import {
  MIRROR_STATE,
  MIRROR_TOPICS_MAX,
  type MirrorDescription,
  type MirroredTopic,
  MirrorTopics,
} from '../protocol/messages/mirror.ts';
import type { Link } from './partition-copy.ts';
import type { RemoteTopic } from './remote-cluster.ts';

export { isSelected, isSelectedTopic, matches } from '../../core/cluster/metadata/name-patterns.ts';
export { SCHEMAS_TOPIC };

export type Patterns = MirrorDescription['topicPatterns'];
type Described = DescribeConfigsResponse['results'][number]['configs'][number];
type Wanted = RequestOf<typeof MirrorTopics>['topics'][number];

const TOPIC_RESOURCE = 2;
/** The configs of this many topics are read in each cycle, besides those of new topics. */
const DESCRIBED_PER_CYCLE = 100;
/** These are set even if the source uses the default, because another default on the target would delete records. */
const ALWAYS_SET = /^(retention\.(ms|bytes)|cleanup\.policy|delete\.retention\.ms)$/;

type SourceConfig = Pick<Described, 'name' | 'value' | 'configSource'>;

/** Before Kafka 4.0, one config bounds timestamps in both directions, unless a newer one is set (KIP-937). */
function withTimestampBounds(described: readonly SourceConfig[]): readonly SourceConfig[] {
  const difference = described.find(({ name }) => name === 'message.timestamp.difference.max.ms');
  if (!difference) return described;
  const byName = new Map(described.map((each) => [each.name, each]));
  byName.delete(difference.name);
  for (const name of ['message.timestamp.before.max.ms', 'message.timestamp.after.max.ms'])
    if ((byName.get(name)?.value ?? `${LONG_MAX}`) === `${LONG_MAX}`)
      byName.set(name, { ...difference, name });
  return [...byName.values()];
}

/** Returns the configs of a copy, with null for those that it must not set, and the ones that cannot be copied. */
export function configsOf(described: readonly SourceConfig[]): {
  configs: Wanted['configs'];
  omitted: string[];
} {
  const configs: Wanted['configs'] = [];
  const omitted: string[] = [];
  for (const { name, value: text, configSource } of withTimestampBounds(described).toSorted((a, b) =>
    a.name < b.name ? -1 : 1,
  )) {
    if (CLUSTER_SPECIFIC_CONFIGS.test(name)) continue;
    const definition = TOPIC_CONFIGS.get(name);
    const value = text && canonicalTopicConfig(name, text);
    // The defaults of the source's brokers become configs of the topic.
    const differs = definition && !(name in NO_EFFECT_CONFIGS) && value !== definition.default;
    if (configSource !== CONFIG_SOURCE.topic && !differs && !ALWAYS_SET.test(name)) {
      if (definition) configs.push({ name, value: null });
    } else if (topicConfigProblem(name, value)) omitted.push(`${name}=${value}`);
    else configs.push({ name, value });
  }
  return { configs, omitted };
}

/** A source without topic ids gives all topics the same one. */
const keyOf = ({ name, topicId }: Pick<RemoteTopic, 'name' | 'topicId'>): string => `${name} ${topicId}`;

interface Known {
  readonly configs: ReadonlyMap<string, string | null> | undefined;
  readonly notes: string[];
  /** The request that the target last accepted, as text. */
  applied: string | undefined;
  readonly cycle: number;
}

export class TopicSync {
  readonly #link: Link;
  /** Keyed by the source's topic. */
  readonly #known = new Map<string, Known>();
  #cycle = 0;

  constructor(link: Link) {
    this.#link = link;
  }

  /** Describes the selected topics and configs that are not copied. */
  get notes(): string[] {
    return [...this.#known.values()].flatMap(({ notes }) => notes);
  }

  /** The names of the queues that own selected topics. */
  get queues(): string[] {
    return [...this.#known.values()].flatMap(({ configs }) => configs?.get('queue.group') || []);
  }

  configsOf({ name, sourceTopicId }: MirroredTopic): Known['configs'] {
    return this.#known.get(keyOf({ name, topicId: sourceTopicId }))?.configs;
  }

  /** Updates the target from the source's latest metadata, and returns whether it has changed anything. */
  async run(selects: (name: string) => boolean, stored: readonly MirroredTopic[]): Promise<boolean> {
    const copies = new Map(stored.map((topic) => [topic.name, topic]));
    const selected = [...this.#link.source.topics.values()].filter(({ name, topicId, isInternal }) => {
      const copy = copies.get(name);
      return (
        !isInternal &&
        selects(name) &&
        (!copy || (copy.state === MIRROR_STATE.mirroring && copy.sourceTopicId === topicId))
      );
    });
    const keys = new Set(selected.map(keyOf));
    for (const key of this.#known.keys()) if (!keys.has(key)) this.#known.delete(key);
    const cycleOf = (topic: RemoteTopic) => this.#known.get(keyOf(topic))?.cycle ?? 0;
    const isLacking = ({ name, partitions }: RemoteTopic) =>
      partitions.length > (copies.get(name)?.partitions ?? 0);
    const due = selected
      .sort((a, b) => cycleOf(a) - cycleOf(b))
      .filter((topic, index) => index < DESCRIBED_PER_CYCLE || cycleOf(topic) === 0 || isLacking(topic))
      .sort((a, b) => Number(b.name === SCHEMAS_TOPIC) - Number(a.name === SCHEMAS_TOPIC));
    this.#cycle++;
    let hasChanged = false;
    for (const some of inRequests(due, ({ partitions }) => partitions.length))
      for (let at = 0; at < some.length; at += MIRROR_TOPICS_MAX)
        if (await this.#update(some.slice(at, at + MIRROR_TOPICS_MAX), copies)) hasChanged = true;
    return hasChanged;
  }

  async #update(
    topics: readonly RemoteTopic[],
    copies: ReadonlyMap<string, MirroredTopic>,
  ): Promise<boolean> {
    const { source, target, mirror, epoch } = this.#link;
    const { results } = await source.sendAny(DescribeConfigs, {
      resources: topics.map(({ name }) => ({
        resourceType: TOPIC_RESOURCE,
        resourceName: name,
        configurationKeys: null,
      })),
      includeSynonyms: false,
      includeDocumentation: false,
    });
    const changes: { wanted: Wanted; known: Known; text: string }[] = [];
    for (const topic of topics) {
      const { name, topicId: sourceTopicId, partitions } = topic;
      const { errorCode = ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION, configs: described = [] } =
        results.find(({ resourceName }) => resourceName === name) ?? {};
      const before = this.#known.get(keyOf(topic));
      const { configs, omitted } = configsOf(described);
      const known: Known = {
        configs:
          errorCode === ERROR_CODE.NONE
            ? new Map(configs.map(({ name, value }) => [name, value]))
            : before?.configs,
        notes: omitted.map((config) => `config ${config} of topic ${name}: Odradek does not support it`),
        applied: copies.has(name) ? before?.applied : undefined,
        cycle: this.#cycle,
      };
      this.#known.set(keyOf(topic), known);
      const text = JSON.stringify([partitions.length, configs]);
      if (errorCode !== ERROR_CODE.NONE)
        known.notes.push(
          `topic ${name}: cannot read its configs (DESCRIBE_CONFIGS): ${errorFor(errorCode).message}`,
        );
      else if (sourceTopicId === ZERO_UUID)
        known.notes.push(
          `topic ${name}: the source has no topic ids; raise its inter.broker.protocol.version to 2.8 or later`,
        );
      else if (text !== known.applied)
        changes.push({
          known,
          text,
          wanted: {
            name,
            sourceTopicId,
            numPartitions: partitions.length,
            configs,
            lineage: await this.#lineageOf(topic),
          },
        });
    }
    if (changes.length === 0) return false;
    const response = await target.sendAny(MirrorTopics, {
      mirror,
      epoch,
      topics: changes.map(({ wanted }) => wanted),
    });
    for (const [index, { wanted, known, text }] of changes.entries()) {
      const outcome = response.topics[index];
      if (outcome?.errorCode !== ERROR_CODE.NONE)
        known.notes.push(`topic ${wanted.name}: ${outcome?.errorMessage}`);
      // A topic that is skipped on purpose must not hold up the promotion of the others, as a topic note would.
      else if (outcome.errorMessage) known.notes.push(`deleted topic: ${outcome.errorMessage}`);
      else known.applied = text;
    }
    return changes.some(({ known, text }) => known.applied === text);
  }

  /** Returns the topics that a restored or promoted topic continues. Kafka's protocol has no such request. */
  async #lineageOf({ name: topic, topicId }: RemoteTopic): Promise<TopicLineage> {
    try {
      return await this.#link.source.sendAny(DescribeTopicOrigins, { topic, topicId });
    } catch (error) {
      if (error instanceof KafkaError && error.code === 'UNSUPPORTED_VERSION')
        return { restoredMs: 0, origins: [] };
      throw error;
    }
  }
}
