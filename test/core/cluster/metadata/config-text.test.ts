import { expect, test } from 'vitest';
import { ALL_BROKERS, brokerConfigProblem } from '../../../../src/core/cluster/metadata/broker-configs.ts';
import { canonicalValue } from '../../../../src/core/cluster/metadata/config-text.ts';
import { groupConfigProblem } from '../../../../src/core/cluster/metadata/group-config.ts';
import {
  canonicalTopicConfig,
  topicConfigProblem,
} from '../../../../src/core/cluster/metadata/topic-config.ts';
import { CONFIG_REFERENCES, CONFIGS_OF_GROUP } from '../../../../src/core/security/config-references.ts';

test.each([
  ['boolean', 'False', 'false'],
  ['boolean', ' TRUE ', 'true'],
  ['int', '+5', '5'],
  ['int', '-0', '0'],
  ['long', '009223372036854775807 ', '9223372036854775807'],
  ['double', '1e-05', '0.00001'],
  ['double', '1.0E-4', '0.0001'],
  ['double', '1.25e-9', '0.00000000125'],
  ['double', '1e-30', '1e-30'],
  ['double', '.5', '0.5'],
  ['double', '+1.', '1'],
  ['double', '0.5d', '0.5'],
  ['double', '1.0', '1.0'],
  ['double', '1.7976931348623157E308', '1.7976931348623157e+308'],
  ['list', ' compact , delete', 'compact,delete'],
  ['enum', 'gzip ', 'gzip'],
] as const)('the %s %j is stored as %s', (type, text, canonical) => {
  expect(canonicalValue(type, text)).toBe(canonical);
  expect(canonicalValue(type, canonical)).toBe(canonical);
});

test.each([
  ['preallocate', ['False', 'TRUE '], ['yes', '1', '']],
  ['retention.ms', ['+5', ' 1', '5 '], ['1e3', '1.0', '0x10', '+-5', '5 5', '5L']],
  ['min.cleanable.dirty.ratio', ['1e-05', '.5', '1e-30'], ['NaN', 'Infinity', '1e999', '.', '1e1', '-.5']],
  ['compression.gzip.level', ['+5'], ['+0']],
  ['index.interval.bytes', ['0'], ['-1']],
  ['message.timestamp.type', [' CreateTime'], ['createtime']],
])('the topic config %s has the syntax of Kafka', (name, valid, invalid) => {
  for (const value of valid) expect(topicConfigProblem(name, value), value).toBeUndefined();
  for (const value of invalid) expect(topicConfigProblem(name, value), value).toContain(name);
});

test('so do the configs of brokers and groups', () => {
  expect(brokerConfigProblem(ALL_BROKERS, 'log.cleaner.io.buffer.load.factor', '.5')).toBeUndefined();
  expect(brokerConfigProblem(1, 'max.connections', '+50 ')).toBeUndefined();
  expect(groupConfigProblem('share.paused', 'True')).toBeUndefined();
  expect(groupConfigProblem('share.auto.offset.reset', 'earliest ')).toBeUndefined();
});

test('a group id keeps its spaces', () => {
  expect(canonicalTopicConfig('queue.group', ' a ')).toBe(' a ');
});

test('the permission for a dead letter topic is checked under the name that is stored', () => {
  const configs = [{ name: 'errors.deadletterqueue.topic.name', value: ' dlq.secret ' }];
  const items = [{ resourceType: CONFIGS_OF_GROUP, resourceName: 'g', configs }];
  expect(CONFIG_REFERENCES.deadLetterTopic.topics(items, () => [])).toEqual(['dlq.secret']);
});
