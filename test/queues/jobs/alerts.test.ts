/** The shipped alerts on the memory of tracked and claimable jobs. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { hasPrometheus } from '../../metrics/support.ts';
import { originOf } from '../../server/http/support.ts';

const usage = (node: number, queue: string, value: number) => ({
  series: `odradek_tracked_jobs_memory_usage_ratio{instance="${node}",topic="${queue}.status"}`,
  values: `${value}x30`,
});
const events = (event: string, values: string) => ({
  series: `odradek_tracked_job_events_total{instance="1",event="${event}"}`,
  values,
});

test("a node reports each queue's share of its limit", async () => {
  await using cluster = await startCluster({ config: { limits: { trackedJobsBytesMax: 10_000 } } });
  await cluster.client().queue('mail').add(1, { jobId: 'x' });
  const text = await (await fetch(`${originOf(cluster)}/metrics`)).text();
  const bytes = Number(/^odradek_tracked_jobs_memory_bytes (\d+)$/m.exec(text)?.[1]);
  expect(bytes).toBeGreaterThan(0);
  expect(text).toContain(`odradek_tracked_jobs_memory_usage_ratio{topic="mail.status"} ${bytes / 10_000}\n`);
});

test.skipIf(!hasPrometheus).each([
  ['OdradekJobMemoryNearLimit', 'two queues on one node', 1, [usage(1, 'a', 0.5), usage(1, 'b', 0.31)]],
  ['OdradekJobMemoryNearLimit', 'two queues on two nodes', 0, [usage(1, 'a', 0.5), usage(2, 'b', 0.79)]],
  [
    'OdradekJobsEvicted',
    'the first evictions',
    1,
    [events('evicted', '_x25 9x5'), events('removed', '1x30')],
  ],
  ['OdradekJobsEvicted', 'more evictions', 1, [events('evicted', '9x25 20x5')]],
  ['OdradekJobsEvicted', 'old evictions', 0, [events('evicted', '9x30'), events('rejected', '0+1x30')]],
])('the alert %s with %s fires %i times (needs prometheus)', (alert, _, value, series) => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-alerts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const expr = `count(ALERTS{alertname="${alert}", alertstate="firing"}) or vector(0)`;
  const query = { expr, eval_time: '30m', exp_samples: [{ labels: '{}', value }] };
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: [query] }];
  const file = join(directory, 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [resolve('config/prometheus-alerts.yaml')], tests }));
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
});
