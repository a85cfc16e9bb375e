import { beforeEach, describe, expect, it, test } from 'vitest';
import { GroupCoordinatorCore } from '../../../../src/core/cluster/coordinator/core.ts';
import { GROUP_LIMITS } from '../../../../src/core/cluster/coordinator/limits.ts';
import type { MetadataImage } from '../../../../src/core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import type { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import type { JoinGroupResponse } from '../../../../src/core/protocol/messages/join-group.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import {
  writeAssignment,
  writeSubscription,
} from '../../../../src/core/protocol/reading/consumer-protocol.ts';
import { EMPTY_IMAGE } from '../../../../src/node/metadata.ts';
import { topicRecords } from './support/fakes.ts';

const TOPIC = 'AQEBAQEBAQEBAQEBAQEBAQ';
const CLIENT = { clientId: 'c', clientHost: 'h', connectionId: 1, usesServerTimeouts: false };
const SUBSCRIPTION = writeSubscription({
  topics: ['t'],
  userData: null,
  ownedPartitions: [],
  generationId: -1,
  rackId: null,
});
const code = (name: keyof typeof ERROR_CODE) => expect.objectContaining({ code: name });

let image: MetadataImage;
let core: GroupCoordinatorCore;
let nowMs: number;

beforeEach(() => {
  nowMs = 1_000;
  const level: MetadataRecord = { type: 'CatalogueLevel', level: PROTOCOL_VERSION };
  image = EMPTY_IMAGE.apply([level, ...topicRecords('t', TOPIC, 4)], 1);
  core = new GroupCoordinatorCore(GROUP_LIMITS);
  core.reset(image, now());
});

type Ids = { readonly memberId?: string; readonly groupInstanceId?: string | null };

const now = () => ({ monotonicMs: nowMs, wallMs: nowMs });

function apply(records: readonly MetadataRecord[]): void {
  if (records.length > 0) image = image.apply(records, image.index + 1);
}

/** Sends a ConsumerGroupHeartbeat and applies its records. */
function beat(memberId: string, memberEpoch: number, instanceId: string | null = null) {
  const joins = memberEpoch === 0;
  const { records, reply } = core.heartbeat(
    image,
    {
      groupId: 'g',
      memberId,
      memberEpoch,
      instanceId,
      rackId: null,
      rebalanceTimeoutMs: 60_000,
      subscribedTopicNames: joins ? ['t'] : null,
      serverAssignor: null,
      topicPartitions: joins ? [] : null,
    },
    CLIENT,
    now(),
  );
  apply(records);
  return reply;
}

/** Sends a classic JoinGroup, as a new member by default. Returns the responses that are ready. */
function join(
  newMemberId: string,
  protocols: readonly string[],
  { memberId = '', groupInstanceId = null }: Ids = {},
) {
  const request = {
    groupId: 'g',
    memberId,
    groupInstanceId,
    protocolType: 'consumer',
    sessionTimeoutMs: 10_000,
    rebalanceTimeoutMs: 60_000,
    protocols: protocols.map((name) => ({ name, metadata: SUBSCRIPTION })),
  };
  const joining = {
    request,
    client: CLIENT,
    newMemberId,
    requiresKnownMemberId: false,
    canSkipAssignment: true,
  };
  const { records, responses } = core.join(image, joining, now());
  apply(records);
  return responses.map(({ response }) => response as JoinGroupResponse);
}

const named = (memberId: string, generationId: number) => ({
  groupId: 'g',
  memberId,
  groupInstanceId: null,
  generationId,
});

describe('when the last member of the consumer protocol leaves', () => {
  it('classic members get REBALANCE_IN_PROGRESS for their generation, even after a failover', () => {
    beat('new', 0);
    const [joined] = join('old', ['range']);
    const heartbeat = () =>
      core.classicHeartbeat(image, named('old', joined?.generationId ?? -1), CLIENT, now());
    beat('new', -1);
    expect(heartbeat).toThrow(code('REBALANCE_IN_PROGRESS'));
    core.reset(image, now());
    expect(heartbeat).toThrow(code('REBALANCE_IN_PROGRESS'));
  });
});

