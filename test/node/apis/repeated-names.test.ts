/** Every API responds to a name once, however often the request repeats it. */

import { expect, test } from 'vitest';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { OffsetFetch } from '../../../src/core/protocol/messages/offset-fetch.ts';
import type { Schema } from '../../../src/core/protocol/schema.ts';
import { deduplicated } from '../../../src/core/server/apis/repeated-names.ts';
import { CLIENT, world } from '../../core/server/apis/support/fake-broker.ts';
import { SERVED_APIS } from '../../support/served-apis.ts';

/** APIs whose results match request items by position. Each item is data or a change, not a name. */
const BY_POSITION = ['CreateAcls', 'DeleteAcls', 'LeaveGroup', 'Produce', 'WriteTxnMarkers'];
/** APIs whose lists are filters, or state that the response does not repeat. */
const NOT_ECHOED = [
  ...[
    'AddRaftVoter',
    'ConsumerGroupHeartbeat',
    'CreateDelegationToken',
    'DescribeClientQuotas',
    'DescribeDelegationToken',
    'DescribeLogDirs',
    'JoinGroup',
    'ListConfigResources',
  ],
  ...['ListGroups', 'ListTransactions', 'ShareGroupHeartbeat', 'StreamsGroupHeartbeat', 'SyncGroup'],
];

const hasList = ({ shape }: Schema<unknown>) =>
  shape.kind === 'struct' && shape.fields.some(([, field]) => field.shape.kind === 'array');

/** A message with `copies` equal items in every list. */
function sampleOf({ shape }: Schema<unknown>, copies: number): unknown {
  if (shape.kind === 'array') return new Array(copies).fill(sampleOf(shape.element, copies));
  if (shape.kind === 'struct')
    return Object.fromEntries(shape.fields.map(([name, field]) => [name, sampleOf(field, copies)]));
  return shape.kind === 'string' ? 'name' : shape.kind === 'uuid' ? ZERO_UUID : 0;
}

async function seenBy(api: AnyApi, request: unknown, response: unknown = {}) {
  let seen: unknown;
  const handler = deduplicated(api, (_, body) => {
    seen = body;
    return response;
  });
  return { response: await handler(world.context, request, CLIENT), request: seen };
}

const withLists = SERVED_APIS.map(({ api }) => api).filter(({ kafka, request }) => kafka && hasList(request));

test('every client API with a list declares it as distinct or is exempt', () => {
  const others = withLists.filter(({ distinct }) => !distinct).map(({ name }) => name);
  expect(others.sort()).toEqual([...BY_POSITION, ...NOT_ECHOED].sort());
});

test.each(withLists.filter(({ distinct }) => distinct))('$name', async (api) => {
  const seen = await seenBy(api, sampleOf(api.request, 3), sampleOf(api.response, 3));
  for (const side of ['request', 'response'] as const) {
    for (const path of api.distinct?.[side] ?? []) {
      const items = path
        .split('.')
        .reduce((owners, field) => owners.flatMap((owner) => owner[field]), [seen[side]] as never[]);
      expect(items, path).toHaveLength(1);
    }
  }
});

test('distinct names keep their order, even if a topic appears twice', async () => {
  const topic = (name: string, ...partitions: number[]) => ({
    topic: name,
    topicId: ZERO_UUID,
    partitions: partitions.map((partition) => ({ partition })),
  });
  const { request } = await seenBy(Fetch, {
    topics: [topic('a', 0, 0), topic('b', 0), topic('a', 1, 0), topic('b', 0)],
  });
  expect(request).toEqual({ topics: [topic('a', 0), topic('b', 0), topic('a', 1)] });
});

test('all offsets of a group are fetched once', async () => {
  const group = (groupId: string) => ({ groupId, topics: null });
  const { request } = await seenBy(OffsetFetch, { topics: null, groups: ['a', 'b', 'a'].map(group) });
  expect(request).toEqual({ topics: null, groups: ['a', 'b'].map(group) });
});
