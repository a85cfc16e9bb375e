/** The shipped alerts on the memory of tracked and claimable jobs. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { originOf } from '../../http/support.ts';
import { hasPrometheus } from '../../metrics/support.ts';

const usage = (node: number, queue: string, value: number) => ({
  series: `odradek_tracked_jobs_memory_usage_ratio{instance="${node}",topic="${queue}.status"}`,
  values: `${value}x30`,
});
const rejecting = (values: string) => ({
  series: 'odradek_tracked_jobs_rejecting{instance="1",topic="a.status"}',
  values,
});

test("a node reports each queue's share of its limit", async () => {
  await using cluster = await startCluster({ config: { limits: { trackedJobsBytesMax: 1_000_000 } } });
  const queue = cluster.client().queue('mail');
  let text = '';
  queue.work(async () => {
    text = await (await fetch(`${originOf(cluster)}/metrics`)).text();
  });
  await queue.request(1, { jobId: 'x' });
  const bytes = Number(/^odradek_tracked_jobs_memory_bytes (\d+)$/m.exec(text)?.[1]);
  const ratio = Number(/_usage_ratio{topic="mail.status"} (.+)/.exec(text)?.[1]);
  expect(ratio).toBeGreaterThan(0);
  // The rest is pages.
  expect((bytes - Math.round(ratio * 1_000_000)) % 8192).toBe(0);
  expect(text).toContain('odradek_tracked_jobs_rejecting{topic="mail.status"} 0');
});

test.skipIf(!hasPrometheus).each([
  ['OdradekJobMemoryNearLimit', 'two queues on one node', 1, [usage(1, 'a', 0.5), usage(1, 'b', 0.31)]],
  ['OdradekJobMemoryNearLimit', 'two queues on two nodes', 0, [usage(1, 'a', 0.5), usage(2, 'b', 0.79)]],
  ['OdradekQueueRejectsJobs', 'a full queue', 1, [rejecting('0x25 1x5')]],
  ['OdradekQueueRejectsJobs', 'a queue that has recovered', 0, [rejecting('1x25 0x5')]],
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
