/** Topics keep the time header and the progress records of sources and streams applications. */

import { expect, test } from 'vitest';
import { SourceProgress } from '../../src/connectors/sources/progress.ts';
import {
  parseProgress,
  progressTopicOf,
  stampHeader,
  stampOf,
  topicProgressRecord,
} from '../../src/core/protocol/reading/progress.ts';
import { TestDriver } from '../../src/streams/index.ts';

const TOPIC = 'shop.public.orders';
const HASH = 'c5y28l';
const read = (text: string, topic = TOPIC) =>
  stampOf({ topic, headers: [{ key: 'odradek.time', value: Buffer.from(text) }] });

test.each([
  ['1798000000000.001 c', { time: 1798000000000.001, kind: 'change' }],
  ['1798000000000.999 s', { time: 1798000000000.999, kind: 'snapshot' }],
  ['1798000000000 u', { time: 1798000000000, kind: 'unpublished' }],
  ['5 3 -Infinity', { time: 5, kind: 'result', task: 3, watermark: Number.NEGATIVE_INFINITY }],
] as const)('the header %s', (text, stamp) => {
  expect(Buffer.from(stampHeader(TOPIC, stamp).value ?? []).toString()).toBe(`${HASH} ${text}`);
  expect(read(`${HASH} ${text}`)).toEqual(stamp);
  expect(read(`${HASH} ${text}`, 'a-copy')).toBeUndefined();
});

test.each(['', ' x c', ' -1 c', ' 5 x', ' 5 1', ' 5 1e9 0'])(
  'the malformed header "%s" is ignored',
  (text) => {
    expect(read(HASH + text)).toBeUndefined();
  },
);

test('the progress of a source', () => {
  const progress = new SourceProgress('shop', 2_000_000);
  progress.track(TOPIC, [4]);
  progress.begin(1_000_000);
  progress.onDelivered(TOPIC, 2, 6);
  progress.end();
  const records = progress.take([{ topic: TOPIC, isInSnapshot: true }]);
  expect(records.map(({ topic, partition, key, value }) => `${topic}/${partition} ${key}=${value}`)).toEqual([
    'shop.stream-progress/0 topic shop.public.orders 0={"topic":"shop.public.orders","task":0,"tasks":1,"writer":"shop","time":"-Infinity","ends":[4,0,7],"source":{"isInSnapshot":true,"snapshotEnd":0}}',
    'shop.stream-progress/0 source shop={"writer":"shop","time":2000.001}',
  ]);
  expect(records.map(({ key, value }) => parseProgress(key, value))).toMatchObject([
    { time: Number.NEGATIVE_INFINITY, ends: [4, 0, 7], source: { isInSnapshot: true } },
    { writer: 'shop', time: 2000.001 },
  ]);
});

test('the progress of an application', () => {
  const entry = { topic: 'totals', task: 1, tasks: 2, writer: 'app', time: 5, ends: [1] };
  const value = '{"topic":"totals","task":1,"tasks":2,"writer":"app","time":5,"ends":[1]}';
  const key = 'topic totals 1';
  expect(topicProgressRecord(entry)).toEqual({ topic: 'totals.stream-progress', partition: 0, key, value });
  expect(parseProgress(key, value)).toEqual(entry);
  expect(parseProgress('later kind', '?')).toBeUndefined();
  expect(() => parseProgress(key, value.replace('"tasks":2', '"tasks":1'))).toThrow('malformed');
  expect(progressTopicOf('x'.repeat(249))).toHaveLength(249);
});

test('a repartition topic keeps microseconds in a header', () => {
  const driver = new TestDriver();
  driver.stream('in').repartition('again').to('out');
  const headers = [{ key: '__us', value: Buffer.from('7') }];
  driver.send('test-again-repartition', { value: 1, timestamp: 1798000000000, headers });
  expect(driver.read('out')).toEqual([{ key: null, value: 1, timestamp: 1798000000000.007 }]);
});
