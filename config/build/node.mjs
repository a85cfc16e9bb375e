/** Bundles our source for Node.js, because loading a thousand small modules takes longer than starting a node. */
import { isBuiltin } from 'node:module';
import { dirname, join } from 'node:path';
import { build, transform } from 'esbuild';
import { COMPACT, writeCommonJs } from './commonjs.mjs';
import { EXPORTS, write } from './files.mjs';
import { checkBundled, ES_MODULES_ONLY, EXTERNAL, FALLBACKS, REQUIRE_ALIASES } from './libraries.mjs';
import { buildWithWholeClient } from './whole-client.mjs';

/** A test cluster needs globals that jsdom lacks, and would otherwise fail with a ReferenceError. */
const JSDOM_CHECK = `if (typeof document === 'object' && typeof setImmediate !== 'function')
  throw new Error('odradek/testing requires the globals of Node.js, which jsdom lacks; set testEnvironment to a copy of ' +
    'node_modules/odradek/docs/examples/testing/jest/jsdom-environment.cjs');`;

/** ES modules have no `require`, so a CommonJS package's `require` of a built-in module becomes an import. */
const requiredBuiltins = {
  name: 'required-builtins',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^/ }, ({ path, kind }) =>
      kind === 'require-call' && isBuiltin(path) ? { path, namespace: 'required-builtins' } : undefined,
    );
    onLoad({ filter: /^/, namespace: 'required-builtins' }, ({ path }) => ({
      contents: `import builtin from '${path}'; module.exports = builtin;`,
    }));
  },
};

/** Imports `odradek/live` by name, so that the application's bundler selects its build and includes it once. */
const liveByName = {
  name: 'live-by-name',
  setup({ onResolve }) {
    onResolve({ filter: /\/client\/live\/node\.ts$/ }, () => ({ path: 'odradek/live', external: true }));
  },
};

const common = {
  bundle: true,
  platform: 'node',
  target: 'node26',
  plugins: [requiredBuiltins],
  metafile: true,
  logLevel: 'warning',
};

const options = {
  ...common,
  alias: Object.fromEntries(Object.keys(FALLBACKS).map((name) => [name, `#${name}`])),
  external: [...EXTERNAL, '#*'],
};

export async function bundleNode(outdir = 'dist') {
  const own = [...(await bundleLibrary(outdir)), ...(await bundlePrograms(join(outdir, 'programs')))];
  for (const { metafile } of own) checkBundled(metafile);
  const builds = [...own, ...(await bundleFallbacks(outdir))];
  return { inputs: Object.assign({}, ...builds.map(({ metafile }) => metafile.inputs)) };
}

async function bundleLibrary(outdir) {
  const moduleOptions = { ...options, format: 'esm', write: false };
  const modulePaths = Object.entries(EXPORTS).filter(([path]) => !/^(otel|react)\//.test(path));
  const modules = await buildWithWholeClient(
    {
      ...moduleOptions,
      entryPoints: {
        ...Object.fromEntries(modulePaths.map(([path, source]) => [path, `src/${source}.ts`])),
        'compression/thread': 'src/core/server/apis/compression/thread.ts',
        'log/compaction/thread': 'src/core/storage/log/compaction/thread.ts',
      },
      outdir,
      chunkNames: 'chunks/[name]-[hash]',
      splitting: true,
    },
    'src/client/node.ts',
  );
  // A separate build, because all runtimes use this file and the shared chunks import Node.js modules.
  const otel = await build({
    ...moduleOptions,
    entryPoints: ['src/integrations/otel/index.ts'],
    outfile: join(outdir, 'otel/index.js'),
    platform: 'neutral',
  });
  const react = await build({
    ...moduleOptions,
    entryPoints: ['src/integrations/react/index.ts'],
    outfile: join(outdir, 'react/index.js'),
    platform: 'neutral',
    target: 'es2022',
    plugins: [liveByName],
  });
  const builds = [modules, otel, react];
  for (const file of builds.flatMap(({ outputFiles }) => outputFiles)) await writeBothForms(file, outdir);
  return builds;
}

async function writeBothForms({ path, text }, outdir) {
  // Compacting removes comments, which bundlers need in small browser modules and at the import of addons.
  const isLarge = text.length > (dirname(path).endsWith('chunks') ? 20_000 : 60_000);
  const mayCompact = isLarge && !text.includes('webpackIgnore');
  write(path, mayCompact ? (await transform(text, COMPACT)).code : text);
  // Only the programs start the worker threads, always as ES modules.
  if (path.endsWith('thread.js')) return;
  await writeCommonJs({ path, text }, outdir, /testing[\\/]index\.js$/.test(path) ? JSDOM_CHECK : '');
}

async function bundlePrograms(outdir) {
  const scriptOptions = {
    ...options,
    alias: { ...options.alias, ...REQUIRE_ALIASES },
    outdir,
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
  };
  // V8's code cache works only for scripts, so each bundle is one CommonJS function without dynamic imports.
  // `src/cli/compiled.ts` loads it.
  const programs = await build({
    ...scriptOptions,
    entryPoints: { odradek: 'src/cli/programs.ts', cluster: 'src/cli/cluster.ts' },
    ...COMPACT,
    minifySyntax: true,
    legalComments: 'none',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.dirname': '__dirname', 'import.meta.url': 'programUrl' },
    banner: {
      js: `(function (exports, require, module, __filename, __dirname) {
const programUrl = require('node:url').pathToFileURL(__filename).href;`,
    },
    footer: { js: '})' },
  });
  const launcher = await build({
    ...scriptOptions,
    entryPoints: { launch: 'src/cli/launch.ts', 'import-module': 'src/cli/app/import-module.ts' },
    define: { 'import.meta.dirname': '__dirname' },
  });
  return [programs, launcher];
}

function bundleFallbacks(outdir) {
  const bundle = (contents, file, format) =>
    build({
      ...common,
      ...COMPACT,
      stdin: { contents, resolveDir: '.' },
      outfile: join(outdir, file),
      format,
    });
  return Promise.all([
    ...Object.entries(FALLBACKS).map(([name, source]) => bundle(source, `fallbacks/${name}.js`, 'esm')),
    ...ES_MODULES_ONLY.map((name) => bundle(`export * from '${name}';`, `cjs/fallbacks/${name}.cjs`, 'cjs')),
  ]);
}
