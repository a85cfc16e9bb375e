/** A writer affects only its own records: producer ids, and the rules for writers with a key pattern. */
import { SignJWT } from 'jose';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { silentLogger } from '../../../src/core/client/cluster/rpc.ts';
import { nodeDigests } from '../../../src/core/platform/crypto/digests.ts';
import { writeInt16, writeInt32 } from '../../../src/core/protocol/bytes/bytes.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import {
  COMPRESSION,
  loadCompressor,
  setCodecLoader,
} from '../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../src/core/protocol/codecs/native.ts';
import { partitionOfKey } from '../../../src/core/protocol/keys/murmur2.ts';
import { AddOffsetsToTxn } from '../../../src/core/protocol/messages/add-offsets-to-txn.ts';
import { AddPartitionsToTxn } from '../../../src/core/protocol/messages/add-partitions-to-txn.ts';
import { EndTxn } from '../../../src/core/protocol/messages/end-txn.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { InitProducerId } from '../../../src/core/protocol/messages/init-producer-id.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { SaslAuthenticate } from '../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import { TxnOffsetCommit } from '../../../src/core/protocol/messages/txn-offset-commit.ts';
import { END_USER_IDS_START } from '../../../src/core/protocol/records/producer-id-ranges.ts';
import {
  ATTRIBUTE,
  FIELD,
  readBatchHeader,
  splitBatches,
  stampProducer,
} from '../../../src/core/protocol/records/record-batch.ts';
import {
  RecordBatchBuilder,
  type RecordBatchOptions,
  type RecordInput,
} from '../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../src/core/protocol/records/record-decoder.ts';
import { ownedProducerId } from '../../../src/core/security/producer-ids.ts';
import { bearerMessage } from '../../../src/core/security/token-client.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { errorName, fetchOf } from './support/kafka-listener.ts';
import { KafkaPeer } from './support/kafka-peer.ts';
import { owner, security } from './support/owner.ts';
import { RawClient } from './support/raw-client.ts';

const secret = 'a secret of at least thirty-two characters';
const tokenOf = (sub: string) =>
  new SignJWT({ aud: 'odradek', sub })
    .setProtectedHeader({ alg: 'HS256' })
    .setExpirationTime('1h')
    .sign(Buffer.from(secret));
const RECORD_BYTES_MAX = 10_000;
const NO_ID = { producerId: -1, producerEpoch: -1 };
type Id = typeof NO_ID;

let cluster: TestCluster;
let topics = 0;

beforeAll(async () => {
  setCodecLoader(nodeCodecs(silentLogger));
  await loadCompressor(COMPRESSION.gzip);
  const oauthBearer = { secret, expectedAudience: ['odradek'] };
  const limits = { endUserRecordBytesMax: RECORD_BYTES_MAX, endUserWorkMsPerSecMax: 1000 };
  cluster = await startCluster({ nodes: 1, config: { security: { ...security, oauthBearer }, limits } });
  const allow = { permission: 'allow', name: '*' } as const;
  await cluster
    .client(owner)
    .admin()
    .createAcls([
      { ...allow, principal: 'User:*', resource: 'topic', operation: 'write', keys: '{sub}/*' },
      ...['User:backend', 'User:other'].flatMap((principal) =>
        (['topic', 'group', 'transactionalId'] as const).map((resource) => ({
          ...allow,
          principal,
          resource,
          operation: 'all' as const,
        })),
      ),
    ]);
});
afterAll(() => cluster?.stop());

async function newTopic(partitions = 1): Promise<string> {
  const name = `topic-${topics++}`;
  await cluster.client(owner).admin().createTopic({ name, partitions });
  return name;
}

function batchOf(
  records: Partial<RecordInput>[],
  id = NO_ID,
  options: Partial<RecordBatchOptions> = {},
): Uint8Array {
  const builder = new RecordBatchBuilder({ sizeBytesMax: 2 ** 24, ...options });
  for (const record of records)
    builder.tryAppend({ timestamp: Math.floor(cluster.now()), key: null, value: null, ...record });
  return builder.build({ ...id, baseSequence: id.producerId < 0 ? -1 : 0 });
}

