import { expect, test } from 'vitest';
import { LruMap } from '../../../src/core/platform/lru-map.ts';

function start(weightMax: number) {
  const evicted: string[] = [];
  return { evicted, map: new LruMap<string, number>(weightMax, (key) => evicted.push(key)) };
}

test('the least recently used entry is evicted, and only get and set count as use', () => {
  const { map, evicted } = start(3);
  for (const key of ['a', 'b', 'c']) map.set(key, 1);
  expect([map.get('a'), map.peek('b'), map.has('b'), map.get('x')]).toEqual([1, 1, true, undefined]);
  for (const key of ['d', 'e', 'f']) map.set(key, 2);
  expect(evicted).toEqual(['b', 'c', 'a']);
  expect(map.has('a')).toBe(false);
});

test('replacing and deleting adjust the weight, and are no evictions', () => {
  const { map, evicted } = start(10);
  map.set('a', 1, 4);
  map.set('b', 1, 4);
  map.set('b', 2, 6);
  expect([map.weight, map.get('b')]).toEqual([10, 2]);
  map.delete('a');
  map.delete('a');
  expect([map.weight, evicted]).toEqual([6, []]);
});

test('an entry above the limit is kept alone', () => {
  const { map, evicted } = start(10);
  map.set('a', 1, 0);
  map.set('large', 1, 11);
  expect([map.weight, evicted]).toEqual([11, ['a']]);
  map.set('b', 1, 1);
  expect([map.weight, evicted]).toEqual([1, ['a', 'large']]);
});

test('evictTo evicts no more than necessary, and may empty the map', () => {
  const { map, evicted } = start(10);
  for (const key of ['a', 'b', 'c']) map.set(key, 1, 3);
  map.evictTo(9);
  map.evictTo(6);
  expect(evicted).toEqual(['a']);
  map.evictTo(0);
  expect([map.weight, evicted]).toEqual([0, ['a', 'b', 'c']]);
});
