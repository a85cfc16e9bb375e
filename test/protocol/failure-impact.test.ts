import { expect, test } from 'vitest';
import { failureImpacts, impactTexts, type Redundancy } from '../../src/protocol/recovery/failure-impact.ts';

const topic = (name: string, isr: number[], minIsr = 1, queue?: string) => ({
  name,
  queue,
  partitions: [{ isr, minIsr }],
});
const textOf = (over: Partial<Redundancy>) =>
  impactTexts(
    failureImpacts({
      nodes: [1, 2, 3],
      voters: [1, 2, 3],
      topics: [],
      isGroup: (id) => id === 'my-app',
      ...over,
    }),
  ).map(({ title, lines }) => `${title}: ${lines.join(' ')}`);

test('spare in-sync replicas and voters leave no impact', () => {
  expect(textOf({ topics: [topic('a', [1, 2, 3], 2), topic('b', [1, 2])] })).toEqual([]);
  expect(textOf({ nodes: [1, 2, 3, 4], voters: [1, 2, 3, 4, 5] })).toEqual([]);
});

test('topics are named by what they belong to, with the worst effect', () => {
  const topics = [
    topic('emails.status', [1], 1, 'emails'),
    topic('emails', [1, 2], 2, 'emails'),
    topic('_schemas', [1]),
    topic('my-app-counts-changelog', [3]),
    topic('shop.source-state', [3]),
    topic('other-changelog', [3], 2),
  ];
  expect(textOf({ topics })).toEqual([
    'If node 1 fails: Stops, and loses data if the disk is lost: the schemas; queue emails.',
    'If node 2 fails: Stops accepting writes: queue emails.',
    'If node 3 fails: Stops, and loses data if the disk is lost: streams application my-app; source shop. Stops accepting writes: topic other-changelog.',
  ]);
});

test.each([
  [[1, 2, 3], [1], /^If node 1 fails: Stops, and loses .* quorum/],
  [[1, 2, 3], [1, 2], /^If node 1 or 2 fails: Stops accepting .* quorum/],
  [[2, 3], [1, 2, 3], /^If node 2 or 3 fails: Stops accepting .* quorum/],
  [[1, 2, 3], [1, 2, 3, 4], /^If node 1 or 2 or 3 fails/],
])('nodes %j are up, and %j vote', (nodes, voters, text) => {
  expect(textOf({ nodes, voters })).toEqual([expect.stringMatching(text)]);
});

test('a long list is shortened', () => {
  expect(textOf({ topics: [...'gfedcba'].map((name) => topic(name, [1])) })[0]).toContain(
    'topics a, b, c, d, e and 2 more.',
  );
});
