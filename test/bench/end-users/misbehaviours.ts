/**
 * What the 20 misbehaving users do. Each repeats its round after a short pause, and large requests are encoded only once.
 * A misbehaviour with several sizes takes them in turn, so that some of its requests pass the limits.
 */
import { randomInt, randomUUID } from 'node:crypto';
import { Agent } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { COMPRESSION } from '../../../src/core/protocol/codecs/compression.ts';
import { DescribeAcls } from '../../../src/core/protocol/messages/describe-acls.ts';
import { InitProducerId } from '../../../src/core/protocol/messages/init-producer-id.ts';
import { FROM, Subscribe, type SubscribeRequest } from '../../../src/core/protocol/messages/subscribe.ts';
import type { ProducerStamp } from '../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../src/core/protocol/records/record-batch-builder.ts';
import { encode, failureIn } from '../../core/server/support/raw-client.ts';
import { times } from '../../fuzz/harness/draw.ts';
import {
  addressOf,
  CONNECTIONS_PER_ADDRESS_MAX,
  PARTITIONS,
  PROXY_ADDRESS,
  TOPIC,
  tokenOf,
  WIDE_TOPIC,
} from './deployment.ts';
import { ACCEPTED, type MisbehavingUser } from './misbehaving-user.ts';

export interface Misbehaviour {
  readonly name: string;
  /** The number of users, by default one. */
  readonly users?: number;
  /** The pause between rounds, by default one second. */
  readonly pauseMs?: number;
  /** An outcome that must occur. It shows that the requests reached the check that they aim at. */
  readonly expected: RegExp;
  readonly forbidden?: RegExp;
  /** Encodes the requests, and returns the function that runs one round. */
  prepare(user: MisbehavingUser): () => Promise<unknown>;
}

const RECORDS = `/v1/topics/${TOPIC}/records`;
const HOUR_MS = 3_600_000;
/** How long a user keeps its subscriptions or connections before it opens them again. */
const HOLD_MS = 5000;
const A_LIMIT = /limits\./;
const WRONG_SECRET = 'not the secret of the nodes';

/** Runs actions at once. A refused connection is an outcome, and does not end the others. */
const all = (user: MisbehavingUser, count: number, action: (index: number) => Promise<unknown>) =>
  Promise.all(times(count, (index) => action(index).catch(user.countError)));
const inTurn = <T>({ round }: MisbehavingUser, choices: readonly T[]) => choices[round % choices.length] as T;

interface BatchOptions {
  readonly records?: number;
  readonly valueBytes?: number;
  readonly timestamp?: number;
  readonly producer?: ProducerStamp;
}

/** Builds a batch of zeros, which is compressed if it is large. */
function batchOf(key: Uint8Array, options: BatchOptions = {}): Uint8Array {
  const { records = 1, valueBytes = 10, timestamp = Date.now(), producer } = options;
  const compression = records * valueBytes > 1000 ? COMPRESSION.gzip : COMPRESSION.none;
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 26, compression });
  const value = new Uint8Array(valueBytes);
  for (let count = 0; count < records; count++) builder.tryAppend({ timestamp, key, value });
  return builder.build(producer);
}

const subscription = (subscriptionId: number, fields: Partial<SubscribeRequest> = {}): SubscribeRequest => ({
  subscriptionId,
  topic: TOPIC,
  partitions: [],
  from: FROM.latest,
  isolationLevel: 1,
  keys: [],
  keyPrefixes: [],
  creditBytes: 2 ** 30,
  ...fields,
});

/** Sends 40 bad tokens, half by HTTP and half by SASL. */
function sendBadTokens(user: MisbehavingUser, localAddress: string, headersAt: (index: number) => object) {
  const token = tokenOf(WRONG_SECRET, user.name);
  return all(user, 40, async (index) => {
    await sleep(index * 25);
    const headers = { ...headersAt(index) };
    if (index % 2 === 0) {
      const connection = await user.connect({ localAddress, headers });
      user.countResponse(await connection.authenticate(token));
      connection.close();
    } else {
      const authorization = `Bearer ${token}`;
      user.countHttp(await user.http('GET', RECORDS, { ...headers, authorization }, { localAddress }).end());
    }
  });
}

