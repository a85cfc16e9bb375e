/**
 * The protocol layer: messages, error codes, record batches and their encodings. It imports nothing from the
 * layers above, only from `platform/`, and runs in browsers as well as in Node.js. Begin with `schema.ts` and
 * one file of `messages/`, then read the two encodings, this file and `kafka-codec.ts`. The other half of the
 * layer is record batches; it begins with `record-batch.ts`.
 *
 * This file is the encoding on WebSockets. A message is
 *
 *     [u32 headBytes][u32 checksum][head][raw record bytes...]
 *
 * where the head is `[header, body]` in msgpack, both of them positional arrays. The head carries only the
 * lengths of the record batches, which follow it as they are. The top bit of `headBytes` tells that there is
 * a checksum (see `checksumOf`); readers before catalogue version 3 know of none.
 *
 * Decoding throws nothing but `ProtocolError`, whatever a peer sends. A message whose header can be read, but
 * not its body, can be answered with an error; one without a readable header cannot be answered at all.
 */

import type { Api } from './api.ts';
import { readInt32, writeInt32 } from './bytes.ts';
import { crc32c } from './crc32c.ts';
import { FEATURE_LEVEL } from './feature-levels.ts';
import { type EntryBudget, MessageLimitError } from './message-limits.ts';
import { PartsReader } from './message-parts.ts';
import { packArrays, readMsgpack } from './msgpack.ts';
import { ProtocolError } from './protocol-error.ts';
import { PROTOCOL_VERSION } from './protocol-version.ts';
import { RECORD_BATCH_HEADER_BYTES } from './record-batch.ts';
import { type Infer, int16, int32, string, struct } from './schema.ts';
import { type Compiled, compile } from './schema-compiler.ts';

const PREFIX_BYTES = 4;
const CHECKSUM_BYTES = 4;
/** The bit of `headBytes` that tells that a checksum follows. */
const HAS_CHECKSUM = 0x8000_0000;
/** The place of a record batch's length, which does not count what comes before its own end. */
const BATCH_LENGTH_AT = 8;
const BATCH_LENGTH_END = 12;
const CLIENT_ID_BYTES_MAX = 256;

const requestHeader = struct({
  apiKey: int16(),
  apiVersion: int16(),
  correlationId: int32(),
  clientId: string(CLIENT_ID_BYTES_MAX).nullable(),
});
const responseHeader = struct({ correlationId: int32() });
const requestHeaderCodec = compile(requestHeader, 'request header');
const responseHeaderCodec = compile(responseHeader, 'response header');

/** A request as far as it is read before its API is known. */
export type RequestFrame = Infer<typeof requestHeader> & Undecoded;
export type ResponseFrame = Infer<typeof responseHeader> &
  Undecoded & {
    /** The message came with a checksum, and its content agrees with it. */
    readonly isChecked: boolean;
  };

/** A body that waits for its schema. Decode it only once, since that takes its records from `raw`. */
interface Undecoded {
  readonly body: unknown;
  readonly raw: PartsReader;
}

/**
 * Encodes a request for a reader of `catalogueVersion`, as the parts of one message. Record batches are not
 * copied.
 */
export function encodeRequest<Request>(
  api: Api<Request, unknown>,
  apiVersion: number,
  correlationId: number,
  clientId: string | null,
  body: Request,
  catalogueVersion = PROTOCOL_VERSION,
): Uint8Array[] {
  const header = { apiKey: api.key, apiVersion, correlationId, clientId };
  return encodeMessage(requestHeaderCodec, header, api.msgpack.request, body, catalogueVersion);
}

/**
 * Encodes a response for a reader of `catalogueVersion`, as the parts of one message. Record batches are not
 * copied, and do not count against `bytesMax`. @throws MessageLimitError
 */
export function encodeResponse<Response>(
  api: Api<unknown, Response>,
  correlationId: number,
  body: Response,
  catalogueVersion = PROTOCOL_VERSION,
  bytesMax = Number.POSITIVE_INFINITY,
): Uint8Array[] {
  const parts = encodeMessage(
    responseHeaderCodec,
    { correlationId },
    api.msgpack.response,
    body,
    catalogueVersion,
  );
  if ((parts[0]?.length ?? 0) > bytesMax) throw new MessageLimitError('responseBytesMax', bytesMax);
  return parts;
}

