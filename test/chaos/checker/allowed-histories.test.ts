import { describe, expect, test } from 'vitest';
import { checkHistory } from '../../../chaos/checker/checker.ts';
import type { History, Transaction } from '../../../chaos/checker/history.ts';
import {
  ABCD,
  commit,
  created,
  deleted,
  described,
  expiredTo,
  fetched,
  inGeneration,
  isSet,
  logStart,
  missing,
  named,
  nodeLog,
  owns,
  poll,
  send,
  settled,
  startingAt,
  transaction,
} from './operations.ts';

describe('unusual histories that are valid', () => {
  test.each([
    ['an empty history', []],
    [
      'a reader that was repositioned',
      [
        poll('r', [[2, 'v2']]),
        { type: 'reposition', reader: 'r', partitions: ['t-0'] },
        poll('r', [[0, 'v0']]),
      ],
    ],
    [
      'offsets that gap for everybody',
      [
        poll('r', [
          [0, 'a'],
          [7, 'b'],
        ]),
        poll('s', [
          [0, 'a'],
          [7, 'b'],
        ]),
      ],
    ],
    [
      'writes of transactions that interleave, as Kafka lets them',
      [
        { ...(transaction(['v0', 'v2']) as Transaction), isAlone: false },
        { ...(transaction(['v1']) as Transaction), isAlone: false },
        poll('r', ABCD),
      ],
    ],
    [
      'a transaction without a response that is there, and one that is not',
      [
        transaction(['v0', 'v1'], [], 'unknown'),
        transaction(['v4', 'v5'], ['v0'], 'unknown'),
        poll('final', ABCD, true),
      ],
    ],
    [
      'a write without a response that is there',
      [
        { type: 'send', process: 'p', sequence: 0, partition: 't-0', value: 'v0', outcome: 'unknown' },
        poll('final', [[0, 'v0']], true),
      ],
    ],
    [
      'an owner that was replaced and learned of it later',
      [owns('assigned', 'm', 0), owns('assigned', 'n', 1), owns('lost', 'm', 2)],
    ],
    [
      'a static member that is back in the generation of its predecessor',
      [
        inGeneration(5, named('a', owns('assigned', 'a/1', 0))),
        named('a', owns('lost', 'a/1', 1)),
        inGeneration(5, named('a', owns('assigned', 'a/2', 2))),
        commit('a/2', 3, 3, 4),
      ],
    ],
    [
      'a generation that repeats after the group was removed',
      [
        inGeneration(1, owns('assigned', 'm', 0)),
        { type: 'groupRemoved', group: 'g' },
        owns('lost', 'm', 1),
        inGeneration(1, owns('assigned', 'n', 2)),
      ],
    ],
    [
      'a commit that was under way when another process took the name over',
      [
        named('a', owns('assigned', 'a/1', 0)),
        named('a', owns('assigned', 'a/2', 2)),
        commit('a/1', 3, 1, 3),
        named('a', owns('lost', 'a/1', 4)),
      ],
    ],
    [
      'a partition of a static member that was away for too long, and others that move because of it',
      [
        named('a', owns('assigned', 'a/1', 0)),
        settled(10),
        named('a', owns('lost', 'a/1', 5)),
        named('b', owns('assigned', 'b/1', 15)),
        named('b', owns('revoked', 'b/1', 16)),
        named('a', owns('assigned', 'a/2', 17)),
      ],
    ],
    [
      'a partition of a static member that was cut off for too long, and learns of it later',
      [
        named('a', owns('assigned', 'a/1', 0)),
        settled(10),
        named('b', owns('assigned', 'b/1', 50)),
        named('a', owns('lost', 'a/1', 51)),
      ],
    ],
    ['commits that overlap and end in the other order', [commit('m', 3, 0, 5), commit('m', 2, 1, 6)]],
    [
      'an owner that starts at a commit whose answer came late',
      [
        poll('all', ABCD),
        commit('m', 1, 0, 1),
        owns('assigned', 'n', 4),
        poll('n', [[3, 'v3']]),
        commit('m', 3, 2, 9),
      ],
    ],
    [
      'a node that deleted what it was told to, before another',
      [nodeLog('1', [0, 1, 2, 3]), startingAt(2, nodeLog('2', [2, 3])), logStart(2)],
    ],
    [
      'records past retention.ms',
      [
        nodeLog('1', [0, 1, 2, 3]),
        startingAt(2, nodeLog('2', [2, 3])),
        expiredTo(2, { age: { ms: 1000, retentionMs: 1000 } }),
      ],
    ],
    ['records beyond retention.bytes', [expiredTo(2, { size: { bytes: 1000, retentionBytes: 1000 } })]],
    ['a tombstone past its retention', [missing('tombstone', 1000, 1000)]],
    [
      'records that were deleted before anybody saw them',
      [
        send(0, 0, 'v0'),
        poll('r', [[1, 'v1']]),
        logStart(3),
        poll('r', [[3, 'v3']]),
        poll('s', [[3, 'v3']]),
        poll('final', ABCD.slice(3), true),
      ],
    ],
    [
      'an owner that begins where the log does',
      [
        poll('all', ABCD),
        commit('m', 1, 0, 1),
        logStart(3),
        owns('assigned', 'n', 2),
        poll('n', [[3, 'v3']]),
      ],
    ],
    [
      'a commit below one that was set back since',
      [commit('m', 3, 0, 1), isSet(0, 2, 3), commit('n', 2, 4, 5)],
    ],
    [
      'one generation after another',
      [
        inGeneration(5, owns('assigned', 'm', 0)),
        owns('revoked', 'm', 1),
        inGeneration(6, owns('assigned', 'n', 2)),
      ],
    ],
    [
      'a creation without a response that took effect late',
      [
        created(0, 1, { outcome: 'unknown' }),
        deleted(2, 3, { outcome: 'failed', rejection: 'missing' }),
        created(4, 5, { outcome: 'failed', rejection: 'exists' }),
        described('1', 6, true),
      ],
    ],
    [
      'a creation without a response that never was',
      [created(0, 1, { outcome: 'unknown' }), created(2, 3, { topicId: '2' }), described('2', 4, true)],
    ],
    [
      'a node that lags behind',
      [
        created(0, 1, { topicId: '1' }),
        described(undefined, 2),
        deleted(3, 4, { topicId: '1' }),
        described('1', 5),
      ],
    ],
    [
      'offsets fetched while they are set',
      [
        isSet(5, 0, 9),
        fetched(undefined, 1, 2),
        fetched(5, 3, 4),
        isSet(7, 10, 11, 'unknown'),
        fetched(5, 12, 13),
      ],
    ],
  ] as [string, History][])('%s', (_, history) => {
    expect(checkHistory(history)).toEqual([]);
  });
});
