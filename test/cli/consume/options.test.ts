/** `consume --isolation-level`, `--skip-unreadable` and `--grep`, as processes. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { startCluster } from '../../../src/testing/index.ts';
import { runBin } from '../support/bin.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
beforeAll(async () => {
  cluster = await startCluster({
    topics: ['orders', 'headers', 'paths'].map((name) => ({ name, partitions: 1 })),
  });
});
afterAll(() => cluster.stop());

const consume = (line: string) =>
  runBin('odradek', ['consume', ...line.split(' '), '--exit-at-end', '--bootstrap', cluster.bootstrap]);

test('read_committed leaves out aborted records, and does not wait for an open transaction', async () => {
  const producer = cluster.client().producer({ transactionalId: 'tx' });
  for (const value of ['aborted', 'committed', 'aborted', 'open']) {
    await producer.begin();
    await producer.send({ topic: 'orders', value });
    if (value !== 'open') await (value === 'committed' ? producer.commit() : producer.abort());
  }
  expect(await consume('orders --isolation-level read_committed')).toMatchObject({
    status: 0,
    stdout: 'committed\n',
  });
  expect((await consume('orders')).stdout).toBe('aborted\ncommitted\naborted\nopen\n');
});

test('a batch with too many headers fails with its position, unless it is skipped', async () => {
  const producer = cluster.client().producer({ compression: 'gzip' });
  const headers = new Array<{ key: string; value: null }>(1_000_001).fill({ key: '', value: null });
  await producer.send({ topic: 'headers', value: 'a' });
  await producer.send({ topic: 'headers', value: 'b', headers });
  await producer.send({ topic: 'headers', value: 'c' });
  expect(await consume('headers')).toMatchObject({
    status: 1,
    stdout: 'a\n',
    stderr: expect.stringMatching(
      /headers-0: the batch at offsets 1 to 1 .*batchHeadersMax.*--skip-unreadable/,
    ),
  });
  expect(await consume('headers --skip-unreadable')).toMatchObject({
    status: 0,
    stdout: 'a\nc\n',
    stderr: expect.stringContaining('skipped: headers-0'),
  });
});

test('--grep says on stderr how it read a path', async () => {
  await cluster.client().producer().send({ topic: 'paths', value: 'rapid' });
  expect(await consume('paths --grep /api/img')).toMatchObject({
    status: 0,
    stdout: 'rapid\n',
    stderr: expect.stringMatching(/^odradek: --grep \/api\/img is read as a regular expression.*\n$/),
  });
});
