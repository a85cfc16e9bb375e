import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { type AnyApi, api } from '../../../src/core/protocol/api.ts';
import { ZERO_UUID } from '../../../src/core/protocol/bytes/uuid.ts';
import {
  decodeRequestBody,
  decodeRequestHeader,
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
  encodeResponse,
} from '../../../src/core/protocol/encoding/codec.ts';
import {
  decodeKafkaRequestBody,
  decodeKafkaRequestHeader,
  decodeKafkaResponse,
  encodeKafkaRequest,
  encodeKafkaResponse,
} from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ProtocolError } from '../../../src/core/protocol/errors/protocol-error.ts';
import { AlterClientQuotas } from '../../../src/core/protocol/messages/alter-client-quotas.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { Fetch } from '../../../src/core/protocol/messages/fetch.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { Produce, type ProduceRequest } from '../../../src/core/protocol/messages/produce.ts';
import { array, bytes, int8, int32, string, struct } from '../../../src/core/protocol/schema.ts';
import { runs } from '../../runs.ts';
import { anyDraft, anyValue, join } from './support/arbitrary.ts';
import { declaredApis } from './support/declared-apis.ts';
import { kafkaView } from './support/kafka-view.ts';

const SIZE_BYTES = 4;

/** Every version of every API that has Kafka's encoding. */
const versions: readonly (readonly [name: string, version: number, each: AnyApi])[] = [
  ...declaredApis.values(),
].flatMap((each) => {
  const [min, max] = each.kafka?.versions ?? [0, -1];
  return Array.from({ length: max - min + 1 }, (_, i) => [each.name, min + i, each] as const);
});

/** Checks and strips the size prefix. */
function frame(parts: readonly Uint8Array[]): Uint8Array {
  const whole = join(parts);
  expect(new DataView(whole.buffer).getInt32(0)).toBe(whole.length - SIZE_BYTES);
  return whole.subarray(SIZE_BYTES);
}

const readRequest = (each: AnyApi, bytes: Uint8Array) =>
  decodeKafkaRequestBody(each, decodeKafkaRequestHeader(bytes));

describe.each(versions)('%s version %i', (_name, version, each) => {
  test('a request round-trips with the fields of this version', async () => {
    await fc.assert(
      fc.property(anyValue(each.request), fc.option(fc.string({ maxLength: 20 })), (body, clientId) => {
        const read = decodeKafkaRequestHeader(frame(encodeKafkaRequest(each, version, 7, clientId, body)));
        expect(read).toMatchObject({ apiKey: each.key, apiVersion: version, correlationId: 7, clientId });
        expect(decodeKafkaRequestBody(each, read)).toEqual(kafkaView(each.request, version, body));
      }),
      { numRuns: runs(30) },
    );
  });

  test('a response round-trips with the fields of this version', async () => {
    await fc.assert(
      fc.property(anyValue(each.response), (body) => {
        const read = decodeKafkaResponse(each, version, frame(encodeKafkaResponse(each, version, -5, body)));
        expect(read).toEqual({ correlationId: -5, body: kafkaView(each.response, version, body) });
      }),
      { numRuns: runs(30) },
    );
  });
});

describe.each([...declaredApis.values()].filter(({ kafka }) => kafka))('$name', (each) => {
  const newest = each.kafka?.versions[1] ?? 0;

  test('both encodings decode to the same value when optional fields are omitted', async () => {
    await fc.assert(
      fc.property(anyDraft(each.request), anyDraft(each.response), (request, response) => {
        const inMsgpack = decodeRequestBody(
          each,
          decodeRequestHeader(encodeRequest(each, 0, 1, null, request)),
        );
        const inKafka = readRequest(each, frame(encodeKafkaRequest(each, newest, 1, null, request)));
        expect(inKafka).toEqual(kafkaView(each.request, newest, inMsgpack));
        const decoded = decodeResponseBody(each, decodeResponseHeader(encodeResponse(each, 1, response)));
        const inKafkaToo = decodeKafkaResponse(
          each,
          newest,
          frame(encodeKafkaResponse(each, newest, 1, response)),
        );
        expect(inKafkaToo.body).toEqual(kafkaView(each.response, newest, decoded));
      }),
      { numRuns: runs(30) },
    );
  });
});

const noPartition = { index: 0, errorCode: 0, baseOffset: 0, logAppendTimeMs: -1, logStartOffset: -1 };
const noLeader = { leaderId: -1, leaderEpoch: -1 };

test('record batches are not copied when encoded or decoded', () => {
  const first = Uint8Array.of(1, 2, 3);
  const second = Uint8Array.of(4);
  const request: ProduceRequest = {
    transactionalId: null,
    acks: 1,
    timeoutMs: 1,
    topicData: [
      {
        name: 't',
        topicId: ZERO_UUID,
        partitionData: [
          { index: 0, records: [first, second] },
          { index: 1, records: [] },
        ],
      },
    ],
  };
  const parts = encodeKafkaRequest(Produce, 9, 1, null, request);
  expect(parts[1]).toBe(first);
  expect(parts[2]).toBe(second);
  const whole = frame(parts);
  const [topic] = decodeKafkaRequestBody(Produce, decodeKafkaRequestHeader(whole)).topicData;
  expect(topic?.partitionData.map(({ records }) => records)).toEqual([[Uint8Array.of(1, 2, 3, 4)], []]);
  expect(topic?.partitionData[0]?.records[0]?.buffer).toBe(whole.buffer);
});

