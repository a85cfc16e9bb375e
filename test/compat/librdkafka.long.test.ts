/** A sample of librdkafka's own tests: those that pass quickly, also on a busy machine. `make compat` runs all of them. */
import { afterAll, beforeAll, describe, test, vi } from 'vitest';
import { NODE_SETTINGS, runNumber } from './librdkafka/runner.ts';
import { builtSuite, canBuild } from './librdkafka/suite.ts';
import { type CompatCluster, startCluster } from './support.ts';

/** Test names from the suite. A suffix after a colon selects one subtest. */
const SAMPLE = [
  // Share groups come first, because they wait longest.
  '0175_share_consumer_groups',
  // Producing
  '0005_order',
  '0008_reqacks',
  '0012_produce_consume',
  '0017_compression',
  '0048_partitioner',
  '0090_idempotence',
  '0110_batch_size',
  // Reading
  '0022_consume_batch',
  '0036_partial_fetch',
  '0085_headers',
  '0101_fetch_from_follower',
  // Offsets
  '0029_assign_offset',
  '0031_get_offsets',
  '0034_offset_reset',
  '0054_offset_time',
  '0099_commit_metadata',
  '0130_store_offsets',
  // Groups
  '0019_list_groups',
  '0051_assign_adds',
  '0056_balanced_group_mt',
  '0118_commit_rebalance',
  '0132_strategy_ordering',
  // Administration
  '0044_partition_cnt',
  '0081_admin:CreateTopics',
  '0081_admin:DeleteTopics',
  '0081_admin:CreatePartitions',
  '0081_admin:DeleteRecords',
  '0081_admin:DeleteConsumerGroupOffsets',
  '0081_admin:DescribeTopics',
  '0081_admin:ListOffsets',
];

const BUILD_TIMEOUT_MS = 1_200_000;
const TEST_TIMEOUT_MS = 300_000;

describe.skipIf(!canBuild())("librdkafka's own tests (need its headers, see .ci/install)", () => {
  let suite: string;
  let cluster: CompatCluster;

  beforeAll(async () => {
    suite = await builtSuite();
    for (const [name, value] of Object.entries(NODE_SETTINGS)) vi.stubEnv(name, value);
    cluster = await startCluster();
  }, BUILD_TIMEOUT_MS);

  afterAll(() => cluster?.stop());

  test.concurrent.for(SAMPLE)('%s', { timeout: TEST_TIMEOUT_MS }, async (name, { expect }) => {
    const [, part] = name.split(':');
    const surroundings = { suite, kafkaBootstrap: cluster.kafka };
    const outcomes = await runNumber(name.slice(0, 4), part ? { ...surroundings, part } : surroundings);
    expect(outcomes.filter(({ state }) => state !== 'PASSED')).toEqual([]);
    expect(outcomes).not.toEqual([]);
  });
});
