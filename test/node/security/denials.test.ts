/** A denial names the principal, the operation and the resource, and ends with a command that grants it. */

import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { SignJWT } from 'jose';
import { expect, onTestFinished, test } from 'vitest';
import { OdradekLive } from '../../../src/client/live/node.ts';
import type { AclOperation, NewAclEntry, Odradek } from '../../../src/client/node.ts';
import type { Rule } from '../../../src/core/protocol/access/access.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { DeleteTopics } from '../../../src/core/protocol/messages/delete-topics.ts';
import { type Authorizer, admit } from '../../../src/core/security/admission.ts';
import { denialMessage } from '../../../src/core/security/denial-message.ts';
import { streams } from '../../../src/streams/index.ts';
import { startCluster } from '../../../src/testing/index.ts';
import { root } from '../../cli/support/bin.ts';

const SECRET = 't'.repeat(32);

async function setUp(username = 'ada') {
  const cluster = await startCluster({
    config: {
      security: {
        acls: true,
        superUsers: ['User:ANONYMOUS'],
        oauthBearer: { secret: SECRET, expectedAudience: ['odradek'] },
      },
    },
  });
  onTestFinished(() => cluster.stop());
  const admin = cluster.client().admin();
  await admin.setPassword(username, 'a password');
  await admin.createTopic({ name: 't', partitions: 1, configs: { 'key.index.enable': true } });
  await cluster.client().producer().send({ topic: 't', key: 'k', value: '1' });
  const entry = { permission: 'allow', principal: `User:${username}`, resource: 'topic', name: 't' } as const;
  return {
    cluster,
    admin,
    client: () => cluster.client({ sasl: { username, password: 'a password' } }),
    create: (operation: AclOperation, rest: Partial<NewAclEntry> = {}) =>
      admin.createAcls([{ ...entry, operation, ...rest }]),
  };
}

const messageOf = (call: Promise<unknown>): Promise<string | undefined> =>
  call.then(
    () => undefined,
    (error: Error) => error.message,
  );

async function poll(client: Odradek, group?: string) {
  const consumer = client.consumer({
    ...(group && { group }),
    autoOffsetReset: 'earliest',
    autoCommit: false,
  });
  if (group) consumer.subscribe('t');
  else await consumer.assign([{ topic: 't', partition: 0 }]);
  expect(await consumer.poll(20_000)).toHaveLength(1);
  return consumer;
}

const at = [{ topic: 't', partition: 0, offset: 1 }];

test.each<[string, (client: Odradek) => Promise<unknown>, string[]]>([
  ['send', (client) => client.producer().send({ topic: 't', value: '' }), ['write --topic t']],
  ['assign', (client) => poll(client), ['read --topic t']],
  ['a group', (client) => poll(client, 'g'), ['read --group g', 'describe --topic t', 'read --topic t']],
  [
    'a transaction',
    (client) =>
      client.producer({ transactionalId: 'x' }).transaction((tx) => tx.send({ topic: 't', value: '' })),
    ['write --transactional-id x', 'write --topic t'],
  ],
  ['a lookup', (client) => client.get('t', 'k'), ['read --topic t']],
  ['a table', (client) => client.table('t').ready, ['read --topic t']],
  ['describeTopics', (client) => client.admin().describeTopics(['t']), ['describe --topic t']],
  [
    'describeConfigs',
    (client) => client.admin().describeConfigs({ topic: 't' }),
    ['describeConfigs --topic t'],
  ],
  ['deleteRecords', (client) => client.admin().deleteRecords(at), ['describe --topic t', 'delete --topic t']],
  [
    'alterOffsets',
    (client) => client.admin().alterOffsets('g', at),
    ['describe --topic t', 'read --group g', 'read --topic t'],
  ],
  ['fetchOffsets', (client) => client.admin().fetchOffsets('g'), ['describe --group g']],
  ['listAcls', (client) => client.admin().listAcls(), ['describe --cluster']],
  ['describeQuorum', (client) => client.admin().describeQuorum(), ['describe --cluster']],
])('%s works after the commands of its denials', async (_, call, expected) => {
  const { client, create } = await setUp();
  const granted: string[] = [];
  for (;;) {
    await using own = client();
    const message = await messageOf(call(own));
    if (message === undefined) break;
    expect(message).toMatch(
      /User:ada may not .*; to allow it, run: odradek acls allow User:ada \w+ --[\w-]+( \w+)?$/,
    );
    const command = message.split('allow User:ada ')[1] as string;
    expect(granted).not.toContain(command);
    granted.push(command);
    const [operation, flag = '', name = 'kafka-cluster'] = command.split(' ');
    const resource = flag.slice(2).replace('-id', 'Id') as NewAclEntry['resource'];
    await create(operation as AclOperation, { resource, name });
  }
  expect(granted).toEqual(expected);
});

