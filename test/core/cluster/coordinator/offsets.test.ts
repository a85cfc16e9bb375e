import { describe, expect, it } from 'vitest';
import { fetchOffsets } from '../../../../src/core/cluster/coordinator/offsets.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import { CLIENT, code, coreWorld, TOPIC } from './support/core-world.ts';

const world = coreWorld();
const { apply, join, now } = world;

describe('offsets', () => {
  const commitAs = (
    memberId: string,
    epoch: number,
    partition = 0,
    offset = 5,
    metadata: string | null = null,
  ) => {
    const partitions = [
      {
        partitionIndex: partition,
        committedOffset: offset,
        committedLeaderEpoch: 3,
        committedMetadata: metadata,
      },
    ];
    const ids = { groupId: 'g', memberId, generationIdOrMemberEpoch: epoch, groupInstanceId: null };
    const request = { ...ids, topics: [{ topicId: TOPIC, partitions }] };
    const decided = world.core.commit(world.image, request, CLIENT, now());
    if (decided.commits.length > 0) apply([{ type: 'GroupOffsets', groupId: 'g', commits: decided.commits }]);
    return decided.response.topics[0]?.partitions[0]?.errorCode;
  };
  const fetchAs = (memberId: string | null, memberEpoch: number) =>
    fetchOffsets(world.image, { groupId: 'g', memberId, memberEpoch, topics: null });

  it('of a non-empty group can be committed only by members with the current epoch', () => {
    join('a');
    expect(commitAs('a', 1)).toBe(ERROR_CODE.NONE);
    expect(() => commitAs('a', 0)).toThrow(code('STALE_MEMBER_EPOCH'));
    expect(() => commitAs('x', 1)).toThrow(code('UNKNOWN_MEMBER_ID'));
    expect(() => commitAs('', -1)).toThrow(code('UNKNOWN_MEMBER_ID'));
    expect(fetchAs('a', 1).topics[0]?.partitions[0]).toMatchObject({
      committedOffset: 5,
      committedLeaderEpoch: 3,
    });
    expect(fetchAs('a', 0).errorCode).toBe(ERROR_CODE.STALE_MEMBER_EPOCH);
    expect(fetchAs('x', 1).errorCode).toBe(ERROR_CODE.UNKNOWN_MEMBER_ID);
    expect(fetchAs(null, -1).errorCode).toBe(ERROR_CODE.NONE);
  });

  // Kafka's clients send their member id in OffsetFetch, but not always their generation.
  it('of a classic group can be fetched without membership', () => {
    const classic = { protocolType: 'consumer', protocolName: 'range', leaderId: 'a' };
    const epochs = { groupEpoch: 3, assignmentEpoch: 3, assignorName: 'range', emptySinceMs: -1 };
    apply([{ type: 'Group', groupId: 'g', ...epochs, classic }]);
    expect(fetchAs('a', -1).errorCode).toBe(ERROR_CODE.NONE);
  });

  it('of an empty group can be committed by consumers with manual assignment', () => {
    expect(commitAs('', -1)).toBe(ERROR_CODE.NONE);
    expect(commitAs('', -1, 9)).toBe(ERROR_CODE.UNKNOWN_TOPIC_OR_PARTITION);
    // The `resetOffsets` call of kafkajs commits -2 and -1 to mean the earliest and latest offsets.
    for (const offset of [-2, -1]) expect(commitAs('', -1, 0, offset)).toBe(ERROR_CODE.NONE);
    expect(fetchAs(null, -1).topics[0]?.partitions[0]?.committedOffset).toBe(-1);
    // librdkafka sends a member id even if it has not joined the group.
    expect(commitAs('unjoined', -1)).toBe(ERROR_CODE.NONE);
    expect(fetchAs('unjoined', -1).errorCode).toBe(ERROR_CODE.NONE);
    expect(commitAs('', -1, 0, 1, 'x'.repeat(5_000))).toBe(ERROR_CODE.OFFSET_METADATA_TOO_LARGE);
    apply([{ type: 'RemoveTopic', topicId: TOPIC }]);
    expect(commitAs('', -1)).toBe(ERROR_CODE.UNKNOWN_TOPIC_ID);
    expect(world.image.groups.get('g')?.offsets.size).toBe(0);
  });
});
