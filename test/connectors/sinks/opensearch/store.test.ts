import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest';
import { makeCertificate } from '../../../../src/cli/cluster/certificates.ts';
import { awsServiceOf, openSearch } from '../../../../src/connectors/sinks/opensearch/index.ts';
import { checkedSettings } from '../../../../src/connectors/sinks/settings.ts';
import type { SinkPartition, SinkRecord, Store } from '../../../../src/connectors/sinks/store.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { silentMeter } from '../../../../src/core/platform/metrics/silent-meter.ts';
import type { Meter } from '../../../../src/core/platform/ports.ts';
import { sinkRecord } from '../records.ts';
import { BulkServer } from './bulk-server.ts';

const partition = { topic: 'Orders', partition: 0, topicId: 'id', metadata: null } as SinkPartition;
const noon = Date.UTC(2026, 11, 24, 12);

const settingsOf = (more: object) =>
  checkedSettings(openSearch.keys, { topics: 'Orders', group: 'g', ...more });

const recordAt = (offset: number, value: string | null, key: string | null = null): SinkRecord =>
  sinkRecord({ topic: 'Orders', offset, timestamp: noon, key, value });

describe('documents', () => {
  let server: BulkServer;
  let url: string;
  const stores: Store[] = [];
  const warn = vi.fn();
  const count = vi.fn();
  const meter: Meter = { ...silentMeter, counter: ({ name }) => ({ add: (amount) => count(name, amount) }) };

  beforeEach(async () => {
    server = new BulkServer();
    vi.clearAllMocks();
    url = `http://${await server.start()}`;
  });
  afterEach(async () => {
    await Promise.all(stores.splice(0).map((store) => store.close()));
    server.stop();
  });

  async function open(more: object = {}): Promise<Store> {
    const store = await openSearch.open(settingsOf({ url, ...more }), { ...silentLogger, warn }, meter);
    stores.push(store);
    return store;
  }
  const documents = () => Object.fromEntries(server.documents);

  test('that a delete does not find are counted, and the first is logged', async () => {
    const store = await open({ mode: 'upsert' });
    await store.write(partition, [recordAt(0, '{}', 'a'), recordAt(1, null, 'a'), recordAt(2, null, 'b')]);
    await store.write(partition, [recordAt(3, null, 'c')]);
    expect(count.mock.calls).toEqual(Array(2).fill(['odradek_sink_unmatched_deletes_total', 1]));
    expect(warn.mock.calls).toEqual([
      [expect.objectContaining({ offset: 2, key: '"b"' }), expect.stringContaining('found no row')],
    ]);
  });

  const copied = {
    ...partition,
    partitions: 1,
    origins: [],
    hasProgress: true,
    wasWritten: true,
    mayLackKeys: async () => false,
  };
  const GONE = { code: 'STORE_REFUSES', message: expect.stringContaining('index orders does not exist') };

  test('are not written to a new index once the group has written records, or after earlier ones', async () => {
    server.indexStatus = 404;
    await expect((await open()).reconcile?.(copied)).rejects.toMatchObject(GONE);
    const store = await open();
    await store.reconcile?.({ ...copied, hasProgress: false, wasWritten: false });
    await store.write(partition, [recordAt(0, '{}')]);
    await expect(store.write(partition, [recordAt(1, '{}')])).rejects.toMatchObject(GONE);
    server.indexStatus = 200;
    await store.write(partition, [recordAt(1, '{}')]);
    expect(server.requests).toEqual([1, 1]);
  });

  test.each([
    [{ index: 'orders-{date}' }, 404, 0],
    [{ from: 'latest' }, 404, 0],
    [{}, 403, 1],
  ])('are written with %j although the index responds with %i', async (config, status, warnings) => {
    server.indexStatus = status;
    const store = await open(config);
    await store.reconcile?.(copied);
    await store.write(partition, [recordAt(0, '{}')]);
    expect([server.documents.size, warn.mock.calls.length]).toEqual([1, warnings]);
  });

  test('have the id of their record, so that a repeated batch changes nothing', async () => {
    const records = [recordAt(0, '{"n":1}'), recordAt(1, null), recordAt(2, '{"n":3}')];
    const store = await open();
    expect(await store.write(partition, records)).toEqual({ stored: 3, rejected: [] });
    server.documents.set('orders/id-0-0', 'changed since');
    expect(await store.write(partition, records)).toEqual({ stored: 3, rejected: [] });
    expect(documents()).toEqual({ 'orders/id-0-0': 'changed since', 'orders/id-0-2': '{"n":3}' });
    await store.write({ ...partition, topicId: 'made anew' }, records);
    expect(server.documents.size).toBe(4);
  });

  test('follow their key, and no older record undoes a newer one', async () => {
    const store = await open({ mode: 'upsert' });
    const records = [recordAt(0, '{"n":1}', 'a'), recordAt(1, '{"n":2}', 'b'), recordAt(2, '{"n":3}', 'a')];
    await store.write(partition, [...records, recordAt(3, null, 'b'), recordAt(4, null, 'never there')]);
    expect(documents()).toEqual({ 'orders/a': '{"n":3}' });
    expect(await store.write(partition, records)).toEqual({ stored: 3, rejected: [] });
    expect(documents()).toEqual({ 'orders/a': '{"n":3}' });
    const { rejected } = await store.write(partition, [
      recordAt(5, '{}'),
      recordAt(6, '{}', 'k'.repeat(513)),
    ]);
    expect(rejected?.map(({ reason }) => reason)).toEqual([
      expect.stringContaining('no key'),
      expect.stringContaining('not 513'),
    ]);
  });

  test('go to the index for their date, with exact numbers and their timestamp', async () => {
    const store = await open({ index: 'log-{topic}-{date}', mode: 'stream' });
    const [long, own] = ['{"id": 9007199254740993,\n"a": 1 }', '{"@timestamp":"2020-01-01"}'];
    await store.write(partition, [recordAt(0, long), recordAt(1, own), recordAt(2, '{ }')]);
    expect([...server.documents.entries()]).toEqual([
      [
        'log-orders-2026.12.24/id-0-0',
        `{"@timestamp":"2026-12-24T12:00:00.000Z",${long.slice(1).replace('\n', ' ')}`,
      ],
      ['log-orders-2026.12.24/id-0-1', own],
      ['log-orders-2026.12.24/id-0-2', '{"@timestamp":"2026-12-24T12:00:00.000Z"}'],
    ]);
    const nanoseconds = { ...recordAt(3, '{}'), timestamp: noon * 1e6 };
    const { rejected } = await store.write(partition, [nanoseconds]);
    expect(rejected?.[0]?.reason).toContain('beyond the year 9999');
  });

  test('are retried selectively when the store is overloaded', async () => {
    const store = await open();
    const busy = { status: 429, error: { type: 'es_rejected_execution_exception', reason: 'queue is full' } };
    server.resultFor = (id) => (id === 'id-0-1' ? busy : undefined);
    const records = [0, 1, 2].map((offset) => recordAt(offset, '{}'));
    await expect(store.write(partition, records)).rejects.toThrow(/^1 documents .*queue is full/);
    server.resultFor = () => undefined;
    expect(await store.write(partition, records)).toEqual({ stored: 3, rejected: [] });
    expect(server.requests).toEqual([3, 1]);
  });

  test('that do not fit the mapping are rejected, and the others stored', async () => {
    const store = await open();
    const cause = { type: 'number_format_exception', reason: 'For input string: "x"' };
    const error = { type: 'mapper_parsing_exception', reason: 'failed to parse', caused_by: cause };
    server.resultFor = (_, document) => (document.includes('x') ? { status: 400, error } : undefined);
    const records = ['{"n":"x"}', '{"n":1}', '[1]', '{"n":"x"}'].map((value, offset) =>
      recordAt(offset, value),
    );
    const { stored, rejected = [] } = await store.write(partition, records);
    expect([stored, rejected.map(({ source }) => source.offset)]).toEqual([4, [0, 2, 3]]);
    expect(rejected[0]?.reason).toContain('For input string');
    expect(Object.keys(documents())).toEqual(['orders/id-0-1']);
  });

  test('are split into smaller requests if a request is too large', async () => {
    const store = await open();
    server.bytesMax = 1000;
    const records = Array.from({ length: 100 }, (_, offset) => recordAt(offset, `{"n":${offset}}`));
    records.push(recordAt(100, `{"text":"${'long '.repeat(300)}"}`));
    const { rejected } = await store.write(partition, records);
    expect(rejected).toMatchObject([{ source: { offset: 100 }, reason: expect.stringContaining('exceeds') }]);
    expect(server.documents.size).toBe(100);
    expect(server.requests.length).toBeLessThan(20);
  });

  test('of several partitions share requests', async () => {
    const store = await open();
    const partitions = Array.from({ length: 50 }, (_, index) => ({ ...partition, partition: index }));
    await Promise.all(
      partitions.map((one) => store.write(one, [{ ...recordAt(0, '{}'), partition: one.partition }])),
    );
    expect(server.documents.size).toBe(50);
    expect(server.requests.length).toBeLessThan(6);
  });

  test('are looked for in a data stream after a start, since it may have rolled over', async () => {
    const store = await open({ mode: 'stream', batchRecords: 2 });
    server.older.push('id-0-0', 'id-0-3');
    await store.write(partition, [recordAt(0, '{}'), recordAt(1, '{}')]);
    await store.write(partition, [recordAt(2, '{}'), recordAt(3, '{}')]);
    await store.write(partition, [recordAt(4, '{}'), recordAt(5, '{}')]);
    const ids = ['id-0-1', 'id-0-2', 'id-0-4', 'id-0-5'];
    expect(Object.keys(documents())).toEqual(ids.map((id) => `orders/${id}`));
  });

  test.each([
    [401, 'security_exception'],
    [403, 'security_exception'],
    [404, 'index_not_found_exception'],
    [400, 'invalid_index_name_exception'],
    [400, 'illegal_argument_exception: Document ID is not supported in create/index operation request'],
  ])('stop the sink if the index cannot be written: %i %s', async (status, type) => {
    const store = await open();
    server.resultFor = () => ({ status, error: { type, reason: 'because' } });
    const fatal = { code: 'STORE_REFUSES', message: expect.stringContaining(`${type}: because`) };
    await expect(store.write(partition, [recordAt(0, '{}')])).rejects.toMatchObject(fatal);
    server.status = 403;
    await expect(store.write(partition, [recordAt(0, '{}')])).rejects.toMatchObject({
      code: 'STORE_REFUSES',
    });
    server.status = 503;
    await expect(store.write(partition, [recordAt(0, '{}')])).rejects.toThrow(/not written.* 503/);
  });

  test.each([
    [400, 'index_closed_exception', 'closed'],
    [403, 'cluster_block_exception', 'index [orders] blocked by: [FORBIDDEN/8/index write (api)];'],
    [
      400,
      'validation_exception',
      'Validation Failed: 1: this action would add [2] total shards, but this cluster currently has [12]/[1] maximum shards open;',
    ],
    [
      400,
      'illegal_argument_exception',
      'Validation Failed: 1: this action would add [2] shards, but this cluster currently has [999]/[1000] maximum normal shards open;',
    ],
  ])('are retried while their index is unavailable: %i %s', async (status, type, reason) => {
    const store = await open();
    const write = () => store.write(partition, [recordAt(0, '{}')]);
    const retriable = { name: 'Error', message: expect.stringContaining(type) };
    server.resultFor = () => ({ status, error: { type, reason } });
    await expect(write()).rejects.toMatchObject(retriable);
    server.resultFor = () => undefined;
    Object.assign(server, { status, error: { type, reason, root_cause: [{ type, reason }] } });
    await expect(write()).rejects.toMatchObject(retriable);
    server.status = 200;
    expect(await write()).toEqual({ stored: 1, rejected: [] });
  });

  test('cannot stop the sink with a value that reads like an error of the index', async () => {
    const store = await open();
    const reason =
      "failed to parse field [n]. Preview of field's value: 'no write index, maximum shards open'";
    server.resultFor = () => ({ status: 400, error: { type: 'mapper_parsing_exception', reason } });
    expect((await store.write(partition, [recordAt(0, '{}')])).rejected).toHaveLength(1);
  });

  test('that an upsert skips for their version are logged and counted', async () => {
    const store = await open({ mode: 'upsert' });
    await store.write(partition, [recordAt(90, '{"n":1}', 'a')]);
    expect(warn).not.toHaveBeenCalled();
    await store.write({ ...partition, topicId: 're-created' }, [
      recordAt(0, '{}', 'a'),
      recordAt(1, null, 'a'),
    ]);
    expect(count.mock.calls).toEqual([['odradek_sink_version_conflicts_total', 2]]);
    expect(warn.mock.calls).toMatchObject([
      [{ id: 'a', offset: 0, records: 2 }, expect.stringContaining('conflict')],
    ]);
  });

  test.each([409, 429])(
    'that a later tombstone of the batch deleted are neither retried nor reported (%i)',
    async (status) => {
      const store = await open({ mode: 'upsert' });
      server.resultFor = (_, document) =>
        document ? { status, error: { type: 'any', reason: 'any' } } : undefined;
      const records = [recordAt(0, '{}', 'a'), recordAt(1, null, 'a')];
      expect(await store.write(partition, records)).toEqual({ stored: 2, rejected: [] });
      expect(warn).not.toHaveBeenCalled();
    },
  );

  test('in indexes by date cannot follow their key, which a warning says at start', async () => {
    await open({ index: 'i-{date}' });
    await open({ index: 'i-{topic}', mode: 'upsert' });
    expect(warn).not.toHaveBeenCalled();
    await open({ index: 'i-{date}', mode: 'upsert' });
    expect(warn).toHaveBeenCalledExactlyOnceWith({ index: 'i-{date}' }, expect.stringContaining('tombstone'));
  });

  test('have every digit of their key as id, or are rejected', async () => {
    const store = await open({ mode: 'upsert', keys: 'json' });
    const keys = [
      '9007199254740992',
      '9007199254740993',
      '{ "id": 1152921504606846976 }',
      '1.0',
      '"\\ud800"',
      '{',
    ];
    const records = keys.map((key, offset) => sinkRecord({ offset, key, value: '{}' }, { keys: 'json' }));
    const { rejected = [] } = await store.write(partition, records);
    const ids = ['9007199254740992', '9007199254740993', '{"id":1152921504606846976}', '1'];
    expect([...server.documents.keys()]).toEqual(ids.map((id) => `orders/${id}`));
    expect(rejected.map(({ source }) => source.offset)).toEqual([4, 5]);
  });

  test('require valid credentials', async () => {
    await open({ username: 'ann', password: 'secret' });
    const store = await open({ apiKey: 'a2V5' });
    expect(server.authorizations).toEqual([`Basic ${btoa('ann:secret')}`, 'ApiKey a2V5']);
    // Dummy credentials keep the AWS SDK from looking outside this process.
    vi.stubEnv('AWS_ACCESS_KEY_ID', 'AKID').stubEnv('AWS_SECRET_ACCESS_KEY', 'secret');
    vi.stubEnv('AWS_PROFILE', '').stubEnv('AWS_EC2_METADATA_DISABLED', 'true');
    await open({ awsRegion: 'eu-central-1', awsService: 'aoss' });
    await open({ awsRegion: 'eu-central-1' }).finally(() => vi.unstubAllEnvs());
    expect(server.authorizations.at(-2)).toContain('/eu-central-1/aoss/');
    expect(server.authorizations.at(-1)).toMatch(
      /^AWS4-HMAC-SHA256 Credential=AKID\/\d+\/eu-central-1\/es\//,
    );
    server.status = 503;
    const error = await store.write(partition, [recordAt(0, '{}')]).catch((thrown: unknown) => thrown);
    expect(inspect(error, { depth: 9 }), 'what a log would show').not.toContain('a2V5');
    server.status = 401;
    await expect(open()).rejects.toMatchObject({
      code: 'STORE_REFUSES',
      message: expect.stringContaining('401'),
    });
  });
});

