import { expect, test } from 'vitest';
import type { Rule } from '../../../src/core/protocol/access/access.ts';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { rejectionFor } from '../../../src/core/protocol/errors/rejection.ts';
import { DeleteTopics } from '../../../src/core/protocol/messages/delete-topics.ts';
import { FindCoordinator } from '../../../src/core/protocol/messages/find-coordinator.ts';
import { InitProducerId } from '../../../src/core/protocol/messages/init-producer-id.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { OffsetFetch } from '../../../src/core/protocol/messages/offset-fetch.ts';
import {
  type Authorizer,
  admit,
  type Fields,
  withoutHidden,
  withRejected,
} from '../../../src/core/security/admission.ts';

const MINE = 'AQEBAQEBAQEBAQEBAQEBAQ';
const THEIRS = 'AgICAgICAgICAgICAgICAg';

/** Allows every operation on resources whose names start with `mine`, and nothing else. */
const authorizer: Authorizer = {
  may: (_, resource, name) => resource !== 'cluster' && name.startsWith('mine'),
  mayOnAnyTopic: () => false,
  topicName: (id) => ({ [MINE]: 'mine', [THEIRS]: 'theirs' })[id],
  topicsOfShareGroup: () => [],
};
const onCluster: Authorizer = { ...authorizer, may: (_, resource) => resource === 'cluster' };

const rulesOf = ({ access }: AnyApi) => access as readonly Rule[];
const errorsOf = ({ rejected }: ReturnType<typeof admit>) => rejected.map(({ error }) => error.code);

test('topics are authorized by name and by id, and an unknown id is rejected', () => {
  const topics = [
    { name: 'mine', topicId: ZERO_UUID },
    { name: null, topicId: MINE },
    { name: null, topicId: THEIRS },
    { name: 'theirs', topicId: MINE },
    { name: 'mine', topicId: THEIRS },
    { name: null, topicId: 'AwMDAwMDAwMDAwMDAwMDAw' },
  ];
  const request = { topics, topicNames: ['mine too', 'not there'], timeoutMs: 1 };
  const admission = admit(rulesOf(DeleteTopics), request, authorizer);
  expect(admission.request).toEqual({ ...request, topics: topics.slice(0, 2), topicNames: ['mine too'] });
  expect(errorsOf(admission)).toEqual([
    'TOPIC_AUTHORIZATION_FAILED',
    'TOPIC_AUTHORIZATION_FAILED',
    'UNKNOWN_TOPIC_ID',
    'TOPIC_AUTHORIZATION_FAILED',
  ]);
  expect(admission.rejected.map(({ request: part }) => part)).toEqual([
    // Items share a part if they get the same message, which names a topic only as the item did.
    { ...request, topics: [topics[2], topics[4]], topicNames: [] },
    { ...request, topics: [topics[3]], topicNames: [] },
    { ...request, topics: topics.slice(5), topicNames: [] },
    { ...request, topics: [], topicNames: ['not there'] },
  ]);
});

test('a group with some rejected topics appears once in the response', () => {
  const topic = (name: string) => ({ name, topicId: ZERO_UUID, partitionIndexes: [0] });
  const groups = [
    { groupId: 'mine', topics: [topic('mine'), topic('theirs')] },
    { groupId: 'theirs', topics: [topic('mine')] },
    { groupId: 'mine too', topics: null },
  ];
  const request = { groupId: '', topics: null, groups, requireStable: false };
  const { request: admitted, rejected } = admit(rulesOf(OffsetFetch), request, authorizer);
  expect(admitted.groups).toEqual([{ groupId: 'mine', topics: [topic('mine')] }, groups[2]]);

  const fetched = (name: string, errorCode = 0) => ({ name, partitions: [{ errorCode }] });
  const response = {
    errorCode: 0,
    groups: [
      { groupId: 'mine', errorCode: 0, topics: [fetched('mine')] },
      { groupId: 'mine too', errorCode: 0, topics: [fetched('mine'), fetched('theirs')] },
    ],
  };
  const joined = rejected
    .map((part) => rejectionFor(OffsetFetch as AnyApi, part.request, part.error) as Fields)
    .reduce(withRejected, withoutHidden(rulesOf(OffsetFetch), response, authorizer));
  expect(joined).toMatchObject({
    errorCode: 0,
    groups: [
      { groupId: 'mine', errorCode: 0, topics: [fetched('mine'), fetched('theirs', 29)] },
      { groupId: 'mine too', errorCode: 0, topics: [fetched('mine')] },
      { groupId: 'theirs', errorCode: 30 },
    ],
  });
  expect((joined.groups as unknown[]).length).toBe(3);
});

test('rules can be conditional, and can be satisfied by an alternative permission', () => {
  const find = (keyType: number, ...coordinatorKeys: string[]) =>
    admit(rulesOf(FindCoordinator), { key: '', keyType, coordinatorKeys }, authorizer);
  expect(errorsOf(find(0, 'mine', 'theirs'))).toEqual(['GROUP_AUTHORIZATION_FAILED']);
  expect(errorsOf(find(1, 'mine', 'theirs'))).toEqual(['TRANSACTIONAL_ID_AUTHORIZATION_FAILED']);

  const initialize = (asked: Authorizer) => admit(rulesOf(InitProducerId), { transactionalId: null }, asked);
  expect(() => initialize(authorizer)).toThrow(
    expect.objectContaining({ code: 'CLUSTER_AUTHORIZATION_FAILED' }),
  );
  expect(initialize({ ...authorizer, mayOnAnyTopic: () => true }).rejected).toEqual([]);
  expect(initialize(onCluster).rejected).toEqual([]);
});

test('listings omit resources that the caller may not see', () => {
  const groups = { errorCode: 0, groups: [{ groupId: 'mine' }, { groupId: 'theirs' }] };
  expect(withoutHidden(rulesOf(ListGroups), groups, authorizer)).toEqual({
    errorCode: 0,
    groups: [groups.groups[0]],
  });
  expect(withoutHidden(rulesOf(ListGroups), groups, onCluster)).toBe(groups);
  const topics = {
    topics: [
      { name: 'mine', topicId: MINE },
      { name: 'theirs', topicId: THEIRS },
    ],
  };
  expect(withoutHidden(rulesOf(Metadata), topics, authorizer)).toEqual({ topics: [topics.topics[0]] });
  const knowsNoIds = { ...authorizer, topicName: () => undefined };
  expect(withoutHidden(rulesOf(Metadata), topics, knowsNoIds)).toEqual({ topics: [topics.topics[0]] });
});
