import { copyFileSync } from 'node:fs';
import { join } from 'node:path';
import { build } from 'esbuild';
import { noticesText, packagesOf } from '../release/bundled.mjs';
import { browserOptions } from './browser.mjs';
import { write } from './files.mjs';

export async function bundleConsole(outdir = 'dist/console') {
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
