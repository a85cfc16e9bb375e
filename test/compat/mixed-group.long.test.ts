/** A Chromium page, a Java consumer and a librdkafka consumer share one group and are killed in turn. */
import { type ChildProcess, spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setImmediate as turn } from 'node:timers/promises';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type * as BrowserClient from '../../src/client/browser.ts';
import { chromium, launch } from '../browser/support/chromium.ts';
import { type PageServer, servePages } from '../browser/support/page-server.ts';
import { GroupHistory } from './group-history.ts';
import { JavaMembers } from './java-members.ts';
import { hasJava, kafkaClassPath } from './kafka-jars.ts';
import { type CompatCluster, hasKcat, leaderOf, startCluster } from './support.ts';

/** Globals of the browser page. */
declare global {
  var odradek: typeof BrowserClient;
  var say: (line: string) => Promise<void>;
}

const TOPIC = 'threads';
const GROUP = 'household';
const PARTITIONS = 6;
/** The minimum session timeout, so that dead members are detected quickly. */
const SESSION = { 'session.timeout.ms': '6000', 'heartbeat.interval.ms': '500' };
const SEND_INTERVAL_MS = 50;
const FETCH_TIMEOUT_MS = 300_000;
const POLL = { timeout: 60_000, interval: 100 };

type Name = 'page' | 'java' | 'kcat';

describe.skipIf(!(hasJava && hasKcat && chromium))(
  'a group of different clients (needs java, maven, kcat, chromium)',
  () => {
    const history = new GroupHistory();
    /** The values that the cluster has acknowledged. */
    const sent: string[] = [];
    let nextValue = 0;
    let cluster: CompatCluster;
    let server: PageServer;
    let browser: Browser;
    let page: Page | undefined;
    let java: JavaMembers | undefined;
    let kcat: ChildProcess | undefined;
    let sending: NodeJS.Timeout;

    beforeAll(async () => {
      kafkaClassPath();
      server = await servePages();
      cluster = await startCluster(3, [server.origin]);
      browser = await launch();
      await cluster.client.admin().createTopic({ name: TOPIC, partitions: PARTITIONS });
      const producer = cluster.client.producer();
      sending = setInterval(() => {
        const value = `${nextValue++}`;
        void producer
          .send({ topic: TOPIC, partition: nextValue % PARTITIONS, value })
          .then(() => sent.push(value));
      }, SEND_INTERVAL_MS);
    }, FETCH_TIMEOUT_MS);

    afterAll(async () => {
      clearInterval(sending);
      kcat?.kill('SIGKILL');
      await java?.kill();
      await browser?.close();
      await server?.close();
      await cluster?.stop();
    });

    const start: Readonly<Record<Name, () => Promise<void>>> = {
      async page() {
        page = await browser.newPage();
        await page.exposeFunction('say', (line: string) => history.add(`page ${line}`));
        await page.goto(server.origin);
        await page.waitForFunction(() => globalThis.odradek !== undefined);
        await page.evaluate(
          ({ bootstrap, group, topic }) => {
            const { Odradek, string } = globalThis.odradek;
            const client = new Odradek({ bootstrap });
            const member = client.consumer({ group, value: string, autoOffsetReset: 'earliest' });
            member.subscribe(topic);
            void (async () => {
              for await (const { partition, offset, value } of member)
                await globalThis.say(`read ${partition}:${offset} ${value}`);
            })();
          },
          { bootstrap: cluster.bootstrap, group: GROUP, topic: TOPIC },
        );
      },
      async java() {
        java = new JavaMembers(cluster.kafka, () => history);
        java.start(`${GROUP}/java`, TOPIC, SESSION);
      },
      async kcat() {
        const settings = { ...SESSION, 'auto.offset.reset': 'earliest', 'auto.commit.interval.ms': '500' };
        const options = Object.entries(settings).flatMap(([key, value]) => ['-X', `${key}=${value}`]);
        const format = 'kcat read %p:%o %s\n';
        const args = ['-b', cluster.kafka, '-q', '-u', ...options, '-f', format, '-G', GROUP, TOPIC];
        kcat = spawn('kcat', args, { stdio: ['ignore', 'pipe', 'inherit'] });
        if (kcat.stdout) createInterface(kcat.stdout).on('line', (line) => history.add(line));
      },
    };

    const kill: Readonly<Record<Name, () => Promise<unknown> | undefined>> = {
      page: () => page?.close(),
      java: () => java?.kill(),
      kcat: async () => kcat?.kill('SIGKILL'),
    };

    /** Resolves once `count` members share all partitions and have read the records sent so far. */
    async function shared(count: number): Promise<void> {
      const before = [...sent];
      const admin = cluster.client.admin();
      const loads = async () => {
        const [group] = await admin.describeGroups([GROUP]);
        return `${group?.state}: ${group?.members.map(({ assignment }) => assignment.length)}`;
      };
      const expected = `Stable: ${Array.from({ length: count }, () => PARTITIONS / count)}`;
      await expect.poll(loads, POLL).toBe(expected);
      await expect.poll(() => before.filter((value) => !history.read.has(value)), POLL).toEqual([]);
      const committed = await admin.fetchOffsets(GROUP);
      // Members report reads before committing them, so those reports have arrived by now.
      await turn();
      history.add(
        `cluster committed ${committed.map((each) => `${each.partition}:${each.offset}`).join(' ')}`,
      );
      expect(history.faults).toEqual([]);
    }

    /** Like `shared(3)`, but also requires a record of each partition that was sent after this call. */
    async function sharedWithNewRecords(): Promise<void> {
      const values = Array.from({ length: PARTITIONS }, (_, index) => `${nextValue + index}`);
      await expect.poll(() => values.filter((value) => !sent.includes(value)), POLL).toEqual([]);
      await shared(3);
    }

    const typeOfGroup = async () => {
      const groups = await cluster.client.admin().listGroups();
      return groups.find(({ groupId }) => groupId === GROUP)?.type;
    };

    test('the coordinator computes the assignment while a member uses the consumer protocol', async () => {
      await start.kcat();
      await start.java();
      await shared(2);
      expect(await typeOfGroup()).toBe('classic');
      await start.page();
      await shared(3);
      expect(await typeOfGroup()).toBe('consumer');
    }, 120_000);

    test.each(['page', 'kcat', 'java'] as const)(
      '%s is killed and comes back',
      async (name) => {
        await kill[name]();
        await shared(2);
        expect(await typeOfGroup()).toBe(name === 'page' ? 'classic' : 'consumer');
        await start[name]();
        await shared(3);
      },
      120_000,
    );

    test.each(['leader', 'coordinator'])(
      'members keep consuming when the %s is killed',
      async (role) => {
        const { controllerId = -1 } = await cluster.client.admin().describeCluster();
        const node = role === 'leader' ? await leaderOf(cluster, TOPIC) : cluster.local.node(controllerId);
        await node.end('kill');
        await sharedWithNewRecords();
        await cluster.local.start(node.id);
        await sharedWithNewRecords();
      },
      120_000,
    );
  },
);
