/**
 * The protocol layer defines messages, error codes, record batches and their encodings. It imports only
 * `platform/` and runs in browsers and Node.js. Start with `schema.ts` and a file in `messages/`, then read
 * the two encodings: this file and `kafka-codec.ts`. For record batches, start with `record-batch.ts`.
 *
 * This file implements the WebSocket encoding. A message has this layout:
 *
 * `[u32 headBytes][u32 checksum][head][raw record bytes...]`
 *
 * The head is `[header, body]` in msgpack, both as positional arrays. It holds only the lengths of the record
 * batches, which follow it unchanged. The top bit of `headBytes` is set if the checksum is present (see
 * `checksumOf`), which requires protocol version 3.
 *
 * Decoding throws only `ProtocolError`, for any input. A request with a malformed body can get an error
 * response, but one with a malformed header cannot.
 */

import { type Denial, denial, explainDenials } from '../access/denials.ts';
import type { AnyApi, Api } from '../api.ts';
import { readInt32, writeInt32 } from '../bytes/bytes.ts';
import { crc32c } from '../bytes/crc32c.ts';
import { ProtocolError } from '../errors/protocol-error.ts';
import { FEATURE_LEVEL } from '../feature-levels.ts';
import { PROTOCOL_VERSION } from '../protocol-version.ts';
import { RECORD_BATCH_HEADER_BYTES } from '../records/record-batch.ts';
import { array, type Infer, int16, int32, string, struct } from '../schema.ts';
import { type EntryBudget, MessageLimitError } from './message-limits.ts';
import { PartsReader } from './message-parts.ts';
import { packArrays, readFirstElement, readMsgpack } from './msgpack.ts';
import { type Compiled, compile } from './schema-compiler.ts';

const PREFIX_BYTES = 4;
const CHECKSUM_BYTES = 4;
/** The flag in `headBytes` that indicates a checksum. */
const HAS_CHECKSUM = 0x8000_0000;
/** The position of a record batch's length field, which counts the bytes after that field. */
const BATCH_LENGTH_AT = 8;
const BATCH_LENGTH_END = 12;
const CLIENT_ID_BYTES_MAX = 256;
const HEADER_ELEMENTS_MAX = 64;
const NO_BYTES = new Uint8Array(0);

const requestHeader = struct({
  apiKey: int16(),
  apiVersion: int16(),
  correlationId: int32(),
  clientId: string(CLIENT_ID_BYTES_MAX).nullable(),
});
const responseHeader = struct({ correlationId: int32(), denials: array(denial).optional() });
const requestHeaderCodec = compile(requestHeader, 'request header');
const responseHeaderCodec = compile(responseHeader, 'response header');
/** Omits the field that almost no response needs. */
const shortHeaderCodec = compile(struct({ correlationId: int32() }), 'response header');

/** A request with a decoded header and a body that is not yet decoded. */
export type RequestFrame = Infer<typeof requestHeader> & {
  readonly head: Uint8Array;
  readonly raw: PartsReader;
};
export type ResponseFrame = Undecoded & {
  readonly correlationId: number;
  readonly denials?: readonly Denial[] | undefined;
  /** Whether the message had a checksum, which has been verified. */
  readonly hasChecksum: boolean;
};

/** A body not yet decoded against its schema. Decode it only once, since decoding consumes `raw`. */
interface Undecoded {
  readonly body: unknown;
  readonly raw: PartsReader;
}

/** Encodes a request for a peer with the given protocol version. Record batches are not copied. */
export function encodeRequest<Request>(
  api: Api<Request, unknown>,
  apiVersion: number,
  correlationId: number,
  clientId: string | null,
  body: Request,
  protocolVersion = PROTOCOL_VERSION,
): Uint8Array[] {
  const header = { apiKey: api.key, apiVersion, correlationId, clientId };
  return encodeMessage(requestHeaderCodec, header, api.msgpack.request, body, protocolVersion);
}

/**
 * Encodes a response for a peer with the given protocol version. Record batches are not copied and do not
 * count against `bytesMax`.
 * @throws MessageLimitError
 */
