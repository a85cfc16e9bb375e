import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterAll, expect, test } from 'vitest';
import { StaticFiles } from '../../../src/core/transport/http/static-files.ts';

const dir = mkdtempSync(join(tmpdir(), 'odradek-static-'));
mkdirSync(join(dir, 'public'));
writeFileSync(join(dir, 'secret.js'), 'secret');
writeFileSync(join(dir, 'public/page.js'), 'hello();');
writeFileSync(join(dir, 'public/.hidden.js'), 'hidden');
const files = new StaticFiles(join(dir, 'public'), { 'x-content-type-options': 'nosniff' });

afterAll(() => rmSync(dir, { recursive: true }));

test('files are served with gzip if accepted, and revalidated by ETag', async () => {
  const plain = await files.handle('page.js', {});
  expect(plain).toMatchObject({ status: 200, contentType: 'text/javascript; charset=utf-8' });
  expect(String(plain.body)).toBe('hello();');
  const zipped = await files.handle('page.js', { 'accept-encoding': 'gzip, br' });
  expect(zipped.headers).toMatchObject({
    'content-encoding': 'gzip',
    'x-content-type-options': 'nosniff',
  });
  expect(String(gunzipSync(zipped.body as Uint8Array))).toBe('hello();');
  const known = { 'if-none-match': String(plain.headers?.etag) };
  expect(await files.handle('page.js', known)).toMatchObject({ status: 304, body: '' });
});

test('no other path is served', async () => {
  for (const name of ['../secret.js', '..', '.hidden.js', '/etc/passwd', 'page.js\0', 'none.js', 'page', ''])
    expect(await files.handle(name, {}), name).toMatchObject({ status: 404 });
});
