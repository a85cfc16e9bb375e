import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { originOf } from '../../http/support.ts';
import { hasPrometheus } from '../../metrics/support.ts';
import { hasOpenssl, testCertificate } from './support/certificates.ts';

const DAY = 86_400;

test.skipIf(!hasOpenssl)(
  'a node reports the expiry of its chain, and of no other CA (needs openssl)',
  async () => {
    const { dir, certFile, keyFile, reissued } = testCertificate();
    const caFile = join(dir, 'ca.pem');
    const unrelated = testCertificate().reissued('-days', '900');
    writeFileSync(caFile, unrelated + reissued('-days', '1') + reissued('-days', '400'));
    writeFileSync(certFile, reissued('-days', '20') + reissued('-days', '90'));
    const tls = { certFile, keyFile, caFile, mode: 'allowed' } as const;
    await using cluster = await startCluster({ config: { security: { tls } } });
    const text = await (await fetch(`${originOf(cluster)}/metrics`)).text();
    const daysOf = (metric: string) =>
      Array.from(
        text.matchAll(new RegExp(`^odradek_tls_certificate_${metric}_seconds{.*kind="(\\w+)"} (.+)`, 'gm')),
        ([, kind, seconds]) => `${kind} ${Math.round(Number(seconds) / DAY)}`,
      ).sort();
    for (const metric of ['remaining', 'lifetime'])
      expect(daysOf(metric)).toEqual(['ca 400', 'certificate 20', 'intermediate 90']);
  },
);

test.skipIf(!hasPrometheus).each([
  [29, 365, 1],
  [31, 365, 0],
  [29, 90, 0],
  [20, 90, 1],
  [0.5, 1, 0],
  [-1, 1, 1],
])('with %d of %d days left, the alert fires %i times (needs prometheus)', (remaining, lifetime, value) => {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-alerts-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const series = Object.entries({ remaining, lifetime }).map(([metric, days]) => ({
    series: `odradek_tls_certificate_${metric}_seconds{instance="1",file="cert.pem",kind="certificate"}`,
    values: `${days * DAY}x10`,
  }));
  const expr = 'count(ALERTS{alertname="OdradekCertificateExpiring", alertstate="firing"}) or vector(0)';
  const query = { expr, eval_time: '10m', exp_samples: [{ labels: '{}', value }] };
  const tests = [{ interval: '1m', input_series: series, promql_expr_test: [query] }];
  const file = join(directory, 'test.yaml');
  writeFileSync(file, JSON.stringify({ rule_files: [resolve('config/prometheus-alerts.yaml')], tests }));
  const { status, stdout, stderr } = spawnSync('promtool', ['test', 'rules', file], { encoding: 'utf8' });
  expect(status, stdout + stderr).toBe(0);
});
