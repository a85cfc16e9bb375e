/** Opens the `format-*` fixtures in a simulated cluster. Never regenerate a fixture. */
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { beforeAll, expect, test } from 'vitest';
import { SimCluster } from '../../chaos/cluster/sim-cluster.ts';
import { LOG_MESSAGE } from '../../chaos/log-messages.ts';
import type { SimNode } from '../../chaos/sim/node.ts';
import { SimWorld } from '../../chaos/sim/world.ts';
import { ClientMachine } from '../../chaos/workloads/client-machine.ts';
import { type JobStatus, string } from '../../src/client/index.ts';
import { parseIndex, parseState, parseTable } from '../../src/connectors/sources/state.ts';
import { acceptRecordLoss } from '../../src/core/client/admin/record-loss.ts';
import { silentLogger } from '../../src/core/client/cluster/rpc.ts';
import { nodeDigests } from '../../src/core/platform/crypto/digests.ts';
import { loadCodec, setCodecLoader } from '../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../src/core/protocol/codecs/native.ts';
import { ERROR_CODE } from '../../src/core/protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../src/core/protocol/feature-levels.ts';
import { Produce } from '../../src/core/protocol/messages/produce.ts';
import { END_USER_IDS_START, OWNED_IDS_START } from '../../src/core/protocol/records/producer-id-ranges.ts';
import {
  readBatchHeader,
  splitBatches,
  stampProducer,
} from '../../src/core/protocol/records/record-batch.ts';
import { ownedProducerId, storedProducerId } from '../../src/core/security/producer-ids.ts';
import type { NodeConfigInput } from '../../src/core/server/config/config.ts';
import { writeAtomically } from '../../src/core/storage/log/files/file-helpers.ts';
import { RpcClient } from '../../src/core/transport/rpc/rpc-client.ts';
import { loadCron } from '../../src/queues/scheduler/cron.ts';
import { readRecord } from '../../src/schemas/registry/records.ts';
import { RegistryState } from '../../src/schemas/registry/state.ts';
import * as dsl from '../../src/streams/index.ts';
import { produceOf } from '../core/server/support/kafka-listener.ts';

interface StoredRecord {
  readonly partition: number;
  readonly offset: number;
  readonly timestamp: number;
  readonly leaderEpoch: number;
  readonly key: string | null;
  readonly value: string | null;
  readonly headers: readonly (readonly [string, string | null])[];
}

/** The contents of a fixture that `write.mjs` produced. */
interface StoredData {
  readonly writtenAtMs: number;
  readonly clusterId: string;
  readonly topics: readonly {
    readonly name: string;
    readonly topicId: string;
    readonly records: readonly StoredRecord[];
  }[];
  readonly committed: readonly object[];
  /** A group with a member of the classic protocol, since format 2. */
  readonly classics?: readonly object[];
  /** Topic and group of a transactional producer, which had a transaction open, since format 3. */
  readonly payments?: { readonly committed: readonly string[]; readonly offset: number };
  /** The newest value of each key in a compacted topic, since format 4. */
  readonly table?: Readonly<Record<string, string>>;
  /** The partition reassignment that was in progress, since format 4. */
  readonly moving?: readonly { readonly addingReplicas: readonly number[] }[];
  /** The users, ACLs and quotas, since format 4. */
  readonly rights?: {
    readonly users: object[];
    readonly acls: { keys?: string }[];
    readonly quotas: object[];
  };
  /** An application of Kafka Streams that was running, with its topics, since format 5. */
  readonly streams?: {
    readonly group: string;
    readonly groups: readonly object[];
    readonly topics: readonly string[];
  };
  /** A topic that validates its values, and the schema of its subject, since format 8. */
  readonly schemas?: {
    readonly topic: string;
    readonly subject: string;
    readonly schema: string;
    readonly id: number;
  };
  /** A queue with its topics, and the next attempt of each unfinished job, since format 9. */
  readonly queue?: {
    readonly name: string;
    readonly topics: readonly string[];
    readonly attempts: Readonly<Record<string, number>>;
  };
  /** The topics of an `odradek/streams` application with an open window, since format 10. */
  readonly visits?: readonly string[];
  /** The Base64 contents of the objects in tiered storage by name, since format 10. */
  readonly objects?: Readonly<Record<string, string>>;
  /** A topic with a key index, and the newest value of each key, since format 11. */
  readonly indexed?: { readonly topic: string; readonly values: Readonly<Record<string, string | null>> };
  /** A write with an `Idempotency-Key`, and the id of its event on a topic with many partitions, since format 11. */
  readonly http?: {
    readonly topic: string;
    readonly request: {
      readonly method: string;
      readonly headers: Record<string, string>;
      readonly body: string;
    };
    readonly response: object;
    readonly eventId: string;
  };
  /** Two users, each of which wrote the first batch of the topic with its name, since format 11. */
  readonly owners?: Readonly<Record<'password' | 'service' | 'endUser' | 'transactionalId', string>>;
  /** A paused queue with its topics, and the ids of a flow and of two tracked jobs, since format 12. */
  readonly tracked?: Readonly<Record<'name' | 'flow' | 'finished' | 'waiting', string>> & {
    readonly topics: readonly string[];
  };
  /** A restored topic, and the id of the topic that it continues, since format 12. */
  readonly restored?: { readonly topic: string; readonly originId: string };
  /** A topic whose only replica has a gap, and its other offsets, since format 12. */
  readonly corrupt?: { readonly topic: string; readonly intact: readonly number[] };
  /** The topics of a streams application with a repartition and an open window, since format 12. */
  readonly clicks?: readonly string[];
  /** The topics of a PostgreSQL source, since the second fixture of format 13. */
  readonly capture?: { readonly stateTopic: string; readonly topics: readonly string[] };
  /** A paused queue with job records in every state, and its topics, since format 14. */
  readonly records?: { readonly name: string; readonly topics: readonly string[] };
  /** A queue with BullMQ jobs in every state, and its topics, since the second fixture of format 14. */
  readonly bullmq?: { readonly name: string; readonly topics: readonly string[] };
  /** Base64 file contents by path, such as `node-1/node.json`. */
  readonly files: Readonly<Record<string, string>>;
}

