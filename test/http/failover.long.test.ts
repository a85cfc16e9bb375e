import { readFileSync } from 'node:fs';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { IDEMPOTENCY_TOPIC } from '../../src/core/server/apis/auth/http-access.ts';
import { CURSORS_TOPIC } from '../../src/http/checkpoints.ts';
import { unavailable } from '../../src/http/errors.ts';
import { Leaders } from '../../src/http/leaders.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { chromium, launch } from '../browser/support/chromium.ts';
import { type PageServer, servePages } from '../browser/support/page-server.ts';
import { follow, http, oauthBearer, originOf, tokenOf, valuesAt } from './support.ts';

let cluster: TestCluster;
let pages: PageServer;
let authorization: string;
let admin: ReturnType<ReturnType<TestCluster['client']>['admin']>;

const urlOf = (nodeId: number, topic: string) => `${originOf(cluster, nodeId)}/v1/topics/${topic}`;
const send = (nodeId: number, topic: string, records: object, key?: string) =>
  http(`${urlOf(nodeId, topic)}/records`, records, { authorization, ...(key && { 'idempotency-key': key }) });
const stored = async (nodeId: number, topic: string) =>
  (await valuesAt(`${urlOf(nodeId, topic)}/records?isolation=read_uncommitted`, { authorization })).sort();
const spread = (name: string) => [0, 1, 2].map((partition) => ({ partition, value: `${name}.${partition}` }));

beforeAll(async () => {
  pages = await servePages();
  const security = {
    acls: true,
    loginRequired: true,
    clusterSecret: 'known to the nodes alone',
    superUsers: ['User:root'],
    oauthBearer,
  };
  cluster = await startCluster({ nodes: 3, config: { security, allowedOrigins: [pages.origin] } });
  authorization = `Bearer ${await tokenOf('root')}`;
  admin = cluster.client({ sasl: { token: () => tokenOf('root') } }).admin();
  await admin.createTopics(['raced', 'resumed', 'expired', 'live'].map((name) => ({ name, partitions: 3 })));
}, 30_000);
afterEach(() => cluster.untilHealthy(), 30_000);
afterAll(() => Promise.all([cluster?.stop(), pages?.close()]));

test('concurrent attempts on all nodes write once, also while the leader of the keys dies', async () => {
  const expected: string[] = [];
  const race = async (name: string, nodeIds: number[]) => {
    expected.push(...[...spread(name), ...spread(`${name}-plain`)].map(({ value }) => value));
    const plain = send(nodeIds[0] as number, 'raced', spread(`${name}-plain`));
    const replies = await Promise.all(nodeIds.map((id) => send(id, 'raced', spread(name), name)));
    for (const reply of replies) expect(reply).toMatchObject({ status: 200, body: replies[0]?.body });
    expect(replies.filter(({ headers }) => !headers.has('idempotent-replayed'))).toHaveLength(1);
    expect((await plain).status).toBe(200);
  };
  for (let round = 0; round < 5; round++) await race(`a${round}`, [1, 2, 3, 1]);
  const victim = cluster.leaderOf(IDEMPOTENCY_TOPIC);
  const others = [1, 2, 3].filter((id) => id !== victim.id);
  const lanes = ['b', 'c', 'd', 'e'].map(async (lane) => {
    for (let round = 0; round < 8; round++) {
      if (lane === 'b' && round === 3) await victim.kill();
      await race(`${lane}${round}`, others);
    }
  });
  await Promise.all(lanes);
  await victim.start();
  expect((await send(victim.id, 'raced', spread('a0'), 'a0')).headers.get('idempotent-replayed')).toBe(
    'true',
  );
  expect(await stored(victim.id, 'raced')).toEqual(expected.sort());
}, 60_000);

test('another node finishes a request whose node died after a partial write', async () => {
  const { append } = Leaders.prototype;
  // Partition 0 is acknowledged, partition 1 is written without an acknowledgement, and partition 2 is not written.
  const spy = vi.spyOn(Leaders.prototype, 'append').mockImplementation(async function (this: Leaders, batch) {
    const appended = batch.partition < 2 && (await append.call(this, batch));
    if (appended && batch.partition === 0) return appended;
    throw unavailable('lost');
  });
  const victim = cluster.leaderOf('resumed', 1);
  expect((await send(victim.id, 'resumed', spread('a'), 'partial')).status).toBe(503);
  spy.mockRestore();
  await send(victim.id, 'resumed', spread('b'));
  await victim.kill();
  const other = (victim.id % 3) + 1;
  expect((await send(other, 'resumed', spread('a'), 'partial')).body.records).toMatchObject([
    { offset: 0 },
    { offset: 0 },
    { offset: 1 },
  ]);
  expect(await stored(other, 'resumed')).toHaveLength(6);
  await victim.start();
}, 60_000);

test('a key is free again once its claim has left the log', async () => {
  const offsetAt = async (nodeId: number) =>
    (await send(nodeId, 'expired', { partition: 0, value: 1 }, 'old')).body.records;
  expect(await offsetAt(1)).toMatchObject([{ offset: 0 }]);
  const { body } = await http(`${urlOf(1, IDEMPOTENCY_TOPIC)}/records`, undefined, { authorization });
  await admin.deleteRecords([
    { topic: IDEMPOTENCY_TOPIC, partition: 0, offset: body.records.at(-1).offset + 1 },
  ]);
  for (const nodeId of [1, 2, 3]) expect(await offsetAt(nodeId)).toMatchObject([{ offset: 1 }]);
}, 60_000);

