/** Builds the Docker image, and runs a node, the CLI and the connectors from it. */

import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { startCluster } from '../../src/testing/index.ts';
import { Postgres } from '../counterparts/postgres.ts';
import { Container } from './image.ts';
import { environmentIn, FRAMEWORKS, readConfigFile, root } from './support.ts';

const TIMEOUT = { timeout: 180_000 };
const eventually = <Value>(read: () => Value) =>
  expect.poll(() => read(), { timeout: 60_000, interval: 500 });

async function healthPorts() {
  const base = await freeBasePort(2);
  return { ODRADEK_HEALTH_PORT: base + 1, ODRADEK_CONNECTOR_HEALTH_PORT: base + 2 };
}

describe.runIf(process.platform === 'linux' && process.getuid?.() === 0)('the image (needs root)', () => {
  let container: Container;
  beforeAll(() => {
    container = new Container();
    return container.build();
  }, 1_200_000);
  afterAll(() => container?.remove());

  test("runs the header's node as an unprivileged user, and keeps its records", TIMEOUT, async () => {
    const base = await freeBasePort(4);
    const [port, kafkaPort] = [base + 1, base + 2];
    const header = readConfigFile('docker/Dockerfile').replace(/^[^#].*$/gm, '');
    const variables = {
      ...environmentIn(header.replaceAll('localhost:7001', `localhost:${port}`)),
      ODRADEK_HOST: '127.0.0.1',
      ODRADEK_PORT: port,
      ODRADEK_KAFKA_PORT: kafkaPort,
      ODRADEK_HEALTH_PORT: base + 3,
      ODRADEK_CONNECTOR_HEALTH_PORT: base + 4,
    };
    const shell = (line: string) =>
      container.exec(['sh', '-c', line], { ODRADEK_BOOTSTRAP: `ws://localhost:${port}` });
    expect(await container.isHealthy(variables)).toBe(false);
    const node = await container.start(variables);
    await eventually(() => container.isHealthy(variables)).toBe(true);
    expect(readFileSync(`/proc/${node.pid}/status`, 'utf8')).toMatch(/^Uid:(\t1000){4}\nGid:(\t1000){4}$/m);
    expect(await (await fetch(`http://127.0.0.1:${port}/`)).text()).toContain('<script');

    // The codecs come from several packages, some of them native.
    const codecs = ['gzip', 'snappy', 'lz4', 'zstd'];
    await shell('odradek topics create orders --partitions 1');
    await shell(
      codecs.map((each) => `echo ${each} | odradek produce orders --compression ${each}`).join(' && '),
    );
    process.kill(node.pid, 'SIGTERM');
    expect(await node.exited).toEqual([0, null]);
    expect(await container.isHealthy(variables)).toBe(false);

    await container.start(variables);
    await eventually(() => container.isHealthy(variables)).toBe(true);
    expect(await shell("odradek consume orders --exit-at-end --format '%v '")).toBe(`${codecs.join(' ')} `);
  });

  test('runs a source, a sink and a mirror, which are healthy and stop gracefully', TIMEOUT, async () => {
    await using cluster = await startCluster({ nodes: 1 });
    await using copy = await startCluster({ nodes: 1 });
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    await postgres.sql(
      "CREATE TABLE orders (id int PRIMARY KEY, item text); INSERT INTO orders VALUES (1, 'tea')",
    );
    await postgres.sql('ALTER TABLE orders REPLICA IDENTITY FULL');
    const topic = 'shop.public.orders';
    const connectors = [
      [cluster, 'source postgres', { name: 'shop', tables: ['orders'], url: postgres.url }],
      [copy, 'mirror run', { name: 'east', from: cluster.bootstrap, topic }],
      [
        copy,
        'sink postgres',
        { topics: topic, group: 'copy', table: 'copy', unwrap: 'debezium', url: postgres.url },
      ],
    ] as const;
    const started = [];
    for (const [target, command, config] of connectors) {
      const file = `/tmp/${command.replace(' ', '-')}.yaml`;
      await container.exec(['sh', '-c', `echo "$0" >${file}`, JSON.stringify(config)]);
      const variables = { ...(await healthPorts()), ODRADEK_BOOTSTRAP: target.bootstrap };
      started.push(await container.start(variables, [...command.split(' '), '--config', file]));
      await eventually(() => container.isHealthy(variables)).toBe(true);
      const admin = target.client().admin();
      await eventually(() => admin.listTopics()).toContainEqual(expect.objectContaining({ name: topic }));
    }
    await eventually(async () => JSON.stringify(await postgres.sql('SELECT * FROM copy'))).toContain('tea');
    for (const { pid, exited } of started.reverse()) {
      process.kill(pid, 'SIGTERM');
      expect(await exited).toEqual([0, null]);
    }
  });

  test("can load the connectors' libraries, and has no build tools or frameworks", TIMEOUT, async () => {
    const names = await container.exec(['sh', '-c', 'cd node_modules && ls -d * @*/*']);
    expect(
      names.split('\n').filter((name) => ['esbuild', 'typescript', ...FRAMEWORKS].includes(name)),
    ).toEqual([]);
    const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    const libraries = Object.keys({ ...dependencies, ...peerDependencies });
    const all = JSON.stringify(libraries.filter((name) => !FRAMEWORKS.includes(name)));
    await container.exec([
      'node',
      '--input-type=module',
      '-e',
      `for (const name of ${all}) await import(name)`,
    ]);
  });
});