const CODEC_MASK = 7;
const LZ4 = 3;

const directory = import.meta.dirname;
/** The fixtures from the oldest to the newest. */
export const FIXTURES: readonly string[] = readdirSync(directory)
  .filter((name) => name.startsWith('format-'))
  .map((name) => name.replace('.json.gz', ''))
  .sort(new Intl.Collator('en', { numeric: true }).compare);

async function store({ platform: { disk } }: SimNode, path: string, bytes: Uint8Array): Promise<void> {
  const parent = path.slice(0, path.lastIndexOf('/'));
  await disk.mkdir(parent);
  const file = await disk.open(path, { create: true });
  await file.write(0, [bytes]);
  await file.sync();
  await file.close();
  await disk.syncDir(parent);
}

/**
 * Starts a cluster from a fixture. The clock is set to the fixture's time, so that retention deletes nothing.
 */
async function reopened(data: StoredData, config: Partial<NodeConfigInput> = {}) {
  const world = new SimWorld({ seed: 1, startWallMs: data.writtenAtMs });
  const cluster = new SimCluster(world, 3, {
    limits: { raftSnapshotEntries: 12 },
    tieredStorage: data.objects && { url: '/tier' },
    ...config,
  });
  for (const [name, base64] of Object.entries(data.objects ?? {}))
    cluster.objectStore.objects.set(name, {
      bytes: new Uint8Array(Buffer.from(base64, 'base64')),
      modifiedMs: data.writtenAtMs,
    });
  for (const [path, base64] of Object.entries(data.files)) {
    const [, id, rest] = /^node-(\d)\/(.*)$/.exec(path) ?? [];
    const { machine } = cluster.member(Number(id));
    await world.settle(store(machine, `data/${rest}`, Buffer.from(base64, 'base64')));
  }
  // Simulate a restart without a power loss, in which a killed node's unsynced data survives.
  for (const { machine } of cluster.nodes) {
    const { disk } = machine.platform;
    const bootId = await world.settle(disk.bootId());
    await world.settle(writeAtomically(disk, 'data/log', '.boot', Buffer.from(bootId)));
  }
  cluster.startAll();
  expect(await world.runUntil(() => cluster.isReady, 30_000)).toBe(true);
  const machine = new ClientMachine(world, 'client', cluster.bootstrap);
  const image = () => cluster.member(1).node?.store.image;
  return { world, cluster, client: machine.client(), machine: machine.machine, image };
}

type Reopened = Awaited<ReturnType<typeof reopened>>;

