import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, describe, expect, test, vi } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../src/client/node.ts';
import { withSql } from '../../src/connectors/sources/postgres/table-problems.ts';
import { packageVersion } from '../../src/core/platform/process/package.ts';
import { avro, protobuf, SchemaRegistry } from '../../src/schemas/serdes/index.ts';
import { count, streams } from '../../src/streams/index.ts';
import { chromium, collectPageErrors, launch } from '../browser/support/chromium.ts';
import { STALE, statusOf, writeState } from '../connectors/runtime/support.ts';
import { accessibilityViolationsOf } from './accessibility.ts';

const NODES = 3;
/** The timeouts are generous, to allow for busy machines. */
const TIMEOUT_MS = 180_000;
const STEP_TIMEOUT_MS = 60_000;
/** The size budget for the first page load, compressed. It leaves 10% of room. */
const FIRST_PAGE_BYTES_MAX = 178_000;
/** On an idle machine, the page shows a node failure within a second. */
const DEATH_SHOWN_MS_MAX = 10_000;

/** Returns the total size of the HTML, the stylesheet and the statically imported scripts. */
async function firstPageBytes(url: string): Promise<number> {
  const files = new Set(['', 'console/style.css', 'console/main.js']);
  let bytes = 0;
  for (const file of files) {
    const response = await fetch(url + file);
    bytes += Number(response.headers.get('content-length'));
    for (const [, name] of (await response.text()).matchAll(/(?:from|import)"\.\/([^"]+\.js)"/g))
      files.add(`console/${name}`);
  }
  expect(files.size).toBeGreaterThan(3);
  return bytes;
}

