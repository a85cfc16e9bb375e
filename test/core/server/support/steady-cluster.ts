/** For tests that send raw requests to one node of three, and so neither retry nor follow a failover. */
import { vi } from 'vitest';
import type { TestCluster } from '../../../../src/testing/index.ts';
import { PATIENCE } from '../../../patience.ts';

/** The nodes share the test's process. With the default timeouts, a stall of a second can replace the controller. */
export const STEADY_LIMITS = { electionTimeoutMs: 30_000, brokerSessionTimeoutMs: 60_000 };

/** Waits until every node has applied the acknowledged metadata changes. An acknowledgement needs only a majority. */
export async function untilApplied({ nodes }: TestCluster): Promise<void> {
  const indexes = () => nodes.map(({ image }) => image?.index ?? -1);
  const newest = Math.max(...indexes());
  await vi.waitUntil(() => Math.min(...indexes()) >= newest, { ...PATIENCE, interval: 5 });
}
