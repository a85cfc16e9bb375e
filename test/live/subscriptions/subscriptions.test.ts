import { expect, test, vi } from 'vitest';
import { COMPRESSION, loadCodec, setCodecLoader } from '../../../src/core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../../../src/core/protocol/codecs/javascript.ts';
import { FROM, Unsubscribe } from '../../../src/core/protocol/messages/subscribe.ts';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import { keysOf, type RawReader, simulated, TOPIC } from './support.ts';

setCodecLoader(javascriptCodecs);
await loadCodec(COMPRESSION.lz4);
const at = (offset: number, leaderEpoch = -1, partition = 0) => ({
  from: FROM.listedOnly,
  partitions: [{ partition, offset, leaderEpoch }],
});
const KILOBYTE = 'x'.repeat(1000);

test(
  'readers start at the beginning, the end, an offset or a time, and learn the end offset',
  simulated(
    async ({ producer, subscribe, send, sleep }) => {
      for (const timestamp of [10, 20, 30])
        await producer.send({ topic: TOPIC, value: `${timestamp}`, timestamp });
      const starts = [{}, { from: FROM.latest }, at(2), { from: 15 }, { from: 99 }];
      const readers = await Promise.all(starts.map((start, index) => subscribe(start, 1 + (index % 3))));
      await sleep();
      await send('new');
      await sleep();
      expect(readers.map(({ values }) => values.join())).toEqual([
        '10,20,30,new',
        'new',
        '30,new',
        '20,30,new',
        'new',
      ]);
      for (const { first } of readers) expect(first).toMatchObject([{ endOffset: 3, records: [] }]);
    },
    { nodes: 3 },
  ),
);

test(
  'filters select from compressed batches, and positions advance past other keys',
  simulated(async ({ client, subscribe, send, sleep }) => {
    const producer = client.producer({ compression: 'lz4', lingerMs: 5 });
    const write = () =>
      Promise.all(
        ['user-1', 'user-12', null, 'user-1/a'].map((key) =>
          producer.send({ topic: TOPIC, key, value: `${key}`.padEnd(500) }),
        ),
      );
    await write();
    const reader = await subscribe({ keys: keysOf('user-1', 'user-1/a'), keyPrefixes: keysOf('user-1/') });
    await sleep();
    await write();
    await sleep();
    expect(reader.values.map((value) => value.trim())).toEqual(['user-1', 'user-1/a', 'user-1', 'user-1/a']);
    reader.messages = 0;
    for (let i = 0; i < 20; i++) await send('other');
    await sleep(1200);
    expect(reader.last).toMatchObject([{ nextOffset: 28 }]);
    expect(reader.messages).toBeLessThanOrEqual(2);
  }),
);

test(
  'a reader without credit gets nothing more, delays nobody, and catches up',
  simulated(async ({ subscribe, send, sleep }) => {
    const [slow, fast] = [await subscribe({ creditBytes: 1500 }), await subscribe()];
    for (let i = 0; i < 5; i++) await send(null, KILOBYTE + i);
    await sleep();
    expect([slow.values.length, fast.values.length]).toEqual([2, 5]);
    for (let i = 0; i < 3; i++) await slow.returnCredit().then(() => sleep());
    expect(slow.values).toEqual(fast.values);
  }),
);

test(
  'small grants of credit do not make the node scan the same history again for each',
  simulated(async ({ cluster, subscribe, send, sleep }) => {
    for (let i = 0; i < 100; i++) await send('k', KILOBYTE + i);
    const fetch = vi.spyOn((cluster.member(1).node as OdradekNode).replicas, 'fetch');
    const reader = await subscribe({ keys: keysOf('k'), creditBytes: 1 });
    for (let i = 0; i < 100; i++) await sleep(20).then(() => reader.returnCredit());
    expect(reader.values).toHaveLength(100);
    const read = fetch.mock.settledResults
      .flatMap((result) => (result.type === 'fulfilled' ? result.value.responses : []))
      .flatMap(({ partitions }) => partitions.flatMap(({ records }) => records));
    const readBytes = read.reduce((sum, { length }) => sum + length, 0);
    expect(readBytes / (100 * KILOBYTE.length)).toSatisfy((copies) => copies > 1 && copies < 3);
  }),
);

