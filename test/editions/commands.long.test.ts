import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { odradek, start } from '../matrix/events/commands.ts';

async function run({ bootstrap }: { bootstrap: string }, args: string[], env = {}) {
  const { done, output } = start([...args, '--bootstrap', bootstrap], undefined, env);
  await done;
  return output;
}

test('consume takes the edition from its option or the environment', async () => {
  await using cluster = await startCluster({ edition: 2027, topics: ['t'] });
  const aborted = cluster
    .client()
    .producer({ transactionalId: 'tx' })
    .transaction(async (tx) => {
      await tx.send({ topic: 't', value: 'aborted' });
      throw new Error('undo');
    });
  await expect(aborted).rejects.toThrow('undo');
  const args = ['consume', 't', '--exit-at-end'];
  expect(await run(cluster, args)).toEqual({
    stdout: 'aborted\n',
    stderr: expect.stringContaining('edition 2027'),
  });
  expect((await run(cluster, [...args, '--edition', '2027'])).stdout).toBe('');
  expect((await run(cluster, args, { ODRADEK_EDITION: '2027' })).stdout).toBe('');
  await expect(run(cluster, args, { ODRADEK_EDITION: '27' })).rejects.toThrow('ODRADEK_EDITION must be 2027');
});

test('a restore reuses no job id with the edition, and warns without it', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-edition-'));
  onTestFinished(() => rmSync(dir, { recursive: true }));
  await using lost = await startCluster();
  const queue = lost.client().queue('jobs');
  await queue.add(1);
  await run(lost, ['backup', 'create', dir]);
  const { id } = await queue.add(2);
  for (const flags of [[], ['--edition', '2027']]) {
    await using restored = await startCluster();
    const { stderr } = await run(restored, ['restore', dir, ...flags]);
    const added = await restored.client().queue('jobs').add(3);
    expect([added.id === id, stderr.includes('edition 2027')]).toEqual([!flags[0], !flags[0]]);
  }
});

test.each([[[]], [['--edition', '2027']]])(
  'a mirror that started with %j is restarted with the edition',
  async (flags) => {
    await using source = await startCluster({ topics: ['t'] });
    await using target = await startCluster();
    const args = ['mirror', 'run', '--from', source.bootstrap, '--bootstrap', target.bootstrap];
    const first = start([...args, ...flags]);
    await expect
      .poll(() => odradek(target, 'mirror', 'status'), { timeout: 30_000 })
      .toMatchObject([
        { topics: [{ state: 'mirroring' }], ...(flags[0] && { standby: expect.any(Object) }) },
      ]);
    await first.end('SIGTERM');
    expect(first.output.stdout.includes('edition 2027')).toBe(!flags[0]);
    const second = start([...args, '--edition', '2027']);
    if (flags[0])
      await expect.poll(() => second.output.stdout, { timeout: 30_000 }).toContain('Starting the mirror');
    else await expect(second.done).rejects.toThrow('--standby or --no-standby');
  },
);
