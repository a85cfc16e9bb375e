/** Looks up the brokers of the cluster and the offsets of partitions. */

import { DescribeCluster } from '../../protocol/messages/describe-cluster.ts';
import {
  EARLIEST_TIMESTAMP,
  LATEST_TIMESTAMP,
  listOffset,
  MAX_TIMESTAMP,
} from '../consumer/offset-resolver.ts';
import { ISOLATION, type TopicPartition } from '../consumer/options.ts';
import type { AdminCalls } from './calls.ts';
import { clusterDescription } from './responses.ts';
import { check } from './retry.ts';
import type {
  ClusterDescription,
  DescribeClusterOptions,
  ListedOffset,
  ListOffsetsOptions,
  OffsetSpec,
} from './types.ts';

const TIMESTAMP_OF = {
  earliest: EARLIEST_TIMESTAMP,
  latest: LATEST_TIMESTAMP,
  maxTimestamp: MAX_TIMESTAMP,
  earliestLocal: -4,
  latestTiered: -5,
  earliestPendingUpload: -6,
};

export async function describeCluster(
  unbounded: AdminCalls,
  options: DescribeClusterOptions,
): Promise<ClusterDescription> {
  const { includeFenced = true, includeAuthorizedOperations = false } = options;
  const request = {
    includeFencedBrokers: includeFenced,
    ...(includeAuthorizedOperations && { includeClusterAuthorizedOperations: true }),
  };
  return unbounded.run(options, (calls) =>
    calls.retry(async () => {
      const response = await calls.cluster.sendHedged(DescribeCluster, request);
      check(response);
      return clusterDescription(response);
    }),
  );
}

export async function listOffsets(
  unbounded: AdminCalls,
  partitions: readonly TopicPartition[],
  spec: OffsetSpec,
  options: ListOffsetsOptions,
): Promise<ListedOffset[]> {
  const { isolationLevel = 'read_uncommitted' } = options;
  const timestamp = typeof spec === 'string' ? TIMESTAMP_OF[spec] : spec.timestamp;
  return unbounded.run(options, (calls) =>
    calls.sendToLeaders(partitions, async ({ topic, partition }, metadata) => {
      const listed = await listOffset(calls.cluster, topic, metadata, timestamp, ISOLATION[isolationLevel]);
      return { topic, partition, ...listed };
    }),
  );
}
