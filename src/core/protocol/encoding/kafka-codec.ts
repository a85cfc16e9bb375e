/**
 * Kafka's binary encoding: `[i32 size][header][body]`. In flexible versions, both headers end with tagged
 * fields.
 *
 * - Request header: `[i16 apiKey][i16 apiVersion][i32 correlationId][nullable string clientId]`
 * - Response header: `[i32 correlationId]`
 *
 * The ApiVersions response header never has tagged fields, since the client does not yet know which versions
 * the broker supports (KIP-511). Decoding throws only `ProtocolError`, for any input.
 */

import type { AnyApi, Api } from '../api.ts';
import { writeInt32 } from '../bytes/bytes.ts';
import { ProtocolError } from '../errors/protocol-error.ts';
import { ApiVersions } from '../messages/api-versions.ts';
import { type Schema, string } from '../schema.ts';
import { compileKafka, type KafkaCode, NO_KNOWN_TAGS } from './kafka-compiler.ts';
import { KafkaReader } from './kafka-reader.ts';
import { CHUNK_BYTES, KafkaWriter } from './kafka-writer.ts';
import { messageBytes } from './message-bytes.ts';
import type { EntryBudget } from './message-limits.ts';

/** A request with a decoded header and a body that is not yet decoded. */
export interface KafkaRequestFrame {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  /** The bytes after the client id: the header's tagged fields, if any, and the body. */
  readonly rest: Uint8Array;
}

/** Decodes a request header. `frame` excludes the size prefix. */
export function decodeKafkaRequestHeader(frame: Uint8Array): KafkaRequestFrame {
  const reader = new KafkaReader(frame);
  return {
    apiKey: reader.int16(),
    apiVersion: reader.int16(),
    correlationId: reader.int32(),
    clientId: clientIdCode.read(reader) as string | null,
    rest: reader.take(reader.remaining),
  };
}

/** Decodes a request body. Record batches are views of the frame. Trailing bytes are ignored, as in Kafka. */
export function decodeKafkaRequestBody<Request>(
  api: Api<Request, unknown>,
  frame: Pick<KafkaRequestFrame, 'apiVersion' | 'rest'>,
  budget?: EntryBudget,
): Request {
  const { request, isFlexible } = codecOf(api, frame.apiVersion);
  const reader = new KafkaReader(frame.rest, budget);
  if (isFlexible) NO_KNOWN_TAGS.read(reader, {});
  return request.read(reader) as Request;
}

/**
 * Encodes a response, including its size prefix. Record batches are not copied and do not count against
 * `bytesMax`.
 * @throws MessageLimitError
 */
export function encodeKafkaResponse<Response>(
  api: Api<unknown, Response>,
  apiVersion: number,
  correlationId: number,
  body: Response,
  bytesMax?: number,
): Uint8Array[] {
  const { response, hasFlexibleResponseHeader } = codecOf(api, apiVersion);
  return frameOf((writer) => {
    writer.int32(correlationId);
    if (hasFlexibleResponseHeader) NO_KNOWN_TAGS.write(writer, {});
    response.write(writer, body);
  }, bytesMax);
}

/** Encodes a request, including its size prefix. */
export function encodeKafkaRequest<Request>(
  api: Api<Request, unknown>,
  apiVersion: number,
  correlationId: number,
  clientId: string | null,
  body: Request,
): Uint8Array[] {
  const { request, isFlexible } = codecOf(api, apiVersion);
  return frameOf((writer) => {
    writer.int16(api.key);
    writer.int16(apiVersion);
    writer.int32(correlationId);
    clientIdCode.write(writer, clientId);
    if (isFlexible) NO_KNOWN_TAGS.write(writer, {});
    request.write(writer, body);
  });
}

/** Decodes a response of the given API version. `frame` excludes the size prefix. */
export function decodeKafkaResponse<Response>(
  api: Api<unknown, Response>,
  apiVersion: number,
  frame: Uint8Array,
): { readonly correlationId: number; readonly body: Response } {
  const { response, hasFlexibleResponseHeader } = codecOf(api, apiVersion);
  const reader = new KafkaReader(frame);
  const correlationId = reader.int32();
  if (hasFlexibleResponseHeader) NO_KNOWN_TAGS.read(reader, {});
  const body = response.read(reader) as Response;
  if (reader.remaining > 0)
    throw new ProtocolError(`${reader.remaining} bytes remain after the ${api.name} response`);
  return { correlationId, body };
}

function frameOf(write: (writer: KafkaWriter) => void, bytesMax?: number): Uint8Array[] {
  const writer = new KafkaWriter(bytesMax, messageBytes(CHUNK_BYTES));
  writer.int32(0);
  write(writer);
  const parts = writer.parts();
  const [head] = parts;
  const bytes = parts.reduce((sum, part) => sum + part.length, 0);
  if (head) writeInt32(head, 0, bytes - SIZE_BYTES);
  return parts;
}

const SIZE_BYTES = 4;

/** The client id uses the non-compact string encoding even in flexible headers. */
const clientIdCode = compileKafka(string().nullable(), 'client id', { version: 1, flexible: false });

interface Codec {
  readonly isFlexible: boolean;
  readonly hasFlexibleResponseHeader: boolean;
  readonly request: KafkaCode;
  readonly response: KafkaCode;
}

/** The codecs of each API, by version. Each is compiled when it is first needed. */
const codecs = new WeakMap<AnyApi, (Codec | undefined)[]>();

function codecOf(api: AnyApi, version: number): Codec {
  let versions = codecs.get(api);
  if (!versions) {
    versions = [];
    codecs.set(api, versions);
  }
  versions[version] ??= compileCodec(api, version);
  return versions[version];
}

function compileCodec({ key, name, kafka, request, response }: AnyApi, version: number): Codec {
  if (!kafka || version < kafka.versions[0] || version > kafka.versions[1])
    throw new ProtocolError(`Kafka's encoding of ${name} version ${version} is not known`);
  const isFlexible = version >= kafka.flexible;
  const compile = (schema: Schema<unknown>, path: string) =>
    compileKafka(schema, path, { version, flexible: isFlexible });
  return {
    isFlexible,
    hasFlexibleResponseHeader: isFlexible && key !== ApiVersions.key,
    request: compile(request, `${name} request`),
    response: compile(response, `${name} response`),
  };
}
