/** Switches programs that do not mention Odradek, in a project that has three copies of BullMQ. */
import { spawnSync } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { condaProgram, npmProject } from '../../compat/client-packages.ts';
import { VALKEY_VERSION, Valkey } from '../../counterparts/valkey.ts';
import { outputOf, root } from '../../package/support.ts';
import { useCluster } from './support.ts';

const { version } = createRequire(import.meta.url)('bullmq/package.json');
const current = npmProject(`bullmq@${version}`, 'ioredis@6.2.0');
const earlier = npmProject('bullmq@5.56.0');
const hasValkey = condaProgram('valkey-server', VALKEY_VERSION, 'valkey-server');
const hasBun = spawnSync('bun', ['--version']).status === 0;
const NODE = process.execPath;
const REGISTER = 'odradek/bullmq/register';

/** `earlier` is BullMQ 5, and `library` has its own copy of version 6. */
const filesFor = (port: number) => ({
  'options.cjs': `module.exports = { connection: { host: '127.0.0.1', port: ${port} }, prefix: process.env.PREFIX };`,
  'queues.mjs': `import { Queue } from 'bullmq';
    import { createRequire } from 'node:module';
    const options = createRequire(import.meta.url)('./options.cjs');
    export const imported = new Queue('out', options);`,
  'node_modules/library/index.js': `const { Queue } = require('bullmq/dist/cjs/classes/queue');
    exports.open = (options) => new Queue('nested', options);`,
  'processor.mjs': `import { imported } from './queues.mjs';
    export default async (job) => void (await imported.add(job.name, {}));`,
  'program.cjs': `const { Queue, Worker } = require('bullmq');
    const options = require('./options.cjs');
    const own = { execArgv: [], env: { PREFIX: options.prefix } };
    const sandboxes = { fork: {}, thread: { useWorkerThreads: true }, ownFork: { workerForkOptions: own },
      ownThread: { useWorkerThreads: true, workerThreadsOptions: own } };
    module.exports = async (imported) => {
      const [nested, input] = [require('library').open(options), new Queue('in', options)];
      await Promise.all([imported.add('imported', {}), nested.add('nested', {})]);
      for (const name of process.argv.slice(2)) {
        await input.add(name, {});
        const worker = new Worker('in', __dirname + '/processor.mjs', { ...options, ...sandboxes[name] });
        await new Promise((resolve, reject) => worker.on('completed', resolve).on('failed', (_, error) => reject(error)));
        await worker.close();
      }
      await Promise.all([imported.close(), nested.close(), input.close()]);
    };`,
  'main.mjs': `import { imported } from './queues.mjs'; import run from './program.cjs'; await run(imported);`,
  'main.cjs': `require('./program.cjs')(new (require('bullmq').Queue)('out', require('./options.cjs')));`,
  'first-import.mjs': `import '${REGISTER}'; import './main.mjs';`,
  'one-line.mjs': `import { imported } from './queues.mjs';
    import run from './program.cjs';
    import { setDefaultBackendFactory } from 'bullmq';
    import { odradekBackend } from 'odradek/bullmq';
    setDefaultBackendFactory(odradekBackend({ bootstrap: process.env.ODRADEK_BOOTSTRAP }));
    await run(imported);`,
  // Node.js evaluates such source without its CommonJS loader. Yarn's Plug'n'Play does this on some versions.
  'source-hook.mjs': `import { readFileSync } from 'node:fs';
    export async function load(url, context, next) {
      const loaded = await next(url, context);
      const isSupplied = loaded.format === 'commonjs' && url.includes('/bullmq/dist/cjs/');
      return isSupplied ? { ...loaded, source: readFileSync(new URL(url)) } : loaded;
    }`,
  'loader.mjs': `import { register } from 'node:module'; register('./source-hook.mjs', import.meta.url);`,
  'early.cjs': `const queue = new (require('bullmq').Queue)('early', require('./options.cjs'));
    queue.add('early', {}).then(() => queue.close());`,
  'late.cjs': `require('./early.cjs'); require('${REGISTER}');`,
  'late.mjs': `import './early.cjs'; import '${REGISTER}';`,
  'mixed.mjs': `import '${REGISTER}'; import './early.cjs';`,
  'old.mjs': `import 'earlier';`,
});

