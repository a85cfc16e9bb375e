import { RE2Set } from 're2js';
import { beforeEach, describe, expect, it, vi } from 'vitest';
import { subscriptionTo } from '../../../../src/core/client/consumer/options.ts';
import { TopicPatterns } from '../../../../src/core/cluster/coordinator/consumer/topic-patterns.ts';
import { GroupCoordinatorCore } from '../../../../src/core/cluster/coordinator/core.ts';
import { decideDeleteOffsets } from '../../../../src/core/cluster/coordinator/deletion.ts';
import { describeGroup } from '../../../../src/core/cluster/coordinator/describe.ts';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import { OFFSETS_TOPIC_ID } from '../../../../src/core/cluster/metadata/offsets-topic.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { uuidFromBytes } from '../../../../src/core/protocol/bytes/uuid.ts';
import { FEATURE_LEVEL } from '../../../../src/core/protocol/feature-levels.ts';
import type { ConsumerGroupHeartbeatRequest } from '../../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { STORED_GROUPS, topicRecords } from './support/fakes.ts';

const NOW = { monotonicMs: 1_000, wallMs: 1_000 };
const CLIENT = { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: true };
const KAFKA_CLIENT = { ...CLIENT, usesServerTimeouts: false };
const idOf = (n: number) => uuidFromBytes(new Uint8Array(16).fill(n));

describe('a member that subscribes by a pattern', () => {
  let image: MetadataImage;
  let core: GroupCoordinatorCore;

  beforeEach(() => {
    image = EMPTY_IMAGE;
    core = new GroupCoordinatorCore(GROUP_LIMITS);
    core.reset(image, NOW);
    apply(topicRecords('orders-eu', idOf(1), 2));
    apply(topicRecords('returns', idOf(2), 1));
  });

  const apply = (records: readonly MetadataRecord[]) => {
    if (records.length > 0) image = image.apply(records, image.index + 1);
  };

  /** Sends a heartbeat. Returns the member's epoch and assigned partitions, such as `orders-eu:0`. */
  function beat(memberEpoch: number, more: Partial<ConsumerGroupHeartbeatRequest> = {}, client = CLIENT) {
    const request = { groupId: 'g', memberId: 'a', memberEpoch, instanceId: null, rackId: null };
    const rest = { rebalanceTimeoutMs: -1, subscribedTopicNames: null, serverAssignor: null };
    const all = { ...request, ...rest, topicPartitions: memberEpoch === 0 ? [] : null, ...more };
    const { records, reply } = core.heartbeat(image, all, client, NOW);
    apply(records);
    const assigned = reply.assignment?.topicPartitions.flatMap(({ topicId, partitions }) =>
      partitions.map((partition) => `${image.topics.get(topicId)?.name}:${partition}`),
    );
    return { epoch: reply.memberEpoch, assigned: assigned?.sort() };
  }

  it('is assigned the topics whose whole name matches, plus those it subscribes to by name', () => {
    expect(beat(0, { subscribedTopicRegex: 'orders-.*' }).assigned).toEqual(['orders-eu:0', 'orders-eu:1']);
    beat(-1);
    expect(beat(0, { subscribedTopicRegex: 'orders' }).assigned).toEqual([]);
    beat(-1);
    const both = { subscribedTopicRegex: 'orders-.*', subscribedTopicNames: ['returns'] };
    expect(beat(0, both).assigned).toEqual(['orders-eu:0', 'orders-eu:1', 'returns:0']);
  });

  it('is given a new topic that matches, and loses one that is deleted', () => {
    const { epoch } = beat(0, { subscribedTopicRegex: 'orders-.*' });
    apply(topicRecords('returns-us', idOf(3), 1));
    expect(beat(epoch).epoch).toBe(epoch);
    apply(topicRecords('orders-us', idOf(4), 1));
    const grown = beat(epoch);
    expect(grown).toEqual({ epoch: epoch + 1, assigned: ['orders-eu:0', 'orders-eu:1', 'orders-us:0'] });
    apply([{ type: 'RemoveTopic', topicId: idOf(1) }]);
    expect(beat(grown.epoch).assigned).toEqual(['orders-us:0']);
  });

  it('keeps its pattern until it sends a new or empty one', () => {
    const { epoch } = beat(0, { subscribedTopicRegex: 'orders-.*' });
    expect(beat(epoch, { subscribedTopicNames: [] }).epoch).toBe(epoch);
    const topicPartitions = [{ topicId: idOf(1), partitions: [0, 1] }];
    const changed = beat(epoch, { subscribedTopicRegex: 'ret.*', topicPartitions });
    expect(changed.assigned).toEqual([]);
    expect(beat(epoch, { topicPartitions: [] }).assigned).toEqual(['returns:0']);
    expect(beat(epoch + 1, { subscribedTopicRegex: '' }).assigned).toEqual([]);
    expect(image.groups.get('g')?.members.get('a')?.subscribedTopicRegex).toBeNull();
  });

  it.each([
    ['a syntax error', '('],
    ['syntax that RE2 does not support', '(?=orders)'],
    ['too many characters', 'a'.repeat(GROUP_LIMITS.regexSizeMax + 1)],
    ['too many repetitions', 'a{1000}'.repeat(580)],
  ])('is rejected for %s', (_, subscribedTopicRegex) => {
    const rejection = expect.objectContaining({ code: 'INVALID_REGULAR_EXPRESSION' });
    expect(() => beat(0, { subscribedTopicRegex })).toThrow(rejection);
    expect(image.groups.size).toBe(0);
  });

  it('gets an error if its stored pattern exceeds the limit of a new coordinator', () => {
    const { epoch } = beat(0, { subscribedTopicRegex: 'orders-.{0,200}' });
    core = new GroupCoordinatorCore({ ...GROUP_LIMITS, regexSizeMax: 100 });
    core.reset(image, NOW);
    const next = beat(epoch);
    expect(next.assigned).toEqual([]);
    expect(() => beat(next.epoch)).toThrow('limits.regexSizeMax is 100');
  });

  it("is assigned __consumer_offsets as in Kafka, unless Odradek's client built the pattern from a RegExp", () => {
    image = Object.assign(image.at(image.index), { offsetsLogEnds: [0, 0] });
    const topicsFor = (subscription: Partial<ConsumerGroupHeartbeatRequest>) => {
      beat(0, subscription);
      const target = image.groups.get('g')?.targets.get('a') ?? [];
      beat(-1);
      return target.map(({ topicId }) => topicId);
    };
    expect(topicsFor({ subscribedTopicRegex: '^__consumer_off.*' })).toEqual([OFFSETS_TOPIC_ID]);
    expect(topicsFor({ subscribedTopicNames: ['__consumer_offsets'] })).toEqual([OFFSETS_TOPIC_ID]);
    expect(topicsFor({ subscribedTopicRegex: subscriptionTo(/.*/).pattern ?? null })).toEqual([
      idOf(1),
      idOf(2),
    ]);
  });

  describe('from a Kafka client', () => {
    function join(subscribedTopicRegex: string) {
      image = Object.assign(image.at(image.index), {
        offsetsLogEnds: [0, 0],
        featureLevel: FEATURE_LEVEL.patternSubscriptions,
      });
      const { epoch } = beat(0, { subscribedTopicRegex }, KAFKA_CLIENT);
      return {
        epoch,
        topicIds: image.groups
          .get('g')
          ?.targets.get('a')
          ?.map(({ topicId }) => topicId),
      };
    }

    it.each(['.*(?:offsets).*', '(?i).*(?:OFFSETS).*', '(?:).*(?:offsets).*', '.*offsets'])(
      'is assigned __consumer_offsets for %s, and is described with that pattern',
      (subscribedTopicRegex) => {
        const { epoch, topicIds } = join(subscribedTopicRegex);
        expect(topicIds).toEqual([OFFSETS_TOPIC_ID]);
        expect(beat(epoch, { subscribedTopicRegex }, KAFKA_CLIENT).epoch).toBe(epoch);
        expect(describeGroup(image, 'g', STORED_GROUPS, false).members).toMatchObject([
          { subscribedTopicRegex },
        ]);
      },
    );

    it('is not assigned __consumer_offsets without the permission to describe it', () => {
      core = new GroupCoordinatorCore(GROUP_LIMITS, (_, topic) => topic !== '__consumer_offsets');
      core.reset(image, NOW);
      expect(join('.*(?:offsets|returns).*').topicIds).toEqual([idOf(2)]);
    });
  });

  it('prevents the deletion of committed offsets for matching topics', () => {
    beat(0, { subscribedTopicRegex: 'orders-.*' });
    const topics = ['orders-eu', 'returns'].map((name) => ({ name, partitions: [{ partitionIndex: 0 }] }));
    const { response } = decideDeleteOffsets(image, { groupId: 'g', topics }, STORED_GROUPS);
    expect(response.topics.map(({ partitions }) => partitions[0]?.errorCode)).toEqual([86, 0]);
  });
});

