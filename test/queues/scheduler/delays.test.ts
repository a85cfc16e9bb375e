import { describe, expect, test, vi } from 'vitest';
import { ClientMachine } from '../../../chaos/workloads/client-machine.ts';
import { json } from '../../../src/client/index.ts';
import type { PartitionLog } from '../../../src/core/storage/log/partition-log.ts';
import type { AddManyError } from '../../../src/queues/client/adding/add-types.ts';
import { DELAY_HEADER as H } from '../../../src/queues/protocol/delay-headers.ts';
import { all, DELAYED, simulated } from './support.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;

describe('delays', () => {
  test(
    'jobs enter their queue on time and in due order, with their key and headers',
    simulated(async ({ queue, now, sleep, read, values }) => {
      const at = now() + 1_000;
      await queue.add('second', { delayMs: 2_000 });
      const { id } = await queue.add('first', { at: new Date(at), key: 'k', headers: { trace: 't' } });
      await queue.add(null as never, { delayMs: 5, priority: 'high' });
      expect(await queue.add('plain')).toEqual({ id: 'jobs-0-0', duplicate: false });
      await sleep(2_100);
      const [, first, second] = await read();
      expect(first).toMatchObject({ value: 'first', key: 'k' });
      expect(first?.headers).toEqual({ trace: 't', 'odradek.job.id': id, 'odradek.job.due': String(at) });
      expect(first?.timestamp).toSatisfy((ms) => ms >= at && ms < at + 100);
      expect(second?.timestamp).toBeGreaterThanOrEqual(at + 1_000);
      expect(await values('jobs.high')).toEqual([null]);
    }),
  );

  test(
    'a job can be canceled or replaced until it is moved, and follows jumps of the clock',
    simulated(async ({ queue, jump, values }) => {
      for (const id of ['a', 'b']) await queue.add(id, { id, delayMs: DAY });
      await queue.add('b2', { id: 'b', delayMs: 90 * DAY, replace: true });
      expect(await Promise.all([queue.cancel('a'), queue.cancel('a'), queue.cancel('c')])).toEqual([
        true,
        false,
        false,
      ]);
      await jump(-DAY);
      await jump(90 * DAY);
      expect(await values()).toEqual([]);
      await jump(DAY);
      expect(await queue.cancel('b')).toBe(false);
      expect(await values()).toEqual(['b2']);
    }),
  );

  test(
    'delayed jobs are listed in due order across pages',
    simulated(async ({ queue, client, now }) => {
      const jobs = Array.from({ length: 1_100 }, (_, i) => ({
        id: `j${i}`,
        value: `v${i}`,
        at: now() + DAY - i,
      }));
      await queue.addMany(jobs);
      expect(await all(queue.delayed())).toMatchObject(jobs.reverse());
      expect(await all(client.queue('unused').delayed())).toEqual([]);
    }),
  );

  test(
    'an open transaction holds back only its own ids, and an aborted one has no effect',
    simulated(async ({ queue, client, sleep, values, restart }) => {
      const transaction = client.producer({
        transactionalId: 'app',
        value: json<number>(),
        partitioner: () => 7,
      });
      await queue.add('kept', { id: 'a', delayMs: 500 });
      await transaction.begin();
      await queue.add('aborted', { id: 'a', replace: true, transaction });
      await queue.add('aborted', { id: 'b', transaction });
      await queue.add('unrelated', { delayMs: 500 });
      await restart();
      await sleep(1_000);
      expect(await values()).toEqual(['unrelated']);
      await transaction.abort();
      await transaction.begin();
      await queue.add('committed', { id: 'b', transaction });
      expect(await queue.add('twice', { id: 'b', transaction })).toMatchObject({ duplicate: true });
      await transaction.commit();
      await sleep(200);
      expect(await values()).toEqual(['unrelated', 'kept', 'committed']);
    }),
  );

  test(
    'records for a missing or rejecting target wait without holding up others',
    simulated(async ({ client, admin, queue, sleep, values, stats }) => {
      const producer = client.producer();
      for (const value of ['one', 'two'])
        await producer.send({
          topic: DELAYED,
          key: value,
          value,
          headers: { [H.ms]: '1', [H.target]: 'other' },
        });
      await queue.add('unrelated', { delayMs: 50 });
      await sleep(500);
      expect(stats()).toMatchObject({ delayed: 2, blocked: 2 });
      // The records have no schema id, which only the target's leader can find out.
      const validation = 'confluent.value.schema.validation';
      await admin.createTopic({
        name: 'other',
        partitions: 1,
        replicationFactor: 1,
        configs: { [validation]: true },
      });
      await queue.add('unrelated', { delayMs: 50 });
      await sleep(500);
      expect(stats()).toMatchObject({ delayed: 2, blocked: 2 });
      expect(await values()).toEqual(['unrelated', 'unrelated']);
      await admin.alterConfigs({ topic: 'other' }, { [validation]: false });
      await sleep(500);
      expect(await values('other')).toEqual(['one', 'two']);
    }),
  );
});