test('a command with awkward names works in a shell, and the CLI and streams print theirs', async () => {
  const username = `CN=O'Neil, $(id) "x"`;
  const { cluster, admin, client } = await setUp(username);
  const env = { PATH: `${join(root, 'bin')}:${process.env.PATH}`, ODRADEK_BOOTSTRAP: cluster.bootstrap };
  const shell = (command: string, more = {}) =>
    promisify(execFile)('sh', ['-ec', command], { env: { ...env, ...more } });
  for (const name of ["-a 'b' `c`; ü", '"007"']) {
    const message = await messageOf(client().admin().deleteGroups([name]));
    await shell(message?.split('run: ')[1] ?? 'false');
    expect(await admin.listAcls({ name })).toMatchObject([
      { principal: `User:${username}`, operation: 'delete', resource: 'group' },
    ]);
  }
  const login = { ODRADEK_USER: username, ODRADEK_PASSWORD: 'a password' };
  await expect(shell('odradek topics describe t', login)).rejects.toMatchObject({
    stderr: expect.stringMatching(/may not describe the topic "t"; .* describe --topic t\n$/),
  });
  for (const [command, operation] of [
    ['odradek consume t', 'read'],
    ['echo 1 | odradek produce t', 'write'],
  ] as const)
    await expect(shell(command, login)).rejects.toMatchObject({
      stderr: expect.stringContaining(` ${operation} --topic t\n`),
    });
  const denial = await messageOf(client().queue('mail').add(1));
  expect(denial).toMatch(/run: odradek acls grant .* caller mail$/);
  await shell(denial?.split('run: ')[1] ?? 'false');
  await client().queue('mail').add(1);
  const app = streams(client(), { applicationId: 'app' });
  app.stream('t').to('u');
  await expect(app.run()).rejects.toThrow(/may not \w+ the \w+ "\w+"; to allow it, run: /);
}, 60_000);

test.each<[string, AclOperation, (client: Odradek) => () => Promise<unknown>]>([
  [
    'a producer',
    'write',
    (client) => {
      const producer = client.producer();
      return () => producer.send({ topic: 't', value: '' });
    },
  ],
  ['a queue', 'all', (client) => () => client.queue('t').add(1)],
  ['assign', 'read', (client) => () => poll(client)],
  ['a lookup', 'read', (client) => () => client.get('t', 'k')],
  ['a table', 'read', (client) => () => client.table('t').ready],
])('%s that was denied works as soon as it has the permission', async (_, operation, prepare) => {
  const { client, create } = await setUp();
  const own = client();
  const call = prepare(own);
  // The client's metadata now has the denial.
  await expect(poll(own)).rejects.toThrow('may not read');
  await expect(call()).rejects.toThrow('User:ada may not');
  await create(operation);
  await call();
});

test('after a revocation, running clients name their topic in the command, and resume with the next grant', async () => {
  const { cluster, admin, client, create } = await setUp();
  const grant = () => Promise.all([create('read'), create('write')]);
  await Promise.all([grant(), create('read', { resource: 'group', name: 'g' })]);
  const own = client();
  const producer = own.producer();
  const send = () => producer.send({ topic: 't', value: '' });
  const consumers = [await poll(own), await poll(own, 'g')];
  await send();
  for (const consumer of consumers) expect(await consumer.poll(20_000)).toHaveLength(1);
  await admin.deleteAcls({ resource: 'topic', name: 't' });
  await expect(send()).rejects.toThrow(/run: odradek acls allow User:ada write --topic t$/);
  await cluster.client().producer().send({ topic: 't', value: '' });
  const drain = async () => {
    for (;;) await consumers[0]?.poll(20_000);
  };
  await expect(drain()).rejects.toThrow(/run: odradek acls allow User:ada read --topic t$/);
  await expect(own.producer().send({ topic: 'u', value: '' })).rejects.toThrow('write --topic u');
  await grant();
  const { offset } = await send();
  // A poll may still report a denial that arrived before the grant.
  for (const consumer of consumers)
    await expect.poll(async () => (await consumer.poll(100)).at(-1)?.offset).toBe(offset);
});