test(
  'read_committed waits for open transactions and omits aborted ones',
  simulated(async ({ client, subscribe, send, sleep }) => {
    const [live, uncommitted] = [await subscribe({ isolationLevel: 1 }), await subscribe()];
    const producer = client.producer({ transactionalId: 'writer' });
    const aborted = producer.transaction(async (transaction) => {
      await transaction.send({ topic: TOPIC, key: 'k', value: 'aborted' });
      await send('k', 'plain');
      await sleep();
      throw new Error(`${live.values.length} visible`);
    });
    await expect(aborted).rejects.toThrow('0 visible');
    await producer.transaction((transaction) =>
      transaction.send({ topic: TOPIC, key: 'k', value: 'committed' }),
    );
    const late = await subscribe({ isolationLevel: 1, keys: keysOf('k') });
    await sleep();
    for (const { values } of [live, late]) expect(values).toEqual(['plain', 'committed']);
    expect(uncommitted.values).toEqual(['aborted', 'plain', 'committed']);
  }),
);

for (const seed of [1, 2])
  test(
    `readers that join and stall at random get each record once across a failover (seed ${seed})`,
    simulated(
      async ({ cluster, leaderId, random, subscribe, send, sleep }) => {
        const doomed = leaderId();
        const pick = <T>(...items: T[]) => items[Math.floor(random.float() * items.length)] as T;
        const readers = new Map<RawReader, string>();
        const written: string[] = [];
        for (let step = 0; step < 150; step++) {
          const [key, partition] = [pick('a', 'b', 'c'), pick(0, 1, 2)];
          written.push(`${partition} ${key} ${step}`);
          void send(key, written.at(-1), partition);
          if (step === 80) cluster.kill(cluster.member(doomed), seed % 2 ? 'process' : 'power');
          if (step % 8 === 0) {
            const wanted = pick('', 'a', 'b');
            const request = { keys: wanted ? keysOf(wanted) : [], creditBytes: pick(300, 2000, 1e6) };
            readers.set(await subscribe(request, 1 + ((doomed + pick(0, 1)) % 3)), wanted);
          }
          await pick(...readers.keys()).returnCredit();
          await sleep(pick(0, 2, 20));
        }
        for (let round = 0; round < 60; round++) {
          for (const reader of readers.keys()) if (reader.owedBytes > 0) await reader.returnCredit();
          await sleep(300);
        }
        const byPartition = (values: string[]) =>
          [...'012'].map((partition) => values.filter((value) => value.startsWith(partition)));
        for (const [{ values, errors }, key] of readers) {
          expect(errors).toEqual([]);
          expect(byPartition(values)).toEqual(byPartition(written.filter((value) => value.includes(key))));
        }
      },
      { nodes: 3, partitions: 3, seed },
    ),
  );

test(
  'positions that are not in the log fail, each with its cause',
  simulated(async ({ admin, subscribe, send, sleep }) => {
    for (const key of 'abc') await send(key);
    await admin.deleteRecords([{ topic: TOPIC, partition: 0, offset: 1 }]);
    const readers = await Promise.all(
      [at(0), at(9), at(3, 7), at(2, 7), at(1, 0)].map((each) => subscribe(each)),
    );
    await sleep(500);
    const diverged = { errorCode: 1, divergingEpoch: { epoch: 0, endOffset: 3 } };
    expect(readers.map(({ last }) => last[0])).toMatchObject([
      { errorCode: 1, logStartOffset: 1 },
      { errorCode: 1, divergingEpoch: null },
      diverged,
      diverged,
      { errorCode: 0 },
    ]);
    expect(readers.flatMap(({ values }) => values)).toEqual(['b', 'c']);
  }),
);

test(
  'a subscription gains new partitions, gets keepalives, and closes with its topic',
  simulated(async ({ admin, subscribe, send, sleep }) => {
    const [whole, listed] = [
      await subscribe({ from: FROM.latest }),
      await subscribe({ ...at(0), keys: keysOf('k') }),
    ];
    await admin.createPartitions(TOPIC, 2);
    await send('k', 'added', 1);
    await sleep(26_000);
    expect([whole.values, listed.values, listed.messages]).toEqual([['added'], [], 2]);
    await admin.deleteTopics([TOPIC]);
    await sleep();
    expect(whole.errors).toEqual(['UNKNOWN_TOPIC_OR_PARTITION']);
  }),
);

test(
  'an isolated node sends its readers elsewhere',
  simulated(
    async ({ world, cluster, subscribe, sleep }) => {
      const reader = await subscribe();
      const names = cluster.nodes.map(({ machine }) => machine.name);
      world.network.cut(names.slice(0, 1), names.slice(1));
      await sleep(15_000);
      expect(reader.errors).toEqual(['BROKER_NOT_AVAILABLE']);
    },
    { nodes: 3 },
  ),
);

