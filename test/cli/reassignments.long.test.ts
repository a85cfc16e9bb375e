/** The commands that move partitions, on four node processes. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { type CompatCluster, startCluster } from '../compat/support.ts';
import { runBin } from './support/bin.ts';

let cluster: CompatCluster;

beforeAll(async () => {
  cluster = await startCluster(4);
  await cluster.client.admin().createTopic({ name: 'a', partitions: 8, replicationFactor: 2 });
  const producer = cluster.client.producer();
  await Promise.all(
    Array.from({ length: 80 }, (_, i) => producer.send({ topic: 'a', key: `${i}`, value: `${i}` })),
  );
}, 60_000);

afterAll(async () => await cluster?.stop());

async function odradek(line: string): Promise<string> {
  const ended = await runBin('odradek', [...line.split(' '), '--bootstrap', cluster.bootstrap]);
  expect(ended).toMatchObject({ status: 0, stderr: '' });
  return ended.stdout;
}

/** The number of replicas of the topic on each node. */
async function loads(): Promise<number[]> {
  const [topic] = await cluster.client.admin().describeTopics(['a']);
  return [1, 2, 3, 4].map(
    (id) => topic?.partitions.filter(({ replicas }) => replicas.includes(id)).length ?? 0,
  );
}

test('drain, rebalance and a higher replication factor lose no records', async () => {
  const planned = JSON.parse(await odradek('cluster drain 4 --dry-run --json'));
  expect(planned.moves).toHaveLength(4);
  expect(await loads()).toEqual([4, 4, 4, 4]);
  expect(await odradek('cluster drain 4')).toMatch(
    /Moved 4 partitions\..*Node 4 holds no partitions: it can be stopped/s,
  );
  expect((await loads()).sort()).toEqual([0, 5, 5, 6]);
  // The drained node gets no replicas until `cluster add`.
  expect(await odradek('cluster describe')).toMatch(/^ +4 .* drained /m);
  expect(await odradek('cluster rebalance --dry-run')).not.toMatch(/,4|4,/);
  expect(await odradek('cluster add 4')).toContain('Node 4 accepts new replicas again');
  expect(await odradek('cluster rebalance --throttle 50')).toContain('Moved');
  expect(await loads()).toEqual([4, 4, 4, 4]);
  expect(await odradek('cluster rebalance --dry-run')).toBe('Nothing to move.\n');
  await odradek('topics move a:0,1 --replication-factor 4');
  await odradek('topics move a:2 --to 3');
  const [topic] = await cluster.client.admin().describeTopics(['a']);
  expect(topic?.partitions.map(({ replicas }) => replicas.length)).toEqual([4, 4, 1, 2, 2, 2, 2, 2]);
  expect(topic?.partitions[2]).toMatchObject({ leader: 3, replicas: [3] });
  const which = Array.from({ length: 8 }, (_, partition) => ({ topic: 'a', partition }));
  const ends = await cluster.client.admin().listOffsets(which, 'latest');
  expect(ends.reduce((sum, { offset }) => sum + offset, 0)).toBe(80);
}, 60_000);

test('usage errors and impossible moves have different exit statuses', async () => {
  const rejected = async (line: string) => {
    const { status, stderr } = await runBin('odradek', [
      ...line.split(' '),
      '--bootstrap',
      cluster.bootstrap,
    ]);
    return `${status} ${stderr}`;
  };
  expect(await rejected('topics move a')).toContain('2 odradek: specify exactly one of: --to NODES');
  expect(await rejected('topics move a --to 1,1')).toContain(
    '2 odradek: --to must be a list of distinct node ids',
  );
  expect(await rejected('topics move a:9 --to 1')).toContain('1 odradek: no partition matches "a:9"');
  expect(await rejected('topics move a --to 9')).toContain('broker 9, which is not registered');
  expect(await rejected('cluster drain 9')).toContain('2 odradek: there is no node 9');
  expect(await rejected('topics move a --replication-factor 5')).toContain('1 odradek: too few nodes');
});
