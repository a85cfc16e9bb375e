import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { BLOCK_BYTES } from '../../src/core/platform/disk/blocks.ts';
import { runBin } from '../cli/support/bin.ts';

test('a dump does not report the padding that a killed follower left as corruption', async () => {
  const { files } = JSON.parse(
    gunzipSync(readFileSync(join(import.meta.dirname, 'format-6.json.gz'))).toString(),
  );
  const directory = mkdtempSync(join(tmpdir(), 'odradek-padding-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  for (const [path, base64] of Object.entries<string>(files)) {
    mkdirSync(dirname(join(directory, path)), { recursive: true });
    writeFileSync(join(directory, path), base64, 'base64');
  }
  const dumped = await runBin('odradek', [
    'log',
    'dump',
    '--verify',
    '--json',
    '--data-dir',
    `${directory}/node-1`,
  ]);
  const rows = dumped.stdout
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
  expect(rows.filter(({ type, sizeBytes }) => type === 'segment' && sizeBytes === BLOCK_BYTES)).not.toEqual(
    [],
  );
  expect(rows.filter(({ type }) => type === 'damage')).toEqual([]);
  expect(dumped.status).toBe(0);
});
