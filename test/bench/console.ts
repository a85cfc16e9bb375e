/**
 * `make bench ONLY=console`: measures the console in Chromium against three local nodes: first paint, a list
 * of 10,000 topics, a live view of 5,000 records/s, a search, and the load that an open page puts on a node.
 */
import { existsSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { chromium } from 'playwright-core';
import { Odradek } from '../../src/client/node.ts';
import { temporaryCluster } from './temporary-cluster.ts';

const TOPICS = 10_000;
const SEARCHED_RECORDS = 1_000_000;
const VALUE_BYTES = 200;
const TAIL_PER_SECOND = 5_000;
const TAIL_SECONDS = 10;
const IDLE_SECONDS = 20;
/** /proc reports CPU time in hundredths of a second. */
const TICKS_PER_SECOND = 100;
const executablePath = ['/usr/bin/chromium', '/usr/bin/google-chrome'].find(existsSync);

if (executablePath === undefined)
  throw new Error('there is no chromium; on Debian, apt-get install chromium');
const { cluster } = await temporaryCluster();
await cluster.up();
const client = new Odradek({ bootstrap: cluster.bootstrap });
const admin = client.admin();
const browser = await chromium.launch({
  executablePath,
  args: process.getuid?.() === 0 ? ['--no-sandbox'] : [],
});

const results: { what: string; measured: number; goal: number; isAtMost: boolean }[] = [];
function report(what: string, measured: number, goal: number, isAtMost = true): void {
  results.push({ what, measured, goal, isAtMost });
  console.log(`${what}: ${Math.round(measured * 100) / 100} (goal ${isAtMost ? '<=' : '>='} ${goal})`);
}

/** Processor time that the nodes have used, in seconds. */
function nodeSeconds(): number {
  const ticks = cluster.nodes.map(({ pid }) => {
    const fields = readFileSync(`/proc/${pid}/stat`, 'utf8')
      .replace(/^.*\) /, '')
      .split(' ');
    return Number(fields[11]) + Number(fields[12]);
  });
  return Math.max(...ticks) / TICKS_PER_SECOND;
}

// The first page load is not measured: it lets the nodes cache the files.
for (const isMeasured of [false, true]) {
  const page = await browser.newPage();
  await page.goto(cluster.consoleUrl);
  await page.getByRole('table', { name: 'Nodes' }).waitFor();
  const paintMs = await page.evaluate(
    () => performance.getEntriesByName('first-contentful-paint')[0]?.startTime ?? Number.NaN,
  );
  if (isMeasured) report('first paint, ms', paintMs, 500);
  if (isMeasured) {
    const before = nodeSeconds();
    await sleep(IDLE_SECONDS * 1000);
    const open = nodeSeconds() - before;
    await page.close();
    const idleFrom = nodeSeconds();
    await sleep(IDLE_SECONDS * 1000);
    report(
      'share of a core that an open page costs a node, %',
      (100 * (open - (nodeSeconds() - idleFrom))) / IDLE_SECONDS,
      2,
    );
  } else await page.close();
}

await admin.createTopic({ name: 'searched', partitions: 6 });
const producer = client.producer({ compression: 'none' });
const value = (n: number) => `{"n":${n},"text":"${'x'.repeat(VALUE_BYTES - 30)}"}`;
for (let n = 0; n < SEARCHED_RECORDS; n += 1_000) {
  await producer.ready();
  void producer.sendMany(
    Array.from({ length: 1_000 }, (_, i) => ({ topic: 'searched', value: value(n + i) })),
  );
}
await producer.flush();
const page = await browser.newPage();
await page.goto(
  `${cluster.consoleUrl}#/topics/searched/records?from=earliest&q=${encodeURIComponent('"n":999999,')}`,
);
const searchedMs = performance.now();
await page.getByText('Reached the end').waitFor({ timeout: 300_000 });
report(
  'records a second that a search reads',
  SEARCHED_RECORDS / ((performance.now() - searchedMs) / 1000),
  100_000,
  false,
);

await admin.createTopic({ name: 'live', partitions: 6 });
await page.goto(`${cluster.consoleUrl}#/topics/live`);
await page.getByText('There are no records here yet').waitFor();
const frames = page.evaluate(
  (ms) =>
    new Promise<number>((done) => {
      const { requestAnimationFrame: frame } = globalThis as unknown as {
        requestAnimationFrame: (next: (atMs: number) => void) => void;
      };
      let count = 0;
      const startMs = performance.now();
      const next = (atMs: number) => {
        count += 1;
        if (atMs - startMs < ms) frame(next);
        else done((1000 * count) / (atMs - startMs));
      };
      frame(next);
    }),
  TAIL_SECONDS * 1000,
);
for (let part = 0; part < TAIL_SECONDS * 10; part += 1) {
  const records = Array.from({ length: TAIL_PER_SECOND / 10 }, (_, i) => ({
    topic: 'live',
    value: value(part * 1_000 + i),
  }));
  void producer.sendMany(records);
  await sleep(100);
}
report(`frames a second while ${TAIL_PER_SECOND} records arrive in each`, await frames, 30, false);

for (let n = 0; n < TOPICS; n += 100)
  await Promise.all(
    Array.from({ length: 100 }, (_, i) =>
      admin.createTopic({ name: `topic-${n + i}`, partitions: 1, replicationFactor: 1 }),
    ),
  );
await page.goto('about:blank');
const listedMs = performance.now();
await page.goto(`${cluster.consoleUrl}#/topics`);
await page.getByText(`${(TOPICS + 2).toLocaleString('en')} rows`).waitFor({ timeout: 60_000 });
report('10,000 topics listed, ms', performance.now() - listedMs, 1_000);

await browser.close();
await client.close();
process.exit(
  results.every(({ measured, goal, isAtMost }) => (isAtMost ? measured <= goal : measured >= goal)) ? 0 : 1,
);