describe('when the first member of the consumer protocol joins', () => {
  it('the new member gets no partition that a classic member still owns', () => {
    join('old', ['range']);
    for (const endMs = nowMs + 3 * GROUP_LIMITS.groupInitialRebalanceDelayMs; nowMs < endMs; nowMs += 100)
      for (const { records } of core.tick(image, now())) apply(records);
    const assignedPartitions = [{ topic: 't', partitions: [0, 1, 2, 3] }];
    const assignment = writeAssignment({ assignedPartitions, userData: null }, SUBSCRIPTION);
    const request = { ...named('old', 1), protocolType: 'consumer', protocolName: 'range' };
    apply(core.sync(image, { ...request, assignments: [{ memberId: 'old', assignment }] }, now()).records);
    expect(beat('new', 0).assignment).toEqual({ topicPartitions: [] });
  });

  it('a member that is about to fetch its assignment rejoins, whatever protocol was elected', () => {
    join('a', ['range', 'cooperative-sticky']);
    join('b', ['cooperative-sticky']);
    const responses = [];
    for (const endMs = nowMs + 3 * GROUP_LIMITS.groupInitialRebalanceDelayMs; nowMs < endMs; nowMs += 100)
      responses.push(...core.tick(image, now()).flatMap((due) => due.responses));
    expect(responses[0]?.response).toMatchObject({ protocolName: 'cooperative-sticky', generationId: 1 });
    beat('new', 0);
    const request = { ...named('a', 1), protocolType: 'consumer', protocolName: 'cooperative-sticky' };
    const sync = () => core.sync(image, { ...request, assignments: [] }, now());
    expect(sync).toThrow(code('REBALANCE_IN_PROGRESS'));
  });
});

test('Kafka clients get a retriable error below the required feature level', () => {
  image = EMPTY_IMAGE.apply(topicRecords('t', TOPIC, 4), 1);
  expect(() => join('old', ['range'])).toThrow(code('COORDINATOR_NOT_AVAILABLE'));
  expect(() => beat('new', 0)).toThrow(code('COORDINATOR_NOT_AVAILABLE'));
});

describe('a group downgraded to the classic protocol', () => {
  const groupOf = () => image.groups.get('g');

  it('keeps a member that sends heartbeats until its rebalance timeout', () => {
    beat('new', 0);
    const [joined] = join('old', ['range']);
    beat('new', -1);
    for (const endMs = nowMs + 30_000; nowMs < endMs; nowMs += 100) {
      const heartbeat = () =>
        core.classicHeartbeat(image, named('old', joined?.generationId ?? -1), CLIENT, now());
      expect(heartbeat).toThrow(code('REBALANCE_IN_PROGRESS'));
      for (const { records } of core.tick(image, now())) apply(records);
    }
    expect([...(groupOf()?.members.keys() ?? [])]).toEqual(['old']);
  });

  it('does not reuse an epoch if it is upgraded again before its members have rejoined', () => {
    beat('new', 0);
    join('old', ['range']);
    beat('new', -1);
    const epoch = groupOf()?.groupEpoch ?? 0;
    expect(beat('newer', 0).memberEpoch).toBeGreaterThan(epoch);
    expect(groupOf()?.groupEpoch).toBeGreaterThan(epoch);
  });
});

describe('a static classic member in a mixed-protocol group', () => {
  const name = { groupInstanceId: 'one' };

  it('is fenced once a newer process has its instance id', () => {
    beat('new', 0);
    join('old', ['range'], name);
    join('later', ['range'], name);
    expect(() => join('', ['range'], { ...name, memberId: 'old' })).toThrow(code('FENCED_INSTANCE_ID'));
    expect([...(image.groups.get('g')?.members.keys() ?? [])].sort()).toEqual(['later', 'new']);
  });

  it('gets UNKNOWN_MEMBER_ID if it rejoins after being removed', () => {
    beat('new', 0);
    expect(() => join('', ['range'], { ...name, memberId: 'old' })).toThrow(code('UNKNOWN_MEMBER_ID'));
  });

  it('is replaced at once by a process that supports the consumer protocol', () => {
    beat('new', 0);
    const [joined] = join('old', ['range'], name);
    const request = { ...named('old', joined?.generationId ?? -1), ...name };
    core.classicHeartbeat(image, request, CLIENT, now());
    expect(beat('upgraded', 0, 'one')).toMatchObject({ errorCode: 0 });
    expect(() => core.classicHeartbeat(image, request, CLIENT, now())).toThrow(code('FENCED_INSTANCE_ID'));
  });
});
