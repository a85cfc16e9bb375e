import type { AnyApi, Rejection, Versions } from '../../protocol/api.ts';
import type { Encoding } from '../../protocol/encoding/encoding.ts';
import type { EntryBudget, MessageLimits } from '../../protocol/encoding/message-limits.ts';

/**
 * The server's interface to a wire encoding, which decodes requests and encodes responses. Handlers are the
 * same for all encodings.
 */
export interface Wire {
  readonly encoding: Encoding;
  /** Whether responses must be sent in request order. */
  readonly isOrdered: boolean;
  /** Returns the supported versions of an API, or undefined if this encoding does not support it. */
  servedVersions(api: AnyApi): Versions | undefined;
  /** The versions of an API that `ApiVersions` reports. */
  advertisedVersions(api: AnyApi): Versions | undefined;
  /**
   * Decodes the header of a request. Nothing is allocated for the body before `decode`.
   * @throws ProtocolError if it is malformed, in which case no response is possible
   */
  open(parts: Uint8Array[]): WireRequest;
}

/** A received request whose header has been decoded. */
export interface WireRequest {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  /**
   * Decodes the request body.
   * @throws ProtocolError, MessageLimitError
   */
  decode(api: AnyApi, budget?: EntryBudget): unknown;
  /**
   * Encodes the response. Only msgpack uses the negotiated protocol version; Kafka's encoding uses
   * `apiVersion`.
   */
  encode(api: AnyApi, response: unknown, protocolVersion: number, bytesMax?: number): Uint8Array[];
  /**
   * Encodes an error response. `api` is set if any version of the API is supported. Returns undefined if the
   * encoding cannot express the error, in which case the connection is closed.
   */
  encodeRejection(
    rejection: Rejection,
    api: AnyApi | undefined,
    protocolVersion: number,
    limits?: MessageLimits,
  ): Uint8Array[] | undefined;
  /** Returns whether the request may start while earlier ones are still in flight. */
  mayOverlap(): boolean;
}
