/** A session ends with its credential, on every protocol. */

import { pbkdf2Sync } from 'node:crypto';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { request } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Kafka, logLevel } from 'kafkajs';
import { expect, onTestFinished, test } from 'vitest';
import { makeCertificate } from '../../../src/cli/cluster/certificates.ts';
import { entriesOf } from '../../../src/client/admin/roles.ts';
import { Odradek } from '../../../src/client/node.ts';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { AlterUserScramCredentials } from '../../../src/core/protocol/messages/alter-user-scram-credentials.ts';
import { DescribeUserScramCredentials } from '../../../src/core/protocol/messages/describe-user-scram-credentials.ts';
import { SaslAuthenticate } from '../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import { ScramClient } from '../../../src/core/security/scram-client.ts';
import { type ClusterOptions, startCluster } from '../../../src/testing/index.ts';
import { RawClient } from '../../core/server/support/end-users.ts';
import { KafkaPeer } from '../../core/server/support/kafka-peer.ts';
import { owner, security } from '../../core/server/support/owner.ts';
import { recordingLogger } from '../../core/transport/support/recording-logger.ts';
import { follow, http, originOf } from '../../http/support.ts';

const basic = (password: string) => ({ authorization: `Basic ${btoa(`admin:${password}`)}` });
const isServed = (raw: RawClient) =>
  raw.call(DescribeUserScramCredentials, { users: null }).then(
    ({ errorCode }) => errorCode === 0,
    () => false,
  );

async function start(
  { edition, ...config }: NonNullable<ClusterOptions['config']> & Pick<ClusterOptions, 'edition'> = {},
  nodes: 1 | 3 = 1,
) {
  const { logger, lines } = recordingLogger();
  const cluster = await startCluster({
    nodes,
    logger,
    kafkaPort: 0,
    edition,
    config: { security, ...config },
  });
  onTestFinished(() => cluster.stop());
  const client = cluster.client(owner);
  const admin = client.admin();
  await admin.setPassword('admin', 'first');
  await admin.createTopic({ name: 't', partitions: 1 });
  /** Runs SCRAM up to its last message. The result sends that. */
  const begin = async (password: string, url = cluster.node(1).url) => {
    const raw = await RawClient.open(url);
    const messages = new ScramClient(
      { username: 'admin', password },
      nodeDigests,
      client.internalCluster().runtime.random,
    ).messages();
    await raw.call(SaslHandshake, { mechanism: 'SCRAM-SHA-256' });
    const { authBytes } = await raw.call(SaslAuthenticate, {
      authBytes: (await messages.next()).value as Uint8Array,
    });
    return async () => {
      const { errorCode } = await raw.call(SaslAuthenticate, {
        authBytes: (await messages.next(authBytes)).value as Uint8Array,
      });
      if (errorCode !== 0) throw new Error('invalid username or password');
      return raw;
    };
  };
  const login = async (password: string, url?: string) => (await begin(password, url))();
  const records = `${originOf(cluster)}/v1/topics/t/records`;
  return {
    cluster,
    client,
    admin,
    begin,
    login,
    records,
    messages: () => lines.map(({ message }) => message),
  };
}

test('removing a super user ends all its sessions, even if it is created again at once', async () => {
  const { cluster, admin, begin, login, records, messages } = await start({}, 3);
  expect(messages()).toContainEqual(expect.stringContaining('keeps the sessions of removed users'));
  for (const id of [1, 2, 3])
    await expect
      .poll(
        async () =>
          (await http(`${originOf(cluster, id)}/v1/topics/t/records`, undefined, basic('first'))).status,
      )
      .toBe(200);
  const idle = await Promise.all(
    [cluster.node(2).url, `${cluster.node(1).url}?node=3`].map((url) => login('first', url)),
  );
  const kafka = new KafkaPeer(cluster.kafkaBootstrap.split(',')[0] as string);
  await kafka.call(SaslHandshake, 1, { mechanism: 'PLAIN' });
  await kafka.call(SaslAuthenticate, 2, { authBytes: Buffer.from('\0admin\0first') });
  const nextEvent = await follow(records.replace('records', 'events'), basic('first'));
  const poll = http(`${records}?waitMs=20000`, undefined, basic('first'));
  const finish = await begin('first');
  const listed = async () =>
    (await admin.listSessions({ principal: 'User:admin' })).sessions
      .map(({ nodeId, protocol }) => `${nodeId} ${protocol}`)
      .sort();
  await expect.poll(listed).toEqual(['1 http', '1 http', '1 kafka', '2 websocket', '3 websocket']);

  await admin.deleteUser('admin');
  await admin.setPassword('admin', 'of another person');
  await Promise.all([kafka, ...idle].map(({ closed }) => closed));
  expect(await nextEvent()).toMatchObject({ event: 'failure', code: 'SASL_AUTHENTICATION_FAILED' });
  expect((await poll).status).toBe(401);
  await expect(finish()).rejects.toThrow('invalid username');
  expect((await http(records, undefined, basic('first'))).status).toBe(401);
  expect(await listed()).toEqual([]);
});

