import { spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { makeCertificate } from '../../src/cli/cluster/certificates.ts';
import type * as BrowserClient from '../../src/client/browser.ts';
import { startCluster, type TestCluster } from '../../src/testing/index.ts';
import { AUDIENCE, Issuer } from '../core/server/support/issuer.ts';
import { chromium, launch } from './support/chromium.ts';
import { type PageServer, servePages } from './support/page-server.ts';

declare global {
  var odradek: typeof BrowserClient;
  var newToken: () => Promise<string>;
}

const hasOpenssl = spawnSync('openssl', ['version']).status === 0;
const PARTITIONS = 3;
/** The timeout is generous to allow for heavily loaded machines. */
const STEP_TIMEOUT_MS = 60_000;
const sasl = { username: 'alice', password: 'secret' };

/** Browsers allow an HTTPS page to connect only with `wss:`. */
describe.skipIf(!chromium || !hasOpenssl)('a page served over HTTPS (needs chromium and openssl)', () => {
  let dir: string;
  let cluster: TestCluster;
  let server: PageServer;
  let issuer: Issuer;
  let browser: Browser;
  let page: Page;
  /** The node to which the proxy forwards connections. */
  let entry = 1;

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'odradek-https-'));
    const certificate = makeCertificate(dir);
    const nodePort = () => Number(new URL(cluster.node(entry).url).port);
    server = await servePages({ certificate, nodePort });
    // Accept both TLS and plaintext connections, because the proxy terminates TLS.
    const tls = { ...certificate, caFile: certificate.certFile, mode: 'preferred' } as const;
    issuer = await Issuer.start();
    const oauthBearer = { jwksEndpointUrl: issuer.url, expectedAudience: [AUDIENCE] };
    const security = {
      tls,
      loginRequired: true,
      clusterSecret: 'known to the nodes alone',
      oauthBearer,
      acls: true,
      superUsers: ['User:alice'],
    };
    cluster = await startCluster({ nodes: 3, config: { security, allowedOrigins: [server.origin] } });
    const owner = { username: 'test', password: security.clusterSecret } as const;
    const admin = cluster.client({ sasl: { ...owner, mechanism: 'ODRADEK-CLUSTER-SECRET' } }).admin();
    await admin.createTopic({ name: 'orders', partitions: PARTITIONS });
    await admin.setPassword(sasl.username, sasl.password);
    browser = await launch();
    page = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
    await page.goto(server.origin);
    await page.waitForFunction(() => globalThis.odradek !== undefined);
  }, 60_000);

  afterAll(async () => {
    await browser?.close();
    await server?.close();
    await cluster?.stop();
    issuer?.close();
    rmSync(dir, { recursive: true, force: true });
  }, 60_000);

  /** Writes to each partition in a transaction, then consumes all the records in a group. */
  const exchange = (bootstrap: string, oneAddress: boolean, round: string) =>
    page.evaluate(
      async ({ partitions, round, ...options }) => {
        const { Odradek, string } = globalThis.odradek;
        const client = new Odradek(options);
        const values = Array.from({ length: partitions }, (_, partition) => `${round} ${partition}`);
        await client.producer({ transactionalId: 'page' }).transaction(async (tx) => {
          for (const [partition, value] of values.entries())
            await tx.send({ topic: 'orders', partition, value });
        });
        const missing = new Set(values);
        const consumer = client.consumer({
          group: round,
          value: string,
          isolationLevel: 'read_committed' as const,
          autoOffsetReset: 'earliest' as const,
        });
        consumer.subscribe('orders');
        while (missing.size > 0)
          for (const { value } of await consumer.poll(1000)) missing.delete(value ?? '');
        await client.close();
        return values.length;
      },
      { bootstrap, oneAddress, round, sasl, partitions: PARTITIONS },
    );

  test('connects to each node over wss and authenticates', async () => {
    const bootstrap = cluster.node(1).url.replace('ws:', 'wss:');
    expect(await exchange(bootstrap, false, 'direct')).toBe(PARTITIONS);
  }, 60_000);

  test('authenticates with an OAuth token', async () => {
    await page.exposeFunction('newToken', () => issuer.tokenFor('alice'));
    const topics = await page.evaluate(
      async (bootstrap) => {
        const sasl = { token: () => globalThis.newToken() };
        const client = new globalThis.odradek.Odradek({ bootstrap, sasl });
        const found = await client.admin().listTopics();
        await client.close();
        return found.map(({ name }) => name);
      },
      cluster.bootstrap.replaceAll('ws:', 'wss:'),
    );
    expect(topics).toContain('orders');
  });

  test('the console offers only authorized actions and keeps working while its node is down', async () => {
    const admin = cluster.client({ sasl }).admin();
    await admin.setPassword('bob', 'may read');
    const bob = { permission: 'allow', principal: 'User:bob' } as const;
    await admin.createAcls([
      { ...bob, resource: 'topic', name: 'orders', operation: 'read' },
      { ...bob, resource: 'group', name: 'billing', operation: 'describe' },
    ]);
    await admin.createTopic({ name: 'salaries', partitions: 1 });
    await admin.alterOffsets('billing', [{ topic: 'orders', partition: 0, offset: 0 }]);
    const producer = cluster.client({ sasl }).producer();
    const own = cluster.node(1);
    const view = await (await browser.newContext({ ignoreHTTPSErrors: true })).newPage();
    view.setDefaultTimeout(STEP_TIMEOUT_MS);
    const open = (route: string) => view.goto(`${own.url.replace('ws:', 'https:')}/#/${route}`);
    const button = (name: string) => view.getByRole('button', { name });
    const logIn = async (secret: string, user?: string) => {
      if (user === undefined) await view.getByLabel('Method').selectOption('OAuth token');
      else await view.getByLabel('User', { exact: true }).fill(user);
      await view.getByLabel(user === undefined ? 'Token' : 'Password', { exact: true }).fill(secret);
      await view.getByRole('dialog').getByRole('button', { name: 'Log in' }).click();
    };

    await open('topics');
    await logIn('may write', 'bob');
    await view.getByRole('alert').waitFor();
    await logIn('may read', 'bob');
    await button('Log out bob').waitFor();
    await view.getByRole('link', { name: 'orders' }).waitFor();
    expect(await view.getByText('salaries').count()).toBe(0);
    expect(await button('New topic').count()).toBe(0);
    expect(await view.getByRole('link', { name: 'Access' }).count()).toBe(0);
    await open('groups/billing');
    await view.getByText('0 members').waitFor();
    expect(await button('Reset offsets').or(button('Delete')).count()).toBe(0);
    await open('topics/orders');
    await view.getByText('Waiting for new records').waitFor();
    expect(await button('Produce').or(view.getByLabel('Change the topic')).count()).toBe(0);

    await own.kill();
    await view.getByText('Node 1, which served this page, is down').waitFor();
    await producer.send({ topic: 'orders', value: 'written meanwhile' });
    await view.getByText('written meanwhile').waitFor();
    // Another node serves the page from then on.
    await button('Log out bob').click();
    await logIn(await issuer.tokenFor('alice'));
    await button('Produce').waitFor();
    await view.getByRole('link', { name: 'Access' }).waitFor();
    await own.restart();
    await cluster.untilHealthy();
  }, 120_000);

  test('reaches all nodes through one proxy path, even after a leader is killed', async () => {
    const bootstrap = `${server.origin.replace('https:', 'wss:')}/nodes`;
    expect(await exchange(bootstrap, true, 'by way of one')).toBe(PARTITIONS);
    const dying = cluster.controller;
    entry = cluster.nodes.find(({ id }) => id !== dying.id)?.id ?? 0;
    await dying.kill();
    expect(await exchange(bootstrap, true, 'after a death')).toBe(PARTITIONS);
  }, 60_000);
});