/** Opens a Kafka connection as a user. */
async function connect(user: string, topic: string) {
  const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
  onTestFinished(() => peer.close());
  await peer.call(SaslHandshake, 1, { mechanism: 'OAUTHBEARER' });
  await peer.call(SaslAuthenticate, 1, { authBytes: bearerMessage(`Bearer ${await tokenOf(user)}`) });
  const key = Buffer.from(`${user}/key`);
  const produce = async (batch: Uint8Array, index = 0, transactionalId: string | null = null) => {
    const topicData = [{ name: topic, topicId: ZERO_UUID, partitionData: [{ index, records: [batch] }] }];
    const { responses } = await peer.call(Produce, 9, {
      transactionalId,
      acks: -1,
      timeoutMs: 5000,
      topicData,
    });
    const result = responses[0]?.partitionResponses[0] ?? expect.unreachable();
    return { ...result, error: errorName(result.errorCode) };
  };
  return {
    peer,
    key,
    produce,
    init: (id = NO_ID, transactionalId: string | null = null) =>
      peer.call(InitProducerId, 4, { ...id, transactionalId, transactionTimeoutMs: 60_000 }),
    /** Writes the first record of a producer. Returns its offset, or the error. */
    async write(id: Id) {
      const { error, baseOffset } = await produce(batchOf([{ key }], id));
      return error === 'NONE' ? baseOffset : error;
    },
  };
}

async function storedIn(topic: string): Promise<Uint8Array[]> {
  const { peer } = await connect('backend', topic);
  const { responses } = await peer.call(Fetch, 11, fetchOf(topic, 0, { maxWaitMs: 0 }));
  return (responses[0]?.partitions[0]?.records ?? []).flatMap(splitBatches);
}

test('a writer with a key pattern continues its sequence when ids get owners, and its retries are duplicates', async () => {
  const oauthBearer = { secret, expectedAudience: ['odradek'] };
  await using old = await startCluster({
    config: { security: { ...security, oauthBearer }, catalogueVersion: 13 },
  });
  const admin = old.client(owner).admin();
  await admin.createTopic({ name: 't', partitions: 1 });
  await admin.createAcls([
    {
      permission: 'allow',
      principal: 'User:*',
      resource: 'topic',
      name: 't',
      operation: 'write',
      keys: '{sub}',
    },
  ]);
  const node = old.node(1);
  const signIn = async (user: string) => {
    const client = await RawClient.open(node.url);
    onTestFinished(() => client.close());
    await client.authenticate(await tokenOf(user));
    return client;
  };
  const request = { ...NO_ID, transactionalId: null, transactionTimeoutMs: 60_000 };
  const initialized = await (await signIn('ann')).call(InitProducerId, request);
  const producerId = 'producerId' in initialized ? initialized.producerId : expect.unreachable();
  const write = async (user: string, baseSequence: number) => {
    const batch = batchOf([{ key: Buffer.from(user) }]);
    stampProducer(batch, 0, { producerId, producerEpoch: 0, baseSequence });
    const topicId = node.image?.topicByName('t')?.id ?? '';
    const topicData = [{ name: 't', topicId, partitionData: [{ index: 0, records: [batch] }] }];
    const client = await signIn(user);
    const response = await client.call(Produce, {
      transactionalId: null,
      acks: -1,
      timeoutMs: 5000,
      topicData,
    });
    const responses = 'responses' in response ? response.responses : [];
    const { errorCode, baseOffset } = responses[0]?.partitionResponses[0] ?? expect.unreachable();
    return errorCode === 0 ? baseOffset : errorName(errorCode);
  };
  expect([await write('ann', 0), await write('ann', 1)]).toEqual([0, 1]);
  node.config = { ...node.config, catalogueVersion: 14 };
  await node.restart();
  await expect.poll(() => node.image?.producerIdOwnership).toBeTruthy();
  // Another user who continues the same sequence does not make Ann's next batch a duplicate.
  expect(await write('bob', 2)).toBe(2);
  const outcomes = [];
  for (const sequence of [1, 3, 2, 0, 3, 2]) outcomes.push(await write('ann', sequence));
  expect(outcomes).toEqual([1, 'UNKNOWN_PRODUCER_ID', 3, 0, 4, 3]);
});