test('the certificate of a store is checked against the CA that is named', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'odradek-search-'));
  const { certFile, keyFile } = makeCertificate(dir);
  const server = new BulkServer({ cert: readFileSync(certFile), key: readFileSync(keyFile) });
  try {
    const url = `https://${await server.start()}`;
    const store = await openSearch.open(settingsOf({ url, caFile: certFile }), silentLogger);
    await store.close();
    const fatal = { code: 'STORE_REFUSES', message: expect.stringContaining('certificate') };
    await expect(openSearch.open(settingsOf({ url }), silentLogger)).rejects.toMatchObject(fatal);
    const noFile = openSearch.open(settingsOf({ url, caFile: join(dir, 'none') }), silentLogger);
    await expect(noFile).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
  } finally {
    server.stop();
    rmSync(dir, { recursive: true, force: true });
  }
});

test('OpenSearch Serverless requires a region, and has no data streams', async () => {
  const open = (more: object) =>
    openSearch.open(settingsOf({ url: 'http://127.0.0.1:1', awsService: 'aoss', ...more }), silentLogger);
  await expect(open({})).rejects.toMatchObject({
    code: 'INVALID_CONFIG',
    message: expect.stringContaining('awsRegion'),
  });
  await expect(open({ awsRegion: 'r', mode: 'stream' })).rejects.toMatchObject({ code: 'INVALID_CONFIG' });
});

test.each([
  ['https://abc.eu-west-1.aoss.amazonaws.com', 'aoss'],
  ['https://abc.aoss.eu-west-1.on.aws', 'aoss'],
  ['https://search-aoss-abc.eu-west-1.es.amazonaws.com/.aoss.', 'es'],
])('%s is signed for %s', (url, service) => {
  expect(awsServiceOf([url])).toBe(service);
});

test('a dry run shows the lines of the bulk request', async () => {
  const settings = settingsOf({ url: 'http://127.0.0.1:9200', mode: 'upsert' });
  expect(await openSearch.preview(settings, [recordAt(7, '{"n":1}', 'a'), recordAt(8, '{}')])).toBe(
    '{"index":{"_index":"orders","_id":"a","version":7,"version_type":"external"}}\n{"n":1}\n' +
      'rejected: the record has no key to use as the document id\n',
  );
});
