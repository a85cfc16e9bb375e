import type { AnyApi, Rejection } from '../protocol/api.ts';
import { ERROR_CODE } from '../protocol/errors.ts';
import {
  decodeKafkaRequestBody,
  decodeKafkaRequestHeader,
  encodeKafkaResponse,
  type KafkaRequestFrame,
} from '../protocol/kafka-codec.ts';
import { EntryBudget, MESSAGE_LIMITS } from '../protocol/message-limits.ts';
import { ApiVersions } from '../protocol/messages/api-versions.ts';
import { Produce } from '../protocol/messages/produce.ts';
import type { Wire, WireRequest } from './wire.ts';

/**
 * Kafka's encoding. Answers keep the order of the requests. No form of refusal fits every API: each API
 * reports errors in its own response, and where that has no field for them, the connection is closed, as
 * Kafka itself does.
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

  encodeRefusal(
    refusal: Rejection,
    api: AnyApi | undefined,
    catalogueVersion: number,
    limits = MESSAGE_LIMITS,
  ): Uint8Array[] | undefined {
    if (api === undefined) return undefined;
    if (api.key === ApiVersions.key && refusal.code === ERROR_CODE.UNSUPPORTED_VERSION)
      return this.#unsupportedApiVersions();
    const body = this.#decodeOnce(api, new EntryBudget(limits.requestEntriesMax));
    if (body === undefined) return undefined;
    const response = api.refusal?.(body, refusal);
    try {
      return response === undefined
        ? undefined
        : this.encode(api, response, catalogueVersion, limits.responseBytesMax);
    } catch {
      // An error for each part of the request can itself be too large.
      return undefined;
    }
  }

  /**
   * Kafka mutes a connection while it handles a request. Only produce requests gain from overlapping, because
   * they wait for disks.
   */
  mayOverlap(): boolean {
    return this.apiKey === Produce.key;
  }

  /** Answers in version 0, which every client can read, and lists this API's own versions alone (KIP-511). */
  #unsupportedApiVersions(): Uint8Array[] {
    const [minVersion, maxVersion] = ApiVersions.kafka?.advertised ?? [0, 0];
    return encodeKafkaResponse(ApiVersions, 0, this.correlationId, {
      errorCode: ERROR_CODE.UNSUPPORTED_VERSION,
      apiKeys: [{ apiKey: ApiVersions.key, minVersion, maxVersion }],
      throttleTimeMs: 0,
      catalogueVersion: 0,
    });
  }

  /** Decodes the body once. Even a version that is not served may be known well enough to be answered. */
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
