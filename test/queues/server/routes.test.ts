import { beforeEach, describe, expect, it, test } from 'vitest';
import { isRetriable } from '../../../src/core/client/errors.ts';
import { RAFT_APIS } from '../../../src/core/cluster/raft/wire.ts';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { Push } from '../../../src/core/protocol/messages/subscribe.ts';
import { brokerRoutes } from '../../../src/core/server/apis/routes.ts';
import { EMPTY_IMAGE } from '../../../src/node/metadata.ts';
import { QueryJobs } from '../../../src/queues/protocol/messages/job-calls.ts';
import { declaredApis } from '../../core/protocol/support/declared-apis.ts';
import { ask, CLIENT, failure, resetWorld, world } from '../../core/server/apis/support/fake-broker.ts';
import { SERVED_APIS } from '../../support/served-apis.ts';

beforeEach(resetWorld);

/** Served below the broker: by the RPC server itself and by the Raft node. Clients receive Push. */
const ELSEWHERE: readonly AnyApi[] = [ApiVersions, ...RAFT_APIS, Push];

test.each([...declaredApis.values()].filter((api) => !ELSEWHERE.includes(api)))('$name is served', (api) => {
  const advice =
    `src/core/protocol/messages/ declares ${api.name}, but no broker serves it: ` +
    `write its handler as serves(${api.name}, ...) in src/core/server/apis/handlers/, and export it from index.ts there`;
  const served = brokerRoutes(world.context, SERVED_APIS).map((route) => route.api);
  expect(served.includes(api), advice).toBe(true);
});

describe("Kafka's clients", () => {
  it('are disconnected until a starting node has caught up on metadata', async () => {
    const closed: string[] = [];
    const close = (reason: string) => void closed.push(reason);
    const from = {
      ...CLIENT,
      caller: { ...CLIENT.caller, listener: 'kafka', encoding: 'kafka' as const, close },
    };
    const request = { topics: null, allowAutoTopicCreation: false };
    const { image } = world;
    world.image = EMPTY_IMAGE;
    expect(await ask(Metadata, request, from)).toBeUndefined();
    expect(closed).toHaveLength(1);
    // WebSocket callers are served: Odradek clients retry, and nodes need to discover each other.
    expect(await ask(Metadata, request)).toMatchObject({ topics: [] });
    world.image = image;
    expect((await ask(Metadata, request, from)).topics).toHaveLength(2);
  });
});

test('a starting node does not report its outdated feature level as final', async () => {
  const query = () => ask(QueryJobs, { topic: 'mails.status', calls: [], waitMs: 0 });
  await expect(query()).rejects.toEqual(failure('UNSUPPORTED_VERSION'));
  world.image = EMPTY_IMAGE;
  await expect(query()).rejects.toSatisfy(isRetriable);
});
