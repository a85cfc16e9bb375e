import { expect, test } from 'vitest';
import { ratesBetween } from '../../src/console/cluster/throughput.ts';
import {
  configsOf,
  filterTopics,
  meaningOf,
  nameProblem,
  storedConfigsText,
  topicRows,
} from '../../src/console/topics/topic-rows.ts';

const topic = (
  name: string,
  { leader = 1 as number | undefined, isr = [1, 2], isInternal = false } = {},
) => ({
  name,
  topicId: name,
  isInternal,
  partitions: [0, 1].map((partition) => ({
    partition,
    leader,
    leaderEpoch: 0,
    replicas: [1, 2],
    isr,
    offlineReplicas: [],
    eligibleLeaderReplicas: [],
  })),
});
const TOPICS = [
  topic('orders-eu'),
  topic('Orders-us', { isr: [1] }),
  topic('_schemas', { isInternal: true }),
  { ...topic('dead'), partitions: topic('dead').partitions.map((each) => ({ ...each, leader: undefined })) },
];
const log = (startOffset: number, endOffset: number) => ({ startOffset, endOffset, sizeBytes: 100 });
const ends = { atMs: 0, topics: new Map([['orders-eu', [log(5, 10), log(0, 7)]]]) };
const rows = topicRows(TOPICS, ends, {
  byTopic: new Map([['orders-eu', { records: 3, bytes: 1 }]]),
  byNode: new Map(),
});

test('a row sums up the partitions of a topic', () => {
  expect(rows[0]).toMatchObject({
    leaders: [1, 1],
    replicas: 2,
    records: 12,
    bytes: 200,
    recordsPerSecond: 3,
  });
  expect(rows.map(({ state }) => state)).toEqual(['ok', 'under-replicated', 'ok', 'offline']);
  expect(rows[1]?.records).toBeUndefined();
});

test('a rate is unknown, not zero, until the topic has been sampled twice', () => {
  expect(topicRows(TOPICS, ends, undefined)[0]?.recordsPerSecond).toBeUndefined();
  const idle = ratesBetween(ends, { ...ends, atMs: 2_000 }, () => 1);
  expect(topicRows(TOPICS.slice(0, 2), ends, idle).map((row) => row.recordsPerSecond)).toEqual([
    0,
    undefined,
  ]);
});

test('topics are found by words, by their problems, and apart from internal ones', () => {
  const found = (...[words, shown]: [string, 'all' | 'problems' | 'internal']) =>
    filterTopics(rows, words, shown).map(({ name }) => name);
  expect(found('', 'all')).toEqual(['orders-eu', 'Orders-us', 'dead']);
  expect(found(' us ord', 'all')).toEqual(['Orders-us']);
  expect(found('', 'problems')).toEqual(['Orders-us', 'dead']);
  expect(found('', 'internal')).toEqual(['_schemas']);
});

test('invalid topic names and configs are detected', () => {
  expect(['', 'a.b_c-1'].map(nameProblem)).toEqual([undefined, undefined]);
  for (const name of ['..', 'a b', 'ä', 'x'.repeat(250)])
    expect(nameProblem(name), name).toBeTypeOf('string');
  expect(configsOf('\n retention.ms = 5 \ncleanup.policy=compact,delete')).toEqual({
    'retention.ms': '5',
    'cleanup.policy': 'compact,delete',
  });
  expect(() => configsOf('retention.ms')).toThrow('"retention.ms" is not key=value');
});

test('large values are formatted with units', () => {
  const said = (name: string, value: string) => meaningOf({ name, value });
  expect(said('retention.ms', '604800000')).toBe('7 days');
  expect(said('segment.bytes', '1073741824')).toBe('1.1 GB');
  for (const value of ['-1', '500', '9223372036854775807', 'sync'])
    expect(said('retention.ms', value), value).toBeUndefined();
});

test('a new topic like a restored one gets its implied configs too', () => {
  const text = storedConfigsText([
    { name: 'cleanup.policy', value: 'compact', source: 'static-broker' },
    { name: 'segment.ms', value: '5', source: 'topic' },
    { name: 'flush', value: 'sync', source: 'default' },
  ]);
  expect(text).toBe('cleanup.policy=compact\nsegment.ms=5');
});