/** These tests load the console from real node processes. */
describe.skipIf(!chromium)('the console (needs chromium)', { timeout: TIMEOUT_MS }, () => {
  let dir: string;
  let cluster: LocalCluster;
  let browser: Browser;
  let client: Odradek;
  let page: Page;
  let pageErrors: string[];

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'odradek-console-'));
    vi.stubEnv('ODRADEK_SECURITY_ACLS', 'true');
    vi.stubEnv('ODRADEK_SECURITY_SUPER_USERS', 'User:ANONYMOUS,User:alice');
    vi.stubEnv('ODRADEK_SECURITY_CLUSTER_SECRET', 'the secret of the console tests');
    cluster = LocalCluster.create(dir, { nodes: NODES, basePort: await freeBasePort(NODES) });
    await cluster.up();
    browser = await launch();
    client = new Odradek({ bootstrap: cluster.bootstrap });
  }, 60_000);

  beforeEach(async () => {
    page = await browser.newPage();
    page.setDefaultTimeout(STEP_TIMEOUT_MS);
    pageErrors = collectPageErrors(page);
    return () => page.close();
  });

  afterAll(async () => {
    vi.unstubAllEnvs();
    await client?.close();
    await browser?.close();
    for (const each of cluster?.nodes ?? []) await each.end('kill');
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  }, 60_000);

  /** Opens a route of the console, such as `topics/orders`. */
  const open = (route = '') => page.goto(`${cluster.consoleUrl}#/${route}`);

  const accessibilityViolations = () => accessibilityViolationsOf(page);

  test('creates a topic, changes its configs, grows it, and deletes it', async () => {
    await open('topics');
    await page.getByText('There are no topics yet').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByRole('button', { name: 'New topic' }).click();
    await page.getByLabel('Name').fill('no spaces');
    await page.getByText('Only letters, digits').waitFor();
    await page.getByLabel('Name').fill('orders');
    await page.getByLabel('Partitions').fill('4');
    await page.getByLabel('Configs').fill('retention.ms=never');
    await page.getByRole('button', { name: 'Create' }).click();
    await page.getByRole('alert').getByText('retention.ms').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByLabel('Configs').fill('retention.ms=3600000');
    await page.getByRole('button', { name: 'Create' }).click();
    await page.getByRole('heading', { name: 'orders' }).waitFor();

    await open('topics/orders/configs');
    const retention = page.locator('li', { has: page.getByText('retention.ms', { exact: true }) });
    await retention.getByText('3600000').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByRole('button', { name: 'Edit retention.ms' }).click();
    await page.getByRole('textbox', { name: 'retention.ms' }).fill('7200000');
    await page.getByRole('textbox', { name: 'retention.ms' }).press('Enter');
    await retention.getByText('2 h, set on the topic').waitFor();

    const change = page.getByLabel('Change the topic');
    await change.selectOption('Add partitions');
    await page.getByRole('button', { name: 'Add' }).click();
    await open('topics/orders/partitions');
    await page.getByRole('table', { name: 'Partitions' }).locator('tbody tr').nth(4).waitFor();
    expect(await accessibilityViolations()).toEqual([]);

    await change.selectOption('Delete topic');
    const confirm = page.getByRole('button', { name: 'Delete permanently' });
    expect(await confirm.isDisabled()).toBe(true);
    await page.getByLabel('Type orders to confirm').fill('orders');
    await confirm.click();
    await page.getByText('There are no topics yet').waitFor();
    expect(pageErrors).toEqual([]);
  });

  test('a search by key reads only that key from a topic with a key index', async () => {
    await using producer = client.producer();
    for (const [topic, isIndexed] of [
      ['indexed', true],
      ['scanned', false],
    ] as const) {
      await client
        .admin()
        .createTopic({ name: topic, partitions: 2, configs: { 'key.index.enable': `${isIndexed}` } });
      for (const partition of [0, 1])
        await producer.send({ topic, partition, key: 'ada', value: `old ${partition}` });
      await producer.sendMany(
        Array.from({ length: 500 }, (_, i) => ({ topic, key: `ada${i}`, value: 'other' })),
      );
    }
    await open('topics/indexed/records?q=key%3Dada');
    await page.getByText('Using the key index').waitFor();
    await page.getByText(/^2 read .* 2 shown$/).waitFor();
    await producer.sendMany(['bob', 'ada'].map((key) => ({ topic: 'indexed', key, value: 'new' })));
    await page.getByText(/^3 read .* 3 shown$/).waitFor();
    await page.getByLabel('Start position').selectOption('From the beginning');
    await page.getByText('Reached the end').waitFor();
    await page.getByText(/^3 read .* 3 shown$/).waitFor();
    await open('topics/scanned/records?q=key%3Dada&from=earliest');
    await page.getByText(/^502 read .* 2 shown$/).waitFor();
    await page.getByText('key.index.enable=true would').waitFor();
    expect(pageErrors).toEqual([]);
  });

  test('shows, searches and resends records with any content', async () => {
    const topic = 'letters';
    await client.admin().createTopic({ name: topic, partitions: 2 });
    await using producer = client.producer();
    const hostile = '<img src=x onerror=alert(1)><script>alert(2)</script>';
    const hebrew = 'שלום \u202e gnp.exe';
    const records = [
      { key: hostile, value: JSON.stringify({ note: hostile, id: 1 }), headers: { [hostile]: hostile } },
      { key: hebrew, value: '👩‍🚀 on her way' },
      { key: null, value: null },
      { key: new Uint8Array([0xff, 0x00]), value: new Uint8Array([0xff, 0xfe, 0x00]) },
      { key: 'large', value: `start ${'x'.repeat(1_000_000)} end` },
    ];
    for (const record of records) await producer.send({ topic, partition: 0, ...record });
    await open(`topics/${encodeURIComponent(topic)}`);
    const rows = page.getByRole('table', { name: 'Records' }).locator('tbody tr');
    await rows.nth(4).waitFor();
    const texts = (await rows.allTextContents()).join('\n');
    for (const text of [hostile, hebrew, '👩‍🚀', 'null', 'ff00', 'fffe00', 'start xxx'])
      expect(texts).toContain(text);
    expect(await page.locator('main img, main script').count()).toBe(0);
    expect(await accessibilityViolations()).toEqual([]);

    // New records appear without a reload.
    await producer.send({ topic, partition: 1, key: 'late', value: '{"delay":40,"city":"Prague"}' });
    await rows.getByText('Prague').waitFor();
    // Typed input survives a re-render.
    const start = page.getByLabel('Start position');
    await start.selectOption('From offset');
    await page.getByLabel('Offset', { exact: true }).fill('3');
    await producer.send({ topic, partition: 1, value: 'one more' });
    await page.getByText(`${records.length + 2} records`).waitFor();
    await page.getByLabel('Offset', { exact: true }).press('Enter');
    await page.getByText('2 shown').waitFor();
    await start.selectOption('Live');
    await page.keyboard.press('/');
    await page.keyboard.type('value.delay>39');
    await page.getByText('1 shown').waitFor();
    await start.selectOption('From the beginning');
    await page.getByText('Reached the end').waitFor();
    await rows.getByRole('link').click();
    const dialog = page.getByRole('dialog');
    await dialog.getByText('"city": "Prague"').waitFor();
    expect(await accessibilityViolations()).toEqual([]);

    // A record's URL opens that record directly.
    await page.reload();
    await dialog.getByText('"city": "Prague"').waitFor();
    await dialog.getByRole('button', { name: 'Send again' }).click();
    await dialog.getByLabel('Headers').fill('note: again');
    expect(await accessibilityViolations()).toEqual([]);
    await dialog.getByRole('button', { name: 'Send' }).click();
    await page.getByText('Written to partition').waitFor();
    const [{ offset = 0 } = {}] = await client.admin().listOffsets([{ topic, partition: 1 }], 'latest');
    const [other] = await client.admin().listOffsets([{ topic, partition: 0 }], 'latest');
    expect(offset + (other?.offset ?? 0)).toBe(records.length + 3);

    const saving = page.waitForEvent('download');
    await page.getByLabel('Download the listed records').selectOption('CSV');
    expect(readFileSync(await (await saving).path(), 'utf8')).toContain(
      '"{""delay"":40,""city"":""Prague""}"',
    );
    await client.admin().deleteTopics([topic]);
    expect(pageErrors).toEqual([]);
  });

  test('shows consumer lag, and resets offsets after a preview', async () => {
    await client.admin().createTopic({ name: 'bills', partitions: 1 });
    await using producer = client.producer();
    await producer.sendMany(Array.from({ length: 30 }, (_, n) => ({ topic: 'bills', value: `${n}` })));
    const group = '<i>billing</i>/שלום 👩‍🚀';
    await client.admin().alterOffsets(group, [{ topic: 'bills', partition: 0, offset: 20 }]);
    await open('groups');
    const row = page.getByRole('table', { name: 'Groups' }).locator('tbody tr');
    await row.getByText('10', { exact: true }).waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await row.getByRole('link').click();
    await page.getByText('10 records behind').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByRole('button', { name: 'Reset offsets' }).click();
    await page.getByLabel('Reset to').selectOption('An offset');
    await page.getByRole('spinbutton', { name: 'Offset' }).fill('5');
    await page.getByRole('button', { name: 'Preview' }).click();
    await page.getByText('20 → 5').waitFor();
    expect(await client.admin().fetchOffsets(group)).toMatchObject([{ offset: 20 }]);
    await page.getByRole('button', { name: 'Reset 1 partition' }).click();
    await page.getByText('25 records behind').waitFor();
    expect(await client.admin().fetchOffsets(group)).toMatchObject([{ offset: 5 }]);
    await page.getByRole('button', { name: 'Delete' }).click();
    await page.getByLabel(`Type ${group} to confirm`).fill(group);
    await page.getByRole('button', { name: 'Delete permanently' }).click();
    await page.getByText('There are no consumer groups yet').waitFor();
    // The back button skips the deleted group and returns to the list.
    await page.goBack();
    await page.getByRole('heading', { name: 'Groups' }).waitFor();
    expect(pageErrors).toEqual([]);
  });

  test('registers compatible schemas, compares them, and decodes records with them', async () => {
    const schema = (...fields: object[]) => JSON.stringify({ type: 'record', name: 'Trip', fields });
    const id = { name: 'id', type: 'long' };
    await client.admin().createTopic({ name: 'trips', partitions: 1 });
    await open('schemas');
    await page.getByText('No schema is registered').waitFor();
    await page.getByRole('button', { name: 'Register' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('Subject').fill('trips-value');
    await dialog.getByRole('textbox', { name: 'Schema' }).fill(schema(id));
    await dialog.getByRole('button', { name: 'Check' }).click();
    await dialog.getByRole('button', { name: 'Register' }).click();
    await page.getByRole('link', { name: 'trips-value' }).click();
    await page.getByRole('button', { name: 'New version' }).click();
    const text = dialog.getByRole('textbox', { name: 'Schema' });
    await text.fill(schema(id, { name: 'city', type: 'string' }));
    await dialog.getByRole('button', { name: 'Check' }).click();
    await dialog.getByRole('alert').getByText('city').waitFor();
    await text.fill(schema(id, { name: 'city', type: 'string', default: '' }));
    await dialog.getByRole('button', { name: 'Check' }).click();
    await dialog.getByRole('button', { name: 'Register' }).click();
    await page.locator('.diff .added').getByText('"city"').waitFor();
    expect(await accessibilityViolations()).toEqual([]);

    await open('topics/trips');
    await page.getByRole('button', { name: 'Produce' }).click();
    await dialog.getByRole('textbox', { name: 'Value', exact: true }).fill('{"id":7,"city":"Lviv"}');
    await dialog.getByRole('button', { name: 'Send' }).click();
    await page.getByText('{"id":7,"city":"Lviv"}').waitFor();
    expect(pageErrors.filter((each) => !each.includes('404'))).toEqual([]);
  });

  /** The first records of partition 0, as bytes. */
  async function recordsOf(topic: string, count: number) {
    await using consumer = client.consumer({ from: 'earliest' });
    await consumer.assign([{ topic, partition: 0 }]);
    const records = [];
    while (records.length < count) records.push(...(await consumer.poll(1_000)));
    const hex = (bytes: Uint8Array | null) => bytes && Buffer.from(bytes).toString('hex');
    return records.map(({ key, value, headers }) => ({
      key: hex(key),
      value: hex(value),
      headers: headers.map((header) => [header.key, hex(header.value)]),
    }));
  }

  test('sends the exact bytes of a record again, to another topic', async () => {
    for (const name of ['dead', 'retry']) await client.admin().createTopic({ name, partitions: 1 });
    await using producer = client.producer();
    const headers = [
      ['id', Uint8Array.of(0, 0xff)],
      ['stack', 'a\nb: c'],
      ['id', null],
    ] as const;
    await producer.send({ topic: 'dead', key: '', value: 'one\r\ntwo', headers });
    await open('topics/dead/records?record=0-0');
    const dialog = page.getByRole('dialog');
    await dialog.getByRole('button', { name: 'Send again' }).click();
    await dialog.getByLabel('Topic').fill('retyr');
    await dialog.getByRole('button', { name: 'Send' }).click();
    await dialog.getByRole('alert').getByText('retyr').first().waitFor();
    await dialog.getByLabel('Topic').fill('retry');
    await dialog.getByRole('button', { name: 'Send' }).click();
    await page.getByText('Written to partition 0 of retry').waitFor();
    expect(await recordsOf('retry', 1)).toEqual(await recordsOf('dead', 1));
  });

  test('produces, shows and edits keys and values by their schemas, and marks other records', async () => {
    const topic = 'payments';
    await client.admin().createTopic({ name: topic, partitions: 1 });
    const registry = new SchemaRegistry({ url: `${cluster.consoleUrl}registry` });
    await registry.register('payments-key', { schema: '"long"' });
    const schema = `syntax = "proto3"; package shop;
      import "confluent/type/decimal.proto"; import "google/protobuf/timestamp.proto";
      message Other {} message Payment { confluent.type.Decimal total = 1; google.protobuf.Timestamp paid_at = 2; }`;
    const value = protobuf({ registry, schema, message: 'shop.Payment', idIn: 'header' });
    await client.producer({ value }).send({ topic, value: { total: '19.99', paidAt: new Date(0) } });
    await using producer = client.producer();
    await producer.send({ topic, value: 'plain' });
    await open(`topics/${topic}`);
    const rows = page.getByRole('table', { name: 'Records' }).locator('tbody tr');
    await rows.getByText('{"total":"19.99","paidAt":"1970-01-01T00:00:00Z"}').waitFor();
    await rows.filter({ hasText: 'plain' }).getByText('not decoded').waitFor();

    const dialog = page.getByRole('dialog');
    const text = dialog.getByRole('textbox', { name: 'Value', exact: true });
    await page.getByRole('button', { name: 'Produce' }).click();
    await dialog.getByRole('textbox', { name: 'Key', exact: true }).fill('9007199254740993');
    await dialog.getByLabel('Message type of the value').fill('shop.Payment');
    await text.fill('{"totl":1}');
    await dialog.getByRole('button', { name: 'Send' }).click();
    await dialog.getByRole('alert').getByText('the nearest is "total"').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await text.fill('{"total":5.10}');
    await dialog.getByRole('button', { name: 'Send' }).click();
    await rows.filter({ hasText: '9007199254740993' }).getByText('{"total":"5.10"}').waitFor();

    await open(`topics/${topic}/records?record=0-0`);
    await dialog.getByText('Protobuf shop.Payment').waitFor();
    await dialog.getByRole('link', { name: 'payments-value version 1' }).waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await dialog.getByRole('button', { name: 'Send again' }).click();
    await text.fill('{"total":"0.5"}');
    await dialog.getByRole('button', { name: 'Send' }).click();
    await rows.getByText('{"total":"0.5"}').waitFor();
    const [first, , , edited] = await recordsOf(topic, 4);
    expect(edited).toEqual({ key: null, value: '0a070a010510011801', headers: first?.headers });
    expect(pageErrors).toEqual([]);
  });

  test('aborts a transaction, plans a move, adds a user and logs in', async () => {
    await client.admin().createTopic({ name: 'ledger', partitions: 1, ifNotExists: true });
    await using producer = client.producer({ transactionalId: 'bookings' });
    await producer.begin();
    await producer.send({ topic: 'ledger', value: 'half' });
    await open('transactions');
    await page.getByText('Ongoing').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByRole('link', { name: 'bookings' }).click();
    await page.getByText('ledger-0').waitFor();
    await page.getByRole('button', { name: 'Abort' }).click();
    await page.getByText('Aborted the transaction of bookings').waitFor();

    await open('moves');
    await page.getByText('No reassignments are in progress').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByRole('button', { name: 'Plan a move' }).click();
    await page.getByRole('button', { name: 'Preview' }).click();
    await page.getByRole('heading', { name: 'Plan: Rebalance the partitions' }).waitFor();

    await open('access');
    await page.reload();
    await page.getByRole('button', { name: 'New user' }).click();
    await page.getByLabel('Name').fill('alice');
    await page.getByLabel('Password').fill('in wonderland');
    await page.getByRole('button', { name: 'Save' }).click();
    await page.getByText('inherits the status of a super user').waitFor();
    await page.getByRole('button', { name: 'Save anyway' }).click();
    await page.getByRole('table', { name: 'Users' }).getByText('alice').waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByRole('button', { name: 'Log in' }).click();
    const dialog = page.getByRole('dialog');
    await dialog.getByLabel('User', { exact: true }).fill('alice');
    await dialog.getByLabel('Password').fill('wrong');
    await dialog.getByRole('button', { name: 'Log in' }).click();
    await dialog.getByRole('alert').waitFor();
    await dialog.getByLabel('Password').fill('in wonderland');
    await dialog.getByRole('button', { name: 'Log in' }).click();
    await page.getByRole('button', { name: 'Log out alice' }).waitFor();
  });

  /** Polls the texts in a column of a table. The first column is 1. */
  const column = (name: string, at: number) =>
    expect.poll(() => page.getByRole('table', { name }).locator(`td:nth-child(${at})`).allTextContents(), {
      timeout: STEP_TIMEOUT_MS,
    });
  const click = (name: string) => page.getByRole('button', { name, exact: true }).last().click();

  test('shows fields as columns, marks matches in large records, and stops at an end time', async () => {
    const topic = 'visits';
    await client.admin().createTopic({ name: topic, partitions: 2, configs: { 'retention.ms': -1 } });
    await using producer = client.producer();
    for (const [at, city] of ['Brno', 'Lviv', 'Graz', 'Linz'].entries()) {
      const value = JSON.stringify({ padding: 'x'.repeat(5_000), 'geo.city': city });
      await producer.send({
        topic,
        partition: at % 2,
        value,
        timestamp: new Date(2025, 0, 1, 12, at, 0, 500).getTime(),
      });
    }
    await open(`topics/${topic}`);
    await click('Columns');
    await page.getByRole('checkbox', { name: 'city' }).check();
    await click('Apply');
    await column('Records', 4).toEqual(['Linz', 'Graz', 'Lviv', 'Brno']);
    // The time applies to all partitions at once (provectus/kafka-ui#3568).
    await click('Set end time');
    await page.getByLabel('End time', { exact: true }).fill('2025-01-01T12:01');
    await column('Records', 4).toEqual(['Lviv', 'Brno']);
    await page.getByLabel('Search records').fill('lvi');
    await column('Records', 4).toEqual(['geo.city Lviv ']);
    expect(await page.locator('mark').allTextContents()).toEqual(['Lvi', 'Lvi']);
    expect(await accessibilityViolations()).toEqual([]);
    expect(pageErrors).toEqual([]);
  });

  test("on a phone, shows a topic's consumers by lag, tells members apart, and resets one partition", async () => {
    await page.setViewportSize({ width: 390, height: 800 });
    await using producer = client.producer();
    const partitions = ['views', 'likes'].flatMap((topic) =>
      [0, 1].map((partition) => ({ topic, partition })),
    );
    for (const name of ['views', 'likes']) await client.admin().createTopic({ name, partitions: 2 });
    await producer.sendMany(
      partitions.flatMap((each) => ['a', 'b', 'c'].map((value) => ({ ...each, value }))),
    );
    const long = `${'com.example.analytics.'.repeat(5)}v2`;
    for (const [group, offset] of [
      ['ahead', 2],
      [long, 1],
    ] as const)
      await client.admin().alterOffsets(
        group,
        partitions.map((each) => ({ ...each, offset })),
      );
    await open('groups');
    await column('Groups', 1).toEqual([long, 'ahead']);
    const link = page.getByRole('link', { name: long });
    const [cell, end] = [
      await link.locator('.long-name').boundingBox(),
      await link.locator('bdi').boundingBox(),
    ];
    expect(end && cell && end.x + end.width - cell.x - cell.width).toBeCloseTo(0, 0);

    await link.click();
    await click('Reset partition 1 of views');
    await click('Preview');
    await click('Reset 1 partition');
    // Partitions are sorted by lag too (kafbat/kafka-ui#1410).
    await column('Partitions', 3).toEqual(['3', '2', '2', '2']);
    expect((await client.admin().fetchOffsets(long)).filter(({ offset }) => offset !== 1)).toMatchObject([
      { topic: 'views', partition: 1, offset: 0 },
    ]);

    await using consumer = client.consumer({ group: 'uncommitted', autoCommit: false, from: 'earliest' });
    await consumer.subscribe(['views']);
    await consumer.poll(STEP_TIMEOUT_MS);
    // Inactive groups are listed, with their lag in this topic alone (tchiotludo/akhq#378).
    await open('topics/views/consumers');
    await column('Consumers', 3).toEqual(['5', '2', '–']);
    await page.getByRole('link', { name: 'uncommitted' }).click();
    const [group] = await client.admin().describeGroups(['uncommitted']);
    const member = `127.0.0.1 ${group?.members[0]?.memberId.slice(-8)}`;
    await column('Partitions', 4).toEqual([member, member]);
    expect(pageErrors).toEqual([]);
  });

  test("shows a topic's cleanup policy, ACL entries and schema, and deletes schemas", async () => {
    await client
      .admin()
      .createTopic({ name: 'shop.users', partitions: 1, configs: { 'cleanup.policy': 'compact' } });
    const entry = { permission: 'allow', operation: 'read', resource: 'topic' } as const;
    await client.admin().createAcls([
      { ...entry, principal: 'User:exact', name: 'shop.users' },
      { ...entry, principal: 'User:prefix', name: 'shop.', pattern: 'prefixed' },
      { ...entry, principal: 'User:wildcard', name: '*' },
      { ...entry, principal: 'User:other', name: 'shop.' },
      { ...entry, principal: 'User:group', name: 'shop.users', resource: 'group' },
    ]);
    const registry = new SchemaRegistry({ url: `${cluster.consoleUrl}registry` });
    const subject = 'shop.users-value';
    const first = await registry.register(subject, { schema: '"float"' });
    const second = await registry.register(subject, { schema: '"double"' });
    await open('topics/shop.users/permissions');
    await page.getByText('cleanup: compact').waitFor();
    await click('Principal');
    await column('Permissions', 1).toEqual(['exact', 'prefix', 'wildcard']);
    await page.getByRole('link', { name: 'Schema', exact: true }).click();
    await page.getByText('"double"').waitFor();
    await page.getByRole('link', { name: subject }).click();
    await click('Delete');
    await page.getByLabel('to confirm').fill(subject);
    await click('Delete');
    await page.getByText('Deleted version 2').waitFor();
    expect(await registry.versions(subject)).toEqual([1]);
    expect(await registry.schema(second)).toMatchObject({ schema: '"double"' });
    await click('Delete');
    await page.getByLabel('Versions').selectOption('All versions');
    await page.getByLabel('Mode').selectOption('Permanent delete');
    await page.getByLabel('to confirm').fill(subject);
    await click('Delete permanently');
    await page.getByRole('heading', { name: 'Schemas' }).waitFor();
    await expect(registry.schema(first)).rejects.toMatchObject({ errorCode: 40403 });
  });

  test('counts the listed topics, and edits broker configs and quotas', async () => {
    await open('topics');
    const listed = page.getByRole('table', { name: 'Topics' }).getByRole('link');
    await listed.first().waitFor();
    const count = await listed.count();
    await open();
    await page.getByText(`3 nodes, ${count} topic`).waitFor();
    await page.getByRole('link', { name: '2', exact: true }).click();
    const name = 'leader.replication.throttled.rate';
    await click(`Edit ${name}`);
    await page.getByRole('textbox', { name }).fill('123456789');
    await click('Save');
    await page.getByText('set on the node').waitFor();
    expect(await client.admin().describeConfigs({ broker: 2 })).toContainEqual(
      expect.objectContaining({ name, value: '123456789' }),
    );
    await click(`Edit ${name}`);
    await click('Default');
    await page.getByText('set on the node').waitFor({ state: 'detached' });

    await open('quotas');
    await click('New quota');
    await page.getByLabel('Applies to').selectOption('A user and a client id');
    await page.getByLabel('User', { exact: true }).fill('bob');
    await page.getByLabel('Produce').fill('1000000');
    await page.getByLabel('Request time').fill('12.5');
    await click('Save');
    await column('Quotas', 4).toEqual(['1.0 MB/s', '12.5%']);
    await click('Edit the quotas of user bob, default client id');
    await page.getByLabel('Produce').fill('');
    await click('Save');
    await column('Quotas', 4).toEqual(['12.5%']);
    await expect
      .poll(() => client.admin().describeQuotas())
      .toEqual([{ user: 'bob', clientId: null, quotas: { request_percentage: 12.5 } }]);
    expect(pageErrors).toEqual([]);
  });

  test('a streams application shows its topology, tasks and lag', async () => {
    await client.admin().createTopics([{ name: 'clicks', partitions: 2 }]);
    const apps = [0, 1].map(() => streams(client, { applicationId: 'visits', standbyReplicas: 1 }));
    for (const app of apps) app.stream('clicks').groupBy(String).aggregate('by-page', count());
    const running = Promise.all(apps.map((app) => app.run()));
    await open('groups/visits');
    await page.getByRole('link', { name: 'visits-by-page-changelog' }).waitFor();
    await page.getByRole('table', { name: 'Tasks' }).getByText('standby').nth(1).waitFor();
    expect(await accessibilityViolations()).toEqual([]);
    await Promise.all([running, ...apps.map((app) => app.close())]);
    await page.getByText('No instance is running').waitFor();
    expect(pageErrors).toEqual([]);
  });

  test('lists connectors with their problems as text, and searches them', async () => {
    const repair = withSql('Run this', 'GRANT a TO cdc', 'GRANT b TO cdc');
    await writeState(client, 'shop', { status: statusOf({ stale: [{ ...STALE, repair }], staleCount: 1 }) });
    const metadata = 'sink failed: STORE_REFUSES: Correct the credentials.';
    await client
      .admin()
      .alterOffsets('<i>copy</i>', [{ topic: 'shop.source-state', partition: 0, offset: 0, metadata }]);
    await open('connectors');
    const rows = page.getByRole('table', { name: 'Connectors' }).locator('tbody tr');
    await rows.nth(1).waitFor();
    expect(await rows.allTextContents()).toEqual([
      'shopsourcerunning3 tables4.1 kB1',
      '<i>copy</i>sinkfailed1 topic, 0 processes1 record0',
    ]);
    const problems = page.getByRole('list', { name: 'Problems' });
    await problems.getByText(STALE.message).waitFor();
    expect(await problems.locator('pre').allInnerTexts()).toEqual(['GRANT a TO cdc;\nGRANT b TO cdc;']);
    expect(await problems.getByRole('button', { name: 'Copy' }).count()).toBe(1);
    expect(await problems.locator('p').allInnerTexts()).toEqual(['Correct the credentials.', 'Run this:']);
    expect(await accessibilityViolations()).toEqual([]);
    await page.getByLabel('Search connectors').fill('copy');
    await expect.poll(() => rows.count()).toBe(1);
    expect(pageErrors).toEqual([]);
  });

  test('shows a leader failure and keeps working, even if the serving node fails', async () => {
    const topic = 'pulse';
    await client.admin().createTopic({ name: topic, partitions: 6 });
    await client.admin().createTopic({
      name: 'lone',
      partitions: NODES,
      replicationFactor: 1,
      configs: { 'min.insync.replicas': 1 },
    });
    const registry = new SchemaRegistry({ url: cluster.registries });
    await using typed = client.producer({ value: avro({ registry, schema: '"int"' }), compression: 'lz4' });
    for (const partition of [0, 1, 2])
      await typed.send({ topic: 'lone', partition, value: 1234, key: 'k'.repeat(999) });
    await open();
    const rows = page.getByRole('table', { name: 'Nodes' }).locator('tbody tr');
    await rows
      .nth(NODES - 1)
      .getByText(packageVersion())
      .waitFor();
    await page.getByText('The cluster is healthy').waitFor();
    expect(pageErrors).toEqual([]);
    expect(await accessibilityViolations()).toEqual([]);
    const loaded = await page.evaluate(() =>
      performance.getEntriesByType('resource').map(({ name }) => new URL(name).origin),
    );
    expect([...new Set(loaded)]).toEqual([new URL(cluster.consoleUrl).origin]);
    const bytes = await firstPageBytes(cluster.consoleUrl);
    console.info(`The first page has ${bytes} of at most ${FIRST_PAGE_BYTES_MAX} compressed bytes`);
    expect(bytes).toBeLessThan(FIRST_PAGE_BYTES_MAX);
    const other = await browser.newPage();
    other.setDefaultTimeout(STEP_TIMEOUT_MS);
    await other.goto(`${cluster.consoleUrl}#/topics/${topic}`);
    await other.getByText('There are no records here yet').waitFor();

    const killedMs = performance.now();
    await cluster.node(2).end('kill');
    await page.getByText('Node 2 is down').waitFor();
    const shownMs = performance.now() - killedMs;
    console.info(`The page showed the death of a node after ${Math.round(shownMs)} ms`);
    expect(shownMs).toBeLessThan(DEATH_SHOWN_MS_MAX);
    expect(await rows.nth(1).textContent()).toContain('down');
    expect(await accessibilityViolations()).toEqual([]);
    await using producer = client.producer();
    for (const partition of [0, 1, 2, 3, 4, 5])
      await producer.send({ topic, partition, value: `beat ${partition}` });
    for (const partition of [0, 1, 2, 3, 4, 5]) await other.getByText(`beat ${partition}`).waitFor();
    await cluster.start(2);
    await page.getByText('The cluster is healthy').waitFor();

    await cluster.node(1).end('kill');
    await page.getByText('Node 1, which served this page, is down').waitFor();
    await producer.send({ topic, partition: 0, value: 'a beat without node 1' });
    await other.getByText('a beat without node 1').waitFor();
    // The page has not needed Avro or LZ4 yet, and one partition of this topic is offline.
    await open('topics/lone');
    await page.getByText('No in-sync replica is available. Check node 1.').waitFor();
    await column('Records', 4).toEqual(['1234', '1234']);
    await cluster.start(1);
    await column('Records', 4).toEqual(['1234', '1234', '1234']);
    await open();
    await page.getByText('The cluster is healthy').waitFor();
    await other.close();
  });
});
