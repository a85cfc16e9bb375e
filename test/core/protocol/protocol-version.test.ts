import { describe, expect, test } from 'vitest';
import { api } from '../../../src/core/protocol/api.ts';
import {
  decodeRequestBody,
  decodeRequestHeader,
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
  encodeResponse,
} from '../../../src/core/protocol/encoding/codec.ts';
import { readMsgpack } from '../../../src/core/protocol/encoding/msgpack.ts';
import { OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION } from '../../../src/core/protocol/protocol-version.ts';
import { array, bytes, int32, type Schema, string, struct } from '../../../src/core/protocol/schema.ts';
import { METADATA_FORMAT } from '../../../src/node/metadata.ts';
import { declaredApis } from './support/declared-apis.ts';

const Grown = api({
  key: 20_000,
  name: 'Grown',
  minVersion: 0,
  maxVersion: 0,
  access: 'everybody',
  request: struct({
    later: int32().sinceProtocol(4),
    id: int32(),
    entries: array(struct({ payload: bytes(), mark: bytes().sinceProtocol(3) })),
    hint: string().default('none').sinceProtocol(3, { ignorable: true }),
  }),
  response: struct({ ok: int32(), more: array(int32()).sinceProtocol(3) }),
});
const request = {
  id: 1,
  entries: [{ payload: Uint8Array.of(7), mark: Uint8Array.of(8) }],
  hint: 'x',
  later: 9,
};
const unmarked = { ...request, entries: [{ payload: Uint8Array.of(7), mark: new Uint8Array(0) }] };

const asRead = (body: typeof request, version: number) =>
  decodeRequestBody(Grown, decodeRequestHeader(encodeRequest(Grown, 0, 1, null, body, version)));

describe('a message for an older peer', () => {
  test('omits newer fields, which the reader fills with defaults', () => {
    expect(asRead(request, 4)).toEqual(request);
    expect(asRead({ ...request, later: 0 }, 3)).toEqual({ ...request, later: 0 });
    expect(asRead({ ...unmarked, later: 0 }, 2)).toEqual({ ...unmarked, hint: 'none', later: 0 });
  });

  test('keeps older fields in their positions', () => {
    const { head } = decodeRequestHeader(encodeRequest(Grown, 0, 1, null, request, 4));
    const [, body] = readMsgpack(head) as unknown[];
    expect(body).toEqual([1, [[Uint8Array.of(7), Uint8Array.of(8)]], 'x', 9]);
  });

  test('fails instead of dropping a value, unless the field is ignorable', () => {
    const refused = (name: string, since: number) => ({
      code: 'UNSUPPORTED_VERSION',
      message: expect.stringMatching(
        new RegExp(`no ${name.replace(/[[\].]/g, '\\$&')}; it requires version ${since}`),
      ),
    });
    expect(() => asRead(request, 3)).toThrow(expect.objectContaining(refused('Grown request.later', 4)));
    expect(() => asRead({ ...request, later: 0 }, 2)).toThrow(
      expect.objectContaining(refused('Grown request.entries[].mark', 3)),
    );
    expect(() => encodeResponse(Grown, 1, { ok: 1, more: [2] }, 2)).toThrow(
      expect.objectContaining(refused('Grown response.more', 3)),
    );
  });

  test('follows the same rules if it is a response', () => {
    const [head = new Uint8Array(0)] = encodeResponse(Grown, 1, { ok: 1, more: [] }, 2);
    const [longer = new Uint8Array(0)] = encodeResponse(Grown, 1, { ok: 1, more: [] }, 3);
    expect(head.length).toBeLessThan(longer.length);
    expect(decodeResponseBody(Grown, decodeResponseHeader([head]))).toEqual({ ok: 1, more: [] });
  });
});

describe('every declaration', () => {
  const messages = [...declaredApis.values()].flatMap(({ name, request: requested, response }) => [
    [`${name} request`, requested] as const,
    [`${name} response`, response] as const,
  ]);
  const records = Object.entries(METADATA_FORMAT.records).map(
    ([type, { fields }]) => [`${type} record`, fields] as const,
  );

  test.each([...messages, ...records])(
    '%s marks its fields with valid protocol versions',
    (_name, schema) => {
      const versions = structsIn(schema).flatMap((fields) =>
        fields.map((field) => field.marks.sinceProtocol),
      );
      for (const version of versions) expect(version).toBeLessThanOrEqual(PROTOCOL_VERSION);
    },
  );

  test('APIs and records have a valid protocol version, omitted if it is the oldest', () => {
    for (const { since = 0 } of [...declaredApis.values(), ...Object.values(METADATA_FORMAT.records)]) {
      expect(since === 0 || since > OLDEST_PROTOCOL_VERSION).toBe(true);
      expect(since).toBeLessThanOrEqual(PROTOCOL_VERSION);
    }
  });
});

function structsIn({ shape }: Schema<unknown>): Schema<unknown>[][] {
  if (shape.kind === 'array') return structsIn(shape.element);
  if (shape.kind !== 'struct') return [];
  const fields = shape.fields.map(([, field]) => field);
  return [fields, ...fields.flatMap(structsIn)];
}