export const MISBEHAVIOURS: readonly Misbehaviour[] = [
  {
    name: 'six bodies of [{},{},…] that end together, 4 MB to 40 kB',
    expected: A_LIMIT,
    prepare(user) {
      const lists = [4e6, 4e5, 4e4].map((bytes) => `[${'{},'.repeat(bytes / 3 - 20)}{}]`);
      const key = `${user.name}/0`;
      const bodies = lists.flatMap((list) => [
        { path: RECORDS, body: Buffer.from(`{"key":"${key}","value":${list}}`) },
        { path: RECORDS, body: Buffer.from(list) },
        { path: `/v1/topics/${TOPIC}/values?key=${key}`, body: Buffer.from(list) },
        { path: `/v3/clusters/any/topics/${TOPIC}/records:batch`, body: Buffer.from(`{"entries":${list}}`) },
      ]);
      return async () => {
        const { path, body } = inTurn(user, bodies);
        // Without a length, the node cannot reject the body before it arrives.
        const headers = (index: number) => (index % 2 === 0 ? {} : { 'content-length': body.length });
        const posts = times(6, (index) => user.http('POST', path, headers(index)));
        await Promise.all(posts.map((post) => post.write(body.subarray(0, -1))));
        await Promise.all(posts.map((post) => post.end(body.subarray(-1)).then(user.countHttp)));
      };
    },
  },
  {
    name: '12 subscriptions of 95,000 to 95 keys with control characters',
    expected: /limits\.|closed/,
    prepare(user) {
      const keys = times(95_000, (index) => Buffer.from(`${user.name}/${index}`.padEnd(99, '\u0001')));
      const sizes = [95_000, 9500, 950, 95].map((count) =>
        times(12, (index) => encode(Subscribe, [subscription(1, { keys: keys.slice(index, count) })])),
      );
      return async () => {
        await Promise.all(inTurn(user, sizes).map((request) => user.send(request).catch(user.countError)));
        await sleep(HOLD_MS);
      };
    },
  },
  {
    name: '96,000 subscriptions, and a record for all of them',
    // The rate limit keeps a short run from reaching the limit on subscriptions.
    expected: /accepted|limits\./,
    prepare(user) {
      const requests = encode(
        Subscribe,
        times(12_000, (id) => subscription(id)),
      );
      return async () => {
        await Promise.race([all(user, 8, () => user.send(requests)), sleep(2 * HOLD_MS)]);
        await user.send(user.produce(0, [batchOf(user.keyIn(0))]), { node: user.deployment.leaders[0] });
        await sleep(HOLD_MS);
      };
    },
  },
  {
    name: '17 REST Proxy v3 streams that are idle in the middle of a record',
    users: 5,
    expected: /HTTP 4(08|13|29)/,
    prepare(user) {
      const starts = [1e6, 3e4].map((bytes) => Buffer.from(`{"value":{"data":"${'x'.repeat(bytes)}`));
      const { port } = user.deployment.nodes[0] ?? {};
      return () =>
        all(user, 17, async () => {
          const stream = user.http('POST', `/v3/clusters/any/topics/${TOPIC}/records`, {}, { port });
          await stream.write(inTurn(user, starts));
          user.countHttp(await stream.result);
        });
    },
  },
  {
    name: `${2 * CONNECTIONS_PER_ADDRESS_MAX} unauthenticated connections with the client id node-7`,
    expected: /^limited/,
    prepare: (user) => async () => {
      let open = 2 * CONNECTIONS_PER_ADDRESS_MAX;
      await new Promise<void>((resolve) =>
        all(user, open, async () => {
          await user.connect({ clientId: 'node-7', isKafka: user.round % 2 === 1 }).then(
            ({ closed }) => closed,
            () => {},
          );
          if (--open === CONNECTIONS_PER_ADDRESS_MAX) resolve();
        }),
      );
      user.count(`limited to ${CONNECTIONS_PER_ADDRESS_MAX}`);
      await sleep(HOLD_MS);
    },
  },
  {
    name: '200 authenticated connections from different addresses',
    expected: /limits\.|closed/,
    prepare: (user) => async () => {
      await all(user, 200, async (index) => {
        await sleep(index * 5);
        const connection = await user.signIn({ localAddress: user.address(index) });
        if (!connection.isClosed)
          await connection.exchange(encode(Subscribe, [subscription(1)]), user.countResponse);
      });
      await sleep(HOLD_MS);
    },
  },
  {
    name: '20,000 denied requests',
    expected: /AUTHORIZATION_FAILED/,
    forbidden: new RegExp(ACCEPTED),
    prepare(user) {
      const filter = {
        resourceTypeFilter: 1,
        resourceNameFilter: null,
        patternTypeFilter: 1,
        principalFilter: null,
        hostFilter: null,
        operation: 1,
        permissionType: 1,
      };
      const foreignKey = batchOf(Buffer.from('user-1/0'));
      const requests = [
        encode(
          Subscribe,
          times(5000, (id) => subscription(id, { topic: `secret-${id}` })),
        ),
        encode(
          Subscribe,
          times(5000, (id) => subscription(id, { keyPrefixes: [Buffer.from(`user-${id}/`)] })),
        ),
        encode(
          DescribeAcls,
          times(5000, () => filter),
          { kafkaVersion: 3 },
        ),
        user.produce(
          0,
          times(5000, () => foreignKey),
        ),
      ];
      return () => Promise.all(requests.map((each) => user.send(each, { node: user.deployment.leaders[0] })));
    },
  },
  {
    name: 'records with the 20 next and the 20 previous producer ids',
    expected: /PRODUCER|AUTHORIZATION_FAILED/,
    pauseMs: 200,
    prepare: (user) => async () => {
      const connection = await user.signIn();
      const response = await connection.call(InitProducerId, {
        transactionalId: null,
        transactionTimeoutMs: 60_000,
        producerId: -1,
        producerEpoch: -1,
      });
      if (failureIn(response) || !('producerId' in response)) return user.countResponse(response);
      const partition = randomInt(PARTITIONS);
      // An equal epoch makes the owner's first batch a duplicate, and a higher one fences the owner.
      const batches = times(20, (index) => [
        { producerId: response.producerId + index + 1, producerEpoch: 0, baseSequence: 0 },
        { producerId: Math.max(0, response.producerId - index - 1), producerEpoch: 1, baseSequence: 0 },
      ]).flatMap((stamps) => stamps.map((producer) => batchOf(user.keyIn(partition), { producer })));
      const requests = user.produce(partition, batches, user.round % 2 === 1);
      await user.send(requests, { node: user.deployment.leaders[partition] });
    },
  },
  {
    name: 'records for the wrong partition, and with wrong clocks',
    expected: /^wrong partition: (?!accepted)/,
    forbidden: /^wrong partition: accepted/,
    pauseMs: 200,
    prepare: (user) => async () => {
      const partition = randomInt(PARTITIONS);
      const isKafka = user.round % 2 === 1;
      const connection = await user.signIn({ isKafka, node: user.deployment.leaders[partition] });
      const misplaced = user.produce(partition, [batchOf(user.keyIn((partition + 1) % PARTITIONS))], isKafka);
      await connection.exchange(misplaced, (response) => user.countResponse(response, 'wrong partition: '));
      const timestamps = [0, Date.now() - 2 * HOUR_MS, Date.now() + 2 * HOUR_MS, 2 ** 52];
      const batches = timestamps.map((timestamp) => batchOf(user.keyIn(partition), { timestamp }));
      await connection.exchange(user.produce(partition, batches, isKafka), (response) =>
        user.countResponse(response, 'wrong clock: '),
      );
    },
  },
  {
    name: '16 compressed batches that expand to between 60 MB and 30 kB',
    expected: A_LIMIT,
    prepare(user) {
      const shapes = [
        { valueBytes: 60e6 },
        { valueBytes: 30_000, records: 2000 },
        { valueBytes: 900_000 },
        { valueBytes: 1, records: 30_000 },
        { valueBytes: 30_000, records: 30 },
        { valueBytes: 30_000 },
      ];
      const requests = shapes.map((shape, partition) => {
        const batch = batchOf(user.keyIn(partition), shape);
        return {
          partition,
          encoded: user.produce(
            partition,
            times(16, () => batch),
          ),
        };
      });
      return () => {
        const { partition, encoded } = inTurn(user, requests);
        return user.send(encoded, { node: user.deployment.leaders[partition] });
      };
    },
  },
  {
    name: '50 table loads and 50 reads by key at once',
    expected: new RegExp(ACCEPTED),
    prepare(user) {
      const loads = encode(
        Subscribe,
        times(50, (id) => subscription(id, { from: FROM.earliest })),
      );
      const agent = new Agent({ keepAlive: true, maxSockets: 10, timeout: 2000 });
      const read = (row: number) =>
        user.http('GET', `${RECORDS}?key=${user.name}/${row}`, {}, { agent }).end().then(user.countHttp);
      return () => Promise.all([user.send(loads), all(user, 50, read)]);
    },
  },
  {
    name: '200 writes with an Idempotency-Key each',
    expected: new RegExp(ACCEPTED),
    prepare(user) {
      const body = JSON.stringify({ key: `${user.name}/0`, value: 0 });
      const agent = new Agent({ keepAlive: true, maxSockets: 10, timeout: 2000 });
      const post = () => user.http('POST', RECORDS, { 'idempotency-key': randomUUID() }, { agent }).end(body);
      return () => all(user, 200, () => post().then(user.countHttp));
    },
  },
  {
    name: `event streams on ${WIDE_TOPIC.partitions} partitions whose tokens expire, and webhooks`,
    expected: new RegExp(ACCEPTED),
    prepare: (user) => () => {
      const topic = `/v1/topics/${WIDE_TOPIC.name}`;
      const expiring = { authorization: `Bearer ${user.token(2)}` };
      const follow = () => user.http('GET', `${topic}/events`, expiring).end().then(user.countHttp);
      const post = async (row: number) => {
        await sleep(row * 100);
        const type = { 'content-type': row % 2 === 0 ? 'text/plain' : 'application/x-www-form-urlencoded' };
        user.countHttp(await user.http('POST', `${topic}/webhook?key=${user.name}/${row}`, type).end('a=1'));
      };
      return Promise.all([all(user, 5, follow), all(user, 20, post)]);
    },
  },
  {
    name: '40 bad tokens a second through the proxy of the ordinary users',
    expected: /SASL_AUTHENTICATION_FAILED|HTTP 4/,
    forbidden: new RegExp(ACCEPTED),
    pauseMs: 0,
    // A proxy appends the address of its client to whatever the client has sent.
    prepare: (user) => () =>
      sendBadTokens(user, PROXY_ADDRESS, () => ({
        'x-forwarded-for': `${addressOf('ordinary', 0)}, ${user.address()}`,
      })),
  },
  {
    name: '40 bad tokens a second with forged forwarding headers',
    expected: /SASL_AUTHENTICATION_FAILED|HTTP 4/,
    forbidden: new RegExp(ACCEPTED),
    pauseMs: 0,
    prepare: (user) => () =>
      sendBadTokens(user, user.address(), (index) => {
        // If the node believed these, it would lock out the backend or an ordinary user.
        const victim = user.round % 2 === 0 ? '127.0.0.1' : addressOf('ordinary', 1);
        return index % 4 < 2
          ? { 'x-forwarded-for': victim, 'x-forwarded-proto': 'https' }
          : { forwarded: `for=${victim};proto=https` };
      }),
  },
  {
    name: 'connections whose tokens expire, or never arrive',
    expected: /closed/,
    prepare: (user) => () =>
      all(user, 10, async (index) => {
        if (index % 2 === 0) return void (await user.connect());
        const connection = await user.signIn({}, user.token(1));
        await connection.exchange(encode(Subscribe, [subscription(1)]), user.countResponse);
        await sleep(2500);
        await connection.call(Subscribe, subscription(2)).then(user.countResponse);
      }),
  },
];
