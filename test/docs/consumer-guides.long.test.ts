/** Runs each example of the consumer guides with a real failure, and checks that no record is skipped or doubled. */

import { EventEmitter } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Writable } from 'node:stream';
import { Kafka, logLevel, Partitioners } from 'kafkajs';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { header, type Producer } from '../../src/client/node.ts';
import { block, blocksOf, failing, type Order, range, shop, sorted } from './guide-examples.ts';

const ALWAYS = Number.POSITIVE_INFINITY;
const SECURE = { config: { security: { acls: true, superUsers: ['User:ANONYMOUS'] } } };
const PASSWORD = 'a password';

/** The warnings that the examples in this process have printed. */
let warnings: string[] = [];

beforeEach(() => {
  warnings = [];
  vi.spyOn(console, 'warn').mockImplementation((...values) => void warnings.push(values.join(' ')));
});

const expectOnlyWarningsOfFailures = () =>
  expect(warnings.filter((line) => !/A handler failed|failed permanently/.test(line))).toEqual([]);

test('this file runs every example of the guides', () => {
  const guides = ['consume', 'transactions', 'consumer-groups', 'error-handling', 'ways-to-read'];
  const counts = [...guides, 'migrate-from-kafkajs'].map((guide) => blocksOf(guide).length);
  // `client-guide.test.ts` runs the whole programs of error-handling.md and ways-to-read.md.
  // `offset-guides.long.test.ts` runs the eight examples of consume.md on commits and seeks.
  expect(counts).toEqual([19, 3, 2, 4, 2, 3]);
});

