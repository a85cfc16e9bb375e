/** Finds the topics that the configs in a request refer to, for access rules with `inConfigs`. */

import { canonicalGroupConfig, DEAD_LETTER_TOPIC_CONFIG } from '../cluster/metadata/group-config.ts';
import { itemsOf } from '../cluster/metadata/topic-config-definition.ts';
import type { ConfigReference } from '../protocol/access/access.ts';

/** Kafka's ConfigResource.Type of groups. */
export const CONFIGS_OF_GROUP = 32;
/** Kafka's AlterConfigOp.OpType for removing items from a list. */
const SUBTRACT = 3;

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
  /** Ends the sentence of a denial. */
  readonly reason: string;
  /** False if the caller may not know the topics. */
  readonly isNamed: boolean;
}

const deadLetterTopics = ({ resourceType, configs }: Configured): string[] =>
  resourceType === CONFIGS_OF_GROUP
    ? configs.flatMap(
        ({ name, value }) =>
          (name === DEAD_LETTER_TOPIC_CONFIG && canonicalGroupConfig(name, value ?? '')) || [],
      )
    : [];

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
    reason: ', which naming it in delay.targets or job.targets requires',
    isNamed: true,
  },
  deadLetterTopic: {
    topics: (items) => items.flatMap(deadLetterTopics),
    reason: `, which naming it in ${DEAD_LETTER_TOPIC_CONFIG} requires`,
    isNamed: true,
  },
  deadLetterSources: {
    topics(items, topicsOfShareGroup) {
      const groups = items.filter((item) => deadLetterTopics(item).length > 0);
      const groupIds = new Set(groups.map(({ resourceName = '' }) => resourceName));
      return [...groupIds].flatMap((groupId) => topicsOfShareGroup(groupId));
    },
    reason: ` of the group, which setting ${DEAD_LETTER_TOPIC_CONFIG} requires`,
    isNamed: false,
  },
};
