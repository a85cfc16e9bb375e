import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { RecordCodec } from '../../../../src/core/cluster/metadata/record-codec.ts';
import type { MetadataRecord } from '../../../../src/core/cluster/metadata/records.ts';
import type { RecordIn } from '../../../../src/core/cluster/metadata/section.ts';
import { uuidFrom } from '../../../../src/core/protocol/bytes/uuid.ts';
import { ProtocolError } from '../../../../src/core/protocol/errors/protocol-error.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { array, bytes, int32, string, struct } from '../../../../src/core/protocol/schema.ts';
import { METADATA_FORMAT } from '../../../../src/node/metadata.ts';

const id = (n: number) => uuidFrom(new Uint8Array(16).fill(n));

const samples: MetadataRecord[] = [
  {
    type: 'RegisterBroker',
    brokerId: 1,
    incarnationId: id(1),
    directoryId: id(2),
    listeners: [{ name: 'ws', host: '127.0.0.1', port: 7001 }],
    rack: null,
    cleanShutdown: false,
    brokerEpoch: -1,
  },
  { type: 'BrokerChange', brokerId: 1, brokerEpoch: 2 ** 40, fenced: false, inControlledShutdown: true },
  { type: 'Topic', name: '__proto__', topicId: id(3) },
  {
    type: 'Partition',
    topicId: id(3),
    partition: 0,
    replicas: [1, 2],
    isr: [1],
    elr: [2],
    leader: -1,
    leaderEpoch: 4,
    partitionEpoch: 9,
    uncleanEpoch: 3,
    reassignment: { original: [1], target: [2] },
  },
  { type: 'Config', topicId: id(3), name: 'retention.ms', value: null },
  { type: 'ProducerIds', nextProducerId: 1000 },
  {
    type: 'GroupOffsets',
    groupId: 'constructor',
    commits: [
      {
        topicId: id(3),
        partition: 0,
        offset: 2 ** 52,
        leaderEpoch: 4,
        metadata: 'ü',
        commitTimestampMs: 1.8e12,
      },
    ],
  },
  { type: 'RemoveTopic', topicId: id(3) },
];

describe('metadata records', () => {
  test('a record is rejected below its feature level', () => {
    const record: MetadataRecord = { type: 'CatalogueLevel', level: 3 };
    expect(() => METADATA_FORMAT.encode([record], 2)).toThrow(
      expect.objectContaining({
        code: 'UNSUPPORTED_VERSION',
        message: 'CatalogueLevel requires feature level 3, but the cluster is at level 2',
      }),
    );
    expect(METADATA_FORMAT.decode(METADATA_FORMAT.encode([record], 3))).toEqual([record]);
  });

  test('a field is omitted below its feature level and must have its default value there', () => {
    const member = struct({ id: string(), metadata: bytes().sinceProtocol(5) });
    const grown = {
      Grown: {
        id: 1,
        fields: struct({
          members: array(member),
          protocolType: string().default('consumer').sinceProtocol(4),
          generation: int32().default(-1).sinceProtocol(5),
        }),
      },
    };
    const codec = new RecordCodec<RecordIn<typeof grown>>(grown);
    const plain = { id: 'a', metadata: new Uint8Array(0) };
    const old = { type: 'Grown', members: [plain], protocolType: 'consumer', generation: -1 } as const;
    const atFour = { ...old, protocolType: 'connect' };
    const atFive = { ...atFour, members: [{ ...plain, metadata: Uint8Array.of(7) }], generation: 2 };

    const sizes = [3, 4, 5].map((level) => codec.encode([old], level).length);
    expect(sizes).toEqual([...new Set(sizes)].sort((a, b) => a - b));
    for (const level of [3, 4, 5]) expect(codec.decode(codec.encode([old], level))).toEqual([old]);
    expect(codec.decode(codec.encode([atFour], 4))).toEqual([atFour]);
    expect(codec.decode(codec.encode([atFive], 5))).toEqual([atFive]);

    const rejection = (message: string) => expect.objectContaining({ code: 'UNSUPPORTED_VERSION', message });
    expect(() => codec.encode([atFour], 3)).toThrow(
      rejection('protocol version 3 has no Grown record.protocolType; it requires version 4'),
    );
    expect(() => codec.encode([atFive], 4)).toThrow(
      rejection('protocol version 4 has no Grown record.generation; it requires version 5'),
    );
  });

  test('every record type has a unique id', () => {
    const ids = Object.values(METADATA_FORMAT.records).map(({ id }) => id);
    expect(new Set(ids).size).toBe(ids.length);
  });

  test('records survive an encoding round trip', () => {
    expect(METADATA_FORMAT.decode(METADATA_FORMAT.encode(samples, PROTOCOL_VERSION))).toEqual(samples);
  });

  test("a new leader's no-op entry has no records", () => {
    expect(METADATA_FORMAT.decode(new Uint8Array(0))).toEqual([]);
  });

  test('a corrupt entry throws only ProtocolError', async () => {
    const bytes = METADATA_FORMAT.encode(samples, PROTOCOL_VERSION);
    await fc.assert(
      fc.property(fc.nat(bytes.length - 1), fc.nat(255), fc.boolean(), (at, value, truncate) => {
        const corrupt = truncate ? bytes.slice(0, at + 1) : bytes.slice();
        if (!truncate) corrupt[at] = value;
        try {
          METADATA_FORMAT.decode(corrupt);
        } catch (error) {
          expect(error).toBeInstanceOf(ProtocolError);
        }
      }),
      { numRuns: 500 },
    );
  });

  test('a record that this release does not know is rejected, never skipped', () => {
    // These bytes are the MessagePack encoding of [[99, []]], a record of the unknown type 99.
    expect(() => METADATA_FORMAT.decode(new Uint8Array([0x91, 0x92, 99, 0x90]))).toThrow(ProtocolError);
  });
});
