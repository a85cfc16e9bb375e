import type { AnyApi, Rejection, Versions } from '../protocol/api.ts';
import type { Encoding } from '../protocol/encoding.ts';
import type { EntryBudget, MessageLimits } from '../protocol/message-limits.ts';

/**
 * One encoding of the message catalogue, as a server needs it: it turns the bytes of a message into a
 * request, and an answer back into bytes. The meaning of a request is the same on every wire.
 */
export interface Wire {
  readonly encoding: Encoding;
  /** True if answers leave in the order of the requests; otherwise they leave as they are ready. */
  readonly isOrdered: boolean;
  /** The versions of an API that are carried out; undefined if it is not served on this wire. */
  servedVersions(api: AnyApi): Versions | undefined;
  /** The versions of an API that `ApiVersions` reports. */
  advertisedVersions(api: AnyApi): Versions | undefined;
  /** Reads the header of a message. @throws ProtocolError if not even an error can be answered */
  open(parts: Uint8Array[]): WireRequest;
}

/** A request as it came in. */
export interface WireRequest {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  /** @throws ProtocolError, MessageLimitError */
  decode(api: AnyApi, budget?: EntryBudget): unknown;
  /** @param catalogueVersion The version that the caller reads; ignored where `apiVersion` says it all. */
  encode(api: AnyApi, response: unknown, catalogueVersion: number, bytesMax?: number): Uint8Array[];
  /**
   * Encodes the answer to a request that was refused. `api` is set if the API is served, in whatever version.
   * Returns undefined if the protocol has no words for the refusal; the connection is closed then.
   */
  encodeRefusal(
    refusal: Rejection,
    api: AnyApi | undefined,
    catalogueVersion: number,
    limits?: MessageLimits,
  ): Uint8Array[] | undefined;
  /** Returns whether the request may be started before those ahead of it are answered. */
  mayOverlap(): boolean;
}
