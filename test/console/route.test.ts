import { expect, test } from 'vitest';
import { linkTo, parseRoute } from '../../src/console/route.ts';

test('any name survives a round trip through a link', () => {
  for (const name of ['orders', 'a/b', 'a?b=c', '50%', '<b>&', 'עברית', '#', '..']) {
    const query = { q: name, empty: '', none: undefined, from: 7 };
    expect(parseRoute(linkTo(['topics', name], query))).toEqual({
      path: ['topics', name],
      query: { q: name, from: '7' },
    });
  }
});

test('the home page has no path, and malformed escapes are tolerated', () => {
  expect([parseRoute(''), parseRoute('#/')]).toEqual([
    { path: [], query: {} },
    { path: [], query: {} },
  ]);
  expect(parseRoute('#/topics/50%').path).toEqual(['topics', '50%']);
});
