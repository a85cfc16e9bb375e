/** Resolves the configs in effect for a group from its own configs and the cluster-wide defaults. */

import {
  GROUP_CONFIGS,
  type Overrides,
  parseShareConfig,
  type ShareGroupConfig,
  STREAMS_FALLBACKS,
} from './group-config.ts';
import type { MetadataImage } from './image.ts';
import { isQueue } from './queue-topics.ts';
import { ALL_BROKERS } from './sections/broker-configs.ts';
import { NO_LIMITS, type OwnerLimits } from './sections/queue-limiters.ts';
import { CONFIG_SOURCE } from './topic-config.ts';

/** A value that was set for a group config, with the name and the source under which it was set. */
interface SetValue {
  readonly name: string;
  readonly value: string;
  readonly source: number;
}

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
function shareDefaultsOf(image: MetadataImage, groupId: string): Overrides | undefined {
  const defaults = defaultsOf(image);
  return defaults && !isQueue(image, groupId) ? defaults : undefined;
}

const BUILT_IN = parseShareConfig(new Map());

/** The parsed configs of share groups, keyed by the cluster-wide defaults and then by a group's own configs. */
const inherited = new WeakMap<Overrides, WeakMap<ShareGroupConfig, ShareGroupConfig>>();

/** Returns the effective configs of a share group. The object stays the same until a config changes. */
export function shareConfigOf(image: MetadataImage, groupId: string): ShareGroupConfig {
  return withOwnerLimits(configuredShareOf(image, groupId), image.queueLimiters.get(groupId)?.limits);
}

/** Like `shareConfigOf`, without the limits that BullMQ has set. */
export function configuredShareOf(image: MetadataImage, groupId: string): ShareGroupConfig {
  const own = image.groupConfigs.get(groupId)?.share ?? BUILT_IN;
  const defaults = shareDefaultsOf(image, groupId);
  if (!defaults) return own;
  const byOwn = inherited.get(defaults) ?? new WeakMap<ShareGroupConfig, ShareGroupConfig>();
  const known = byOwn.get(own);
  if (known) return known;
  const config = parseShareConfig(settingsOf(image, groupId));
  inherited.set(defaults, byOwn.set(own, config));
  return config;
}

const limited = new WeakMap<
  OwnerLimits,
  { readonly from: ShareGroupConfig; readonly config: ShareGroupConfig }
>();

/** The lower concurrency and the lower rate apply. A worker's rate applies only if there is no other. */
export function withOwnerLimits(from: ShareGroupConfig, limits = NO_LIMITS): ShareGroupConfig {
  const { concurrency, rateJobs, rateIntervalMs, isWorkerRate } = limits;
  if (concurrency <= 0 && rateJobs === 0) return from;
  const known = limited.get(limits);
  if (known?.from === from) return known.config;
  const config = { ...from };
  if (concurrency > 0) config.concurrencyLimit = Math.min(concurrency, from.concurrencyLimit || concurrency);
  const own = from.rateLimit;
  if (rateJobs > 0 && !(own && (isWorkerRate || own.records / own.intervalMs < rateJobs / rateIntervalMs)))
    config.rateLimit = { records: rateJobs, intervalMs: rateIntervalMs };
  limited.set(limits, { from, config });
  return config;
}

/**
 * Describes a limit that BullMQ has set as a default of its group config. It must not hide the group's own value,
 * which workers compare with their options.
 */
export function ownerValuesOf(image: MetadataImage, groupId: string, name: string): SetValue[] {
  const { concurrency, rateJobs, rateIntervalMs } = image.queueLimiters.get(groupId)?.limits ?? NO_LIMITS;
  const described = (synonym: string, value: number) =>
    value > 0
      ? [{ name: `bullmq.${synonym}`, value: String(value), source: CONFIG_SOURCE.dynamicDefault }]
      : [];
  if (name === 'share.concurrency.limit') return described('concurrency', concurrency);
  if (!name.startsWith('share.rate.limit.') || configuredShareOf(image, groupId).rateLimit) return [];
  if (name === 'share.rate.limit.records') return described('max', rateJobs);
  return name === 'share.rate.limit.interval.ms' ? described('duration', rateIntervalMs) : [];
}
