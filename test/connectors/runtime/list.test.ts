import { afterAll, beforeAll, expect, test } from 'vitest';
import { connectorsText } from '../../../src/cli/commands/connectors.ts';
import type { NewAclEntry, Odradek } from '../../../src/client/node.ts';
import { mirrorOf, sourceOf } from '../../../src/connectors/runtime/list/describe.ts';
import { type ListOptions, listConnectors } from '../../../src/connectors/runtime/list/list.ts';
import { SINK_ADVICE, SinkError } from '../../../src/connectors/sinks/errors.ts';
import { checkedSettings } from '../../../src/connectors/sinks/settings.ts';
import { Sink } from '../../../src/connectors/sinks/sink.ts';
import type { Store } from '../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { isSinkCommit } from '../../../src/core/client/sink-commits.ts';
import { silentMeter } from '../../../src/core/platform/metrics/silent-meter.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { owner, security } from '../../core/server/support/owner.ts';
import { SharedData, SharedStore } from '../sinks/shared-store.ts';
import { STALE, statusOf, writeState } from './support.ts';

let cluster: TestCluster;
let client: Odradek;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 1, config: { security } });
  client = cluster.client(owner);
});
afterAll(() => cluster?.stop());

const list = (name: string, reader = client, more: Partial<ListOptions> = {}) =>
  listConnectors(reader, { name, nowMs: Date.now, ...more });
const only = async (name: string) => (await list(name)).connectors[0];

async function clientWith(
  username: string,
  grants: [NewAclEntry['operation'], NewAclEntry['resource'], string][],
) {
  const password = 'a-test-password';
  await client.admin().setPassword(username, password);
  await client.admin().createAcls(
    grants.map(([operation, resource, name]) => ({
      permission: 'allow',
      principal: `User:${username}`,
      operation,
      resource,
      name,
    })),
  );
  return cluster.client({ sasl: { username, password } });
}

async function topicWith(topic: string, values: readonly string[]): Promise<void> {
  await client.admin().createTopic({ name: topic, partitions: 2 });
  await client.producer().sendMany(values.map((value) => ({ topic, partition: 1, value })));
}

function startSink(name: string, store: Store, own = client) {
  const settings = checkedSettings({}, { topics: name, group: name });
  const sink = new Sink(settings, { client: own, store, logger: silentLogger, meter: silentMeter });
  return { sink, done: sink.run() };
}

const LONG_AGO_MS = Date.now() - 3_600_000;

test.each([
  [
    'running',
    { status: statusOf({ atMs: Date.now() + 60_000 }) },
    { state: 'running', lag: 4096, problems: [] },
  ],
  [
    'silent',
    { status: statusOf({ atMs: LONG_AGO_MS }) },
    { state: 'down', lag: null, problems: [{ sinceMs: LONG_AGO_MS }] },
  ],
  ['stopped', { status: statusOf({ state: 'stopped', atMs: LONG_AGO_MS }) }, { state: 'stopped' }],
  [
    'failed',
    { status: statusOf({ state: 'failed', error: 'no WAL' }) },
    { state: 'failed', problems: [{ message: 'no WAL' }] },
  ],
  ['released', { started: '', state: {} }, { state: 'unknown', problems: [{ cause: 'no-status' }] }],
  [
    'starting',
    { started: '', state: { version: 2 } },
    { state: 'unknown', problems: [{ cause: 'not-started' }] },
  ],
  [
    'resynced',
    { status: statusOf({ state: 'failed', atMs: LONG_AGO_MS }), state: { version: 2 } },
    { state: 'failed' },
  ],
  ['restarting', { status: statusOf({ atMs: LONG_AGO_MS }), started: '', outbox: {} }, { state: 'down' }],
  [
    'rolled_back',
    { status: statusOf({ state: 'stopped', atMs: LONG_AGO_MS }), state: {} },
    { state: 'unknown' },
  ],
  [
    'newer',
    { status: { ...statusOf(), version: 2 } },
    { state: 'unknown', problems: [{ cause: 'unknown-status' }] },
  ],
  ['malformed', { status: { ...statusOf(), stale: [{ ...STALE, sinceMs: 1e99 }] } }, { state: 'unknown' }],
  ['null', { status: null }, { state: 'unknown' }],
])('lists a source that is %s', async (name, entries, expected) => {
  await writeState(client, `is_${name}`, entries);
  expect(await only(`is_${name}`)).toMatchObject({ kind: 'source', name: `is_${name}`, ...expected });
});

