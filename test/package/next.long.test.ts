import { execFile, spawn } from 'node:child_process';
import { cpSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { startCluster } from '../../src/testing/index.ts';
import { npmProject } from '../compat/client-packages.ts';
import { scratchDirectory } from '../scratch.ts';
import { installedDependencies } from './support.ts';

const installed = npmProject('next@16.5.3', 'react@19.3.1', 'react-dom@19.3.1');

const ROUTE = `
  import { Odradek } from 'odradek';
  import * as schema from 'odradek/schema';
  const client = new Odradek({ bootstrap: process.env.BOOTSTRAP });
  const producers = ['gzip', 'snappy', 'lz4', 'zstd'].map((compression) => client.producer({ compression }));
  const emails = client.queue('emails');
  export async function POST() {
    await emails.add(Object.keys(schema));
    const offsets = [];
    for (const producer of producers)
      offsets.push((await producer.send({ topic: 'events', value: 'x'.repeat(5000) })).offset);
    return Response.json(offsets);
  }`;

describe.skipIf(!installed)('a Next.js route handler without a next.config', () => {
  let cwd = '';
  beforeAll(() => {
    cwd = scratchDirectory('odradek-next-');
    const copy = (from: string, to: string) => cpSync(from, join(cwd, to), { recursive: true });
    copy(String(installed), '.');
    for (const name of ['package.json', 'dist']) copy(name, `node_modules/odradek/${name}`);
    for (const path of installedDependencies()) copy(path, path);
    mkdirSync(join(cwd, 'app/events'), { recursive: true });
    writeFileSync(join(cwd, 'app/events/route.js'), ROUTE);
    return () => rmSync(cwd, { recursive: true });
  }, 120_000);

  test.each(['--turbopack', '--webpack'])(
    'builds with %s, and sends with every codec',
    { timeout: 300_000 },
    async (bundler) => {
      await using cluster = await startCluster({ topics: ['events'] });
      const env = { PATH: process.env.PATH, NEXT_TELEMETRY_DISABLED: '1', BOOTSTRAP: cluster.bootstrap };
      const next = 'node_modules/next/dist/bin/next';
      const { stdout, stderr } = await promisify(execFile)(process.execPath, [next, 'build', bundler], {
        cwd,
        env,
      });
      expect(stdout + stderr).not.toMatch(/warning/i);

      const port = (await freeBasePort(1)) + 1;
      const server = spawn(process.execPath, [next, 'start', '-H', '127.0.0.1', '-p', `${port}`], {
        cwd,
        env,
        stdio: ['ignore', 'ignore', 'inherit'],
      });
      onTestFinished(() => void server.kill('SIGKILL'));
      const url = `http://127.0.0.1:${port}/events`;
      await expect.poll(async () => (await fetch(url)).status, { timeout: 60_000 }).toBe(405);
      const post = async () => (await fetch(url, { method: 'POST' })).json();
      expect([await post(), await post()]).toEqual([
        [0, 1, 2, 3],
        [4, 5, 6, 7],
      ]);
    },
  );
});
