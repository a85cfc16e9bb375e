/**
 * Tests encoding and decoding of every API version against bytes from kafka-clients. See `howMade` in the
 * fixture.
 */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import {
  decodeKafkaRequestBody,
  decodeKafkaRequestHeader,
  decodeKafkaResponse,
  encodeKafkaRequest,
  encodeKafkaResponse,
} from '../../../src/core/protocol/encoding/kafka-codec.ts';
import { ProtocolError } from '../../../src/core/protocol/errors/protocol-error.ts';
import { runs } from '../../runs.ts';
import { join } from './support/arbitrary.ts';
import { declaredApis } from './support/declared-apis.ts';
import { corrupt, corruptions, largestAllocation } from './support/fuzz.ts';
import { fromBase64, type GoldenMessage, goldenValue, readGolden } from './support/kafka-golden.ts';

const SIZE_BYTES = 4;
const { apis, messages, clientId, correlationId } = readGolden();

const inKafka = [...declaredApis.values()].filter(({ kafka }) => kafka);

test.each(inKafka)('$name has a golden message for each version and side', ({ name, key, kafka }) => {
  const theirs = apis.find(({ api }) => api === name);
  expect(theirs).toMatchObject({ key, max: kafka?.versions[1], flexible: kafka?.flexible });
  // Kafka 4 dropped Produce versions 0 to 2. They are declared here so that they can get an error response.
  expect(theirs?.min).toBe(name === 'Produce' ? 3 : kafka?.versions[0]);
  for (let version = theirs?.min ?? 0; version <= (theirs?.max ?? -1); version++) {
    for (const message of [`${name}Request`, `${name}Response`]) {
      const found = messages.filter((each) => each.message === message && each.version === version);
      expect(found.length, `${message} version ${version}`).toBeGreaterThanOrEqual(2);
    }
  }
});

function apiOf({ message }: GoldenMessage): AnyApi {
  const found = inKafka.find(({ name }) => name === message.replace(/(Request|Response)$/, ''));
  if (!found) throw new Error(`no API for ${message}`);
  return found;
}

const isRequest = ({ message }: GoldenMessage): boolean => message.endsWith('Request');

/** Decodes a frame with the API, version and direction of the golden message. */
function read(golden: GoldenMessage, frame: Uint8Array): unknown {
  const api = apiOf(golden);
  if (!isRequest(golden)) return decodeKafkaResponse(api, golden.version, frame).body;
  const header = decodeKafkaRequestHeader(frame);
  return decodeKafkaRequestBody(api, { ...header, apiVersion: golden.version });
}

function write(golden: GoldenMessage, body: unknown): Uint8Array {
  const { version } = golden;
  const api = apiOf(golden);
  const parts = isRequest(golden)
    ? encodeKafkaRequest(api, version, correlationId, clientId, body)
    : encodeKafkaResponse(api, version, correlationId, body);
  return join(parts).subarray(SIZE_BYTES);
}

const cases = messages.map((golden, i) => [golden.message, golden.version, i, golden] as const);

describe.each(cases)('%s version %i (%i)', (_message, version, _i, golden) => {
  const frame = fromBase64(golden.frame);
  const api = apiOf(golden);
  const schema = isRequest(golden) ? api.request : api.response;

  test('decodes to the same value as in Java', () => {
    expect(read(golden, frame)).toEqual(goldenValue(schema, version, golden.value));
    if (isRequest(golden)) {
      const header = { apiKey: api.key, apiVersion: version, correlationId, clientId };
      expect(decodeKafkaRequestHeader(frame)).toMatchObject(header);
    }
  });

  if (golden.readOnly) return;
  test('encodes to the same bytes', () => {
    expect(Buffer.from(write(golden, read(golden, frame))).toString('base64')).toBe(golden.frame);
  });
});

/** Decodes the input and checks that any accepted message can be encoded again. */
function checkDecoding(golden: GoldenMessage, frame: Uint8Array): void {
  const largest = largestAllocation(() => {
    try {
      write(golden, read(golden, frame));
    } catch (error) {
      if (!(error instanceof ProtocolError)) throw error;
    }
  });
  // This runs for every byte, and `expect` costs more than the decoding.
  if (largest > Math.max(8192, 50 * frame.length))
    throw new Error(`${frame.length} bytes caused an allocation of ${largest} bytes`);
}

const versions = messages.filter(
  ({ message, version }, i) => messages[i - 1]?.message !== message || messages[i - 1]?.version !== version,
);

describe.each(versions.map((golden) => [golden.message, golden.version, golden] as const))(
  'corrupt: %s version %i',
  (_message, _version, golden) => {
    const frame = fromBase64(golden.frame);

    test('truncated at every byte', () => {
      const isRejected = (length: number) => {
        try {
          read(golden, frame.slice(0, length));
          return false;
        } catch (error) {
          return error instanceof ProtocolError;
        }
      };
      expect([...frame.keys()].filter((length) => !isRejected(length))).toEqual([]);
    });

    test('with bit flips and heavier corruption', async () => {
      for (let at = 0; at < frame.length; at++) {
        const flipped = frame.slice();
        flipped[at] = (flipped[at] as number) ^ (1 << ((at * 5) & 7));
        checkDecoding(golden, flipped);
      }
      await fc.assert(
        fc.property(corruptions, (mutations) => checkDecoding(golden, corrupt(frame, mutations))),
        { numRuns: runs(30) },
      );
    });
  },
);
