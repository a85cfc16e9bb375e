/** Checks `odradek/app` as it is built. */
import { readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { run } from '../compat/support.ts';
import { scratchDirectory } from '../scratch.ts';

test('the example of the guide and 200 further resources compile, and keep their types', async () => {
  const directory = scratchDirectory('app-types');
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [, example] = /```ts\n(.*?);\n```/s.exec(readFileSync('docs/guides/applications.md', 'utf8')) ?? [];
  const steps = Array.from(
    { length: 50 },
    (_, n) => `
      .topic('t${n}', { value: z.object({ f${n}: z.string() }) })
      .table('c${n}', { value: typed<{ id${n}: number }>() })
      .queue('q${n}', { value: z.object({ f${n}: z.string() }) })
      .view('v${n}', ({ t${n} }, { count }) => t${n}.groupBy((t) => t.f${n}).aggregate('n', { n${n}: count() }))
      .worker('q${n}', (job, { app }) => app.topics.t${n}.send({ value: job.value }))`,
  );
  const source = `${example.replace('export default', 'const app =')}${steps.join('')};
    const { queues, views } = app.connect();
    (await views.v49.get('a'))?.value.n49 satisfies number | undefined;
    // @ts-expect-error
    queues.q0.add({ f1: '' });`;
  const compilerOptions = {
    strict: true,
    noEmit: true,
    skipLibCheck: true,
    module: 'nodenext',
    types: ['node'],
    typeRoots: [resolve('node_modules/@types')],
    paths: { 'odradek/app': [resolve('dist/app/index.d.ts')], zod: [resolve('node_modules/zod/index.d.ts')] },
  };
  writeFileSync(join(directory, 'app.mts'), source);
  writeFileSync(join(directory, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
  // The compiler that is written in JavaScript has a limited stack, and editors still use it.
  const { status, stdout, stderr } = await run(resolve('node_modules/.bin/tsc6'), [
    '-p',
    directory,
    '--diagnostics',
  ]);
  expect(status, stdout + stderr).toBe(0);
  expect(Number(/Instantiations: +(\d+)/.exec(stdout)?.[1])).toBeLessThan(1_000_000);
});

test('importing a declaration loads neither streams nor connectors', async () => {
  const { metafile } = await build({
    entryPoints: ['src/app/index.ts'],
    bundle: true,
    write: false,
    metafile: true,
    platform: 'node',
    format: 'esm',
    plugins: [
      {
        name: 'static-imports',
        setup: ({ onResolve }) =>
          onResolve({ filter: /^/ }, ({ kind }) => (kind === 'dynamic-import' ? { external: true } : null)),
      },
    ],
  });
  const files = Object.keys(metafile.inputs);
  expect(files).toContain('src/app/handles.ts');
  expect(
    files.filter((file) =>
      /^src\/(streams|connectors\/(sinks|sources)|app\/(run|apply))\/|\/pg\//.test(file),
    ),
  ).toEqual([]);
});
