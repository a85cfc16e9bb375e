/** Runs `consume --group` as a process, together with other members and after being killed. */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { type Odradek, string } from '../../../src/client/node.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { runBin, startBin } from '../support/bin.ts';

let cluster: Awaited<ReturnType<typeof startCluster>>;
let client: Odradek;
beforeAll(async () => {
  cluster = await startCluster();
  client = cluster.client();
});
afterAll(() => cluster.stop());

const words = (line: string) => [...line.split(' '), '--bootstrap', cluster.bootstrap];

async function topicWith(name: string, partitions: number, ...values: string[]): Promise<void> {
  await client.admin().createTopic({ name, partitions });
  const producer = client.producer();
  await producer.sendMany(values.map((value, i) => ({ topic: name, partition: i % partitions, value })));
  await producer.close();
}

const committed = async (group: string) =>
  (await client.admin().fetchOffsets(group)).map(({ offset }) => offset);

test('a killed member has committed its printed records, even if no more records followed', async () => {
  await topicWith('killed', 1, 'a', 'b', 'c');
  const { child, ended } = startBin('odradek', words('consume killed --group k'));
  await new Promise((printed) => child.stdout.once('data', printed));
  await expect.poll(() => committed('k')).toEqual([3]);
  child.kill('SIGKILL');
  expect((await ended).stdout).toBe('a\nb\nc\n');
  await client.producer().send({ topic: 'killed', value: 'd' });
  expect(await runBin('odradek', words('consume killed --group k --max-records 1'))).toEqual({
    status: 0,
    stdout: 'd\n',
    stderr: '',
  });
});

test('--max-records commits what it printed, and not what it read beyond', async () => {
  await topicWith('some', 1, ...'abcdefgh');
  const next = (options: string) => runBin('odradek', words(`consume some --group s ${options}`));
  expect((await next('--max-records 3')).stdout).toBe('a\nb\nc\n');
  expect((await next('--exit-at-end')).stdout).toBe('d\ne\nf\ng\nh\n');
});

test.each(['', ' --from earliest'])(
  '--exit-at-end%s waits for another member that owns all partitions to commit',
  async (from) => {
    const name = `held${from.length}`;
    await topicWith(name, 1, 'a', 'b');
    const other = client.consumer({
      group: name,
      value: string,
      autoOffsetReset: 'earliest',
      autoCommit: false,
    });
    other.subscribe(name);
    while ((await other.poll()).length === 0);
    const command = runBin('odradek', words(`consume ${name} --group ${name} --exit-at-end${from}`));
    // The command joins but gets no assignment. The other member keeps the partition and has not committed
    // yet.
    const group = async () => (await client.admin().describeGroups([name]))[0];
    const joined = async () => {
      await other.poll(0);
      return `${(await group())?.state} ${(await group())?.members.length}`;
    };
    await expect.poll(joined).toBe('Stable 2');
    await other.commitSync();
    const polling = setInterval(() => void other.poll(0).catch(() => {}), 50);
    const result = await command;
    clearInterval(polling);
    expect(result).toMatchObject({ status: 0, stderr: '' });
    await other.close();
  },
);
