/** A consumer of a fake cluster with one topic, `t`. */

import { Consumer } from '../../../../src/core/client/consumer/consumer.ts';
import type { ConsumerOptions } from '../../../../src/core/client/consumer/options.ts';
import { string } from '../../../../src/core/client/serde.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { FakeCluster } from './fake-cluster.ts';
import type { FakeLog } from './fake-log.ts';

export const P0 = { topic: 't', partition: 0 };
const encoder = new TextEncoder();

/** Appends one batch. */
export function append(log: FakeLog | undefined, ...values: string[]): void {
  appendAt(1, log, ...values);
}

export function appendAt(timestamp: number, log: FakeLog | undefined, ...values: string[]): void {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 1e6 });
  for (const value of values) builder.tryAppend({ timestamp, key: null, value: encoder.encode(value) });
  log?.append(builder.build());
}

export function setUp(options: Omit<ConsumerOptions, 'key' | 'value'> = {}, partitions = 1) {
  const fake = new FakeCluster(1);
  const topic = fake.addTopic('t', partitions);
  const log = topic.partitions[0] as FakeLog;
  const cluster = fake.connect();
  const consumer = new Consumer<Uint8Array, string>(cluster, {
    value: string,
    autoOffsetReset: 'earliest',
    ...options,
  });
  const run = <T>(promise: Promise<T>): Promise<T> => fake.world.settle(promise);
  const poll = async (timeoutMs = 1000) => (await run(consumer.poll(timeoutMs))).map(({ value }) => value);
  const committed = (partition = 0) =>
    fake.coordinator.committed.get(`${topic.topicId}:${partition}`)?.offset;
  return { fake, topic, log, cluster, consumer, run, poll, committed };
}
