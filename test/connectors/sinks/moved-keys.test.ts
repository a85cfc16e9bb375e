/** After partitions were added, the tombstone of a key can be applied before its older value. */

import { expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '../../../src/client/cluster/rpc.ts';
import { text } from '../../../src/client/node.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import type { Store } from '../../../src/connectors/sinks/store.ts';
import { silentMeter } from '../../../src/platform/metrics/silent-meter.ts';
import { partitionOfKey } from '../../../src/protocol/keys/murmur2.ts';
import { useSinks, WAIT } from './pause-support.ts';

const sinks = useSinks();
const [DELETED, KEPT] = [...'abcdefgh'].filter((key) => partitionOfKey(Buffer.from(key), 2) === 1);

/** Writes two keys that move to a new partition, and returns the means to delete one and to run a sink. */
async function grown(topic: string) {
  const client = sinks.client();
  const admin = client.admin();
  const timestamp = Date.now();
  await admin.createTopic({ name: topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  await client.producer().sendMany([KEPT, DELETED].map((key) => ({ topic, key, value: '1', timestamp })));
  await admin.createPartitions(topic, 2);
  await client.internalCluster().topicWithPartition(topic, 1, Number.POSITIVE_INFINITY);
  const written: (string | null)[] = [];
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  return {
    written,
    warnings,
    admin,
    client,
    remove: () =>
      client.producer().send({ topic, partition: 1, key: DELETED, value: null, timestamp: timestamp + 1 }),
    start(duringWrite?: () => Promise<unknown>) {
      const store: Store = {
        appliesTombstones: true,
        async write({ partition }, records) {
          if (partition === 0) await duringWrite?.();
          if (partition === 0) written.push(...records.map(({ source }) => text(source.key)));
          return { stored: (records.at(-1)?.offset ?? -1) + 1 };
        },
        close: async () => {},
      };
      const settings = checkedSettings({}, { topics: topic, group: topic });
      const sink = new Sink(settings, { client, store, logger, meter: silentMeter });
      const done = sink.run();
      onTestFinished(() => {
        sink.stop();
        return done;
      });
    },
    offset: async () => (await admin.fetchOffsets(topic)).find(({ partition }) => partition === 0)?.offset,
  };
}

test('a sink skips a value whose key was deleted in its new partition', async () => {
  const t = await grown('deleted-before');
  await t.remove();
  t.start();
  await expect.poll(t.offset, WAIT).toBe(2);
  expect(t.written).toEqual([KEPT]);
  expect(t.warnings).toEqual([]);
});

test('a sink reports a key that was deleted in its new partition while the value was written', async () => {
  const t = await grown('deleted-during');
  t.start(t.remove);
  await expect.poll(t.offset, WAIT).toBe(2);
  expect(t.warnings).toEqual([expect.stringContaining('may have brought them back')]);
});

test('a sink warns once of moved keys in a topic that does not keep its tombstones', async () => {
  const topic = 'grown-earlier';
  const t = await grown(topic);
  await t.admin.alterConfigs({ topic }, { 'keep.tombstones': 'false' });
  t.start();
  await expect.poll(t.offset, WAIT).toBe(2);
  await t.client.producer().send({ topic, partition: 0, key: KEPT, value: '2' });
  await expect.poll(t.offset, WAIT).toBe(3);
  expect(t.warnings).toEqual([expect.stringContaining('keep.tombstones=true')]);
});
