/**
 * A program of the last release runs with that release's client while its three nodes are upgraded one at a time.
 * The event `upgrade` of the matrix does the same for each feature with today's client.
 */

import { rmSync } from 'node:fs';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import * as today from '../../src/client/node.ts';
import { PROTOCOL_VERSION } from '../../src/core/protocol/protocol-version.ts';
import { IDS, processesOf } from '../matrix/events/processes.ts';
import { PATIENCE } from '../patience.ts';
import { scratchDirectory } from '../scratch.ts';
import { builtRelease, hasCommit, SLOW } from './checkout.ts';
import { RELEASES } from './releases.ts';

const [RELEASE] = RELEASES;
const CALLERS = 20;
/** Each kind of work must advance by this much before the upgrade, after each node, and at the new feature level. */
const STEPS = 50;
const JOB_OPTIONS = {
  plain: () => ({}),
  delayed: () => ({ delayMs: 20 }),
  tracked: (n: number) => ({ jobId: `job-${n}` }),
};

const upTo = (count: number) => Array.from({ length: count }, (_, n) => n);

/** Callers produce numbers, a transactional consumer copies them to a second topic, and a group reads the copies. */
async function startProgram({ json, text }: typeof today, client: today.Odradek) {
  for (const name of ['orders', 'copies']) await client.admin().createTopic({ name, partitions: 6 });
  const sent = new Map(upTo(CALLERS).map((caller) => [`caller-${caller}`, 0]));
  const copies = new Map([...sent.keys()].map((key) => [key, [] as unknown[]]));
  const jobs = Object.entries(JOB_OPTIONS).map(([kind, optionsOf]) => ({
    queue: client.queue<number>(kind),
    optionsOf,
    added: 0,
    done: new Set<number>(),
  }));
  const errors: unknown[] = [];
  const state = { isWriting: true, isCopying: true };
  const repeat = async (flag: keyof typeof state, step: () => Promise<unknown>) => {
    try {
      while (state[flag]) await step();
    } catch (error) {
      errors.push(error);
    }
  };

  const producer = client.producer({ value: json<number>() });
  const writers = [...sent.keys()].map((key) =>
    repeat('isWriting', async () => {
      const value = sent.get(key) ?? 0;
      await producer.send({ topic: 'orders', key, value });
      sent.set(key, value + 1);
    }),
  );
  for (const each of jobs) {
    each.queue.work(({ value }) => void each.done.add(value), { concurrency: 10 });
    const add = () => each.queue.add(each.added, each.optionsOf(each.added));
    writers.push(repeat('isWriting', () => add().then(() => each.added++)));
  }

  const input = client.consumer({ group: 'copier', value: json<number>(), autoCommit: false });
  input.subscribe('orders');
  const output = client.producer({ transactionalId: 'copier', value: json<number>() });
  const copier = repeat('isCopying', () =>
    output.transaction(async (transaction) => {
      const orders = await input.poll();
      await transaction.sendMany(orders.map(({ key, value }) => ({ topic: 'copies', key, value })));
      await transaction.sendOffsets(input);
    }),
  );
  const reader = client.consumer({ group: 'reader', value: json<number>() });
  reader.subscribe('copies');
  reader
    .run(({ key, value }) => void copies.get(text(key) ?? '')?.push(value))
    .catch((error) => errors.push(error));

  const counts = () => [
    ...[...copies.values()].map(({ length }) => length),
    ...jobs.map(({ done }) => done.size),
  ];
  async function untilCounts(wanted: readonly number[]) {
    const isBehind = () => counts().some((count, at) => count < wanted[at]);
    await expect.poll(() => errors.length === 0 && isBehind()).toBe(false);
    expect(errors).toEqual([]);
  }
  return {
    sent,
    copies,
    jobs,
    advance: () => untilCounts(counts().map((count) => count + STEPS)),
    async finish() {
      state.isWriting = false;
      await Promise.all(writers);
      await untilCounts([...sent.values(), ...jobs.map(({ added }) => added)]);
      state.isCopying = false;
      await copier;
      expect(errors).toEqual([]);
    },
  };
}

test.runIf(hasCommit(RELEASE))(
  'the data, clients and programs of the last release pass a rolling upgrade under load',
  SLOW,
  async () => {
    const dir = scratchDirectory('odradek-rolling-');
    onTestFinished(() => rmSync(dir, { recursive: true, force: true, maxRetries: 10 }));
    const root = await builtRelease(RELEASE);
    const released: typeof today = await import(pathToFileURL(join(root, 'dist/client/node.js')).href);
    const { bootstrap, startNode, untilInSync } = await processesOf({ dir });
    const clientOf = ({ Odradek }: typeof today) => {
      const client = new Odradek({ edition: 2027, bootstrap });
      onTestFinished(() => client.close({ timeoutMs: 0 }));
      return client;
    };
    const nodes = IDS.map((id) => startNode(id, root));
    await untilInSync();
    const client = clientOf(released);
    const level = async () => (await client.admin().describeQuorum()).catalogueLevel;
    const program = await startProgram(released, client);

    await program.advance();
    const releasedLevel = await level();
    for (const id of IDS) {
      expect(await level()).toBe(releasedLevel);
      await nodes[id - 1].end('SIGTERM');
      startNode(id);
      await untilInSync();
      await program.advance();
    }
    await expect.poll(level).toBe(PROTOCOL_VERSION);
    await program.advance();
    await program.finish();

    const expected = new Map([...program.sent].map(([key, count]) => [key, upTo(count)]));
    expect(program.copies).toEqual(expected);
    for (const { added, done } of program.jobs) expect([...done].sort((a, b) => a - b)).toEqual(upTo(added));

    const stored = new Map([...expected.keys()].map((key) => [key, [] as unknown[]]));
    const consumer = clientOf(today).consumer({ group: 'today', value: today.json<number>() });
    consumer.subscribe('orders');
    const records = [...expected.values()].flat().length;
    const deadlineMs = performance.now() + PATIENCE.timeout;
    for (let count = 0; count < records && performance.now() < deadlineMs;)
      for (const { key, value } of await consumer.poll()) {
        stored.get(today.text(key) ?? '')?.push(value);
        count++;
      }
    expect(stored).toEqual(expected);
    console.info(`${records} records and ${program.jobs.map(({ added }) => added).join(', ')} jobs`);
  },
);