describe('a producer id', () => {
  const FOREIGN = 'INVALID_PRODUCER_ID_MAPPING';

  test.each([
    ['backend', 'eve'],
    ['backend', 'other'],
    ['ada', 'eve'],
    ['ada', 'other'],
  ])('of %s is unusable for %s, before and after it is issued', async (victimName, thiefName) => {
    const topic = await newTopic();
    const [victim, thief] = [await connect(victimName, topic), await connect(thiefName, topic)];
    const issued = await victim.init();
    const serial = Math.floor(
      (issued.producerId - ownedProducerId(nodeDigests, `User:${victimName}`, 0)) / 2 ** 19 + 0.5,
    );
    const guesses = [0, 1, 2].map((ahead) =>
      ownedProducerId(nodeDigests, `User:${victimName}`, serial + ahead),
    );
    const unissued = [issued.producerId + 1, (cluster.now() + 1000) * 1024, Number.MAX_SAFE_INTEGER];
    for (const producerId of [issued.producerId, ...guesses, ...unissued])
      expect(await thief.write({ producerId: Math.floor(producerId), producerEpoch: 0 })).toBe(FOREIGN);
    const next = await victim.init();
    expect(guesses).toContain(next.producerId);
    expect([await victim.write(issued), await victim.write(next), await victim.write(issued)]).toEqual([
      0, 1, 0,
    ]);
    for (const batch of await storedIn(topic))
      expect(await thief.write(readBatchHeader(batch))).toBe(FOREIGN);

    expect(await victim.init(issued)).toMatchObject({ producerId: issued.producerId, producerEpoch: 1 });
    expect((await thief.init(issued)).producerId).not.toBe(issued.producerId);
  });

  test('without an owner, from an earlier release, keeps working, and end users reach only their own state with it', async () => {
    const topic = await newTopic();
    const earlier = { producerId: (Math.floor(cluster.now()) - 3_600_000) * 1024, producerEpoch: 0 };
    const writers = await Promise.all(['eve', 'ada', 'backend'].map((user) => connect(user, topic)));
    expect(await writers[0]?.write({ ...earlier, producerEpoch: 9 })).toBe(0);
    for (const _attempt of [1, 2])
      expect([await writers[1]?.write(earlier), await writers[2]?.write(earlier)]).toEqual([1, 2]);
    const ids = (await storedIn(topic)).map((batch) => readBatchHeader(batch).producerId);
    expect(ids.map((id) => id >= END_USER_IDS_START)).toEqual([true, true, false]);
  });

  test.each(['backend', 'ada'])(
    'that %s received from another cluster works after a restore',
    async (user) => {
      const writer = await connect(user, await newTopic());
      expect(
        await writer.write({ producerId: ownedProducerId(nodeDigests, `User:${user}`, 7), producerEpoch: 0 }),
      ).toBe(0);
    },
  );

  test('of an end user does not advance the serial numbers of services', async () => {
    const topic = await newTopic();
    const [backend, eve] = [await connect('backend', topic), await connect('eve', topic)];
    const first = await backend.init();
    for (let count = 0; count < 5; count++) await eve.init();
    expect((await backend.init()).producerId - first.producerId).toBeLessThan(2 ** 20);
  });

  test('of a transaction is usable only by the principal that initialized it last', async () => {
    const topic = await newTopic();
    const [backend, other, eve] = [
      await connect('backend', topic),
      await connect('other', topic),
      await connect('eve', topic),
    ];
    const transactionalId = 'shared';
    const attempts = async ({ peer, produce }: typeof backend, { producerId, producerEpoch }: Id) => {
      const ids = { transactionalId, producerId, producerEpoch, groupId: 'g' };
      const added = await peer.call(AddPartitionsToTxn, 3, {
        transactions: [],
        v3AndBelowTransactionalId: transactionalId,
        v3AndBelowProducerId: producerId,
        v3AndBelowProducerEpoch: producerEpoch,
        v3AndBelowTopics: [{ name: topic, partitions: [0] }],
      });
      const partitions = [
        { partitionIndex: 0, committedOffset: 0, committedLeaderEpoch: -1, committedMetadata: null },
      ];
      const member = { generationIdOrMemberEpoch: -1, memberId: '', groupInstanceId: null };
      const commit = { ...ids, ...member, topics: [{ name: topic, topicId: ZERO_UUID, partitions }] };
      return [
        added.resultsByTopicV3AndBelow?.[0]?.resultsByPartition[0]?.partitionErrorCode,
        (await produce(batchOf([{}], ids, { transactional: true }), 0, transactionalId)).errorCode,
        (await peer.call(AddOffsetsToTxn, 3, ids)).errorCode,
        (await peer.call(TxnOffsetCommit, 3, commit)).topics[0]?.partitions[0]?.errorCode,
        (await peer.call(EndTxn, 3, { ...ids, committed: true })).errorCode,
      ].map(errorName);
    };
    const FENCED = 'PRODUCER_FENCED';
    const id = await backend.init(NO_ID, transactionalId);
    expect([await other.write(id), await eve.write(id)]).toEqual([FOREIGN, FOREIGN]);
    expect(errorName((await other.init(id, transactionalId)).errorCode)).toBe(FENCED);
    expect(await attempts(other, id)).toEqual([FENCED, 'INVALID_PRODUCER_EPOCH', FENCED, FENCED, FENCED]);
    expect(await attempts(backend, id)).toEqual(Array(5).fill('NONE'));
    // As in Kafka, a principal that may write the transactional id can take it over.
    expect(await attempts(other, await other.init(NO_ID, transactionalId))).toEqual(Array(5).fill('NONE'));
  });

  test('keeps its owner and its sequence numbers across a restart', async () => {
    const topic = await newTopic();
    const before = await connect('ada', topic);
    const id = await before.init();
    expect(await before.write(id)).toBe(0);
    await cluster.node(1).restart();
    await cluster.untilHealthy();
    expect([
      await (await connect('ada', topic)).write(id),
      await (await connect('eve', topic)).write(id),
    ]).toEqual([0, FOREIGN]);
  });
});

