import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { expect, onTestFinished, test } from 'vitest';
import { walkSegment } from '../../src/cli/dump/segment-walk.ts';
import type { LogFiles } from '../../src/core/storage/log/files/log-files.ts';
import { batch } from '../core/storage/log/support.ts';
import { runBin } from './support/bin.ts';

test('a dump keeps the last batches if the node removes the padding after them to journal its next writes', async () => {
  const bytes = batch(['value']);
  const files = { read: async () => bytes } as unknown as LogFiles;
  const chunks = [];
  for await (const chunk of walkSegment(files, 0, 4096)) chunks.push(chunk);
  expect(chunks).toEqual([{ batches: [expect.objectContaining({ bytes })] }]);
});

test('log dump shows the records that are only in the journal, and reports its corruption', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-dump-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const fixture = readFileSync(join(import.meta.dirname, '../stored-data/format-13.json.gz'));
  const files = Object.entries<string>(JSON.parse(gunzipSync(fixture).toString()).files)
    .filter(([path]) => path.startsWith('node-1/'))
    .map(([path, base64]) => ({ path: join(dir, path), bytes: Buffer.from(base64, 'base64') }));
  for (const { path, bytes } of files) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, bytes);
  }
  const dump = () =>
    runBin('odradek', [
      'log',
      'dump',
      '--data-dir',
      join(dir, 'node-1'),
      '--topic',
      'journaled',
      '--records',
    ]);
  const valid = await dump();
  expect([valid.status, valid.stdout.match(/"journaled \d"/g)?.length]).toEqual([0, 12]);

  const { path, bytes } =
    files.find(({ bytes }) => bytes.includes('journaled 2')) ?? expect.fail('no journal');
  bytes.write('X', bytes.indexOf('journaled 2'));
  writeFileSync(path, bytes);
  const corrupt = await dump();
  expect([corrupt.status, corrupt.stdout.match(/"journaled \d"/g)?.length]).toEqual([1, 11]);
  expect(corrupt.stdout).toContain('.journal","verdict":"corrupt"');
});
