/** Completes the removal of a queue's limit. Our API stores one as a group config, and BullMQ in the status topic. */

import type { AdminCalls } from '../../../core/client/admin/calls.ts';
import { alterConfigs } from '../../../core/client/admin/configs.ts';
import { editionAdvice } from '../../../core/platform/editions.ts';
import { StoredJobs } from './stored-jobs.ts';

export const QUEUE_LIMITS = [
  { option: 'globalConcurrency', settings: ['concurrency'], configs: ['share.concurrency.limit'] },
  {
    option: 'rateLimit',
    settings: ['rateJobs', 'rateIntervalMs'],
    configs: ['share.rate.limit.records', 'share.rate.limit.interval.ms'],
  },
] as const;

type QueueLimit = (typeof QUEUE_LIMITS)[number];

/** Call it once one API has removed its limits. With `allJobs` it removes those of the `other`, and by default it warns. */
export async function removeOtherLimits(
  calls: AdminCalls,
  queue: string,
  limits: readonly QueueLimit[],
  other: 'BullMQ' | 'Odradek',
): Promise<void> {
  const { cluster } = calls;
  if (limits.length === 0 || cluster.runtime.allJobs === false) return;
  const stored = new StoredJobs(calls, queue);
  if (!cluster.runtime.allJobs) {
    for (const { option } of (await calls.bestEffort(inForce(stored, limits))) ?? [])
      cluster.warnOnce(
        `The queue ${queue} keeps the ${option} that was set through ${other}'s API. ${editionAdvice('allJobs')}`,
      );
    return;
  }
  for (const { settings, configs } of await inForce(stored, limits)) {
    if (other === 'BullMQ')
      await stored.topic.changeClaimable('configure', [{ settings: settings.map((name) => [name, null]) }]);
    else {
      const changes = Object.fromEntries(configs.map((name) => [name, null]));
      await calls.change(undefined, (attempt) => alterConfigs(cluster, { group: queue }, changes, attempt));
      // The owner catches up with the controller before it counts.
      await stored.topic.count();
    }
  }
}

async function inForce(stored: StoredJobs, limits: readonly QueueLimit[]): Promise<QueueLimit[]> {
  // The count also makes the owner see the latest group configs.
  const names = (await stored.count()) ? await stored.topic.settingNames() : [];
  return limits.filter(({ settings }) => names.includes(settings[0]));
}
