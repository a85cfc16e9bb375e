import { beforeEach, expect } from 'vitest';
import type { Eviction } from '../../../../../src/core/cluster/coordinator/consumer/consumer-groups.ts';
import { GroupCoordinatorCore } from '../../../../../src/core/cluster/coordinator/core.ts';
import { GROUP_LIMITS } from '../../../../../src/core/cluster/coordinator/limits.ts';
import type { MetadataRecord } from '../../../../../src/core/cluster/metadata/records.ts';
import type { ERROR_CODE } from '../../../../../src/core/protocol/errors/errors.ts';
import type {
  ConsumerGroupHeartbeatRequest,
  ConsumerGroupHeartbeatResponse,
} from '../../../../../src/core/protocol/messages/consumer-group-heartbeat.ts';
import { EMPTY_IMAGE } from '../../../../../src/node/metadata.ts';

export const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
export const EMPTY: ConsumerGroupHeartbeatRequest = {
  groupId: 'g',
  memberId: '',
  memberEpoch: 0,
  instanceId: null,
  rackId: null,
  rebalanceTimeoutMs: -1,
  subscribedTopicNames: null,
  serverAssignor: null,
  topicPartitions: null,
};

export const CLIENT = { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: true };

export const owning = (...partitions: number[]) => ({
  topicPartitions: partitions.length > 0 ? [{ topicId: TOPIC, partitions }] : [],
});
export const assigned = (reply: Pick<ConsumerGroupHeartbeatResponse, 'assignment'>) =>
  reply.assignment && (reply.assignment.topicPartitions[0]?.partitions ?? []);
export const code = (name: keyof typeof ERROR_CODE) => expect.objectContaining({ code: name });

/** Creates a new group coordinator core and a four-partition topic before each test. */
export function coreWorld() {
  const world = {
    image: EMPTY_IMAGE,
    core: new GroupCoordinatorCore(GROUP_LIMITS),
    nowMs: 0,
    now,
    apply,
    growTo,
    beat,
    tickFor,
    join,
  };

  beforeEach(() => {
    world.nowMs = 1_000;
    world.image = EMPTY_IMAGE;
    world.core = new GroupCoordinatorCore(GROUP_LIMITS);
    world.core.reset(world.image, now());
    apply([{ type: 'Topic', name: 't', topicId: TOPIC }]);
    growTo(4);
  });

  function now() {
    return { monotonicMs: world.nowMs, wallMs: world.nowMs };
  }

  function apply(records: readonly MetadataRecord[]): void {
    if (records.length > 0) world.image = world.image.apply(records, world.image.index + 1);
  }

  function growTo(count: number): void {
    const start = world.image.topics.get(TOPIC)?.partitions.length ?? 0;
    for (let partition = start; partition < count; partition++) {
      const epochs = { leader: 1, leaderEpoch: 0, partitionEpoch: 0, reassignment: null };
      apply([{ type: 'Partition', topicId: TOPIC, partition, replicas: [1], isr: [1], elr: [], ...epochs }]);
    }
  }

  function beat(memberId: string, memberEpoch: number, more: Partial<ConsumerGroupHeartbeatRequest> = {}) {
    const request = { ...EMPTY, memberId, memberEpoch, ...more };
    const { records, reply } = world.core.heartbeat(world.image, request, CLIENT, now());
    apply(records);
    return { ...reply, written: records.length };
  }

  /** Advances time without a stall and returns the evictions. */
  function tickFor(ms: number): Eviction[] {
    const evictions: Eviction[] = [];
    for (const endMs = world.nowMs + ms; world.nowMs < endMs;) {
      world.nowMs = Math.min(world.nowMs + 100, endMs);
      for (const removal of world.core.tick(world.image, now())) {
        apply(removal.records);
        evictions.push(...removal.evictions);
      }
    }
    return evictions;
  }

  function join(memberId: string) {
    return beat(memberId, 0, { subscribedTopicNames: ['t'], topicPartitions: [] });
  }

  return world;
}
