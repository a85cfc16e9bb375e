/**
 * Creates a fixture for `stored-data.test.ts`: the data directories of a small cluster, and the results that
 * a client should read. Run it after `make build` in a clean checkout of the release that writes the data:
 *
 *     POSTGRES_URL=... node test/stored-data/write.mjs test/stored-data/format-N.json.gz [BASE_PORT]
 *
 * Real processes write the data, which covers:
 * - every codec, several segments, an advanced log start offset and a compacted topic
 * - an idempotent producer, and committed, aborted and open transactions
 * - groups of both protocols, and a Kafka Streams application
 * - a reassignment in progress, a user with an ACL, a client quota and a topic with schema validation
 * - a queue with finished, running, retrying, dead, delayed and scheduled jobs, and a rate limit
 * - a tiered topic with its objects, a segment checkpoint, a finished backup and the state of `odradek/streams`
 * - key indexes, producer ids that belong to principals, an idempotency key and the checkpoint of an event id
 * - tracked jobs and a flow in a paused queue, a restored topic, a corrupt range, and watermarks behind a repartition
 * - job records in every state, with options, held priorities, a waiting rerun, an open flow and a tracked schedule
 * - a topic that the nodes compress, and BullMQ jobs in every state with a flow, a log and a schedule
 * - records that are only in the journal, and the journal's durable size
 * - the states of a PostgreSQL source with an excluded column, through a change of its key
 * - a metadata snapshot followed by more entries
 *
 * Two nodes are killed, which leaves padding in their follower segments, and one shuts down gracefully.
 * Requires Java and the jars that the tests in test/compat/ download, and an empty database with `wal_level=logical`.
 */
import { execFileSync, spawn } from 'node:child_process';
import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { gzipSync } from 'node:zlib';
import * as bull from 'bullmq';
import { Kafka } from 'kafkajs';
import pg from 'pg';
import { odradekBackend } from '../../dist/bullmq/index.js';
import { Odradek, UnrecoverableError } from '../../dist/client/node.js';
import { SchemaRegistry } from '../../dist/schema/index.js';
import { source } from '../../dist/sources/index.js';
import * as dsl from '../../dist/streams/index.js';

// Stored errors must not contain the paths of the machine that writes the fixture.
Error.prepareStackTrace = (error) => `${error}\n    at handler (write.mjs:1:1)`;

const [out, basePort = '7300'] = process.argv.slice(2);
const dir = mkdtempSync(join(tmpdir(), 'odradek-'));
const env = {
  ...process.env,
  ODRADEK_SECURITY_ACLS: 'true',
  ODRADEK_SECURITY_CLUSTER_SECRET: 'the registry is closed without a cluster secret',
  ODRADEK_SECURITY_SUPER_USERS: 'User:ANONYMOUS',
  ODRADEK_LIMITS_RAFT_SNAPSHOT_ENTRIES: '12',
  ODRADEK_LIMITS_DIRECT_BYTES_PER_SECOND_MIN: '1',
  ODRADEK_LIMITS_RETENTION_CHECK_MS: '200',
  ODRADEK_LIMITS_COMPACTION_CHECK_MS: '200',
  ODRADEK_LIMITS_RECOVERY_SCAN_BYTES: '0',
  ODRADEK_TIERED_STORAGE_URL: join(dir, 'tier'),
};
const cluster = (...words) =>
  execFileSync('bin/cluster', [...words, '--dir', dir, '--json'], { env, encoding: 'utf8' });

