import type { GroupListing, TopicPartition } from '../../client/index.ts';
import { groupLag } from '../../core/client/admin/group-lag.ts';
import { ends } from '../cluster/history.ts';
import { Feed, pollIntervalFor } from '../feed.ts';
import { admin } from '../session.ts';
import { type LagSample, lagOf } from './lag.ts';

export interface GroupRow {
  readonly groupId: string;
  readonly state: string;
  readonly type: string;
  readonly topics: readonly string[];
  readonly lag: number;
  /** Recent samples of the group's total lag, collected since the page was opened. */
  readonly samples: readonly LagSample[];
}

const SAMPLES_MAX = 150;
/** The maximum number of groups whose offsets are fetched concurrently. */
const CONCURRENCY = 20;

const history = new Map<string, readonly LagSample[]>();

/** Polls all consumer groups and their lag. */
export const groups = new Feed(
  () => mapGroups(withLag),
  // Poll less often as the number of groups grows. `pollIntervalFor` expects a cost measured in partitions,
  // and a group is counted as 20 because it needs its own OffsetFetch request.
  (known = []) => pollIntervalFor(20 * known.length),
);

/** Calls `load` for every group, a few at a time. */
export async function mapGroups<T>(load: (group: GroupListing) => Promise<T>): Promise<T[]> {
  const listed = await admin().listGroups();
  const results: T[] = [];
  for (let at = 0; at < listed.length; at += CONCURRENCY)
    results.push(...(await Promise.all(listed.slice(at, at + CONCURRENCY).map(load))));
  return results;
}

async function withLag(group: GroupListing): Promise<GroupRow> {
  if (group.type === 'share') {
    const offsets = await admin().fetchShareOffsets(group.groupId);
    return rowOf(
      group,
      offsets,
      offsets.reduce((sum, { lag }) => sum + (lag ?? 0), 0),
    );
  }
  const committed = await admin().fetchOffsets(group.groupId);
  const known = ends.peek();
  // End offsets normally come from DescribeLogDirs. Fall back to ListOffsets if that response has not arrived
  // yet or the user is not authorized for it.
  const lag = known ? lagOf(committed, known) : (await groupLag(admin(), { ...group, members: [] })).totalLag;
  return rowOf(group, committed, lag);
}

function rowOf(group: GroupListing, offsets: readonly TopicPartition[], lag: number): GroupRow {
  const topics = [...new Set(offsets.map(({ topic }) => topic))];
  return { ...group, topics, lag, samples: remember(group.groupId, lag) };
}

export function remember(groupId: string, lag: number): readonly LagSample[] {
  const samples = [...(history.get(groupId) ?? []).slice(1 - SAMPLES_MAX), { atMs: performance.now(), lag }];
  history.set(groupId, samples);
  return samples;
}
