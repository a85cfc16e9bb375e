/** Decides which libraries are part of the Node.js bundles, and which are loaded from node_modules. */
import { readFileSync } from 'node:fs';
import { packageRootOf } from '../release/bundled.mjs';

const manifest = JSON.parse(readFileSync('package.json', 'utf8'));

/**
 * The libraries in the Node.js bundles, with their own dependencies. None of them may parse a node's network input:
 * such a library belongs in the `dependencies` of package.json, where `npm audit` sees it and a user can update it.
 */
const BUNDLED = [
  // Only compresses. Decompression is our own code.
  '@hpcc-js/wasm-zstd',
  // SCRAM's digests, for runtimes without node:crypto.
  '@noble/hashes',
  // The files of `odradek produce` and `odradek consume`, and of the sinks.
  'csv-parse',
  'csv-stringify',
  'hyparquet',
  // The maps of the metadata image.
  'immutable',
  // Formats the node's own log lines.
  'pino-pretty',
  // Configuration files.
  'yaml',
];

/** The packages that Node.js loads from node_modules. */
export const EXTERNAL = Object.keys({ ...manifest.dependencies, ...manifest.peerDependencies });

/**
 * Some loaders cannot use an installed dependency, so the package also has a copy of it in dist/fallbacks/. The
 * `imports` of package.json select these copies by condition, and never for Node.js:
 * - Bun replaces `ws` with its own implementation, which lacks the internals that we use.
 * - esbuild cannot put `ws` and `pino` into an ES module, because they `require` built-in modules.
 * - No bundler can follow the imports of `jsonc-parser`, whose entry for Node.js is a UMD module.
 */
export const FALLBACKS = {
  ws: "export { WebSocket, WebSocketServer } from 'ws';",
  pino: "export { pino } from 'pino';",
  'jsonc-parser': "export * from 'jsonc-parser/lib/esm/main.js';",
};

/** The dependencies that are only ES modules. The CommonJS build has copies, because its loaders cannot require them. */
export const ES_MODULES_ONLY = ['jose', 'oauth4webapi'];

/** With `require`, `msgpackr/pack` loads a native addon for decoding. We only encode, and this entry has no addon. */
export const REQUIRE_ALIASES = { 'msgpackr/pack': 'msgpackr/index-no-eval' };

/** @throws if our source has drawn a library into a bundle that `BUNDLED` does not name */
export function checkBundled({ inputs }) {
  for (const [importer, { imports }] of Object.entries(inputs))
    for (const { path, external } of packageRootOf(importer) ? [] : imports) {
      const name = external ? undefined : packageRootOf(path)?.split('node_modules/').at(-1);
      if (name && !BUNDLED.includes(name))
        throw new Error(
          `${importer} imports ${name}; add it to the dependencies in package.json, or to BUNDLED in config/build/libraries.mjs`,
        );
    }
}
