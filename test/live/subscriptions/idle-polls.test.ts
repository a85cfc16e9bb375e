import { afterEach, expect, test, vi } from 'vitest';
import { Leaders } from '../../../src/live/subscriptions/leaders.ts';
import { simulated, TOPIC } from './support.ts';

afterEach(() => void vi.restoreAllMocks());

test(
  'a node polls an idle partition every 10 s, and its readers get a record at once',
  simulated(
    async ({ leaderId, send, sleep, subscribe }) => {
      await send('first');
      const reader = await subscribe({}, (leaderId() % 3) + 1);
      await sleep(2_000);
      const polls = vi.spyOn(Leaders.prototype, 'fetch');
      await sleep(32_000);
      expect(polls).toHaveBeenCalledTimes(3);
      await send('second');
      await sleep(50);
      expect(reader.values).toEqual(['first', 'second']);
    },
    { nodes: 3 },
  ),
);

test(
  'a table that joins idle readers learns of deleted records within two seconds, and the polls slow down when it leaves',
  simulated(async ({ admin, send, sleep, subscribe }) => {
    for (const key of ['a', 'b']) await send(key);
    await subscribe();
    await sleep(2_000);
    const table = await subscribe({ isTable: true });
    for (const offset of [1, 2]) {
      await sleep();
      await admin.deleteRecords([{ topic: TOPIC, partition: 0, offset }]);
      await sleep(2_050);
      expect(table.last[0]?.logStartOffset).toBe(offset);
      await sleep(10_000);
    }
    table.rpc.close();
    await sleep(2_000);
    const polls = vi.spyOn(Leaders.prototype, 'fetch');
    await sleep(20_000);
    expect(polls).toHaveBeenCalledTimes(2);
  }),
);

test(
  'idle readers continue at the next leader without waiting for the poll of a silent one',
  simulated(
    async ({ cluster, leaderId, send, sleep, subscribe, world }) => {
      const id = leaderId();
      const reader = await subscribe({}, (id % 3) + 1);
      await sleep(2_000);
      const names = cluster.nodes.map(({ machine }) => machine.name);
      const leader = cluster.member(id).machine.name;
      world.network.cut(leader, [...names.filter((name) => name !== leader), 'client']);
      await sleep(5_000);
      await send('after');
      await sleep(50);
      expect([reader.values, reader.errors]).toEqual([['after'], []]);
    },
    { nodes: 3 },
  ),
);
