/**
 * Bundles the package: `node esbuild.config.mjs [node] [browser] [workerd] [console] [types]`, by default all.
 * With a single target, `--outdir=DIR` and `--metafile=FILE` let a test inspect the bundle.
 */
import { copyFileSync, existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { dirname, join, posix, relative, resolve } from 'node:path';
import { parseArgs } from 'node:util';
import { build, transform } from 'esbuild';
import { noticesText, packagesOf, recordBundle } from './config/release/bundled.mjs';

/** The files in dist/ that package.json exports, and their sources. The files keep their paths if a source moves. */
const EXPORTS = {
  'app/index': 'app/index',
  'bullmq/index': 'integrations/bullmq/index',
  'bullmq/register': 'integrations/bullmq/register',
  'client/node': 'client/node',
  'client/live/node': 'client/live/node',
  'nest/index': 'integrations/nest/index',
  'otel/index': 'integrations/otel/index',
  'outbox/index': 'connectors/outbox/index',
  'react/index': 'integrations/react/index',
  'schema/index': 'schemas/serdes/index',
  'sinks/index': 'connectors/sinks/index',
  'sources/index': 'connectors/sources/index',
  'streams/index': 'streams/index',
  'testing/index': 'testing/index',
};

const CLIENT = 'src/client/node.ts';
/** The entry points that must not load the client. */
const WITHOUT_CLIENT = /\/(live\/node|outbox\/index|serdes\/index|thread)\.ts$/;

const PEERS = Object.keys(JSON.parse(readFileSync('package.json', 'utf8')).peerDependencies);
/** Packages with native addons, which no bundler can include. */
const ADDONS = ['@node-rs/crc32', 'lmdb', 'lz4-napi', 'snappy'];
/** Besides errors, the classes whose instances one entry point creates and another tests with `instanceof`. */
const VALUE_CLASSES = [
  'Branch',
  'Decimal',
  'Interval',
  'NumberLiteral',
  'OdradekRecord',
  'SchemaRegistry',
  'TimeValue',
];
/** Saves a third of the size. Names stay, and lines stay short enough for Node.js to print one with an error. */
const COMPACT = { minifyWhitespace: true, lineLimit: 160 };

/** Jest's jsdom environment selects the builds for browsers, but lacks these globals. A bundler cannot see the import. */
const JSDOM_GLOBALS = `for (const name of ['TextDecoder', 'TextEncoder'])
  globalThis[name] ??= globalThis.process?.getBuiltinModule?.('node:util')[name];`;
/** A test cluster needs more of Node.js than that, and would otherwise fail with a ReferenceError. */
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

/**
 * Stubs `string-width`, which yargs uses to lay out help. Its emoji tables take longer to load than the rest
 * of a command, and our help is ASCII.
 */
const plainStringWidth = {
  name: 'plain-string-width',
  setup({ onResolve, onLoad }) {
    onResolve({ filter: /^string-width$/ }, ({ path }) => ({ path, namespace: 'plain-string-width' }));
    onLoad({ filter: /^/, namespace: 'plain-string-width' }, () => ({
      contents: 'export default (text) => text.length;',
    }));
  },
};

/** Uses `NAME.browser.ts` instead of `NAME.ts` if it exists: a page may forbid what Node.js allows. */
const browserFiles = {
  name: 'browser-files',
  setup({ onLoad }) {
    onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, ({ path }) => {
      const own = path.replace(/(\.browser)?\.ts$/, '.browser.ts');
      return existsSync(own) ? { contents: readFileSync(own, 'utf8'), loader: 'ts' } : undefined;
    });
  },
};

/** Imports `odradek/live` by name, so that the application's bundler selects its build and includes it once. */
const liveByName = {
  name: 'live-by-name',
  setup({ onResolve }) {
    onResolve({ filter: /\/client\/live\/node\.ts$/ }, () => ({ path: 'odradek/live', external: true }));
  },
};

/** Appends to each source file what the given functions return for its text and path. */
const appending = (...additions) => ({
  name: 'appending',
  setup({ onLoad }) {
    onLoad({ filter: /[\\/]src[\\/].*\.ts$/ }, ({ path }) => {
      const source = readFileSync(path, 'utf8');
      return {
        contents: source + additions.map((addition) => addition(source, path)).join(''),
        loader: 'ts',
      };
    });
  },
});

