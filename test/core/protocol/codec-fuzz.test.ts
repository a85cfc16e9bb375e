/** For any input, decoding throws only `ProtocolError` and never allocates based on an unchecked length. */

import * as fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import type { AnyApi } from '../../../src/core/protocol/api.ts';
import {
  decodeRequestBody,
  decodeRequestHeader,
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
  encodeResponse,
} from '../../../src/core/protocol/encoding/codec.ts';
import {
  DEPTH_MAX,
  ELEMENTS_MAX,
  packArrays,
  readMsgpack,
} from '../../../src/core/protocol/encoding/msgpack.ts';
import { ProtocolError } from '../../../src/core/protocol/errors/protocol-error.ts';
import { runs } from '../../runs.ts';
import { anyValue, join } from './support/arbitrary.ts';
import { declaredApis } from './support/declared-apis.ts';
import { corrupt, corruptions, largestAllocation } from './support/fuzz.ts';

const apis: readonly (readonly [string, AnyApi])[] = [...declaredApis.values()].map((each) => [
  each.name,
  each,
]);

/** Decodes the input and checks that any accepted message can be encoded again. */
function checkDecoding(bytes: Uint8Array, each: AnyApi): void {
  const largest = largestAllocation(() => {
    onlyProtocolErrors(() => {
      const body = decodeRequestBody(each, decodeRequestHeader([bytes]));
      encodeRequest(each, 0, 0, null, body);
    });
    onlyProtocolErrors(() => {
      const body = decodeResponseBody(each, decodeResponseHeader([bytes]));
      encodeResponse(each, 0, body);
    });
  });
  // Defaults make the re-encoded message larger than the input. Trusting a forged length would allocate
  // millions.
  expect(largest).toBeLessThanOrEqual(Math.max(8192, 50 * bytes.length));
}

function onlyProtocolErrors(run: () => unknown): void {
  try {
    run();
  } catch (error) {
    expect(error).toBeInstanceOf(ProtocolError);
  }
}

/** Adds a valid length prefix to arbitrary head bytes. */
function framed(head: Uint8Array): Uint8Array {
  return join([Uint8Array.of(0, 0, head.length >> 8, head.length), head]);
}

const tree = fc.letrec((tie) => ({
  node: fc.oneof(
    { maxDepth: 5 },
    fc.oneof(fc.maxSafeInteger(), fc.nat(5), fc.double(), fc.string(), fc.boolean(), fc.constant(null)),
    fc.uint8Array({ maxLength: 5 }),
    fc.array(tie('node'), { maxLength: 6 }),
  ),
})).node;

describe.each(apis)('%s', (_name, each) => {
  test('corrupt messages', async () => {
    const request = anyValue(each.request).map((body) => join(encodeRequest(each, 0, 7, 'c', body)));
    const response = anyValue(each.response).map((body) => join(encodeResponse(each, 7, body)));
    await fc.assert(
      fc.property(fc.oneof(request, response), corruptions, (bytes, mutations) => {
        const corrupted = corrupt(bytes, mutations);
        checkDecoding(corrupted, each);
        checkDecoding(framed(corrupted.subarray(4)), each);
      }),
      { numRuns: runs(60) },
    );
  });

  test('messages truncated at any byte', async () => {
    for (const body of await fc.sample(anyValue(each.request), { numRuns: 3, seed: each.key })) {
      const bytes = join(encodeRequest(each, 0, 7, 'client', body));
      for (let length = 0; length < bytes.length; length += 1 + Math.floor(bytes.length / 200)) {
        const truncated = bytes.subarray(0, length);
        expect(() => decodeRequestBody(each, decodeRequestHeader([truncated]))).toThrow(ProtocolError);
      }
    }
  });

  test('well-formed heads of another shape', async () => {
    await fc.assert(
      fc.property(tree, (body) => {
        checkDecoding(framed(packArrays([[each.key, 0, 1, null], body])), each);
        checkDecoding(framed(packArrays(body)), each);
      }),
      { numRuns: runs(60) },
    );
  });
});

test('random bytes', async () => {
  const [each] = declaredApis.values();
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), (bytes) => {
      if (each) checkDecoding(bytes, each);
      if (each) checkDecoding(framed(bytes), each);
      onlyProtocolErrors(() => readMsgpack(bytes));
    }),
    { numRuns: runs(2000) },
  );
});

const nested = (depth: number): Uint8Array => new Uint8Array(depth + 1).fill(0x91, 0, depth);
const count32 = (token: number, count: number): Uint8Array =>
  Uint8Array.of(token, count >>> 24, count >>> 16, count >>> 8, count);

test.each([
  ['no bytes', new Uint8Array(0), 'ends in the middle'],
  ['an array of 2^32 - 1', count32(0xdd, 0xffffffff), 'an array of 4294967295 where 0 bytes remain'],
  ['an array of one more than there is', Uint8Array.of(0x93, 1, 2), 'an array of 3 where 2 bytes remain'],
  ['a string of 2^32 - 1 bytes', count32(0xdb, 0xffffffff), 'ends in the middle of a value'],
  ['2^32 - 1 bytes', count32(0xc6, 0xffffffff), 'ends in the middle of a value'],
  ['a truncated length', Uint8Array.of(0xdb, 0, 0), 'ends in the middle of a value'],
  ['a small map', Uint8Array.of(0x81, 1, 1), 'a map or an extension'],
  ['a map of 2^32 - 1', count32(0xdf, 0xffffffff), 'a map or an extension'],
  ['a definition of a record', Uint8Array.of(0xd4, 0x72, 0x40, 0x90), 'a map or an extension'],
  ['an extension', Uint8Array.of(0xc7, 1, 0x72, 0), 'a map or an extension'],
  ['a timestamp', Uint8Array.of(0xd6, 0xff, 0, 0, 0, 0), 'a map or an extension'],
  ['the reserved type', Uint8Array.of(0xc1), 'a map or an extension'],
  ['a second value', Uint8Array.of(1, 2), '1 bytes remain after'],
  ['too deep an array', nested(DEPTH_MAX + 1), 'nested deeper'],
  ['an array of 100,000 levels', nested(100_000), 'nested deeper'],
  [
    'more elements than allowed',
    join([count32(0xdd, ELEMENTS_MAX + 1), new Uint8Array(ELEMENTS_MAX + 1)]),
    'more than 4000000 elements',
  ],
])('%s is rejected before any allocation', (_case, bytes, reason) => {
  const allocated = largestAllocation(() => expect(() => readMsgpack(bytes)).toThrow(reason));
  expect(allocated).toBeLessThanOrEqual(bytes.length);
  expect(() => readMsgpack(bytes)).toThrow(ProtocolError);
});

test('the deepest array that is allowed is read', () => {
  expect(JSON.stringify(readMsgpack(nested(DEPTH_MAX)))).toBe(
    `${'['.repeat(DEPTH_MAX)}0${']'.repeat(DEPTH_MAX)}`,
  );
});

test('a byte that msgpackr would treat as a record reference is read as a number', () => {
  expect(readMsgpack(Uint8Array.of(0x92, 0x40, 0x7f))).toEqual([0x40, 0x7f]);
});

test('largestAllocation detects an allocation', () => {
  expect(largestAllocation(() => new Uint8Array(123_456))).toBe(123_456);
  expect(largestAllocation(() => new Array(77))).toBe(77);
});