describe('deduplication', () => {
  test(
    'the first job wins until its window ends, also after compaction and a restart',
    simulated(
      async ({ queue, jump, values, restart, leader, now, log, read }) => {
        const add = async (value: string) => {
          const jobs = [
            { value, id: 'now', deduplicationMs: HOUR },
            { value, id: 'later', delayMs: DAY },
          ];
          return (await queue.addMany(jobs)).map(({ duplicate }) => duplicate);
        };
        expect(await Promise.all([add('first'), add('second')])).toEqual([
          [false, false],
          [true, true],
        ]);
        for (let i = 0; i < 30; i++) await add('second');
        await jump(HOUR / 2);
        await leader().node?.logs.compact(now());
        expect((await read(DELAYED)).length).toBeLessThan((log()?.logEndOffset ?? 0) - 20);
        await restart();
        expect(await add('third')).toEqual([true, true]);
        await jump(HOUR / 2);
        expect(await add('fourth')).toEqual([false, true]);
        await jump(DAY);
        expect(await values()).toEqual(['first', 'fourth', 'first']);
      },
      { configs: { 'segment.bytes': 1024 } },
    ),
  );

  test(
    'a retry after a lost response reports the original outcome',
    simulated(async ({ queue, world, sleep, restart }) => {
      await queue.addMany(['old', 'gone'].map((id) => ({ id, value: id, delayMs: DAY })));
      world.network.cutOneWay('n1', 'client');
      const results = Promise.all([
        queue.add('x', { id: 'new' }),
        queue.add('x', { id: 'old' }),
        queue.cancel('gone'),
      ]);
      await sleep(100);
      await restart();
      world.network.heal();
      expect(await results).toMatchObject([{ duplicate: false }, { duplicate: true }, true]);
    }),
  );

  test(
    'a retry whose outcome was compacted away fails as unknown, instead of reporting a success',
    simulated(
      async ({ queue, world, cluster, sleep }) => {
        await queue.add('old', { id: 'old', delayMs: DAY });
        world.network.cutOneWay('n1', 'client');
        const duplicate = queue.add('x', { id: 'old' }).catch((error: unknown) => error);
        const other = new ClientMachine(world, 'other', cluster.bootstrap).client().queue('jobs');
        for (let count = 0; count < 10; count++) await sleep(500).then(() => other.add('y', { id: 'old' }));
        world.network.resetConnections('client', 'n1');
        world.network.heal();
        expect(await duplicate).toMatchObject({
          maybeWritten: true,
          message: expect.stringContaining('compacted'),
        });
      },
      {
        config: { limits: { compactionCheckMs: 200 } },
        configs: { 'min.compaction.lag.ms': 0, 'max.compaction.lag.ms': 500 },
      },
    ),
  );

  test.each(['commit', 'abort'] as const)(
    'an id added inside and outside a transaction runs once (%s)',
    (end) =>
      simulated(async ({ queue, client, sleep, values }) => {
        const transaction = client.producer({ transactionalId: 'app' });
        await transaction.begin();
        await queue.add('inside', { id: 'a', transaction });
        await queue.add('outside', { id: 'a' });
        await transaction[end]();
        await sleep(300);
        expect(await values()).toEqual(['outside']);
      })(),
  );

  test(
    'jobs of one key stay in order when only some have an id',
    simulated(async ({ queue, values }) => {
      const jobs = Array.from({ length: 24 }, (_, i) => ({
        value: `${i}`,
        key: 'k',
        id: i % 4 < 2 ? `${i}` : undefined,
      }));
      await queue.addMany(jobs.slice(0, 12));
      for (const { value, ...options } of jobs.slice(12)) await queue.add(value, options);
      expect(await values()).toEqual(jobs.map(({ value }) => value));
    }),
  );
});

test(
  'a schedule fires once for the ticks that it missed long ago, until it is removed',
  simulated(async ({ queue, jump, read, now }) => {
    const rule = { cron: '0 9 * * *', timeZone: 'Asia/Tokyo' };
    await jump(DAY - (now() % DAY) + HOUR);
    const at = now() - (now() % DAY) + DAY;
    await queue.schedule('report', 'v', rule);
    expect(await all(queue.schedules())).toMatchObject([{ id: 'report', value: 'v', at, ...rule }]);
    expect(await queue.cancel('report')).toBe(false);
    await jump(3 * DAY);
    await jump(-2 * HOUR);
    await queue.schedule('report', 'v', rule);
    await jump(2 * HOUR);
    expect(await queue.unschedule('report')).toBe(true);
    await jump(DAY);
    expect((await read()).map(({ id }) => id)).toEqual([`report@${at}`]);
  }),
);