const { bootstrap, kafka } = JSON.parse(cluster('up', '--base-port', basePort, '--kafka-base-port', String(Number(basePort) + 10)));
const client = new Odradek({ bootstrap });
const admin = client.admin();
const forever = { 'retention.ms': '-1', 'min.insync.replicas': '2' };
await admin.createTopics([
  { name: 'codecs', partitions: 3, configs: forever },
  { name: 'segments', partitions: 1, configs: { ...forever, 'segment.bytes': '1024', 'index.interval.bytes': '64' } },
  { name: 'trimmed', partitions: 1, configs: { ...forever, 'segment.bytes': '1024', 'retention.bytes': '2048' } },
  { name: 'os', partitions: 1, configs: { ...forever, flush: 'os', 'message.timestamp.type': 'LogAppendTime' } },
  { name: 'tiered', configs: { ...forever, 'segment.bytes': '1024', 'remote.storage.enable': 'true', 'local.retention.bytes': '0' } },
  { name: 'checkpointed', configs: forever },
  { name: 'compressed', partitions: 1, configs: { ...forever, 'compression.type': 'lz4' } },
  { name: 'journaled', partitions: 3, configs: forever },
  { name: 'visits', configs: forever },
  { name: 'visits-per-day', configs: forever },
  { name: 'gone', partitions: 2 },
  { name: 'payments', partitions: 1, configs: forever },
  {
    name: 'table',
    partitions: 1,
    configs: { 'cleanup.policy': 'compact', 'segment.bytes': '1024', 'min.cleanable.dirty.ratio': '0' },
  },
  { name: 'moving', partitions: 1, replicationFactor: 1, configs: { 'min.insync.replicas': '1' } },
]);

for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd']) {
  const producer = client.producer({ compression, lingerMs: 0 });
  for (let i = 0; i < 6; i++) {
    const headers = i % 2 === 0 ? { codec: compression, nothing: null } : undefined;
    const value = i === 5 ? null : `${compression} ${i} ${'ä€😀'.repeat(i * 4)}`;
    const record = { topic: 'codecs', key: i === 4 ? null : `key ${i}`, value, partition: i % 3 };
    await producer.send({ ...record, ...(headers && { headers }) });
  }
  await producer.close();
}
const producer = client.producer({ lingerMs: 0 });
for (const topic of ['segments', 'trimmed', 'os', 'compressed', 'gone']) {
  for (let i = 0; i < 40; i++) await producer.send({ topic, value: `${topic} ${i} ${'x'.repeat(100)}`, partition: 0 });
}
await admin.deleteTopics(['gone']);
// Sixteen segments make a manifest.
for (let i = 0; i < 24; i++) await producer.send({ topic: 'tiered', value: `tiered ${i} ${'x'.repeat(900)}` });
for (let i = 0; i < 10; i++) await producer.send({ topic: 'checkpointed', value: `${i} ${'x'.repeat(10_000)}` });

// The window stays open, so its state exists only in the changelog. The test repeats this topology.
for (const value of ['1', '2']) await producer.send({ topic: 'visits', key: 'ada', value });
const app = dsl.streams(client, { applicationId: 'visits' });
app.stream('visits', { timestamp: (ms) => ms }).groupByKey().window(dsl.tumbling({ days: 1 }))
  .aggregate('days', { count: dsl.count(), last: dsl.last((ms) => new Date(ms)) }).final().to('visits-per-day');
const stop = new AbortController();
app.on('commit', () => app.metrics().recordsProcessed === 2 && stop.abort());
await app.run({ signal: stop.signal });
const visits = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.startsWith('visits'));
const odradek = (...words) => execFileSync('bin/odradek', [...words, '--bootstrap', bootstrap]);
odradek('backup', 'create', join(dir, 'backups'));

const [{ topicId: originId }] = await admin.describeTopics(['checkpointed']);
const restored = { topic: 'checkpointed', originId };
odradek('restore', join(dir, 'backups'), '--topic', restored.topic, '--overwrite');

// Partition 0 of the input is a day ahead of partition 1, so the first window stays open. The test repeats this topology.
await admin.createTopics([{ name: 'clicks', partitions: 2, configs: forever }, { name: 'clicks-per-day', configs: forever }]);
for (const [partition, value] of [[0, '1'], [1, '2'], [0, '86400001']]) await producer.send({ topic: 'clicks', partition, value });
const rekeyed = dsl.streams(client, { applicationId: 'clicks' });
rekeyed.stream('clicks', { timestamp: (ms) => ms }).groupBy(() => ({ site: 7n })).window(dsl.tumbling({ days: 1 }))
  .aggregate('days', dsl.count()).final().to('clicks-per-day');
