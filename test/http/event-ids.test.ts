import { expect, test } from 'vitest';
import { EventIds } from '../../src/http/checkpoints.ts';
import { cursorText, parseCursor } from '../../src/http/cursor.ts';
import type { Position } from '../../src/live/subscriptions/delivery.ts';

const topicId = 'A'.repeat(22);

/** Follows records in a fixed pseudo-random order with several readers, each of which joins a little later. */
async function simulate(partitions: number, readers: number, records: number) {
  const stored: string[] = [];
  const checkpoints = {
    period: 0,
    save(cursor: Parameters<typeof cursorText>[0]) {
      const text = cursorText(cursor);
      if (!stored.includes(text)) stored.push(text);
      return Promise.resolve(`${stored.indexOf(text)}.${'h'.repeat(16)}`);
    },
  };
  const positionsOf = (id: string): [number, Position][] => {
    const { checkpoint, positions } = parseCursor(id);
    return [...(checkpoint ? positionsOf(stored[Number.parseInt(checkpoint, 10)] ?? '') : []), ...positions];
  };
  const positions = new Map(
    Array.from({ length: partitions }, (_, at) => [at, { offset: 0, leaderEpoch: 0 }]),
  );
  const streams = Array.from({ length: readers }, () => new EventIds(checkpoints));
  let idBytesMax = 0;
  for (let at = 0, seed = 1; at < records; at++) {
    seed = (seed * 48_271) % 2_147_483_647;
    const partition = seed % partitions;
    positions.set(partition, { offset: (positions.get(partition)?.offset ?? 0) + 1, leaderEpoch: 0 });
    for (const ids of streams.slice(0, at + 1)) {
      const id = await ids.after(partition, { topicId, positions });
      idBytesMax = Math.max(idBytesMax, id.length);
      if (at % 499 === 0) expect(new Map(positionsOf(id))).toEqual(positions);
    }
  }
  return { idBytesMax, storedPerRecord: stored.join('').length / records };
}

test.each([40, 400])(
  'with %i partitions, a record costs few bytes on the wire and on disk',
  async (count) => {
    const { idBytesMax, storedPerRecord } = await simulate(count, 1, 3000);
    expect(idBytesMax).toBeLessThan(200);
    expect(storedPerRecord).toBeLessThan(30);
  },
);

test('readers that join at different times soon share their checkpoints', async () => {
  const [one, many] = [await simulate(100, 1, 5000), await simulate(100, 10, 5000)];
  expect(many.storedPerRecord).toBeLessThan(3 * one.storedPerRecord);
});
