/** Logins and tokens from a mock that has the documented habits of Keycloak, Entra ID and other providers. */

import { createServer } from 'node:http';
import { text } from 'node:stream/consumers';
import { decodeJwt, SignJWT } from 'jose';
import { describe, expect, onTestFinished, test } from 'vitest';
import { startCluster } from '../../src/testing/index.ts';
import { CLIENT, listen } from '../console/support/provider.ts';
import { owner, security } from '../core/server/support/owner.ts';
import { recordingLogger } from '../core/transport/support/recording-logger.ts';
import { originOf } from '../http/support.ts';

const SECRET = 'signs the tokens of the mock provider';
const nowSeconds = () => Math.floor(Date.now() / 1000);

interface Setup {
  readonly name?: string;
  readonly issuer?: object;
  readonly others?: object;
  readonly client?: object;
  readonly superUsers?: string[];
  readonly idToken?: object;
  /** Without claims, the access token is opaque. */
  readonly accessToken?: object;
  readonly accessTokenSecret?: string;
  /** The claims, or the status of a failure. */
  readonly userInfo?: object | number;
  /** The method that is registered for the client. The discovery document lists both. */
  readonly method?: 'post' | 'basic';
}

async function start(setup: Setup) {
  const { idToken, accessToken, accessTokenSecret, userInfo = {}, method = 'post', name = 'staff' } = setup;
  const server = createServer();
  const url = await listen(server);
  const sign = (claims: object = {}, secret = SECRET) =>
    new SignJWT({ iss: url, sub: 'ada', aud: 'odradek', iat: nowSeconds(), ...claims })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('1h')
      .sign(Buffer.from(secret));
  let asked = new URLSearchParams();
  const respond = async (path = '', body = ''): Promise<[number, object]> => {
    if (path === '/userinfo')
      return typeof userInfo === 'number' ? [userInfo, {}] : [200, { sub: 'ada', ...userInfo }];
    if (path !== '/token')
      return [
        200,
        {
          issuer: url,
          authorization_endpoint: `${url}/authorize`,
          token_endpoint: `${url}/token`,
          userinfo_endpoint: `${url}/userinfo`,
          id_token_signing_alg_values_supported: ['HS256'],
          token_endpoint_auth_methods_supported: ['client_secret_basic', 'client_secret_post'],
        },
      ];
    if (body.includes('client_secret=') !== (method === 'post')) return [401, { error: 'invalid_client' }];
    return [
      200,
      {
        token_type: 'Bearer',
        scope: asked.get('scope'),
        id_token: await sign({ aud: CLIENT.clientId, nonce: asked.get('nonce'), ...idToken }),
        access_token: accessToken ? await sign(accessToken, accessTokenSecret) : 'opaque',
      },
    ];
  };
  server.on('request', async (request, response) => {
    const [status, body] = await respond(request.url, await text(request));
    response.writeHead(status, { 'content-type': 'application/json' }).end(JSON.stringify(body));
  });

  const { logger, lines } = recordingLogger();
  const staff = { secret: SECRET, expectedIssuer: url, expectedAudience: ['odradek'], ...setup.issuer };
  const cluster = await startCluster({
    nodes: 1,
    logger,
    config: {
      security: {
        ...security,
        superUsers: setup.superUsers ?? security.superUsers,
        issuers: { [name]: staff, ...setup.others },
        console: { ...CLIENT, issuer: name, ...setup.client },
      },
    },
  });
  onTestFinished(() => cluster.stop());
  const call = async (step: string, body = {}): Promise<Record<string, string>> => {
    const response = await fetch(`${originOf(cluster)}/console/login/${step}`, {
      method: 'POST',
      body: JSON.stringify({ redirectUri: 'https://console.invalid/', ...body }),
    });
    return (await response.json()) as Record<string, string>;
  };
  const logIn = async (): Promise<Record<string, unknown>> => {
    const begun = await call('begin');
    asked = new URL(`${begun.url}`).searchParams;
    const result = await call('finish', {
      verifier: begun.verifier,
      query: `code=1&state=${asked.get('state')}`,
    });
    const session = cluster.node(1).image?.consoleSessions.get(`${result.username}`);
    return { ...result, groups: session?.groups, scope: asked.get('scope') };
  };
  /** Returns `accepted`, or what the node has logged about the rejection. */
  const present = async (claims?: object): Promise<string> => {
    const headers = { authorization: `Bearer ${await sign(claims)}` };
    const from = lines.length;
    const { status } = await fetch(`${originOf(cluster)}/v1/topics/t/records`, { headers });
    if (status !== 401) return 'accepted';
    return lines
      .slice(from)
      .map(({ fields }) => Object(fields).reason)
      .join();
  };
  return { url, cluster, logIn, present, messages: () => lines.map(({ message }) => message) };
}

