import { cpSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join, normalize } from 'node:path';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { manualPages } from '../../docs/generate/markdown.ts';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { scratchDirectory } from '../scratch.ts';
import { packBuild, projectWith, root, run } from './support.ts';

// The package as a user gets it: packed in a clone that was never built, or straight from git, and installed by npm.
// Both packing and installing from git make npm install the build tools, which is slow.
vi.setConfig({ testTimeout: 15 * 60_000, hookTimeout: 15 * 60_000 });
const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
  readonly version: string;
  readonly main: string;
  readonly types: string;
  readonly typesVersions: {
    readonly '*': { readonly schema: readonly string[]; readonly testing: readonly string[] };
  };
};

let home = '';
let repository = '';
let project = '';
let files: string[] = [];

/** A repository whose one commit is the working tree as it is. */
async function commitWorkingTree(): Promise<void> {
  const git = (...args: string[]) => run(root, 'git', '--git-dir', repository, '--work-tree', root, ...args);
  await run(home, 'git', 'init', '--quiet', '--bare', repository);
  await git('add', '--all');
  const identity = ['-c', 'user.name=test', '-c', 'user.email=test@localhost', '-c', 'commit.gpgsign=false'];
  await git(...identity, 'commit', '--quiet', '--message', 'The working tree');
}

beforeAll(async () => {
  home = scratchDirectory('odradek-install-');
  repository = join(home, 'repository.git');
  await commitWorkingTree();
  await run(home, 'git', 'clone', '--quiet', repository, 'clone');
  const packed = await run(join(home, 'clone'), 'npm', 'pack', '--json', '--prefer-offline');
  const [tarball] = JSON.parse(packed) as { filename: string; files: { path: string }[] }[];
  files = tarball?.files.map(({ path }) => path) ?? [];
  project = await projectWith(join(home, 'packed'), join(home, 'clone', tarball?.filename ?? ''));
});

afterAll(() => rm(home, { recursive: true, force: true, maxRetries: 10 }));