test('other topics and groups are not connectors', async () => {
  await writeState(client, 'other', { unrelated: 1 });
  await client.admin().alterOffsets('other', [{ topic: 'other.source-state', partition: 0, offset: 0 }]);
  await writeState(client, 'other_never_started', { started: '' });
  expect(await list('other')).toEqual({ connectors: [], notes: [] });
});

test('a sink with the documented ACLs records its failure without the record, and its next start removes it', async () => {
  await topicWith('copy', ['1', '-7', '3']);
  const own = await clientWith('sink', [
    ['read', 'topic', 'copy'],
    ['read', 'group', 'copy'],
  ]);
  const data = new SharedData();
  await expect(startSink('copy', new SharedStore(data), own).done).rejects.toThrow('negative');
  const repair = SINK_ADVICE.RECORD_REJECTED;
  expect(await only('copy')).toMatchObject({
    state: 'failed',
    lag: 2,
    staleCount: 1,
    problems: [
      { subject: 'copy-1', cause: 'RECORD_REJECTED', message: expect.stringContaining('offset 1'), repair },
    ],
  });
  // This is the stored form, which later releases must read.
  const metadata = `sink failed: RECORD_REJECTED: ${repair}`;
  expect(await client.admin().fetchOffsets('copy')).toMatchObject([
    { metadata: 'sink' },
    { offset: 1, metadata },
  ]);
  expect(isSinkCommit(metadata)).toBe(true);

  const stalled: Store = { write: async () => ({ stored: 0 }), close: async () => {} };
  const second = startSink('copy', stalled, own);
  await expect
    .poll(() => client.admin().fetchOffsets('copy'), { timeout: 20_000 })
    .toMatchObject([{}, { offset: 1, metadata: 'sink' }]);
  expect(await only('copy')).toMatchObject({ state: 'running', summary: '1 topic, 1 process', problems: [] });
  second.sink.stop();
  await second.done;
  expect(await only('copy')).toMatchObject({ state: 'stopped', lag: 2 });
});

test('a sink shows its deferred records until they fit, and can still record a failure', async () => {
  await topicWith('deferring', ['1', '2']);
  let deferred = 2;
  let failure: SinkError | undefined;
  const store: Store = {
    write: async (_, records) => ({ stored: (records.at(-1)?.offset ?? -1) + 1 }),
    retryDeferred: async () => failure && Promise.reject(failure),
    deferredCount: ({ partition }) => (partition === 1 ? deferred : 0),
    async close() {},
  };
  const listed = () => expect.poll(() => only('deferring'), { timeout: 20_000 });
  const problems = [
    { subject: 'deferring-1', cause: 'deferred', message: expect.stringContaining('2 records') },
  ];
  const first = startSink('deferring', store);
  await listed().toMatchObject({ state: 'running', lag: 0, staleCount: 1, problems });
  // This is the stored form, which later releases must read.
  expect((await client.admin().fetchOffsets('deferring'))[1]?.metadata).toBe('sink deferred: 2');
  expect(isSinkCommit('sink deferred: 2')).toBe(true);
  first.sink.stop();
  await first.done;
  deferred = 0;
  const second = startSink('deferring', store);
  await listed().toMatchObject({ state: 'running', staleCount: 0, problems: [] });
  deferred = 2;
  await listed().toMatchObject({ problems });
  failure = new SinkError('STORE_REFUSES', 'denied');
  await expect(second.done).rejects.toThrow('denied');
  expect(await only('deferring')).toMatchObject({ state: 'failed' });
});

test('a source shows the backlog of its outbox table, and that it is stuck', () => {
  const atMs = Date.now();
  const outbox = { table: 'odradek.outbox', rows: 7, ageMs: 10, atMs };
  const listed = (more: object, readsSlot = true) =>
    sourceOf('shop', statusOf({ atMs, outbox: { ...outbox, readsSlot, ...more } }), atMs);
  expect(listed({}, false)).toMatchObject({
    lag: 7,
    lagUnit: 'records',
    summary: 'outbox table',
    problems: [],
  });
  expect(listed({})).toMatchObject({ lag: 4096, summary: '3 tables, outbox table with 7 rows to deliver' });
  for (const more of [{ ageMs: 600_000 }, { atMs: LONG_AGO_MS }])
    expect(listed(more).problems).toMatchObject([{ subject: 'odradek.outbox', cause: 'outbox-stuck' }]);
});