test.each([
  ['/v1/topics/t/records', { value: 1 }],
  ['/registry/subjects/s/versions', { schema: '"int"' }],
])('a body for %s that arrives after the removal is rejected', async (path, body) => {
  const { cluster, admin, messages } = await start();
  const logins = () => messages().filter((each) => each === 'A caller authenticated').length;
  const before = logins();
  const sent = request(originOf(cluster) + path, {
    method: 'POST',
    headers: { ...basic('first'), 'content-type': 'application/json' },
  });
  const status = new Promise((resolve) =>
    sent.on('response', (response) => resolve(response.resume().statusCode)),
  );
  sent.write(' ');
  await expect.poll(logins).toBeGreaterThan(before);
  await admin.deleteUser('admin');
  sent.end(JSON.stringify(body));
  expect([401, 408]).toContain(await status);
});

test.each(['old', 'new'] as const)('revoking the %s password ends only its sessions', async (which) => {
  const { client, admin, login, records } = await start();
  // Kafka's tools can give the user a second mechanism, which PLAIN accepts too.
  const salt = Buffer.from('salt');
  const upsertions = [
    {
      name: 'admin',
      mechanism: 2,
      iterations: 4096,
      salt,
      saltedPassword: pbkdf2Sync('first', salt, 4096, 64, 'sha512'),
    },
  ];
  await client.internalCluster().sendAny(AlterUserScramCredentials, { deletions: [], upsertions }, 0);
  const early = await login('first');
  await admin.addPassword('admin', 'second');
  await admin.addPassword('admin', 'second');
  await expect(admin.addPassword('admin', 'third')).rejects.toThrow('two passwords already');
  const [late, fresh] = [await login('first'), await login('second')];
  expect((await admin.listSessions()).sessions.map((each) => each.hasOldPassword)).toEqual([
    true,
    true,
    false,
  ]);
  await admin.revokePassword('admin', which);
  const isOldKept = which === 'new';
  const isValid = async (password: string) =>
    (await http(records, undefined, basic(password))).status === 200;
  expect(
    await Promise.all([
      isServed(early),
      isServed(late),
      isValid('first'),
      isServed(fresh),
      isValid('second'),
    ]),
  ).toEqual([isOldKept, isOldKept, isOldKept, !isOldKept, !isOldKept]);
  await expect(admin.revokePassword('admin', which)).rejects.toThrow('only one password');
  await expect(admin.addPassword('nobody', 'x')).rejects.toThrow('does not exist');
});

test('without the edition, a session outlives a replaced password until an operator ends it', async () => {
  const { admin, login, messages } = await start();
  const raw = await login('first');
  await admin.setPassword('admin', 'second');
  expect(await isServed(raw)).toBe(true);
  expect(messages()).toContainEqual(expect.stringContaining('replaced password stay open'));
  await expect(admin.endSessions('admin')).rejects.toThrow('the form User:NAME');
  await admin.endSessions('User:admin');
  expect(await raw.closed).toContain('an operator ended');
  expect(await isServed(await login('second'))).toBe(true);
});

test('with the edition, a user can replace its own password, which ends its sessions', async () => {
  const { cluster, login } = await start({ edition: 2027 });
  const raw = await login('first');
  await cluster
    .client({ sasl: { username: 'admin', password: 'first' } })
    .admin()
    .setPassword('admin', 'second');
  expect(await raw.closed).toContain('the password was revoked');
});

test('a removal ends sessions at the previous feature level too', async () => {
  const { admin, login } = await start({ catalogueVersion: 23 });
  const raw = await login('first');
  await admin.deleteUser('admin');
  await admin.setPassword('admin', 'first');
  expect(await raw.closed).toContain('the user was removed');
});

test.each([undefined, 2027])('a reused name inherits nothing unnoticed (edition %s)', async (edition) => {
  const { admin, messages } = await start({ edition });
  await admin.setPassword('sam', 'x');
  await admin.createAcls(entriesOf('User:sam', { role: 'producer', name: 't' }));
  await admin.createAcls([
    { principal: 'User:sam', permission: 'deny', operation: 'read', resource: 'topic', name: 't' },
  ]);
  await admin.alterQuotas({ user: 'sam' }, { producer_byte_rate: 1000 });
  await admin.deleteUser('sam');
  await admin.setPassword('sam', 'y');
  const inherits = edition === undefined;
  expect(new Set((await admin.listAcls()).map(({ permission }) => permission))).toEqual(
    new Set(inherits ? ['allow', 'deny'] : ['deny']),
  );
  expect(await admin.describeQuotas()).toHaveLength(Number(inherits));
  expect(messages().includes('A new user has grants or quotas that existed before it')).toBe(inherits);
});