describe('the groups of a console session', () => {
  const issuer = { groupsClaimName: 'realm_access.roles' };
  const roles = (...names: string[]) => ({ realm_access: { roles: names } });
  const support = ['Group@staff:support'];

  test.each<[string, Setup]>([
    ["Keycloak's access token", { accessToken: { aud: 'account', ...roles('support') } }],
    ['the ID token, if UserInfo rejects an opaque token', { idToken: roles('support'), userInfo: 401 }],
    [
      'the ID token, beside an access token with other keys',
      { idToken: roles('support'), accessToken: roles('other'), accessTokenSecret: SECRET.toUpperCase() },
    ],
    ['UserInfo, beside an empty parent', { idToken: { realm_access: {} }, userInfo: roles('support') }],
    ['an access token that UserInfo rejects', { userInfo: 401, accessToken: roles('support') }],
  ])('come from %s', async (_, setup) => {
    const { logIn } = await start({ issuer, ...setup });
    expect(await logIn()).toMatchObject({ name: 'ada', groups: support });
  });

  test.each<[Setup, string[]]>([
    [
      { idToken: roles('c'), userInfo: roles('b', 'c'), accessToken: roles('a') },
      ['Group@staff:c', '!Group@staff:a', '!Group@staff:b'],
    ],
    [{ userInfo: roles('b'), accessToken: roles('a', 'b') }, ['Group@staff:b', '!Group@staff:a']],
    [{ idToken: roles(), accessToken: roles('a') }, ['!Group@staff:a']],
    [{ idToken: roles(), accessToken: { realm_access: { roles: {} } } }, []],
  ])('are those of the first source, and later ones add only deny-only groups: %j', async (setup, groups) => {
    const { logIn } = await start({ issuer, ...setup });
    expect((await logIn()).groups).toEqual(groups);
  });

  test('of a later source match deny entries, but no allow entry and no super user', async () => {
    const { cluster, logIn } = await start({
      issuer,
      superUsers: ['Group@staff:root'],
      idToken: roles('first'),
      accessToken: roles('later', 'root'),
    });
    const admin = cluster.client(owner).admin();
    for (const name of ['allowed', 'denied', 'other']) await admin.createTopic({ name });
    const entry = (permission: 'allow' | 'deny', group: string, name: string) =>
      ({
        permission,
        principal: `Group@staff:${group}`,
        operation: 'describe',
        resource: 'topic',
        name,
      }) as const;
    await admin.createAcls([
      entry('allow', 'first', 'allowed'),
      entry('allow', 'first', 'denied'),
      entry('deny', 'later', 'denied'),
      entry('allow', 'later', 'other'),
    ]);
    const { username, password } = await logIn();
    const sasl = { mechanism: 'SCRAM-SHA-256', username: `${username}`, password: `${password}` } as const;
    expect(await cluster.client({ sasl }).admin().listTopics()).toMatchObject([{ name: 'allowed' }]);
  });

  test('of a later source are ignored, with a warning, if the session could not store them', async () => {
    const name = 'n'.repeat(32);
    const many = Array.from({ length: 255 }, (_, at) => `${at}`.padEnd(32, 'x'));
    const { logIn, messages } = await start({
      issuer,
      name,
      idToken: roles('a'),
      accessToken: roles(...many),
    });
    expect((await logIn()).groups).toEqual([`Group@${name}:a`]);
    expect(messages()).toContain('A console login ignores a source of groups, so deny entries may not apply');
  });

  test.each<[string, Setup]>([
    ['UserInfo fails', { userInfo: 500 }],
    ['the access token omits them', { accessToken: { _claim_names: { 'realm_access.roles': 'src1' } } }],
    ['they would be too many', { accessToken: roles(...Array.from({ length: 256 }, (_, at) => `${at}`)) }],
  ])('are those of the ID token, with a warning, if %s', async (_, setup) => {
    const { logIn, messages } = await start({ issuer, idToken: roles('support'), ...setup });
    expect(await logIn()).toMatchObject({ name: 'ada', groups: support });
    expect(messages()).toContain('A console login ignores a source of groups, so deny entries may not apply');
  });

  test.each<[string, Setup]>([
    ['an opaque token', {}],
    ['a token with other keys', { accessToken: {}, accessTokenSecret: SECRET.toUpperCase() }],
    ['a token for the cluster, which UserInfo rejects', { accessToken: {}, userInfo: 401 }],
  ])('can be empty, with a warning: %s', async (_, setup) => {
    const { logIn, messages } = await start({ issuer, ...setup });
    expect(await logIn()).toMatchObject({ name: 'ada', groups: [] });
    expect(messages()).toContain('The provider sent no groups for a console login');
  });

  test.each<[string, Setup]>([
    [
      'invalid access token: signature',
      { accessToken: roles('support'), accessTokenSecret: SECRET.toUpperCase() },
    ],
    ['must list all groups', { accessToken: { _claim_names: { 'realm_access.roles': 'src1' } } }],
    ['invalid access token', { accessToken: { realm_access: { roles: {} } } }],
    ['invalid UserInfo response', { userInfo: { realm_access: { roles: {} } } }],
    ['invalid ID token', { idToken: { realm_access: { roles: {} } }, accessToken: roles('support') }],
    ['UserInfo', { userInfo: 401 }],
    ['UserInfo', { userInfo: 401, accessToken: { aud: 'account' } }],
    ['HTTP 500', { userInfo: 500, accessToken: {} }],
  ])('must be known, or the login fails with "%s"', async (message, setup) => {
    const { logIn } = await start({ issuer, ...setup });
    expect((await logIn()).message).toContain(message);
  });
});

