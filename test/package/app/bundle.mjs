// node bundle.mjs BUNDLER TARGET OUTDIR, where TARGET is esm, cjs or browser. No setting here is specific to Odradek.
const [bundler, target, outdir] = process.argv.slice(2);
const isBrowser = target === 'browser';
const format = target === 'cjs' ? 'cjs' : 'esm';
const entry = { esm: './main.mjs', cjs: './main.cjs', browser: './page.mjs' }[target];
const extension = { esm: 'mjs', cjs: 'cjs', browser: 'js' }[target];
// Nest itself cannot be bundled without configuration, so its own CLI leaves it external too.
const NEST = ['@nestjs/common', '@nestjs/microservices'];

const bundlers = {
  async esbuild() {
    const { build } = await import('esbuild');
    const platform = isBrowser ? 'browser' : 'node';
    const outfile = `${outdir}/main.${extension}`;
    await build({ entryPoints: [entry], bundle: true, minify: true, platform, format, outfile, external: NEST });
  },

  async webpack() {
    const { default: webpack } = await import('webpack');
    const module = target === 'esm';
    const config = {
      mode: 'production',
      entry,
      target: isBrowser ? 'web' : 'node26',
      externals: NEST,
      externalsType: module ? 'module' : 'commonjs',
      experiments: { outputModule: module },
      output: { path: outdir, filename: `main.${extension}`, module },
      // Minifying takes most of a minute, and esbuild's bundles cover it.
      optimization: { minimize: false },
      performance: false,
    };
    const stats = await new Promise((resolve, reject) =>
      webpack(config, (error, stats) => (error ? reject(error) : resolve(stats))),
    );
    if (stats.hasErrors()) throw new Error(stats.toString('errors-only'));
    for (const { message } of stats.toJson('errors-warnings').warnings) console.log(message.split('\n')[0]);
  },

  async vite() {
    const { build } = await import('vite');
    const output = { format, entryFileNames: `main.${extension}`, chunkFileNames: `[hash].${extension}` };
    // Vite's React plugin also silences the warning about 'use client'.
    const onwarn = (warning, warn) => warning.code === 'MODULE_LEVEL_DIRECTIVE' || warn(warning);
    const rolldownOptions = { input: entry, output, onwarn };
    await build({
      logLevel: 'warn',
      ssr: { noExternal: true, external: NEST },
      build: { ssr: !isBrowser, outDir: outdir, emptyOutDir: true, chunkSizeWarningLimit: 1000, rolldownOptions },
    });
  },
};
await bundlers[bundler]();
