/**
 * Below the feature level `topicCompression`, a topic's `compression.type` was stored but had no effect. Applying such
 * a value after the upgrade would give consumers a codec that they may lack, so it stays ignored until it is set again.
 */

import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import type { PersistentMap } from './persistent-map.ts';

export const COMPRESSION_TYPE = 'compression.type';

/**
 * Marks a topic whose value is ignored. It is stored like a config, which every release can read and keep, but clients
 * can neither see nor set it.
 */
export const COMPRESSION_IGNORED = 'compression.type.ignored';

type Configs = PersistentMap<string, string>;

/** Returns the configs for a copy of a topic, on which an ignored `compression.type` would take effect. */
export function withoutIgnoredCompression(configs: Configs, featureLevel: number): Configs {
  const isIgnored = featureLevel < FEATURE_LEVEL.topicCompression || configs.has(COMPRESSION_IGNORED);
  return isIgnored ? configs.delete(COMPRESSION_TYPE).delete(COMPRESSION_IGNORED) : configs;
}
