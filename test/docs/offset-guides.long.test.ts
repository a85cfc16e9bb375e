/** Runs the examples of consume.md on commits, start positions and seeks. */

import { describe, expect, test, vi } from 'vitest';
import { json, OffsetResetError } from '../../src/client/node.ts';
import { block, failing, type Order, promisedOutput, range, shop, table } from './guide-examples.ts';

const HOUR_MS = 3_600_000;
const example = (heading: string) => block('consume', heading);

/** Starts a cluster whose orders 1 and 2 are two hours old, and whose orders 3 and 4 are new. */
async function shopWithOldOrders() {
  const started = await shop(0);
  const timestamp = Date.now() - 2 * HOUR_MS;
  const old = [1, 2].map((amount) => ({ topic: 'orders', value: { amount }, timestamp }));
  await started.own.producer({ value: json() }).sendMany(old);
  await started.write([3, 4]);
  return started;
}

describe('commits', () => {
  test('a restart continues at the committed offset, not at the current one', async () => {
    const { own, fragment } = await shop(9);
    const code = example('Current offset');
    const { printed, done, stop } = fragment(code);
    await done;
    await stop();
    expect([printed, promisedOutput(code)]).toEqual([['3 6'], ['3 6']]);
    const successor = own.consumer({ group: 'audit', autoCommit: false });
    await successor.assign('orders');
    expect((await successor.poll(30_000))[0].offset).toBe(3);
  });

  test.each(['Commit manually', 'Commit in the background', 'Combine'])(
    '%s: the loop commits what it has stored, and nothing that has failed',
    async (heading) => {
      const { fragment, write, committed } = await shop(3);
      const app = failing({ 4: 1 });
      const stopping = new AbortController();
      const start = () => fragment(example(heading), { ...app, signal: stopping.signal });
      const first = start();
      await expect.poll(() => committed()).toBe(3);
      await write([4, 5, 6]);
      await expect(first.done).rejects.toThrow('cannot store 4');
      expect(await committed()).toBe(3);
      const second = start();
      await expect.poll(() => app.stored).toContain(6);
      stopping.abort();
      await second.done;
      expect([app.stored, await committed(), first.printed, second.printed]).toEqual([range(6), 6, [], []]);
    },
  );

  /** Runs a loop for one poll, with a consumer that the test can reach. */
  async function onePoll() {
    const { own, fragment, committed } = await shop(3);
    const consumer = own.consumer({ group: 'billing', value: json(), autoCommit: false });
    const stopping = new AbortController();
    const run = (heading: string, meanwhile = async () => {}) =>
      fragment(example(heading), {
        client: { consumer: () => consumer },
        signal: stopping.signal,
        insertRows: () => meanwhile().then(() => stopping.abort()),
      });
    return { consumer, run, committed };
  }

  test('the callback of commitAsync gets the error of a failed commit', async () => {
    const { consumer, run, committed } = await onePoll();
    const { printed } = run('Commit in the background', () => consumer.close());
    await expect.poll(() => printed).toEqual([expect.stringMatching(/^The commit failed: .*closed/)]);
    expect(await committed()).toBeUndefined();
  });

  test('the final commitSync makes up for a lost commitAsync', async () => {
    const { consumer, run, committed } = await onePoll();
    const commitAsync = vi.spyOn(consumer, 'commitAsync').mockImplementation(() => {});
    await run('Combine').done;
    expect([commitAsync.mock.calls.length, await committed()]).toEqual([1, 3]);
  });

  test('a handler commits its own record before the next one starts', async () => {
    const { fragment, committed } = await shop(3);
    const seen: (number | undefined)[] = [];
    const charge = async () => seen.push(await committed());
    const { stop } = fragment(example('Commit a specific offset'), { charge });
    await expect.poll(() => committed()).toBe(3);
    await stop();
    expect(seen.slice(1)).toEqual([1, 2]);
  });
});

describe('where to start', () => {
  test('each value of autoOffsetReset starts a new group where the table says', async () => {
    const { own } = await shopWithOldOrders();
    const [, ...rows] = table('consume', 'Choose where to start');
    const starts = [];
    for (const [index, [value]] of rows.entries()) {
      const autoOffsetReset = new Function(`return ${value}`)();
      await using consumer = own.consumer({ group: `new-${index}`, autoOffsetReset });
      await consumer.assign('orders');
      const start = await consumer.position({ topic: 'orders', partition: 0 }).catch((error) => error);
      starts.push([value, start]);
    }
    expect(starts).toEqual([
      ["'earliest'", 0],
      ["'latest'", 4],
      ['{ durationMs: 3_600_000 }', 2],
      ["'by_duration:PT1H'", 2],
      ["'none'", expect.any(OffsetResetError)],
    ]);
  });

  test('seek reads from a specific offset', async () => {
    const { fragment } = await shop(5);
    const code = example('Read from a specific offset');
    const { printed, done } = fragment(code);
    await done;
    expect([printed, promisedOutput(code)]).toEqual([['2'], ['2']]);
  });

  test('a member continues at the offset in its own database', async () => {
    const { fragment, write, committed } = await shop(3);
    const stored: number[] = [];
    let next: number | undefined;
    const database = {
      loadOffset: async () => next,
      saveWithOffset: ({ amount }: Order, _topic: string, _partition: number, offset: number) => {
        stored.push(amount);
        next = offset;
      },
    };
    for (const last of [3, 4]) {
      const { stop } = fragment(example('Seek in a consumer group'), database);
      await expect.poll(() => stored).toContain(last);
      await stop();
      await write([last + 1]);
    }
    expect([stored, await committed('ledger')]).toEqual([range(4), undefined]);
  });

  test('a group that has committed everything replays the last hour', async () => {
    const { own, fragment } = await shopWithOldOrders();
    const earlier = own.consumer({ group: 'billing' });
    await earlier.commitSync([{ topic: 'orders', partition: 0, offset: 4 }]);
    const app = failing();
    const { stop } = fragment(example('Replay from a point in time'), { rebuildReport: app.charge });
    await expect.poll(() => app.stored).toContain(4);
    await stop();
    expect(app.stored).toEqual([3, 4]);
  });
});