test(
  'readers share their reads, and the reads stop with the last reader',
  simulated(async ({ cluster, subscribe, send, sleep }) => {
    await send('k');
    const fetch = vi.spyOn((cluster.member(1).node as OdradekNode).replicas, 'fetch');
    const readers = await Promise.all(Array.from({ length: 50 }, () => subscribe()));
    await sleep();
    fetch.mockClear();
    await send('k');
    await sleep();
    expect(readers.flatMap(({ values }) => values)).toHaveLength(100);
    for (const { rpc } of readers) rpc.close();
    await sleep(5000);
    expect(fetch).toHaveBeenCalledTimes(1);
  }),
);

test(
  'quotas and the replay limit slow down only the readers that they concern',
  simulated(
    async ({ admin, subscribe, send, sleep }) => {
      await admin.alterQuotas({ clientId: 'limited' }, { consumer_byte_rate: 2000 });
      for (let i = 0; i < 10; i++) await send('k', KILOBYTE);
      const live = await subscribe({ keys: keysOf('k') });
      await sleep();
      const readers = [live, await subscribe(), await subscribe({ keys: keysOf('k') })];
      const limited = await subscribe({}, 1, 'limited');
      await send('k');
      await sleep(1000);
      expect(readers.map(({ values }) => values.length)).toEqual([11, 11, 0]);
      expect(limited.values.length).toBeLessThan(7);
      await sleep(5000);
      for (const { values } of [...readers, limited]) expect(values).toHaveLength(11);
    },
    { config: { limits: { filterReplayBytesPerSecMax: 2000 } } },
  ),
);

test(
  'bad requests and exceeded limits are rejected, and closing frees the entries',
  simulated(
    async ({ subscribe }) => {
      const reader = await subscribe();
      for (const [request, message] of [
        [{ subscriptionId: 1 }, 'is in use'],
        [{ topic: 'missing' }, 'does not exist'],
        [{ topicId: 'BBBBBBBBBBBBBBBBBBBBBA' }, 'created again'],
        [at(0, -1, -1), 'no partition -1'],
        [at(-5), 'must not be negative'],
        [{ isolationLevel: 2 }, 'isolationLevel'],
        [{ keyPrefixes: keysOf(KILOBYTE) }, 'at most 256 bytes'],
        [{}, 'limits.subscriptionEntriesPerConnectionMax'],
      ] as const)
        await expect(reader.subscribe({ subscriptionId: 2, ...request })).rejects.toThrow(message);
      await subscribe();
      await expect(subscribe()).rejects.toThrow('limits.subscriptionEntriesMax');
      await reader.rpc.send(Unsubscribe, { subscriptionId: 1 });
      await reader.subscribe({ subscriptionId: 2 });
    },
    { config: { limits: { subscriptionEntriesMax: 30, subscriptionEntriesPerConnectionMax: 20 } } },
  ),
);

test.each(['with', 'without'])('a batch that was corrupted in transit is read again %s a filter', (kind) =>
  simulated(async ({ cluster, subscribe, send, sleep }) => {
    const { replicas } = cluster.member(1).node as OdradekNode;
    const fetch = replicas.fetch.bind(replicas);
    let corruptionsLeft = 2;
    vi.spyOn(replicas, 'fetch').mockImplementation(async (request) => {
      const response = await fetch(request);
      for (const fetched of response.responses.flatMap(({ partitions }) => partitions))
        fetched.records = fetched.records.map((batch) => (corruptionsLeft-- > 0 ? batch.with(-2, 0) : batch));
      return response;
    });
    const reader = await subscribe(kind === 'with' ? { keys: keysOf('k') } : {});
    await send('k', 'first');
    await sleep(1000);
    corruptionsLeft = 100;
    await send('k', 'second');
    await sleep(1000);
    expect([reader.values, reader.errors]).toEqual([['first'], ['CORRUPT_MESSAGE']]);
  })(),
);

test(
  'one user cannot take all entries, or all turns at the log',
  simulated(
    async ({ subscribe, send, sleep }) => {
      for (let i = 0; i < 10; i++) await send('k', KILOBYTE);
      const keys = keysOf('k');
      const greedy = await subscribe({ ...at(8), keys });
      const more = (offset: number) => greedy.subscribe({ ...at(offset), keys, subscriptionId: 10 + offset });
      for (let offset = 7; offset > 0; offset--) await more(offset);
      await expect(more(0)).rejects.toThrow('its share of limits.subscriptionEntriesMax');
      const modest = await subscribe({ keys });
      await sleep(2500);
      expect(modest.values).toHaveLength(10);
    },
    { config: { limits: { filterReplayBytesPerSecMax: 1024, subscriptionEntriesMax: 200 } } },
  ),
);
