/**
 * Bundles the package: `node esbuild.config.mjs [node] [browser] [workerd] [console] [types]`, by default all.
 * With a single target, `--outdir=DIR` and `--metafile=FILE` let a test inspect the bundle.
 */
import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { bundleBrowser } from './config/build/browser.mjs';
import { bundleConsole } from './config/build/console.mjs';
import { bundleNode } from './config/build/node.mjs';
import { copyTypes } from './config/build/types.mjs';
import { bundleWorkerd } from './config/build/workerd.mjs';
import { recordBundle } from './config/release/bundled.mjs';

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