const isCounted = new AbortController();
rekeyed.on('commit', () => rekeyed.metrics().recordsProcessed >= 6 && isCounted.abort());
await rekeyed.run({ signal: isCounted.signal });
const clicks = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.startsWith('clicks'));

// Each record has its own segment. One byte of the second record is flipped in the only replica.
const corrupt = { topic: 'corrupt', intact: [0, 2, 3] };
await admin.createTopic({ name: corrupt.topic, replicationFactor: 1, configs: { 'retention.ms': '-1', 'segment.bytes': '1024' } });
for (let i = 0; i < 4; i++) await producer.send({ topic: corrupt.topic, value: 'x'.repeat(900) });
const [{ topicId: corruptId, partitions: [{ leader: holder }] }] = await admin.describeTopics([corrupt.topic]);
cluster('stop', `${holder}`);
const segment = join(dir, `node-${holder}/data/log/${corruptId}-0/${'1'.padStart(20, '0')}.log`);
writeFileSync(segment, readFileSync(segment).fill(0, 500, 501));
cluster('start', `${holder}`);
try {
  odradek('consume', corrupt.topic, '--exit-at-end');
} catch {}
while (!readdirSync(dirname(segment)).some((name) => name.endsWith('.gap'))) await sleep(100);

const indexed = { topic: 'indexed', values: {} };
await admin.createTopic({ name: indexed.topic, partitions: 2, configs: { ...forever, 'key.index.enable': 'true', 'segment.bytes': '1024' } });
for (const [round, writer] of [producer, client.producer({ compression: 'gzip' }), producer].entries()) {
  for (let i = round * 5; i < 20; i++) {
    const [key, value] = [`key ${i}${i === 7 ? '-'.repeat(300) : ''}`, i === 12 ? null : `${round} ${'x'.repeat(200)}`];
    await writer.send({ topic: indexed.topic, key, value });
    indexed.values[key] = value;
  }
}

const api = `${bootstrap.split(',')[0].replace('ws:', 'http:')}/v1/topics`;
const http = { topic: 'wide', request: { method: 'POST', headers: { 'content-type': 'application/json', 'idempotency-key': 'once' } } };
await admin.createTopic({ name: http.topic, partitions: 17, configs: forever });
http.request.body = JSON.stringify({ value: 'seen', partition: 3 });
http.response = await (await fetch(`${api}/${http.topic}/records`, http.request)).json();
let events = '';
for await (const chunk of (await fetch(`${api}/${http.topic}/events?from=earliest`)).body) {
  events += Buffer.from(chunk);
  if (/"seen".*\n\n/s.test(events)) break;
}
http.eventId = [...events.matchAll(/^id: ?(.*)$/gm)].at(-1)[1];
await producer.send({ topic: http.topic, partition: 16, value: '"unseen"' });

// The compacted state topic keeps every state, because its segment never rolls.
const capture = { stateTopic: 'shop.source-state' };
const database = new pg.Client(process.env.POSTGRES_URL);
await database.connect();
await database.query(`CREATE TABLE t (id int PRIMARY KEY, owner text NOT NULL, card text); ALTER TABLE t REPLICA IDENTITY FULL;
  INSERT INTO t SELECT i, 'ada', 'secret' FROM generate_series(1, 5) i`);