test('a failure never replaces the name of an announced file', async () => {
  await topicWith('files', ['1']);
  const store: Store = {
    async write(partition) {
      await partition.commit(0, 'next file: a.json');
      throw new SinkError('STORE_REFUSES', 'denied');
    },
    async close() {},
  };
  await expect(startSink('files', store).done).rejects.toThrow('denied');
  expect((await client.admin().fetchOffsets('files'))[1]).toMatchObject({
    offset: 0,
    metadata: 'next file: a.json',
  });
  expect(await only('files')).toMatchObject({
    state: 'failed',
    problems: [{ cause: 'STORE_REFUSES', subject: null }],
  });
});

async function stoppedSink(name: string): Promise<void> {
  await topicWith(name, ['1']);
  await client.admin().alterOffsets(name, [{ topic: name, partition: 1, offset: 0, metadata: 'sink' }]);
}

test('a reader sees only what its ACLs allow', async () => {
  for (const name of ['acl_read', 'acl_described', 'acl_hidden'])
    await writeState(client, name, { status: statusOf({ stale: [STALE], staleCount: 1 }) });
  for (const name of ['acl_sink', 'acl_hidden']) await stoppedSink(name);
  const reader = await clientWith('reader', [
    ['read', 'topic', 'acl_read.source-state'],
    ['describe', 'topic', 'acl_described.source-state'],
    ['describe', 'topic', 'acl_sink'],
    ['describe', 'group', 'acl_sink'],
  ]);
  expect(await list('acl_', reader)).toMatchObject({
    connectors: [
      { name: 'acl_described', state: 'unknown', problems: [{ cause: 'denied' }] },
      { name: 'acl_read', state: 'running', staleCount: 1, problems: [{ repair: STALE.repair }] },
      { name: 'acl_sink', state: 'stopped', lag: 1 },
    ],
    notes: [expect.stringMatching(/^Mirrors are not listed.*DESCRIBE/)],
  });
});

test('the list says what its limits have left out', async () => {
  for (const name of ['many_1', 'many_2', 'many_3']) {
    await writeState(client, name, { status: statusOf() });
    await stoppedSink(name);
  }
  const { connectors, notes } = await list('many_', client, {
    limits: { sources: 1, groups: 2, partitions: 1 },
  });
  expect(connectors.map(({ lag }) => lag).sort()).toEqual([1, 4096, null]);
  expect(notes.join('\n')).toMatch(/1 of 3 sources.*2 of 3 groups.*at most 1 partitions/s);
  let nowMs = 0;
  const slow = await list('many_', client, { nowMs: () => (nowMs += 60_000) });
  expect(slow).toMatchObject({
    connectors: [],
    notes: [expect.stringContaining('0 of 3'), expect.anything()],
  });
});

test('a mirror shows its stopped topics, and that no process runs', () => {
  const topic = { partitions: 1, lagRecords: 5, lagSeconds: 1, problem: null, warnings: [] };
  const topics = [
    { ...topic, name: 'a', state: 'mirroring' },
    { ...topic, name: 'b', state: 'stopped', problem: 'truncated' },
    { ...topic, name: 'c', state: 'promoted' },
  ] as const;
  const mirror = { name: 'east', source: 'kafka:9092', activeProcess: 'host/1', topics, notCopied: [] };
  const stopped = {
    subject: 'b',
    cause: 'stopped',
    message: 'truncated',
    repair: expect.stringContaining('Delete'),
  };
  expect(mirrorOf(mirror)).toMatchObject({ state: 'running', lag: 10, staleCount: 1, problems: [stopped] });
  expect(mirrorOf({ ...mirror, activeProcess: null })).toMatchObject({
    state: 'stopped',
    lag: null,
    problems: [{ subject: null }, stopped],
  });
});

test('the text keeps the lines of a repair, and a message cannot fake a row or control the terminal', () => {
  const stale = [{ ...STALE, table: 'a\nb', message: 'denied\nsource  fake\u001b[32m' }];
  const text = connectorsText([sourceOf('shop', statusOf({ stale, staleCount: 2 }), Date.now())]);
  expect(text).toMatch(/^source +shop +running +4096 bytes +2 +3 tables$/m);
  expect(text).toContain(
    '\n  Repair: GRANT USAGE ON SCHEMA public TO cdc;\n  GRANT SELECT ON public.orders TO cdc;\n',
  );
  expect(text).toContain('1 more stale table');
  expect(text).not.toMatch(/^(source +fake|b)/m);
  expect(text).not.toContain('\u001b');
});
