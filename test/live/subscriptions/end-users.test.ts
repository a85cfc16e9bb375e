/** The limits of end users, and their turns at the log. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { LeaderClient } from '../../../src/core/cluster/metadata/leader-client.ts';
import { nodeClock } from '../../../src/core/platform/time/clock.ts';
import { FROM, Unsubscribe } from '../../../src/core/protocol/messages/subscribe.ts';
import { EndUserLimiter } from '../../../src/core/security/end-user-limiter.ts';
import { SubscriberAccounts } from '../../../src/live/handlers/subscriber-accounts.ts';
import { keysOf, simulated, WITH_ACLS } from './support.ts';

const withLimits = (limits: object) => ({ config: { security: WITH_ACLS, limits } });
const longKeys = (user: string, count: number) =>
  keysOf(...Array.from({ length: count }, (_, index) => `${user}/${index}`.padEnd(100, '\x01')));

test(
  "a user's subscriptions are limited in number and memory, over all its connections",
  simulated(
    async ({ endUser, subscribe }) => {
      const [first, second] = [await endUser('ada'), await endUser('ada')];
      await expect(first.subscribe({ keys: longKeys('ada', 100) })).rejects.toMatchObject({
        code: 'POLICY_VIOLATION',
        message: expect.stringContaining('limits.endUserSubscriptionBytesMax'),
      });
      await first.subscribe({ keys: longKeys('ada', 40) });
      await expect(second.subscribe({ keys: longKeys('ada', 40) })).rejects.toThrow(
        'limits.endUserSubscriptionBytesMax',
      );
      await second.subscribe();
      await expect(second.subscribe({ subscriptionId: 2 })).rejects.toMatchObject({
        retriable: true,
        message: expect.stringContaining('limits.endUserSubscriptionsMax'),
      });
      await second.rpc.send(Unsubscribe, { subscriptionId: 1 });
      await second.subscribe({ subscriptionId: 2 });
      const service = await subscribe({ keys: longKeys('ada', 100) });
      for (const subscriptionId of [2, 3]) await service.subscribe({ subscriptionId });
    },
    withLimits({ endUserSubscriptionsMax: 2, endUserSubscriptionBytesMax: 20_000 }),
  ),
);

test(
  'at the limit of all end users, a small user replaces a large one, and services are not affected',
  simulated(
    async ({ endUser, subscribe, sleep }) => {
      const large = await (await endUser('eve')).subscribe({ keys: longKeys('eve', 70) });
      await expect((await endUser('mal')).subscribe({ keys: longKeys('mal', 70) })).rejects.toThrow(
        'limits.endUsersSubscriptionBytesMax',
      );
      await subscribe({ keys: longKeys('any', 200) });
      expect(large.errors).toEqual([]);
      await (await endUser('ada')).subscribe();
      await sleep();
      expect(large.errorMessages).toEqual([expect.stringContaining('limits.endUsersSubscriptionBytesMax')]);
    },
    withLimits({ endUsersSubscriptionBytesMax: 22_000 }),
  ),
);

test('100,000 ordinary users get their subscriptions although others have filled the node', () => {
  const endUsers = new EndUserLimiter({ clock: nodeClock, logger: silentLogger });
  const accounts = new SubscriberAccounts({
    clock: nodeClock,
    endUsers,
    limits: { subscriptionEntriesMax: 5_000_000 },
  });
  const closed = new Set<string>();
  const subscribe = (user: string, bytes: number) => {
    const account = accounts.accountOf(user, user);
    const holder = {
      close() {
        closed.add(user.replace(/\d+/, ''));
        accounts.release(account, holder);
      },
    };
    accounts.reserve(account, holder, { entries: bytes / 200, bytes });
  };
  expect(() => {
    for (let user = 0; ; user++) subscribe(`hostile${user}`, 50_000);
  }).toThrow('limits.endUsersSubscriptionBytesMax');
  for (let user = 0; user < 100_000; user++) subscribe(`ordinary${user}`, 2600);
  expect([...closed]).toEqual(['hostile']);
  expect(accounts.ofEndUsers.bytes).toBeLessThanOrEqual(endUsers.limits.endUsersSubscriptionBytesMax);
  accounts.reserve(
    accounts.accountOf(undefined, 'service'),
    { close() {} },
    { entries: 2_000_000, bytes: 0 },
  );
});

test(
  'users who replay all the time do not slow the load of another user',
  simulated(
    async ({ endUser, send, sleep }) => {
      for (const partition of [0, 1]) await send('other', 'x'.repeat(20_000), partition);
      await send('ada/1', 'row');
      const ada = await endUser('ada');
      let isOver = false;
      const hostile = ['eve', 'mal', 'oscar', 'trudy'].map(async (name) => {
        const reader = await endUser(name);
        // Each start has a timestamp of its own, so that the subscriptions do not begin together and share reads.
        for (let subscriptionId = 1; !isOver; subscriptionId++) {
          await reader.subscribe({ subscriptionId, from: subscriptionId });
          await sleep(150);
        }
      });
      await sleep(15_000);
      await ada.subscribe();
      await sleep(60);
      isOver = true;
      expect(ada.values).toEqual(['row']);
      await Promise.all(hostile);
    },
    { ...withLimits({ filterReplayBytesPerSecMax: 100_000 }), partitions: 2 },
  ),
);

test(
  'a user who multiplies its records by subscribing many times is throttled, and loses nothing',
  simulated(
    async ({ world, endUser, send, sleep }) => {
      const [eve, ada] = [
        await endUser('eve'),
        await (await endUser('ada')).subscribe({ from: FROM.latest }),
      ];
      for (let subscriptionId = 1; subscriptionId <= 100; subscriptionId++)
        await eve.subscribe({ subscriptionId });
      for (let i = 0; i < 40; i++) await Promise.all([send('eve/1'), send('ada/1'), sleep(10)]);
      await sleep(20);
      expect([ada.values.length, eve.values.length < 2000]).toEqual([40, true]);
      expect(JSON.stringify(world.log)).toContain('limits.endUserWorkMsPerSecMax');
      await sleep(60_000);
      expect(eve.values).toHaveLength(4000);
    },
    withLimits({ endUserWorkMsPerSecMax: 1 }),
  ),
);

test(
  'a start on a wide topic lists its offsets in a few requests, and records of other topics do not poll it',
  simulated(async ({ admin, subscribe, send, sleep }) => {
    await admin.createTopic({ name: 'wide', partitions: 64, replicationFactor: 1 });
    const listOffsets = vi.spyOn(LeaderClient.prototype, 'listOffsets');
    const fetch = vi.spyOn(LeaderClient.prototype, 'fetch');
    onTestFinished(() => void vi.restoreAllMocks());
    const wide = await subscribe({ topic: 'wide', from: FROM.latest });
    await sleep();
    expect(wide.first.filter(Boolean)).toHaveLength(64);
    expect(listOffsets.mock.calls.length).toBeOneOf([1, 2, 3, 4]);
    const narrow = await subscribe();
    await sleep();
    fetch.mockClear();
    for (let count = 0; count < 10; count++) await send('key').then(() => sleep(10));
    expect(narrow.values).toHaveLength(10);
    expect(fetch.mock.calls.filter(([, reads]) => reads.length > 1).length).toBeLessThan(3);
  }),
);
