import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { outputOf, root, run } from './support.ts';

const node = process.execPath;

/** Runs code, and returns the CommonJS files that it has loaded. */
const loadedBy = (code: string): Promise<string> =>
  run(
    root,
    node,
    '--eval',
    `process.on('exit', () => console.log(Object.keys(require.cache).join())); ${code}`,
  );

test.each([
  ['the ES modules', "import('odradek/testing')"],
  ['the CommonJS build', "require('./dist/cjs/testing/index.cjs')"],
])('%s of a test cluster use the installed ws and pino, and no addon of msgpackr', async (_, code) => {
  const start = '.then(({ startCluster }) => startCluster({ logger: "pretty" })).then((each) => each.stop())';
  const loaded = await loadedBy(`Promise.resolve(${code})${start}`);
  for (const name of ['ws', 'pino']) expect(loaded).toContain(`node_modules/${name}/`);
  expect(loaded).not.toContain('msgpackr-extract');
});

test('the programs require the dependencies that they use', () => {
  const program = readFileSync(join(root, 'dist/programs/odradek.cjs'), 'utf8');
  for (const name of ['#ws', '#pino', 'msgpackr/index-no-eval', 'yargs', 'jose', 'zod'])
    expect(program.includes(`"${name}")`), name).toBe(true);
});

test('the commands run if require cannot load ES modules', async () => {
  const flag = '--no-experimental-require-module';
  expect(await run(root, node, flag, 'bin/odradek', 'topics', '--help')).toContain('Show help');
  expect(await run(root, node, flag, 'bin/cluster', '--help')).toContain('Show help');

  const program = readFileSync(join(root, 'dist/programs/odradek.cjs'), 'utf8');
  const { dependencies, peerDependencies } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  const names = Object.keys({ ...dependencies, ...peerDependencies })
    .sort()
    .filter((name) => program.includes(`require("${name}")`));
  const code = `for (const name of ${JSON.stringify(names)}) try { require(name) } catch { console.log(name) }`;
  // `src/cli/compiled.ts` must list each of these.
  expect((await run(root, node, flag, '--eval', code)).match(/\S+/g)).toEqual([
    'hyparquet-writer',
    'jose',
    'oauth4webapi',
    'yargs',
  ]);
});

test('help is in English in every locale, although the installed yargs has translations', async () => {
  const code = "process.env.LC_ALL = 'de_DE.UTF-8'; require('./dist/programs/launch.cjs').launch('odradek')";
  expect(await run(root, node, '--eval', code, 'odradek', 'topics', '--help')).toContain('Show help');
});

test('the build fails if it bundles a library that its list does not name', async () => {
  const check = (name: string) => {
    const inputs = { 'src/a.ts': { imports: [{ path: `node_modules/${name}/index.js` }] } };
    const code = `import('./config/build/libraries.mjs').then((each) => each.checkBundled(${JSON.stringify({ inputs })}))`;
    return outputOf(root, node, '--eval', code);
  };
  await check('yaml');
  await expect(check('@scope/extra')).rejects.toThrow('src/a.ts imports @scope/extra; add it to');
});