test('a node without a quorum ends sessions, can be diagnosed, and serves again afterwards', async () => {
  const { cluster, login, records } = await start(
    { security: { ...security, isolatedSessionMsMax: 1000 } },
    3,
  );
  const statusOf = async (url: string) => (await fetch(url, { headers: basic('first') })).status;
  await expect.poll(() => statusOf(records)).toBe(200);
  const raw = await login('first');
  await Promise.all([cluster.node(2).kill(), cluster.node(3).kill()]);
  expect(await raw.closed).toContain('no contact with the metadata quorum');
  expect(await isServed(await login('first'))).toBe(false);
  expect(await statusOf(records)).toBe(503);
  expect(await statusOf(`${originOf(cluster)}/registry/subjects`)).toBe(503);
  expect(await statusOf(`${originOf(cluster)}/metrics`)).toBe(200);
  await cluster
    .client({ sasl: { username: 'admin', password: 'first' } })
    .admin()
    .describeCluster();
  await cluster.node(2).start();
  await expect.poll(async () => isServed(await login('first')), { timeout: 15_000 }).toBe(true);
});

function mutualTls() {
  const directory = mkdtempSync(join(tmpdir(), 'odradek-sessions-'));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const { certFile, keyFile } = makeCertificate(directory);
  return { certFile, keyFile, caFile: certFile, clientCertificates: 'requested' } as const;
}

test.each([
  ['they keep others out', () => ({ allowEveryoneIfNoAclFound: true })],
  ['a certificate can have its name', () => ({ tls: { ...mutualTls(), mode: 'allowed' as const } })],
])('the edition keeps the grants of a removed user if %s', async (_, keys) => {
  const { admin, messages } = await start({ edition: 2027, security: { ...security, ...keys() } });
  await admin.createAcls([
    { principal: 'User:admin', permission: 'allow', operation: 'read', resource: 'topic', name: 't' },
  ]);
  await admin.deleteUser('admin');
  expect(await admin.listAcls()).toHaveLength(1);
  expect(messages()).toContainEqual(expect.stringContaining('of a removed user remain'));
});

test('below the feature level, the edition warns that a replaced password keeps its sessions', async () => {
  const { admin, messages } = await start({ edition: 2027, catalogueVersion: 23 });
  await admin.setPassword('admin', 'second');
  expect(messages()).toContainEqual(expect.stringContaining('replaced password stay open'));
});

test('kafkajs authenticates with both passwords of a rotation', async () => {
  const { cluster, admin } = await start();
  const outcomesOf = (password: string) =>
    Promise.all(
      [{ mechanism: 'scram-sha-256' } as const, { mechanism: 'plain' } as const].map((sasl) => {
        const kafka = new Kafka({
          brokers: cluster.kafkaBootstrap.split(','),
          sasl: { ...sasl, username: 'admin', password },
          logLevel: logLevel.NOTHING,
          retry: { retries: 0 },
        }).admin();
        return kafka
          .connect()
          .then(() => kafka.listTopics())
          .then((topics) => topics.includes('t'))
          .catch((error: Error) => error.message)
          .finally(() => kafka.disconnect());
      }),
    );
  await admin.addPassword('admin', 'second');
  for (const password of ['first', 'second']) expect(await outcomesOf(password)).toEqual([true, true]);
  await admin.revokePassword('admin', 'old');
  expect(await outcomesOf('second')).toEqual([true, true]);
  for (const outcome of await outcomesOf('first')) expect(outcome).toContain('authentication failed');
});

test('an operator lists and ends the session of a certificate', async () => {
  const tls = mutualTls();
  const { certFile, keyFile } = tls;
  await using cluster = await startCluster({ config: { security: { tls } } });
  const [cert, key] = [readFileSync(certFile), readFileSync(keyFile)];
  const raw = await RawClient.open(cluster.node(1).url.replace('ws:', 'wss:'), { ca: cert, cert, key });
  await using client = new Odradek({ bootstrap: raw.socket.url, tls: { ca: cert } });
  const admin = client.admin();
  const principal = 'User:CN=odradek,O=Odradek';
  expect((await admin.listSessions()).sessions).toContainEqual(
    expect.objectContaining({ principal, mechanism: 'SSL' }),
  );
  await admin.endSessions(principal);
  expect(await raw.closed).toContain('an operator ended');
});
