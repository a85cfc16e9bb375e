/**
 * Bundles each entry point for Node.js, with the packages that it uses, into a few files of dist/: Node.js takes longer
 * to find and load a thousand small modules than a node takes to start. Packages with native code stay outside.
 */
import { readFileSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { join } from 'node:path';
import { build } from 'esbuild';
import { writeLicenses } from './esbuild.shared.mjs';

const OUT = 'dist';
/** The client libraries of the stores that sinks write to: only those install them who need them. */
const peers = Object.keys(JSON.parse(readFileSync('package.json', 'utf8')).peerDependencies);

/** An ES module has no `require`, so where a CommonJS package requires a module of Node.js, this imports it. */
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
 * yargs measures the texts of its help with this package, whose tables of emoji take longer to set up than all the rest
 * of a command. Our texts are ASCII.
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

const options = {
  bundle: true,
  platform: 'node',
  target: 'node20',
  // The package's entry for Node.js is a UMD module, whose imports a bundler cannot follow.
  alias: { 'jsonc-parser': 'jsonc-parser/lib/esm/main.js' },
  plugins: [requiredBuiltins, plainStringWidth],
  metafile: true,
  logLevel: 'warning',
};
const native = ['@node-rs/crc32', 'lz4-napi', 'pino-pretty', 'snappy', ...peers];

const modules = await build({
  ...options,
  entryPoints: [
    ...['src/client/node.ts', 'src/schema/index.ts', 'src/sinks/index.ts', 'src/testing/index.ts'],
    'src/log/compaction/thread.ts',
  ],
  outdir: OUT,
  chunkNames: 'chunks/[name]-[hash]',
  splitting: true,
  format: 'esm',
  external: ['@hpcc-js/wasm-zstd', ...native],
});
/**
 * The commands start from compiled code, which V8 only makes of scripts. Each program is a function of what Node.js hands to a
 * CommonJS module, and imports nothing while it runs. `src/cli/compiled.ts` calls it.
 */
const programs = await build({
  ...options,
  entryPoints: ['src/cli/odradek.ts', 'src/cli/cluster.ts', 'src/cli/node.ts'],
  outdir: join(OUT, 'programs'),
  outExtension: { '.js': '.cjs' },
  format: 'cjs',
  legalComments: 'none',
  external: native,
  supported: { 'dynamic-import': false },
  define: { 'import.meta.dirname': '__dirname', 'import.meta.url': 'programUrl' },
  banner: {
    js: `(function (exports, require, module, __filename, __dirname) {
const programUrl = require('node:url').pathToFileURL(__filename).href;`,
  },
  footer: { js: '})' },
});
await build({
  ...options,
  entryPoints: ['src/cli/launch.ts'],
  outfile: join(OUT, 'programs/launch.cjs'),
  format: 'cjs',
  define: { 'import.meta.dirname': '__dirname' },
});

writeLicenses({ inputs: { ...modules.metafile.inputs, ...programs.metafile.inputs } }, join(OUT, 'licenses.txt'));