describe('bad input', () => {
  test(
    'an invalid job fails alone',
    simulated(async ({ queue, sleep, values }) => {
      const cases: [Promise<unknown>, RegExp][] = [
        [queue.add('x', { delayMs: -1 }), /delayMs must be a number/],
        [queue.add('x', { at: new Date('never') }), /at must be a valid Date/],
        [queue.add('x', { at: 1, delayMs: 1 }), /not both/],
        [queue.add('x', { delay: 1 } as never), /use delayMs/],
        [queue.add('x', { id: '' }), /non-empty/],
        [queue.add('x', { id: 'odradek.schedule:a' }), /reserved/],
        [queue.add('x', { replace: true }), /requires an id/],
        [queue.add('x', { headers: { [H.ms]: '5' } }), /reserved/],
        [queue.add(undefined as never), /requires a value/],
        [queue.schedule('s', 'x', { cron: '61 * * * *' }), /cron expression .* is invalid.*minute/],
        [queue.schedule('s', 'x', { cron: '0 0 30 2 *' }), /matches no future time/],
        [queue.schedule('s', 'x', { cron: '@daily', timeZone: 'Mars/Base' }), /time zone "Mars\/Base"/],
      ];
      await Promise.all([
        queue.add('good', { delayMs: 1 }),
        ...cases.map(([call, message]) => expect(call).rejects.toThrow(message)),
      ]);
      await sleep(200);
      expect(await values()).toEqual(['good']);
    }),
  );

  test.each([
    ['delay.records.max', { configs: { 'delay.records.max': 2 } }],
    ['limits.delayedRecordsMax', { config: { limits: { delayedRecordsMax: 2 } } }],
  ])('at %s, only new ids are rejected, until old ones expire', (limit, options) =>
    simulated(async ({ queue, jump, values }) => {
      const jobs = ['a', 'b', 'c', 'a'].map((id, i) => ({
        id,
        value: id + i,
        delayMs: 1_000,
        replace: true,
      }));
      const { results } = (await queue.addMany(jobs).catch((error) => error)) as AddManyError;
      expect(results.map((each) => each instanceof Error)).toEqual([false, false, true, false]);
      expect(String(results[2])).toContain(`${limit} (2)`);
      await jump(1_000);
      await jump(HOUR);
      await queue.add('c', { id: 'c' });
      expect(await values()).toEqual(['b1', 'a3', 'c']);
    }, options)(),
  );

  test(
    'changes that would break a delay topic are rejected',
    simulated(async ({ admin }) => {
      const alter = (topic: string, name: string, value: string) =>
        expect(admin.alterConfigs({ topic }, { [name]: value })).rejects;
      await alter(DELAYED, 'cleanup.policy', 'compact,delete').toThrow(/cleanup.policy=compact/);
      await alter(DELAYED, 'message.timestamp.type', 'CreateTime').toThrow(/LogAppendTime/);
      await alter(DELAYED, 'delete.retention.ms', '0').toThrow(/at least/);
      await alter(DELAYED, 'delay.targets', '').toThrow(/existing topic/);
      await alter('jobs', 'delay.targets', 'other').toThrow(/existing topic/);
      await expect(admin.createPartitions(DELAYED, 2)).rejects.toThrow(/exactly one partition/);
      const wide = {
        name: 'wide',
        partitions: 2,
        replicationFactor: 1,
        configs: { 'delay.targets': 'jobs' },
      };
      await expect(admin.createTopic(wide)).rejects.toThrow(/exactly one partition/);
    }),
  );
});

test(
  'scattered jobs are read ahead, and can still be canceled and replaced',
  simulated(async ({ queue, log, sleep, read, now }) => {
    const startMs = now();
    const jobs = Array.from({ length: 10_100 }, (_, i) => ({
      id: `${i}`,
      value: `${i}`,
      delayMs: i % 1_000 === 0 ? 7_000 : DAY,
    }));
    await queue.addMany(jobs);
    await sleep(4_000);
    const { logEndOffset } = log() as PartitionLog;
    const reads = vi.spyOn(log() as PartitionLog, 'read');
    await queue.cancel('0');
    await queue.add('new', { id: '1000', delayMs: 4_000, replace: true });
    await sleep(5_000);
    expect(reads.mock.calls.filter(([offset]) => offset < logEndOffset)).toEqual([]);
    const records = await read();
    expect(records.map(({ value }) => value)).toEqual([
      ...Array.from({ length: 9 }, (_, i) => `${i + 2}000`),
      'new',
    ]);
    expect(Number(records[0]?.headers['odradek.job.due']) - startMs).toSatisfy(
      (ms) => ms >= 7_000 && ms < 8_000,
    );
  }),
);

test(
  'a drain removes a job without a delay from the delay topic, although the clock of the client is behind',
  simulated(async ({ world, client, queue, stats }) => {
    // The target does not exist, so the job stays in the delay topic.
    const headers = { [H.ms]: '0', [H.target]: 'jobs.high' };
    await client.producer().send({ topic: DELAYED, key: 'due', value: 'due', headers });
    await queue.add('later', { delayMs: HOUR });
    world.node('client').wallOffsetMs -= 60_000;
    expect(await queue.drain()).toEqual({ count: 1 });
    expect(stats()).toMatchObject({ delayed: 1, blocked: 0 });
  }),
);