describe('pattern matches', () => {
  const names = Array.from({ length: 10_000 }, (_, i) => `topic-${i}`);

  it('are cached, so that only new topics are compared later', () => {
    const compared = vi.spyOn(RE2Set.prototype, 'match');
    const patterns = new TopicPatterns();
    const before = new Set(names);
    const all = ['topic-.*', '.*99'];
    for (const pattern of [...all, ...all]) patterns.matches(pattern, before);
    expect(compared).toHaveBeenCalledTimes(all.length * (names.length + 1));
    compared.mockClear();
    const after = new Set(['topic-99-99', ...names.slice(100)]);
    expect(patterns.matches('.*99', after)).toEqual([
      ...names.filter((name) => /..99$/.test(name) && name !== 'topic-99'),
      'topic-99-99',
    ]);
    expect(compared).toHaveBeenCalledTimes(1);
    compared.mockRestore();
  });

  it('are evicted from the cache by total size', () => {
    const patterns = new TopicPatterns();
    const topics = new Set(names);
    const first = patterns.matches('.*', topics);
    expect(patterns.matches('.*', topics)).toBe(first);
    for (let index = 0; index < 2000; index++) patterns.matches(`${index}`.padEnd(10_001, 'a'), topics);
    expect(patterns.matches('.*', topics)).not.toBe(first);
  });

  it('are found in linear time, whatever the pattern', () => {
    // A backtracking matcher would take exponential time.
    expect(new TopicPatterns().matches('(a*)*b', new Set(['a'.repeat(249)]))).toEqual([]);
  });
});
