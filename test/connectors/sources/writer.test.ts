import { randomBytes } from 'node:crypto';
import { expect, test } from 'vitest';
import { entriesOf } from '../../../src/client/admin/roles.ts';
import { Odradek, string, text } from '../../../src/client/node.ts';
import { SourceProgress } from '../../../src/connectors/sources/progress.ts';
import { settingsOf } from '../../../src/connectors/sources/settings.ts';
import { Writer } from '../../../src/connectors/sources/writer.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { stampOf } from '../../../src/core/protocol/reading/progress.ts';
import { startCluster } from '../../../src/testing/index.ts';

test('a long reason is shortened, so that a dead letter keeps its content and a reference fits', async () => {
  const settings = settingsOf({
    kind: 'postgres',
    name: 'shop',
    url: 'postgres://127.0.0.1/unused',
    tables: ['orders'],
  });
  const dead = { name: settings.deadLetterTopic, configs: { 'max.message.bytes': '1000' } };
  await using cluster = await startCluster({ topics: [dead] });
  const client = cluster.client();
  const writer = new Writer({ client, settings, logger: silentLogger, meter: silentMeter });
  await writer.fence();
  await writer.createTopics();
  for (const length of [500, 2000]) writer.deadLetter('row', 'x'.repeat(length), 'é'.repeat(900));
  await writer.commitWith([]);
  await writer.close();

  const consumer = client.consumer({ value: string, autoOffsetReset: 'earliest' });
  await consumer.assign(dead.name);
  const letters = [];
  for await (const { value, headers } of consumer.untilEnd())
    letters.push([value, ...headers.map((header) => text(header.value))]);
  const reason = expect.stringMatching(/^é{100,}…$/);
  expect(letters).toEqual([
    ['x'.repeat(500), reason],
    ['row', reason, 'true'],
  ]);
});

test('the headers of a row count toward max.message.bytes', async () => {
  const settings = settingsOf({
    kind: 'postgres',
    name: 'shop',
    url: 'postgres://127.0.0.1/unused',
    tables: ['t'],
  });
  const topic = settings.deadLetterTopic;
  await using cluster = await startCluster({
    topics: [{ name: topic, configs: { 'max.message.bytes': '1000' } }],
  });
  const writer = new Writer({ client: cluster.client(), settings, logger: silentLogger, meter: silentMeter });
  await writer.createTopics();
  const check = (bytes: number) => () =>
    writer.check({
      topic,
      key: '1',
      value: '{}',
      headers: [{ key: 'odradek.columns', value: Buffer.alloc(bytes) }],
    });
  expect(check(800)).not.toThrow();
  expect(check(950)).toThrow('max.message.bytes');
  await writer.close();
});

test('rows arrive in order in a topic whose max.message.bytes is less than a batch', async () => {
  const topic = 'orders';
  const tables = [{ table: topic, topic }];
  const settings = settingsOf({ kind: 'postgres', name: 'shop', url: 'postgres://127.0.0.1/unused', tables });
  await using cluster = await startCluster({
    topics: [{ name: topic, partitions: 1, configs: { 'max.message.bytes': '100000' } }],
  });
  const client = cluster.client();
  const writer = new Writer({ client, settings, logger: silentLogger, meter: silentMeter });
  await writer.fence();
  await writer.createTableTopic(settings.tables[0]);
  const keys = Array.from({ length: 200 }, (_, at) => `${at}`);
  for (const key of keys) writer.write({ topic, key, value: randomBytes(10_000) });
  await writer.commitWith([]);
  await writer.close();

  const consumer = client.consumer({
    key: string,
    autoOffsetReset: 'earliest',
    isolationLevel: 'read_uncommitted',
  });
  await consumer.assign(topic);
  const read = [];
  for await (const { key } of consumer.untilEnd()) read.push(key);
  expect(read).toEqual(keys);
});

test('nothing that a stopped session still writes or commits joins the transaction of its last status', async () => {
  const settings = settingsOf({
    kind: 'postgres',
    name: 'shop',
    url: 'postgres://127.0.0.1/unused',
    outbox: { topics: ['t'] },
  });
  await using cluster = await startCluster();
  const client = cluster.client();
  const writer = new Writer({ client, settings, logger: silentLogger, meter: silentMeter });
  await writer.fence();
  await writer.createTopics();
  let isClosed = false;
  const closed = writer.close(['status', 'stopped']).then(() => {
    isClosed = true;
  });
  while (!isClosed) {
    try {
      writer.write({ topic: 't', key: 'late', value: '1' });
    } catch {}
    await new Promise(setImmediate);
  }
  await closed;
  expect(await client.get(settings.stateTopic, 'status')).toMatchObject({ value: 'stopped' });
  expect(await client.get('t', 'late')).toBeUndefined();
});

test.each([
  ['this release', 'change', 0],
  ['a release without progress topics', 'unpublished', 1],
])('a source writes with the role that %s grants for named topics', async (_, kind, warnings) => {
  const topic = 'orders';
  const tables = [{ table: topic, topic }];
  const settings = settingsOf({ kind: 'postgres', name: 'shop', url: 'postgres://127.0.0.1/unused', tables });
  const security = { acls: true, superUsers: ['User:ANONYMOUS'], clusterSecret: 's'.repeat(32) };
  await using cluster = await startCluster({ config: { security } });
  const admin = cluster.client().admin();
  const sasl = { username: 'cdc', password: 'a password for tests' };
  await admin.setPassword(sasl.username, sasl.password);
  const entries = entriesOf('User:cdc', { role: 'source', name: 'shop', write: [topic] });
  await admin.createAcls(entries.filter(({ name }) => kind === 'change' || !name.endsWith('progress')));
  await using client = new Odradek({ bootstrap: cluster.bootstrap, sasl });
  const logged: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void logged.push(message) };
  const writer = new Writer({ client, settings, logger, meter: silentMeter });
  const states = () => [{ topic, isInSnapshot: false }];
  writer.stampWith({ progress: new SourceProgress('shop'), isInSnapshot: () => false, states });
  await writer.fence();
  await writer.createTableTopic(settings.tables[0]);
  writer.write({ topic, key: '1', value: '{}' });
  await writer.commitWith([]);
  await writer.close();

  const consumer = cluster.client().consumer({ autoOffsetReset: 'earliest' });
  await consumer.assign(topic);
  const kinds = [];
  for await (const record of consumer.untilEnd()) kinds.push(stampOf(record)?.kind);
  expect(kinds).toEqual([kind]);
  expect(logged).toHaveLength(warnings);
});
