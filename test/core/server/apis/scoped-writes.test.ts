import * as fc from 'fast-check';
import { beforeEach, expect, test } from 'vitest';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import type { TopicImage } from '../../../../src/core/cluster/metadata/image.ts';
import { OPERATION, PATTERN, PERMISSION, RESOURCE } from '../../../../src/core/protocol/access/access.ts';
import {
  COMPRESSION,
  loadCompressor,
  setCodecLoader,
} from '../../../../src/core/protocol/codecs/compression.ts';
import { nodeCodecs } from '../../../../src/core/protocol/codecs/native.ts';
import { KafkaError } from '../../../../src/core/protocol/errors/errors.ts';
import { partitionOfKey } from '../../../../src/core/protocol/keys/murmur2.ts';
import { FIELD, stampProducer, verifyBatch } from '../../../../src/core/protocol/records/record-batch.ts';
import { RecordBatchBuilder } from '../../../../src/core/protocol/records/record-batch-builder.ts';
import { decodeRecords } from '../../../../src/core/protocol/records/record-decoder.ts';
import { AccessControl } from '../../../../src/core/server/apis/auth/access-control.ts';
import { scopedRecordFault } from '../../../../src/core/server/apis/auth/key-access.ts';
import { ScopedWrites } from '../../../../src/core/server/apis/scoped-writes.ts';
import { batch } from '../../storage/log/support.ts';
import { CLIENT, OPEN_ACCESS, resetWorld, TOPIC, world } from './support/fake-broker.ts';

const ADA = { ...CLIENT, caller: { ...CLIENT.caller, principal: { type: 'User', name: 'ada' } } };
const key = Buffer.from('ada/key');
let topic: TopicImage;

beforeEach(async () => {
  setCodecLoader(nodeCodecs(silentLogger));
  await loadCompressor(COMPRESSION.gzip);
  resetWorld();
  const acl = {
    type: 'AccessControlEntry',
    resourceType: RESOURCE.topic,
    resourceName: 't',
    patternType: PATTERN.literal,
    principal: 'User:*',
    host: '*',
    operation: OPERATION.write,
    permissionType: PERMISSION.allow,
    keyPattern: '{sub}/*',
  } as const;
  world.image = world.image.apply([acl], 2);
  world.context = {
    ...world.context,
    access: new AccessControl({ ...OPEN_ACCESS, acls: true }, () => world.image, world.logger),
  };
  topic = world.image.topics.get(TOPIC) ?? expect.unreachable();
});

const newRequest = () =>
  new ScopedWrites(world.context, ADA, () => expect.unreachable("the services' budget"));

test('decompressed bytes count against the limits on the request and on the rate', () => {
  const sent = batch(Array(9).fill('x'.repeat(100_000)), { key: 'ada/key', compression: COMPRESSION.gzip });
  const outcomes = () => {
    const request = newRequest();
    return [1, 2, 3, 4]
      .map(() => request.copy(topic, 0, [sent]))
      .map((copy) => (copy instanceof KafkaError ? copy.message : 'copied'));
  };
  expect(outcomes()).toEqual([
    'copied',
    'copied',
    'copied',
    expect.stringContaining('limits.endUserRequestBytesMax'),
  ]);
  expect(world.context.endUsers.delayOf('User:ada')).toBeUndefined();
  outcomes();
  expect(world.context.endUsers.delayOf('User:ada')).toMatchObject({ limit: 'endUserBytesPerSecMax' });
});

test('a writer is ranked by the records that the nodes must replicate, and by its rejected batches', () => {
  const rankAfter = (count: number, sent: Uint8Array) => {
    for (let index = 0; index < count; index++) newRequest().copy(topic, 0, [sent]);
    return world.context.endUsers.rankOf('User:ada');
  };
  expect(rankAfter(30, batch(['x'], { key: 'ada/key' }))).toBe(0);
  expect(rankAfter(10, batch(Array(2000).fill('x'), { key: 'ada/key' }))).toBeOneOf([3, 4]);
  expect(rankAfter(30, batch(['x'], { key: 'bob/key' }))).toBe(6);
});

test('a mutated batch is rejected, or its copy is what our own encoder makes of allowed records', async () => {
  const mutations = fc.array(fc.tuple(fc.nat(), fc.integer({ min: 0, max: 255 })), { maxLength: 3 });
  await fc.assert(
    fc.property(mutations, (changes) => {
      const builder = new RecordBatchBuilder({ sizeBytesMax: 1000 });
      for (const timestamp of [5, 2 ** 40])
        builder.tryAppend({ timestamp, key, value: key, headers: [{ key: 'h', value: null }] });
      const sent = builder.build();
      for (const [at, byte] of changes)
        sent[FIELD.attributes + (at % (sent.length - FIELD.attributes))] = byte;
      stampProducer(sent, 0, { producerId: -1, producerEpoch: -1, baseSequence: -1 });
      const copy = newRequest().copy(topic, 0, [sent]) ?? expect.unreachable();
      if (copy instanceof KafkaError) return;
      verifyBatch(copy.bytes);
      const again = new RecordBatchBuilder({ sizeBytesMax: 1000 });
      for (const record of decodeRecords(copy.bytes)) {
        expect(Buffer.from(record.key ?? []).toString()).toMatch(/^ada\//);
        again.tryAppend({ ...record, timestamp: copy.timestamp });
      }
      expect(copy.bytes.subarray(FIELD.baseTimestamp)).toEqual(again.build().subarray(FIELD.baseTimestamp));
    }),
    { numRuns: 1000 },
  );
});

test('a record of the HTTP API has the same rules for its partition and headers', () => {
  const own = partitionOfKey(key, 2);
  const records = [
    { key },
    { key, partition: own },
    { key, partition: 1 - own },
    { key, headers: [{ key: 'odradek.job.id' }] },
  ];
  expect(records.map((record) => scopedRecordFault(record, topic))).toEqual([
    undefined,
    undefined,
    expect.stringContaining(`partition ${own}`),
    expect.stringContaining('odradek.'),
  ]);
});

test.each(['baseTimestamp', 'maxTimestamp'] as const)(
  'a %s in nanoseconds fails with an error that clients do not retry',
  (field) => {
    const sent = Buffer.from(batch(['x'], { key: 'ada/key' }));
    sent.writeBigInt64BE(1_800_000_000_000_000_000n, FIELD[field]);
    expect(newRequest().copy(topic, 0, [sent])).toMatchObject({ code: 'CORRUPT_MESSAGE' });
    stampProducer(sent, 0, { producerId: -1, producerEpoch: -1, baseSequence: -1 }); // Renews the checksum.
    expect(newRequest().copy(topic, 0, [sent])).toMatchObject({ code: 'INVALID_TIMESTAMP' });
  },
);
