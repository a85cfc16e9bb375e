import { expect, test, vi } from 'vitest';
import type { LogDirectory } from '../../../src/storage/log/log-directory.ts';
import type { PartitionLog } from '../../../src/storage/log/partition-log.ts';
import { ProducerStates } from '../../../src/storage/log/producers/producer-states.ts';
import { batch, TestNode, TOPIC } from './support.ts';

async function openLogs(node: TestNode, count: number) {
  const directory = await node.open();
  const created = Array.from({ length: count }, (_, index) => directory.create(TOPIC, index, node.config));
  return { directory, logs: await node.settle(Promise.all(created)) };
}

function write(log: PartitionLog, producerId: number, baseSequence = 0, transactional = false) {
  const bytes = batch(['a'], { producerId, producerEpoch: 0, baseSequence, transactional });
  return log.appendAsLeader(bytes, 0, 1000, { verification: { entry: log.producer(producerId) } });
}

const idsIn = (log: PartitionLog) => log.producers().map(({ producerId }) => producerId);
const totalIn = (directory: LogDirectory) => [...directory.all()].flatMap(idsIn).length;

test('a burst of producers stays within the limit of the node, and evicts the least recently active', async () => {
  const { directory, logs } = await openLogs(new TestNode(1, {}, { producerStatesMax: 12 }), 4);
  for (let id = 1; id <= 20; id++)
    for (const log of logs) {
      write(log, 0, id - 1);
      write(log, id);
      expect(totalIn(directory)).toBeLessThanOrEqual(12);
    }
  for (const log of logs) expect(idsIn(log)).toEqual([19, 0, 20]);
});

test('a producer with an open transaction is never evicted', async () => {
  const log = await new TestNode(1, {}, { producerStatesMax: 3 }).openLog();
  write(log, 0, 0, true);
  for (let id = 1; id <= 10; id++) write(log, id);
  expect(idsIn(log)).toEqual([0, 9, 10]);
});

test('the newest state stays even if open transactions fill the limit, so that its retry is detected', async () => {
  const log = await new TestNode(1, {}, { producerStatesMax: 2 }).openLog();
  for (let id = 0; id < 5; id++) write(log, id, 0, id < 3);
  expect(idsIn(log)).toEqual([0, 1, 2, 4]);
  expect(write(log, 4).duplicate).toBe(true);
});

test.each(['crash', 'shutdown'])('the limit holds while logs are loaded after a %s', async (after) => {
  const limits = { producerStatesMax: 10_000, recoveriesMax: 1 };
  const node = new TestNode(1, {}, limits);
  const { directory, logs } = await openLogs(node, 20);
  for (const log of logs) {
    for (let id = 0; id < 30; id++) write(log, id, 0, id === 0);
    await node.sync(log);
  }
  if (after === 'shutdown') await node.settle(directory.close());
  node.crash('process');
  limits.producerStatesMax = 60;

  // Recovery settles the states of each log once, as its last step.
  const loaded = new Set<ProducerStates>();
  const totals: number[] = [];
  vi.spyOn(ProducerStates.prototype, 'settle').mockImplementation(function (this: ProducerStates) {
    totals.push([...loaded.add(this)].reduce((sum, { size }) => sum + size, 0));
  });
  const reopened = await node.open();
  expect(loaded.size).toBe(20);
  expect(Math.max(...totals)).toBeLessThanOrEqual(60 + 30);
  for (const log of reopened.all()) expect(idsIn(log)).toEqual([0, 28, 29]);
});