describe('a writer with a key pattern', () => {
  const HOUR_MS = 3_600_000;

  test.each([2 * HOUR_MS, -2 * HOUR_MS, 1e12, -3e12])(
    "gets the node's time if its clock is off by %i ms",
    async (offMs) => {
      const topic = await newTopic();
      const { key, produce } = await connect('ada', topic);
      const startMs = Math.floor(cluster.now());
      const headers = [
        { key: 'é', value: null },
        { key: '', value: Buffer.from('h') },
      ];
      const records = [0, 1e9].map((later) => ({
        key,
        value: Buffer.alloc(900),
        headers,
        timestamp: startMs + offMs + later,
      }));
      const sent = batchOf(records, NO_ID, { compression: COMPRESSION.gzip });
      writeInt16(
        sent,
        FIELD.attributes,
        COMPRESSION.gzip | ATTRIBUTE.deleteHorizon | ATTRIBUTE.logAppendTime | 0x4000,
      );
      stampProducer(sent, 0, { producerId: -7, producerEpoch: 3, baseSequence: 3 });
      const { logAppendTimeMs: timestamp } = await produce(sent);
      expect(timestamp).toBeGreaterThanOrEqual(startMs);
      expect(timestamp).toBeLessThanOrEqual(cluster.now());
      const [stored = expect.unreachable()] = await storedIn(topic);
      const expected = batchOf(records.map((record) => ({ ...record, timestamp })));
      expect(Buffer.from(stored.subarray(FIELD.magic))).toEqual(Buffer.from(expected.subarray(FIELD.magic)));
    },
  );

  test('a service keeps its timestamp, compression and partition', async () => {
    const topic = await newTopic(2);
    const { key, produce } = await connect('backend', topic);
    const sent = () =>
      batchOf([{ key, value: Buffer.alloc(2 * RECORD_BYTES_MAX), timestamp: 5 }], NO_ID, {
        compression: COMPRESSION.gzip,
      });
    for (const partition of [0, 1])
      expect(await produce(sent(), partition)).toMatchObject({ error: 'NONE', logAppendTimeMs: -1 });
    expect((await storedIn(topic)).map(readBatchHeader)).toMatchObject([
      { attributes: COMPRESSION.gzip, maxTimestamp: 5 },
    ]);
  });

  test('cannot choose the partition, and its retry of a stored batch succeeds after partitions are added', async () => {
    const topic = await newTopic();
    const { key, init, write, produce } = await connect('ada', topic);
    const id = await init();
    expect(await write(id)).toBe(0);
    const partitions = [2, 3, 4, 5].find((count) => partitionOfKey(key, count) !== 0) ?? expect.unreachable();
    await cluster.client(owner).admin().createPartitions(topic, partitions);
    await cluster.untilHealthy();
    expect(await write(id)).toBe(0);
    expect(await produce(batchOf([{ key }]))).toMatchObject({
      error: 'INVALID_RECORD',
      errorMessage: expect.stringContaining('partitioner=murmur2_random'),
    });
    expect(await produce(batchOf([{ key }]), partitionOfKey(key, partitions))).toMatchObject({
      error: 'NONE',
    });
    const producer = cluster.client({ sasl: { token: () => tokenOf('ada') } }).producer();
    await expect(producer.send({ topic, key, value: '', partition: 0 })).rejects.toMatchObject({
      cause: { code: 'WRONG_PARTITION' },
    });
    expect(await storedIn(topic)).toHaveLength(1);
  });

  const key = Buffer.from('ada/key');
  /** Returns a batch of one record with the given bytes. */
  const withRecord = (...fields: number[]) => {
    const batch = Buffer.concat([
      batchOf([{ key }]).subarray(0, 61),
      Buffer.from([fields.length * 2, ...fields]),
    ]);
    writeInt32(batch, FIELD.length, batch.length - 12);
    stampProducer(batch, 0, { ...NO_ID, baseSequence: -1 });
    return batch;
  };
  const KEY = [key.length * 2, ...key];
  const zeros = (bytes: number, count = 1) =>
    batchOf(Array(count).fill({ key, value: Buffer.alloc(bytes) }), NO_ID, { compression: COMPRESSION.gzip });
  const withHeader = (name: string) => batchOf([{ key, headers: [{ key: name, value: key }] }]);

  test.each<[string, () => Uint8Array, string, string]>([
    ['no key', () => batchOf([{ key }, {}]), 'TOPIC_AUTHORIZATION_FAILED', 'record 1'],
    ['the control flag', () => batchOf([{ key }], NO_ID, { control: true }), 'INVALID_RECORD', 'control'],
    [
      'the transactional flag',
      () => batchOf([{ key }], NO_ID, { transactional: true }),
      'TRANSACTIONAL_ID_AUTHORIZATION_FAILED',
      '',
    ],
    [
      'a wrong checksum',
      () => batchOf([{ key }]).fill(1, FIELD.crc, FIELD.attributes),
      'CORRUPT_MESSAGE',
      'checksum',
    ],
    ['a second batch', () => Buffer.concat([batchOf([{ key }]), batchOf([{}])]), 'INVALID_RECORD', 'one'],
    ['a wrong offset delta', () => withRecord(0, 0, 2, ...KEY, 1, 0), 'INVALID_RECORD', 'malformed'],
    [
      'an overlong varint',
      () => withRecord(0, 0, 0, ...KEY, 0x80, 0x80, 0x80, 0x80, 0x70, 0),
      'INVALID_RECORD',
      'shortest',
    ],
    [
      'a header name that is not UTF-8',
      () => withRecord(0, 0, 0, ...KEY, 1, 2, 2, 0xff, 1),
      'INVALID_RECORD',
      'UTF-8',
    ],
    ['a delay header', () => withHeader('odradek.delay.key'), 'INVALID_RECORD', 'odradek.'],
    ['a reply header', () => withHeader('odradek.reply.id'), 'INVALID_RECORD', 'odradek.'],
    ['a dead-letter header', () => withHeader('__dlq.errors.topic'), 'INVALID_RECORD', '__dlq'],
    [
      'a large record',
      () => zeros(RECORD_BYTES_MAX - key.length + 1),
      'MESSAGE_TOO_LARGE',
      'limits.endUserRecordBytesMax',
    ],
    ['a decompression bomb', () => zeros(5e6), 'MESSAGE_TOO_LARGE', 'limits.endUserRecordBytesMax'],
    ['a bomb of small records', () => zeros(9000, 200), 'MESSAGE_TOO_LARGE', 'max.message.bytes'],
  ])('cannot write a batch with %s', async (_, batch, error, text) => {
    const topic = await newTopic();
    const { produce } = await connect('ada', topic);
    expect(await produce(batch())).toMatchObject({ error, errorMessage: expect.stringContaining(text) });
    expect(await produce(zeros(RECORD_BYTES_MAX - key.length))).toMatchObject({ baseOffset: 0 });
    expect((await storedIn(topic)).flatMap((each) => decodeRecords(each))).toHaveLength(1);
  });
});
