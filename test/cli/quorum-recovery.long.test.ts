import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek, string } from '../../src/client/node.ts';
import { runBin } from './support/bin.ts';

test('odradek quorum recover brings real nodes back after the loss of two voters', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-recover-'));
  const cluster = LocalCluster.create(dir, { basePort: await freeBasePort(3) });
  const client = new Odradek({ bootstrap: cluster.bootstrap.split(',') });
  const kill = (...ids: number[]) => Promise.all(ids.map((id) => cluster.node(id).end('kill')));
  onTestFinished(async () => {
    await client.close();
    await kill(1, 2, 3);
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  });
  const recover = (id: number, args: string[], input = '') =>
    runBin('odradek', ['quorum', 'recover', '--data-dir', cluster.node(id).dataDir, ...args], input);
  const topic = 'orders';
  const [admin, producer] = [client.admin(), client.producer()];
  await cluster.up();
  await admin.createTopic({ name: topic, partitions: 1 });
  await admin.alterOffsets('billing', [{ topic, partition: 0, offset: 0 }]);
  await producer.send({ topic, value: 'before' });

  expect((await recover(1, ['--yes'])).stderr).toMatch(/in use|another/);
  await kill(1);
  expect((await recover(1, ['--yes'])).stderr).toContain('voter 2 accepts connections');
  await kill(2, 3);
  rmSync(cluster.node(2).dataDir, { recursive: true });
  expect(await recover(1, [])).toMatchObject({
    status: 2,
    stdout: expect.stringContaining('Lost nodes: 2, 3'),
  });
  expect((await recover(1, ['--yes', '--fenced', '1'])).stderr).toContain('not one of the other voters');
  const preview = await recover(1, ['--dry-run', '--json', '--lost', '2,3']);
  expect(JSON.parse(preview.stdout)).toMatchObject({ applied: false, groups: 1 });
  const [joinOption = 'missing'] = /--join=\S+/.exec((await recover(1, [], 'recover\n')).stdout) ?? [];
  await cluster.start(1);

  await expect(cluster.start(3)).rejects.toThrow();
  expect(cluster.node(3).logTail(20)).toContain(joinOption);
  expect(await recover(3, [joinOption, '--yes'])).toMatchObject({ status: 0 });
  await cluster.up();
  await producer.send({ topic, value: 'after' });
  await expect
    .poll(async () => (await admin.describeQuorum()).currentVoters.length, { timeout: 20_000 })
    .toBe(3);
  const consumer = client.consumer({ group: 'billing', value: string, autoOffsetReset: 'none' });
  consumer.subscribe(topic);
  const values: (string | null)[] = [];
  while (values.length < 2) for (const { value } of await consumer.poll(1000)) values.push(value);
  expect(values).toEqual(['before', 'after']);
}, 180_000);
