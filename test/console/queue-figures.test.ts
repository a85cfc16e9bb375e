import { expect, test } from 'vitest';
import type { QueueDescription } from '../../src/client/index.ts';
import { currently, figureText, queueProblems } from '../../src/console/queues/figures.ts';

const queue = (name: string, more: Partial<QueueDescription> = {}) =>
  ({
    name,
    paused: false,
    waiting: 0,
    retrying: 0,
    dead: 0,
    workers: 0,
    uncounted: [],
    problems: [],
    ...more,
  }) as QueueDescription;

test('a queue that keeps up, or has nothing to do, is no problem', () => {
  expect(
    queueProblems([queue('idle'), queue('busy', { waiting: 9, workers: 1 }), queue('off', { paused: true })]),
  ).toEqual([]);
});

test('each kind of problem is one warning for all of its queues', () => {
  const problems = queueProblems([
    ...['a', 'b', 'c', 'd'].map((name) => queue(name, { waiting: 2 })),
    queue('paused', { waiting: 1, paused: true, dead: 5 }),
    queue('unknown', { waiting: 1, uncounted: ['workers'], problems: ['The workers could not be counted'] }),
  ]);
  expect(problems.map(({ what, at }) => [what, at?.join('/')])).toEqual([
    ['8 jobs waiting without a worker: a, b, c and 1 more', 'queues'],
    ['1 job waiting in a paused queue: paused', 'queues/paused'],
    ['1 queue with problems: unknown', 'queues/unknown'],
    ['5 dead letters: paused', 'queues/paused/dead'],
  ]);
});

test('an incomplete count is never shown as a number', () => {
  const partial = queue('a', { waiting: 3, dead: 2, uncounted: ['waiting'] });
  expect([figureText(partial, 'waiting'), figureText(partial, 'dead')]).toEqual(['–', '2']);
  expect([currently(partial, 'waiting', 'dead'), currently(partial, 'dead')]).toEqual(['', ' (currently 2)']);
});
