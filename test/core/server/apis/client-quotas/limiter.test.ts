import { expect, test } from 'vitest';
import { ClientQuotaLimiter } from '../../../../../src/core/server/apis/client-quotas/limiter.ts';
import { EMPTY_IMAGE } from '../../../../../src/node/metadata.ts';

type Names = { readonly user?: string | null; readonly client?: string | null };

/** Builds quotas that give each entity a produce rate in bytes per second. */
function quotas(...given: readonly (readonly [Names, number])[]) {
  const records = given.map(([{ user, client }, value]) => ({
    type: 'ClientQuota' as const,
    entity: [
      ...(user === undefined ? [] : [{ entityType: 'user', entityName: user }]),
      ...(client === undefined ? [] : [{ entityType: 'client-id', entityName: client }]),
    ],
    key: 'producer_byte_rate',
    value,
    isRemoved: false,
  }));
  return EMPTY_IMAGE.apply(records, 1).clientQuotas;
}

test('the most specific quota applies, and a user takes precedence over a client id', () => {
  const order: Names[] = [
    { client: null },
    { client: 'c' },
    { user: null },
    { user: null, client: null },
    { user: null, client: 'c' },
    { user: 'u' },
    { user: 'u', client: null },
    { user: 'u', client: 'c' },
  ];
  order.forEach((_, last) => {
    const set = quotas(...order.slice(0, last + 1).map((entity, i) => [entity, i + 1] as const));
    const throttle = new ClientQuotaLimiter().charge(set, 'u', 'c', { producer_byte_rate: 100 }, 0);
    expect(throttle).toMatchObject({ key: 'producer_byte_rate', quota: last + 1 });
  });
});

test("a user's clients share its quota, and the default quota applies to each client id separately", () => {
  const limiter = new ClientQuotaLimiter();
  const set = quotas([{ user: 'u' }, 100], [{ client: null }, 100]);
  const wait = (user: string, client: string) =>
    limiter.charge(set, user, client, { producer_byte_rate: 100 }, 0)?.waitMs ?? 0;
  expect([wait('u', 'a'), wait('u', 'b')]).toEqual([0, 1000]);
  expect([wait('v', 'a'), wait('v', 'b'), wait('w', 'a')]).toEqual([0, 0, 1000]);
});

test('debt survives a quota change, and only the first throttle is flagged', () => {
  const limiter = new ClientQuotaLimiter();
  const charge = (limit: number, bytes: number, nowMs: number) =>
    limiter.charge(quotas([{ user: 'u' }, limit]), 'u', '', { producer_byte_rate: bytes }, nowMs);
  expect(charge(100, 1100, 0)).toMatchObject({ waitMs: 10_000, isFirst: true });
  expect(charge(1000, 1, 0)).toMatchObject({ waitMs: 1001, isFirst: false });
  expect(charge(1000, 1, 2000)).toBeUndefined();
  expect(limiter.charge(quotas(), 'u', '', { producer_byte_rate: 1e9 }, 0)).toBeUndefined();
});
