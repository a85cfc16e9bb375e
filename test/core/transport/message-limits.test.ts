/** Size limits apply to a message's declared size, before the message is buffered. */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { WebSocket } from 'ws';
import { Odradek } from '../../../src/client/node.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import { decodeKafkaResponse, encodeKafkaRequest } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { Produce } from '../../../src/core/protocol/messages/produce.ts';
import { SaslAuthenticate } from '../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../src/core/protocol/messages/sasl-handshake.ts';
import { FrameReader } from '../../../src/core/transport/kafka/kafka-frames.ts';
import { startCluster, type TestCluster } from '../../../src/testing/index.ts';
import { batch, errorName, header, hello, produceOf } from '../server/support/kafka-listener.ts';
import { KafkaPeer } from '../server/support/kafka-peer.ts';
import { owner, security } from '../server/support/owner.ts';
import { recordingLogger } from './support/recording-logger.ts';

const KIB = 1024;
const limits = { bytesBeforeLoginMax: 64 * KIB, requestBytesMax: 512 * KIB };
const { logger, lines } = recordingLogger();
let cluster: TestCluster;

beforeAll(async () => {
  cluster = await startCluster({ nodes: 3, config: { security, limits }, logger });
  const admin = cluster.client(owner).admin();
  await admin.setPassword('admin', 'secret');
  await admin.createTopic({ name: 't', partitions: 3 });
  await cluster.untilHealthy();
});
afterAll(() => cluster?.stop());

const timesLogged = (limit: keyof typeof limits) => lines.filter(({ fields }) => limit in fields).length;

/** The header of a masked WebSocket frame. */
function frameHeader(firstByte: number, payloadBytes: number): Buffer {
  const bytes = Buffer.alloc(14);
  bytes.set([firstByte, 0x80 | 127]);
  bytes.writeUInt32BE(payloadBytes, 6);
  return bytes;
}

describe('before authentication', () => {
  const whole = [frameHeader(0x82, 100 * KIB)];
  const fragments = [frameHeader(0x02, 40 * KIB), Buffer.alloc(40 * KIB), frameHeader(0x00, 40 * KIB)];

  test.each([
    ['a WebSocket frame', '', whole],
    ['the fragments of a message', '', fragments],
    ['a frame for another node', '?node=2', whole],
  ])('the declared size of %s closes the connection', async (_, query, parts) => {
    const before = timesLogged('bytesBeforeLoginMax');
    const ws = new WebSocket(`${cluster.node(1).url}${query}`);
    const [[{ socket }]] = await Promise.all([once(ws, 'upgrade'), once(ws, 'open')]);
    for (const part of parts) (socket as Socket).write(part);
    const [code, reason] = await once(ws, 'close');
    expect([code, String(reason)]).toEqual([
      1009,
      expect.stringContaining('limits.bytesBeforeLoginMax (65536'),
    ]);
    expect(timesLogged('bytesBeforeLoginMax')).toBe(before + 1);
  });

  test('the declared size of a Kafka frame closes the connection', async () => {
    const before = timesLogged('bytesBeforeLoginMax');
    const peer = new KafkaPeer(cluster.node(1).kafkaAddress);
    const size = Buffer.alloc(4);
    size.writeInt32BE(100 * KIB);
    peer.raw(Buffer.concat([size, header(Produce.key, 7)]));
    await peer.closed;
    expect(timesLogged('bytesBeforeLoginMax')).toBe(before + 1);
  });
});

describe('after authentication', () => {
  test.each([false, true])(
    'our client is limited by requestBytesMax alone (oneAddress: %s)',
    async (oneAddress) => {
      const sasl = { username: 'admin', password: 'secret' };
      await using client = new Odradek({ bootstrap: cluster.node(1).url, sasl, oneAddress });
      const producer = client.producer();
      for (const partition of [0, 1, 2])
        await producer.send({ topic: 't', partition, value: new Uint8Array(200 * KIB) });
      await expect(producer.send({ topic: 't', value: new Uint8Array(600 * KIB) })).rejects.toMatchObject({
        cause: { code: 'MESSAGE_TOO_LARGE' },
        message: expect.stringContaining('limits.requestBytesMax (524288'),
      });
    },
  );

  test("Kafka's clients get an error for a larger Produce request, and keep their connection", async () => {
    const peer = new KafkaPeer(cluster.leaderOf('t').kafkaAddress);
    await peer.call(SaslHandshake, 1, { mechanism: 'PLAIN' });
    await peer.call(SaslAuthenticate, 2, { authBytes: Buffer.from('\0admin\0secret') });
    const produce = async (bytes: number) => {
      const request = produceOf('t', [batch(['x'.repeat(bytes)])]);
      peer.raw(Buffer.concat(encodeKafkaRequest(Produce, 9, 1, 'peer', request)));
      return decodeKafkaResponse(Produce, 9, await peer.frame()).body.responses[0]?.partitionResponses[0];
    };
    const before = timesLogged('requestBytesMax');
    const rejected = await produce(600 * KIB);
    expect(errorName(rejected?.errorCode)).toBe('MESSAGE_TOO_LARGE');
    expect(rejected?.errorMessage).toContain('limits.requestBytesMax (524288');
    expect(timesLogged('requestBytesMax')).toBe(before + 1);
    expect(errorName((await produce(200 * KIB))?.errorCode)).toBe('NONE');
    peer.close();
  });
});

test.each([3, 8, 9, 12, 13])(
  'the outline of a Produce v%i request is that request without records',
  (version) => {
    const requestWith = (records: Uint8Array[]) => ({
      transactionalId: version % 2 === 0 ? null : 'id',
      acks: -1,
      timeoutMs: 5000,
      topicData: ['a', 'b'].map((name) => ({
        name,
        topicId: ZERO_UUID,
        partitionData: [0, 300].map((index) => ({ index, records })),
      })),
    });
    const frameWith = (records: Uint8Array[]) =>
      Buffer.concat(encodeKafkaRequest(Produce, version, 7, 'c', requestWith(records)));
    const next = Buffer.concat(encodeKafkaRequest(ApiVersions, 3, 8, 'c', hello));
    const stream = Buffer.concat([frameWith([batch(['x'.repeat(500)])]), next]);
    for (const chunkBytes of [1, 7, stream.length]) {
      const reader = new FrameReader(1000);
      const seen: Uint8Array[] = [];
      reader.onOutline = (outline) => seen.push(outline);
      reader.push(stream.subarray(0, 8));
      for (let at = 8; at < stream.length; at += chunkBytes) {
        reader.push(stream.subarray(at, at + chunkBytes));
        for (let frame = reader.next(); frame; frame = reader.next()) seen.push(frame);
        expect(reader.heldBytes).toBeLessThan(200);
      }
      expect(seen.map((frame) => Buffer.from(frame))).toEqual([frameWith([]).subarray(4), next.subarray(4)]);
    }
  },
);
