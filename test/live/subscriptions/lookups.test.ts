/** Loads through the key index, and starts at the last records. */
import * as fc from 'fast-check';
import { expect, test, vi } from 'vitest';
import { newestFirst } from '../../../src/core/protocol/keys/newest-record.ts';
import type { LookupPage } from '../../../src/core/protocol/messages/lookup-keys.ts';
import { FROM } from '../../../src/core/protocol/messages/subscribe.ts';
import { stampBatch } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { LastRecords } from '../../../src/live/subscriptions/last-records.ts';
import type { OdradekNode } from '../../../src/node/odradek-node.ts';
import { INDEXED, keysOf, type RawReader, simulated, TOPIC, WITH_ACLS } from './support.ts';

const last = (count: number) => ({ from: FROM.latest, last: count });

test(
  'a table loads the newest record of each key without a scan, and continues live',
  simulated(
    async ({ cluster, client, subscribe, send, sleep }) => {
      for (const value of ['a/1 old', 'b/1 other', 'a/2 deleted', 'a/1 new'])
        await send(value.slice(0, 3), value);
      await client.producer().send({ topic: TOPIC, key: 'a/2', value: null });
      const aborted = client.producer({ transactionalId: 'writer' }).transaction(async (transaction) => {
        await transaction.send({ topic: TOPIC, key: 'a/1', value: 'aborted' });
        throw new Error('on purpose');
      });
      await expect(aborted).rejects.toThrow('on purpose');
      await sleep();
      const fetch = vi.spyOn((cluster.member(1).node as OdradekNode).replicas, 'fetch');
      const request = { keyPrefixes: keysOf('a/'), isolationLevel: 1 };
      const [table, stream] = [await subscribe({ ...request, isTable: true }), await subscribe(request)];
      const whole = await subscribe({ isolationLevel: 1, isTable: true });
      await sleep();
      expect(new Set(fetch.mock.calls.map(([{ topics }]) => topics[0]?.partitions[0]?.fetchOffset))).toEqual(
        new Set([7]),
      );
      await send('a/1', 'live');
      await sleep();
      expect(table.values).toEqual(['a/1 new', '', 'live']);
      expect(whole.values).toEqual(['b/1 other', 'a/1 new', '', 'live']);
      expect(stream.values).toEqual(['a/1 old', 'a/2 deleted', 'a/1 new', '', 'live']);
    },
    { topicConfig: INDEXED },
  ),
);

test(
  'indexed loads that stall, resume elsewhere and lose their leader get each record once',
  simulated(
    async ({ cluster, leaderId, subscribe, send, sleep }) => {
      const doomed = leaderId();
      const written: string[] = [];
      const write = (count: number) =>
        Promise.all(
          Array.from({ length: count }, () => {
            const step = written.length;
            written.push(`${step % 2} ${'abc'[step % 3]} ${step}`);
            return send('abc'[step % 3] ?? '', written.at(-1), step % 2);
          }),
        );
      const grant = async (readers: RawReader[]) => {
        for (const reader of readers) await reader.returnCredit();
        await sleep(100);
      };
      await write(60);
      const request = { keys: keysOf('a', 'b'), creditBytes: 300 };
      const [staying, moving] = [
        await subscribe(request, 1 + (doomed % 3)),
        await subscribe(request, doomed),
      ];
      for (let round = 0; round < 3; round++) await grant([staying, moving]);
      expect(staying.values.length).toBeLessThan(30);
      cluster.kill(cluster.member(doomed), 'process');
      const partitions = moving.last.map(({ partition, nextOffset: offset, leaderEpoch }) => ({
        partition,
        offset,
        leaderEpoch,
      }));
      const moved = await subscribe({ ...request, partitions }, 1 + ((doomed + 1) % 3));
      for (let round = 0; round < 30; round++)
        await Promise.all([round < 20 && write(1), grant([staying, moved])]);
      const byPartition = (values: string[]) =>
        [...'01'].map((each) => values.filter((value) => value[0] === each));
      for (const values of [staying.values, [...moving.values, ...moved.values]])
        expect(byPartition(values)).toEqual(byPartition(written.filter((value) => !value.includes('c'))));
    },
    { nodes: 3, partitions: 2, topicConfig: INDEXED },
  ),
);

test(
  'an indexed load reports a position that is not in the log, and obeys quotas',
  simulated(
    async ({ admin, subscribe, send, sleep }) => {
      await admin.alterQuotas({ clientId: 'limited' }, { consumer_byte_rate: 2000 });
      for (let i = 0; i < 10; i++) await send('k', 'x'.repeat(1000));
      await admin.deleteRecords([{ topic: TOPIC, partition: 0, offset: 1 }]);
      const keys = keysOf('k');
      const lost = await subscribe({ keys, partitions: [{ partition: 0, offset: 0, leaderEpoch: -1 }] });
      const limited = await subscribe({ keys }, 1, 'limited');
      await sleep(1000);
      expect([lost.errors, limited.values.length < 7]).toEqual([['OFFSET_OUT_OF_RANGE'], true]);
      await sleep(5000);
      expect(limited.values).toHaveLength(9);
    },
    { topicConfig: INDEXED },
  ),
);

