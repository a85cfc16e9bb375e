/** What an operator sees of a standby: its metrics, the alerts on them, and the text in the console. */

import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { ownMeter } from '../../src/connectors/runtime/endpoint.ts';
import { standbyText } from '../../src/console/topics/topic-rows.ts';
import { AlterFreeze, FREEZE_STATE, NO_FREEZE_ID } from '../../src/core/protocol/messages/freeze.ts';
import { RetireStandby } from '../../src/mirrors/protocol/messages/standby.ts';
import { runMirror } from '../../src/mirrors/runner/mirror.ts';
import { RemoteCluster } from '../../src/mirrors/runner/remote-cluster.ts';
import { STANDBY_DEFAULTS } from '../../src/mirrors/runner/standby/follower.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { originOf } from '../http/support.ts';
import { hasPrometheus } from '../metrics/support.ts';

const ALL = { include: ['*'], exclude: [] };
const POINT = 'odradek_standby_recovery_point_seconds{mirror="default"}';
const HOLD = 'odradek_standby_hold_seconds{mirror="default"}';
const SWITCH = 'odradek_switch_seconds{state="draining"}';

function sampleIn(text: string, series: string): number | undefined {
  const line = text.split('\n').find((each) => each.startsWith(`${series} `));
  return line === undefined ? undefined : Number(line.slice(series.length));
}

const sampleOf = async (cluster: TestCluster, series: string) =>
  sampleIn(await (await fetch(`${originOf(cluster)}/metrics`)).text(), series);

const remote = (cluster: TestCluster) =>
  new RemoteCluster(
    [cluster.bootstrap],
    cluster.client({ clientId: 'odradek-mirror' }).internalCluster().runtime,
  );

test('the metrics show the age of the cut on both sides, failed steps, and an unfinished switch', async () => {
  await using east = await startCluster({ topics: [{ name: 't', partitions: 1 }] });
  await using west = await startCluster();
  const [source, target, stop, meter] = [remote(east), remote(west), new AbortController(), ownMeter()];
  const sendAny = source.sendAny.bind(source);
  let isFailing = false;
  source.sendAny = (api, request) =>
    isFailing && api.name === 'TakeStandbyCut' ? Promise.reject(new Error('no cut')) : sendAny(api, request);
  const running = runMirror({
    source,
    target,
    name: 'default',
    holder: 'test',
    topics: ALL,
    groups: ALL,
    standby: STANDBY_DEFAULTS,
    signal: stop.signal,
    logger: source.runtime.logger,
    meter,
  });
  try {
    await expect.poll(() => sampleOf(east, HOLD)).toBeGreaterThanOrEqual(0);
    await expect.poll(() => sampleOf(west, POINT)).toBeLessThan(2);
    expect([await sampleOf(east, POINT), await sampleOf(west, HOLD)]).toEqual([undefined, undefined]);
    isFailing = true;
    const failures = 'odradek_mirror_failed_cut_steps_total{mirror="default",step="take"}';
    await expect.poll(async () => sampleIn((await meter.scrape()).body, failures)).toBeGreaterThan(0);
    await expect.poll(() => sampleOf(west, POINT)).toBeGreaterThan(2);
    expect(await sampleOf(east, HOLD)).toBeGreaterThan(1.5);
  } finally {
    stop.abort();
    await running;
  }
  const operator = remote(east);
  await operator.sendAny(RetireStandby, { name: 'default' });
  expect([await sampleOf(east, HOLD), await sampleOf(east, SWITCH)]).toEqual([undefined, undefined]);
  await operator.sendAny(AlterFreeze, {
    freezeId: NO_FREEZE_ID,
    state: FREEZE_STATE.draining,
    clusterId: target.clusterId,
    mirror: 'default',
    address: target.address,
    endpoints: [],
    isWhole: true,
    topicIds: [],
  });
  await expect.poll(() => sampleOf(east, SWITCH)).toBeGreaterThanOrEqual(0);
});

test.skipIf(!hasPrometheus).each([
  ['OdradekStandbyBehind', POINT, 30],
  ['OdradekStandbyHoldsCompaction', HOLD, 3_600],
  ['OdradekSwitchUnfinished', SWITCH, 60],
])('the alert %s fires only above its threshold (needs prometheus)', (alert, series, threshold) => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-alerts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const expr = `count(ALERTS{alertname="${alert}", alertstate="firing"}) or vector(0)`;
  const tests = [0, 1].map((excess) => ({
    interval: '1m',
    input_series: [{ series, values: `${threshold + excess}x10` }],
    promql_expr_test: [{ expr, eval_time: '10m', exp_samples: [{ labels: '{}', value: excess }] }],
  }));
  const file = join(directory, 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [resolve('config/prometheus-alerts.yaml')], tests }));
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
});

test.each([
  [0.2, null, ' Recovery point of the standby: 1 s.'],
  [null, null, ' The standby holds no consistent cut.'],
  [300, 't-0 has no leader', ' Recovery point of the standby: 5 min. No newer cut: t-0 has no leader.'],
])('the console describes a recovery point of %s seconds', (recoveryPointSeconds, problem, text) => {
  expect(standbyText({ recoveryPointSeconds, problem })).toBe(text);
});
