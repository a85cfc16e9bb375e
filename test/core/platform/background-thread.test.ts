import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { build } from 'esbuild';
import { expect, onTestFinished, test } from 'vitest';
import { startBackgroundThread } from '../../../src/core/platform/process/background-thread.ts';

test('a thread does not accumulate the buffers of finished requests', async () => {
  const dir = await mkdtemp(join(tmpdir(), 'odradek-thread-'));
  onTestFinished(() => rm(dir, { recursive: true }));
  const outfile = join(dir, 'thread.mjs');
  const contents = `
    import { serveThreadRequests } from './src/core/platform/process/background-thread.ts';
    import { bufferCollector } from './src/core/platform/process/v8-flags.ts';
    const collect = bufferCollector();
    serveThreadRequests(async () => {
      globalThis.last = new Uint8Array(2 ** 20);
      collect();
      return process.memoryUsage().arrayBuffers;
    });`;
  await build({
    stdin: { contents, resolveDir: '.' },
    outfile,
    bundle: true,
    platform: 'node',
    format: 'esm',
  });
  const thread = startBackgroundThread(outfile);
  onTestFinished(() => thread.end());
  for (let request = 0; request < 60; request++) expect(await thread.ask({})).toBeLessThan(16 * 2 ** 20);
});
