import { beforeEach, expect, test, vi } from 'vitest';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../../../src/core/protocol/access/access.ts';
import { ERROR_CODE } from '../../../../src/core/protocol/errors/errors.ts';
import {
  failedStreamsGroup,
  StreamsGroupDescribe,
} from '../../../../src/core/protocol/messages/streams-group-describe.ts';
import {
  STREAMS_STATUS,
  StreamsGroupHeartbeat,
  type StreamsGroupHeartbeatRequest,
  UNCHANGED_RESPONSE,
} from '../../../../src/core/protocol/messages/streams-group-heartbeat.ts';
import { AccessControl } from '../../../../src/core/server/apis/auth/access-control.ts';
import { ask, CLIENT, OPEN_ACCESS, resetWorld, world } from './support/fake-broker.ts';

/** Counts the records of the topic `t`, which has two partitions. */
const REQUEST: StreamsGroupHeartbeatRequest = {
  groupId: 'g',
  memberId: 'a',
  memberEpoch: 0,
  endpointInformationEpoch: 0,
  instanceId: null,
  rackId: null,
  rebalanceTimeoutMs: 60_000,
  activeTasks: [],
  standbyTasks: [],
  warmupTasks: [],
  processId: 'p',

  userEndpoint: null,
  clientTags: [],
  taskOffsets: null,
  taskEndOffsets: null,
  shutdownApplication: false,
  topology: {
    epoch: 0,
    subtopologies: [
      {
        subtopologyId: '0',
        sourceTopics: ['t'],
        sourceTopicRegex: [],
        repartitionSinkTopics: [],
        repartitionSourceTopics: [],
        copartitionGroups: [],
        stateChangelogTopics: [
          {
            name: 'counts',
            partitions: 0,
            replicationFactor: 0,
            topicConfigs: [{ key: 'cleanup.policy', value: 'compact' }],
          },
        ],
      },
    ],
  },
};

beforeEach(() => {
  resetWorld();
  vi.spyOn(world.context.coordinator, 'streamsHeartbeat').mockResolvedValue({
    ...UNCHANGED_RESPONSE,
    memberId: 'a',
    memberEpoch: 1,
    heartbeatIntervalMs: 100,
    status: [{ statusCode: STREAMS_STATUS.missingInternalTopics, statusDetail: 'counts' }],
  });
});

test('internal topics are created for the member', async () => {
  const asked: unknown[] = [];
  world.onController = async (_, request) => {
    asked.push(request);
    return { topics: [{ name: 'counts', errorCode: 0, errorMessage: null }] };
  };
  const { status } = await ask(StreamsGroupHeartbeat, REQUEST, CLIENT);
  expect(status).toMatchObject([{ statusDetail: 'counts' }]);
  const configs = [{ name: 'cleanup.policy', value: 'compact' }];
  const topics = [{ name: 'counts', numPartitions: 2, replicationFactor: -1, assignments: [], configs }];
  expect(asked).toMatchObject([{ topics }]);
});

test('the response explains why internal topics could not be created', async () => {
  world.onController = async () => ({
    topics: [{ name: 'counts', errorCode: 44, errorMessage: 'it has too many partitions' }],
  });
  const { status } = await ask(StreamsGroupHeartbeat, REQUEST, CLIENT);
  expect(status).toMatchObject([{ statusDetail: 'counts: it has too many partitions' }]);
});

function hideChangelog(): void {
  const denial = { resourceType: 2, resourceName: 'counts', patternType: 3, principal: 'User:*', host: '*' };
  world.image = world.image.apply(
    [{ type: 'AccessControlEntry', ...denial, operation: 8, permissionType: 2 }],
    2,
  );
  const options = { ...OPEN_ACCESS, acls: true, allowEveryoneIfNoAclFound: true };
  world.context = { ...world.context, access: new AccessControl(options, () => world.image, world.logger) };
}

test('a member must be allowed to describe the internal topics too', async () => {
  hideChangelog();
  await expect(ask(StreamsGroupHeartbeat, REQUEST, CLIENT)).rejects.toMatchObject({
    code: 'TOPIC_AUTHORIZATION_FAILED',
  });
  expect(world.context.coordinator.streamsHeartbeat).not.toHaveBeenCalled();
});

test('a description is denied unless the caller may describe every topic', async () => {
  const group = { ...failedStreamsGroup('g', 0, null), topology: REQUEST.topology };
  vi.spyOn(world.context.coordinator, 'describeStreamsGroups').mockResolvedValue({
    throttleTimeMs: 0,
    groups: [group],
  });
  const describe = async () => (await ask(StreamsGroupDescribe, { groupIds: ['g'] }, CLIENT)).groups;
  expect(await describe()).toMatchObject([{ errorCode: 0 }]);
  hideChangelog();
  expect(await describe()).toMatchObject([
    { errorCode: ERROR_CODE.TOPIC_AUTHORIZATION_FAILED, topology: null },
  ]);
});

test('an internal topic may name only delay targets that the member may write', async () => {
  const allow = (resourceType: number, resourceName: string, operation: number): MetadataRecord => ({
    type: 'AccessControlEntry',
    resourceType,
    resourceName,
    patternType: PATTERN.literal,
    principal: 'User:ANONYMOUS',
    host: '*',
    operation,
    permissionType: PERMISSION.allow,
  });
  const give = (...records: MetadataRecord[]) => {
    world.image = world.image.apply(records, world.image.index + 1);
  };
  const access = new AccessControl({ ...OPEN_ACCESS, acls: true }, () => world.image, world.logger);
  world.context = { ...world.context, access };
  world.onController = async () => ({ topics: [] });
  give(
    allow(RESOURCE.group, 'g', OPERATION.read),
    allow(RESOURCE.topic, 't', OPERATION.read),
    allow(RESOURCE.topic, 'counts', OPERATION.all),
  );
  const request = structuredClone(REQUEST);
  const topicConfigs = [{ key: 'delay.targets', value: 'payments' }];
  Object.assign(request.topology?.subtopologies[0]?.stateChangelogTopics[0] ?? {}, { topicConfigs });
  const { status } = await ask(StreamsGroupHeartbeat, request, CLIENT);
  expect(world.calls).toEqual([]);
  expect(status).toMatchObject([
    { statusDetail: expect.stringContaining('may not write the topic "payments"') },
  ]);
  give(allow(RESOURCE.topic, 'payments', OPERATION.write));
  await ask(StreamsGroupHeartbeat, request, CLIENT);
  expect(world.calls).toMatchObject([{ api: 'CreateTopics' }]);
});
