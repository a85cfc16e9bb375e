/** What Chromium's real events make of a client's groups: a link, the back button, a reload and a frozen tab. */

import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { type Browser, type BrowserContext, chromium as driver, type Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { freeBasePort } from '../../src/cli/cluster/free-ports.ts';
import { LocalCluster } from '../../src/cli/cluster/local-cluster.ts';
import { Odradek } from '../../src/client/node.ts';
import { chromium, launch } from './support/chromium.ts';
import { type PageServer, servePages } from './support/page-server.ts';

/** The part of a page's `window` that these tests use. The project does not include the DOM types. */
type Window = EventTarget & { history: { back(): void } };

const RECORDS = 20;
/** Far below the session timeout of 45 s, after which the coordinator would remove a silent member. */
const eventually = <T>(read: () => T) => expect.poll(() => read(), { timeout: 15_000, interval: 20 });

/** Playwright emulates focus, so no page is ever hidden or frozen. Only its own session, which is private, can undo that. */
function stopEmulatingFocus(page: Page): Promise<void> {
  const { _mainFrameSession } = Object(page)._connection.toImpl(page).delegate;
  return _mainFrameSession._client.send('Emulation.setFocusEmulationEnabled', { enabled: false });
}

describe.skipIf(!chromium)('a page that is left (needs chromium)', () => {
  let dir: string;
  let server: PageServer;
  let cluster: LocalCluster;
  let browser: Browser;
  let context: BrowserContext;
  let node: Odradek;

  beforeAll(async () => {
    dir = mkdtempSync(join(tmpdir(), 'odradek-page-'));
    server = await servePages();
    const basePort = await freeBasePort(1);
    cluster = LocalCluster.create(dir, { nodes: 1, basePort, allowedOrigins: [server.origin] });
    await cluster.up();
    const debugPort = (await freeBasePort(1)) + 1;
    browser = await launch({ cachesPages: true, debugPort });
    const plain = await driver.connectOverCDP(`http://127.0.0.1:${debugPort}`, { noDefaults: true });
    context = plain.contexts()[0] as BrowserContext;
    node = new Odradek({ bootstrap: cluster.bootstrap });
  }, 60_000);

  afterAll(async () => {
    await node?.close();
    await browser?.close();
    await server?.close();
    for (const each of cluster?.nodes ?? []) await each.end('kill');
    rmSync(dir, { recursive: true, force: true, maxRetries: 10 });
  }, 60_000);

  /** Creates a topic with records, and opens a tab. The group has the name of the topic. */
  async function start(topic: string) {
    await node.admin().createTopic({ name: topic });
    const producer = node.producer();
    const send = (count: number) =>
      producer.sendMany(Array.from({ length: count }, () => ({ topic, value: 'a' })));
    await send(RECORDS);
    const page = await context.newPage();
    onTestFinished(() => page.close());
    await page.goto(server.origin);
    await stopEmulatingFocus(page);
    return {
      page,
      send,
      committed: async () => (await node.admin().fetchOffsets(topic))[0]?.offset,
      members: async () => (await node.admin().describeGroups([topic]))[0]?.members.length,
    };
  }

  /** Reads without periodic commits, and returns the offsets that the page has handled once it has reached `end`. */
  async function read(page: Page, topic: string, end: number, autoCommit = true): Promise<string[]> {
    await page.waitForFunction(() => globalThis.odradek !== undefined);
    await page.evaluate(
      ({ bootstrap, topic, autoCommit }) => {
        const { Odradek, string } = odradek;
        globalThis.got = [];
        globalThis.client = new Odradek({ edition: 2027, bootstrap });
        const limits = { autoCommit, autoCommitIntervalMs: 600_000, disconnectGraceMs: 30_000 };
        globalThis.member = client.consumer({ group: topic, key: string, value: string, ...limits });
        member.subscribe(topic);
        void member.run(({ offset }) => void got.push(`${offset}`));
      },
      { bootstrap: cluster.bootstrap, topic, autoCommit },
    );
    await page.waitForFunction((last) => got.includes(last), `${end - 1}`);
    return page.evaluate(() => got);
  }

  test('commits and leaves when it follows a link, and rejoins from the back/forward cache', async () => {
    const { page, send, committed, members } = await start('link');
    await read(page, 'link', RECORDS);
    await page.goto(`${server.origin}/?elsewhere`);
    await eventually(members).toBe(0);
    expect(await committed()).toBe(RECORDS);

    // Only a cached page has a consumer, because a loaded one starts none.
    await page.evaluate(() => (globalThis as unknown as Window).history.back());
    await eventually(members).toBe(1);
    await send(1);
    await eventually(() => page.evaluate(() => got.slice(19))).toEqual(['19', '20']);
  }, 60_000);

  test('handles each record once across three reloads', async () => {
    const { page, send } = await start('reload');
    const handled = await read(page, 'reload', RECORDS);
    for (let reloads = 1; reloads <= 3; reloads++) {
      await page.reload();
      await send(1);
      handled.push(...(await read(page, 'reload', RECORDS + reloads)));
    }
    expect(handled).toEqual(Array.from({ length: RECORDS + 3 }, (_, offset) => `${offset}`));
  }, 60_000);

  test('leaves while it is frozen, and then continues', async () => {
    const { page, send, committed, members } = await start('freeze');
    await read(page, 'freeze', RECORDS);
    const devTools = await page.context().newCDPSession(page);
    await devTools.send('Page.setWebLifecycleState', { state: 'frozen' });
    await eventually(members).toBe(0);
    expect(await committed()).toBe(RECORDS);
    await send(1);
    await devTools.send('Page.setWebLifecycleState', { state: 'active' });
    await eventually(() => page.evaluate(() => got.slice(19))).toEqual(['19', '20']);
  }, 60_000);

  test("lets the application's own pagehide listener commit and send first", async () => {
    const { page, committed, members } = await start('own');
    await read(page, 'own', RECORDS, false);
    await page.evaluate(async () => {
      const producer = client.producer({ lingerMs: 20_000 });
      await Promise.all([producer.send({ topic: 'own', value: 'first' }), producer.flush()]);
      (globalThis as unknown as Window).addEventListener('pagehide', () => {
        member.commitAsync([{ topic: 'own', partition: 0, offset: 7 }]);
        void producer.send({ topic: 'own', value: 'last' });
      });
    });
    await page.goto(`${server.origin}/?elsewhere`);
    await eventually(members).toBe(0);
    expect(await committed()).toBe(7);
    const ends = () => node.admin().listOffsets([{ topic: 'own', partition: 0 }], 'latest');
    await eventually(ends).toMatchObject([{ offset: RECORDS + 2 }]);
  }, 60_000);
});
