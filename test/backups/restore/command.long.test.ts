/** Runs the built `odradek restore` against a directory. */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { runBin } from '../../cli/support/bin.ts';
import { parse } from '../../cli/support/parse.ts';

test.each(['2026', '1772357400', 'yesterday', ''])('--until "%s" is rejected', async (time) => {
  await expect(parse('odradek', ['restore', 'dir', '--topic', 't', '--until', time])).rejects.toThrow(
    '--until must be',
  );
});

test('a point in time can be inside a compressed batch, and a dry run changes nothing', {
  timeout: 60_000,
}, async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-restore-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  const cluster = await startCluster({ nodes: 1 });
  onTestFinished(() => cluster.stop());
  const odradek = (...args: string[]) => runBin('odradek', [...args, '--bootstrap', cluster.bootstrap]);
  const client = cluster.client();
  const codecs = ['gzip', 'snappy', 'lz4', 'zstd'] as const;
  const nowMs = Date.now() - 1000;
  await client.admin().createTopic({ name: 't', partitions: codecs.length });
  for (const [partition, compression] of codecs.entries())
    await client
      .producer({ compression })
      .sendMany(
        [0, 1, 2].map((i) => ({ topic: 't', partition, timestamp: nowMs + i, value: String(i).repeat(500) })),
      );
  expect(await odradek('backup', 'create', dir)).toMatchObject({ status: 0 });

  const restore = [
    'restore',
    dir,
    '--topic',
    't',
    '--as',
    'copy',
    '--until',
    new Date(nowMs + 1).toISOString(),
  ];
  expect((await odradek(...restore, '--dry-run')).stdout).toMatch(/^copy +4 +1 .* create$/m);
  expect((await odradek('restore', '--status')).stdout).toBe('there is no unfinished restore\n');
  expect(JSON.parse((await odradek(...restore, '--json')).stdout)).toMatchObject({
    topics: [{ name: 'copy', endOffsets: [2, 2, 2, 2] }],
  });
  const { stdout } = await odradek('consume', 'copy', '--exit-at-end');
  expect(
    stdout
      .match(/\d{500}/g)
      ?.map((value) => value[0])
      .sort()
      .join(''),
  ).toBe('00001111');
  const tooEarly = ['restore', dir, '--topic', 't', '--overwrite', '--until', String(nowMs - 1)];
  expect(await odradek(...tooEarly)).toMatchObject({
    status: 1,
    stderr: expect.stringMatching(/^odradek: loss: .* would empty t\nodradek: .*--accept-loss/m),
  });
  expect(await odradek(...restore)).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('--overwrite'),
  });
});