test("Entra ID's hasgroups marks omitted groups, but not omitted roles", async () => {
  const { present } = await start({ issuer: { groupsClaimName: 'groups' } });
  expect(await present({ hasgroups: true })).toContain('must list all groups');
  expect(await present({ hasgroups: true, groups: [] })).toContain('must list all groups');
  expect(await present()).toBe('accepted');
  const withRoles = await start({ issuer: { groupsClaimName: 'roles' } });
  expect(await withRoles.present({ hasgroups: true })).toBe('accepted');
});

test("Entra ID's backdated tokens are accepted after an end of sessions, and earlier ones are not", async () => {
  const { cluster, present } = await start({ issuer: { iatBackdateMs: 300_000 } });
  const earlier = { iat: nowSeconds() - 300 };
  expect(await present(earlier)).toBe('accepted');
  await cluster.client(owner).admin().endSessions('User@staff:*');
  expect(await present(earlier)).toContain('issued before');
  expect(await present({ iat: nowSeconds() + 2 - 300 })).toBe('accepted');
  // Otherwise a wrong value would keep revoked tokens valid unnoticed.
  expect(await present()).toContain('lower iatBackdateMs');
});

describe('requiredClaims', () => {
  const issuer = {
    subClaimName: 'email',
    requiredClaims: ['email_verified=true', 'hd=example.com', 'hd=example.org'],
  };
  const ada = { email: 'ada@example.com', email_verified: true, hd: 'example.org' };
  const WARNING = 'An email address becomes a user name even if its token does not mark it as verified';

  test('apply to tokens', async () => {
    const { present, messages } = await start({ issuer });
    expect(await present(ada)).toBe('accepted');
    expect(await present({ ...ada, email_verified: undefined })).toContain('email_verified must be true');
    expect(await present({ ...ada, hd: 'example.net' })).toContain('hd must be example.com or example.org');
    expect(await present({ ...ada, hd: { toString: 1 } })).toContain('hd must be');
    expect(messages()).not.toContain(WARNING);
  });

  test('apply to the console, and can come from UserInfo', async () => {
    const idToken = { email: ada.email };
    expect((await (await start({ issuer, idToken })).logIn()).message).toContain('email_verified must be');
    expect((await (await start({ issuer, idToken, userInfo: ada })).logIn()).name).toBe(ada.email);
  });

  test("accept the console's audience for Cognito's client_id", async () => {
    const logInWith = async (id: string) =>
      await (await start({ issuer: { requiredClaims: [`client_id=${id}`] } })).logIn();
    expect((await logInWith(CLIENT.clientId)).name).toBe('ada');
    expect((await logInWith('other')).message).toContain('client_id must be');
  });

  test('are advised for names that are email addresses', async () => {
    const { present, messages } = await start({ issuer: { subClaimName: 'email' } });
    expect(await present({ email: ada.email })).toBe('accepted');
    expect(await present({ ...ada, email_verified: false })).toContain('subClaimName');
    expect(messages()).toContain(WARNING);
  });

  test("replace the audience that Clerk's tokens lack, if they name the application", async () => {
    const clerk = { aud: undefined, azp: 'https://app.example.com' };
    expect(await (await start({})).present(clerk)).toContain('azp');
    const { present } = await start({
      issuer: { expectedAudience: [], requiredClaims: [`azp=${clerk.azp}`] },
    });
    expect(await present(clerk)).toBe('accepted');
    expect(await present({ ...clerk, azp: 'https://other.example.com' })).toContain('azp must be');
    await expect(start({ issuer: { ...issuer, expectedAudience: [] } })).rejects.toThrow('expectedAudience');
  });

  test('are pairs', () =>
    expect(start({ issuer: { requiredClaims: ['hd'] } })).rejects.toThrow('CLAIM=VALUE'));
});

