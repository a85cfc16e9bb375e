/** Runs connectors with the commands of the Deployment and the systemd unit, and probes them as those would. */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { listConnectors } from '../../src/connectors/runtime/list/list.ts';
import { startCluster } from '../../src/testing/index.ts';
import { runBin } from '../cli/support/bin.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { imageEnvironment, readConfigFile, root, runHealthCheck } from './support.ts';

const TIMEOUT = { timeout: 120_000 };
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 200 });
const get = (port: number, path: string) => fetch(`http://127.0.0.1:${port}${path}`);
const statusOf = (port: number, path: string) =>
  get(port, path).then(
    ({ status }) => status,
    () => 0,
  );

function configFile(text: string): string {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-connector-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  writeFileSync(join(directory, 'connector.yaml'), text);
  return join(directory, 'connector.yaml');
}

function start(args: readonly string[], env: Record<string, string>) {
  const child = spawn(process.execPath, [join(root, 'bin/odradek'), ...args], {
    env,
    stdio: ['ignore', 'ignore', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  return { child, exited: once(child, 'exit') };
}

function deploymentArgs(command: readonly string[], file: string, port: number): string[] {
  const [, deployment] = parseAllDocuments(readConfigFile('kubernetes-connector/deployment.yaml'));
  const { args }: { args: string[] } = deployment?.toJS().spec.template.spec.containers[0] ?? {};
  const local: Record<string, string> = {
    '/etc/odradek/connector.yaml': file,
    '9400': String(port),
    '0.0.0.0': '127.0.0.1',
  };
  return [...command, ...args.slice(2).map((word) => local[word] ?? word)];
}

function unitArgs(command: string, file: string): string[] {
  const [, line = ''] =
    /^ExecStart=\S+ (.+)$/m.exec(readConfigFile('systemd/odradek-connector@.service')) ?? [];
  return line
    .replace('$CONNECTOR', command)
    .split(' ')
    .map((word) => (word.endsWith('%i.yaml') ? file : word));
}

test('a mirror with a config file and its standby are ready, healthy and listed', TIMEOUT, async () => {
  await using source = await startCluster({ nodes: 1, topics: ['orders', 'clicks'] });
  await using target = await startCluster({ nodes: 1 });
  await source.client().producer().send({ topic: 'orders', value: 'tea' });
  const base = await freeBasePort(4);
  const [active, standby, connector, node] = [base + 1, base + 2, base + 3, base + 4];
  const file = configFile(
    `name: east\nfrom: \${FROM}\ntopic: orders\nthrottle: \${RATE}\nmetricsPort: ${active}\n`,
  );
  // Both have the same health port, as containers on the host's network do.
  const env = {
    ...imageEnvironment(),
    ODRADEK_CONNECTOR_HEALTH_PORT: String(connector),
    ODRADEK_BOOTSTRAP: target.bootstrap,
    FROM: source.bootstrap,
    RATE: '0.5',
  };
  await expect(runHealthCheck({ node, connector })).rejects.toMatchObject({ code: 1 });
  const first = start(unitArgs('mirror run', file), env);
  await eventually(() => statusOf(active, '/readyz')).toBe(200);
  await runHealthCheck({ node, connector });
  const second = start(deploymentArgs(['mirror', 'run'], file, standby), env);
  await eventually(() => statusOf(standby, '/readyz')).toBe(200);
  const metrics = async (port: number) => (await get(port, '/metrics')).text();
  expect(await metrics(standby)).toContain('odradek_mirror_active{mirror="east"} 0');
  await eventually(() => metrics(active)).toMatch(
    /^odradek_mirror_fetched_bytes_total\{mirror="east"\} [1-9]/m,
  );

  const list = async (...more: string[]) =>
    (await runBin('odradek', ['connectors', 'list', `--bootstrap=${target.bootstrap}`, ...more])).stdout;
  await eventually(list).toMatch(/^mirror +east +running +0 records +0 +1 topic from 127\./m);
  first.child.kill('SIGTERM');
  expect(await first.exited).toEqual([0, null]);
  await eventually(() => metrics(standby)).toContain('odradek_mirror_active{mirror="east"} 1');

  expect(await start(['mirror', 'verify', '--config', file], env).exited).toEqual([0, null]);
  expect(await start(['mirror', 'promote', '--config', file], env).exited).toEqual([0, null]);
  expect(await second.exited).toEqual([0, null]);
  expect(JSON.parse(await list('--json'))).toMatchObject({
    connectors: [{ name: 'east', state: 'promoted' }],
    notes: [],
  });
});

test.skipIf(!hasPostgres)(
  'a rollout replaces a source that has a stale table (needs PostgreSQL)',
  TIMEOUT,
  async () => {
    await using cluster = await startCluster({ nodes: 1 });
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    await postgres.sql(
      ['orders', 'carts']
        .map((name) => `CREATE TABLE ${name} (id int PRIMARY KEY); INSERT INTO ${name} VALUES (1);`)
        .join(''),
    );
    const base = await freeBasePort(3);
    const startPod = async (command: string, keys: string, port: number) => {
      const file = configFile(`${keys}\nurl: ${postgres.url}\n`);
      const pod = start(deploymentArgs([command, 'postgres'], file, port), {
        ODRADEK_BOOTSTRAP: cluster.bootstrap,
      });
      await eventually(() => statusOf(port, '/readyz')).toBe(200);
      return pod;
    };
    const client = cluster.client();
    const list = async () => (await listConnectors(client, { nowMs: Date.now })).connectors;
    const keys = 'name: shop\ntables: [orders, carts]';
    const old = await startPod('source', keys, base + 1);
    await startPod(
      'sink',
      'topics: shop.public.orders\ngroup: copy\ntable: copy\nunwrap: debezium',
      base + 2,
    );
    await postgres.sql('DROP TABLE carts');
    const stale = { name: 'shop', state: 'running', staleCount: 1, problems: [{ cause: 'missing' }] };
    await eventually(list).toMatchObject([stale, { name: 'copy', state: 'running', lag: 0 }]);
    expect([await statusOf(base + 1, '/healthz'), await statusOf(base + 1, '/readyz')]).toEqual([200, 200]);

    const next = await startPod('source', keys, base + 3);
    old.child.kill('SIGTERM');
    expect(await old.exited).toEqual([0, null]);
    await eventually(async () => (await get(base + 3, '/metrics')).text()).toContain(
      'odradek_source_active{source="shop"} 1',
    );
    await eventually(list).toMatchObject([stale, {}]);
    next.child.kill('SIGTERM');
    expect(await next.exited).toEqual([0, null]);
    expect(await list()).toMatchObject([{ state: 'stopped' }, { state: 'running' }]);
  },
);

test.each([
  [['sink', 'postgres'], 'topics: orders\ngroup: copy'],
  [['source', 'postgres'], 'name: shop\ntables: [orders]'],
])('%j is healthy but not ready while it waits for its database', TIMEOUT, async (command, keys) => {
  await using cluster = await startCluster({ nodes: 1 });
  const base = await freeBasePort(4);
  const [port, database, connector, node] = [base + 1, base + 2, base + 3, base + 4];
  const file = configFile(`${keys}\nurl: postgres://127.0.0.1:${database}/shop\n`);
  start(deploymentArgs(command, file, port), {
    ODRADEK_BOOTSTRAP: cluster.bootstrap,
    ODRADEK_CONNECTOR_HEALTH_PORT: String(connector),
  });
  await eventually(() => statusOf(port, '/healthz')).toBe(200);
  expect([await statusOf(port, '/readyz'), await statusOf(port, '/metrics')]).toEqual([503, 200]);
  await runHealthCheck({ node, connector });
});

test.each([
  ['topics: orders', 'topics is an unknown key; did you mean topic?'],
  ['sourceCert: client.pem', 'sourceKey is missing'],
  ['topic: []', 'topic: list at least one pattern'],
  ['- from', 'the config must be a map'],
  [`from: \${NOT_SET}`, 'variable NOT_SET, which is not set'],
])(
  'the mirror config %j exits with status 2, which systemd does not restart',
  TIMEOUT,
  async (text, message) => {
    const { status, stderr } = await runBin('odradek', unitArgs('mirror run', configFile(text)));
    expect(stderr).toContain(message);
    expect(status).toBe(2);
  },
);
