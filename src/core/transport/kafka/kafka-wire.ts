import type { AnyApi, Rejection } from '../../protocol/api.ts';
import {
  decodeKafkaRequestBody,
  decodeKafkaRequestHeader,
  encodeKafkaResponse,
  type KafkaRequestFrame,
} from '../../protocol/encoding/kafka-codec.ts';
import { EntryBudget, MESSAGE_LIMITS } from '../../protocol/encoding/message-limits.ts';
import { ERROR_CODE } from '../../protocol/errors/errors.ts';
import { ApiVersions } from '../../protocol/messages/api-versions.ts';
import { Produce } from '../../protocol/messages/produce.ts';
import type { Wire, WireRequest } from '../rpc/wire.ts';

/**
 * Kafka's encoding. Responses are sent in request order. There is no generic error response, so each API
 * reports errors in its own format. If it cannot, the connection is closed, as in Kafka.
 */
export const kafkaWire: Wire = {
  encoding: 'kafka',
  isOrdered: true,
  servedVersions: ({ kafka }) => kafka?.served,
  advertisedVersions: ({ kafka }) => kafka?.advertised,
  open: ([frame = new Uint8Array(0)]) => new KafkaRequest(decodeKafkaRequestHeader(frame)),
};

class KafkaRequest implements WireRequest {
  readonly apiKey: number;
  readonly apiVersion: number;
  readonly correlationId: number;
  readonly clientId: string | null;
  readonly #frame: KafkaRequestFrame;
  #body: unknown;

  constructor(frame: KafkaRequestFrame) {
    this.apiKey = frame.apiKey;
    this.apiVersion = frame.apiVersion;
    this.correlationId = frame.correlationId;
    this.clientId = frame.clientId;
    this.#frame = frame;
  }

  decode(api: AnyApi, budget?: EntryBudget): unknown {
    this.#body = decodeKafkaRequestBody(api, this.#frame, budget);
    return this.#body;
  }

  encode(api: AnyApi, response: unknown, _catalogueVersion: number, bytesMax?: number): Uint8Array[] {
    return encodeKafkaResponse(api, this.apiVersion, this.correlationId, response, bytesMax);
  }

  encodeRejection(
    rejection: Rejection,
    api: AnyApi | undefined,
    catalogueVersion: number,
    limits = MESSAGE_LIMITS,
  ): Uint8Array[] | undefined {
    if (api === undefined) return undefined;
    if (api.key === ApiVersions.key && rejection.code === ERROR_CODE.UNSUPPORTED_VERSION)
      return this.#unsupportedApiVersions();
    const body = this.#decodeOnce(api, new EntryBudget(limits.requestEntriesMax));
    if (body === undefined) return undefined;
    const response = api.errorResponse?.(body, rejection);
    try {
      return response === undefined
        ? undefined
        : this.encode(api, response, catalogueVersion, limits.responseBytesMax);
    } catch {
      // The error response has an entry per requested item, so it can itself exceed `responseBytesMax`.
      // Return no response, which makes the server close the connection.
      return undefined;
    }
  }

  /**
   * Like Kafka, handle one request per connection at a time. Produce requests are the exception: they wait
   * for disk I/O, so they benefit from pipelining.
   */
  mayOverlap(): boolean {
    return this.apiKey === Produce.key;
  }

  /**
   * Builds the error response to an ApiVersions request of an unsupported version. It is encoded in version
   * 0, which every client can read, and lists the ApiVersions versions with which the client can retry
   * (KIP-511).
   */
  #unsupportedApiVersions(): Uint8Array[] {
    const [minVersion, maxVersion] = ApiVersions.kafka?.advertised ?? [0, 0];
    return encodeKafkaResponse(ApiVersions, 0, this.correlationId, {
      errorCode: ERROR_CODE.UNSUPPORTED_VERSION,
      apiKeys: [{ apiKey: ApiVersions.key, minVersion, maxVersion }],
      throttleTimeMs: 0,
      catalogueVersion: 0,
    });
  }

  /**
   * Returns the request body, which is needed to build an error response, or undefined if it cannot be
   * decoded. The schema may cover versions that the broker rejects, so such requests can still get an error
   * response.
   */
  #decodeOnce(api: AnyApi, budget: EntryBudget): unknown {
    const [min, max] = api.kafka?.versions ?? [0, -1];
    if (this.#body !== undefined || this.apiVersion < min || this.apiVersion > max) return this.#body;
    try {
      return this.decode(api, budget);
    } catch {
      return undefined;
    }
  }
}
