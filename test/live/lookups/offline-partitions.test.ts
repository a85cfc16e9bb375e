/** With `key.partitioner=murmur2`, a lookup needs only the partition of its key. */

import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { EndUserLimiter } from '../../../src/core/security/end-user-limiter.ts';
import { AccessControl } from '../../../src/core/server/apis/auth/access-control.ts';
import { KeyLookups } from '../../../src/live/handlers/key-lookups.ts';
import { numbers, simulatedLive } from '../client/simulated-live.ts';

setCodecLoader(nodeCodecs(silentLogger));

const CONFIGS = { 'key.index.enable': 'true', 'key.partitioner': 'murmur2' };
const KEYS = numbers(30);
const partitionOf = (key: string) => partitionOfKey(Buffer.from(key), 3);

test('an offline partition delays only its own keys, also within one request', async () => {
  const { backend, admin, run, wait, cluster } = await simulatedLive(3);
  await run(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1, configs: CONFIGS }));
  const written = KEYS.slice(0, 20);
  await run(backend.producer().sendMany(written.map((key) => ({ topic: 'single', key, value: key }))));
  const [topic] = await run(admin.describeTopics(['single']));
  const leader = cluster.member(topic?.partitions[1]?.leader ?? -1);
  const getAll = () =>
    run(
      Promise.all(
        KEYS.map((key) =>
          backend.get('single', key, { timeoutMs: 5_000 }).then(
            (record) => record?.value,
            (error) => error.code,
          ),
        ),
      ),
    );
  const values = KEYS.map((key) => (written.includes(key) ? key : undefined));
  cluster.kill(leader, 'process');
  await wait(5_000);
  expect(await getAll()).toEqual(KEYS.map((key, at) => (partitionOf(key) === 1 ? 'TIMED_OUT' : values[at])));
  const online = written.find((key) => partitionOf(key) !== 1) ?? '';
  expect(await run(backend.getLast('single', online, 5))).toMatchObject([{ value: online }]);
  cluster.start(leader);
  await wait(5_000);
  expect(await getAll()).toEqual(values);
});

test('an offline partition splits a full batch into a few requests', async () => {
  const { backend, admin, run, wait, cluster } = await simulatedLive(3);
  await run(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1, configs: CONFIGS }));
  const [topic] = await run(admin.describeTopics(['single']));
  cluster.kill(cluster.member(topic?.partitions[1]?.leader ?? -1), 'process');
  await wait(5_000);
  const serve = vi.spyOn(KeyLookups.prototype, 'serve');
  onTestFinished(() => serve.mockRestore());
  const keys = numbers(256);
  const outcomes = await run(
    Promise.allSettled(keys.map((key) => backend.get('single', key, { timeoutMs: 5_000 }))),
  );
  expect(outcomes.map(({ status }) => status === 'rejected')).toEqual(
    keys.map((key) => partitionOf(key) === 1),
  );
  // Only the first request of a search names no partition. Each search of offline keys is retried on its own.
  const searches = serve.mock.calls.filter(([{ partitions }]) => partitions.length === 0);
  expect(searches.length).toBeLessThan(32);
});

test('the requests that an offline partition splits are not violations of an end user', async () => {
  const { admin, run, wait, cluster, page } = await simulatedLive(3);
  await run(admin.createTopic({ name: 'single', partitions: 3, replicationFactor: 1, configs: CONFIGS }));
  const [topic] = await run(admin.describeTopics(['single']));
  cluster.kill(cluster.member(topic?.partitions[1]?.leader ?? -1), 'process');
  await wait(5_000);
  const endUser = vi.spyOn(AccessControl.prototype, 'endUserOfClient').mockReturnValue('User:eve');
  const charge = vi.spyOn(EndUserLimiter.prototype, 'charge');
  onTestFinished(() => {
    endUser.mockRestore();
    charge.mockRestore();
  });
  const { live } = page();
  const outcomes = await run(
    Promise.allSettled(KEYS.map((key) => live.get('single', key, { timeoutMs: 5_000 }))),
  );
  expect(outcomes.map(({ status }) => status === 'rejected')).toEqual(
    KEYS.map((key) => partitionOf(key) === 1),
  );
  expect(charge).toHaveBeenCalledWith('User:eve', expect.objectContaining({ requests: 1 }));
  expect(charge.mock.calls.filter(([, { violations }]) => violations)).toHaveLength(0);
});

test.each(['none', 'gzip'] as const)(
  'a misplaced key is rejected until the config is removed (compression: %s)',
  async (compression) => {
    const { backend, admin, run, write } = await simulatedLive(1, 3, {}, CONFIGS);
    const partition = (partitionOf('a') + 1) % 3;
    const value = 'v'.repeat(1000);
    const send = (key: string | null) =>
      run(backend.producer({ compression }).send({ topic: 't', partition, key, value }));
    await write('a', 'own');
    await send(null);
    await expect(send('a')).rejects.toMatchObject({
      cause: { code: 'INVALID_RECORD' },
      message: expect.stringContaining('key.partitioner=murmur2'),
    });
    await expect(run(admin.createPartitions('t', 4))).rejects.toThrow('key.partitioner');
    await run(admin.alterConfigs('t', { 'key.partitioner': 'murmur2' }));
    await run(admin.alterConfigs('t', { 'key.partitioner': 'any' }));
    await send('a');
    expect((await run(backend.get('t', 'a')))?.value).toBe(value);
    await expect(run(admin.alterConfigs('t', { 'key.partitioner': 'murmur2' }))).rejects.toThrow('created');
  },
);

test('the config requires that every node enforces it', async () => {
  await expect(simulatedLive(1, 3, { catalogueVersion: 19 }, CONFIGS)).rejects.toThrow('feature level 20');
});

test('a delayed record for the wrong partition is rejected when it is sent', async () => {
  const { backend, admin, run, wait } = await simulatedLive(3);
  await run(admin.createTopic({ name: 'placed', partitions: 3, configs: CONFIGS }));
  await run(admin.createTopic({ name: 'later', partitions: 1, configs: { 'delay.targets': 'placed' } }));
  const producer = backend.producer();
  const sendTo = (partition: number) => {
    const headers = {
      'odradek.delay.ms': '100',
      'odradek.delay.key': 'a',
      'odradek.delay.partition': `${partition}`,
    };
    return run(producer.send({ topic: 'later', key: `id-${partition}`, value: 'due', headers }));
  };
  await expect(sendTo((partitionOf('a') + 1) % 3)).rejects.toThrow('key.partitioner=murmur2');
  await sendTo(partitionOf('a'));
  await wait(1_000);
  expect(await run(backend.get('placed', 'a'))).toMatchObject({ value: 'due' });
});