describe('consume.md', () => {
  const example = (heading: string) => block('consume', heading);

  test('the program resumes after a signal, and at the record whose handler threw', async () => {
    const { program, write, committed } = await shop(2);
    const first = program(example('Consume records'));
    await expect.poll(first.lines).toHaveLength(2);
    expect(await first.stop()).toEqual({ stdout: 'odd owes 1\neven owes 2\n', stderr: '' });
    await write([3, null, 5]);
    for (const stdout of ['odd owes 3\n', ''])
      await expect(program(example('Consume records')).done).rejects.toMatchObject({
        code: 1,
        stdout,
        stderr: expect.stringContaining('TypeError'),
      });
    expect(await committed()).toBe(3);
  });

  test('a record is retried in order, and one that always fails or is unreadable is a dead letter', async () => {
    const { fragment, write, read, committed } = await shop(5);
    await write(['not JSON', 7]);
    const app = failing({ 2: 1, 4: ALWAYS });
    const { stop } = fragment(example('Retries').replace('1_000', '10'), app);
    await expect.poll(() => app.stored).toContain(7);
    await stop();
    const letters = (await read('orders.dead')).map((letter) => [
      letter.value,
      header(letter, '__dlq.errors.delivery.count'),
    ]);
    expect([app.stored, await committed()]).toEqual([[1, 2, 3, 5, 7], 7]);
    expect(letters).toEqual([
      ['{"amount":4}', '5'],
      ['not JSON', '0'],
    ]);
    expectOnlyWarningsOfFailures();
  });

  test('a retry holds up only its own key', async () => {
    const { fragment, committed } = await shop(6);
    const app = failing({ 1: 1 });
    const { stop } = fragment(example('Process records concurrently'), { sendReceipt: app.charge });
    await expect.poll(() => app.stored).toHaveLength(6);
    await stop();
    expect([app.stored, await committed()]).toEqual([[2, 4, 6, 1, 3, 5], 6]);
    expectOnlyWarningsOfFailures();
  });

  test('only the bad record of a batch becomes a dead letter', async () => {
    const { fragment, numbersIn, committed } = await shop(6);
    const app = failing({ 4: ALWAYS });
    const code = example('Process batches').replace('batch:', "backoff: { type: 'fixed', delayMs: 1 }, $&");
    const { stop } = fragment(code, app);
    await expect.poll(() => app.stored).toContain(6);
    await stop();
    expect([app.stored, await numbersIn('orders.dead'), await committed()]).toEqual([
      [1, 2, 3, 5, 6],
      [4],
      6,
    ]);
    expectOnlyWarningsOfFailures();
  });

  test('the finished part of a batch is not repeated by a retry or by the next owner', async () => {
    const { fragment, committed } = await shop(6);
    const app = failing({ 2: 1, 5: 1 });
    const first = fragment(example('Finish part'), app);
    first.consumer.on('handlerRetry', ({ offset }) => offset === 4 && void first.client.close());
    await first.done;
    expect(await committed()).toBe(4);
    const second = fragment(example('Finish part'), app);
    await expect.poll(() => app.stored).toContain(6);
    await second.stop();
    expect(app.stored).toEqual(range(6));
    expectOnlyWarningsOfFailures();
  });

  test('a failing stream commits only what it has written', async () => {
    const { fragment, write, committed } = await shop(20);
    const app = failing({ 30: 1 });
    const first = fragment(example('Write to a Node.js stream'), { ...app, Writable });
    await expect.poll(() => app.stored).toContain(20);
    await write(range(40, 21));
    await expect(first.done).rejects.toThrow('cannot store 30');
    await first.client.close();
    expect(await committed()).toBe(app.stored.length);
    const second = fragment(example('Write to a Node.js stream'), { ...app, Writable });
    await expect.poll(() => app.stored).toContain(40);
    await second.stop();
    expect([app.stored, warnings]).toEqual([range(40), []]);
  });

  test('a subscription has a name and a pattern', async () => {
    const { fragment, own } = await shop(1);
    await own.admin().createTopic({ name: 'returns-eu' });
    await own.producer().send({ topic: 'returns-eu', value: '1', headers: { source: 'shop' } });
    const { printed, stop } = fragment(example('Read several topics'));
    await expect.poll(() => printed.toSorted()).toEqual(['orders undefined', 'returns-eu shop']);
    await stop();
    expect(warnings).toEqual([]);
  });

  test('no handler starts while the database is down', async () => {
    const { fragment, write } = await shop(4);
    const database = new EventEmitter();
    const app = failing();
    const charge = (order: Order) => {
      if (order.amount === 2) database.emit('down');
      return app.charge(order);
    };
    const { consumer, stop } = fragment(example('Pause'), { database, charge });
    await expect.poll(() => app.stored).toContain(2);
    await write([5]);
    expect([app.stored, consumer.paused()]).toEqual([[1, 2], [{ topic: 'orders', partition: 0 }]]);
    database.emit('up');
    await expect.poll(() => app.stored).toEqual(range(5));
    await stop();
    expect(warnings).toEqual([]);
  });

  test('the probe fails while a handler hangs', async () => {
    const { fragment } = await shop(3);
    const server = createServer();
    let release = () => {};
    const hang = new Promise<void>((resolve) => {
      release = resolve;
    });
    const code = example('Health checks').replace('60_000', '100').replace('8080', "0, '127.0.0.1'");
    const { stop } = fragment(code, {
      createServer: (listener: RequestListener) => server.on('request', listener),
      charge: ({ amount }: Order) => amount === 2 && hang,
    });
    const probe = async () => {
      const response = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`);
      return [response.status, await response.json()];
    };
    await expect.poll(probe).toMatchObject([503, { state: 'active', lag: 2, oldest: { offset: 1 } }]);
    release();
    await expect.poll(probe).toEqual([200, { state: 'active', lag: 0 }]);
    await stop();
    expect([server.listening, warnings]).toEqual([false, []]);
  });

  test('an unreadable record is reported and skipped', async () => {
    const { fragment, write, committed } = await shop(1);
    await write(['not JSON', 3]);
    const app = failing();
    const { printed, stop } = fragment(example('Deserialization errors'), app);
    await expect.poll(() => app.stored).toContain(3);
    await stop();
    expect([app.stored, printed, await committed()]).toEqual([[1, 3], ['skipped orders-0@1'], 3]);
    expect(warnings).toEqual([]);
  });

  test('the permissions suffice for a dead letter', async () => {
    const { cluster, own, shell, fragment, numbersIn } = await shop(3, SECURE);
    await own.admin().setPassword('billing', PASSWORD);
    await shell(example('Permissions'));
    const client = cluster.client({ sasl: { username: 'billing', password: PASSWORD } });
    const app = failing({ 2: ALWAYS });
    const start =
      "const consumer = client.consumer({ group: 'billing', value: json() }); consumer.subscribe('orders');";
    const { done } = fragment(start + example('Retries').replace('1_000', '1'), { ...app, client });
    await expect.poll(() => app.stored).toEqual([1, 3]);
    await Promise.all([client.close(), done]);
    expect(await numbersIn('orders.dead')).toEqual([2]);
    expectOnlyWarningsOfFailures();
  });
});

describe('transactions.md', () => {
  const invoicer = block('transactions', 'Process records exactly once');

  test('the program invoices each order once, despite a failing handler and a kill', async () => {
    const { program, write, numbersIn, read, committed } = await shop(200);
    const code = invoicer.replace('deadLetterTopic:', "backoff: { type: 'fixed', delayMs: 1 }, $&");
    await write([null]);
    const killed = program(code);
    await expect.poll(() => committed('invoices')).toBe(201);
    await write(range(5_000, 201));
    await expect(killed.stop('SIGKILL')).rejects.toMatchObject({ signal: 'SIGKILL' });
    await write([5_001]);
    const { stop } = program(code);
    await expect.poll(() => numbersIn('invoices')).toContain(5_001);
    expect(await stop()).toEqual({ stdout: '', stderr: '' });
    expect(await numbersIn('invoices')).toEqual(range(5_001));
    expect(await read('orders.dead')).toMatchObject([{ value: null }]);
  });

  test('the permissions suffice for the default transactional id and a dead letter', async () => {
    const { own, shell, program, write, numbersIn, read } = await shop(1, SECURE);
    await own.admin().deleteTopics(['invoices']);
    await own.admin().setPassword('invoicer', PASSWORD);
    await shell(block('transactions', 'Permissions'));
    await write(['not JSON', 3]);
    const { stop } = program(invoicer, `sasl: { username: 'invoicer', password: '${PASSWORD}' }`);
    await expect.poll(async () => sorted(await numbersIn('invoices'))).toEqual([1, 3]);
    await stop();
    expect(await read('orders.dead')).toMatchObject([{ value: 'not JSON' }]);
  });

  test.each([
    ['the first callback throws', 1, 'throw'],
    ['a later callback throws', 5, 'throw'],
    ['the first transaction is fenced', 1, 'fence'],
    ['a later transaction is fenced', 5, 'fence'],
    ['the cluster rejects a record', 5, 'grow'],
  ])('the manual loop invoices each order once if %s', async (_, at, fault) => {
    const { fragment, own, write, numbersIn, committed } = await shop(3);
    let hasFailed = false;
    const invoiceFor = async ({ amount }: Order) => {
      if (amount !== at || hasFailed) return amount;
      hasFailed = true;
      if (fault === 'throw') throw new Error('no invoice');
      if (fault === 'grow') return 'x'.repeat(2_000_000);
      await own.producer({ transactionalId: 'invoices-1' }).transaction(() => {});
      return amount;
    };
    const stopping = new AbortController();
    const { done } = fragment(block('transactions', 'Manual'), { invoiceFor, signal: stopping.signal });
    await expect.poll(() => numbersIn('invoices')).toContain(3);
    await write([4, 5, 6]);
    await expect.poll(() => numbersIn('invoices')).toContain(6);
    stopping.abort();
    await done;
    expect([hasFailed, await numbersIn('invoices'), await committed('invoices')]).toEqual([
      true,
      range(6),
      6,
    ]);
  });

  test('the manual loop gives up on a record that always fails, and commits nothing after it', async () => {
    const { fragment, write, numbersIn, committed } = await shop(3);
    const invoiceFor = async ({ amount }: Order) => (amount === 2 ? Promise.reject(new Error('no')) : amount);
    const { done } = fragment(block('transactions', 'Manual'), { invoiceFor, signal: { aborted: false } });
    await write([4]);
    await expect(done).rejects.toThrow();
    expect([await numbersIn('invoices'), await committed('invoices')]).toEqual([[], undefined]);
  });
});

test('consumer-groups.md: a static member with the listed permissions resumes after a restart', async () => {
  const { own, shell, program, write } = await shop(1, SECURE);
  await own.admin().setPassword('statistics', PASSWORD);
  await shell(block('consumer-groups', 'Permissions'));
  for (const offset of [0, 1]) {
    const sasl = `sasl: { username: 'statistics', password: '${PASSWORD}' }`;
    const { lines, stop } = program(block('consumer-groups', 'Share work'), sasl);
    await expect.poll(lines).toHaveLength(2);
    const stdout = `reads 1 partitions\norder 0:${offset}\nreleases 1 partitions\n`;
    expect(await stop('SIGINT')).toEqual({ stdout, stderr: '' });
    await write([2]);
  }
});

describe('error-handling.md', () => {
  test('an outage is waited out, and only an unrecoverable record is a dead letter', async () => {
    const { fragment, write, committed } = await shop(2);
    await write([0, 4]);
    const app = failing({ 2: 6 });
    const { printed, stop } = fragment(
      block('error-handling', 'Errors in a handler').replace('100', '1'),
      app,
    );
    await expect.poll(() => app.stored).toContain(4);
    await stop();
    expect([app.stored, await committed(), warnings]).toEqual([[1, 2, 4], 4, []]);
    expect(printed).toEqual([
      ...range(6).map((attempt) => `offset 1, attempt ${attempt}: cannot store 2`),
      'offset 2 is a dead letter: the order has no amount',
    ]);
  });

  test('the consumer of dead letters stops at one that still fails, and resumes there', async () => {
    const { fragment } = await shop(4);
    const app = failing({ 2: 5, 3: 6 });
    const billing = fragment(block('consume', 'Retries').replace('1_000', '1'), app);
    await expect.poll(() => app.stored).toEqual([1, 4]);
    await billing.stop();
    const code = block('error-handling', 'Process dead letters');
    const first = fragment(code, app);
    await expect(first.done).rejects.toThrow('cannot store 3');
    await first.client.close();
    const second = fragment(code, app);
    await expect.poll(() => app.stored).toContain(3);
    await second.stop();
    expect(app.stored).toEqual([1, 4, 2, 3]);
    expect(second.printed).toEqual([expect.stringMatching(/^2 .*cannot store 3$/)]);
    expectOnlyWarningsOfFailures();
  });

  test('sendMany saves a rejected record for later, and none that may be in the log', async () => {
    const { cluster, own, fragment, numbersIn } = await shop(0);
    const producer = own.producer();
    const saved: unknown[] = [];
    const send = (values: readonly string[]) =>
      fragment(block('error-handling', 'Send several records').replace('5_000', '2_000'), {
        producer,
        records: values.map((value) => ({ topic: 'returns', value })),
        saveForLater: (records: { value: string }[]) => saved.push(records.map(({ value }) => value[0])),
      }).done;
    await send(['1', '2'.repeat(2_000_000), '3']);
    await cluster.node(1).pause();
    await send(['4']);
    await cluster.node(1).resume();
    await expect.poll(() => numbersIn('returns')).toEqual([1, 3, 4]);
    expect(saved).toEqual([['2'], []]);
  });
});

test('ways-to-read.md: the poll loop commits nothing that has failed', async () => {
  const { fragment, write, committed } = await shop(3);
  const app = failing({ 5: 1 });
  const stopping = new AbortController();
  const start = () => fragment(block('ways-to-read', '`poll`'), { ...app, signal: stopping.signal }).done;
  const first = start();
  await expect.poll(() => committed('archive')).toBe(3);
  await write([4, 5, 6]);
  await expect(first).rejects.toThrow('cannot store 5');
  const second = start();
  await expect.poll(() => app.stored).toContain(6);
  stopping.abort();
  await second;
  expect([app.stored, await committed('archive'), warnings]).toEqual([range(6), 6, []]);
});

describe('migrate-from-kafkajs.md', () => {
  const kafkaOf = (bootstrap: string) => new Kafka({ brokers: [bootstrap], logLevel: logLevel.NOTHING });

  test('the ported consumer continues where kafkajs stopped, and both retry a failing handler', async () => {
    const { cluster, fragment, write } = await shop(1);
    const app = failing({ 3: 1, 6: 2 });
    const old = kafkaOf(cluster.kafkaBootstrap).consumer({ groupId: 'billing', maxWaitTimeInMs: 100 });
    onTestFinished(() => old.disconnect());
    const isFetching = new Promise((resolve) => old.on(old.events.FETCH, resolve));
    const kafka = { consumer: () => old };
    await fragment(block('migrate-from-kafkajs', 'Port a consumer'), { ...app, kafka }).done;
    await isFetching;
    await write([2, 3, 4]);
    await expect.poll(() => app.stored).toContain(4);
    await old.disconnect();
    await write([5, 6, 7]);
    const { stop } = fragment(block('migrate-from-kafkajs', 'Port a consumer', 1), app);
    await expect.poll(() => app.stored).toContain(7);
    await stop();
    expect(app.stored).toEqual(range(7, 2));
    expectOnlyWarningsOfFailures();
  });

  test('the legacy partitioner keeps every key in its partition', async () => {
    const { cluster, own, fragment, read } = await shop(0);
    await own.admin().createTopic({ name: 'keys', partitions: 6 });
    const messages = range(100).map((i) => ({ key: `customer ${i}`, value: '' }));
    const old = kafkaOf(cluster.kafkaBootstrap).producer({
      createPartitioner: Partitioners.LegacyPartitioner,
    });
    await old.connect();
    await old.send({ topic: 'keys', messages });
    await old.disconnect();
    const code = `${block('migrate-from-kafkajs', 'Keep the legacy')} return producer;`;
    const producer = (await fragment(code, { Partitioners }).done) as Producer;
    await producer.sendMany(messages.map((message) => ({ topic: 'keys', ...message })));
    const places = (await read('keys')).map(({ key, partition }) => `${key} ${partition}`);
    expect([places.length, new Set(places).size]).toEqual([200, 100]);
  });
});
