/** Finds the topics that the configs in a request refer to, for access rules with `inConfigs`. */

import { DEAD_LETTER_TOPIC_CONFIG } from '../cluster/metadata/group-config.ts';
import { itemsOf } from '../cluster/metadata/topic-config-definition.ts';
import type { ConfigReference } from '../protocol/access.ts';

/** Kafka's ConfigResource.Type of groups. */
export const CONFIGS_OF_GROUP = 32;
/** Kafka's AlterConfigOp.OpType for removing items from a list. */
const SUBTRACT = 3;
const TOPIC_NAME_LENGTH_MAX = 249;

/** An item of CreateTopics, AlterConfigs or IncrementalAlterConfigs. */
export interface Configured {
  readonly resourceType?: number;
  readonly resourceName?: string;
  readonly configs: readonly {
    readonly name: string;
    readonly value: string | null;
    readonly configOperation?: number;
  }[];
}

interface Resolver {
  topics(items: readonly Configured[], topicsOfShareGroup: (groupId: string) => string[]): string[];
  /** Returns the error message for a caller that lacks the permission on `topic`. */
  denial(topic: string): string;
}

const deadLetterTopics = ({ resourceType, configs }: Configured): string[] =>
  resourceType === CONFIGS_OF_GROUP
    ? configs.flatMap(({ name, value }) => (name === DEAD_LETTER_TOPIC_CONFIG && value ? [value] : []))
    : [];

/** The message names no topic, because the caller may not know the topics of the group. */
const deadLetterDenial = () =>
  `setting ${DEAD_LETTER_TOPIC_CONFIG} requires the WRITE permission on that topic, and READ on the topics of the group`;

export const CONFIG_REFERENCES: Readonly<Record<ConfigReference, Resolver>> = {
  delayTargets: {
    topics: (items) =>
      items
        .flatMap(({ configs }) => configs)
        .filter(
          ({ name, configOperation }) =>
            (name === 'delay.targets' || name === 'job.targets') && configOperation !== SUBTRACT,
        )
        .flatMap(({ value }) => itemsOf(value ?? '')),
    denial: (topic) =>
      `naming ${JSON.stringify(topic.slice(0, TOPIC_NAME_LENGTH_MAX))} in delay.targets or job.targets requires the WRITE permission on that topic`,
  },
  deadLetterTopic: { topics: (items) => items.flatMap(deadLetterTopics), denial: deadLetterDenial },
  deadLetterSources: {
    topics(items, topicsOfShareGroup) {
      const groups = items.filter((item) => deadLetterTopics(item).length > 0);
      const groupIds = new Set(groups.map(({ resourceName = '' }) => resourceName));
      return [...groupIds].flatMap((groupId) => topicsOfShareGroup(groupId));
    },
    denial: deadLetterDenial,
  },
};
