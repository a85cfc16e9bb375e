/** The property: a record arrives as the value that was sent. docs/internals/checks.md describes it. */

import * as fc from 'fast-check';
import { startCluster } from '../../../src/testing/index.ts';
import type { Plan, Report } from './application.ts';
import { cases } from './cases.ts';
import { Oracle } from './oracle.ts';
import { PARTITIONS, scenarioOf } from './scenario.ts';

const SHRINKING_MS = 20_000;

/** Runs the application with one build of the client. */
export type Runtime = (plan: Plan) => Promise<Report>;

/** Checks `numRuns` cases on a new cluster. `VALUE_RUNS` overrides their number. */
export async function assertValuesArrive(run: Runtime, numRuns: number, origin?: string): Promise<void> {
  await using cluster = await startCluster({ nodes: 1, config: origin ? { allowedOrigins: [origin] } : {} });
  await using client = cluster.client();
  const admin = client.admin();
  const { bootstrap } = cluster;
  const registry = `${bootstrap.replace('ws:', 'http:')}/registry`;
  let count = 0;
  let shrinkUntilMs = Number.POSITIVE_INFINITY;

  const property = fc.property(cases, async (given) => {
    if (performance.now() > shrinkUntilMs) return;
    const topics = { source: `source-${++count}`, target: `target-${count}` };
    const scenario = scenarioOf(given, { bootstrap, registry, ...topics });
    const names = Object.values(topics);
    await Promise.all(names.map((name) => admin.createTopic({ name, partitions: PARTITIONS })));
    try {
      await new Oracle(scenario).check(await run(scenario.plan));
    } catch (error) {
      shrinkUntilMs = Math.min(shrinkUntilMs, performance.now() + SHRINKING_MS);
      throw error;
    } finally {
      await admin.deleteTopics(names);
    }
  });
  await fc.assert(property, {
    numRuns: Number(process.env.VALUE_RUNS ?? numRuns),
    noDefaultPlugins: true,
    plugins: [fc.defaultReporter({ includeErrorInReport: true })],
  });
}
