import { expect, test } from 'vitest';
import { Prng } from '../../../../chaos/sim/prng.ts';
import { type Ranked, RankedList } from '../../../../src/queues/jobs/claims/ranked-list.ts';

const compare = (a: Ranked, b: Ranked) => a.rank - b.rank || a.order - b.order;

test.each([1, 5, 1_000])(
  'a list with %i ranks behaves like a sorted array as it grows and empties',
  (ranks) => {
    const random = new Prng(`${ranks}`);
    const list = new RankedList<Ranked>();
    const model: Ranked[] = [];
    for (let step = 1; step < 2_000 || model.length > 0; step++) {
      if (model.length === 0 || random.chance(step < 2_000 ? 0.8 : 0.2)) {
        const item = { rank: random.between(1, ranks), order: random.chance(0.3) ? -step : step };
        list.add(item);
        model.splice(model.filter((each) => compare(each, item) < 0).length, 0, item);
      } else list.delete(model.splice(random.pick([0, random.between(0, model.length - 1)]), 1)[0] as Ranked);
      expect(list.first).toBe(model[0]);
      if (step % 40 !== 0) continue;
      const place = { rank: random.between(0, ranks + 1), order: random.between(-step, step) };
      const [start, end] = [random.between(0, model.length), random.between(0, model.length + 5)];
      expect(list.size).toBe(model.length);
      expect(list.countBefore(place.rank, place.order)).toBe(
        model.filter((each) => compare(each, place) < 0).length,
      );
      expect(list.slice(start, end)).toEqual(model.slice(start, end));
      expect([...list.walk(place.rank)]).toEqual(model.filter(({ rank }) => rank >= place.rank));
    }
  },
);

test('a walk visits each item once while the items are deleted', () => {
  const list = new RankedList<Ranked>();
  const items = Array.from({ length: 1_000 }, (_, order) => ({ rank: 0, order }));
  for (const item of items) list.add(item);
  const visited: Ranked[] = [];
  for (const item of list.walk()) {
    visited.push(item);
    if (item.order % 300 !== 0) list.delete(item);
  }
  expect([visited, list.size]).toEqual([items, 4]);
});