/** Registers errors and value classes, so that `instanceof` also accepts those of another copy of the package. */
function twinClasses(source) {
  const registry = JSON.stringify(resolve('src/platform/process/twin-classes.ts'));
  const calls = Array.from(source.matchAll(/^export (?:abstract )?class (\w+)([^{]*)/gm))
    .filter(([, name, heritage]) => VALUE_CLASSES.includes(name) || /extends \w*Error\b/.test(heritage))
    .map(([, name]) => `registerTwin('${name}', ${name});`);
  return calls.length === 0 ? '' : `import { registerTwin } from ${registry};\n${calls.join('')}`;
}

/**
 * esbuild writes one chunk for each set of entry points and lazy modules that share code, and Node.js pays for each
 * file, as does a page, because each is compressed separately. So those that only ever run beside the client import
 * all of it. See docs/internals/tuning.md for the gain.
 */
function wholeClient({ inputs, outputs }, entry = CLIENT) {
  const reachable = (roots, follows) => {
    const found = new Set(roots);
    for (const file of found)
      for (const { path, kind } of inputs[file]?.imports ?? []) if (follows(kind)) found.add(path);
    return found;
  };
  const roots = Object.values(outputs).flatMap(({ entryPoint }) => entryPoint ?? []);
  const client = reachable([entry], (kind) => kind !== 'dynamic-import');
  const independent = reachable(
    roots.filter((file) => WITHOUT_CLIENT.test(file)),
    () => true,
  );
  const users = roots
    .filter((file) => !client.has(file) && !independent.has(file))
    .map((file) => resolve(file));
  return (_, path) => (users.includes(path) ? `import ${JSON.stringify(resolve(entry))};` : '');
}

/**
 * Rewrites the imports of optional packages, so that an application bundles without configuration. Addons are hidden
 * from the bundler. Peers are bundled if they are installed: in a `try` block, a missing one does not fail the build.
 */
function forBundlers(code) {
  return code.replace(/\bimport\("((?:@[^/"]+\/)?[^/"]+)[^"]*"\)/g, (call, name) => {
    if (ADDONS.includes(name))
      return `import(/* webpackIgnore: true */ /* @vite-ignore */ ["${name}"].join())`;
    if (PEERS.includes(name))
      return `(async () => { try { return await ${call}; } catch (error) { throw error; } })()`;
    return call;
  });
}

/**
 * Writes each ES module, and its CommonJS form under cjs/. Only loaders that cannot require an ES module, such as
 * Jest, use that form. It has no `import()`, which fails in Jest.
 */
async function writeModules(outputFiles, outdir) {
  for (const { path, text } of outputFiles) {
    const module = forBundlers(text);
    // Compacting removes comments, which bundlers need in small browser modules and at the imports of addons.
    const isLarge = module.length > (dirname(path).endsWith('chunks') ? 20_000 : 60_000);
    const mayCompact = isLarge && !module.includes('webpackIgnore');
    write(path, mayCompact ? (await transform(module, COMPACT)).code : module);
    // Only the programs start the worker threads, always as ES modules.
    if (path.endsWith('thread.js')) continue;
    await writeCommonJs(path, module, outdir, /testing[\\/]index\.js$/.test(path) ? JSDOM_CHECK : '');
  }
}