/** Resends a batch unchanged, as a producer does after a lost response. */
async function sendAgain(
  { world, cluster, client, machine }: Reopened,
  topic: string,
  batch: Uint8Array,
  login?: ReturnType<ClientMachine['login']>,
) {
  // The killed nodes rejoin the ISR some time after their startup, and this request is not retried.
  const isInSync = ({ node }: (typeof cluster.nodes)[number]) =>
    node?.store.image.topicByName(topic)?.partitions[0]?.isr.length === 3;
  expect(await world.runUntil(() => cluster.nodes.every(isInSync), 30_000)).toBe(true);
  const [description] = await world.settle(client.admin().describeTopics([topic]));
  const { network: dialer, clock, timers } = machine.platform;
  const url = `ws://n${description?.partitions[0]?.leader}:7001`;
  const rpc = new RpcClient({ dialer, clock, timers, url, clientId: 'again', login });
  const { responses } = await world.settle(rpc.call(Produce, produceOf(topic, [batch])));
  return responses[0]?.partitionResponses[0];
}

async function readAll({ world, client }: Reopened, topic: string, count: number) {
  const [description] = await world.settle(client.admin().describeTopics([topic]));
  const consumer = client.consumer({ key: string, value: string, autoOffsetReset: 'earliest' });
  const partitions = description?.partitions ?? [];
  await world.settle(consumer.assign(partitions.map(({ partition }) => ({ topic, partition }))));
  const records: StoredRecord[] = [];
  for (;;) {
    const batch = await world.settle(consumer.poll(1000));
    // Poll once more after the last expected record, to detect extra records.
    if (batch.length === 0 && records.length >= count) break;
    for (const { topic: _, headers, ...record } of batch) {
      const text = (bytes: Uint8Array | null) => (bytes === null ? null : Buffer.from(bytes).toString());
      records.push({ ...record, headers: headers.map(({ key, value }) => [key, text(value)]) });
    }
  }
  records.sort((a, b) => a.partition - b.partition || a.offset - b.offset);
  return { name: topic, topicId: description?.topicId, records };
}

function load(name: string): StoredData {
  beforeAll(async () => {
    // Modules load in real time, which a simulated world does not wait for.
    setCodecLoader(nodeCodecs(silentLogger));
    await Promise.all([1, 2, 3, 4].map(loadCodec));
    await import('../../src/core/client/security.ts');
    await import('../../src/queues/client/engine.ts');
    await import('../../src/queues/client/admin/queues.ts');
    await import('../../src/http/api.ts');
    await loadCron();
  });
  return JSON.parse(gunzipSync(readFileSync(join(directory, `${name}.json.gz`))).toString()) as StoredData;
}

/** Declares the test that a fixture opens whole. */
export function testOpening(name: string): void {
  const data = load(name);
  test('opens with all records, committed offsets and topics', async () => {
    const cluster = await reopened(data);
    const { world, client } = cluster;
    const admin = client.admin();
    for (const topic of data.topics) {
      expect(await readAll(cluster, topic.name, topic.records.length)).toEqual(topic);
    }
    expect(await world.settle(admin.fetchOffsets('readers'))).toEqual(data.committed);
    // Later releases may return more fields than the release that wrote the fixture.
    if (data.classics)
      expect(await world.settle(admin.describeGroups(['classics']))).toMatchObject(data.classics);
    expect((await world.settle(admin.describeCluster())).clusterId).toBe(data.clusterId);
    const names = (await world.settle(admin.listTopics())).map((topic) => topic.name);
    const written = data.topics.map((topic) => topic.name);
    const others = [
      ...(data.payments ? ['payments'] : []),
      ...(data.table ? ['table'] : []),
      ...(data.streams?.topics ?? []),
      ...(data.queue?.topics ?? []),
      ...(data.visits ?? []),
      ...(data.clicks ?? []),
      ...(data.capture?.topics ?? []),
      ...(data.tracked?.topics ?? []),
      ...(data.records?.topics ?? []),
      ...(data.bullmq?.topics ?? []),
      ...(data.corrupt ? [data.corrupt.topic] : []),
      ...(data.indexed ? [data.indexed.topic] : []),
      ...(data.http ? [data.http.topic, '__event_cursors', '__idempotency_keys'] : []),
      ...(data.owners ? [data.owners.service, data.owners.endUser] : []),
      ...(data.schemas ? [data.schemas.topic, '_schemas'] : []),
    ];
    expect(names.sort()).toEqual([...written, ...others].sort());
    // Check the log, because a replica that fails to open is re-replicated without clients noticing.
    expect(
      world.log.filter(({ message }) => message === LOG_MESSAGE.logCorrupt || /corrupt/i.test(message)),
    ).toEqual([]);
  });
}

