import { GROUP_CONFIGS } from '../../src/core/cluster/metadata/group-config.ts';
import { NO_EFFECT_CONFIGS } from '../../src/core/cluster/metadata/no-effect-configs.ts';
import { TOPIC_CONFIGS } from '../../src/core/cluster/metadata/topic-config.ts';
import {
  LONG_MAX,
  type TopicConfigDefinition,
} from '../../src/core/cluster/metadata/topic-config-definition.ts';
import { markdownTable } from './markdown.ts';

/** The configs of a topic, under Kafka's names. */
export function topicConfigTable(): string {
  return markdownTable(['config', 'default', 'values', 'meaning'], rowsOf(false));
}

/** Lists the topic configs that are accepted for compatibility but have no effect. */
export function idleConfigTable(): string {
  return markdownTable(['config', 'default', 'values', 'why it has no effect'], rowsOf(true));
}

/** The configs of a group. */
export function groupConfigTable(): string {
  const rows = Array.from(GROUP_CONFIGS.values(), (definition) => {
    const { name, default: fallback, doc } = definition;
    const values = 'accepts' in definition ? definition.form : valuesOf(definition);
    return [`\`${name}\``, fallback === '' ? 'none' : `\`${fallback}\``, values, doc];
  });
  return markdownTable(['config', 'default', 'values', 'meaning'], rows);
}

function rowsOf(isIdle: boolean): string[][] {
  return [...TOPIC_CONFIGS.values()]
    .filter(({ name }) => name in NO_EFFECT_CONFIGS === isIdle)
    .map((definition) => {
      const { name, default: fallback, doc } = definition;
      return [`\`${name}\``, fallback === '' ? 'none' : `\`${fallback}\``, valuesOf(definition), doc];
    });
}

function valuesOf(definition: TopicConfigDefinition): string {
  if ('values' in definition) return definition.values.map((value) => `\`${value}\``).join(', ');
  if ('item' in definition) return `a list of ${definition.form}`;
  if ('lengthMax' in definition) return `up to ${definition.lengthMax} characters`;
  const { min, max } = definition;
  return max === LONG_MAX ? `${min} or more` : `${min} to ${max}`;
}
