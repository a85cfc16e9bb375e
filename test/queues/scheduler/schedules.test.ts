import { describe, expect, test } from 'vitest';
import { DELAY_HEADER } from '../../../src/queues/protocol/delay-headers.ts';
import { all, DELAYED, simulated } from './support.ts';

const HOUR = 3_600_000;
const DAY = 24 * HOUR;
const ticksOf = (records: readonly { id: unknown }[]) =>
  records.map(({ id }) => Number(String(id).split('@')[1]));
const gapsOf = (ticks: readonly number[]) => [
  ...new Set(ticks.slice(1).map((tick, at) => tick - (ticks[at] ?? 0))),
];

test(
  'a schedule by interval keeps its phase through a restart and when it is declared again',
  simulated(async ({ queue, sleep, read, restart, now }) => {
    const startMs = now();
    await queue.schedule('poll', 'v', { everyMs: 700 });
    await sleep(1_000);
    await queue.schedule('poll', 'v', { everyMs: 700 });
    await restart();
    await sleep(2_000);
    expect(await all(queue.schedules())).toMatchObject([
      { id: 'poll', everyMs: 700, skipIfUnfinished: false },
    ]);
    await queue.unschedule('poll');
    const ticks = ticksOf(await read());
    expect(ticks[0]).toBeGreaterThanOrEqual(Math.floor(startMs) + 700);
    expect([ticks.length >= 4, gapsOf(ticks)]).toEqual([true, [700]]);
    await expect(queue.schedule('x', 'v', { everyMs: 700, cron: '* * * * *' })).rejects.toThrow('either');
    await expect(queue.schedule('x', 'v', { everyMs: 1 })).rejects.toThrow('everyMs must be');
  }),
);

describe('skipIfUnfinished', () => {
  const rule = { everyMs: 500, skipIfUnfinished: true };

  test(
    'adds one job while there is no worker, also across declarations and failovers',
    simulated(
      async ({ queue, sleep, values, restart }) => {
        for (let i = 0; i < 2; i++) {
          await queue.schedule('sync', 'v', rule);
          await sleep(1_500);
          await restart();
        }
        await sleep(1_500);
        expect(await values()).toEqual(['v']);
        let runs = 0;
        await queue.work(() => void runs++).ready();
        await sleep(5_000);
        expect(runs).toBeGreaterThan(3);
      },
      { nodes: 3 },
    ),
  );

  test(
    'waits for a job in a long backoff, but not for a dead letter',
    simulated(async ({ queue, sleep }) => {
      const attempts: number[] = [];
      const fail = ({ attempt }: { attempt: number }) => {
        attempts.push(attempt);
        throw new Error('down');
      };
      queue
        .work(fail, { attempts: 2, backoff: { type: 'fixed', delayMs: 12_000, jitter: 0 } })
        .on('failed', () => {});
      await queue.schedule('sync', 'v', rule);
      await sleep(18_000);
      expect(attempts).toEqual([1, 2, 1]);
    }),
  );

  test(
    'continues after its job was deleted',
    simulated(async ({ queue, admin, sleep, read }) => {
      await queue.schedule('sync', 'v', rule);
      await sleep(1_200);
      const [first] = await read();
      await admin.deleteRecords([{ topic: 'jobs', partition: 0, offset: 1 }]);
      await sleep(1_200);
      const ids = (await read()).map(({ id }) => id);
      expect([ids.length, ids.includes(first?.id)]).toEqual([1, false]);
    }),
  );

  test(
    'a producer cannot name the previous job',
    simulated(async ({ client }) => {
      const headers = { [DELAY_HEADER.everyMs]: '500', [DELAY_HEADER.previous]: 'a:0:0' };
      const sent = client.producer().send({ topic: DELAYED, key: 'k', value: 'v', headers });
      await expect(sent).rejects.toThrow('reserved for the broker');
    }),
  );

  test(
    'is rejected while an older node may lead',
    simulated(
      async ({ queue }) => {
        await expect(queue.schedule('sync', 'v', rule)).rejects.toThrow('require feature level 15');
      },
      { config: { catalogueVersion: 14 } },
    ),
  );
});

describe('a wrong clock', () => {
  test.each([DAY, -DAY])('that is off by %i ms for 3 s changes neither ticks nor delays', (stepMs) =>
    simulated(async ({ queue, world, sleep, read }) => {
      await queue.schedule('each', 'tick', { cron: '* * * * * *' });
      await queue.add('later', { delayMs: HOUR });
      await sleep(1_000);
      for (const node of world.nodes) node.wallOffsetMs += stepMs;
      const added = queue.add('soon', { delayMs: 1_000 });
      await sleep(3_000);
      for (const node of world.nodes) node.wallOffsetMs -= stepMs;
      await added;
      await sleep(4_000);
      await queue.unschedule('each');
      const records = await read();
      const ticks = ticksOf(records.filter(({ value }) => value === 'tick'));
      expect([ticks.length >= 8, gapsOf(ticks)]).toEqual([true, [1_000]]);
      expect(records.map(({ value }) => value).filter((value) => value !== 'tick')).toEqual(['soon']);
    })(),
  );

  test.each(['jump', 'restart'])('that was ahead for longer stops no schedule after a %s', (how) =>
    simulated(async ({ queue, world, jump, restart, sleep, now }) => {
      await queue.schedule('cron', 'v', { cron: '* * * * *' });
      await queue.schedule('daily', 'v', { everyMs: DAY });
      await queue.schedule('interval', 'v', { everyMs: 50_000 });
      await jump(DAY + 60_000);
      if (how === 'jump') await jump(-DAY);
      else {
        for (const node of world.nodes) node.wallOffsetMs -= DAY;
        await restart();
        await sleep(DAY / 1000);
      }
      await sleep(2_500);
      const hours = (await all(queue.schedules())).map(
        ({ id, at }) => `${id} ${Math.round((at - now()) / HOUR)}`,
      );
      // The daily tick has fired early, and does not fire again.
      expect(hours.sort()).toEqual(['cron 0', 'daily 48', 'interval 0']);
    })(),
  );
});
