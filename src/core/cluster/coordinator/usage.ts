/** Samples the gauges of groups and transactional ids, and how close they are to their limits. */

import type { Metric, Sample } from '../../platform/ports.ts';
import type { GroupImage, MetadataImage } from '../metadata/image.ts';
import type { Shares } from '../metadata/shares.ts';
import type { GroupLimits } from './limits.ts';
import { COORDINATOR_METRICS } from './metrics.ts';
import type { TransactionLimits } from './transactions/limits.ts';
import { TRANSACTION_METRICS } from './transactions/metrics.ts';

const { limitUsage } = COORDINATOR_METRICS;

/**
 * The maximum number of empty groups that get per-group metrics. Each group adds time series, which slow down
 * every scrape and which the monitoring system must store.
 */
const EMPTY_GROUPS_SAMPLED_MAX = 10_000;

/** Yields the groups that get per-group metrics: all non-empty groups and a bounded number of empty ones. */
export function* sampledGroups({ groups }: MetadataImage): Generator<GroupImage> {
  let emptyCount = 0;
  for (const group of groups.values())
    if (group.members.size > 0 || emptyCount++ < EMPTY_GROUPS_SAMPLED_MAX) yield group;
}

export function sampleGroups(image: MetadataImage, limits: GroupLimits, sample: Sample): void {
  const { groups, groupShares } = image;
  sample(COORDINATOR_METRICS.groups, groups.size);
  let mostMembers = 0;
  for (const { id, members } of sampledGroups(image)) {
    sample(COORDINATOR_METRICS.members, members.size, id);
    const missed = image.missedDeletions.get(id);
    if (missed) sample(COORDINATOR_METRICS.missedDeletions, missed.size, id);
    mostMembers = Math.max(mostMembers, members.size);
  }
  const largestShare = sampleShares(groupShares, COORDINATOR_METRICS.groupsByPrincipal, sample);
  sample(limitUsage, groups.size / limits.groupsMax, 'groupsMax');
  sample(limitUsage, largestShare / limits.groupsPerPrincipalMax, 'groupsPerPrincipalMax');
  sample(limitUsage, mostMembers / limits.groupMembersMax, 'groupMembersMax');
}

export function sampleTransactions(
  { transactionsByState, transactionalIdShares: shares }: MetadataImage,
  limits: TransactionLimits,
  sample: Sample,
): void {
  for (const [state, count] of transactionsByState) sample(TRANSACTION_METRICS.transactions, count, state);
  const largestShare = sampleShares(shares, TRANSACTION_METRICS.idsByPrincipal, sample);
  sample(limitUsage, shares.total / limits.transactionalIdsMax, 'transactionalIdsMax');
  sample(
    limitUsage,
    largestShare / limits.transactionalIdsPerPrincipalMax,
    'transactionalIdsPerPrincipalMax',
  );
}

/** Reports how many groups or transactional ids each principal owns, and returns the highest count. */
function sampleShares({ byOwner }: Shares, metric: Metric, sample: Sample): number {
  let largest = 0;
  for (const { owner, count } of byOwner.values()) {
    sample(metric, count, owner);
    largest = Math.max(largest, count);
  }
  return largest;
}
