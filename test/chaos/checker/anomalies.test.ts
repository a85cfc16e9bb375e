import { describe, expect, test } from 'vitest';
import { checkHistory } from '../../../chaos/checker/checker.ts';
import type { Anomaly, History } from '../../../chaos/checker/history.ts';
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

/** Minimal invalid histories, at least one for each rule of the checker. */
const BAD: readonly { readonly rule: Anomaly['rule']; readonly name?: string; readonly history: History }[] =
  [
    {
      rule: 'duplicate',
      name: 'a fourth copy of a record that was resent twice',
      history: [
        { type: 'resend', value: 'a' },
        { type: 'resend', value: 'a' },
        poll(
          'r',
          [0, 1, 2, 3].map((offset) => [offset, 'a'] as const),
        ),
      ],
    },
    {
      rule: 'duplicate',
      name: 'a third copy of a resent record',
      history: [
        { type: 'resend', value: 'a' },
        poll('r', [
          [0, 'a'],
          [1, 'a'],
          [2, 'a'],
        ]),
      ],
    },
    { rule: 'inconsistent offsets', history: [poll('r', [[0, 'a']]), poll('s', [[0, 'b']])] },
    {
      rule: 'inconsistent offsets',
      name: 'an acknowledgement against a poll',
      history: [send(0, 0, 'a'), poll('r', [[0, 'b']])],
    },
    {
      rule: 'duplicate',
      history: [
        poll('r', [
          [0, 'a'],
          [1, 'a'],
        ]),
      ],
    },
    { rule: 'lost write', history: [send(0, 0, 'a'), send(1, 1, 'b'), poll('r', [[1, 'b']])] },
    {
      rule: 'failed write seen',
      history: [
        { type: 'send', process: 'p', sequence: 0, partition: 't-0', value: 'a', outcome: 'failed' },
        poll('r', [[0, 'a']]),
      ],
    },
    {
      rule: 'failed write seen',
      name: 'of an aborted transaction (G1a)',
      history: [
        { type: 'send', process: 'p', sequence: 0, partition: 't-0', value: 'a', outcome: 'failed' },
        transaction(['a'], [], 'failed'),
        poll('r', [[0, 'a']]),
      ],
    },
    {
      rule: 'torn transaction',
      history: [transaction(['v0', 'v4'], [], 'unknown'), poll('final', ABCD, true)],
    },
    {
      rule: 'write cycle',
      name: '(G0)',
      history: [transaction(['v0', 'v2']), transaction(['v1']), poll('r', ABCD)],
    },
    {
      rule: 'circular information flow',
      name: '(G1c)',
      history: [
        transaction(['v0'], ['v2']),
        transaction(['v1']),
        transaction(['v2'], ['v0']),
        poll('r', ABCD),
      ],
    },
    {
      rule: 'poll skip',
      name: 'within a poll',
      history: [
        poll('all', ABCD),
        poll('r', [
          [0, 'v0'],
          [2, 'v2'],
        ]),
      ],
    },
    {
      rule: 'poll skip',
      name: 'between polls',
      history: [poll('all', ABCD), poll('r', [[0, 'v0']]), poll('r', [[2, 'v2']])],
    },
    {
      rule: 'non-monotonic poll',
      name: 'within a poll',
      history: [
        poll('r', [
          [1, 'v1'],
          [0, 'v0'],
        ]),
      ],
    },
    {
      rule: 'non-monotonic poll',
      name: 'between polls',
      history: [poll('r', [[1, 'v1']]), poll('r', [[0, 'v0']])],
    },
    { rule: 'non-monotonic send', history: [send(0, 1, 'a'), send(1, 0, 'b')] },
    { rule: 'unseen', history: [send(0, 0, 'a'), send(1, 1, 'b'), poll('final', [[0, 'a']], true)] },
    { rule: 'committed offset goes back', history: [commit('m', 3, 0, 1), commit('n', 2, 2, 3)] },
    {
      rule: 'owner starts elsewhere',
      name: 'before the commit',
      history: [poll('all', ABCD), commit('m', 2, 0, 1), owns('assigned', 'n', 2), poll('n', [[1, 'v1']])],
    },
    {
      rule: 'owner starts elsewhere',
      name: 'past the commit',
      history: [poll('all', ABCD), commit('m', 2, 0, 1), owns('assigned', 'n', 2), poll('n', [[3, 'v3']])],
    },
    {
      rule: 'owner starts elsewhere',
      name: 'past the start without a commit',
      history: [poll('all', ABCD), owns('assigned', 'n', 2), poll('n', [[3, 'v3']])],
    },
    {
      rule: 'two owners',
      history: [owns('assigned', 'm', 0), owns('assigned', 'n', 1), owns('revoked', 'm', 2)],
    },
    { rule: 'two owners', name: 'to the end', history: [owns('assigned', 'm', 0), owns('assigned', 'n', 1)] },
    {
      rule: 'read without owning',
      history: [owns('assigned', 'm', 0), owns('lost', 'm', 1), poll('m', [[0, 'v0']])],
    },
    {
      rule: 'moved by a restart',
      history: [
        named('a', owns('assigned', 'a/1', 0)),
        settled(10),
        named('a', owns('lost', 'a/1', 5)),
        named('b', owns('assigned', 'b/1', 14)),
      ],
    },
    {
      rule: 'moved by a restart',
      name: 'while the twin that took over has it',
      history: [
        named('a', owns('assigned', 'a/1', 0)),
        settled(10),
        named('a', owns('assigned', 'a/2', 1)),
        named('a', owns('lost', 'a/1', 2)),
        named('a', owns('lost', 'a/2', 15)),
        named('b', owns('assigned', 'b/1', 16)),
      ],
    },
    {
      rule: 'fenced member commits',
      history: [
        named('a', owns('assigned', 'a/1', 0)),
        named('a', owns('assigned', 'a/2', 1)),
        commit('a/1', 3, 2, 3),
        named('a', owns('lost', 'a/1', 4)),
      ],
    },
    { rule: 'prefix loss', history: [nodeLog('1', [0, 1, 2, 3]), nodeLog('2', [1, 2, 3])] },
    { rule: 'middle loss', history: [nodeLog('1', [0, 1, 2, 3]), nodeLog('2', [0, 1, 3])] },
    { rule: 'suffix loss', history: [nodeLog('1', [0, 1, 2, 3]), nodeLog('2', [0, 1, 2])] },
    {
      rule: 'suffix loss',
      name: 'of what was acknowledged',
      history: [send(0, 4, 'v4'), nodeLog('1', [0, 1, 2, 3])],
    },
    {
      rule: 'prefix loss',
      name: 'of a node whose log begins later',
      history: [nodeLog('1', [0, 1, 2, 3]), startingAt(2, nodeLog('2', [2, 3]))],
    },
    {
      rule: 'prefix loss',
      name: 'of a node whose log begins after every recorded log start',
      history: [nodeLog('1', [0, 1, 2, 3]), startingAt(3, nodeLog('2', [3])), logStart(1)],
    },
    {
      rule: 'two owners',
      name: 'in one generation',
      history: [
        inGeneration(5, owns('assigned', 'm', 0)),
        owns('revoked', 'm', 1),
        inGeneration(5, owns('assigned', 'n', 2)),
      ],
    },
    {
      rule: 'two owners',
      name: 'in one generation of a group that was removed before, while another group is removed',
      history: [
        { type: 'groupRemoved', group: 'g' },
        inGeneration(1, owns('assigned', 'm', 0)),
        owns('revoked', 'm', 1),
        { type: 'groupRemoved', group: 'other' },
        inGeneration(1, owns('assigned', 'n', 2)),
      ],
    },
    {
      rule: 'poll skip',
      name: 'of what was not deleted',
      history: [poll('all', ABCD), poll('r', [[0, 'v0']]), logStart(2), poll('r', [[3, 'v3']])],
    },
    {
      rule: 'poll skip',
      name: 'after a seek',
      history: [
        poll('all', ABCD),
        { type: 'reposition', reader: 'r', partitions: ['t-0'], offset: 1 },
        poll('r', [[2, 'v2']]),
      ],
    },
    {
      rule: 'poll skip',
      name: 'at the start of a final reader',
      history: [poll('all', ABCD), poll('f', ABCD.slice(1), true)],
    },
    {
      rule: 'non-monotonic poll',
      name: 'after a seek',
      history: [
        poll('all', ABCD),
        { type: 'reposition', reader: 'r', partitions: ['t-0'], offset: 2 },
        poll('r', [[1, 'v1']]),
      ],
    },
    {
      rule: 'unseen',
      name: 'although the log began later by then',
      history: [send(0, 2, 'a'), send(1, 3, 'b'), logStart(2), poll('final', [[2, 'a']], true)],
    },
    {
      rule: 'owner starts elsewhere',
      name: 'past what was deleted',
      history: [
        poll('all', ABCD),
        commit('m', 1, 0, 1),
        logStart(2),
        owns('assigned', 'n', 2),
        poll('n', [[3, 'v3']]),
      ],
    },
    {
      rule: 'committed offset goes back',
      name: 'long after it was set back',
      history: [isSet(0, 0, 1), commit('m', 3, 2, 3), commit('n', 2, 4, 5)],
    },
    { rule: 'log start beyond the high watermark', history: [logStart(5, 4)] },
    {
      rule: 'deleted too early',
      name: 'more records than requested',
      history: [expiredTo(3, { deletableEnd: 2 })],
    },
    {
      rule: 'deleted too early',
      name: 'records within retention.ms',
      history: [expiredTo(2, { age: { ms: 999, retentionMs: 1000 } })],
    },
    {
      rule: 'deleted too early',
      name: 'records within retention.bytes',
      history: [expiredTo(2, { size: { bytes: 999, retentionBytes: 1000 } })],
    },
    ...(['tombstone', 'committed offset', 'producer', 'job result'] as const).map((what) => ({
      rule: 'deleted too early' as const,
      name: `a ${what} within its retention`,
      history: [missing(what, 999, 1000)],
    })),
    {
      rule: 'log start beyond the high watermark',
      name: 'of a node',
      history: [startingAt(5, nodeLog('1', [], 4)), logStart(5)],
    },
    {
      rule: 'topics not linearizable',
      name: 'created twice',
      history: [created(0, 1, { topicId: '1' }), created(2, 3, { topicId: '2' })],
    },
    {
      rule: 'topics not linearizable',
      name: 'deleted twice',
      history: [created(0, 1), deleted(2, 3), deleted(4, 5)],
    },
    {
      rule: 'topics not linearizable',
      name: 'rejected because of a topic that was deleted',
      history: [created(0, 1), deleted(2, 3), created(4, 5, { outcome: 'failed', rejection: 'exists' })],
    },
    {
      rule: 'topics not linearizable',
      name: 'a deletion that finds none',
      history: [created(0, 1), deleted(2, 3, { outcome: 'failed', rejection: 'missing' })],
    },
    {
      rule: 'topics not linearizable',
      name: 'gone at the end',
      history: [created(0, 1, { topicId: '1' }), described(undefined, 2, true)],
    },
    {
      rule: 'topics not linearizable',
      name: 'another one at the end',
      history: [
        created(0, 1, { topicId: '1' }),
        deleted(2, 3),
        created(4, 5, { topicId: '2' }),
        described('1', 6, true),
      ],
    },
    { rule: 'topic from nowhere', history: [described('1', 0)] },
    {
      rule: 'topic from nowhere',
      name: 'from the future',
      history: [described('1', 0), created(1, 2, { topicId: '1' })],
    },
    {
      rule: 'topic from nowhere',
      name: 'two of one creation',
      history: [created(0, 1, { outcome: 'unknown' }), described('1', 2), described('2', 3)],
    },
    {
      rule: 'offsets not linearizable',
      name: 'an old one is fetched',
      history: [isSet(5, 0, 1), isSet(3, 2, 3), fetched(5, 4, 5)],
    },
    {
      rule: 'offsets not linearizable',
      name: 'one that was rejected is fetched',
      history: [isSet(5, 0, 1), isSet(3, 2, 3, 'failed'), fetched(3, 4, 5)],
    },
    {
      rule: 'offsets not linearizable',
      name: 'none is there any more',
      history: [isSet(5, 0, 1), fetched(undefined, 2, 3)],
    },
    {
      rule: 'offsets not linearizable',
      name: 'new, then old',
      history: [isSet(5, 0, 9), fetched(5, 1, 2), fetched(undefined, 3, 4)],
    },
    {
      rule: 'too wide to decide',
      history: [...Array.from({ length: 30 }, (_, offset) => isSet(offset, 0, 9)), fetched(-5, 10, 11)],
    },
  ];

