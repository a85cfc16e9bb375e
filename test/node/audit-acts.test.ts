/** Tests that what an operator does is logged with her name, whichever calls the client composes it from. */
import { Queue, Worker } from 'bullmq';
import { Kafka, logLevel } from 'kafkajs';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Odradek } from '../../src/client/node.ts';
import { odradekBackend } from '../../src/integrations/bullmq/index.ts';
import { commandRecord } from '../../src/queues/protocol/job-tracking.ts';
import { JOB_COMMAND } from '../../src/queues/protocol/messages/update-jobs.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { STEADY_LIMITS, untilApplied } from '../core/server/support/steady-cluster.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';

const PAYLOAD = 'the payload';
const sasl = { username: 'admin', password: 'her password' };
const { logger, lines } = recordingLogger();
let cluster: TestCluster;
let client: Odradek;

const trail = (kind: string) =>
  lines.map(({ fields }) => fields as Record<string, unknown>).filter(({ audit }) => audit === kind);

/** Returns the changes that an act logs, except for the topics that it creates or truncates on the way. */
async function logged(act: () => Promise<unknown>): Promise<string[]> {
  lines.length = 0;
  await act();
  expect(JSON.stringify(lines)).not.toMatch(/the payload|her password/);
  for (const { principal } of trail('changed')) expect(principal).toBe('User:admin');
  return trail('changed')
    .filter(({ api }) => api !== 'CreateTopics' && api !== 'DeleteRecords')
    .map(({ api, call, resource }) => `${call ?? api} ${resource}`);
}

const post = (path: string, body: object, { username, password } = sasl) =>
  fetch(`${cluster.bootstrap.split(',')[0]?.replace('ws', 'http')}${path}`, {
    method: 'POST',
    headers: {
      authorization: `Basic ${btoa(`${username}:${password}`)}`,
      'content-type': 'application/json',
    },
    body: JSON.stringify(body),
  }).then((response) => response.text());

beforeAll(async () => {
  cluster = await startCluster({
    edition: 2027,
    nodes: 3,
    logger,
    config: { security, limits: STEADY_LIMITS },
  });
  const root = cluster.client(owner).admin();
  await root.setPassword(sasl.username, sasl.password);
  await untilApplied(cluster);
  for (const { id } of cluster.nodes) await root.alterConfigs({ brokerLogger: id }, { root: 'ERROR' });
  client = cluster.client({ sasl });
}, 60_000);
beforeEach(() => {
  lines.length = 0;
});
afterAll(() => cluster?.stop());

test('jobs that are cancelled, changed, drained and cleaned', async () => {
  const [queue, admin] = [client.queue<string>('own'), client.admin()];
  await queue.add(PAYLOAD, { jobId: 'tracked' });
  await queue.add(PAYLOAD, { delayMs: 600_000, deduplication: { id: 'later' } });
  expect(await logged(() => queue.add(PAYLOAD))).toEqual([]);
  expect(await logged(() => queue.updateJob('tracked', { value: PAYLOAD }))).toEqual(['update own.status']);
  expect(await logged(() => admin.cancelJob('own', 'tracked'))).toEqual(['cancel own.status']);
  expect(trail('changed')).toMatchObject([{ action: 'manage', detail: { calls: [{ id: 'tracked' }] } }]);
  expect(await logged(() => admin.cancelJob('own', 'missing'))).toEqual([]);
  expect(await logged(() => admin.cancelJob('own', 'later'))).toEqual(['cancel own.delayed']);
  expect(await logged(() => admin.drainQueue('own'))).toEqual(['DiscardShareRecords own']);
  expect(await logged(() => queue.clean({ state: 'cancelled', olderThanMs: 0 }))).toEqual([
    'clean own.status',
  ]);
  expect(await logged(() => queue.schedule('daily', PAYLOAD, { everyMs: 86_400_000 }))).toContain(
    'setSchedule own.delayed',
  );
  expect(await logged(() => queue.unschedule('daily'))).toContain('removeSchedule own.delayed');
  const producer = client.producer({ transactionalId: 'cancelling' });
  const record = commandRecord('one', { type: JOB_COMMAND.cancel, id: 'tracked', token: 'one' });
  expect(
    await logged(() => producer.transaction(() => producer.send({ topic: 'own.status', ...record }))),
  ).toEqual(['cancel own.status']);
  expect(await logged(() => queue.pause())).toEqual(['IncrementalAlterConfigs own']);
  await queue.add(PAYLOAD, { delayMs: 600_000, deduplication: { id: 'http' } });
  expect(await logged(() => post('/v1/topics/own.delayed/records', { key: 'http', value: null }))).toEqual([
    'cancel own.delayed',
  ]);
}, 60_000);

test('dead letters that are redriven and purged', async () => {
  const [queue, admin] = [client.queue<string>('dead'), client.admin()];
  for (let n = 0; n < 2; n++) await queue.add(PAYLOAD);
  const worker = queue.work(() => Promise.reject(new Error('no')), { attempts: 1 });
  const letters = async () => (await admin.listDeadLetters('dead')).letters;
  await expect.poll(letters, { timeout: 30_000 }).toHaveLength(2);
  await worker.close();
  const first = (await letters()).slice(0, 1);
  expect(await logged(() => admin.redriveDeadLetters('dead', first))).toEqual([
    'removeDeadLetters dlq.dead.removed',
  ]);
  expect(trail('changed').find(({ call }) => call)).toMatchObject({
    detail: { calls: [{ reason: 'redrive', letters: 1 }] },
  });
  expect(await logged(() => admin.purgeDeadLetters('dead', 'all'))).toEqual([
    'removeDeadLetters dlq.dead.removed',
  ]);
  expect(trail('changed').find(({ call }) => call)).toMatchObject({
    detail: { calls: [{ reason: 'purge', letters: 1 }] },
  });
}, 60_000);

