import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { CONFIG_SOURCE } from '../../src/core/cluster/metadata/topic-config.ts';
import { configsOf, isSelectedTopic, matches } from '../../src/mirrors/runner/topics.ts';

const LONG_MAX = '9223372036854775807';

test('a pattern matches what its regular expression does', async () => {
  await fc.assert(
    fc.property(fc.stringMatching(/^[ab*]{0,5}$/), fc.stringMatching(/^[ab]{0,5}$/), (pattern, name) => {
      expect(matches(pattern, name)).toBe(new RegExp(`^${pattern.replaceAll('*', '.*')}$`).test(name));
    }),
    { numRuns: 500 },
  );
});

test('names with two underscores must be asked for, and schemas must be excluded', () => {
  const selected = (include: string[], exclude: string[] = []) =>
    ['a', '__b', '_schemas'].filter((name) => isSelectedTopic({ include, exclude }, name));
  expect(selected(['*'])).toEqual(['a', '_schemas']);
  expect(selected(['__*'])).toEqual(['__b', '_schemas']);
  expect(selected(['a'], ['_*'])).toEqual(['a']);
});

test("a copy gets the defaults of the source's brokers, and unknown configs are listed", () => {
  const config = (name: string, value: string, source: keyof typeof CONFIG_SOURCE) => ({
    name,
    value,
    configSource: CONFIG_SOURCE[source],
  });
  expect(
    configsOf([
      config('retention.bytes', '-1', 'default'),
      config('segment.ms', '1000', 'staticBroker'),
      config('segment.bytes', '1073741824', 'default'),
      config('min.insync.replicas', '3', 'topic'),
      config('vendor.set', 'x', 'topic'),
      config('vendor.default', 'x', 'default'),
    ]),
  ).toEqual({
    configs: [
      { name: 'retention.bytes', value: '-1' },
      { name: 'segment.bytes', value: null },
      { name: 'segment.ms', value: '1000' },
    ],
    omitted: ['vendor.set=x'],
  });
});

test.each([
  ['3.1', {}, LONG_MAX, [null, LONG_MAX]],
  ['3.1', {}, '5', ['5', '5']],
  ['3.6', { before: LONG_MAX, after: '7' }, '5', ['5', '7']],
])(
  'the timestamp bounds of Kafka %s are translated: %j and a difference of %s',
  (_, bounds, difference, expected) => {
    const described = Object.entries({ ...bounds, difference }).map(([name, value]) => ({
      name: `message.timestamp.${name}.max.ms`,
      value,
      configSource: value === LONG_MAX ? CONFIG_SOURCE.default : CONFIG_SOURCE.topic,
    }));
    const [before, after] = expected;
    expect(configsOf(described)).toEqual({
      configs: [
        { name: 'message.timestamp.after.max.ms', value: after },
        { name: 'message.timestamp.before.max.ms', value: before },
      ],
      omitted: [],
    });
  },
);

test("a ratio in Java's scientific notation is copied", () => {
  const name = 'min.cleanable.dirty.ratio';
  expect(configsOf([{ name, value: '1.0E-7', configSource: CONFIG_SOURCE.topic }]).configs).toEqual([
    { name, value: '0.0000001' },
  ]);
});
