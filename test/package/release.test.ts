import { createHash } from 'node:crypto';
import { cpSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { Zstd } from '@hpcc-js/wasm-zstd';
import { expect, onTestFinished, test } from 'vitest';
import { packageVersion } from '../../src/core/platform/process/package.ts';
import { scratchDirectory } from '../scratch.ts';
import { root, run } from './support.ts';

const MAIN = join(root, 'config/release/main.mjs');
const read = (...path: string[]) => readFileSync(join(...path), 'utf8');

/** Returns a directory with a tarball, and with what the release reads of the current build. */
function built(): string {
  const dir = scratchDirectory('odradek-release-');
  onTestFinished(() => rmSync(dir, { recursive: true }));
  for (const path of ['package-lock.json', 'dist/bundled', 'dist/licenses.txt'])
    cpSync(join(root, path), join(dir, path), { recursive: true });
  writeFileSync(join(dir, 'a.tgz'), 'tarball');
  return dir;
}

function bundleExtra(dir: string, license: string, files: Record<string, string>): Promise<string> {
  const manifest = JSON.stringify({ name: 'extra', version: '1.0.0', license });
  mkdirSync(join(dir, 'node_modules/extra'), { recursive: true });
  for (const [name, text] of Object.entries({ ...files, 'package.json': manifest }))
    writeFileSync(join(dir, 'node_modules/extra', name), text);
  const program = `import(process.argv[1]).then(({ recordBundle }) =>
    recordBundle('extra', { inputs: { 'node_modules/extra/index.js': {} } }))`;
  return run(
    dir,
    process.execPath,
    '-e',
    program,
    pathToFileURL(join(root, 'config/release/bundled.mjs')).href,
  );
}

test('the files that repeat the version agree with package.json', () => {
  const lock = JSON.parse(read(root, 'package-lock.json'));
  expect([lock.version, lock.packages[''].version]).toEqual([packageVersion(), packageVersion()]);
  // A release candidate has the changelog and the manifests of its release.
  const [release] = packageVersion().split('-');
  expect(/^## (\d.*)/m.exec(read(root, 'docs/changelog.md'))?.[1]).toBe(release);
  const tags = readdirSync(join(root, 'config'), { recursive: true, encoding: 'utf8' })
    .filter((file) => file.endsWith('.yaml'))
    .flatMap((file) => read(root, 'config', file).match(/(?<=image: .*odradek:)\d\S+/g) ?? []);
  expect([...new Set(tags)]).toEqual([release]);
});

test('the SBOM and the notices cover every bundle, and the checksums cover every file', async () => {
  const dir = built();
  await run(dir, process.execPath, MAIN, 'a.tgz');
  const components: { name: string; version: string; properties: { value: string }[] }[] = JSON.parse(
    read(dir, 'a.cdx.json'),
  ).components;
  const deliveries = components.map(({ name, properties }) => [
    name,
    properties.map(({ value }) => value).join(),
  ]);
  expect(Object.fromEntries(deliveries)).toMatchObject({
    yargs: 'installed',
    msgpackr: 'installed',
    ws: 'bundled,installed',
    yaml: 'bundled',
    preact: 'bundled',
    '@msgpack/msgpack': 'bundled',
    jose: 'bundled,installed',
    snappy: 'installed',
  });
  expect(Object.fromEntries(deliveries)).not.toHaveProperty('vitest');
  expect(components.find(({ name }) => name === 'zstd')?.version).toBe((await Zstd.load()).version());
  for (const text of ['For Zstandard software', 'Buf Technologies', 'Jeremy Danyow', '\npreact '])
    expect(read(dir, 'a.licenses.txt')).toContain(text);
  const sums = ['a.tgz', 'a.cdx.json', 'a.licenses.txt'].map(
    (file) => `${createHash('sha256').update(read(dir, file)).digest('hex')}  ${file}\n`,
  );
  expect(read(dir, 'a.sha256')).toBe(sums.join(''));
});

test.each<Record<string, string>>([{}, { LICENSE: ' \n' }])(
  'a bundled package with the files %j fails the build',
  async (files) => {
    await expect(bundleExtra(built(), 'MIT', files)).rejects.toThrow('config/release/notices/extra.txt');
  },
);

test('an SBOM that does not match its schema fails the release', async () => {
  const dir = built();
  await bundleExtra(dir, 'no-such-license', { LICENSE: 'Terms' });
  await expect(run(dir, process.execPath, MAIN, 'a.tgz')).rejects.toThrow(/Error: the SBOM is not valid/);
});