const tableState = async () => JSON.parse((await client.get(capture.stateTopic, 'table:shop.public.t'))?.value ?? '{"snapshot":{}}');
for (const [round, key] of [{}, { key: '{owner}/{id}' }].entries()) {
  const tables = [{ table: 't', exclude: ['card'], ...key }];
  const running = await source(client, { kind: 'postgres', name: 'shop', url: process.env.POSTGRES_URL, format: 'rows', partitions: 1, snapshotRowsMax: 2, tables });
  do await sleep(500);
  while ((await tableState()).snapshot);
  await database.query(`INSERT INTO t VALUES (${10 + round}, 'bob', 'secret')`);
  await sleep(1000);
  await running.stop();
}
await database.end();
capture.topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.startsWith('shop.'));

const table = {};
for (let i = 0; i < 60; i++) {
  const [key, value] = [`key ${i % 7}`, `table ${i} ${'x'.repeat(50)}`];
  await producer.send({ topic: 'table', key, value });
  table[key] = value;
}
async function countInTable() {
  const reader = client.consumer({ autoOffsetReset: 'earliest' });
  await reader.assign([{ topic: 'table', partition: 0 }]);
  let count = 0;
  for (let last = -1; last < 59; ) {
    const records = await reader.poll(1000);
    count += records.length;
    last = records.at(-1)?.offset ?? last;
  }
  await reader.close();
  return count;
}
while ((await countInTable()) > 30) await sleep(200);

const consumer = client.consumer({ group: 'readers', autoOffsetReset: 'earliest', autoCommit: false });
consumer.subscribe(['codecs', 'segments']);
for (let seen = 0; seen < 70; ) seen += (await consumer.poll(1000)).length;
await consumer.commitSync([
  { topic: 'codecs', partition: 1, offset: 7, metadata: 'half way' },
  { topic: 'segments', partition: 0, offset: 33 },
]);
// This consumer uses the classic protocol and is still a member when the nodes are killed.
const classic = new Kafka({ clientId: 'classic', brokers: kafka.split(',') }).consumer({ groupId: 'classics' });
await classic.connect();
await classic.subscribe({ topics: ['segments'], fromBeginning: true });
let seenByClassic = 0;
await classic.run({ autoCommitInterval: 100, eachMessage: async () => void seenByClassic++ });
while (seenByClassic < 40) await sleep(100);
// The cluster stores this application's topology and assigns its tasks. It is running when the nodes are
// killed.
const streams = { group: 'sales-streams', topics: ['customers', 'orders', 'sales'].map((name) => `${name}-streams`) };
await admin.createTopics(streams.topics.map((name) => ({ name, partitions: 1 })));
const cache = 'node_modules/.cache/odradek';
const jars = join(cache, readdirSync(cache).findLast((name) => /^kafka-\d/.test(name)), '*');
const program = ['-cp', jars, 'test/compat/streams/Sales.java', kafka, join(dir, 'streams'), 'streams'];
const application = spawn('java', program, { stdio: 'ignore' });
const tasksOf = (groups) => groups.flatMap(({ members }) => members.flatMap(({ assignment }) => assignment));
// The group does not exist until its first member joins.
while (tasksOf(await admin.describeGroups([streams.group]).catch(() => [])).length < 3) await sleep(100);
streams.groups = await admin.describeGroups([streams.group]);
streams.topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.includes('-streams'));

// The last transaction is still open when the nodes are killed.
const payer = new Kafka({ clientId: 'payer', brokers: kafka.split(',') }).producer({
   transactionalId: 'payer', idempotent: true, maxInFlightRequests: 1,
});
await payer.connect();
async function pay(value, offset) {
  const transaction = await payer.transaction();
  await transaction.send({ topic: 'payments', messages: [{ value }] });
  const topics = [{ topic: 'segments', partitions: [{ partition: 0, offset }] }];
  await transaction.sendOffsets({ consumerGroupId: 'payers', topics });
  return transaction;
}
await (await pay('committed', '1')).commit();
await (await pay('aborted', '2')).abort();
await pay('open', '3');
// Retention runs every 200 ms. The log start offset advances once and then stays fixed.
const trimmed = [{ topic: 'trimmed', partition: 0 }];
while ((await admin.listOffsets(trimmed, 'earliest'))[0].offset === 0) await sleep(100);
await sleep(1000);

