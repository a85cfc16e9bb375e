/** Token functions that are slow or fail, and tokens whose claims change, against a node in virtual time. */

import { describe, expect, test, vi } from 'vitest';
import { OdradekClient, type SaslTokenOptions } from '../../../src/client/index.ts';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { TokenUncheckedError } from '../../../src/core/security/tokens.ts';
import { numbers, simulatedLive } from './simulated-live.ts';

// Verifying a signature takes real time, in which the virtual clock would run away.
vi.mock('jose', async (original) => {
  const jose = await original<typeof import('jose')>();
  const jwtVerify = async (token: string) => {
    if (token.endsWith('.unchecked')) throw new TokenUncheckedError('the issuer is down');
    if (!token.endsWith('.valid')) throw new jose.errors.JWSSignatureVerificationFailed();
    return { payload: jose.decodeJwt(token) };
  };
  return { ...jose, jwtVerify };
});
await import('jose');

type TokenFunction = SaslTokenOptions['token'];
/** A node accepts tokens without TLS only from a loopback address. */
const PAGE = '127.0.0.2';
const RULE = { permission: 'allow', principal: 'User:*', resource: 'topic', name: 't' } as const;
const failure = (code: string, message = /./) =>
  expect.objectContaining({ code, message: expect.stringMatching(message) });
const response = (status: number, body: string) => ({ status, text: async () => body });

async function withTokens(patterns: string[] = [], config = {}) {
  const oauthBearer = { secret: 'a secret of at least thirty-two characters', expectedAudience: ['odradek'] };
  const security = { acls: true, superUsers: ['User:ANONYMOUS'], oauthBearer };
  const sim = await simulatedLive(1, 2, { ...config, security });
  const acls = ['{sub}/*', ...patterns].flatMap((keys) =>
    (['read', 'write'] as const).map((operation) => ({ ...RULE, keys, operation })),
  );
  await sim.run(sim.admin.createAcls(acls));
  const { network, clock, timers, random } = sim.world.node(PAGE).platform;
  const sign = (claims: object = {}, lifetimeSeconds = 3_600) => {
    const payload = { sub: 'ada', exp: Math.floor(clock.wallMs() / 1000) + lifetimeSeconds, ...claims };
    return `e30.${Buffer.from(JSON.stringify(payload)).toString('base64url')}.valid`;
  };
  const delayed = <T>(delayMs: number, result: () => T) =>
    new Promise<T>((resolve) => timers.set(delayMs, () => resolve(result())));
  const user = (token: TokenFunction) => sim.page({ sasl: { token } }, PAGE);
  const service = (token: TokenFunction) =>
    new OdradekClient(
      { bootstrap: sim.cluster.bootstrap, sasl: { token } },
      { dialer: network, clock, timers, random, logger: silentLogger },
    );
  return { ...sim, sign, delayed, user, service };
}

