import { afterEach, expect, test, vi } from 'vitest';
import { SimWorld } from '../../../../../chaos/sim/world.ts';
import { silentLogger } from '../../../../../src/core/client/cluster/rpc.ts';
import * as scopes from '../../../../../src/core/cluster/metadata/client-quotas.ts';
import type { AnyApi } from '../../../../../src/core/protocol/api.ts';
import { Fetch } from '../../../../../src/core/protocol/messages/fetch.ts';
import { ListOffsets } from '../../../../../src/core/protocol/messages/list-offsets.ts';
import { Produce } from '../../../../../src/core/protocol/messages/produce.ts';
import { ClientThrottle } from '../../../../../src/core/server/apis/client-quotas/throttle.ts';
import type { RequestContext } from '../../../../../src/core/server/apis/request-context.ts';
import { EMPTY_IMAGE } from '../../../../../src/node/metadata.ts';
import { fetchOf, produceOf } from '../../support/kafka-listener.ts';

afterEach(() => void vi.restoreAllMocks());

const RESPONSE = { responses: [] };

/** One Kafka connection to a node whose handlers are synchronous. */
function connection() {
  const world = new SimWorld({ seed: 1 });
  const { clock, timers } = world.node('n').platform;
  let image = EMPTY_IMAGE;
  const throttle = new ClientThrottle({
    clock,
    timers,
    logger: silentLogger,
    image: () => image,
    defaultPartitions: 1,
  });
  const caller = {
    encoding: 'kafka',
    principal: { type: 'User', name: 'alice' },
    closed: false,
    onClose: () => {},
  };
  const call = (api: AnyApi, request: unknown, clientId = 'app') => {
    const from = { caller, clientId, apiVersion: 9 } as unknown as RequestContext;
    return throttle.limited({ api, handler: () => RESPONSE }).handler(request, from);
  };
  return {
    world,
    caller,
    call,
    produce: (bytes: number, clientId?: string) =>
      call(Produce, produceOf('t', [new Uint8Array(bytes)]), clientId),
    setQuota(entityType: string, entityName: string | null, key: string, value: number) {
      const entity = [{ entityType, entityName }];
      image = image.apply([{ type: 'ClientQuota', entity, key, value, isRemoved: false }], image.index + 1);
    },
  };
}

test('a request within its quotas is served synchronously, and only a throttled one waits', async () => {
  const { world, call, produce, setQuota } = connection();
  for (const key of [
    'producer_byte_rate',
    'consumer_byte_rate',
    'request_percentage',
    'controller_mutation_rate',
  ])
    setQuota('user', 'alice', key, 1000);
  expect(call(ListOffsets, {})).toBe(RESPONSE);
  expect(call(Fetch, fetchOf('t', 0))).toBe(RESPONSE);
  expect(produce(1000)).toBe(RESPONSE);
  expect(produce(500)).toEqual({ ...RESPONSE, throttleTimeMs: 500 });
  const startMs = world.nowMs;
  expect(await world.settle(call(ListOffsets, {}) as Promise<unknown>)).toBe(RESPONSE);
  expect(world.nowMs - startMs).toBeGreaterThan(490);
  expect(call(ListOffsets, {})).toBe(RESPONSE);
});

test.each(['quotas', 'principal', 'client id'])('a change of the %s applies to the next request', (what) => {
  const { caller, produce, setQuota } = connection();
  setQuota('user', 'bob', 'producer_byte_rate', 1000);
  setQuota('client-id', 'slow', 'producer_byte_rate', 1000);
  expect(produce(2000)).toBe(RESPONSE);
  if (what === 'quotas') setQuota('user', 'alice', 'producer_byte_rate', 1000);
  if (what === 'principal') caller.principal = { type: 'User', name: 'bob' };
  expect(produce(2000, what === 'client id' ? 'slow' : 'app')).toMatchObject({ throttleTimeMs: 1000 });
});

test("a client's quotas are resolved once, until 10,000 other clients have displaced them", () => {
  const { produce, setQuota } = connection();
  setQuota('user', 'alice', 'producer_byte_rate', 1e9);
  const resolutions = vi.spyOn(scopes, 'quotaScopes');
  for (let i = 0; i < 3; i++) produce(1);
  expect(resolutions).toHaveBeenCalledTimes(1);
  for (let i = 0; i < 10_000; i++) produce(1, `other-${i}`);
  resolutions.mockClear();
  produce(1);
  expect(resolutions).toHaveBeenCalledTimes(1);
});
