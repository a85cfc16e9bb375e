/** The periodically polled cluster state that several console pages share. */
import { signal } from '@preact/signals';
import type { TopicDescription } from '../client/index.ts';
import { fetchBrokerLogs, fetchReassignments } from '../core/client/admin/health/cluster-health.ts';
import type { ReassignmentsByPartition } from '../core/client/admin/health/partition-health.ts';
import { fetchMinIsrs } from '../core/client/admin/min-isrs.ts';
import { hasReplicaOutOfSync, movesShownBy } from './cluster/partition-states.ts';
import { Feed, pollIntervalFor } from './feed.ts';
import { admin, theClient } from './session.ts';

/** Polls the list of nodes, often enough to show a node failure within a second. */
export const nodes = new Feed(() => admin().describeCluster({ includeAuthorizedOperations: true }), 400);
export const quorum = new Feed(() => admin().describeQuorum(), 2_000);

const isAllowed = (operation: 'describe' | 'describeConfigs'): boolean =>
  nodes.value.peek()?.authorizedOperations?.includes(operation) !== false;

/** The moves that explain the replicas in `topics`. Both change together, so that a move never looks like a fault. */
export const moving = signal<ReassignmentsByPartition>(new Map());
export const topics = new Feed(
  async () => {
    const described = await admin().describeTopics();
    // A move lasts only while one of its replicas is out of sync.
    const mayMove = isAllowed('describe') && described.some(hasReplicaOutOfSync);
    moving.value = mayMove
      ? movesShownBy(described, await fetchReassignments(admin()), moving.peek())
      : new Map();
    return described;
  },
  (known = []) => pollIntervalFor(partitionsOf(known)),
);

/** The `min.insync.replicas` of the topics that have a replica out of sync. Usually that requires no request. */
export const minIsrs = new Feed(
  () => {
    const behind = isAllowed('describeConfigs') ? topics.value.peek()?.filter(hasReplicaOutOfSync) : [];
    return fetchMinIsrs(theClient().internalCluster(), behind?.map(({ name }) => name) ?? []);
  },
  (known) => pollIntervalFor(50 * (known?.size ?? 0)),
);

/** The sizes and offset ranges of the replicas on each node, their number in all topics, and the time of the request. */
export const logs = new Feed(
  async () => {
    const atMs = performance.now();
    const cluster = nodes.value.peek() ?? (await admin().describeCluster());
    const [brokers, counts] = await Promise.all([
      fetchBrokerLogs(admin(), cluster),
      isAllowed('describe') ? admin().bestEffort((quick) => quick.countReplicas()) : undefined,
    ]);
    return { atMs, brokers, counts };
  },
  () => Math.max(2_000, pollIntervalFor(partitionsOf(topics.value.peek() ?? []))),
);

const partitionsOf = (known: readonly TopicDescription[]) =>
  known.reduce((sum, { partitions }) => sum + partitions.length, 0);
