import { expect, test } from 'vitest';
import { linkTo, placeOf } from '../../src/console/route.ts';

test('any name survives a round trip through a link', () => {
  for (const name of ['orders', 'a/b', 'a?b=c', '50%', '<b>&', 'עברית', '#', '..']) {
    const query = { q: name, empty: '', none: undefined, from: 7 };
    expect(placeOf(linkTo(['topics', name], query))).toEqual({
      path: ['topics', name],
      query: { q: name, from: '7' },
    });
  }
});

test('the home page has no path, and malformed escapes are tolerated', () => {
  expect([placeOf(''), placeOf('#/')]).toEqual([
    { path: [], query: {} },
    { path: [], query: {} },
  ]);
  expect(placeOf('#/topics/50%').path).toEqual(['topics', '50%']);
});
