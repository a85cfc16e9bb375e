/** Sinks continue after a restore, with every restored and every new record exactly once. */
import { inspect } from 'node:util';
import { expect, onTestFinished, test } from 'vitest';
import { createBackup } from '../../../src/backups/runner/create.ts';
import type { RestoreOptions } from '../../../src/backups/runner/restore/options.ts';
import { planRestore, runRestore } from '../../../src/backups/runner/restore/restore.ts';
import { type Odradek, string } from '../../../src/client/node.ts';
import { openSearch } from '../../../src/connectors/sinks/opensearch/index.ts';
import { GenerationStore } from '../../../src/connectors/sinks/restored-topics.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import type { Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { MemoryObjectStore as BackupStore } from '../../core/storage/object-store/memory-store.ts';
import { MemoryObjectStore, storeOn } from './files/support.ts';
import { BulkServer } from './opensearch/bulk-server.ts';
import { SharedData, SharedStore } from './shared-store.ts';

const topic = 'orders';

interface Destination {
  readonly group: string;
  open(): Promise<Store>;
  numbers(): number[];
}

const numbersIn = (content: unknown) =>
  (inspect(content, { depth: null }).match(/#\d+/g) ?? []).map((n) => Number(n.slice(1)));

async function searchIndex(mode: 'append' | 'upsert'): Promise<Destination> {
  const server = new BulkServer();
  const url = `http://${await server.start()}`;
  onTestFinished(() => server.stop());
  const settings = checkedSettings(openSearch.keys, {
    topics: topic,
    group: mode,
    url,
    ...(mode === 'upsert' && { mode }),
  });
  return {
    group: mode,
    open: () => openSearch.open(settings, silentLogger, silentMeter),
    numbers: () => numbersIn([...server.documents.values()]),
  };
}

test('files, tables and indexes keep each record once across two restores', async () => {
  const [files, table, backups] = [new MemoryObjectStore(), new SharedData(), new BackupStore()];
  const appending: Destination[] = [
    {
      group: 'archive',
      open: async () => storeOn(files, { fileMs: 1 }),
      numbers: () => numbersIn(Object.values(files.texts)),
    },
    { group: 'table', open: async () => new SharedStore(table), numbers: () => numbersIn(table.values) },
    await searchIndex('append'),
  ];
  const latest = await searchIndex('upsert');
  const write = (client: Odradek, ...numbers: number[]) =>
    client.producer().sendMany(numbers.map((n) => ({ topic, key: 'k', value: `{"id":"#${n}"}` })));
  const drain = (client: Odradek, last: number) =>
    Promise.all(
      [...appending, latest].map(async ({ group, open, numbers }) => {
        const store = await open();
        const settings = checkedSettings({}, { topics: topic, group });
        const sink = new Sink(settings, { client, store, logger: silentLogger, meter: silentMeter });
        const done = sink.run();
        await expect.poll(numbers, { message: group }).toContain(last);
        sink.stop();
        await done;
      }),
    );
  const expectStored = (expected: number[]) => {
    for (const { group, numbers } of appending)
      expect(
        numbers().sort((a, b) => a - b),
        group,
      ).toEqual(expected);
    expect(latest.numbers()).toEqual(expected.slice(-1));
  };
  const backUp = (client: Odradek) => createBackup({ cluster: client.internalCluster(), store: backups });
  const restore = async (client: Odradek, options: RestoreOptions) => {
    const plan = await planRestore(client.internalCluster(), backups, options);
    await runRestore(client.internalCluster(), plan);
    return plan.groups.map(({ kind }) => kind);
  };

  await using original = await startCluster({ nodes: 1 });
  const first = original.client();
  await first.admin().createTopic({ name: topic, partitions: 1 });
  await write(first, 1, 2);
  await drain(first, 2);
  await write(first, 3, 4);
  await backUp(first);
  // The destinations get ahead of the offsets in the backup, and of its records.
  await write(first, 5, 6, 7);
  await drain(first, 7);

  await using restored = await startCluster({ nodes: 1 });
  const second = restored.client();
  expect(await restore(second, {})).toEqual(['sink', 'sink', 'sink', 'sink']);
  await write(second, 8);
  await drain(second, 8);
  expectStored([1, 2, 3, 4, 5, 6, 7, 8]);

  await write(second, 9);
  const { id } = await backUp(second);
  await restore(second, { backupId: id, topics: [topic], overwrite: true });
  const third = restored.client();
  await write(third, 10);
  await drain(third, 10);
  expectStored([1, 2, 3, 4, 5, 6, 7, 8, 9, 10]);
});

test.each([
  { title: 'a new cluster', isWhole: true },
  { title: 'the original cluster, without the dead letters', isWhole: false },
])('each malformed record has one dead letter after a restore into $title', async ({ isWhole }) => {
  const [table, backups] = [new SharedData(), new BackupStore()];
  const write = (client: Odradek, partition: number, ...values: string[]) =>
    client.producer().sendMany(values.map((value) => ({ topic, partition, value })));
  const drain = async (client: Odradek, ...last: number[]) => {
    const settings = checkedSettings({}, { topics: topic, group: 'table', deadLetterTopic: 'rejected' });
    const store = new SharedStore(table);
    const sink = new Sink(settings, { client, store, logger: silentLogger, meter: silentMeter });
    const done = sink.run();
    await expect.poll(() => table.values.map(Number)).toEqual(expect.arrayContaining(last));
    sink.stop();
    await done;
  };
  await using original = await startCluster({ nodes: 1 });
  const first = original.client();
  await first.admin().createTopic({ name: topic, partitions: 2 });
  await write(first, 0, '{a', '1');
  // The backup has the dead letter of the last record of this partition.
  await write(first, 1, '2', '{b');
  await drain(first, 1, 2);
  await write(first, 0, '3', '{c', '4', '{d', '5');
  await createBackup({ cluster: first.internalCluster(), store: backups });
  await drain(first, 5);

  await using replacement = isWhole ? await startCluster({ nodes: 1 }) : undefined;
  if (!isWhole) await first.admin().deleteTopics([topic]);
  const client = (replacement ?? original).client();
  const plan = await planRestore(client.internalCluster(), backups, isWhole ? {} : { topics: [topic] });
  await runRestore(client.internalCluster(), plan);
  await write(client, 0, '6');
  await write(client, 1, '7');
  await drain(client, 6, 7);
  expect(table.values.map(Number).sort()).toEqual([1, 2, 3, 4, 5, 6, 7]);
  await using consumer = client.consumer({
    value: string,
    from: 'earliest',
    isolationLevel: 'read_committed',
  });
  const [{ partitions }] = await client.admin().describeTopics(['rejected']);
  await consumer.assign(partitions.map(({ partition }) => ({ topic: 'rejected', partition })));
  const letters: unknown[] = [];
  for await (const { value } of consumer.untilEnd()) letters.push(value);
  expect(letters.sort()).toEqual(['{a', '{b', '{c', '{d']);
});

test('after a failback, the position in a topic is not that of its earlier self', async () => {
  const positions: Record<string, number> = { a: 10, b: 15 };
  const store = new GenerationStore({ position: async ({ topicId }) => positions[topicId] } as Store);
  const partition = { topic, topicId: 'a', partition: 0, metadata: null, commit: async () => {} };
  const origins = [
    { topicId: 'a', restoredMs: 0, endOffsets: [10] },
    { topicId: 'b', restoredMs: 1, endOffsets: [20] },
  ];
  store.assign(partition, { restoredMs: 2, origins });
  expect(await store.position(partition)).toBe(15);
});
