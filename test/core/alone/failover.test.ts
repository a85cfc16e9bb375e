import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { resolve } from 'node:path';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { createCoreClient } from '../../../src/core/client/core-node.ts';
import { string } from '../../../src/core/client/serde.ts';
import { scratchDirectory } from '../../scratch.ts';

const NODE = resolve('node_modules/.cache/odradek/core-node.mjs');
const IDS = [1, 2, 3];

/** Bundles a file, and returns the files outside the core that it reaches. */
async function bundle(entry: string, outfile = '') {
  const { metafile } = await build({
    entryPoints: [entry],
    ...(outfile ? { outfile } : { write: false }),
    bundle: true,
    platform: 'node',
    format: 'esm',
    packages: 'external',
    metafile: true,
  });
  return Object.keys(metafile.inputs).filter((file) => file !== entry && !file.startsWith('src/core/'));
}

async function startNodes() {
  const held = IDS.map(() => createServer().listen(0, '127.0.0.1'));
  await Promise.all(held.map((server) => once(server, 'listening')));
  const ports = held.map((server) => (server.address() as AddressInfo).port);
  const voters = ports.map((port, at) => `${IDS[at]}@127.0.0.1:${port}`);
  const dir = scratchDirectory('odradek-core-');
  await Promise.all(held.map((server) => once(server.close(), 'close')));
  const nodes = IDS.map((nodeId, at) => {
    const config = { nodeId, port: ports[at], voters, dataDir: `${dir}/${nodeId}`, logLevel: 'error' };
    const child = spawn(process.execPath, [NODE, JSON.stringify(config)], {
      stdio: ['ignore', 'ignore', 'inherit'],
    });
    const exited = once(child, 'exit');
    return () => {
      child.kill('SIGKILL');
      return exited;
    };
  });
  onTestFinished(async () => {
    await Promise.all(nodes.map((kill) => kill()));
    rmSync(dir, { recursive: true });
  });
  return {
    bootstrap: ports.map((port) => `ws://127.0.0.1:${port}`),
    kill: (id: number) => nodes[id - 1]?.(),
  };
}

test('nodes and a client of the core alone keep every record once when the leader is killed', async () => {
  expect(await bundle('test/core/alone/node.ts', NODE)).toEqual([]);
  expect(await bundle('src/core/client/core-node.ts')).toEqual([]);
  const { bootstrap, kill } = await startNodes();
  const client = createCoreClient({ bootstrap });
  onTestFinished(() => client.close());
  const admin = client.admin({ timeoutMs: 60_000 });
  await expect
    .poll(async () => (await admin.describeCluster({ includeFenced: false })).brokers)
    .toHaveLength(3);
  await admin.createTopic({ name: 'flights', partitions: 1, replicationFactor: 3 });
  const leader = async () => (await admin.describeTopics(['flights']))[0]?.partitions[0]?.leader;

  const producer = client.producer();
  const values = Array.from({ length: 2000 }, (_, index) => String(index));
  const send = (part: string[]) =>
    Promise.all(part.map((value) => producer.send({ topic: 'flights', value })));
  await send(values.slice(0, 1000));
  const first = await leader();
  await Promise.all([send(values.slice(1000, 1500)), kill(Number(first))]);
  await send(values.slice(1500));
  expect(IDS.filter((id) => id !== first)).toContain(await leader());

  const consumer = client.consumer({ group: 'board', autoOffsetReset: 'earliest', value: string });
  await consumer.subscribe('flights');
  const read = [];
  while (read.length < values.length) for (const { value } of await consumer.poll()) read.push(value);
  await consumer.commitSync();
  expect(read).toEqual(values);
});
