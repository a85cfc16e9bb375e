/** Open subscriptions follow a refreshed token. */
import { expect, test, vi } from 'vitest';
import { simulatedLive } from '../client/simulated-live.ts';

// Verifying a signature takes real time, in which the virtual clock would run away.
vi.mock('jose', async (original) => {
  const jose = await original<typeof import('jose')>();
  return { ...jose, jwtVerify: async (token: string) => ({ payload: jose.decodeJwt(token) }) };
});
await import('jose');

/** A node accepts tokens without TLS only from a loopback address. */
const PAGE = '127.0.0.2';

test('a table gains and loses rows as soon as the claims change, although the topic is quiet', async () => {
  const oauthBearer = { secret: 'a secret of at least thirty-two characters', expectedAudience: ['odradek'] };
  const security = { acls: true, superUsers: ['User:ANONYMOUS'], oauthBearer };
  const { world, admin, page, run, wait, write } = await simulatedLive(1, 2, { security });
  await run(
    admin.createAcls([
      {
        permission: 'allow',
        principal: 'User:*',
        operation: 'read',
        resource: 'topic',
        name: 't',
        keys: '{groups}/*',
      },
    ]),
  );
  for (const key of ['red/1', 'blue/1']) await write(key, 'row');
  const claims = { sub: 'ada', groups: ['red'], exp: world.node(PAGE).platform.clock.wallMs() / 1000 + 3600 };
  const token = () => `e30.${Buffer.from(JSON.stringify(claims)).toString('base64url')}.signature`;
  const { live } = page({ sasl: { token } }, PAGE);
  const [table, red] = [live.table('t'), live.subscribe('t', { keyPrefix: 'red/' })];
  await run(Promise.all([table.ready, red.ready]));
  expect([...table.getSnapshot().keys()]).toEqual(['red/1']);
  for (const groups of [['blue'], [], ['blue', 'red']]) {
    claims.groups = groups;
    await run(live.refreshToken());
    await wait(1000);
    expect([...table.getSnapshot().keys()].sort()).toEqual(groups.map((group) => `${group}/1`));
  }
  expect(red.error).toMatchObject({ code: 'TOPIC_AUTHORIZATION_FAILED' });
});
