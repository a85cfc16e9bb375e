/** Runs `odradek init`, `dev FILE` and `run FILE` as processes, in projects outside the checkout. */

import { cpSync, renameSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../../src/cli/cluster/free-ports.ts';
import { Odradek } from '../../../src/client/node.ts';
import { hasPostgres, Postgres } from '../../counterparts/postgres.ts';
import { installedDependencies, run } from '../../package/support.ts';
import { root } from '../support/bin.ts';
import { startDev } from '../support/dev.ts';
import { Project } from './project.ts';

const SLOW = { timeout: 240_000 };
const DEV = ['dev', 'app.ts', '--set', 'port=0', '--set', 'kafka.port=', '--set', 'registry.port='];
const RUNNING = /shop is running/;
const STOPPED = /starts again when you change a file/;

const declaration = (steps: string, prelude = '') => `import { defineApp, typed } from 'odradek/app';
${prelude}
const value = typed();
export default defineApp({ name: 'shop', edition: 2027 })${steps};`;

function connect(bootstrap: string) {
  const client = new Odradek({ edition: 2027, bootstrap });
  onTestFinished(() => client.close({ timeoutMs: 0 }));
  return client;
}

test.each(['module', 'commonjs'])(
  'a command loads TypeScript with paths from a project of the type %s',
  SLOW,
  async (type) => {
    const project = new Project({
      'api/package.json': JSON.stringify({ type }),
      'api/tsconfig.json': '{ "compilerOptions": { "paths": { "@/*": ["./lib/*"] } } } // A comment',
      'api/lib/names.ts': "export enum Topic { Orders = 'orders' }",
      'api/app.ts': declaration(
        `.topic(Topic.Orders, { value }).outbox({ topics: ['orders'] })
           .view('counts', ({ orders }, { count }) => orders.groupBy(String).aggregate('n', { n: count() }))`,
        "import { Topic } from '@/names'; setInterval(() => {}, 1000);",
      ),
    }).link();
    const ended = await project.start(['apply', 'api/app.ts', '--sql']).ended;
    expect(ended).toEqual({ status: 0, output: expect.stringContaining('shop_outbox') });
    expect(ended.output).not.toContain('Warning');
  },
);

test.each([
  [{}, /NO_FILE.*\n.*odradek init/],
  [{ 'app.ts': 'export default {}' }, /NO_APPLICATION.*\n.*export default defineApp/],
  [{ 'app.ts': 'type A = 1;\n\nthrow new Error("broken")' }, /LOAD_FAILED.*broken\n.*app\.ts:3:/],
])('the files %j are rejected with the cause', SLOW, async (files, message) => {
  const ended = await new Project(files).start(['run', 'app.ts']).ended;
  expect(ended).toEqual({ status: 2, output: expect.stringMatching(message) });
});

test('a .cts file loads, and decorator metadata that tsx omits is reported', SLOW, async () => {
  const project = new Project({
    'base.json': '{ "compilerOptions": { "emitDecoratorMetadata": true } }',
    'tsconfig.json': '{ "extends": "./base" }',
    'app.cts': declaration(".topic('orders', { value }).outbox({ topics: ['orders'] })"),
  }).link();
  expect(await project.start(['apply', 'app.cts', '--sql']).ended).toEqual({
    status: 0,
    output: expect.stringMatching(/ignores emitDecoratorMetadata.*shop_outbox/s),
  });
});

test('apply and run use the cluster of .env, and name it', SLOW, async () => {
  const [first, second] = await Promise.all([startDev(), startDev()]);
  const project = new Project({
    '.env': `ODRADEK_BOOTSTRAP=${first.bootstrap}\nQUEUE=jobs`,
    'app.ts': declaration(
      '.queue(name, { value }).worker(name, () => {})',
      "const name = process.env.QUEUE ?? 'unset';",
    ),
  }).link();
  const { output } = await project.start(['apply', 'app.ts']).ended;
  expect(output).toContain(`shop uses the cluster ${first.bootstrap}`);
  expect(output).toContain('create queue jobs');
  expect(await project.start(['run', 'app.ts']).printed(/"bootstrap":"(.*?)".*is running/s)).toBe(
    first.bootstrap,
  );
  const other = await project.start(['apply', 'app.ts', '--check', '--bootstrap', second.bootstrap]).ended;
  expect(other.output).toMatch(/\.env is ignored.*create queue unset/s);
});

test.skipIf(!hasPostgres)(
  'dev follows .env and an extended tsconfig, and waits for a table',
  SLOW,
  async () => {
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    const project = new Project({
      'base.json': '{}',
      'tsconfig.json': '{ "extends": ["./base.json"] }',
      'app.ts': declaration(
        `.table('people', { value }).queue('jobs', { value, replicationFactor: 3 }).outbox({ queues: ['jobs'] })
       .worker('jobs', () => new Promise(() => console.log('working')))`,
      ),
    }).link();
    const dev = project.start(DEV);
    const client = connect(await dev.printed(/bootstrap: (\S+)/));
    await dev.printed(/set DATABASE_URL in the shell or in \.env/);
    project.save('.env', `DATABASE_URL=${postgres.url}\nODRADEK_USER=shop\nODRADEK_PASSWORD=elsewhere`);
    await dev.printed(/the database postgres at 127\.0\.0\.1.*until a migration creates public\.people/s);
    await postgres.sql('CREATE TABLE people (id text PRIMARY KEY)');
    await dev.printed(RUNNING);
    await client.queue('jobs').add(1);
    await dev.printed(/working/);
    project.save('base.json', '{ "compilerOptions": {} }');
    expect(await dev.printed(/Reloading(.*)shop is running/s)).not.toContain('LOCK_LOST');
  },
);

test('without tsx, TypeScript fails with the remedy, and JavaScript loads', SLOW, async () => {
  const project = new Project({ 'app.ts': '', 'app.mjs': declaration('') }).link();
  const home = join(project.directory, 'copy');
  for (const name of ['bin', 'dist/programs', 'package.json', ...installedDependencies()])
    cpSync(join(root, name), join(home, name), { recursive: true });
  expect(await project.start(DEV, { home }).ended).toEqual({
    status: 2,
    output: expect.stringMatching(/MISSING_PACKAGE.*\n.*npm install tsx/),
  });
  expect(await project.start(['apply', 'app.mjs', '--sql'], { home }).ended).toMatchObject({ status: 0 });
});

test.each([{}, { 'package.json': '{ "type": "commonjs" }' }])(
  'init beside %j writes an application that passes its type check and its test',
  SLOW,
  async (files) => {
    const project = new Project(files).link('.bin', '@types');
    expect(await project.start(['init']).ended).toMatchObject({ status: 0 });
    expect(await run(project.directory, 'npm', 'test')).toMatch(/pass 1\n/);
  },
);

test('dev reloads imported files, survives their mistakes, and leaves no process', SLOW, async () => {
  const project = new Project({
    'app.ts': declaration(
      ".topic('theirs', { value, external: true }).queue('jobs', { value }).worker('jobs', () => ({ word, pid: process.pid }))",
      "import { word } from './lib/word'; setInterval(() => {}, 1000);",
    ),
    'lib/word.ts': 'export const word = ;',
  }).link();
  const dev = project.start(DEV);
  const queue = connect(await dev.printed(/bootstrap: (\S+)/)).queue<number, { word: string; pid: number }>(
    'jobs',
  );
  async function edit(file: string, word: string): Promise<number> {
    project.save(file, `export const word = '${word}';`);
    await dev.printed(RUNNING);
    await queue.add(0, { jobId: word });
    const result = await queue.waitForJob(word);
    expect(result.word).toBe(word);
    return result.pid;
  }
  await dev.printed(/word\.ts:1:/);
  await dev.printed(STOPPED);
  const first = await edit('lib/word.ts', 'one');
  await edit('lib/word.ts', 'two');
  expect(() => process.kill(first, 0)).toThrow('ESRCH');

  project.save('lib/word.ts', "console.log('spinning'); for (;;);");
  await dev.printed(/spinning/);
  project.save('lib/word.ts', "export { word } from '../later/word';");
  await dev.printed(STOPPED);
  await edit('later/word.ts', 'three');
  expect(await queue.waitForJob('one')).toMatchObject({ word: 'one' });

  const link = join(project.directory, 'lib/word.ts');
  for (const word of ['four', 'five']) {
    project.save(`later/${word}.ts`, `export { word } from './word'; console.log('${word}');`);
    symlinkSync(`../later/${word}.ts`, `${link}~`);
    renameSync(`${link}~`, link);
    await dev.printed(new RegExp(`${word}.*is running`, 's'));
  }
  await edit('later/word.ts', 'six');

  dev.child.kill('SIGKILL');
  expect((await dev.ended).output.match(/Odradek is ready/g)).toHaveLength(1);
});

test.skipIf(!hasPostgres)(
  'dev --reset starts over once, also after the node has lost its data',
  SLOW,
  async () => {
    const postgres = await Postgres.start();
    onTestFinished(() => postgres.stop());
    await postgres.sql("CREATE TABLE people (id text PRIMARY KEY); INSERT INTO people VALUES ('ada')");
    const shop = (partitions: number) =>
      declaration(`.topic('orders', { value, partitions: ${partitions} }).table('people', { value })
      .view('ids', ({ people }) => people.filter(({ id }) => id !== 'ada'))
      .sink('copy', { from: 'people', postgres: { table: 'copy' } })`);
    const project = new Project({ 'app.ts': shop(2) }).link();
    async function during(args: string[], work: (dev: ReturnType<Project['start']>) => Promise<unknown>) {
      const dev = project.start([...DEV, ...args], { env: { DATABASE_URL: postgres.url } });
      await work(dev);
      dev.child.kill('SIGINT');
      expect(await dev.ended).toMatchObject({ status: 0 });
      return (await dev.ended).output;
    }
    async function copies(id: string): Promise<void> {
      await postgres.sql(`INSERT INTO people VALUES ('${id}')`);
      await expect.poll(() => postgres.sql('SELECT id FROM copy'), { timeout: 60_000 }).toContain(id);
    }

    await during([], async ({ printed }) => {
      await printed(RUNNING);
      await copies('bob');
      project.save('app.ts', shop(2).replace('partitions: 2', "configs: { typo: '1' }"));
      expect(await printed(/(typo.*)starts again/s)).not.toContain('--reset');
      project.save('app.ts', shop(1));
      await printed(/cannot be reduced.*\n.*--reset/);
    });
    const output = await during(['--reset'], async ({ printed }) => {
      await printed(RUNNING);
      project.save('app.ts', `${shop(1)}\n`);
      await printed(RUNNING);
      await copies('cy');
    });
    expect(output.match(/delete topic orders/g)).toHaveLength(1);
    await during(['--reset', '--set', 'dataDir=other'], ({ printed }) =>
      printed(RUNNING).then(() => copies('di')),
    );
  },
);

test('run reports its health, finishes its job after SIGTERM, and outlives a part', SLOW, async () => {
  const { bootstrap } = await startDev('createTopicsOnUse=false');
  const client = connect(bootstrap);
  const project = new Project({
    'app.ts': declaration(
      `.queue('jobs', { value }).topic('orders', { value })
       .view('counts', ({ orders }, { count }) => orders.groupBy((order) => order.no.such).aggregate('n', { n: count() }))
       .worker('jobs', () => new Promise((done) => { process.stdin.once('data', () => done('finished')); console.log('working'); }))`,
      'setInterval(() => {}, 1000);',
    ),
  }).link();
  const start = (command: string, ...args: string[]) =>
    project.start([command, 'app.ts', '--bootstrap', bootstrap, ...args]);
  const exit = (status: number, text: string) => ({ status, output: expect.stringContaining(text) });
  expect(await start('run').ended).toEqual(exit(1, 'odradek apply'));
  expect(await start('apply').ended).toEqual(exit(0, 'create queue jobs'));
  expect(await start('run', '--only', 'workers,typo').ended).toEqual(exit(2, 'no part "typo"'));
  expect(await start('run', '--only', 'sinks').ended).toEqual(exit(2, 'has no sinks'));

  const port = (await freeBasePort(1)) + 1;
  const workers = start('run', '--only', 'workers', '--metrics-port', `${port}`);
  const probe = (path: string) => fetch(`http://127.0.0.1:${port}/${path}`);
  await workers.printed(/is running/);
  expect(await (await probe('readyz')).json()).toMatchObject({ ok: true, parts: [{ name: 'jobs' }] });
  const queue = client.queue('jobs');
  await queue.add(1, { jobId: 'a' });
  await workers.printed(/working/);
  workers.child.kill('SIGTERM');
  await expect.poll(async () => (await probe('readyz')).status).toBe(503);
  expect((await probe('healthz')).status).toBe(200);
  workers.child.stdin.write('go');
  expect(await workers.ended).toEqual(exit(0, 'has stopped'));
  expect(await queue.waitForJob('a')).toBe('finished');

  const all = start('run', '--metrics-port', `${port}`, '--shutdown-timeout-ms', '500');
  await all.printed(/is running/);
  await client.producer().send({ topic: 'orders', value: '{}' });
  await all.printed(/A part of the application has failed/);
  expect(await start('run', '--only', 'counts').ended).toEqual(exit(1, 'the view counts has failed'));
  expect((await probe('readyz')).status).toBe(503);
  // The worker still runs, and this job never finishes.
  await queue.add(2);
  await all.printed(/working/);
  all.child.kill('SIGTERM');
  expect(await all.ended).toEqual(exit(1, 'the view counts has failed'));
});
