import { build } from 'esbuild';
import { browserOptions } from './browser.mjs';

export async function bundleWorkerd(outdir = 'dist/workerd') {
  const { metafile } = await build({
    ...browserOptions,
    entryPoints: {
      odradek: 'src/client/workerd.ts',
      outbox: 'src/connectors/outbox/index.ts',
      schema: 'src/schemas/serdes/index.ts',
    },
    chunkNames: 'chunks/[name]-[hash]',
    // Only unused loaders in native-codecs.ts import it.
    external: ['node:zlib'],
    outdir,
  });
  return metafile;
}