describe.skipIf(!current || !earlier || !hasValkey || !hasBun)('a program', { timeout: 120_000 }, () => {
  const bull = useCluster();
  let directory: string;
  let project: string;
  let valkey: Valkey;
  const run = (prefix: string, ...command: string[]) =>
    outputOf(project, 'env', `PREFIX=${prefix}`, `ODRADEK_BOOTSTRAP=${bull.cluster().bootstrap}`, ...command);

  beforeAll(async () => {
    directory = mkdtempSync(join(tmpdir(), 'odradek-register-'));
    valkey = await Valkey.start();
    project = join(directory, 'app');
    for (const path of ['bullmq/package.json', 'bullmq/dist/cjs'])
      cpSync(
        join(`${current}`, 'node_modules', path),
        join(project, 'node_modules/library/node_modules', path),
        { recursive: true, filter: (file) => !/\.(map|lua|sql)$/.test(file) },
      );
    symlinkSync(join(`${current}`, 'node_modules'), join(directory, 'node_modules'));
    symlinkSync(join(`${earlier}`, 'node_modules/bullmq'), join(project, 'node_modules/earlier'));
    symlinkSync(root, join(project, 'node_modules/odradek'));
    for (const [name, text] of Object.entries(filesFor(valkey.port)))
      writeFileSync(join(project, name), text);
  });
  afterAll(async () => {
    await valkey.stop();
    rmSync(directory, { recursive: true });
  });

  test.for([
    ['import', [NODE, '--import', REGISTER, 'main.mjs'], ['fork', 'thread', 'ownFork', 'ownThread']],
    ['require', [NODE, '--require', REGISTER, 'main.cjs'], ['fork', 'thread']],
    ['statement', [NODE, 'first-import.mjs'], ['fork', 'thread']],
    [
      'loader',
      [NODE, '--disable-warning=DEP0205', '--import', './loader.mjs', '--import', REGISTER, 'main.mjs'],
      ['fork'],
    ],
    ['bun-import', ['bun', '--preload', REGISTER, 'main.mjs'], ['fork', 'thread', 'ownFork', 'ownThread']],
    ['bun-require', ['bun', '--preload', REGISTER, 'main.cjs'], []],
    ['bun-statement', ['bun', 'first-import.mjs'], ['fork', 'thread']],
  ] as const)(
    'is switched with its imports, sandboxes and nested copies: %s',
    async ([prefix, args, sandboxes]) => {
      expect((await run(prefix, ...args, ...sandboxes)).stderr).toBe('');
      const jobs = await bull.queue('out', { prefix }).getWaiting();
      expect(jobs.map(({ name }) => name)).toEqual(['imported', ...sandboxes]);
      expect(await bull.queue('nested', { prefix }).count()).toBe(1);
    },
  );

  test.for([NODE, 'bun'])(
    'that sets the factory itself is warned of all that still uses Redis: %s',
    async (runtime) => {
      const { stderr } = await run('line', runtime, 'one-line.mjs', 'fork');
      expect(stderr.match(/odradek\/bullmq: .*/g)).toEqual([
        expect.stringMatching(/line:out still uses Redis, because it was created before the switch/),
        expect.stringMatching(/line:nested still uses Redis, because the copy of BullMQ in \S+library/),
        expect.stringMatching(/processor.mjs does not inherit/),
      ]);
    },
  );

  test.for([
    [NODE, 'late.cjs'],
    [NODE, 'late.mjs'],
    ['bun', 'late.mjs'],
    ['bun', 'mixed.mjs'],
  ])('is warned of a job that it began to add before the switch: %s %s', async (command) => {
    const { stderr } = await run('late', ...command);
    expect(stderr.match(/odradek\/bullmq: .*/g)).toEqual([
      expect.stringMatching(
        /late:early still uses Redis, because it was created before the switch.*--preload/,
      ),
    ]);
  });

  test('is warned of BullMQ 5', async () => {
    const { stderr } = await run('old', NODE, '--import', REGISTER, 'old.mjs');
    expect(stderr).toMatch(/BullMQ 5\S+ in \S+bullmq cannot be switched, so its jobs stay in Redis/);
  });
});