// Throttle to one byte per second, so that the reassignment is still in progress when the nodes are killed.
for (const broker of [1, 2, 3]) await admin.alterConfigs({ broker }, { 'follower.replication.throttled.rate': 1 });
for (let i = 0; i < 20; i++) await producer.send({ topic: 'moving', value: `moving ${i} ${'x'.repeat(1000)}` });
const [{ partitions: placed }] = await admin.describeTopics(['moving']);
const to = (placed[0].replicas[0] % 3) + 1;
await admin.alterPartitionReassignments([{ topic: 'moving', partition: 0, replicas: [to] }]);

const names = ['codecs', 'segments', 'trimmed', 'os', 'moving', 'tiered', 'checkpointed', 'compressed'];
const topics = [];
for (const topic of await admin.describeTopics(names)) await remember(topic);
async function remember({ name, topicId, partitions }) {
  const places = partitions.map(({ partition }) => ({ topic: name, partition }));
  const starts = await admin.listOffsets(places, 'earliest');
  const ends = await admin.listOffsets(places, 'latest');
  const reader = client.consumer({ autoOffsetReset: 'earliest' });
  await reader.assign(places);
  const count = ends.reduce((sum, { offset }, i) => sum + offset - starts[i].offset, 0);
  const records = [];
  while (records.length < count) records.push(...(await reader.poll(1000)));
  const text = (bytes) => (bytes === null ? null : Buffer.from(bytes).toString());
  topics.push({
    name,
    topicId,
    records: records
      .map(({ partition, offset, timestamp, key, value, headers, leaderEpoch }) => ({
         partition, offset, timestamp, leaderEpoch, key: text(key), value: text(value),
        headers: headers.map((header) => [header.key, text(header.value)]),
      }))
      .sort((a, b) => a.partition - b.partition || a.offset - b.offset),
  });
}
await admin.setPassword('alice', 'secret');
await admin.createAcls([
  { permission: 'allow', principal: 'User:*', operation: 'read', resource: 'topic', name: 'notifications', keys: '{sub}/*' },
  { permission: 'allow', principal: 'User:alice', operation: 'read', resource: 'topic', name: 'codecs' },
]);
// A service and an end user each write one batch, to a topic of their own.
const owners = { password: 'secret', service: 'backend', endUser: 'ada', transactionalId: 'held' };
await admin.createTopics([owners.service, owners.endUser].map((name) => ({ name, partitions: 1, configs: forever })));
await admin.createAcls([
  { permission: 'allow', principal: 'User:*', operation: 'read', resource: 'topic', name: 'rooms', keys: '{groups}/*' },
  { permission: 'allow', principal: 'User:ada', operation: 'write', resource: 'topic', name: 'ada', keys: 'ada/*' },
  { permission: 'allow', principal: 'User:backend', operation: 'write', resource: 'transactionalId', name: 'held' },
  ...['User:backend', 'User:alice'].map((principal) => ({ permission: 'allow', principal, operation: 'write', resource: 'topic', name: 'backend' })),
]);
for (const username of [owners.service, owners.endUser]) {
  await admin.setPassword(username, owners.password);
  await sleep(1000);
  const user = new Odradek({ bootstrap, sasl: { username, password: owners.password } });
  await user.producer().send({ topic: username, key: `${username}/1`, value: 'owned' });
  if (username === owners.service)
    await user.producer({ transactionalId: 'held' }).transaction((tx) => tx.send({ topic: username, value: 'held' }));
  await user.close();
}
await admin.alterQuotas({ clientId: 'reports' }, { consumer_byte_rate: 1_000_000 });
const rights = { users: await admin.listUsers(), acls: await admin.listAcls(), quotas: await admin.describeQuotas() };