test('every node reports duplicate jobs and applies schema validation', async () => {
  await admin.createTopic({
    name: 'strict',
    partitions: 1,
    configs: { 'confluent.value.schema.validation': true },
  });
  for (const nodeId of [1, 2, 3]) {
    const { body } = await http(
      `${originOf(cluster, nodeId)}/v1/queues/mail/jobs`,
      { id: 'a', value: 1 },
      { authorization },
    );
    expect(body).toEqual({ jobs: [{ id: 'a', duplicate: nodeId > 1 }] });
    expect((await send(nodeId, 'strict', { value: 1 })).status).toBe(422);
  }
}, 60_000);

test('a short event id resumes on another node after its node has died', async () => {
  await admin.createTopic({ name: 'wide', partitions: 24 });
  const values = Array.from({ length: 48 }, (_, value) => value);
  const next = await follow(`${urlOf(1, 'wide')}/events`, { authorization });
  await send(
    2,
    'wide',
    values.map((value) => ({ partition: value % 24, value })),
  );
  const seen = [];
  while (seen.length < 40) seen.push(await next());
  const { id } = seen.at(-1);
  expect(id).toContain('~_');
  const victim = cluster.leaderOf(CURSORS_TOPIC);
  await victim.kill();
  const other = victim.id === 2 ? 3 : 2;
  const resumed = await follow(`${urlOf(other, 'wide')}/events`, { authorization, 'last-event-id': id });
  while (seen.length < 48) seen.push(await resumed());
  expect(seen.map(({ value }) => value).sort((a, b) => a - b)).toEqual(values);
  await victim.start();
}, 60_000);

test.skipIf(!chromium)(
  'an EventSource with a cookie gets its own records across a restart of its node',
  async () => {
    await admin.createAcls([
      {
        permission: 'allow',
        principal: 'User:*',
        resource: 'topic',
        name: 'live',
        operation: 'read',
        keys: '{sub}',
      },
    ]);
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(pages.origin);
    await page.evaluate(`new Promise((resolve) => {
    document.cookie = 'odradek_token=${await tokenOf('ann')}';
    globalThis.seen = [];
    const events = new EventSource('${urlOf(1, 'live')}/events', { withCredentials: true });
    events.onmessage = ({ data }) => seen.push(JSON.parse(data).value);
    events.onopen = () => resolve();
  })`);
    const publish = (round: number) =>
      send(
        2,
        'live',
        ['ann', 'bob'].map((key) => ({ key, partition: round, value: key + round })),
      );
    await publish(0);
    await page.waitForFunction('seen.length > 0');
    await cluster.node(1).kill();
    await publish(1);
    await cluster.node(1).start();
    await page.waitForFunction('seen.length > 1');
    await publish(2);
    await page.waitForFunction('seen.length > 2');
    expect(await page.evaluate('seen')).toEqual(['ann0', 'ann1', 'ann2']);
  },
  60_000,
);

test.skipIf(!chromium)(
  'a page whose token expires before its first record resumes without a gap',
  async () => {
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    await page.goto(pages.origin);
    const url = `${urlOf(1, 'live')}/events?key=late&access_token=`;
    const cursor = await page.evaluate(`new Promise((resolve) => {
    const events = new EventSource('${url}${await tokenOf('root', '4s')}');
    let cursor;
    events.addEventListener('failure', ({ data }) => (cursor = JSON.parse(data).cursor));
    events.onerror = () => events.readyState === EventSource.CLOSED && resolve(cursor);
  })`);
    await send(2, 'live', { key: 'late', value: 'missed' });
    const first = await page.evaluate(`new Promise((resolve) => {
    const events = new EventSource('${url}${await tokenOf('root')}&cursor=${cursor}');
    events.onmessage = ({ data }) => resolve(JSON.parse(data).value);
  })`);
    expect(first).toBe('missed');
  },
  60_000,
);

test.skipIf(!chromium)(
  "the guide's EventSource example outlasts a failing token endpoint, an expired token and a restart",
  async () => {
    const guide = readFileSync(new URL('../../docs/guides/http.md', import.meta.url), 'utf8');
    const [example = ''] = /^async function follow\(.*?^\}$/ms.exec(guide) ?? [];
    await admin.createTopic({ name: 'orders', partitions: 3 });
    const publish = (value: string) =>
      send(
        2,
        'orders',
        ['ann', 'bob'].map((key) => ({ key, value: `${key} ${value}` })),
      );
    await publish('before');
    const browser = await launch();
    onTestFinished(() => browser.close());
    const page = await browser.newPage();
    const seen: string[] = [];
    page.on('console', (message) => message.type() === 'log' && seen.push(message.text()));
    let tokens = 0;
    await page.route('**/token', async (route) => {
      const attempt = ++tokens;
      if (attempt === 1) return route.fulfill({ status: 502, body: 'Bad Gateway' });
      if (attempt === 3) await publish('without a token');
      await route.fulfill({ body: await tokenOf('root', attempt === 2 ? '3s' : '1h') });
    });
    await page.goto(pages.origin);
    await page.evaluate(
      `Math.random = () => 0; void (${example.replace('https://log.example.org', originOf(cluster))})()`,
    );
    await expect.poll(() => seen.length, { timeout: 30_000 }).toBe(2);
    await cluster.node(1).kill();
    await publish('without a node');
    await cluster.node(1).start();
    await expect.poll(() => seen.length, { timeout: 30_000 }).toBe(3);
    expect(seen).toEqual(['ann before', 'ann without a token', 'ann without a node']);
  },
  60_000,
);