/** Declares a test for each feature whose state a fixture has. Each starts a cluster of its own. */
export function testFeatures(name: string): void {
  const data = load(name);
  test('a retried batch is deduplicated, and new records follow the old ones', async () => {
    const cluster = await reopened(data);
    const { world, client } = cluster;
    const { topicId, records } = data.topics.find((topic) => topic.name === 'segments') ?? raise();
    const segment = Object.keys(data.files).findLast(
      (path) => path.includes(topicId) && path.endsWith('.log'),
    );
    const batch = splitBatches(Buffer.from(data.files[segment ?? ''] ?? '', 'base64')).at(-1) ?? raise();
    const last = records.at(-1)?.offset;
    expect(await sendAgain(cluster, 'segments', batch)).toMatchObject({ errorCode: 0, baseOffset: last });
    const { offset } = await world.settle(client.producer().send({ topic: 'segments', value: 'new' }));
    expect(offset).toBe((last ?? 0) + 1);
  });

  const { payments, table, moving, rights, streams, schemas, queue, indexed, http, owners } = data;
  if (indexed)
    test('lookups use the stored key index', async () => {
      const { world, cluster, client, image } = await reopened(data);
      const keys = Object.keys(indexed.values);
      const records = await world.settle(Promise.all(keys.map((key) => client.get(indexed.topic, key))));
      expect(records.map((record) => record?.value ?? null)).toEqual(Object.values(indexed.values));
      await world.run(world.nowMs + 3000);
      const topicId = image()?.topicByName(indexed.topic)?.id ?? raise();
      const stored = Object.keys(data.files).filter(
        (path) => path.includes(topicId) && path.endsWith('.keys'),
      );
      const kept = [1, 2, 3].flatMap((id) =>
        [...cluster.member(id).machine.disk.files().keys()].map((path) =>
          path.replace(/^\/?data/, `node-${id}`),
        ),
      );
      expect(stored.length).toBeGreaterThan(10);
      expect(kept).toEqual(expect.arrayContaining(stored));
    });
  if (http)
    test('an idempotency key is still replayed, and an event id still resumes', async () => {
      const { world } = await reopened(data);
      const url = `/v1/topics/${http.topic}/records`;
      const jsonOf = ({ body }: { body: string | Uint8Array }) => JSON.parse(Buffer.from(body).toString());
      const request = { ...http.request, url, body: Buffer.from(http.request.body) };
      expect(jsonOf(await world.settle(world.network.http('n1', 7001, request)))).toEqual(http.response);
      const resumed = world.network.http('n1', 7001, {
        url: `${url}?cursor=${encodeURIComponent(http.eventId)}`,
      });
      expect(jsonOf(await world.settle(resumed)).records).toMatchObject([{ value: 'unseen' }]);
    });
  if (owners)
    test('producer ids still belong to their principals, and their retries are deduplicated', async () => {
      const security = {
        acls: true,
        clusterSecret: 'any secret of the nodes',
        superUsers: ['User:ANONYMOUS'],
      };
      const cluster = await reopened(data, { security });
      const image = cluster.image() ?? raise();
      const { password, service, endUser, transactionalId } = owners;
      const firstBatchOf = (topic: string) => {
        const path = `node-3/log/${image.topicByName(topic)?.id}-0/${'0'.repeat(20)}.log`;
        return splitBatches(Buffer.from(data.files[path] ?? '', 'base64'))[0] ?? raise();
      };
      const resend = (topic: string, batch: Uint8Array, username: string) => {
        const user = new ClientMachine(cluster.world, 'client', [], undefined, { username, password });
        return sendAgain(cluster, topic, batch, user.login());
      };
      const owned = firstBatchOf(service);
      expect(readBatchHeader(owned).producerId).toBeGreaterThanOrEqual(OWNED_IDS_START);
      expect(await resend(service, owned, service)).toMatchObject({ errorCode: 0, baseOffset: 0 });
      expect(await resend(service, owned, 'alice')).toMatchObject({
        errorCode: ERROR_CODE.UNKNOWN_PRODUCER_ID,
      });
      expect(image.transactions.get(transactionalId)?.holder).toBe(`User:${service}`);

      // The end user's batch is stored under a hash of one of the ids that the nodes could issue to it.
      const scoped = firstBatchOf(endUser);
      const header = readBatchHeader(scoped);
      const { secret, nextEndUserSerial } = image.producerIdOwnership ?? raise();
      const principal = `User:${endUser}`;
      const producerId = Array.from({ length: 3000 }, (_, back) =>
        ownedProducerId(nodeDigests, principal, nextEndUserSerial - 1 - back),
      ).find((id) => storedProducerId(nodeDigests, secret, principal, id) === header.producerId);
      expect(header.producerId).toBeGreaterThanOrEqual(END_USER_IDS_START);
      stampProducer(scoped, 0, { ...header, producerId: producerId ?? raise() });
      expect(await resend(endUser, scoped, endUser)).toMatchObject({ errorCode: 0, baseOffset: 0 });
    });
  if (data.visits)
    test('a streams application continues its open window', async () => {
      const cluster = await reopened(data);
      const { world, client } = cluster;
      const app = dsl.streams(client, { applicationId: 'visits' });
      app
        .stream<number>('visits', { timestamp: (ms) => ms })
        .groupByKey()
        .window(dsl.tumbling({ days: 1 }))
        .aggregate('days', { count: dsl.count(), last: dsl.last((ms) => new Date(ms)) })
        .final()
        .to('visits-per-day');
      void app.run();
      await world.settle(client.producer().send({ topic: 'visits', key: 'ada', value: '86400000' }));
      const [closed] = (await readAll(cluster, 'visits-per-day', 1)).records;
      expect(JSON.parse(closed?.value ?? '').value).toEqual({ count: 2, last: '1970-01-01T00:00:00.002Z' });
      expect(app.metrics().recordsProcessed).toBe(1);
    });
  if (queue)
    test('a queue delivers only its unfinished jobs, and keeps its configs, ids, schedules and dead letters', async () => {
      const cluster = await reopened(data);
      const { world, client, image } = cluster;
      expect(image()?.groupConfigs.get(queue.name)?.share.rateLimit).toEqual({
        records: 100,
        intervalMs: 1000,
      });
      const jobs = client.queue<string>(queue.name);
      expect(await world.settle(jobs.add('again', { id: 'unique' }))).toMatchObject({ duplicate: true });
      const handled: [string, number][] = [];
      jobs.work(({ value, attempt }) => void handled.push([value, attempt]));
      await world.run(world.nowMs + 40_000);
      expect(handled.sort()).toEqual(Object.entries(queue.attempts).sort());
      expect((await readAll(cluster, `dlq.${queue.name}`, 1)).records).toMatchObject([{ value: '"dead"' }]);
      expect(await world.settle(jobs.unschedule('leap-day'))).toBe(true);
    });
  const { tracked, restored, corrupt } = data;
  if (data.clicks)
    test('a streams application continues at its watermarks, with its keys', async () => {
      const cluster = await reopened(data);
      const { world, client } = cluster;
      const app = dsl.streams(client, { applicationId: 'clicks' });
      app
        .stream<number>('clicks', { timestamp: (ms) => ms })
        .groupBy(() => ({ site: 7n }))
        .window(dsl.tumbling({ days: 1 }))
        .aggregate('days', dsl.count())
        .final()
        .to('clicks-per-day');
      const producer = client.producer();
      for (const value of ['3', '86400002'])
        await world.settle(producer.send({ topic: 'clicks', partition: 1, value }));
      void app.run();
      const [closed] = (await readAll(cluster, 'clicks-per-day', 1)).records;
      expect(JSON.parse(closed?.value ?? '')).toMatchObject({ value: 3 });
    });
  if (tracked)
    test('a paused queue keeps its statuses, unique ids, flows and schedules', async () => {
      const { world, client } = await reopened(data);
      const reports = client.queue<number, number>(tracked.name);
      const statusOf = (id: string) => world.settle(reports.getJob(id));
      reports.work(async ({ value }, { children }) =>
        (await children()).reduce((sum, { result }) => sum + Number(result), value * 10),
      );
      await world.run(world.nowMs + 40_000);
      expect(await statusOf(tracked.finished)).toMatchObject({ state: 'completed', result: 10 });
      expect(await world.settle(reports.add(9, { jobId: tracked.waiting }))).toMatchObject({
        duplicate: true,
      });
      await world.settle(reports.resume());
      expect(await world.settle(reports.waitForJob(tracked.waiting))).toBe(40);
      expect(await world.settle(reports.waitForJob(tracked.flow))).toBe(50);
      const { value: schedule } = await world.settle(reports.schedules()[Symbol.asyncIterator]().next());
      expect(schedule).toMatchObject({ id: 'daily', everyMs: 86_400_000 });
    });
  if (tracked && queue)
    test('stored jobs are listed, updated and promoted, and a dead letter is redriven', async () => {
      const { world, client, image } = await reopened(data);
      expect(
        await world.runUntil(() => (image()?.featureLevel ?? 0) >= FEATURE_LEVEL.jobRecords, 10_000),
      ).toBe(true);
      const reports = client.queue<number, number>(tracked.name);
      const list = async (state: JobStatus['state']) =>
        (await world.settle(reports.listJobs({ state }))).jobs;
      expect(await list('completed')).toMatchObject([{ result: 10 }, { result: 20 }]);
      expect(await list('waiting')).toMatchObject([{ id: tracked.waiting, value: 4 }]);
      expect(await list('waiting-children')).toMatchObject([{ id: tracked.flow, value: 0 }]);
      const [child] = await list('delayed');
      expect(await world.settle(reports.promote(child?.id ?? ''))).toBe(true);
      for (const id of [tracked.waiting, tracked.flow])
        expect(await world.settle(reports.updateJob(id, { value: 7 }))).toBe(true);
      const values: number[] = [];
      reports.work(async ({ value }, { children }) => {
        values.push(value);
        return (await children()).reduce((sum, { result }) => sum + Number(result), value * 10);
      });
      await world.settle(reports.resume());
      expect(await world.settle(reports.waitForJob(tracked.flow))).toBe(120);
      expect(world.nowMs + data.writtenAtMs).toBeLessThan(child?.dueAt ?? 0);

      const jobs = client.queue<string>(queue.name);
      const handled: string[] = [];
      jobs.work(({ value }) => void handled.push(value));
      await world.settle(jobs.deadLetters.redrive('all'));
      await world.run(world.nowMs + 35_000);
      expect([values.sort(), handled.filter((value) => value === 'dead')]).toEqual([[3, 7, 7], ['dead']]);
    });
  const { records: jobRecords } = data;
  if (jobRecords)
    test('job records keep their states, values and options, and all jobs run', async () => {
      const { world, client } = await reopened(data);
      const exports = client.queue<number, number>(jobRecords.name);
      const stored = {
        completed: { state: 'completed', value: 1, key: 'ada', headers: [{ key: 'tenant' }], result: 10 },
        failed: { state: 'failed', value: 2, error: expect.stringContaining('hopeless') },
        running: { value: 3, attempts: 1, progress: { rows: 4 }, options: { attempts: 2 } },
        retrying: { state: 'retrying', value: 4, options: { attempts: 3, backoff: { delayMs: 3_600_000 } } },
        open: { state: 'waiting-children', children: 2, options: { onChildFailure: 'ignore' } },
        part: { state: 'completed', parent: 'open', result: 60 },
        cancelled: { state: 'cancelled', value: 9 },
        delayed: { state: 'delayed', value: 10 },
        updated: { state: 'waiting', value: 11 },
        'priority 20': { state: 'waiting', options: { priority: 20 } },
      };
      for (const [id, job] of Object.entries(stored))
        expect(await world.settle(exports.getJob(id)), id).toMatchObject(job);
      const { value: schedule } = await world.settle(exports.schedules()[Symbol.asyncIterator]().next());
      expect(schedule).toMatchObject({ id: 'tick', track: true, options: { attempts: 2 } });

      for (const id of ['retrying', 'delayed']) expect(await world.settle(exports.promote(id))).toBe(true);
      expect(await world.settle(exports.retry('failed'))).toBe(true);
      await world.settle(exports.addChildren('open', [{ value: 13 }]));
      const runs: string[] = [];
      exports.work(async ({ value, attempt }, { children }) => {
        runs.push(`${value}#${attempt}`);
        return (await children<number>()).reduce((sum, { result = 0 }) => sum + result, value * 10);
      });
      await world.settle(exports.resume());
      await world.run(world.nowMs + 40_000);
      expect(await world.settle(exports.getJob('open'))).toMatchObject({ result: 50 + 60 + 130 });
      expect(await world.settle(exports.getJob(`tick@${schedule.at}`))).toMatchObject({ result: 120 });
      expect(await world.settle(exports.getJob('running'))).toMatchObject({ value: 8, result: 80 });
      // The lost attempt of 3 was the last that the queue allows, so it is repeated.
      const firstAttempts = [2, 3, 5, 8, 10, 11, 12, 13, 10, 20, 30].map((value) => `${value}#1`);
      expect(runs.toSorted()).toEqual([...firstAttempts, '4#2'].sort());
      expect(runs.indexOf('20#1')).toBeLessThan(runs.indexOf('30#1'));
    });
  const { bullmq } = data;
  if (bullmq)
    test('BullMQ jobs keep their states, data and logs, and the unfinished ones run', async () => {
      const { world, client } = await reopened(data);
      const mails = client.queue<number, number>(bullmq.name);
      const stored = {
        completed: { state: 'completed', name: 'mail', value: 1, result: 10 },
        failed: { state: 'failed', value: 2, error: 'hopeless' },
        active: { value: 3, progress: 50 },
        waiting: { state: 'waiting', value: 4 },
        prioritized: { state: 'waiting', value: 5 },
        delayed: { state: 'delayed', value: 6 },
        parent: { state: 'waiting-children', value: 7 },
        child: { state: 'waiting', value: 8 },
      };
      for (const [id, job] of Object.entries(stored))
        expect(await world.settle(mails.getJob(id)), id).toMatchObject(job);
      expect(await world.settle(mails.getJobLogs('active'))).toEqual(['started']);
      const { jobs: delayed } = await world.settle(mails.listJobs({ state: 'delayed' }));
      expect(delayed.map(({ value }) => value).sort()).toEqual([6, 9]);

      expect(await world.settle(mails.promote('delayed'))).toBe(true);
      const values: number[] = [];
      mails.work(({ value }) => values.push(value));
      // The job 3 runs again once the lock of its killed worker has expired.
      await world.run(world.nowMs + 100_000);
      expect(values.toSorted()).toEqual([3, 4, 5, 6, 7, 8]);
      expect(values.indexOf(8)).toBeLessThan(values.indexOf(7));
    });
  if (data.topics.some(({ name }) => name === 'compressed'))
    test('a topic with compression.type=lz4 still compresses new records', async () => {
      const { world, cluster, client, image } = await reopened(data);
      const value = 'x'.repeat(1000);
      await world.settle(client.producer({ compression: 'none' }).send({ topic: 'compressed', value }));
      const { id, partitions } = image()?.topicByName('compressed') ?? raise();
      const { disk } = cluster.member(partitions[0]?.leader ?? raise()).machine;
      const batches = [...disk.files().keys()]
        .filter((path) => path.includes(id) && path.endsWith('.log'))
        .flatMap((path) => splitBatches(disk.peek(path) ?? raise()));
      expect(batches.map((batch) => readBatchHeader(batch).attributes & CODEC_MASK)).toEqual(
        Array(41).fill(LZ4),
      );
    });
  if (restored && corrupt)
    test('a restored topic keeps its origin, and a gap remains until its loss is accepted', async () => {
      const cluster = await reopened(data);
      const { world, client, image } = cluster;
      const topicId = image()?.topicByName(restored.topic)?.id ?? raise();
      expect(image()?.topicOrigins.get(topicId)?.origins).toMatchObject([{ topicId: restored.originId }]);
      await expect(readAll(cluster, corrupt.topic, 3)).rejects.toMatchObject({ code: 'CORRUPT_MESSAGE' });
      const request = { topic: corrupt.topic, partition: 0, validateOnly: false };
      await world.settle(acceptRecordLoss(client.internalCluster(), request));
      const { records } = await readAll(cluster, corrupt.topic, 3);
      expect(records.map(({ offset }) => offset)).toEqual(corrupt.intact);
    });
  if (schemas)
    test('a topic still validates its values, and its subject has its schema', async () => {
      const cluster = await reopened(data);
      const { topic, subject, schema, id } = schemas;
      const sent = cluster.client.producer().send({ topic, value: 'plain' });
      await expect(cluster.world.settle(sent)).rejects.toThrow('confluent.value.schema.validation');
      const state = new RegistryState();
      for (const { key, value } of (await readAll(cluster, '_schemas', 1)).records)
        state.apply(readRecord(key, value) ?? raise());
      expect(state.versions(subject)).toMatchObject([{ id, text: schema }]);
    });
  if (streams)
    test('an application of Kafka Streams keeps its topology and its tasks', async () => {
      const { world, client, image } = await reopened(data);
      expect(image()?.groups.get(streams.group)?.topology).toBeTruthy();
      const groups = await world.settle(client.admin().describeGroups([streams.group]));
      expect(groups).toMatchObject(streams.groups);
    });
  if (rights)
    test('users, permissions and quotas are as they were set', async () => {
      const { world, client, image } = await reopened(data);
      const admin = client.admin();
      expect(await world.settle(admin.listUsers())).toEqual(rights.users);
      // Read the metadata image, because nodes describe ACLs only if authorization is enabled.
      const patterns = [...(image()?.acls.values() ?? [])].map(({ keyPattern }) => keyPattern);
      expect(patterns.sort()).toEqual(rights.acls.map(({ keys }) => keys).sort());
      expect(await world.settle(admin.describeQuotas())).toEqual(rights.quotas);
    });
  if (table && moving)
    test('a compacted topic has the latest values, and a reassignment completes', async () => {
      const { world, client } = await reopened(data);
      const admin = client.admin();
      const reader = client.consumer({ key: string, value: string, autoOffsetReset: 'earliest' });
      await world.settle(client.producer().send({ topic: 'table', key: 'new', value: 'new' }));
      await world.settle(reader.assign([{ topic: 'table', partition: 0 }]));
      const found = new Map<string | null, string | null>();
      while (!found.has('new'))
        for (const { key, value } of await world.settle(reader.poll(1000))) found.set(key, value);
      expect(Object.fromEntries(found)).toEqual({ ...table, new: 'new' });
      while ((await world.settle(admin.listPartitionReassignments())).length > 0)
        await world.run(world.nowMs + 1000);
      const [topic] = await world.settle(admin.describeTopics(['moving']));
      expect(topic?.partitions[0]?.replicas).toEqual(moving.flatMap(({ addingReplicas }) => addingReplicas));
    });
  if (data.topics.some(({ name }) => name === 'journaled'))
    test('the fixture has records that no segment has', () => {
      const holders = Object.keys(data.files).filter((path) =>
        atob(data.files[path] ?? '').includes('journaled 3'),
      );
      expect(holders.map((path) => path.split('.').at(-1))).toEqual(['journal', 'journal']);
    });
  const { capture } = data;
  if (capture) {
    test('every state of a source is read with all of its fields', async () => {
      const { records } = await readAll(await reopened(data), capture.stateTopic, 1);
      const parsers = { state: parseState, tables: parseIndex, table: parseTable };
      const texts: string[] = [];
      for (const { key, value } of records) {
        const parse = parsers[key?.split(':')[0] as keyof typeof parsers];
        if (!parse || value === null) continue;
        expect(parse(value, capture.stateTopic)).toEqual(JSON.parse(value));
        texts.push(value);
      }
      for (const field of ['last', 'micros', 'excluded', 'hidden', 'key', 'hasOutdatedKeys', 'upTo'])
        expect(texts.join()).toContain(`"${field}":`);
    });
    test("the journal's stored size reveals a journal that was shortened", async () => {
      const path = Object.keys(data.files).find((name) => /^node-1.*\.journal$/.test(name)) ?? raise();
      const bytes = Buffer.from(data.files[path] ?? '', 'base64');
      const shortened = bytes.subarray(0, bytes.indexOf('journaled 3')).toString('base64');
      const marker = 'node-1/log/.journal-in-use';
      const reportsOf = async (changes: Record<string, string>) => {
        const { world } = await reopened({ ...data, files: { ...data.files, ...changes } });
        return world.log.filter(({ message }) => /journal.*corrupt/i.test(message));
      };
      expect(await reportsOf({ [path]: shortened })).not.toEqual([]);
      expect(await reportsOf({ [path]: shortened, [marker]: '' })).toEqual([]);
    });
  }
  if (!payments) return;
  test('the open transaction is aborted, and the others keep their outcome', async () => {
    const { world, client } = await reopened(data);
    const reader = client.consumer({
      value: string,
      autoOffsetReset: 'earliest',
      isolationLevel: 'read_committed',
    });
    await world.settle(client.producer().send({ topic: 'payments', value: 'new' }));
    await world.settle(reader.assign([{ topic: 'payments', partition: 0 }]));
    const values: (string | null)[] = [];
    while (!values.includes('new'))
      values.push(...(await world.settle(reader.poll(1000))).map(({ value }) => value));
    expect(values).toEqual([...payments.committed, 'new']);
    const [offset] = await world.settle(client.admin().fetchOffsets('payers'));
    expect(offset).toMatchObject({ topic: 'segments', offset: payments.offset });
  });
}

function raise(): never {
  throw new Error('the fixture lacks what every fixture has');
}