const registry = `${bootstrap.split(',')[0].replace('ws:', 'http:')}/registry`;
const schemas = { topic: 'validated', subject: 'validated-value', schema: '"string"' };
await admin.createTopic({ name: schemas.topic, partitions: 1, configs: { 'confluent.value.schema.validation': 'true' } });
schemas.id = await new SchemaRegistry({ url: registry }).register(schemas.subject, { schema: schemas.schema });

// The queue is paused while the job `running` is held by its worker, so that the later jobs stay as they are.
const records = { name: 'exports' };
const exports = client.queue(records.name);
const exporter = exports.work(
  async ({ id, value }, { progress }) => {
    if (id === 'running') await progress({ rows: 4 }).then(() => new Promise(() => {}));
    if (id === 'failed' || id === 'tolerated') throw new UnrecoverableError('hopeless');
    if (id === 'retrying') throw new Error('try again');
    return value * 10;
  },
  { concurrency: 5, attempts: 1 },
);
let exported = 0;
for (const event of ['completed', 'failed']) exporter.on(event, () => exported++);
await exports.add(1, { jobId: 'completed', key: 'ada', headers: { tenant: 'a' } });
await exports.add(2, { jobId: 'failed' });
await exports.add(3, { jobId: 'running', attempts: 2 });
await exports.add(4, { jobId: 'retrying', attempts: 3, backoff: { type: 'fixed', delayMs: 3_600_000, jitter: 0 } });
const children = [{ jobId: 'part', value: 6 }, { jobId: 'tolerated', value: 7 }];
await exports.addFlow({ jobId: 'open', value: 5, open: true, onChildFailure: 'ignore', children });
while (exported < 5 || !(await exports.getJob('running')).progress) await sleep(100);
await exports.pause();
await sleep(1000);
await exports.add(8, { jobId: 'running', rerun: true });
await exports.add(9, { jobId: 'cancelled' });
await exports.cancel('cancelled');
await exports.add(10, { jobId: 'delayed', delayMs: 3_600_000 });
await exports.add(0, { jobId: 'updated' });
await exports.updateJob('updated', { value: 11 });
for (const priority of [30, 20, 10]) await exports.add(priority, { jobId: `priority ${priority}`, priority });
records.topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.includes(records.name));

// The worker stays busy with the job `active`, so that the later jobs stay as they are.
const bullmq = { name: 'mails' };
const connection = { connection: {} };
bull.setDefaultBackendFactory(odradekBackend(client));
const mails = new bull.Queue(bullmq.name, connection);
new bull.Worker(bullmq.name, async (job) => {
  if (job.id === 'failed') throw new Error('hopeless');
  if (job.id !== 'active') return job.data * 10;
  await job.log('started');
  await job.updateProgress(50);
  await new Promise(() => {});
}, connection).on('error', () => {});
for (const [at, jobId] of ['completed', 'failed', 'active'].entries()) await mails.add('mail', at + 1, { jobId });
while ((await mails.getJob('active')).progress !== 50) await sleep(100);
await mails.add('mail', 4, { jobId: 'waiting', attempts: 3 });
await mails.add('mail', 5, { jobId: 'prioritized', priority: 7 });
await mails.add('mail', 6, { jobId: 'delayed', delay: 3_600_000, deduplication: { id: 'once' } });
const mailOf = (jobId, data) => ({ name: 'mail', queueName: bullmq.name, data, opts: { jobId } });
await new bull.FlowProducer(connection).add({ ...mailOf('parent', 7), children: [mailOf('child', 8)] });
await mails.upsertJobScheduler('leap-day', { pattern: '0 0 29 2 *' }, { name: 'mail', data: 9 });
bullmq.topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.includes(bullmq.name));

// The flow has one finished and one waiting child when the queue is paused.
const tracked = { name: 'reports', flow: 'merge', finished: 'finished', waiting: 'waiting' };
const reports = client.queue(tracked.name);
await reports.add(1, { jobId: tracked.finished });
await reports.addFlow({ jobId: tracked.flow, value: 0, children: [{ value: 2 }, { value: 3, delayMs: 30_000 }] });
let completed = 0;
const reporter = reports.work(({ value }) => value * 10, { globalConcurrency: 2 });
reporter.on('completed', () => completed++);
while (completed < 2) await sleep(100);
await reporter.close();
await reports.pause();
await reports.add(4, { jobId: tracked.waiting });
await reports.schedule('daily', 5, { everyMs: 86_400_000, skipIfUnfinished: true });
tracked.topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.includes(tracked.name));

