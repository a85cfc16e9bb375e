import { expect, onTestFinished, test, vi } from 'vitest';
import { AccessControl } from '../../../src/core/server/apis/auth/access-control.ts';
import { bytesOf, simulated, valuesIn } from './support.ts';

const LARGE = 'x'.repeat(500_000);

test(
  'scans are rate-limited and advise an index, while lookups through the index are not delayed',
  simulated({ config: { limits: { filterReplayBytesPerSecMax: 2 ** 20 } } }, async (scene) => {
    const { world, admin, send, get, sleep } = scene;
    await send('first', 'value');
    for (let i = 0; i < 8; i++) await send('large', LARGE);
    let startMs = world.nowMs;
    expect(await get(['first'])).toEqual(['value']);
    expect(world.nowMs - startMs).toBeGreaterThan(1000);
    expect(world.log.some(({ message }) => message.includes('set key.index.enable=true'))).toBe(true);
    await admin.alterConfigs({ topic: 'rows' }, { 'key.index.enable': 'true' });
    await sleep(10);
    startMs = world.nowMs;
    expect(await get(['first'])).toEqual(['value']);
    expect(world.nowMs - startMs).toBeLessThan(200);
  }),
);

test(
  'found records count against consumer_byte_rate',
  simulated({}, async ({ admin, send, page }) => {
    await send('large', LARGE);
    await admin.alterQuotas({ clientId: 'reader' }, { consumer_byte_rate: 1000 });
    expect((await page({ keys: bytesOf('large') })).records).toHaveLength(1);
    await expect(page({ keys: bytesOf('large') })).rejects.toThrow('consumer_byte_rate is exhausted');
  }),
);

test(
  "an end user's concurrent lookups are charged one after another",
  simulated({ config: { limits: { endUserWorkMsPerSecMax: 1 } } }, async ({ send, page }) => {
    for (let i = 0; i < 8; i++) await send('large', LARGE);
    const endUser = vi.spyOn(AccessControl.prototype, 'endUserOf').mockReturnValue('User:eve');
    onTestFinished(() => endUser.mockRestore());
    const outcomes = await Promise.allSettled(
      Array.from({ length: 5 }, () => page({ keys: bytesOf('none') })),
    );
    expect(outcomes[0]?.status).toBe('fulfilled');
    expect(outcomes[4]).toMatchObject({
      reason: { message: expect.stringContaining('limits.endUserWorkMsPerSecMax') },
    });
  }),
);

test.each([1, 3])('consecutive lookups on %i nodes wait for no timer', (nodes) =>
  simulated({ nodes }, async ({ world, send, get }) => {
    await send('a', 'value');
    await get(['a']);
    const startMs = world.nowMs;
    for (let i = 0; i < 20; i++) await get(['a']);
    expect((world.nowMs - startMs) / 20).toBeLessThan(7);
  })(),
);

test(
  'a key-scoped reader gets only its keys, whichever node leads',
  simulated({ nodes: 3 }, async ({ send, page }) => {
    for (const key of ['ada/1', 'adam/1', 'shared', 'shared/1', null]) await send(key, String(key));
    const scoped = vi
      .spyOn(AccessControl.prototype, 'keyScope')
      .mockImplementation(({ clientId }) =>
        clientId === 'reader' ? { keys: ['shared'], prefixes: ['ada/'] } : undefined,
      );
    onTestFinished(() => scoped.mockRestore());
    for (const nodeId of [1, 2, 3]) expect(valuesIn(await page({}, nodeId))).toEqual(['ada/1', 'shared']);
    const denied = [
      { keys: bytesOf('ada/1', 'adam/1') },
      { keyPrefixes: bytesOf('shared') },
      { keyPrefixes: bytesOf('') },
    ];
    for (const request of denied)
      await expect(page(request)).rejects.toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' });
  }),
);
