/** Resolves the configs in effect for a share group, including the limits that BullMQ has set. */

import {
  type Overrides,
  parseShareConfig,
  type ShareGroupConfig,
} from '../../core/cluster/metadata/group-config.ts';
import { settingsOf, shareDefaultsOf } from '../../core/cluster/metadata/group-settings.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { SetValue } from '../../core/cluster/metadata/rules.ts';
import { CONFIG_SOURCE } from '../../core/cluster/metadata/topic-config.ts';
import { NO_LIMITS, type OwnerLimits } from './sections/queue-limiters.ts';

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
