import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { resolveConfig } from '../../src/core/server/config/config-sources.ts';
import { readConfigFile, root } from './support.ts';

const page = readFileSync(join(root, 'docs/operations/install.md'), 'utf8');

test('each node.yaml of docs/operations/install.md is a valid configuration', () => {
  const files = [...page.matchAll(/^```yaml\n(edition: 2027\nnodeId: [^`]+)```$/gm)].map(
    ([, text = '']) => text,
  );
  expect(files).toHaveLength(2);
  for (const text of files) resolveConfig({ file: { name: 'node.yaml', text }, env: { HOME: '/home/k' } });
});

test('the package is installed from the file that npm pack writes, since no registry has it', () => {
  const { version } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as { version: string };
  for (const text of [page, readConfigFile('systemd/odradek.service')]) {
    const installed = [...text.matchAll(/npm install --global (\S+)/g)].map(([, what]) => what);
    expect(installed.length).toBeGreaterThan(0);
    for (const what of installed) expect([`./odradek-${version}.tgz`, './odradek-*.tgz']).toContain(what);
  }
});
