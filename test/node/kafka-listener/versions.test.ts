import { describe, expect, test } from 'vitest';
import { decodeKafkaResponse } from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ERROR_CODE } from '../../../src/core/protocol/errors/errors.ts';
import { ApiVersions } from '../../../src/core/protocol/messages/api-versions.ts';
import { Metadata } from '../../../src/core/protocol/messages/metadata.ts';
import { header, hello, kafkaListener } from '../../core/server/support/kafka-listener.ts';

const { peer } = kafkaListener();

describe('ApiVersions', () => {
  test('lists only the APIs that respond as in Kafka', async () => {
    for (const version of [0, 1, 2, 3, 4, 5]) {
      const { errorCode, apiKeys } = await peer().call(ApiVersions, version, hello);
      expect(errorCode).toBe(0);
      expect(apiKeys.map(({ apiKey, minVersion, maxVersion }) => [apiKey, minVersion, maxVersion])).toEqual([
        [0, 0, 13],
        [1, 4, 18],
        [2, 1, 11],
        [3, 0, 13],
        [8, 2, 10],
        [9, 1, 10],
        [10, 0, 6],
        [11, 0, 9],
        [12, 0, 4],
        [13, 0, 5],
        [14, 0, 5],
        [15, 0, 6],
        [16, 0, 5],
        [17, 0, 1],
        [18, 0, 5],
        [19, 2, 7],
        [20, 1, 6],
        [21, 0, 2],
        [22, 0, 5],
        [23, 2, 4],
        [24, 0, 5],
        [25, 0, 4],
        [26, 0, 5],
        [27, 1, 2],
        [28, 0, 6],
        [29, 1, 3],
        [30, 1, 3],
        [31, 1, 3],
        [32, 1, 4],
        [33, 0, 2],
        [34, 1, 2],
        [35, 1, 5],
        [36, 0, 2],
        [37, 0, 3],
        [38, 1, 3],
        [39, 1, 2],
        [40, 1, 2],
        [41, 1, 3],
        [42, 0, 3],
        [43, 0, 2],
        [44, 0, 1],
        [45, 0, 1],
        [46, 0, 0],
        [47, 0, 0],
        [48, 0, 1],
        [49, 0, 1],
        [50, 0, 0],
        [51, 0, 0],
        [55, 0, 2],
        [57, 0, 2],
        [60, 0, 2],
        [61, 0, 0],
        [64, 0, 0],
        [65, 0, 0],
        [66, 0, 2],
        [68, 0, 1],
        [69, 0, 1],
        [74, 0, 1],
        [75, 0, 0],
        [76, 1, 1],
        [77, 1, 1],
        [78, 1, 2],
        [79, 1, 2],
        [80, 0, 1],
        [81, 0, 0],
        [88, 0, 1],
        [89, 0, 1],
        [90, 0, 1],
        [91, 0, 0],
        [92, 0, 0],
      ]);
    }
  });

  test.each([
    ['record batches', 0, 3],
    ['record batches', 1, 4],
    ['compression before 2.11.1', 0, 0],
    ['lz4', 10, 0],
    ['zstd', 0, 7],
    ['zstd', 1, 10],
    ['idempotence', 22, 0],
    ['offsets by timestamp', 2, 1],
    ['topic metadata', 3, 4],
  ])("librdkafka's gate for %s: API %i in version %i", async (_, apiKey, version) => {
    const { apiKeys } = await peer().call(ApiVersions, 0, hello);
    const range = apiKeys.find((each) => each.apiKey === apiKey);
    expect(range?.minVersion).toBeLessThanOrEqual(version);
    expect(range?.maxVersion).toBeGreaterThanOrEqual(version);
  });

  test('an unknown version gets a version 0 response with the supported range, and the connection stays open', async () => {
    const client = peer();
    client.rawFrame(Buffer.concat([header(18, 127), Buffer.from([9, 9, 9])]));
    expect(Buffer.from(await client.frame()).toString('hex')).toBe(
      // correlation id 77, error 35, one key: 18 from 0 to 5
      ['0000004d', '0023', '00000001', '0012', '0000', '0005'].join(''),
    );
    expect((await client.call(ApiVersions, 3, hello)).errorCode).toBe(0);
  });

  test('a client that expects another node or cluster must bootstrap again', async () => {
    const client = peer();
    const { clusterId } = await client.call(Metadata, 12, { topics: [], allowAutoTopicCreation: false });
    const codeFor = async (expected: object) =>
      (await client.call(ApiVersions, 5, { ...hello, ...expected })).errorCode;
    expect(await codeFor({ clusterId, nodeId: 1 })).toBe(0);
    expect(await codeFor({ clusterId, nodeId: 7 })).toBe(ERROR_CODE.REBOOTSTRAP_REQUIRED);
    expect(await codeFor({ clusterId: 'other', nodeId: 1 })).toBe(ERROR_CODE.REBOOTSTRAP_REQUIRED);
  });

  test('accepts null client names', async () => {
    const client = peer();
    client.rawFrame(header(18, 0, null));
    expect(decodeKafkaResponse(ApiVersions, 0, await client.frame()).body.errorCode).toBe(0);
    // No tagged fields, both names null, no tagged fields.
    client.rawFrame(Buffer.concat([header(18, 3, null), Buffer.from([0, 0, 0, 0])]));
    expect(decodeKafkaResponse(ApiVersions, 3, await client.frame()).body.errorCode).toBe(0);
    expect(
      (await client.call(ApiVersions, 3, { ...hello, clientSoftwareName: '', clientSoftwareVersion: '' }))
        .errorCode,
    ).toBe(0);
  });
});
