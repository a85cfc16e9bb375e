import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkPeer, isSupportedPeer, PEER_RANGES } from '../../../src/core/platform/process/peers.ts';

test('npm accepts any version of a peer, and each has a check at run time', () => {
  const { peerDependencies } = JSON.parse(
    readFileSync(new URL('../../../package.json', import.meta.url), 'utf8'),
  );
  const names = [...Object.keys(PEER_RANGES), '@opentelemetry/api', 'react'];
  expect(peerDependencies).toEqual(Object.fromEntries(names.map((name) => [name, '*'])));
});

test('versions are compared by number', () => {
  const versions = ['5.79.0', '6.1.9', '6.2.0', '6.10.0-beta.1', '7.0.0'];
  expect(versions.filter((each) => isSupportedPeer('bullmq', each))).toEqual(['6.2.0', '6.10.0-beta.1']);
  expect(isSupportedPeer('@nestjs/common', '12.0.0')).toBe(true);
});

test('an unsupported version causes one warning with the remedy', () => {
  const project = mkdtempSync(join(tmpdir(), 'odradek-peers-'));
  const warn = vi.spyOn(process, 'emitWarning').mockImplementation(() => {});
  onTestFinished(() => {
    warn.mockRestore();
    rmSync(project, { recursive: true });
  });
  mkdirSync(join(project, 'node_modules/bullmq'), { recursive: true });
  writeFileSync(join(project, 'node_modules/bullmq/package.json'), '{ "version": "5.1.0" }');
  for (const name of ['bullmq', 'bullmq', 'missing']) checkPeer(name, join(project, 'node_modules/odradek'));
  expect(warn.mock.calls).toEqual([
    [
      expect.stringContaining('5.1.0 is installed: npm install "bullmq@^6.2.0"'),
      { code: 'ODRADEK_PEER_VERSION' },
    ],
  ]);
});
