/** `cluster scale`, `cluster remove` and the report on failures. */
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { addNodes } from '../testing/added-nodes.ts';
import { startBin } from './support/bin.ts';

test('one node grows to three and four, and shrinks to two', async () => {
  await using cluster = await startCluster({ topics: ['big', 'app-counts-changelog'] });
  const client = cluster.client();
  const admin = client.admin();
  const start = (line: string) => {
    const started = startBin('odradek', [...line.split(' '), '--bootstrap', cluster.bootstrap]);
    onTestFinished(() => void started.child.kill('SIGKILL'));
    return started;
  };
  const odradek = async (line: string, status = 0) => {
    const ended = await start(line).ended;
    expect(ended.status, ended.stderr).toBe(status);
    return ended.stdout + ended.stderr;
  };
  const placement = async (pattern: RegExp) => [
    ...new Set(
      (await admin.describeTopics()).flatMap(({ name, partitions }) =>
        pattern.test(name) ? partitions.map(({ replicas }) => `${replicas.toSorted()}`) : [],
      ),
    ),
  ];
  const voters = async () =>
    (await admin.describeQuorum()).currentVoters.map(({ replicaId }) => replicaId).sort();
  await client.queue('emails').add('hello');
  await admin.alterOffsets('app', [{ topic: 'big', partition: 0, offset: 0 }]);
  const producer = client.producer();
  for (let n = 0; n < 20; n++)
    await producer.send({ topic: 'big', value: randomBytes(250_000).toString('hex') });

  const [second] = await addNodes(cluster, 2, 3);
  expect(await odradek('cluster describe')).toMatch(
    /If node 1 fails:\n.*quorum.*; queue emails; streams application app; topic big/,
  );
  expect(await (await fetch(`${cluster.node(1).url.replace('ws', 'http')}/metrics`)).text()).toContain(
    'odradek_controller_failure_impact{broker="1",effect="lost",kind="queue"} 1',
  );
  expect(await odradek('cluster rebalance --dry-run')).toContain('only one replica');
  expect(await odradek('cluster scale --dry-run')).toContain('Voters: 1 -> 1,2,3');
  expect(JSON.parse(await odradek('cluster scale --dry-run --json')).moves[0]).toMatchObject({
    from: [1],
    copiedBytes: expect.any(Number),
  });
  expect(await voters()).toEqual([1]);

  const slow = start('cluster scale --throttle 0.2');
  await expect.poll(() => admin.listPartitionReassignments()).not.toEqual([]);
  slow.child.kill('SIGINT');
  expect(await slow.ended).toMatchObject({
    status: 1,
    stderr: expect.stringContaining('Repeat the command'),
  });
  expect(await odradek('cluster scale --throttle 50')).toMatch(
    /^Resuming(?!.*If node . fails).*node 1 would create a second cluster/s,
  );
  for (const broker of [1, 2, 3])
    expect(await admin.describeConfigs({ broker })).toContainEqual(
      expect.objectContaining({ name: 'follower.replication.throttled.rate', source: 'default' }),
    );
  await admin.createTopic({ name: 'new' });
  expect(await placement(/./)).toEqual(['1,2,3']);
  for (const topic of ['new', 'emails'])
    expect(await admin.describeConfigs({ topic })).toContainEqual(
      expect.objectContaining({ name: 'min.insync.replicas', value: '2' }),
    );

  const [fourth] = await addNodes(cluster, 4);
  await odradek('topics move --queue emails --application app --to 2,3,4');
  expect([await placement(/emails|app/), await placement(/big/)]).toEqual([['2,3,4'], ['1,2,3']]);
  await second.kill();
  await expect
    .poll(async () => (await admin.describeCluster()).brokers.some(({ isFenced }) => isFenced))
    .toBe(true);
  expect(await odradek('cluster remove 2')).toMatch(/from the cluster.\nWith an empty disk.*nodes 1, 3, 4/);
  expect([await placement(/./), await voters()]).toEqual([['1,3,4'], [1, 3, 4]]);

  expect(await odradek('cluster remove 4', 1)).toContain('--replication-factor 2');
  expect(await odradek('cluster remove 4 --replication-factor 2 --no-wait')).toContain('Stop node 4 now');
  await fourth.stop();
  expect(await odradek('cluster remove 4')).toMatch(
    /If node 1 or 3 fails:\n.*writes: the metadata quorum[^;]*$/,
  );
  expect(await placement(/./)).toEqual(['1,3']);
  expect(await admin.listOffsets([{ topic: 'big', partition: 0 }], 'latest')).toMatchObject([{ offset: 20 }]);
}, 120_000);
