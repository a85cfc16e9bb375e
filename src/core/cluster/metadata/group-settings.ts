/** Resolves the configs in effect for a group from its own configs and the cluster-wide defaults. */

import { GROUP_CONFIGS, type Overrides, STREAMS_FALLBACKS } from './group-config.ts';
import type { MetadataImage } from './image.ts';
import type { SetValue } from './rules.ts';
import { ALL_BROKERS } from './sections/broker-configs.ts';
import { CONFIG_SOURCE } from './topic-config.ts';

/** Returns the values that were set for a config of a group, highest precedence first. */
export function valuesOfGroupConfig(
  image: MetadataImage,
  groupId: string,
  name: string,
  own: Overrides | undefined = image.groupConfigs.get(groupId)?.overrides,
): SetValue[] {
  const values: SetValue[] = [];
  const add = (from: Overrides | undefined, key: string | undefined, source: number) => {
    const value = key && from?.get(key);
    if (key && value !== undefined) values.push({ name: key, value, source });
  };
  add(own, name, CONFIG_SOURCE.group);
  if (image.groups.get(groupId)?.kind === 'streams')
    add(own, STREAMS_FALLBACKS.get(name), CONFIG_SOURCE.group);
  const common = name.startsWith('share.') ? shareDefaultsOf(image, groupId) : defaultsOf(image);
  add(common, GROUP_CONFIGS.get(name)?.brokerConfig, CONFIG_SOURCE.dynamicDefault);
  return values;
}

/** Returns a group's configs that differ from the built-in defaults. `own` replaces its stored configs. */
export const settingsOf = (image: MetadataImage, groupId: string, own?: Overrides): Overrides => ({
  get: (name) => valuesOfGroupConfig(image, groupId, name, own)[0]?.value,
});

const defaultsOf = (image: MetadataImage): Overrides | undefined => image.brokerConfigs.get(ALL_BROKERS);

/**
 * Queues ignore the cluster-wide defaults. A worker stores only the options that differ from the values in
 * effect, so a changed default would replace an option that the application has set.
 */
export function shareDefaultsOf(image: MetadataImage, groupId: string): Overrides | undefined {
  const defaults = defaultsOf(image);
  return defaults && !image.rules.isOwner(image, groupId) ? defaults : undefined;
}
