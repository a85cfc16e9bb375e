/** Runs the shipped examples, and those of earlier releases, in a project that has installed only the packed build. */

import { spawn } from 'node:child_process';
import { cpSync, existsSync, readdirSync, readFileSync, rmSync, symlinkSync, unlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import type * as testing from '../../src/testing/index.ts';
import { hasPostgres, Postgres } from '../counterparts/postgres.ts';
import { checkOut, hasCommit, sameAsNewer } from '../releases/checkout.ts';
import { RELEASES } from '../releases/releases.ts';
import { scratchDirectory } from '../scratch.ts';
import { packBuild, projectWith, root, run, userEnv } from './support.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 900_000 });

let project = '';

beforeAll(async () => {
  const home = scratchDirectory('odradek-examples-');
  project = await projectWith(join(home, 'project'), await packBuild(home));
  return () => rmSync(home, { recursive: true, force: true, maxRetries: 10 });
});

/** Installs, for one test, the packages that the comment at the top of an example requires. */
function installRequired(example: string): void {
  const requirements = /Requires .*/.exec(readFileSync(example, 'utf8'))?.[0] ?? '';
  const lists = Array.from(requirements.matchAll(/`(?:npm install )?(.*?)`/g), ([, names]) => names);
  for (const name of lists.flatMap((names) => names.split(' '))) {
    const path = join(project, 'node_modules', name);
    if (existsSync(path)) continue;
    symlinkSync(join(root, 'node_modules', name), path);
    onTestFinished(() => unlinkSync(path));
  }
}

/** Starts a server, and returns the first address that it prints. */
async function serve(example: string, env: Record<string, string> = {}): Promise<string> {
  const child = spawn(process.execPath, [example], { cwd: project, env: { ...userEnv, ...env } });
  onTestFinished(() => void child.kill('SIGKILL'));
  const errors = child.stderr.toArray();
  for await (const line of createInterface(child.stdout)) {
    const address = /^(?:Open|listening on) (\w+:\/\/[\d.:]+)/.exec(line)?.[1];
    if (address) return address;
  }
  throw new Error(`${example} has exited: ${(await errors).join('')}`);
}

async function expectPages(origin: string): Promise<void> {
  for (const path of ['/', '/token?user=ada', '/live.js'])
    expect((await fetch(origin + path)).status, path).toBe(200);
}

/** The examples that need more than `node FILE`. Every other one verifies its own result. */
const RUNNERS: Readonly<Record<string, (example: string) => Promise<unknown>>> = {
  'dashboard/server.mjs': async (example) => expectPages(await serve(example)),
  'shop/server.mjs': async (example) => {
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    // The shop of earlier releases reads POSTGRES.
    await expectPages(await serve(example, { DATABASE_URL: postgres.url, POSTGRES: postgres.url }));
  },
  'mqtt-gateway.mjs': async (example) => {
    const { startCluster }: typeof testing = createRequire(`${project}/`)('odradek/testing');
    const cluster = await startCluster({ storage: 'memory' });
    onTestFinished(() => cluster.stop());
    await serve(example, { BOOTSTRAP: cluster.bootstrap, PORT: '0' });
  },
  // Copying requires Redis, so this shows only that the script loads.
  'bullmq/copy-from-redis.mjs': (example) =>
    expect(run(project, process.execPath, example)).rejects.toThrow('Usage: node copy-from-redis.mjs'),
};

const examplesIn = (dir: string): string[] =>
  readdirSync(dir, { recursive: true, encoding: 'utf8' }).filter((name) =>
    /\.mjs$|node-test\/.*\.test\.js$/.test(name),
  );

async function runExample(dir: string, name: string): Promise<void> {
  const example = join(dir, name);
  installRequired(example);
  await (RUNNERS[name]?.(example) ?? run(project, process.execPath, example));
}

/** The `shop.mjs` of 3e067593 requires five running servers. */
const canRun = (name: string) => name !== 'shop.mjs' && (hasPostgres || !name.startsWith('shop/'));

describe('the shipped example', () => {
  for (const name of examplesIn(join(root, 'docs/examples')))
    test.runIf(canRun(name))(`${name} runs`, () =>
      runExample(join(project, 'node_modules/odradek/docs/examples'), name),
    );
});

for (const release of RELEASES)
  test.runIf(hasCommit(release))(
    `the examples that have changed since the release ${release} run`,
    async () => {
      const dir = join(project, release);
      cpSync(join(checkOut(release), 'docs/examples'), dir, { recursive: true });
      const isSame = sameAsNewer(release);
      for (const name of examplesIn(dir))
        if (canRun(name) && !isSame([`docs/examples/${name}`])) await runExample(dir, name);
    },
  );
