/** What several pages show of the cluster. */
import { gatherLogs } from '../client/admin/health/cluster-state.ts';
import type { TopicDescription } from '../client/index.ts';
import { Feed, restFor } from './feed.ts';
import { admin, theClient } from './session.ts';

/** The nodes. Asked for so often that a killed one shows within a second. */
export const nodes = new Feed(() => admin().describeCluster({ includeAuthorizedOperations: true }), 400);
export const quorum = new Feed(() => admin().describeQuorum(), 2_000);
export const topics = new Feed(
  () => admin().describeTopics(),
  (known = []) => restFor(partitionsOf(known)),
);

/** The sizes and ends of all replicas on the disk of each node, and the time at which they were asked for. */
export const logs = new Feed(
  async () => {
    const atMs = performance.now();
    const cluster = nodes.value.peek() ?? (await admin().describeCluster());
    return { atMs, brokers: await gatherLogs(theClient(), cluster) };
  },
  () => Math.max(2_000, restFor(partitionsOf(topics.value.peek() ?? []))),
);

const partitionsOf = (known: readonly TopicDescription[]) =>
  known.reduce((sum, { partitions }) => sum + partitions.length, 0);