test("BullMQ's calls, but not its adding and working", async () => {
  const [options, backend] = [{ connection: {} }, odradekBackend(client)];
  const queue = new Queue('bull', options, backend);
  onTestFinished(() => queue.close());
  await queue.add('first', PAYLOAD);
  const work = async () => {
    const worker = new Worker('bull', () => Promise.reject(new Error('no')), options, backend);
    await new Promise((resolve) => worker.once('failed', resolve));
    await worker.close();
    const other = new Queue('bull', options, backend);
    await other.add('second', PAYLOAD);
    await other.close();
  };
  expect(await logged(work)).toEqual([]);
  const job = await queue.add('third', PAYLOAD);
  expect(await logged(() => job.updateData(PAYLOAD))).toEqual(['update bull.status']);
  expect(await logged(() => job.remove())).toEqual(['remove bull.status']);
  expect(await logged(() => queue.retryJobs())).toEqual(['retryAll bull.status']);
  expect(await logged(() => queue.drain())).toEqual(['drain bull.status']);
  expect(await logged(() => queue.clean(0, 10))).toEqual(['clean bull.status']);
  expect(await logged(() => queue.setGlobalConcurrency(1))).toEqual(['configure bull.status']);
  expect(await logged(() => queue.obliterate())).toContain('obliterate bull.status');
}, 60_000);

test('offset resets, users, schemas and topics', async () => {
  const admin = client.admin();
  await admin.createTopic({ name: 'orders', partitions: 1 });
  await untilApplied(cluster);
  const offsets = [{ topic: 'orders', partition: 0, offset: 0 }];
  expect(await logged(() => admin.alterOffsets('billing', offsets))).toEqual(['OffsetCommit billing']);
  expect(trail('changed')).toMatchObject([{ detail: { topics: [{ name: 'orders' }] } }]);
  expect(await logged(() => admin.alterShareOffsets('shared', offsets))).toEqual([
    'AlterShareGroupOffsets shared',
  ]);
  expect(await logged(() => admin.setPassword('bob', sasl.password))).toHaveLength(1);
  await admin.listUsers();
  expect(trail('accessed')).toContainEqual(
    expect.objectContaining({ api: 'DescribeUserScramCredentials', principal: 'User:admin' }),
  );
  expect(await logged(() => post('/registry/subjects/s/versions', { schema: '"int"' }))).toEqual([
    'HTTP _schemas',
  ]);
  expect(await logged(() => admin.deleteTopics(['orders']))).toEqual(['DeleteTopics orders']);
}, 60_000);

test('a change of a log level, which cannot stop the audit log', async () => {
  const set = (levels: Record<string, string>) => client.admin().alterConfigs({ brokerLogger: 1 }, levels);
  expect(await logged(() => set({ root: 'WARN' }))).toEqual(['IncrementalAlterConfigs kafka-cluster']);
  expect(lines.map(({ fields }) => fields)).toContainEqual(
    expect.objectContaining({ logger: 'root', principal: 'User:admin' }),
  );
  await expect(set({ audit: 'WARN' })).rejects.toThrow('auditLog: byLevel');
});

test('logins and failed logins on every protocol', async () => {
  const overKafka = async (username: string, password: string) => {
    const admin = new Kafka({
      brokers: cluster.kafkaBootstrap.split(','),
      sasl: { mechanism: 'plain', username, password },
      retry: { retries: 0 },
      logLevel: logLevel.NOTHING,
    }).admin();
    await admin.connect().finally(() => admin.disconnect());
  };
  const overWebSocket = async (username: string, password: string) => {
    const other = cluster.client({ sasl: { username, password } });
    await other
      .admin()
      .listTopics()
      .finally(() => other.close());
  };
  const overHttp = (username: string, password: string) =>
    post('/v1/topics/hooks/values', {}, { username, password });
  for (const [index, logIn] of [overKafka, overWebSocket, overHttp].entries()) {
    const password = `${sasl.password} ${index}`;
    await client.admin().setPassword(`guest${index}`, password);
    await untilApplied(cluster);
    lines.length = 0;
    await logIn(`guest${index}`, password);
    await logIn(`guest${index}`, sasl.password).catch(() => {});
    expect(trail('login')).toContainEqual(
      expect.objectContaining({ principal: `User:guest${index}`, address: '127.0.0.1' }),
    );
    expect(trail('loginFailed')[0]).toMatchObject({ principal: 'User:ANONYMOUS', claimed: `guest${index}` });
    expect(JSON.stringify(lines)).not.toContain(sasl.password);
  }
}, 60_000);

test('a rotated password, and the end of the sessions of a removed user', async () => {
  const admin = client.admin();
  await admin.setPassword('eve', sasl.password);
  await untilApplied(cluster);
  await cluster
    .client({ sasl: { ...sasl, username: 'eve' } })
    .admin()
    .listTopics();
  await logged(() => admin.addPassword('eve', `${sasl.password} 2`));
  expect(trail('changed')).toMatchObject([{ api: 'RotatePassword', detail: { user: 'eve' } }]);
  await admin.deleteUser('eve');
  await expect
    .poll(() => trail('sessionEnded'), { timeout: 20_000 })
    .toContainEqual(expect.objectContaining({ principal: 'User:eve', reason: expect.any(String) }));
}, 60_000);