async function writeCommonJs(path, module, outdir, prelude) {
  const { code } = await transform(
    module.replace(/\b((?:from ?|import ?|import\()"\.[^"]+)\.js"/g, '$1.cjs"'),
    {
      ...COMPACT,
      minifySyntax: true,
      format: 'cjs',
      platform: 'node',
      banner: `"use strict";${prelude}`,
      legalComments: 'none',
      supported: { 'dynamic-import': false },
      define: { 'import.meta.dirname': '__dirname' },
    },
  );
  // Production code loads the other form, so this one can do without local names. Top-level and public names stay.
  // The name of a class that refers to itself is local too, and users' snapshots contain those of values.
  const minifyIdentifiers = !VALUE_CLASSES.some((name) => code.includes(`class _${name}`));
  const short = await transform(code, { ...COMPACT, minifyIdentifiers });
  write(join(outdir, 'cjs', relative(outdir, path).replace(/\.js$/, '.cjs')), short.code);
}

function write(file, text) {
  mkdirSync(dirname(file), { recursive: true });
  writeFileSync(file, text);
}

/**
 * Bundles the Node.js entry points, because loading a thousand small modules takes longer than starting a
 * node. Native packages and the sinks' optional peers stay external.
 */
async function bundleNode(outdir = 'dist') {
  const options = {
    bundle: true,
    platform: 'node',
    target: 'node20',
    // The package's entry for Node.js is a UMD module, whose imports a bundler cannot follow.
    alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
    plugins: [requiredBuiltins, plainStringWidth],
    external: [...ADDONS, ...PEERS],
    metafile: true,
    logLevel: 'warning',
  };

  const modulePaths = Object.entries(EXPORTS).filter(([path]) => !/^(otel|react)\//.test(path));
  const moduleOptions = {
    ...options,
    entryPoints: {
      ...Object.fromEntries(modulePaths.map(([path, source]) => [path, `src/${source}.ts`])),
      'compression/thread': 'src/server/apis/compression/thread.ts',
      'log/compaction/thread': 'src/storage/log/compaction/thread.ts',
    },
    outdir,
    chunkNames: 'chunks/[name]-[hash]',
    splitting: true,
    format: 'esm',
    write: false,
  };
  const additions = appending(twinClasses, wholeClient((await build(moduleOptions)).metafile));
  const modules = await build({ ...moduleOptions, plugins: [...options.plugins, additions] });
  // A separate build, because all runtimes use this file and the shared chunks import Node.js modules.
  const otel = await build({
    ...options,
    entryPoints: ['src/integrations/otel/index.ts'],
    outfile: join(outdir, 'otel/index.js'),
    platform: 'neutral',
    format: 'esm',
    write: false,
  });
  const react = await build({
    ...options,
    entryPoints: ['src/integrations/react/index.ts'],
    outfile: join(outdir, 'react/index.js'),
    platform: 'neutral',
    target: 'es2022',
    format: 'esm',
    plugins: [liveByName],
    write: false,
  });
  await writeModules(
    [modules, otel, react].flatMap(({ outputFiles }) => outputFiles),
    outdir,
  );
  // V8's code cache works only for scripts, so each bundle is one CommonJS function without dynamic imports.
  // `src/cli/compiled.ts` loads it.
  const programs = await build({
    ...options,
    entryPoints: { odradek: 'src/cli/programs.ts', cluster: 'src/cli/cluster.ts' },
    outdir: join(outdir, 'programs'),
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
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
    ...options,
    entryPoints: { launch: 'src/cli/launch.ts', 'import-module': 'src/cli/app/import-module.ts' },
    outdir: join(outdir, 'programs'),
    outExtension: { '.js': '.cjs' },
    format: 'cjs',
    define: { 'import.meta.dirname': '__dirname' },
  });

  const builds = [modules, otel, react, programs, launcher];
  return { inputs: Object.assign({}, ...builds.map(({ metafile }) => metafile.inputs)) };
}

const browserOptions = {
  bundle: true,
  minify: true,
  splitting: true,
  format: 'esm',
  platform: 'browser',
  target: 'es2022',
  legalComments: 'none',
  plugins: [browserFiles],
  metafile: true,
  logLevel: 'warning',
};

async function bundleBrowser(outdir = 'dist/browser') {
  const client = 'src/client/browser.ts';
  const options = {
    ...browserOptions,
    entryPoints: { odradek: client, schema: 'src/schemas/serdes/index.ts' },
    chunkNames: 'chunks/[name]-[hash]',
    outdir,
  };
  const additions = appending(wholeClient((await build({ ...options, write: false })).metafile, client));
  const { metafile } = await build({ ...options, plugins: [...options.plugins, additions] });
  // A separate build, because chunks shared with the full client would contain code that it does not use.
  const { metafile: live } = await build({
    ...browserOptions,
    entryPoints: { live: 'src/client/live/browser.ts' },
    chunkNames: 'chunks/[name]-[hash]',
    outdir,
  });
  const outputs = { ...live.outputs, ...metafile.outputs };
  for (const path of Object.keys(outputs))
    await writeCommonJs(path, readFileSync(path, 'utf8'), outdir, JSDOM_GLOBALS);
  return { inputs: { ...live.inputs, ...metafile.inputs }, outputs };
}

async function bundleWorkerd(outdir = 'dist/workerd') {
  const { metafile } = await build({
    ...browserOptions,
    entryPoints: {
      odradek: 'src/client/workerd.ts',
      outbox: 'src/connectors/outbox/index.ts',
      schema: 'src/schemas/serdes/index.ts',
    },
    chunkNames: 'chunks/[name]-[hash]',
    // Only unused loaders in native-codecs.ts import these.
    external: ['node:zlib', 'snappy', 'lz4-napi'],
    outdir,
  });
  return metafile;
}

async function bundleConsole(outdir = 'dist/console') {
  const { metafile } = await build({
    ...browserOptions,
    entryPoints: { main: 'src/console/main.tsx', style: 'src/console/styles/main.css' },
    // A node serves one flat directory. Names would add 275 bytes to the first page's 35 files.
    chunkNames: '[hash]',
    outdir,
    // The Docker image is built without the root tsconfig.json.
    tsconfigRaw: {},
    jsx: 'automatic',
    jsxImportSource: 'preact',
  });
  copyFileSync('src/console/index.html', join(outdir, 'index.html'));
  write(join(outdir, 'licenses.txt'), noticesText(packagesOf(metafile)));
  return metafile;
}

/**
 * Copies the declarations that the exports reach from the compiler's output. They are CommonJS, which both kinds of
 * module can import, so each class has one type. Those of zod are included, because its package has 8 MB.
 */
function copyTypes(outdir = 'dist') {
  const copied = new Set();
  const copy = (file) => {
    if (copied.has(file)) return;
    copied.add(file);
    const origin = join(file.startsWith('zod/') ? 'node_modules' : 'dist/declarations', file);
    const text = readFileSync(origin, 'utf8').replace(
      // Comments match too, so that an import in an example is skipped.
      /^ *\/\*.*?\*\/|(?<=\bfrom ['"]|\bimport[ (]['"])(zod|\.[^'"]+\.c?[jt]s)(?=['"][;)])/gms,
      (match, name) => {
        if (name === undefined) return match;
        const target = name === 'zod' ? 'zod/index.cjs' : posix.join(posix.dirname(file), name);
        copy(target.replace(/\.(c?)[jt]s$/, '.d.$1ts'));
        return specifier(file, target.replace(/\.ts$/, '.js'));
      },
    );
    // Under `node16`, TypeScript resolves the ES modules of Nest 12 from CommonJS, but reports an error.
    const ignoring = text.replace(/^import .* from '@nestjs\//gm, '// @ts-ignore\n$&');
    // zod imports its locales as default exports, which `export =` allows only with `esModuleInterop`.
    write(join(outdir, 'types', file), ignoring.replace(/^export = /m, 'export default '));
  };
  for (const [path, source] of Object.entries({ ...EXPORTS, 'client/browser': 'client/browser' })) {
    copy(`${source}.d.ts`);
    write(join(outdir, `${path}.d.ts`), `export * from '${specifier(path, `types/${source}.js`)}';\n`);
  }
  write(join(outdir, 'types/package.json'), '{ "type": "commonjs" }\n');
}

const specifier = (importer, file) => posix.relative(posix.dirname(importer), file).replace(/^(?!\.)/, './');

const targets = {
  node: bundleNode,
  browser: bundleBrowser,
  workerd: bundleWorkerd,
  console: bundleConsole,
  types: copyTypes,
};
const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { outdir: { type: 'string' }, metafile: { type: 'string' } },
});
for (const name of positionals.length > 0 ? positionals : Object.keys(targets)) {
  if (!Object.hasOwn(targets, name))
    throw new Error(`unknown target "${name}"; use ${Object.keys(targets).join(', ')}`);
  // Chunk names contain a hash, so the chunks of earlier builds would accumulate.
  if (!values.outdir)
    for (const directory of name === 'node' ? ['chunks', 'cjs'] : [name])
      rmSync(join('dist', directory), { recursive: true, force: true });
  const metafile = await targets[name](values.outdir);
  if (metafile && !values.outdir) recordBundle(name, metafile);
  if (values.metafile) writeFileSync(values.metafile, JSON.stringify(metafile));
}
