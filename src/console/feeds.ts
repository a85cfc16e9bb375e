/** The periodically polled cluster state that several console pages share. */
import { fetchBrokerLogs } from '../client/admin/health/cluster-health.ts';
import type { TopicDescription } from '../client/index.ts';
import { Feed, pollIntervalFor } from './feed.ts';
import { admin } from './session.ts';

/** Polls the list of nodes, often enough to show a node failure within a second. */
export const nodes = new Feed(() => admin().describeCluster({ includeAuthorizedOperations: true }), 400);
export const quorum = new Feed(() => admin().describeQuorum(), 2_000);
export const topics = new Feed(
  () => admin().describeTopics(),
  (known = []) => pollIntervalFor(partitionsOf(known)),
);

/** The sizes and offset ranges of the replicas on each node, with the time of the request. */
export const logs = new Feed(
  async () => {
    const atMs = performance.now();
    const cluster = nodes.value.peek() ?? (await admin().describeCluster());
    return { atMs, brokers: await fetchBrokerLogs(admin(), cluster) };
  },
  () => Math.max(2_000, pollIntervalFor(partitionsOf(topics.value.peek() ?? []))),
);

const partitionsOf = (known: readonly TopicDescription[]) =>
  known.reduce((sum, { partitions }) => sum + partitions.length, 0);