test('a negative zero decodes as zero in both encodings', () => {
  const entries = [{ entity: [], ops: [{ key: 'k', value: -0, remove: false }] }];
  const request = { entries, validateOnly: false };
  const inMsgpack = decodeRequestHeader(encodeRequest(AlterClientQuotas, 0, 1, null, request));
  const inKafka = frame(encodeKafkaRequest(AlterClientQuotas, 0, 1, null, request));
  // The float is followed by two booleans. Set its sign bit, as another client would.
  inKafka[inKafka.length - 10] = 0x80;
  for (const decoded of [
    decodeRequestBody(AlterClientQuotas, inMsgpack),
    decodeKafkaRequestBody(AlterClientQuotas, decodeKafkaRequestHeader(inKafka)),
  ])
    expect(decoded.entries[0]?.ops).toEqual([{ key: 'k', value: 0, remove: false }]);
});

test('omitted optional fields decode to their defaults', () => {
  const response = { errorCode: 0, apiKeys: [], throttleTimeMs: 0, catalogueVersion: 0 };
  const bytes = frame(encodeKafkaResponse(ApiVersions, 3, 1, response));
  // Correlation id, error code, empty key list, throttle time, zero tags. The header has no tag count
  // (KIP-511).
  expect([...bytes]).toEqual([0, 0, 0, 1, 0, 0, 1, 0, 0, 0, 0, 0]);
  expect(decodeKafkaResponse(ApiVersions, 3, bytes).body).toMatchObject({
    supportedFeatures: [],
    finalizedFeaturesEpoch: -1,
    zkMigrationReady: false,
  });
});

test('Metadata version 0 encodes "all topics" as an empty list', () => {
  const all = frame(encodeKafkaRequest(Metadata, 0, 1, null, { topics: null, allowAutoTopicCreation: true }));
  expect([...all.subarray(-4)]).toEqual([0, 0, 0, 0]);
  expect(readRequest(Metadata, all)).toMatchObject({ topics: null, allowAutoTopicCreation: true });
  const none = frame(encodeKafkaRequest(Metadata, 1, 1, null, { topics: [], allowAutoTopicCreation: true }));
  expect(readRequest(Metadata, none)).toMatchObject({ topics: [] });
});

test('an int64 beyond 2^53 is clamped', () => {
  const fields = { ...noPartition, errorMessage: null, currentLeader: noLeader };
  const responses = [{ name: '', topicId: ZERO_UUID, partitionResponses: [fields] }];
  const bytes = frame(encodeKafkaResponse(Produce, 3, 1, { responses, throttleTimeMs: 0 }));
  const at = bytes.length - 4 - 8 - 8;
  bytes.set([0x7f, 255, 255, 255, 255, 255, 255, 255], at);
  bytes.set([0x80, 0, 0, 0, 0, 0, 0, 0], at + 8);
  const [topic] = decodeKafkaResponse(Produce, 3, bytes).body.responses;
  expect(topic?.partitionResponses).toMatchObject([
    { baseOffset: Number.MAX_SAFE_INTEGER, logAppendTimeMs: Number.MIN_SAFE_INTEGER },
  ]);
});

/** A test API with an integer at tag 0 (since version 1) and a string at tag 2 (since version 2). */
const Tagged = api({
  key: 12346,
  name: 'Tagged',
  minVersion: 0,
  maxVersion: 0,
  kafka: { versions: [0, 2], flexible: 0 },
  access: 'everybody',
  request: struct({
    plain: int8(),
    number: int32().since(1).tagged(0).default(-1).optional(),
    text: string().since(2).tagged(2).nullable().optional(),
    blob: bytes(3).optional(),
    list: array(string()).nullable({ since: 1 }),
  }),
  response: struct({}),
  errorResponse: () => undefined,
});
const taggedRequest = (version: number, body: readonly number[]) =>
  decodeKafkaRequestBody(Tagged, { apiVersion: version, rest: Uint8Array.of(0, 5, 1, 1, ...body) });

