import type { AnyApi, Rejection } from '../../protocol/api.ts';
import {
  decodeRequestBody,
  decodeRequestHeader,
  encodeResponse,
  type RequestFrame,
} from '../../protocol/encoding/codec.ts';
import type { EntryBudget } from '../../protocol/encoding/message-limits.ts';
import { FramingError } from '../../protocol/errors/protocol-error.ts';
import { RpcFailure } from './rpc-error.ts';
import type { Wire, WireRequest } from './wire.ts';

/**
 * The msgpack encoding used over WebSocket. Responses may be sent out of order, and all APIs share one error
 * response (`RpcFailure`).
 */
export const msgpackWire: Wire = {
  encoding: 'websocket',
  isOrdered: false,
  servedVersions: ({ minVersion, maxVersion }) => [minVersion, maxVersion],
  advertisedVersions: ({ minVersion, maxVersion }) => [minVersion, maxVersion],
  open: (parts) => new MsgpackRequest(decodeRequestHeader(parts)),
};

class MsgpackRequest implements WireRequest {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  readonly #frame: RequestFrame;
  #isMisframed = false;

  constructor(frame: RequestFrame) {
    this.apiKey = frame.apiKey;
    this.apiVersion = frame.apiVersion;
    this.correlationId = frame.correlationId;
    this.clientId = frame.clientId;
    this.#frame = frame;
  }

  decode(api: AnyApi, budget?: EntryBudget): unknown {
    try {
      return decodeRequestBody(api, this.#frame, budget);
    } catch (error) {
      this.#isMisframed = error instanceof FramingError;
      throw error;
    }
  }

  encode(api: AnyApi, response: unknown, protocolVersion: number, bytesMax?: number): Uint8Array[] {
    return encodeResponse(api, this.correlationId, response, protocolVersion, bytesMax);
  }

  encodeRejection(
    { code, message }: Rejection,
    _api: AnyApi | undefined,
    protocolVersion: number,
  ): Uint8Array[] | undefined {
    // The request may have been corrupted in transit. A client retries after a closed connection, but not after INVALID_REQUEST.
    if (this.#isMisframed) return undefined;
    const failure = { errorCode: code, errorMessage: message };
    return encodeResponse(RpcFailure, ~this.correlationId, failure, protocolVersion);
  }

  mayOverlap(): boolean {
    return true;
  }
}
