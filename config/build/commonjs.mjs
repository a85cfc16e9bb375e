/**
 * The CommonJS form of the ES modules, under cjs/. Only loaders that cannot require an ES module, such as Jest, use
 * it. It has no `import()`, which fails in Jest.
 */
import { join, relative } from 'node:path';
import { build, transform } from 'esbuild';
import { specifier, write } from './files.mjs';
import { ES_MODULES_ONLY, REQUIRE_ALIASES } from './libraries.mjs';

/** Saves a third of the size. Names stay, and lines stay short enough for Node.js to print one with an error. */
export const COMPACT = { minifyWhitespace: true, lineLimit: 160 };

const SNAPSHOT_CLASSES =
  /class _(Branch|Decimal|Interval|NumberLiteral|OdradekRecord|SchemaRegistry|TimeValue)/;

/** Leaves every import external, and points it to the file that `require` needs. */
const requiredFiles = (file) => ({
  name: 'required-files',
  setup({ onResolve }) {
    const required = (path) => {
      if (path.startsWith('.')) return path.replace(/\.js$/, '.cjs');
      if (ES_MODULES_ONLY.includes(path)) return specifier(file, `fallbacks/${path}.cjs`);
      // Jest resolves the `imports` of package.json only since 29.4, and needs none of their fallbacks.
      return REQUIRE_ALIASES[path] ?? path.replace(/^#/, '');
    };
    onResolve({ filter: /^/ }, ({ path }) => ({ path: required(path), external: true }));
  },
});

/** Converts one ES module that belongs in `outdir`. `prelude` is code that runs before its imports. */
export async function writeCommonJs({ path, text }, outdir, prelude = '') {
  const file = relative(outdir, path).replaceAll('\\', '/').replace(/\.js$/, '.cjs');
  const { outputFiles } = await build({
    ...COMPACT,
    stdin: { contents: text },
    bundle: true,
    plugins: [requiredFiles(file)],
    minifySyntax: true,
    format: 'cjs',
    platform: 'node',
    banner: { js: `"use strict";${prelude}` },
    legalComments: 'none',
    supported: { 'dynamic-import': false },
    define: { 'import.meta.dirname': '__dirname' },
    logLevel: 'error',
    write: false,
  });
  const [{ text: code }] = outputFiles;
  // Production code loads the other form, so this one can do without local names. Top-level and public names stay.
  // The name of a class that refers to itself is local too, and users' snapshots contain those of values.
  const minifyIdentifiers = !SNAPSHOT_CLASSES.test(code);
  write(join(outdir, 'cjs', file), (await transform(code, { ...COMPACT, minifyIdentifiers })).code);
}
