import { existsSync, readFileSync } from 'node:fs';
import { build } from 'esbuild';
import { writeCommonJs } from './commonjs.mjs';
import { buildWithWholeClient } from './whole-client.mjs';

/** Jest's jsdom environment selects the builds for browsers, but lacks these globals. A bundler cannot see the import. */
const JSDOM_GLOBALS = `for (const name of ['TextDecoder', 'TextEncoder'])
  globalThis[name] ??= globalThis.process?.getBuiltinModule?.('node:util')[name];`;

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

export const browserOptions = {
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

export async function bundleBrowser(outdir = 'dist/browser') {
  const client = 'src/client/browser.ts';
  const options = {
    ...browserOptions,
    entryPoints: { odradek: client, schema: 'src/schemas/serdes/index.ts' },
    chunkNames: 'chunks/[name]-[hash]',
    outdir,
  };
  const { metafile } = await buildWithWholeClient(options, client);
  // A separate build, because chunks shared with the full client would contain code that it does not use.
  const { metafile: live } = await build({
    ...browserOptions,
    entryPoints: { live: 'src/client/live/browser.ts' },
    chunkNames: 'chunks/[name]-[hash]',
    outdir,
  });
  const outputs = { ...live.outputs, ...metafile.outputs };
  for (const path of Object.keys(outputs))
    await writeCommonJs({ path, text: readFileSync(path, 'utf8') }, outdir, JSDOM_GLOBALS);
  return { inputs: { ...live.inputs, ...metafile.inputs }, outputs };
}
