// Runs the application in app/ with the packed build, in Jest and in bundlers. install.long.test.ts shows that an
// installation from git has the same files.

import { once } from 'node:events';
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  renameSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { dirname, join } from 'node:path';
import { beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { npmProject } from '../compat/client-packages.ts';
import { scratchDirectory } from '../scratch.ts';
import { outputOf, packBuild, projectWith, root, run } from './support.ts';

vi.setConfig({ testTimeout: 300_000, hookTimeout: 300_000 });

const node = process.execPath;

const tools = npmProject('webpack@5.114.4', 'publint@0.3.25', '@arethetypeswrong/cli@0.18.5');
// Nest 12 consists of ES modules, which Jest cannot load with its default settings.
const nest = npmProject(
  'jest@30.5.2',
  'jest-environment-jsdom@30.5.2',
  'ts-jest@29.4.15',
  'typescript@5.9.3',
  '@types/jest@30.0.0',
  '@nestjs/common@11.2.14',
  '@nestjs/core@11.2.14',
  '@nestjs/microservices@11.2.12',
  'reflect-metadata@0.2.2',
  'rxjs@7.8.2',
);

const PORTABLE = {
  codecs: ['gzip', 'snappy', 'lz4', 'zstd'],
  rows: 4,
  schemas: ['avro', 'json', 'protobuf'],
};
/** The result of app/scenarios.cjs in an application that has installed `pg`, but not the AWS SDK. */
const IN_NODE = {
  ...PORTABLE,
  stored: 4,
  runs: 1,
  shout: 'TEA',
  declared: { sold: 1 },
  statements: 1,
  postgres: expect.stringMatching(/^STORE_UNAVAILABLE /),
  s3: 'MISSING_PACKAGE this connector needs the package @aws-sdk/client-s3: npm install @aws-sdk/client-s3',
  backend: 'waiting',
  functions: ['function', 'function'],
};

function link(from: string | undefined, to: string, ...packages: string[]): void {
  for (const name of packages) {
    mkdirSync(dirname(join(to, 'node_modules', name)), { recursive: true });
    symlinkSync(join(String(from), 'node_modules', name), join(to, 'node_modules', name));
  }
}

let home = '';
let tarball = '';
let app = '';
let installedKiB = 0;

beforeAll(async () => {
  home = scratchDirectory('odradek-tools-');
  tarball = await packBuild(home);
  app = await projectWith(join(home, 'app'), tarball);
  installedKiB = Number.parseInt(await run(app, 'du', '-sk', '--apparent-size', 'node_modules'), 10);
  cpSync(join(import.meta.dirname, 'app'), app, { recursive: true });
  // The suffix keeps our own compiler and linter, which allow no decorators, away from the file.
  renameSync(join(app, 'nest/src/billing.spec.ts.txt'), join(app, 'nest/src/billing.spec.ts'));
  link(root, app, '@opentelemetry/api', 'esbuild', 'pg', 'react', 'react-dom', 'vite');
  link(tools, app, 'webpack');
  link(nest, app, '@nestjs', '@types', 'jest-environment-jsdom', 'rxjs', 'ts-jest');
  return () => rmSync(home, { recursive: true });
});

test('the package and its dependencies have less than 55 MiB', () => {
  expect(installedKiB).toBeLessThan(55 * 1024);
});

describe.skipIf(!nest)('Jest', () => {
  const jest = join(String(nest), 'node_modules/jest/bin/jest.js');
  const PASSED = /^Tests: +(\d+) passed, \1 total$/m;

  test('runs every entry point with its default settings, and a NestJS test through ts-jest', async () => {
    const cwd = join(app, 'jest');
    rmSync(join(cwd, 'result.json'), { force: true });
    expect((await outputOf(cwd, node, jest)).stderr).toMatch(PASSED);
    expect(JSON.parse(readFileSync(join(cwd, 'result.json'), 'utf8'))).toEqual(IN_NODE);
    expect((await outputOf(join(app, 'nest'), node, jest)).stderr).toMatch(PASSED);
  });

  test("renders the React hooks in the manual's jsdom environment", async () => {
    const file = 'jsdom-environment.cjs';
    cpSync(join(root, 'docs/examples/testing/jest', file), join(app, 'jsdom', file));
    expect((await outputOf(join(app, 'jsdom'), node, jest)).stderr).toMatch(PASSED);
  });

  test('loads and mocks the entry points for browsers in the standard jsdom environment', async () => {
    expect((await outputOf(join(app, 'stock-jsdom'), node, jest)).stderr).toMatch(PASSED);
  });
});

describe.skipIf(!nest)('TypeScript 5', () => {
  /** Compiles one file in a project of its own, and returns the compiler's messages. */
  function compile(source: string, options: object): Promise<string> {
    const cwd = mkdtempSync(join(app, 'types-'));
    const compilerOptions = { noEmit: true, strict: true, target: 'es2023', types: ['node'], ...options };
    link(root, cwd, '@types');
    writeFileSync(join(cwd, 'package.json'), '{}');
    writeFileSync(join(cwd, 'main.ts'), source);
    writeFileSync(join(cwd, 'tsconfig.json'), JSON.stringify({ compilerOptions }));
    return run(cwd, node, join(String(nest), 'node_modules/typescript/bin/tsc'));
  }

  test("compiles the NestJS guide's service and jobs with the options of a new Nest 11 project", async () => {
    const guide = readFileSync(join(root, 'docs/guides/nestjs.md'), 'utf8');
    const [service = '', jobs = ''] = Array.from(guide.matchAll(/^```ts\n(.*?)^```$/gms), ([, code]) => code);
    expect(jobs).toContain('Queue<');
    // Nest 11 projects are CommonJS, which has no top-level await.
    const source = service.replace(/^const server = .*/ms, 'async function bootstrap() {\n$&}\n') + jobs;
    const options = {
      module: 'nodenext',
      isolatedModules: true,
      emitDecoratorMetadata: true,
      experimentalDecorators: true,
      skipLibCheck: true,
    };
    expect(await compile(source, options)).toBe('');
  });

  test('accepts the backend as the default one of BullMQ', async () => {
    const source = `
      import { setDefaultBackendFactory } from 'bullmq';
      import { odradekBackend } from 'odradek/bullmq';
      setDefaultBackendFactory(odradekBackend({ bootstrap: 'ws://127.0.0.1:7001' }));
      // @ts-expect-error: a backend factory is no number.
      export const wrong: number = odradekBackend({ bootstrap: 'ws://127.0.0.1:7001' });`;
    const paths = { bullmq: [join(root, 'node_modules/bullmq/dist/esm/index.d.ts')] };
    expect(await compile(source, { module: 'nodenext', skipLibCheck: true, paths })).toBe('');
  });

  test('checks the declarations under node10, without esModuleInterop or skipLibCheck', async () => {
    const entries = [
      'app',
      'live',
      'otel',
      'outbox',
      'react',
      'schema',
      'sinks',
      'sources',
      'streams',
      'testing',
    ];
    const source = `
      export * from 'odradek';
      ${entries.map((entry) => `export * as ${entry} from 'odradek/${entry}';`).join('\n')}
      import type { Subscription, Table } from 'odradek/live';
      import type { ReaderView } from 'odradek/react';
      export const codeOf = (reader: ReaderView | Subscription | Table): string | undefined => reader.error?.code;`;
    const paths = { react: [join(root, 'node_modules/@types/react')] };
    expect(await compile(source, { module: 'commonjs', moduleResolution: 'node10', paths })).toBe('');
  });
});

describe.skipIf(!nest)('ES modules and CommonJS in one process', () => {
  test('import and require return the same objects in Node.js', async () => {
    const program = `
      const [imported, required] = [await import('./imported.mjs'), (await import('./required.cjs')).default];
      const same = ([entry, module]) => Object.keys(module).every((name) => module[name] === required[entry][name]);
      console.log(Object.entries(imported).filter(same).map(([entry]) => entry).join());`;
    const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
    const entries = Object.keys(exports).map((path) => path.slice(2) || 'odradek');
    const same = await run(app, node, '--input-type=module', '--eval', program);
    // These two entries have no exports to compare.
    expect([...same.trim().split(','), 'package.json', 'bullmq/register'].sort()).toEqual(entries.sort());
  });

  test('errors and clients work across both forms where Node.js cannot require an ES module', async () => {
    const output = await run(app, node, '--no-experimental-require-module', 'both-forms.mjs');
    expect(JSON.parse(output)).toEqual(IN_NODE);
  });
});

describe.skipIf(!tools || !nest)('bundlers', () => {
  /** Bundles into a directory from which the application's packages cannot be resolved, as for AWS Lambda. */
  async function bundle(bundler: string, target: string): Promise<string> {
    const outdir = join(home, `${bundler}-${target}`);
    const { stdout, stderr } = await outputOf(app, node, 'bundle.mjs', bundler, target, outdir);
    // webpack reports the optional peers that are not installed.
    const warnings = (stdout + stderr).replace(
      /^Module not found: .*'(@aws-sdk|@google|@opensearch|hyparquet|pg-native).*\n/gm,
      '',
    );
    expect(warnings).toBe('');
    return outdir;
  }

  describe.each(['esbuild', 'webpack', 'vite'])('%s', (bundler) => {
    test.each([
      ['esm', 'main.mjs'],
      ['cjs', 'main.cjs'],
    ])('bundles every entry point as %s, and the bundle runs on its own', async (format, main) => {
      const outdir = await bundle(bundler, format);
      link(nest, outdir, '@nestjs');
      // esbuild cannot turn the `require` calls of pg into imports.
      const isBroken = bundler === 'esbuild' && format === 'esm';
      const postgres = isBroken ? expect.stringContaining('mark it as external') : IN_NODE.postgres;
      expect(JSON.parse(await run(outdir, node, main))).toEqual({ ...IN_NODE, postgres });
    });

    test.skipIf(!chromium)('bundles a page that runs in Chromium', async () => {
      const outdir = await bundle(bundler, 'browser');
      writeFileSync(
        join(outdir, 'index.html'),
        '<main></main><script type="module" src="/main.js"></script>',
      );
      await using cluster = await startCluster({ config: { allowedOrigins: ['*'] } });
      const origin = await serve(outdir);
      const browser = await launch();
      onTestFinished(() => browser.close());
      const page = await browser.newPage();
      await page.goto(`${origin}/index.html`);
      const errors = collectPageErrors(page);
      expect(await page.evaluate(`run('${cluster.bootstrap}', 'page')`)).toEqual(PORTABLE);
      await expect.poll(() => page.textContent('main')).toBe('4 rows');
      expect(errors).toEqual([]);
    });
  });
});

async function serve(directory: string): Promise<string> {
  const server = createServer(({ url = '' }, response) => {
    const file = join(directory, url);
    if (!existsSync(file)) return response.writeHead(204).end();
    response.setHeader('content-type', url.endsWith('.js') ? 'text/javascript' : 'text/html');
    return response.end(readFileSync(file));
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}

describe.skipIf(!tools)('package linters', () => {
  const lint = (name: string, ...args: string[]) =>
    run(home, join(String(tools), 'node_modules/.bin', name), tarball, ...args);

  test('publint reports no error or warning', async () => {
    expect(await lint('publint', '--strict', '--level', 'warning')).toContain('All good');
  });

  test('attw finds the types under node10, node16 and bundler, from both kinds of module', async () => {
    expect(await lint('attw', '--no-definitely-typed')).toContain('No problems found');
  });
});
