import { execFile } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { isBuiltin } from 'node:module';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { gzipSync } from 'node:zlib';
import type { Metafile } from 'esbuild';
import * as fc from 'fast-check';
import { afterAll, beforeAll, expect, test } from 'vitest';
import * as browser from '../../../src/client/browser.ts';
import * as node from '../../../src/client/node.ts';
import { readMsgpack } from '../../../src/core/protocol/encoding/msgpack.ts';
import { packArrays } from '../../../src/core/protocol/encoding/msgpack-packer.browser.ts';
import { ERRORS, KafkaError } from '../../../src/core/protocol/errors/errors.ts';

/** The size budgets of the minified, gzipped browser clients, excluding codecs. */
const GZIP_BYTES_MAX = { 'odradek.js': 120_000, 'live.js': 47_000 };

const root = join(import.meta.dirname, '../../..');
let dir: string;
let metafile: Metafile;

beforeAll(async () => {
  dir = mkdtempSync(join(tmpdir(), 'odradek-bundle-'));
  const meta = join(dir, 'meta.json');
  const options = [`--outdir=${join(dir, 'out')}`, `--metafile=${meta}`];
  await promisify(execFile)(process.execPath, ['esbuild.config.mjs', 'browser', ...options], { cwd: root });
  metafile = JSON.parse(readFileSync(meta, 'utf8'));
});
afterAll(() => rmSync(dir, { recursive: true, force: true }));

test('the client bundles for browsers: nothing of Node.js is reachable from its entry', () => {
  const imports = Object.entries(metafile.inputs).flatMap(([path, { imports: list }]) =>
    list.map((each) => ({ ...each, text: `${path} imports ${each.path}` })),
  );
  expect(imports.length).toBeGreaterThan(0);
  const foreign = imports.filter((each) => each.external || isBuiltin(each.path));
  expect(foreign.map(({ text }) => text)).toEqual([]);
});

test.each(Object.entries(GZIP_BYTES_MAX))(
  'a page loads %s in at most %i compressed bytes',
  (entry, bytesMax) => {
    const bytes = [...loadedAtOnce(entry)]
      .map((path) => gzipSync(readFileSync(join(root, path)), { level: 9 }).length)
      .reduce((sum, each) => sum + each, 0);
    console.info(`${entry} has ${bytes} bytes, minified and compressed`);
    expect(bytes).toBeGreaterThan(0);
    expect(bytes).toBeLessThan(bytesMax);
  },
);

test('the errors of odradek/live have the same messages and advice in a browser as in Node.js', async () => {
  const live = await import(join(dir, 'out/live.js'));
  for (const { name } of ERRORS) {
    const error = new KafkaError(name);
    expect(new live.KafkaError(name)).toMatchObject({ ...error, message: error.message });
  }
});

test('a node reads what the msgpack encoder of browsers writes', async () => {
  const numbers = [
    fc.integer({ min: -200, max: 200 }),
    fc.integer(),
    fc.maxSafeInteger(),
    fc.double({ min: 0 }),
  ];
  const scalar = fc.oneof(
    fc.constant(null),
    fc.boolean(),
    fc.string({ unit: 'grapheme' }),
    fc.uint8Array(),
    ...numbers,
  );
  await fc.assert(
    fc.property(fc.array(fc.array(scalar, { maxLength: 20, size: 'max' })), (tree) => {
      expect(readMsgpack(packArrays(tree, 4).subarray(4))).toEqual(tree);
    }),
  );
});

test('both entry points export the same names, and package.json resolves to each', () => {
  expect(Object.keys(browser).sort()).toEqual(Object.keys(node).sort());
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'));
  expect(exports['.'].browser.default).toBe('./dist/browser/odradek.js');
  expect(exports['.'].default).toBe('./dist/client/node.js');
  expect(Object.keys(exports['.']).slice(0, 2)).toEqual(['workerd', 'browser']);
});

test('the classes whose instances a client creates are values, for spies and dependency injection', () => {
  const names = `Admin Consumer DeadLetters Producer Queue ShareConsumer Subscription Table TransactionalProducer Worker`;
  for (const name of names.split(' ')) expect(node).toHaveProperty(name, expect.any(Function));
});

/** Returns the output files that an entry point loads statically, excluding dynamic imports. */
function loadedAtOnce(entry: string): Set<string> {
  const loaded = new Set<string>();
  const load = (path: string) => {
    if (loaded.has(path)) return;
    loaded.add(path);
    for (const { path: next, kind } of metafile.outputs[path]?.imports ?? [])
      if (kind !== 'dynamic-import') load(next);
  };
  for (const path of Object.keys(metafile.outputs)) if (path.endsWith(`/${entry}`)) load(path);
  return loaded;
}