describe('each invalid history has only its intended anomaly', () => {
  test.each(BAD)('$rule $name', ({ rule, history }) => {
    const rules = checkHistory(history).map((anomaly) => anomaly.rule);
    expect(new Set(rules)).toEqual(new Set([rule]));
  });

  test('a log start that nothing justifies excuses no loss', () => {
    const history = [
      send(0, 0, 'v0'),
      expiredTo(2, {}),
      startingAt(2, nodeLog('1', [2, 3])),
      poll('final', ABCD.slice(2), true),
    ];
    expect(checkHistory(history).map(({ rule }) => rule)).toEqual(
      expect.arrayContaining(['deleted too early', 'lost write', 'unseen', 'prefix loss']),
    );
  });

  test('every rule has an invalid history', () => {
    const rules: Record<Anomaly['rule'], true> = {
      'inconsistent offsets': true,
      duplicate: true,
      'lost write': true,
      'failed write seen': true,
      'torn transaction': true,
      'write cycle': true,
      'circular information flow': true,
      'poll skip': true,
      'non-monotonic poll': true,
      'non-monotonic send': true,
      unseen: true,
      'committed offset goes back': true,
      'owner starts elsewhere': true,
      'two owners': true,
      'read without owning': true,
      'moved by a restart': true,
      'fenced member commits': true,
      'prefix loss': true,
      'middle loss': true,
      'suffix loss': true,
      'log start beyond the high watermark': true,
      'deleted too early': true,
      'topics not linearizable': true,
      'topic from nowhere': true,
      'offsets not linearizable': true,
      'too wide to decide': true,
    };
    expect(new Set(BAD.map(({ rule }) => rule))).toEqual(new Set(Object.keys(rules)));
  });
});
