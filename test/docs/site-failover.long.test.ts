/** Follows the runbook as an operator does: its commands in one shell, with node processes and a running application. */

import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { json, Odradek } from '../../src/client/node.ts';
import { count, streams } from '../../src/streams/index.ts';
import { startCluster } from '../compat/support.ts';
import { ROOT } from '../releases/checkout.ts';
import { Shell } from './shell.ts';

const ORDER_INTERVAL_MS = 50;

/** Each order is a job that writes an invoice in its transaction, and a streams application counts the invoices. */
class Shop {
  /** The time at which each order was acknowledged. */
  readonly orders = new Map<number, number>();
  readonly problems: unknown[] = [];
  readonly #ordersById = new Map<string, number>();
  #next = 0;
  #stop = async () => {};
  #isOrdering = false;
  #ordering: Promise<unknown> = Promise.resolve();
  #client!: Odradek;

  start(bootstrap: string): void {
    const client = new Odradek({ bootstrap });
    const worker = client
      .queue<number>('orders')
      .work(
        ({ value }, { transaction }) =>
          transaction((tx) => tx.send({ topic: 'invoices', key: 'all', value: `${value}` })),
        { concurrency: 8 },
      );
    const app = streams(client, { applicationId: 'books' });
    app.stream('invoices').groupByKey().aggregate('count', count()).toStream().to('totals');
    const running = app.run().catch((error) => this.problems.push(error));
    this.#client = client;
    this.#stop = async () => {
      await Promise.all([this.#stopOrdering(), worker.close(), app.close(), running]);
      await client.close();
    };
  }

  stop(): Promise<void> {
    return this.#stop();
  }

  /** Takes orders during an action. */
  async during(action: () => Promise<unknown>): Promise<void> {
    const queue = this.#client.queue<number>('orders');
    const order = async () => {
      const n = this.#next++;
      const { id } = await queue.add(n, { delayMs: n % 3 === 0 ? 500 : 0 });
      if (this.#ordersById.has(id)) this.problems.push(`the id ${id} was issued twice`);
      this.#ordersById.set(id, n);
      this.orders.set(n, Date.now());
    };
    this.#isOrdering = true;
    this.#ordering = (async () => {
      for (; this.#isOrdering; await sleep(ORDER_INTERVAL_MS)) await order();
    })().catch((error) => this.problems.push(error));
    await action().finally(() => this.#stopOrdering());
  }

  /** Waits until a cluster has one invoice for each order, and their number as the total. */
  async expectBooksIn(bootstrap: string): Promise<void> {
    await using client = new Odradek({ bootstrap });
    const read = async (topic: string) => {
      await using consumer = client.consumer({
        value: json<number>(),
        from: 'earliest',
        isolationLevel: 'read_committed',
      });
      await consumer.assign([{ topic, partition: 0 }]);
      const values: (number | null)[] = [];
      for await (const { value } of consumer.untilEnd()) values.push(value);
      return values;
    };
    const books = async () => {
      const [invoices, totals] = [await read('invoices'), await read('totals')];
      return {
        missing: [...this.orders.keys()].filter((n) => !invoices.includes(n)),
        repeated: invoices.filter((n, at) => invoices.indexOf(n) < at),
        miscount: (totals.at(-1) ?? 0) - invoices.length,
        problems: this.problems,
      };
    };
    await expect
      .poll(books, { interval: 300 })
      .toEqual({ missing: [], repeated: [], miscount: 0, problems: [] });
  }

  #stopOrdering(): Promise<unknown> {
    this.#isOrdering = false;
    return this.#ordering;
  }
}

test('the runbook leads through a drill, the loss of the primary, and a failback', {
  timeout: 300_000,
}, async () => {
  const [east, west] = [await startCluster(1), await startCluster(1)];
  const home = mkdtempSync(join(tmpdir(), 'odradek-runbook-'));
  const shell = new Shell(home, { PATH: `${join(ROOT, 'bin')}:${process.env.PATH}` });
  const shop = new Shop();
  onTestFinished(async ({ task }) => {
    if (task.result?.state === 'fail') console.info(shell.output.slice(-20_000));
    shell.kill();
    await Promise.race([shop.stop(), sleep(10_000)]);
    await Promise.all([east.stop(), west.stop()]);
    rmSync(home, { recursive: true, force: true });
  });

  // Only the addresses are replaced.
  const sections = readFileSync('docs/operations/site-failover.md', 'utf8')
    .replaceAll('wss://east:7001', east.bootstrap)
    .replaceAll('wss://west:7001', west.bootstrap)
    .split(/^## .*/m)
    .slice(1)
    .map((text) => Array.from(text.matchAll(/```sh\n(.*?)```/gs), ([, commands]) => commands));
  expect(sections.map(({ length }) => length)).toEqual([2, 1, 1, 2]);
  const [[link, inspect], [switchOver], [force], [reverse, failBack]] = sections;
  const run = async (commands: string) => {
    const from = shell.output.length;
    await shell.run(commands);
    return shell.output.slice(from);
  };
  const untilProtected = async () => {
    const sinceMs = Date.now();
    const lead = async () => {
      const elapsedSeconds = (Date.now() - sinceMs) / 1000;
      // After a switch, the standby redirects every other client to the primary.
      await using client = new Odradek({ bootstrap: west.bootstrap, clientId: 'odradek-cli' });
      const [mirror] = await client.admin().describeMirrors();
      return elapsedSeconds - (mirror?.standby?.recoveryPointSeconds ?? Number.POSITIVE_INFINITY);
    };
    await expect.poll(lead, { interval: 300 }).toBeGreaterThan(0);
  };

  await east.client.admin().createTopics(['invoices', 'totals'].map((name) => ({ name, partitions: 1 })));
  shop.start(east.bootstrap);
  await shop.during(() => run(link).then(untilProtected));
  expect(await run(inspect)).toMatch(/Recovery point: \d.*invoices .* equal/s);

  // The application keeps running throughout the drill.
  await shop.during(() => run(switchOver));
  await shop.expectBooksIn(west.bootstrap);
  await shop.during(async () => {
    expect(await run(reverse)).toContain('invoices will continue at');
    await run(failBack);
    await untilProtected();
  });
  await shop.expectBooksIn(east.bootstrap);

  // The link fails first, so that the primary has orders that the standby lacks.
  await untilProtected();
  await run('kill -KILL %%');
  const kept = shop.orders.size;
  await shop.during(() => expect.poll(() => shop.orders.size).toBeGreaterThan(kept + 10));
  await shop.expectBooksIn(east.bootstrap);
  await shop.stop();
  await east.local.node(1).end('kill');
  const cutMs = Date.parse(/The cut is of (\S+)\. .* are lost/.exec(await run(force))?.[1] ?? '');
  const lost = [...shop.orders].filter(([, atMs]) => atMs >= cutMs).map(([n]) => n);
  expect(lost).toHaveLength(shop.orders.size - kept);
  for (const n of lost) shop.orders.delete(n);
  shop.start(west.bootstrap);

  await east.local.start(1);
  let reversal = '';
  await shop.during(async () => {
    reversal = await run(reverse);
    await run(failBack);
  });
  await shop.expectBooksIn(east.bootstrap);
  expect(reversal).not.toContain('copied again');
  const [, exportCommand] = /Export them with: (.*)/.exec(reversal) ?? [];
  const exported = await run(`ODRADEK_BOOTSTRAP=${east.bootstrap} ${exportCommand}`);
  for (const n of lost) expect(exported).toContain(`"value":"${n}"`);
});
