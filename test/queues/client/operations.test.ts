import { expect, test } from 'vitest';
import { bytes, UnrecoverableError } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { json } from '../../../src/core/client/serde.ts';
import { loadCompressor, setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { range, simulatedQueue } from './simulated-queue.ts';

test('dead letters of maximum size are redriven, and one that no longer fits blocks no other', async () => {
  setCodecLoader(nodeCodecs(silentLogger));
  await loadCompressor(1);
  const { client, queue, world, work, run, until, deadLetters } = await simulatedQueue(1, {
    value: bytes as never,
  });
  const admin = client.admin();
  await run(queue.configure());
  await run(admin.alterConfigs('jobs', { 'max.message.bytes': 3_000 }));
  const noise = (length: number) => world.node('outside').platform.random.bytes(length);
  // A batch of one record needs 70 bytes more than its value.
  const values = [noise(1), noise(2_900), noise(2_000 - 70), new Uint8Array(2_000 - 70), noise(2)];
  const ids: string[] = [];
  for (const value of values) ids.push((await run(queue.add(value))).id);
  const failing = work(() => Promise.reject(new UnrecoverableError('no')));
  await until(() => failing.failed.length === 5);
  await run(failing.worker.close());
  await deadLetters();
  await run(admin.alterConfigs('jobs', { 'max.message.bytes': 2_000 }));
  expect(await run(queue.deadLetters.redrive('all'))).toEqual({ count: 4, skipped: 1 });
  const seen: unknown[] = [];
  work(({ id, value }) => void seen.push([(value as Uint8Array).length, ids.indexOf(id)]));
  await until(() => seen.length === 4);
  expect(seen).toEqual([
    [1, 0],
    [1_930, -1],
    [1_930, 3],
    [2, 4],
  ]);
  expect((await deadLetters()).map(({ id }) => id)).toEqual([ids[1]]);
});

test('finished jobs with ids, and purged dead letters, free their disk space', async () => {
  const { cluster, queue, work, run, wait, until, deadLetters } = await simulatedQueue();
  const { disk } = cluster.member(1).machine.platform;
  const bytesOnDisk = async () => {
    let total = 0;
    for (const log of (await disk.readDir('data/log')).filter((name) => name.endsWith('-0')))
      for (const name of await disk.readDir(`data/log/${log}`)) {
        const file = await disk.open(`data/log/${log}/${name}`);
        total += await file.size();
        await file.close();
      }
    return total;
  };
  await run(queue.add('pins the start of the delay topic', { delayMs: 86_400_000 }));
  await run(queue.addMany(range(20).map((n) => ({ id: `${n}`, value: 'x'.repeat(50_000) }))));
  const { worker, completed, failed } = work(({ id }) => {
    if (Number(id) < 5) throw new UnrecoverableError('no');
  });
  await until(() => completed.length + failed.length === 20);
  await run(worker.close());
  await deadLetters();
  await run(queue.deadLetters.purge('all'));
  expect(await run(bytesOnDisk())).toBeGreaterThan(2_000_000);
  await wait(240_000);
  expect(await run(bytesOnDisk())).toBeLessThan(10_000);
});

test("BullMQ's add(name, data) is rejected, or warned of if its data are valid options", async () => {
  await using cluster = await startCluster();
  const warnings: string[] = [];
  const logger = { ...silentLogger, warn: (_: object, message: string) => void warnings.push(message) };
  const queue = cluster.client({ logger }).queue('mail');
  const add = queue.add.bind(queue) as (...args: unknown[]) => Promise<unknown>;
  await expect(add('welcome', { to: 'ada' })).rejects.toThrow(
    "to is unknown. If these are not options: BullMQ's add(",
  );
  await expect(add('welcome', { id: 'user-7' }, { delay: 5 })).rejects.toThrow('add has no third argument');
  await queue.add('text', { deduplication: { id: 'a' } });
  await queue.add('text', { id: 'b', delayMs: 1 });
  expect(warnings).toEqual([]);
  expect(await queue.add('welcome', { id: 'user-7' })).toEqual({ id: 'user-7', duplicate: false });
  expect(warnings).toEqual([expect.stringContaining('add(text, { id })')]);
  for (const data of [{ key: 's3/a.png' }, { jobId: '77' }, { priority: 'high' }]) {
    await cluster
      .client({ logger })
      .queue('mail', { value: json() })
      .add('resize', data as never);
    await queue.add('a whole sentence', data as never);
    expect(warnings).toHaveLength(1);
    await queue.add('resize', data as never);
    expect(warnings.splice(1)).toEqual([expect.stringContaining(`add(text, { ${Object.keys(data)} })`)]);
  }
  const producer = cluster.client({ logger }).producer();
  await producer.send({ topic: 'mail', value: '1' }, { timeoutMs: 20_000 });
  await producer.send({ topic: 'mail', value: '1' }, { timeout: 5 } as never);
  await producer.sendMany([{ topic: 'mail', value: '1' }], { acks: 0 } as never);
  expect(warnings.slice(1)).toEqual([
    'send: timeout is unknown and does nothing; did you mean timeoutMs?',
    'send: acks is unknown and does nothing',
  ]);
  // @ts-expect-error A queue with a type accepts no name in place of its value.
  void (() => cluster.client().queue<{ id: string }>('mail').add('welcome', { id: 'user-7' }));
});

test.each([
  [{ removeOnComplete: true }, 'removeOnComplete is unknown here; completed jobs are always deleted'],
  [{ lifo: true }, 'lifo is unknown here; there is no equivalent'],
  [{ lockDuration: 1 }, 'use lockDurationMs'],
])("BullMQ's option %o gets its equivalent", async (options, hint) => {
  const { queue, run } = await simulatedQueue();
  await expect(run(queue.add(1, options as never))).rejects.toThrow(hint);
  expect(() => queue.work(() => {}, options as never)).toThrow(hint);
});

test('deduplication shares its ids and its window with the deprecated id and deduplicationMs', async () => {
  const { queue, run, wait, work, until } = await simulatedQueue();
  const deduplication = { id: 'a', ms: 5_000 };
  expect(await run(queue.add(1, { deduplication }))).toEqual({ id: 'a', duplicate: false });
  const again = [
    { value: 2, deduplication },
    { value: 3, id: 'a', deduplicationMs: 5_000 },
  ];
  expect(await run(queue.addMany(again))).toEqual(again.map(() => ({ id: 'a', duplicate: true })));
  await wait(6_000);
  await run(queue.add(4, { deduplication: { id: 'a' } }));
  await wait(290_000);
  expect(await run(queue.add(5, { deduplication }))).toEqual({ id: 'a', duplicate: true });
  const w = work();
  await until(() => w.completed.join() === '1#1,4#1');
  for (const [options, message] of [
    [{ deduplication, id: 'a' }, 'cannot be combined with id or deduplicationMs'],
    [{ deduplication, deduplicationMs: 1 }, 'cannot be combined with id or deduplicationMs'],
    [{ deduplication, jobId: 'a' }, 'cannot be combined with jobId'],
    [
      { deduplication: { id: 'a', ttl: 1 } },
      'deduplication.ttl is unknown here; use deduplication: { id, ms }',
    ],
    [{ deduplication: { ms: 1 } }, 'deduplication.id must be a string'],
    [{ deduplication: { id: 'a', ms: -1 } }, 'deduplication.ms must be a number'],
    [{ deduplication: 'a' }, 'deduplication must be { id, ms }'],
    [{ deduplicationMs: 1 }, 'deduplicationMs requires an id'],
  ] as const)
    await expect(run(queue.add(6, options as never))).rejects.toThrow(message);
});

test('a job that is added just as the code of the queue has loaded does not overtake earlier ones', async () => {
  const { queue, run } = await simulatedQueue();
  const added: Promise<{ id: string }>[] = [];
  // The module is cached, so its import ends within these microtasks.
  for (const n of range(500)) {
    added.push(queue.add(n));
    await Promise.resolve();
  }
  expect((await run(Promise.all(added))).map(({ id }) => id)).toEqual(range(500).map((n) => `jobs-0-${n}`));
});