test.each(['post', 'basic'] as const)(
  'a client that is registered for %s only can log in',
  async (method) => {
    const { logIn } = await start({ method });
    expect([(await logIn()).name, (await logIn()).name]).toEqual(['ada', 'ada']);
  },
);

test("the console requests Entra ID's scope by its full name only", async () => {
  const { logIn } = await start({
    issuer: { scopeClaimName: 'scp', requiredScope: 'kafka' },
    client: { scopes: ['profile', 'api://1234/kafka'] },
  });
  expect(await logIn()).toMatchObject({ name: 'ada', scope: 'openid profile api://1234/kafka' });
});

describe.each([
  {},
  { other: { secret: SECRET.toUpperCase(), expectedIssuer: 'other', requiredScope: 'any' } },
])('the claim iss, with the other issuers %o', (others) => {
  test('may differ by the slash after a bare host', async () => {
    const { url, present } = await start({ others });
    expect(await present({ iss: `${url}/` })).toBe('accepted');
    for (const iss of [`${url}//`, `${url}/path`, undefined]) expect(await present({ iss })).toContain('iss');
  });

  test("of Entra ID's version 1 is explained", async () => {
    const { present } = await start({ others });
    expect(await present({ iss: 'https://sts.windows.net/1234/' })).toContain('requestedAccessTokenVersion');
  });
});

test("Okta's logout page gets the ID token, unless that token would authenticate", async () => {
  const client = { logoutUrl: 'https://login.invalid/logout?id_token_hint={idToken}' };
  const { logoutUrl } = await (await start({ client })).logIn();
  expect(decodeJwt(`${new URL(`${logoutUrl}`).searchParams.get('id_token_hint')}`)).toMatchObject({
    sub: 'ada',
    aud: CLIENT.clientId,
  });
  await expect(start({ client, issuer: { expectedAudience: [CLIENT.clientId] } })).rejects.toThrow(
    'logoutUrl',
  );
});
