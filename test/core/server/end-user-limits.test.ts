/** What a stranger with a token, or without one, can make a node hold and log over WebSocket and Kafka's protocol. */
import { expect, onTestFinished, test } from 'vitest';
import { packArrays } from '../../../src/core/protocol/encoding/msgpack.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { DescribeAcls } from '../../../src/core/protocol/messages/describe-acls.ts';
import { ListGroups } from '../../../src/core/protocol/messages/list-groups.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { kafkaLogin, NOTES, RawClient, startForEndUsers, tokenOf } from './support/end-users.ts';
import { metadataOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';

const listing = (...typesFilter: string[]) => ({ statesFilter: [], typesFilter });
const HELLO = { clientSoftwareName: 'x', clientSoftwareVersion: '1', catalogueVersion: PROTOCOL_VERSION };
const ANY_ACL = {
  resourceTypeFilter: 1,
  resourceNameFilter: null,
  patternTypeFilter: 1,
  principalFilter: null,
  hostFilter: null,
  operation: 1,
  permissionType: 1,
};

async function kafkaAs(user: string, address: string): Promise<KafkaPeer> {
  const peer = new KafkaPeer(address);
  onTestFinished(() => peer.close());
  expect(await kafkaLogin(peer, await tokenOf(user))).toBe(0);
  return peer;
}

/** A request whose body is `count` empty arrays, each a byte on the wire and an object in memory. */
function emptyArrays(count: number): Uint8Array {
  const message = Buffer.from(
    packArrays(
      [
        [ListGroups.key, 0, 9, null],
        [Array(count).fill([]), []],
      ],
      4,
    ),
  );
  message.writeUInt32BE(message.length - 4);
  return message;
}

test('requests are limited in size and in what they decode to, until an ACL names the user', async () => {
  const { cluster, admin, url, logged } = await startForEndUsers();
  // A public topic does not make services of the users.
  await admin.createAcls([{ ...NOTES, name: 'prices', operation: 'read' }]);
  const many = listing(...Array(10_001).fill(''));
  const eve = await RawClient.as('eve', url);
  for (const client of [eve, await RawClient.open(url)]) {
    await expect(client.call(ListGroups, many)).rejects.toThrow('limits.endUserRequestEntriesMax');
    await expect(client.exchange(ListGroups, emptyArrays(300_000))).rejects.toThrow(
      'limits.endUserRequestEntriesMax',
    );
  }
  await expect(eve.exchange(ListGroups, new Uint8Array(2 ** 21 + 1))).rejects.toThrow(
    'limits.endUserRequestBytesMax',
  );
  const kafka = await kafkaAs('bob', cluster.kafkaBootstrap);
  await expect(kafka.call(ListGroups, 5, many)).rejects.toThrow('closed');
  expect(logged('An end user has reached limits.endUserRequestEntriesMax').at(-1)).toMatchObject({
    principal: 'User:bob',
  });

  const ada = await RawClient.as('ada', url);
  await admin.createAcls([{ ...NOTES, principal: 'User:ada', operation: 'read' }]);
  expect(await ada.call(ListGroups, many)).toMatchObject({ errorCode: 0 });
  await expect(ada.exchange(ListGroups, emptyArrays(4_000_001))).rejects.toThrow('limits.requestEntriesMax');
});

test('a request that is left half-way closes its connection, however lively that is', async () => {
  const { cluster, url, logged } = await startForEndUsers({ limits: { endUserRequestTimeoutMs: 300 } });
  const [eve, idle, service] = await Promise.all([
    RawClient.as('eve', url),
    RawClient.as('ada', url),
    RawClient.as('admin', url),
  ]);
  for (const { socket } of [service, eve]) socket.send(new Uint8Array(1000), { fin: false });
  eve.socket.on('pong', () => eve.socket.ping()).ping();
  const kafka = await kafkaAs('bob', cluster.kafkaBootstrap);
  kafka.raw(Uint8Array.of(0, 0, 1, 0, 0, 3));
  expect(await eve.closed).toContain('limits.endUserRequestTimeoutMs (300)');
  await kafka.closed;
  expect(logged('An end user has reached limits.endUserRequestTimeoutMs')).toHaveLength(2);
  expect(await idle.call(ListGroups, listing())).toMatchObject({ errorCode: 0 });
  expect(service.socket.readyState).toBe(service.socket.OPEN);
});

test('unfinished requests share one budget, also at a node that only proxies them', async () => {
  const limits = { endUsersBufferBytesMax: 2 ** 20, endUserConnectionsMax: 3 };
  const { cluster, url, logged } = await startForEndUsers({ limits }, 3);
  await expect.poll(() => cluster.nodes.every(({ image }) => image?.acls.size === 2)).toBe(true);
  const proxied = `${url}?node=2`;
  const [service, ...eves] = await Promise.all([
    RawClient.as('admin', proxied),
    ...[url, proxied, proxied].map((to) => RawClient.as('eve', to)),
  ]);
  service.socket.send(new Uint8Array(3_000_000), { fin: false });
  for (const { socket } of eves) socket.send(new Uint8Array(400_000), { fin: false });
  await Promise.race(eves.map(({ closed }) => closed));
  expect(logged('An end user has reached limits.endUsersBufferBytesMax')).toMatchObject([
    { principal: 'User:eve' },
  ]);
  expect(service.socket.readyState).toBe(service.socket.OPEN);

  const direct = cluster.node(2).url;
  await Promise.all([proxied, direct, direct].map((to) => RawClient.as('bob', to)));
  await expect(RawClient.as('bob', proxied)).rejects.toThrow('limits.endUserConnectionsMax (3)');
});

test('denied requests fill the log only for a service', async () => {
  const { admin, url, lines, logged } = await startForEndUsers({ limits: { endUserWorkMsPerSecMax: 1000 } });
  await admin.createAcls([{ ...NOTES, principal: 'User:billing', operation: 'read' }]);
  const deny = async (user: string, count: number) => {
    const client = await RawClient.as(user, url);
    lines.length = 0;
    for (let sent = 0; sent < count; sent++)
      await expect(client.call(DescribeAcls, ANY_ACL)).rejects.toMatchObject({
        code: 'CLUSTER_AUTHORIZATION_FAILED',
      });
    return [logged('Denied a request').length, logged('Rejected a request').length];
  };
  // The lines of one window, or of two if it ends meanwhile.
  expect(Math.max(...(await deny('eve', 100)))).toBeLessThanOrEqual(20);
  expect(await deny('ada', 1)).toEqual([1, 1]);
  expect((await deny('billing', 30))[0]).toBe(30);
});

test.each([
  ['with', {}],
  ['without', { clusterSecret: undefined }],
])("%s a cluster secret, the client id of a node does not lift an address's limit", async (_, security) => {
  const { url } = await startForEndUsers({ security, limits: { connectionsPerAddressMax: 10 } });
  const outcomes: string[] = [];
  for (let count = 0; count < 20; count++) {
    const client = await RawClient.open(url, { localAddress: '127.0.0.9' });
    client.clientId = 'node-7';
    const asked = client.call(ApiVersions, HELLO).then(() => client.call(Metadata, metadataOf('notes')));
    outcomes.push(await asked.then(String, String));
  }
  expect(outcomes.filter((outcome) => outcome.includes('connectionsPerAddressMax'))).toHaveLength(10);
});

test.each([[{ origin: 'https://app.example.org' }], [{ headers: { 'x-forwarded-for': '192.0.2.1' } }]])(
  'without a cluster secret, a connection with %j is still not a node',
  async (options) => {
    const { url } = await startForEndUsers({ security: { clusterSecret: undefined }, allowedOrigins: ['*'] });
    const client = await RawClient.open(url, options);
    client.clientId = 'node-7';
    await expect(client.call(DescribeAcls, ANY_ACL)).rejects.toThrow('requires authentication');
  },
);