export function encodeResponse<Response>(
  api: Api<unknown, Response>,
  correlationId: number,
  body: Response,
  protocolVersion = PROTOCOL_VERSION,
  bytesMax = Number.POSITIVE_INFINITY,
): Uint8Array[] {
  const { denials } = body as { denials?: Denial[] };
  const parts = encodeMessage<Infer<typeof responseHeader>, Response>(
    denials ? responseHeaderCodec : shortHeaderCodec,
    denials ? { correlationId, denials } : { correlationId },
    api.msgpack.response,
    body,
    protocolVersion,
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
  const parts: Uint8Array[] = [NO_BYTES];
  const tree = [headerCodec.encode(header, parts, version), bodyCodec.encode(body, parts, version)];
  const hasChecksum = version >= FEATURE_LEVEL.messageChecksums;
  const prefixBytes = hasChecksum ? PREFIX_BYTES + CHECKSUM_BYTES : PREFIX_BYTES;
  const head = packArrays(tree, prefixBytes);
  parts[0] = head;
  writeInt32(head, 0, head.length - prefixBytes + (hasChecksum ? HAS_CHECKSUM : 0));
  if (hasChecksum) writeInt32(head, PREFIX_BYTES, checksumOf(crc32c(head, prefixBytes), parts, head.length));
  return parts;
}

/**
 * Reads the header of a request; `decodeRequestBody` reads the rest, once the API is looked up. Parsed msgpack can
 * need 50 times its size, so the body is not parsed until then, and within its budget.
 */
export function decodeRequestHeader(parts: readonly Uint8Array[]): RequestFrame {
  const { head, raw } = openMessage(parts);
  const header = readFirstElement(head, HEADER_ELEMENTS_MAX);
  // Hot paths list fields explicitly instead of using spread. V8 builds a literal with a spread one property
  // at a time, which was measured at 10% of a node's CPU time.
  const { apiKey, apiVersion, correlationId, clientId } = requestHeaderCodec.decode(header, raw);
  return { apiKey, apiVersion, correlationId, clientId, head, raw };
}

export function decodeRequestBody<Request>(
  api: Api<Request, unknown>,
  frame: RequestFrame,
  budget?: EntryBudget,
): Request {
  frame.raw.budget = budget;
  const { body } = parsedHead(frame.head, budget);
  return decodeBody(api, 'request', body, frame.raw) as Request;
}

/** Reads the header of a response; `decodeResponseBody` reads the rest, once the request is looked up. */
export function decodeResponseHeader(parts: readonly Uint8Array[]): ResponseFrame {
  const { head, raw, hasChecksum } = openMessage(parts);
  const { header, body } = parsedHead(head);
  const { correlationId, denials } = responseHeaderCodec.decode(header, raw);
  return { correlationId, denials, body, raw, hasChecksum };
}

export function decodeResponseBody<Response>(api: Api<unknown, Response>, frame: ResponseFrame): Response {
  const response = decodeBody(api, 'response', frame.body, frame.raw) as Response;
  if (frame.denials?.length) explainDenials(response, frame.denials);
  return response;
}

function openMessage(parts: readonly Uint8Array[]) {
  const raw = new PartsReader(parts);
  const prefix = raw.uint32();
  const hasChecksum = prefix >= HAS_CHECKSUM;
  const expected = hasChecksum ? raw.uint32() : 0;
  const head = raw.take(prefix & ~HAS_CHECKSUM);
  if (
    hasChecksum &&
    checksumOf(crc32c(head), parts, PREFIX_BYTES + CHECKSUM_BYTES + head.length) !== expected
  )
    throw new ProtocolError('the message was corrupted in transit');
  return { head, raw, hasChecksum };
}

function parsedHead(bytes: Uint8Array, budget?: EntryBudget): { header: unknown; body: unknown } {
  const head = readMsgpack(bytes, budget);
  if (!Array.isArray(head) || head.length < 2)
    throw new ProtocolError('the head must be a header and a body');
  return { header: head[0], body: head[1] };
}

function decodeBody(api: AnyApi, kind: 'request' | 'response', body: unknown, raw: PartsReader): unknown {
  const value = api.msgpack[kind].decode(body, raw);
  if (raw.remaining > 0)
    throw new ProtocolError(`${raw.remaining} bytes remain after the ${api.name} ${kind}`);
  return value;
}

/**
 * Computes the checksum of a message from that of its head, which ends at `headEnd`. TCP's checksum misses corruption
 * caused by memory or network cards, and a metadata entry, vote or offset with a flipped bit is worse than a
 * lost one.
 *
 * The CRC-32C covers the head and the header of each record batch. A batch's own CRC excludes the first 21
 * header bytes, and readers use the other header fields before verifying it. Records are skipped, since the
 * batch CRC covers them.
 */
function checksumOf(ofHead: number, parts: readonly Uint8Array[], headEnd: number): number {
  if (parts.length === 1 && parts[0]?.length === headEnd) return ofHead;
  const reader = new PartsReader(parts);
  reader.skip(headEnd);
  let sum = ofHead;
  while (reader.remaining >= RECORD_BATCH_HEADER_BYTES) {
    const header = reader.take(RECORD_BATCH_HEADER_BYTES);
    sum = crc32c(header, 0, RECORD_BATCH_HEADER_BYTES, sum);
    const recordBytes = readInt32(header, BATCH_LENGTH_AT) + BATCH_LENGTH_END - RECORD_BATCH_HEADER_BYTES;
    // Not a valid batch. Checksum all remaining bytes and let batch validation report the error.
    if (recordBytes < 0 || recordBytes > reader.remaining) break;
    reader.skip(recordBytes);
  }
  return reader.checksum(reader.remaining, sum);
}
