/** After partitions were added, the tombstone of a key can be applied before its older value. */

import { expect, onTestFinished, test } from 'vitest';
import { text } from '../../../src/client/node.ts';
import { sink } from '../../../src/connectors/sinks/index.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import type { Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { type Config, MemoryObjectStore, settingsOf, storeOn } from './files/support.ts';
import { BulkServer } from './opensearch/bulk-server.ts';
import { useSinks, WAIT } from './pause-support.ts';

const sinks = useSinks();
const [DELETED, KEPT] = [...'abcdefgh'].filter((key) => partitionOfKey(Buffer.from(key), 2) === 1);

/** Writes two keys that move to a new partition, and returns the means to delete one and to run a sink. */
async function grown(topic: string) {
  const client = sinks.client();
  const admin = client.admin();
  const timestamp = Date.now();
  await admin.createTopic({ name: topic, partitions: 1, configs: { 'cleanup.policy': 'compact' } });
  await client.producer().sendMany([KEPT, DELETED].map((key) => ({ topic, key, value: '{}', timestamp })));
  await admin.createPartitions(topic, 2);
  await client.internalCluster().topicWithPartition(topic, 1, Number.POSITIVE_INFINITY);
  const written: (string | null)[] = [];
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  return {
    written,
    warnings,
    logger,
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
      const running = new Sink(settings, { client, store, logger, meter: silentMeter });
      const done = running.run();
      onTestFinished(() => {
        running.stop();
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

test.each([
  ['before', [KEPT], 'found no row'],
  // The tombstone has a lower offset than the value, and thus a lower version.
  ['after', [KEPT, DELETED], 'keys moved between partitions'],
])('OpenSearch deletes a moved key or warns, %s it has the value', async (when, ids, warning) => {
  const topic = `indexed-${when}`;
  const t = await grown(topic);
  const server = new BulkServer();
  const url = `http://${await server.start()}`;
  onTestFinished(() => server.stop());
  if (when === 'before') await t.remove();
  const config = { kind: 'opensearch', url, topics: topic, group: topic, mode: 'upsert' } as const;
  const running = await sink(t.client, config, { logger: t.logger });
  onTestFinished(() => running.stop());
  await expect.poll(t.offset, WAIT).toBe(2);
  if (when === 'after') await t.remove();
  await expect.poll(() => t.warnings, WAIT).toEqual([expect.stringContaining(warning)]);
  expect([...server.documents.keys()]).toEqual(ids.map((id) => `${topic}/${id}`));
});

test('files keep both the value and the tombstone of a moved key, with the timestamps that order them', async () => {
  const topic = 'archived';
  const t = await grown(topic);
  await t.remove();
  const objects = new MemoryObjectStore();
  const config = { topics: [topic], group: topic, content: 'record', fileMs: 1000 } satisfies Config;
  const ports = { client: t.client, store: storeOn(objects, config), logger: t.logger, meter: silentMeter };
  const running = new Sink(settingsOf(config), ports);
  const done = running.run();
  onTestFinished(() => {
    running.stop();
    return done;
  });
  const lines = () => Object.values(objects.texts).flatMap((file) => file.trimEnd().split('\n'));
  await expect.poll(lines, WAIT).toHaveLength(3);
  const records = lines().map((line) => JSON.parse(line));
  const history = records.filter(({ key }) => key === DELETED).sort((a, b) => a.timestamp - b.timestamp);
  expect(history).toMatchObject([
    { partition: 0, value: {} },
    { partition: 1, value: null },
  ]);
});
