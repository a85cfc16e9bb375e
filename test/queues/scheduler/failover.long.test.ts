import { expect, test } from 'vitest';
import { DELAY_HEADER as H } from '../../../src/queues/protocol/delay-headers.ts';
import { all, DELAYED, simulated } from './support.ts';

test(
  'a cancel or a replacement that races with the move is never lost',
  simulated(
    async ({ queue, now, sleep, values, restart }) => {
      const at = now() + 500;
      const ids = Array.from({ length: 80 }, (_, i) => `${i}`);
      await queue.addMany(ids.map((id) => ({ id, value: id, at })));
      const canceled = await Promise.all(
        ids.map(async (id, i) => {
          await sleep(at - now() - 10 + i);
          if (i % 2 === 0) return await queue.cancel(id);
          await queue.add('replacement', { id, delayMs: 3_600_000, replace: true });
          return undefined;
        }),
      );
      expect(new Set(canceled)).toEqual(new Set([true, false, undefined]));
      await restart();
      const delivered = (await values()).filter((value) => Number(value) % 2 === 0);
      expect(delivered).toEqual(ids.filter((_, i) => canceled[i] === false));
      expect(await all(queue.delayed())).toHaveLength(40);
    },
    { nodes: 3 },
  ),
);

test.each([
  ['killed', 0],
  ['killed', 8],
  ['paused', 0],
  ['paused', 8],
] as const)(
  'jobs and ticks are delivered once and in order if the leader is %s %i ms after a claim',
  (fault, afterMs) =>
    simulated(
      async ({ queue, cluster, leader, log, sleep, read, now }) => {
        await queue.schedule('tick', 'tick', { cron: '* * * * * *' });
        const jobs = Array.from({ length: 10 }, (_, i) => ({ value: `${i}`, delayMs: 300 + 50 * i }));
        await queue.addMany(jobs);
        const endOffset = log()?.logEndOffset;
        while (log()?.logEndOffset === endOffset) await sleep(1);
        await sleep(afterMs);
        const member = leader();
        if (fault === 'killed') cluster.kill(member, 'process');
        else member.machine.pause();
        await sleep(fault === 'killed' ? 2_000 : 8_000);
        expect(leader()).not.toBe(member);
        if (fault === 'killed') cluster.start(member);
        else member.machine.resume();
        await sleep(2_000);
        const endMs = now();
        await queue.unschedule('tick');
        const records = await read();
        expect(records.filter(({ value }) => value !== 'tick').map(({ value }) => value)).toEqual(
          jobs.map(({ value }) => value),
        );
        const ticks = records.filter(({ value }) => value === 'tick').map(({ id }) => Number(id?.slice(5)));
        expect(ticks).toEqual(ticks.map((_, i) => (ticks[0] ?? 0) + 1_000 * i));
        expect(ticks.at(-1)).toBeGreaterThan(endMs - 1_500);
      },
      { nodes: 3, seed: 1 + afterMs },
    )(),
);

test(
  'a target that goes offline during a move holds up only its own records',
  simulated(
    async ({ admin, client, cluster, queue, leader, log, sleep, values }) => {
      await admin.createTopic({ name: 'other', partitions: 1, replicationFactor: 1 });
      const member = cluster.member(
        cluster.controller?.node?.store.image.topicByName('other')?.partitions[0]?.leader ?? -1,
      );
      expect(member).not.toBe(leader());
      await client
        .producer()
        .send({ topic: DELAYED, key: 'a', value: 'late', headers: { [H.ms]: '300', [H.target]: 'other' } });
      while (log()?.logEndOffset === 1) await sleep(1);
      cluster.kill(member, 'process');
      await queue.add('unrelated', { delayMs: 1 });
      await sleep(2_000);
      expect(await values()).toEqual(['unrelated']);
      cluster.start(member);
      await sleep(3_000);
      expect(await values('other')).toEqual(['late']);
    },
    { nodes: 3 },
  ),
);