describe('a passing failure of the token function', () => {
  test.each<[string, TokenFunction, RegExp]>([
    ['returns an error page', () => '<html>\r\n<head><title>502 Bad Gateway', /no token, but "<html>/],
    ['returns a token that the node cannot check', () => 'e30.e30.unchecked', /cannot be checked now/],
    ['hangs', () => new Promise(() => {}), /has not returned in 9000 ms/],
  ])('that %s for a minute ends neither an open nor a new page', async (_, broken, message) => {
    const { user, service, sign, write, run, wait, follow } = await withTokens();
    let [isDown, failedCalls] = [false, 0];
    const token = () => (isDown ? broken() : sign({}, 20));
    const open = user(() => {
      if (isDown) failedCalls++;
      return token();
    }).live;
    const subscription = open.subscribe('t');
    const values = follow(subscription);
    await run(subscription.ready);
    isDown = true;
    const table = user(token).live.table('t');
    await wait(45_000);
    const sent = service(token).producer().send({ topic: 't', key: 'ada/2', value: 'sent' });
    await write('ada/1', 'missed');
    await wait(10_000);
    expect([subscription.status, table.status]).toEqual(['reconnecting', 'connecting']);
    expect([subscription.error, table.error]).toEqual(Array(2).fill(failure('TOKEN_UNAVAILABLE', message)));
    expect(failedCalls).toBeLessThan(20);
    isDown = false;
    await run(sent);
    await wait(25_000);
    expect(values.sort()).toEqual(['missed', 'sent']);
    expect([table.status, table.size]).toEqual(['live', 2]);
  });

  test('is reported as what it is', async () => {
    const { user, wait } = await withTokens();
    const cases: [TokenFunction, RegExp][] = [
      [() => Promise.reject(new TypeError('Failed to fetch')), /failed: Failed to fetch/],
      [() => JSON.parse('<html>'), /failed: Unexpected token/],
      [() => 'Bad Gateway', /no token, but "Bad Gateway"/],
      [() => '', /no token, but ""/],
      [() => '{"token":"eyJhbGciOiJIUzI1NiJ9.secret"}', /no token, but [^.]*$/],
      [() => undefined as never, /no token, but a value of type undefined/],
      [() => response(502, 'down'), /got status 502/],
    ];
    const tables = cases.map(([token]) => user(token).live.table('t'));
    await wait(5_000);
    expect(tables.map(({ status, error }) => [status, error])).toEqual(
      cases.map(([, message]) => ['connecting', failure('TOKEN_UNAVAILABLE', message)]),
    );
  });

  test.each(['', 'e30.e30.unchecked'])(
    'with %j is not noticed while the session is valid',
    async (broken) => {
      const { user, sign, write, wait, follow } = await withTokens();
      let calls = 0;
      const { live, wire } = user(() => (++calls % 4 === 1 ? sign({}, 200) : broken));
      const values = follow(live.subscribe('t'));
      await wait(171_000);
      await write('ada/1', 'during');
      await wait(100);
      expect([calls > 1 && calls < 5, values]).toEqual([true, ['during']]);
      await wait(40_000);
      expect([calls, wire.dials.length]).toEqual([5, 1]);
    },
  );

  test('fails a send without doubt about its outcome', async () => {
    const { user, service, sign, run, wait } = await withTokens();
    let isDown = false;
    const token = () => (isDown ? '' : sign({}, 20));
    const record = { topic: 't', key: 'ada/1', value: 'v' };
    const senders = [user(token).live, service(token).producer({ deliveryTimeoutMs: 30_000 })];
    for (const sender of senders) await run(sender.send(record));
    isDown = true;
    await wait(21_000);
    for (const sender of senders)
      await expect(run(sender.send(record))).rejects.toMatchObject({
        code: 'DELIVERY_TIMEOUT',
        maybeWritten: false,
        cause: failure('TOKEN_UNAVAILABLE'),
      });
  });
});

test('an expired token is requested again for a while, also by a new page', async () => {
  const { user, service, sign, run } = await withTokens();
  const staleAtFirst = () => {
    let calls = 0;
    return () => sign({}, calls++ === 0 ? -120 : 3_600);
  };
  await run(user(staleAtFirst()).live.table('t').ready);
  await run(service(staleAtFirst()).get('t', 'ada/1'));
  await expect(run(user(() => sign({}, -120)).live.table('t').ready)).rejects.toEqual(
    failure('SASL_AUTHENTICATION_FAILED', /expired/),
  );
});

test('a slow token function delays the connection, and nothing fails', async () => {
  const { user, service, sign, delayed, run } = await withTokens();
  const token = () => delayed(8_000, () => response(200, `${sign()}\n`));
  const { live, wire } = user(token);
  await run(live.table('t').ready);
  expect(wire.dials.length).toBe(1);
  const client = service(token);
  await run(client.producer().send({ topic: 't', key: 'ada/1', value: 'v' }));
  expect(client.metrics().requestsFailed).toBe(0);
});

test('a token that arrives after its connection has given up serves the next one', async () => {
  const { user, sign, delayed, run } = await withTokens();
  const table = user(() => delayed(25_000, sign)).live.table('t');
  await run(table.ready);
  expect(table.status).toBe('live');
});

test.each<[TokenFunction, RegExp]>([
  [() => null, /signed out: the token function returned null/],
  [() => response(401, '<html>'), /signed out: the token function got status 401/],
  [() => response(403, ''), /signed out: the token function got status 403/],
  [() => 'Unauthorized', /invalid token/],
  [() => 'e30.e30.forged', /invalid token/],
])('a bad token or a signed-out user ends new and open pages (%#)', async (bad, message) => {
  const { user, sign, run, wait } = await withTokens();
  const expected = failure('SASL_AUTHENTICATION_FAILED', message);
  await expect(run(user(bad).live.table('t').ready)).rejects.toEqual(expected);
  let calls = 0;
  const table = user(() => (calls++ === 0 ? sign({}, 20) : bad())).live.table('t');
  await wait(60_000);
  expect([table.status, table.error]).toEqual(['closed', expected]);
});

test('with an edition, an open page waits for a good token, but a sign-out ends it', async () => {
  const { page, sign, wait } = await withTokens();
  const tables = ['e30.e30.forged', null].map((bad) => {
    let calls = 0;
    const token = () => (calls++ === 0 ? sign({}, 20) : bad);
    return page({ edition: 2027, sasl: { token } }, PAGE).live.table('t');
  });
  await wait(60_000);
  expect(tables.map(({ status }) => status)).toEqual(['reconnecting', 'closed']);
});

test('a key that the user may not read fails only its own lookup', async () => {
  const { user, sign, write, run } = await withTokens();
  const keys = ['ada/1', 'bob/1', 'ada/2'];
  for (const key of keys) await write(key, key);
  const { live } = user(() => sign());
  expect(await run(Promise.allSettled(keys.map((key) => live.get('t', key))))).toMatchObject([
    { value: { value: 'ada/1' } },
    { reason: { code: 'TOPIC_AUTHORIZATION_FAILED' } },
    { value: { value: 'ada/2' } },
  ]);
});

test('a reader beyond the limit of subscriptions waits until another one closes', async () => {
  const { user, sign, run, wait } = await withTokens([], { limits: { endUserSubscriptionsMax: 1 } });
  const { live } = user(() => sign());
  const first = live.table('t');
  await run(first.ready);
  const second = live.table('t');
  await wait(20_000);
  expect([first.status, second.status]).toEqual(['live', 'connecting']);
  expect(second.error?.message).toContain('endUserSubscriptionsMax');
  first.close();
  await run(second.ready);
});

describe.each(['live', 'full'])('a key-scoped writer with the %s client', (kind) => {
  const senderOf = ({ user, service }: Awaited<ReturnType<typeof withTokens>>, token: TokenFunction) =>
    kind === 'live' ? user(token).live : service(token).producer({ batchBytes: 200 });

  test('writes each record once and in order after partitions were added', async () => {
    const sim = await withTokens();
    const { backend, admin, sign, run, wait, follow } = sim;
    const sender = senderOf(sim, () => sign());
    const keys = numbers(8).map((i) => `ada/${i}`);
    const send = (value: string) => keys.map((key) => sender.send({ topic: 't', key, value }));
    await run(Promise.all(send('before')));
    await run(admin.createPartitions('t', 5));
    await wait(100);
    const seen = keys.map((key) => follow(backend.subscribe('t', { keys: [key] })));
    await wait(100);
    const written = await run(Promise.all(numbers(10).flatMap(send)));
    await wait(100);
    expect(seen).toEqual(keys.map(() => numbers(10)));
    expect(written.slice(-8).map(({ partition }) => partition)).toEqual(
      keys.map((key) => partitionOfKey(Buffer.from(key), 5)),
    );
  });

  test('takes a new producer id when the token names another user', async () => {
    const sim = await withTokens();
    let sub = 'ada';
    const sender = senderOf(sim, () => sim.sign({ sub }));
    for (const name of ['ada', 'bob']) {
      sub = name;
      sim.world.network.resetConnections(PAGE, 'n1');
      await sim.wait(100);
      await sim.run(sender.send({ topic: 't', key: `${name}/1`, value: name }));
    }
    expect((await sim.run(sim.backend.get('t', 'bob/1')))?.value).toBe('bob');
  });
});

test('a partition that a key-scoped writer chose wrongly fails only that record', async () => {
  const { service, sign, run } = await withTokens();
  const producer = service(() => sign()).producer();
  const record = { topic: 't', key: 'ada/1', value: 'v' };
  const { partition } = await run(producer.send(record));
  await expect(run(producer.send({ ...record, partition: 1 - partition }))).rejects.toMatchObject({
    cause: { code: 'WRONG_PARTITION' },
    maybeWritten: false,
  });
  expect(await run(producer.send(record))).toMatchObject({ partition, offset: 1 });
});

describe('refreshToken', () => {
  test.each(['user', 'service'] as const)('of a %s ends on time if the node is frozen', async (kind) => {
    const sim = await withTokens();
    const token = () => sim.sign();
    const client = kind === 'user' ? sim.user(token).live : sim.service(token);
    await sim.run(client.table('t').ready);
    sim.cluster.member(1).machine.pause();
    await expect(sim.world.settle(client.refreshToken({ timeoutMs: 1_000 }), 1_100)).rejects.toEqual(
      failure('TIMED_OUT'),
    );
  });

  test.each(['user', 'service'] as const)('makes the readers of a %s follow new claims', async (kind) => {
    const sim = await withTokens(['teams/{team}/*']);
    const { sign, write, run, wait, follow } = sim;
    let team = 'red';
    const token = () => sign({ team });
    const client = kind === 'user' ? sim.user(token).live : sim.service(token);
    for (const key of ['ada/1', 'teams/red/1', 'teams/blue/1']) await write(key, 'old');
    const [all, red] = [client.table('t'), client.table('t', { keyPrefix: 'teams/red/' })];
    const values = follow(client.subscribe('t'));
    await wait(1_000);
    expect([all.size, red.size]).toEqual([2, 1]);
    team = 'blue';
    await run(client.refreshToken());
    await write('teams/red/1', 'red');
    await write('teams/blue/2', 'blue');
    await wait(3_000);
    expect([...all.getSnapshot().keys()].sort()).toEqual(['ada/1', 'teams/blue/1', 'teams/blue/2']);
    expect([red.size, red.error]).toEqual([0, failure('TOPIC_AUTHORIZATION_FAILED')]);
    expect(values).toEqual(['blue']);
  });

  test('keeps a table open for a user who is in no team for a while', async () => {
    const { user, admin, sign, write, run, wait } = await withTokens();
    await run(admin.deleteAcls({ resource: 'topic' }));
    await run(admin.createAcls([{ ...RULE, operation: 'read', keys: '{teams}/*' }]));
    for (const team of ['red', 'blue']) await write(`${team}/1`, team);
    let teams: string[] = [];
    const { live } = user(() => sign({ teams }));
    const table = live.table('t');
    for (teams of [[], ['blue', 'red'], [], ['red']]) {
      await run(live.refreshToken());
      await wait(2_000);
      expect([table.status, ...[...table.getSnapshot().values()].sort()]).toEqual(['live', ...teams]);
    }
  });

  test('wakes the readers that wait for access', async () => {
    const { user, sign, write, run, wait, follow } = await withTokens(['teams/{teams}/*']);
    let teams: string[] | undefined;
    const { live } = user(() => sign({ teams }));
    const options = { keyPrefix: 'teams/red/', waitForAccess: true };
    const table = live.table('t', options);
    const values = follow(live.subscribe('t', { ...options, from: 'earliest' }));
    for (const [i, isMember] of [false, true, false, true].entries()) {
      teams = isMember ? ['red'] : undefined;
      await run(live.refreshToken());
      await write(`teams/red/${i}`, String(i));
      await wait(2_000);
      expect([table.size, table.error]).toEqual(
        isMember ? [i + 1, undefined] : [0, failure('TOPIC_AUTHORIZATION_FAILED')],
      );
    }
    expect(values.sort()).toEqual(numbers(4));
  });

  test('discards a token that was requested earlier, and keeps trying after a failure', async () => {
    const { user, sign, delayed, write, run, wait } = await withTokens(['teams/{team}/*']);
    for (const team of ['red', 'blue', 'green']) await write(`teams/${team}/1`, team);
    let token: TokenFunction = () => delayed(1_000, () => sign({ team: 'red' }));
    const { live, wire } = user(() => token());
    const table = live.table('t');
    await wait(500);
    token = () => delayed(2_000, () => sign({ team: 'blue' }));
    await run(Promise.all([live.refreshToken(), table.ready]));
    expect([...table]).toEqual([['teams/blue/1', 'blue']]);
    token = () => response(502, '');
    await expect(run(live.refreshToken())).rejects.toEqual(failure('TOKEN_UNAVAILABLE'));
    token = () => sign({ team: 'green' });
    await wait(30_000);
    expect([[...table], wire.dials.length]).toEqual([[['teams/green/1', 'green']], 1]);
  });
});

describe('a missing topic', () => {
  async function withMissingTopic() {
    const sim = await withTokens();
    await sim.run(sim.admin.createAcls([{ ...RULE, name: 'later', keys: '{sub}/*', operation: 'read' }]));
    return { ...sim, live: sim.user(() => sim.sign()).live };
  }

  test('closes a table without a filter, which reloads after other errors', async () => {
    const { live, wait } = await withMissingTopic();
    const table = live.table('later');
    await wait(20_000);
    expect([table.status, table.error]).toEqual(['closed', failure('UNKNOWN_TOPIC_OR_PARTITION')]);
  });

  test('is awaited with waitForTopic, without disturbing other readers, and read from its start', async () => {
    const { live, admin, service, sign, run, wait, follow } = await withMissingTopic();
    const table = live.table('later', { waitForTopic: true });
    const values = follow(live.subscribe('later', { waitForTopic: true }));
    await wait(20_000);
    const other = live.subscribe('t');
    await run(other.ready);
    const onStatus = vi.fn();
    other.on('status', onStatus);
    await wait(400_000);
    expect([table.status, table.error]).toEqual(['connecting', failure('UNKNOWN_TOPIC_OR_PARTITION')]);
    expect(onStatus).not.toHaveBeenCalled();

    await run(admin.createTopics([{ name: 'later', replicationFactor: 1 }]));
    await run(admin.createAcls([{ ...RULE, name: 'later', operation: 'write' }]));
    await run(
      service(() => sign())
        .producer()
        .send({ topic: 'later', key: 'ada/1', value: '1' }),
    );
    await wait(11_000);
    expect([...table]).toEqual([['ada/1', '1']]);
    expect(values).toEqual(['1']);
  });
});