test('a reader that writes is not sent to a permission on the cluster', async () => {
  const { client, create } = await setUp();
  await create('read');
  const message = expect.stringMatching(/run: odradek acls allow User:ada write --topic t$/);
  await expect(client().producer().send({ topic: 't', value: '' })).rejects.toMatchObject({
    message,
    cause: { code: 'CLUSTER_AUTHORIZATION_FAILED', message },
  });
});

test('an existing and a missing topic get the same denial', async () => {
  const { client } = await setUp();
  const [existing, missing] = await Promise.all(
    ['t', 'u'].map((topic) => messageOf(client().producer().send({ topic, value: '' }))),
  );
  expect(existing).toBe(
    'User:ada may not write the topic "t"; to allow it, run: odradek acls allow User:ada write --topic t',
  );
  expect(missing).toBe(existing?.replace('"t"', '"u"').replace(/t$/, 'u'));
});

test('key patterns and deny entries are named as the cause, also to pages and over HTTP', async () => {
  const { cluster, client, create } = await setUp();
  const token = () =>
    new SignJWT({ sub: 'ada', aud: 'odradek' })
      .setProtectedHeader({ alg: 'HS256' })
      .setExpirationTime('1h')
      .sign(Buffer.from(SECRET));
  const page = new OdradekLive({ bootstrap: cluster.bootstrap, sasl: { token } });
  onTestFinished(() => page.close());
  await create('read', { keys: '{sub}/*' });
  await create('write', { keys: '{sub}/*' });
  const some = (operation: string) =>
    new RegExp(
      `User:ada may ${operation} only some keys of the topic .{1,2}t.*; to allow all keys, run: odradek acls allow User:ada ${operation} --topic t`,
    );
  await expect(client().producer().send({ topic: 't', key: 'bob/1', value: '' })).rejects.toThrow(
    some('write'),
  );
  await expect(client().get('t', 'bob/1')).rejects.toThrow(some('read'));
  await expect(client().table('t', { keyPrefix: 'bob/' }).ready).rejects.toThrow(some('read'));
  await expect(poll(client())).rejects.toThrow(some('read'));
  await expect(page.send({ topic: 'u', value: '' })).rejects.toThrow('allow User:ada write --topic u');
  const headers = { authorization: `Basic ${btoa('ada:a password')}` };
  const response = await fetch(`${cluster.bootstrap.replace('ws', 'http')}/v1/topics/u/records`, { headers });
  expect(await response.text()).toContain('odradek acls allow User:ada read --topic u');

  await create('read', { permission: 'deny' });
  await expect(client().get('t', 'ada/1')).rejects.toThrow(
    /may not read the topic "t"; a deny entry forbids it; .* acls list$/,
  );
});

test('a topic id does not reveal its name, and a request gets a bounded number of messages', () => {
  const authorizer: Authorizer = {
    may: () => false,
    mayOnAnyTopic: () => false,
    topicName: () => 'secret',
    topicsOfShareGroup: () => [],
    explain: (operation, resource, name) =>
      denialMessage({ principal: 'User:ada', operation, resource, name }),
  };
  const named = Array.from({ length: 1_000 }, (_, n) => ({ name: `t${n}`, topicId: ZERO_UUID }));
  const topics = [{ name: null, topicId: 'AQEBAQEBAQEBAQEBAQEBAQ' }, ...named];
  const { rejected, denials } = admit(
    DeleteTopics.access as readonly Rule[],
    { topics, topicNames: [] },
    authorizer,
  );
  expect(rejected[0]?.error.message).toBe('User:ada may not delete a topic');
  expect(JSON.stringify(denials)).not.toContain('secret');
  expect([rejected.length, denials.length]).toEqual([17, 16]);
});

test.each(['*', '', 'a\nb', '\u001b[2J', 'x'.repeat(256)])(
  'no command is suggested for the name %j',
  (name) => {
    const message = denialMessage({ principal: 'User:ada', operation: 'read', resource: 'group', name });
    expect(message).toMatch(/^User:ada may not read the group "[ -~]*"(\.\.\.)?$/);
  },
);