test('the package contains the build and the manual, but no sources', async () => {
  const { main, types, typesVersions } = manifest;
  for (const file of [
    'LICENSE',
    'config/node-1.yaml',
    ...manualPages(),
    ...(readFileSync(join(root, 'README.md'), 'utf8').match(/(?<=\]\()docs\/[^)#]+/g) ?? []),
    'dist/browser/odradek.js',
    'dist/client/browser.d.ts',
    'dist/console/index.html',
    'dist/licenses.txt',
    ...[main, types, ...typesVersions['*'].schema, ...typesVersions['*'].testing].map(normalize),
  ])
    expect(files).toContain(file);
  const surplus = files.filter(
    (file) =>
      /\.map$|bin\/(demo|live)|dist\/(chaos|declarations|docs|test)\/|\.ts$/.test(file) &&
      !file.endsWith('.d.ts'),
  );
  expect(surplus).toEqual([]);
  const dist = join(project, 'node_modules/odradek/dist');
  await expect(
    run(dist, 'grep', '-rl', 'sourceMappingURL', '.'),
    'maps that are not packed',
  ).rejects.toThrow();
});

test('npm installs the same package from git', async () => {
  const other = await projectWith(join(home, 'from-git'), `git+file://${repository}`);
  const packages = [project, other].map((each) => join(each, 'node_modules'));
  expect(await run(home, 'diff', '-rq', '--exclude=.package-lock.json', ...packages)).toBe('');
});

test('it is the package that the tests of Jest and the bundlers pack from the current build', async () => {
  await run(home, 'tar', '-xzf', await packBuild(home));
  expect(await run(home, 'diff', '-rq', 'package', join(project, 'node_modules/odradek'))).toBe('');
});

test('its commands start a cluster, produce and consume, and call themselves as installed', async () => {
  const npx = (...args: string[]) => run(project, 'npx', '--no-install', ...args);
  const basePort = await freeBasePort(3);
  const bootstrap = ['--bootstrap', `ws://127.0.0.1:${basePort + 1}`];
  expect(await npx('odradek', '--version')).toBe(`${manifest.version}\n`);
  expect(await npx('odradek-cluster', '--help')).toContain('odradek-cluster up');
  await expect(npx('odradek', 'topics', 'list', ...bootstrap)).rejects.toThrow(
    '"npx odradek-cluster status"',
  );
  try {
    expect(await npx('odradek-cluster', 'up', '--base-port', `${basePort}`)).toContain('3 nodes are ready');
    const metrics = await fetch(`http://127.0.0.1:${basePort + 1}/metrics`);
    expect(await metrics.text()).toContain('# TYPE');
    await npx('odradek', 'topics', 'create', 't', ...bootstrap);
    writeFileSync(join(project, 'lines'), 'one\ntwo\n');
    await run(project, 'sh', '-c', `npx --no-install odradek produce t ${bootstrap.join(' ')} <lines`);
    const consumed = await npx('odradek', 'consume', 't', '--exit-at-end', ...bootstrap);
    expect(consumed.trim().split('\n').sort()).toEqual(['one', 'two']);
  } finally {
    await npx('odradek-cluster', 'down');
  }
});

test('CommonJS requires it, in each of its parts', async () => {
  const source = `
    const { Odradek } = require('odradek');
    const { startCluster } = require('odradek/testing');
    void (async () => {
      const cluster = await startCluster({ nodes: 1, storage: 'memory', topics: ['t'] });
      const client = new Odradek({ bootstrap: cluster.bootstrap });
      await client.producer().send({ topic: 't', value: 'v' });
      await client.close();
      await cluster.stop();
      console.log('sent');
    })();`;
  writeFileSync(join(project, 'main.cjs'), source);
  expect(await run(project, process.execPath, 'main.cjs')).toBe('sent\n');
});

test('a sink names the package of its store where that is missing, and finds it where it is there', async () => {
  const source = `
    import { sink } from 'odradek/sinks';
    import { startCluster } from 'odradek/testing';
    const cluster = await startCluster({ nodes: 1, storage: 'memory' });
    // It speaks WebSockets, and no PostgreSQL.
    const url = cluster.bootstrap.replace('ws:', 'postgres:');
    const config = { kind: 'postgres', topics: 't', group: 'g', url, retryMs: 0 };
    await sink(cluster.client(), config).catch(({ code, message }) => console.log(code, message));
    await cluster.stop();`;
  writeFileSync(join(project, 'sink.js'), source);
  const start = () => run(project, process.execPath, 'sink.js');
  expect(await start()).toBe('MISSING_PACKAGE this connector needs the package pg: npm install pg\n');
  symlinkSync(join(root, 'node_modules/pg'), join(project, 'node_modules/pg'));
  expect(await start()).toMatch(/^STORE_UNAVAILABLE /);
});

test('Vitest runs a test with a cluster in it', async () => {
  cpSync(join(root, 'docs/examples/testing'), join(project, 'examples'), { recursive: true });
  symlinkSync(join(root, 'node_modules/vitest'), join(project, 'node_modules/vitest'));
  const output = await run(
    join(project, 'examples/vitest'),
    process.execPath,
    join(root, 'node_modules/vitest/vitest.mjs'),
    'run',
    '--testTimeout=60000',
  );
  expect(output).toMatch(/Tests +(\d+) passed \(\1\)/);
});

const CLIENT = `
  import { json, Odradek } from 'odradek';
  const producer = new Odradek({ bootstrap: 'ws://127.0.0.1:7001' }).producer({ value: json<{ a: number }>() });
  export const sent = producer.send({ topic: 't', value: { a: 1 } });
  // @ts-expect-error: the types are there, so this is none of them.
  export const refused = producer.send({ topic: 't', value: { a: 'text' } });`;
const TEST = `
  import { startCluster } from 'odradek/testing';
  export const leader = (await startCluster({ nodes: 3, topics: ['t'] })).leaderOf('t');`;
const SINK = `
  import { sink, type SinkConfig } from 'odradek/sinks';
  const config: SinkConfig = { kind: 'postgres', topics: 'orders', group: 'g', url: 'postgres://127.0.0.1/shop' };
  export const running = sink(new Odradek({ bootstrap: 'ws://127.0.0.1:7001' }), config);
  // @ts-expect-error: this kind has no index.
  export const wrong: SinkConfig = { ...config, index: 'orders' };`;
/** A client's type is the same in both kinds of module, although its class has private fields. */
const COMMON_JS = `
  import { Odradek } from 'odradek';
  export const client = new Odradek({ bootstrap: 'ws://127.0.0.1:7001' });`;
const MIXED = `
  import { client } from './client.cjs';
  export const same: Odradek = client;`;
const NEST = `
  import type { ClientProxy } from '@nestjs/microservices';
  import { ClientOdradek } from 'odradek/nest';
  export const proxy: ClientProxy = new ClientOdradek({ client: { bootstrap: 'ws://127.0.0.1:7001' } });`;
const BROWSER = { lib: ['es2022', 'dom'], types: [] };
const NODE = { lib: ['es2022'], types: ['node'], typeRoots: [join(root, 'node_modules/@types')] };

test.each([
  ['a browser, with a bundler', { ...BROWSER, module: 'esnext', moduleResolution: 'bundler' }, CLIENT],
  ['a browser, without one', { ...BROWSER, module: 'nodenext' }, CLIENT],
  ['Node.js', { ...NODE, module: 'nodenext' }, CLIENT + TEST + SINK],
  ['Node.js, with CommonJS and Nest 12', { ...NODE, module: 'node16' }, CLIENT + SINK + MIXED + NEST],
])('its types compile in a strict project for %s', async (_, options, source) => {
  const compilerOptions = { ...options, target: 'es2022', strict: true, skipLibCheck: false, noEmit: true };
  writeFileSync(join(project, 'main.ts'), source);
  writeFileSync(join(project, 'client.cts'), COMMON_JS);
  if (source.includes(NEST))
    symlinkSync(join(root, 'node_modules/@nestjs'), join(project, 'node_modules/@nestjs'));
  writeFileSync(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['main.ts'] }));
  const tsc = join(root, 'node_modules/@typescript/native/bin/tsc');
  // tsc prints its errors to standard output.
  const output = await run(project, process.execPath, tsc).catch(({ stdout }) => stdout);
  expect(output).toBe('');
});
