import { expect, test } from 'vitest';
import { GROUP_LIMITS, withGroupConfigs } from '../../../src/core/cluster/coordinator/limits.ts';
import { groupConfigsConflict, parseStreamsConfig } from '../../../src/core/cluster/metadata/group-config.ts';
import { settingsOf } from '../../../src/core/cluster/metadata/group-settings.ts';
import type { MetadataRecord } from '../../../src/core/cluster/metadata/records.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';
import { shareConfigOf } from '../../../src/queues/metadata/share-config.ts';
import { topicRecords } from '../../core/cluster/coordinator/support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const LIMIT = 'share.delivery.count.limit';

const common = (name: string, value: number): MetadataRecord => ({
  type: 'BrokerConfig',
  brokerId: -1,
  name: `group.${name}`,
  value: String(value),
});
const own = (groupId: string, name: string, value: number): MetadataRecord => ({
  type: 'GroupConfig',
  groupId,
  name,
  value: String(value),
});
const imageOf = (...records: MetadataRecord[]) => EMPTY_IMAGE.apply(records, 1);

test('a share group inherits the defaults that it does not override, and a queue inherits none', () => {
  const image = imageOf(
    own('partial', 'share.record.lock.duration.ms', 2_000),
    own('overriding', LIMIT, 7),
    common(LIMIT, 2),
    ...topicRecords('queue', TOPIC, 1),
    { type: 'Config', topicId: TOPIC, name: 'queue.group', value: 'queue' },
  );
  const limits = ['plain', 'partial', 'overriding', 'queue'].map(
    (groupId) => shareConfigOf(image, groupId).deliveryCountLimit,
  );
  expect(limits).toEqual([2, 2, 7, 5]);
  expect(shareConfigOf(image, 'partial').lockDurationMs).toBe(2_000);
  expect(shareConfigOf(image.apply([own('other', LIMIT, 1)], 2), 'partial')).toBe(
    shareConfigOf(image, 'partial'),
  );
  expect(shareConfigOf(image.apply([common(LIMIT, 3)], 2), 'partial').deliveryCountLimit).toBe(3);
});

test('the heartbeat interval stays below the session timeout when a default contradicts a group', () => {
  const image = imageOf(
    ...['share', 'consumer'].flatMap((kind) => [
      own('g', `${kind}.session.timeout.ms`, 9_000),
      common(`${kind}.heartbeat.interval.ms`, 20_000),
    ]),
  );
  expect(shareConfigOf(image, 'g').heartbeatIntervalMs).toBe(3_000);
  expect(withGroupConfigs(GROUP_LIMITS, image, 'g').groupConsumerHeartbeatIntervalMs).toBe(3_000);
  expect(groupConfigsConflict(settingsOf(image, 'g'), ['share.paused'])).toBeUndefined();
  expect(groupConfigsConflict(settingsOf(image, 'g'), ['share.session.timeout.ms'])).toContain('(20000)');
});

test("a streams group's session timeout is its streams config, its consumer config, or the streams default", () => {
  const timeoutWith = (...records: MetadataRecord[]) => {
    const topology = { epoch: 0, subtopologies: [] };
    const image = imageOf({ type: 'GroupTopology', groupId: 'g', topology }, ...records);
    return withGroupConfigs(GROUP_LIMITS, image, 'g').groupConsumerSessionTimeoutMs;
  };
  const rising = [
    common('consumer.session.timeout.ms', 10_000),
    common('streams.session.timeout.ms', 11_000),
    own('g', 'consumer.session.timeout.ms', 12_000),
    own('g', 'streams.session.timeout.ms', 13_000),
  ];
  expect(rising.map((_, i) => timeoutWith(...rising.slice(0, i + 1)))).toEqual([
    45_000, 11_000, 12_000, 13_000,
  ]);
});

test("the standby replicas that an application requests override the default, but not the group's config", () => {
  const name = 'streams.num.standby.replicas';
  const image = imageOf(common(name, 1), own('set', name, 0));
  const standbysOf = (groupId: string, requested: number) =>
    parseStreamsConfig(settingsOf(image, groupId), image.groupConfigs.get(groupId)?.overrides, requested)
      .standbyReplicas;
  expect([standbysOf('g', 0), standbysOf('g', 2), standbysOf('set', 2)]).toEqual([1, 2, 0]);
});