for (const topicConfig of [INDEXED, {}])
  test(
    `last starts before the newest matching records of the whole topic, with ${JSON.stringify(topicConfig)}`,
    simulated(
      async ({ producer, subscribe, endUser, send, sleep }) => {
        const empty = await subscribe(last(2));
        await sleep();
        const records = ['ada/1', 'bob/1', 'ada/2', 'ada/3', 'bob/2', 'ada/4', 'bob/3'];
        await Promise.all(
          records.map((key, timestamp) =>
            producer.send({ topic: TOPIC, partition: timestamp % 2, key, value: key, timestamp }),
          ),
        );
        const readers = [
          await subscribe(last(3)),
          await subscribe({ ...last(9), keyPrefixes: keysOf('bob/') }),
          await (await endUser('ada')).subscribe(last(3)),
        ];
        await sleep();
        await send('ada/5');
        await sleep();
        expect(readers.map(({ values }) => values.toSorted().join())).toEqual([
          'ada/4,ada/5,bob/2,bob/3',
          'bob/1,bob/2,bob/3',
          'ada/2,ada/3,ada/4,ada/5',
        ]);
        expect(empty.values).toHaveLength(8);
        await expect(subscribe({ last: 1 })).rejects.toThrow('with last, from must be -1');
        await expect(subscribe(last(2 ** 30))).rejects.toThrow('limits.subscriptionEntriesPerConnectionMax');
      },
      { partitions: 3, topicConfig, config: { security: WITH_ACLS } },
    ),
  );

test(
  'during an upgrade tables load on every node, and last names the feature level that it requires',
  simulated(
    async ({ subscribe, send, sleep }) => {
      for (const partition of [0, 1, 2]) await send('k', 'row', partition);
      const tables = await Promise.all(
        [1, 2, 3].map((nodeId) => subscribe({ keys: keysOf('k'), isTable: true }, nodeId)),
      );
      await sleep();
      expect(tables.map(({ values }) => values.length)).toEqual([3, 3, 3]);
      await expect(subscribe(last(1))).rejects.toThrow('feature level 14');
    },
    { nodes: 3, partitions: 3, lastNodeVersion: 13 },
  ),
);

test('the search for the last records agrees with a merge of whole partitions, however it is paged', async () => {
  const logs = fc.array(fc.array(fc.nat(5), { maxLength: 8 }), { minLength: 1, maxLength: 3 });
  const property = fc.property(
    logs,
    fc.integer({ min: 1, max: 12 }),
    fc.integer({ min: 1, max: 4 }),
    (all, count, pageSize) => {
      const places = all.map((log, partition) =>
        log.map((timestamp, offset) => ({ partition, offset, timestamp })),
      );
      const search = new LastRecords(count, all.keys());
      const unread = places.map((log) => log.toReversed());
      while (!search.isComplete)
        for (const [partition, rest] of unread.entries()) {
          if (!search.needs(partition)) continue;
          const records = rest.splice(0, pageSize).map(({ offset, timestamp }) => {
            const builder = new RecordBatchBuilder({ sizeBytesMax: 100 });
            builder.tryAppend({ timestamp, key: null, value: null });
            const batch = builder.build();
            stampBatch(batch, 0, offset, 0);
            return batch;
          });
          const page: Partial<LookupPage> = {
            partition,
            records,
            isComplete: rest.length === 0,
            endOffset: all[partition]?.length ?? 0,
          };
          search.add(page as LookupPage);
        }
      const starts = search.starts();
      const sent = places
        .flat()
        .filter(({ partition, offset }) => offset >= (starts.get(partition)?.position.offset ?? 0));
      expect(new Set(sent)).toEqual(new Set(newestFirst(places.flat(), count)));
    },
  );
  await fc.assert(property);
});

test(
  'a node that scans much of a topic for filters names the config that would help',
  simulated(async ({ world, subscribe, send, sleep }) => {
    const advice = () =>
      world.log.filter((line) => JSON.stringify(line).includes('set key.index.enable=true'));
    await send('k', 'x'.repeat(1_000_000));
    for (let load = 0; load < 17; load++) {
      expect(advice()).toEqual([]);
      await subscribe({ keys: keysOf('other') });
      await sleep(50);
    }
    expect(advice()).toHaveLength(1);
  }),
);