// The job `running` is still held when the nodes are killed, so the share state has ranges above its start.
const queue = { name: 'jobs', attempts: { running: 2, 'short backoff': 2, 'long backoff': 2, delayed: 1 } };
const jobs = client.queue(queue.name);
const backoffOf = (delayMs) => ({ backoff: { type: 'fixed', delayMs } });
let outcomes = 0;
const worker = jobs.work(
  async ({ value }) => {
    if (value === 'running') await new Promise(() => {});
    if (value === 'dead') throw new UnrecoverableError('hopeless');
    if (value.endsWith('backoff')) throw new Error('try again');
  },
  { concurrency: 5, rateLimit: { jobs: 100, intervalMs: 1000 }, ...backoffOf(30_000) },
);
for (const event of ['completed', 'failed']) worker.on(event, () => outcomes++);
await jobs.add('finished', { id: 'unique' });
for (const value of ['running', 'finished', 'dead', 'long backoff']) await jobs.add(value);
await jobs.add('delayed', { delayMs: 30_000 });
await jobs.add('cancelled', { delayMs: 20_000, id: 'cancelled' });
await jobs.cancel('cancelled');
await jobs.schedule('leap-day', 'scheduled', { cron: '0 0 29 2 *', timeZone: 'Europe/Prague' });
while (outcomes < 4) await sleep(100);
// A long backoff moves to the delay topic, and a short one stays in the share state.
await jobs.configure(backoffOf(8000));
await sleep(2000);
await jobs.add('short backoff');
while (outcomes < 5) await sleep(100);
queue.topics = (await admin.listTopics()).map(({ name }) => name).filter((name) => name.includes(queue.name));

// Its first tick comes after the nodes are killed.
await exports.schedule('tick', 12, { everyMs: 30_000, skipIfUnfinished: true, attempts: 2 });

const { clusterId } = await admin.describeCluster();
const committed = await admin.fetchOffsets('readers');
const payments = { committed: ['committed'], offset: 1 };
const moving = await admin.listPartitionReassignments();
const writtenAtMs = Date.now();

cluster('stop', '3');
const nodes = JSON.parse(cluster('status'));
const [journaled] = await admin.describeTopics(['journaled']);
for (let i = 0; i < 4; i++)
  await producer.sendMany([0, 1, 2].map((partition) => ({ topic: 'journaled', partition, value: `journaled ${i}` })));
await remember(journaled);
// The journal's durable size is written 100 ms late.
await sleep(300);
// The group rebalances if the stopped node led its partition.
const classics = await admin.describeGroups(['classics']);
for (const { id, pid } of nodes) if (id !== 3) process.kill(pid, 'SIGKILL');
application.kill('SIGKILL');
client.close({ timeoutMs: 0 }).catch(() => {});
const filesIn = (root, prefix) =>
  readdirSync(root, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .map((path) => [prefix + path.slice(root.length + 1), readFileSync(path, 'base64')]);
const files = Object.fromEntries([1, 2, 3].flatMap((id) => filesIn(join(dir, `node-${id}/data`), `node-${id}/`)));
const objects = Object.fromEntries(filesIn(join(dir, 'tier'), ''));
writeFileSync(out, gzipSync(JSON.stringify({ writtenAtMs, clusterId, topics, committed, classics, payments, table, moving, rights, streams, schemas, queue, visits, indexed, http, owners, tracked, records, bullmq, restored, corrupt, clicks, capture, objects, files }), { level: 9 }));
rmSync(dir, { recursive: true });
process.exit(0);
