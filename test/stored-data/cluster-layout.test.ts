/** The fixture has the `cluster.json` of a new local cluster, and of one that predates editions. Never regenerate it. */
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster, settleEdition } from '../../src/cli/cluster/local-cluster.ts';
import stored from './cluster-layout-1.json' with { type: 'json' };

test.each([
  [2027, stored.withEdition],
  [null, stored.withoutEdition],
])('a local cluster with the stored edition %s still starts with it', async (edition, layout) => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-layout-'));
  const ports = { basePort: await freeBasePort(1), kafkaBasePort: undefined };
  writeFileSync(join(dir, 'cluster.json'), JSON.stringify({ ...layout, ...ports }));
  expect(await settleEdition(dir, undefined)).toBe(edition);
  const cluster = LocalCluster.create(dir, {});
  onTestFinished(async () => {
    await cluster.down();
    rmSync(dir, { recursive: true, maxRetries: 10 });
  });
  await cluster.up();
  const log = readFileSync(cluster.node(1).logFile, 'utf8');
  expect(log.includes('This node has no edition')).toBe(edition === null);
});
