import { expect, test } from 'vitest';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { AlterPartitionReassignments } from '../../../../src/core/protocol/messages/alter-partition-reassignments.ts';
import { IncrementalAlterConfigs } from '../../../../src/core/protocol/messages/incremental-alter-configs.ts';
import { Harness } from './support/harness.ts';

const DELAY = 'dead.broker.replacement.ms';
const FACTOR = 'default.replication.factor';

async function setDefault(h: Harness, name: string, value: number): Promise<number> {
  const configs = [{ name, configOperation: 0, value: `${value}` }];
  const request = { resources: [{ resourceType: 4, resourceName: '', configs }], validateOnly: false };
  return (await h.call(IncrementalAlterConfigs, request)).responses[0].errorCode;
}

async function five({ delayMs = 10_000, replicas = [1, 2, 3], racks = 'aaaaa' } = {}) {
  const h = new Harness();
  const brokers = [await h.start(1, { rack: racks[0] })];
  for (const id of [2, 3, 4, 5]) brokers.push(await h.start(id, { rack: racks[id - 1] }));
  await h.createPartition(replicas);
  await setDefault(h, DELAY, delayMs);
  const pass = async (seconds: number, ...down: number[]) => {
    for (let step = 0; step < 2 * seconds; step++) {
      for (const broker of brokers) if (!down.includes(broker.id)) await h.heartbeat(broker);
      h.time.advance(500);
      h.commit();
    }
  };
  return { h, brokers, pass, target: () => h.partition().reassignment?.target };
}

test('a dead replica is replaced in its rack after the delay, and stays until the new one is in sync', async () => {
  const { h, brokers, pass, target } = await five({ racks: 'abcac' });
  await pass(10, 3);
  expect(target()).toBeUndefined();
  await pass(5, 3);
  expect(h.partition().replicas).toEqual([1, 2, 3, 5]);
  await h.alterIsr(brokers[0], [brokers[0], brokers[1], brokers[4]]);
  expect(h.partition().replicas).toEqual([1, 2, 5]);
});

test.each([{ delayMs: 0 }, { replicas: [3] }, { replicas: [1, 2, 3, 4, 5] }])(
  'nothing moves with %j',
  async (options) => {
    const { pass, target } = await five(options);
    await pass(20, 3);
    expect(target()).toBeUndefined();
  },
);

test('a return of the broker and a new controller each restart the wait', async () => {
  const { h, pass, target } = await five();
  await pass(9, 3);
  await pass(1);
  await pass(9, 3);
  h.depose();
  h.elect();
  await pass(9, 3);
  expect(target()).toBeUndefined();
  await pass(6, 3);
  expect(target()).toEqual([1, 2, 4]);
});

test('a replacement that dies is replaced, but not by a drained broker', async () => {
  const { h, pass, target } = await five();
  await h.alterConfig({ broker: 5 }, 'cordoned.log.dirs', '*');
  await pass(15, 3);
  await pass(15, 3, 4);
  expect(target()).toEqual([1, 2, 4]);
  await h.alterConfig({ broker: 5 }, 'cordoned.log.dirs', null);
  await pass(2, 3, 4);
  expect(target()).toEqual([1, 2, 5]);
});

test('at most 20 partitions move at once', async () => {
  const { h, pass } = await five({ replicas: [1] });
  await h.createTopic('wide', { numPartitions: 100 });
  await pass(20, 3);
  expect(h.image.topicByName('wide')?.partitions.filter(({ reassignment }) => reassignment)).toHaveLength(20);
});

test.each([DELAY, FACTOR])('%s is rejected while an older node could become the controller', async (name) => {
  const h = new Harness();
  await h.start(1, { catalogueVersion: 23 });
  expect(await setDefault(h, name, 3)).toBe(ERROR_CODE.UNSUPPORTED_VERSION);
});

test('the default replication factor obeys the topic policy', async () => {
  const h = new Harness({ topicPolicy: { replicationFactorMin: 3 } });
  await h.start(1);
  expect(await setDefault(h, FACTOR, 2)).toBe(ERROR_CODE.POLICY_VIOLATION);
});

test("an operator's moves do not delay a replacement", async () => {
  const { h, pass, target } = await five();
  await pass(6, 3);
  await h.createTopic('wide', { numPartitions: 40, replicationFactor: 1 });
  const partitions = Array.from({ length: 40 }, (_, partitionIndex) => ({
    partitionIndex,
    replicas: [1, 2],
  }));
  await h.call(AlterPartitionReassignments, {
    timeoutMs: 1000,
    allowReplicationFactorChange: true,
    topics: [{ name: 'wide', partitions }],
  });
  expect(h.image.topicByName('wide')?.partitions.every(({ reassignment }) => reassignment)).toBe(true);
  await pass(10, 3);
  expect(target()).toBeDefined();
});