function encodeMessage<Header, Body>(
  headerCodec: Compiled<Header>,
  header: Header,
  bodyCodec: Compiled<Body>,
  body: Body,
  version: number,
): Uint8Array[] {
  const parts: Uint8Array[] = [new Uint8Array(0)];
  const tree = [headerCodec.encode(header, parts, version), bodyCodec.encode(body, parts, version)];
  const isChecked = version >= FEATURE_LEVEL.messageChecksums;
  const prefixBytes = isChecked ? PREFIX_BYTES + CHECKSUM_BYTES : PREFIX_BYTES;
  const head = packArrays(tree, prefixBytes);
  parts[0] = head;
  writeInt32(head, 0, head.length - prefixBytes + (isChecked ? HAS_CHECKSUM : 0));
  if (isChecked) writeInt32(head, PREFIX_BYTES, checksumOf(parts, prefixBytes, head.length - prefixBytes));
  return parts;
}

/** Reads the header of a request; `decodeRequestBody` reads the rest, once the API is looked up. */
export function decodeRequestHeader(parts: readonly Uint8Array[]): RequestFrame {
  const { header, body, raw } = openMessage(parts);
  // The fields are spelled out, here and in other places that every message passes: V8's runtime builds a
  // literal behind a spread property by property, which took a tenth of a node's time.
  const { apiKey, apiVersion, correlationId, clientId } = requestHeaderCodec.decode(header, raw);
  return { apiKey, apiVersion, correlationId, clientId, body, raw };
}

export function decodeRequestBody<Request>(
  api: Api<Request, unknown>,
  frame: RequestFrame,
  budget?: EntryBudget,
): Request {
  frame.raw.budget = budget;
  return decodeBody(api.msgpack.request, `${api.name} request`, frame);
}

/** Reads the header of a response; `decodeResponseBody` reads the rest, once the request is looked up. */
export function decodeResponseHeader(parts: readonly Uint8Array[]): ResponseFrame {
  const { header, body, raw, isChecked } = openMessage(parts);
  const { correlationId } = responseHeaderCodec.decode(header, raw);
  return { correlationId, body, raw, isChecked };
}

export function decodeResponseBody<Response>(api: Api<unknown, Response>, frame: ResponseFrame): Response {
  return decodeBody(api.msgpack.response, `${api.name} response`, frame);
}

function openMessage(parts: readonly Uint8Array[]) {
  const raw = new PartsReader(parts);
  let headBytes = raw.uint32();
  const isChecked = headBytes >= HAS_CHECKSUM;
  if (isChecked) {
    headBytes -= HAS_CHECKSUM;
    const expected = raw.uint32();
    if (checksumOf(parts, PREFIX_BYTES + CHECKSUM_BYTES, headBytes) !== expected)
      throw new ProtocolError('the message was damaged on the way');
  }
  const head = readMsgpack(raw.take(headBytes));
  if (!Array.isArray(head) || head.length < 2)
    throw new ProtocolError('the head must be a header and a body');
  return { header: head[0] as unknown, body: head[1] as unknown, raw, isChecked };
}

function decodeBody<Body>(codec: Compiled<Body>, name: string, { body, raw }: Undecoded): Body {
  const value = codec.decode(body, raw);
  if (raw.remaining > 0) throw new ProtocolError(`${raw.remaining} bytes remain behind the ${name}`);
  return value;
}

/**
 * The checksum of the message that `parts` hold, without the first `prefixBytes`, behind which the head
 * begins. TCP's own checksum misses the damage that memory or a network card does on the way, and a metadata
 * entry, a vote or an offset with one wrong bit is worse than none.
 *
 * It is the CRC-32C of the head and of the header of each record batch behind it. A batch's own checksum
 * leaves out the first 21 bytes of that header, and readers use the rest of it before they check the batch.
 * The records are not summed again, since the batch's own checksum covers them.
 *
 * @throws ProtocolError if the message is shorter than its head
 */
function checksumOf(parts: readonly Uint8Array[], prefixBytes: number, headBytes: number): number {
  const reader = new PartsReader(parts);
  reader.skip(prefixBytes);
  let sum = reader.checksum(headBytes);
  while (reader.remaining >= RECORD_BATCH_HEADER_BYTES) {
    const header = reader.take(RECORD_BATCH_HEADER_BYTES);
    sum = crc32c(header, 0, RECORD_BATCH_HEADER_BYTES, sum);
    const recordBytes = readInt32(header, BATCH_LENGTH_AT) + BATCH_LENGTH_END - RECORD_BATCH_HEADER_BYTES;
    // This is no record batch. Reporting that is left to others; here all the remaining bytes are summed.
    if (recordBytes < 0 || recordBytes > reader.remaining) break;
    reader.skip(recordBytes);
  }
  return reader.checksum(reader.remaining, sum);
}