describe('tagged fields', () => {
  test('are read where the version knows them, and skipped where it does not', () => {
    // Tag 0 is 7, tag 1 is unknown in every version, and tag 2 is 'hi'.
    const tags = [3, 0, 4, 0, 0, 0, 7, 1, 2, 9, 9, 2, 3, 3, 0x68, 0x69];
    expect(taggedRequest(2, tags)).toMatchObject({ plain: 5, number: 7, text: 'hi' });
    expect(taggedRequest(1, tags)).toMatchObject({ plain: 5, number: 7, text: null });
    expect(taggedRequest(0, tags)).toMatchObject({ plain: 5, number: -1, text: null });
  });

  test.each([
    ['more fields than there are', [9]],
    ['a length beyond the end', [1, 0, 5, 0, 0, 0, 7]],
    ['a length below what its value takes', [1, 0, 3, 0, 0, 0, 7]],
    ['a length above what its value takes', [1, 0, 5, 0, 0, 0, 7, 0]],
    ['an endless varint', [255, 255, 255, 255, 255, 255]],
  ])('refuses %s', (_name, tags) => {
    expect(() => taggedRequest(2, tags)).toThrow(ProtocolError);
  });

  test('are written in the order of their tags, and only where they differ from their default', () => {
    const body = (fields: object) => [
      ...frame(encodeKafkaRequest(Tagged, 2, 0, null, { plain: 5, list: [], ...fields })).subarray(14),
    ];
    expect(body({ number: 7, text: 'h' })).toEqual([2, 0, 4, 0, 0, 0, 7, 2, 2, 2, 0x68]);
    expect(body({ number: -1, text: null })).toEqual([0]);
    expect(body({ text: '' })).toEqual([1, 2, 1, 1]);
  });
});

describe('invalid values are rejected', () => {
  const encode = (version: number, fields: object) =>
    encodeKafkaRequest(Tagged, version, 0, null, { plain: 0, list: [], ...fields });

  test('when encoding', () => {
    expect(() => encode(2, { plain: 128 })).toThrow('Tagged request.plain must be an integer');
    expect(() => encode(2, { plain: undefined })).toThrow('Tagged request.plain must be an integer');
    expect(() => encode(2, { blob: new Uint8Array(4) })).toThrow('at most 3 bytes');
    expect(() => encode(2, { list: ['x'.repeat(0x8000)] })).toThrow('at most 32767 bytes');
    expect(() => encode(2, { list: [null] })).toThrow('request.list[] must be a string');
    expect(() => encode(3, {})).toThrow('Tagged version 3 is not known');
    expect(() => encode(-1, {})).toThrow(ProtocolError);
  });

  test('null is written as the empty value in non-nullable versions', () => {
    const read = (version: number) => readRequest(Tagged, frame(encode(version, { list: null })));
    expect(read(0)).toMatchObject({ list: [] });
    expect(read(1)).toMatchObject({ list: null });
  });

  test('a count is checked against the bytes that remain before anything is allocated', () => {
    const rest = [0, 0, 0, 0, 0, 0, 0, 1, 134, 160];
    const legacy = { apiVersion: 7, rest: Uint8Array.of(255, 255, ...rest) };
    expect(() => decodeKafkaRequestBody(Produce, legacy)).toThrow('elements where 0 bytes remain');
  });

  test('null in a non-nullable field', () => {
    const rest = Uint8Array.of(0, 5, 1, 0, 0);
    expect(() => decodeKafkaRequestBody(Tagged, { apiVersion: 0, rest })).toThrow('list has the length -1');
    expect(decodeKafkaRequestBody(Tagged, { apiVersion: 1, rest })).toMatchObject({ list: null });
  });
});

test('null records decode to an empty list', () => {
  const request = { transactionalId: null, acks: 1, timeoutMs: 1, topicData: [] as never[] };
  const topicData = [{ topicId: ZERO_UUID, partitionData: [{ index: 0, records: [] }] }];
  const bytes = frame(encodeKafkaRequest(Produce, 3, 1, null, { ...request, topicData }));
  bytes.set([255, 255, 255, 255], bytes.length - 4);
  expect(readRequest(Produce, bytes)).toMatchObject({ topicData: [{ partitionData: [{ records: [] }] }] });
});

test('an API without Kafka versions has no Kafka encoding', () => {
  const Plain = api({
    key: 1,
    name: 'Plain',
    minVersion: 0,
    maxVersion: 0,
    access: 'everybody',
    request: struct({}),
    response: struct({}),
  });
  expect(() => encodeKafkaRequest(Plain, 0, 0, null, {})).toThrow('Plain version 0 is not known');
  expect(Fetch.kafka).toEqual({ versions: [4, 18], flexible: 12, served: [4, 18], advertised: [4, 18] });
});

test('batches that follow each other in one buffer become one part, without a copy', () => {
  const buffer = Uint8Array.from({ length: 500 }, (_, index) => index);
  const records = [
    buffer.subarray(0, 100),
    buffer.subarray(100, 200),
    buffer.subarray(300, 400),
    new Uint8Array(500).subarray(400),
  ];
  const encode = (records: Uint8Array[]) =>
    encodeKafkaRequest(Produce, 9, 1, 'client', {
      transactionalId: null,
      acks: 1,
      timeoutMs: 0,
      topicData: [{ name: 'topic', topicId: ZERO_UUID, partitionData: [{ index: 0, records }] }],
    });
  const parts = encode(records);
  expect(parts.filter((part) => part.buffer === buffer.buffer).map(({ length }) => length)).toEqual([
    200, 100,
  ]);
  expect(Buffer.concat(parts)).toEqual(Buffer.concat(encode(records.map((batch) => batch.slice()))));
});
