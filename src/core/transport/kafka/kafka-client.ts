/** The client side of Kafka's protocol, with which a mirror reads from Apache Kafka. */

import { connect, isIP } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { asError } from '../../platform/as-error.ts';
import type { Clock, Logger, Timer, Timers } from '../../platform/ports.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { decodeKafkaResponse, encodeKafkaRequest } from '../../protocol/encoding/kafka-codec.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { ProtocolError } from '../../protocol/errors/protocol-error.ts';
import { ApiVersions } from '../../protocol/messages/api-versions.ts';
import type { ClientAuthenticator } from '../rpc/sasl-client.ts';
import type { Pem } from '../tcp/tls.ts';
import { KafkaConnection } from './kafka-connection.ts';

export interface KafkaClientOptions {
  readonly host: string;
  readonly port: number;
  readonly clientId: string;
  readonly tls: Pem | undefined;
  readonly login: ClientAuthenticator | undefined;
  /** The oldest usable version of APIs, by name. An older one would silently omit fields that the caller needs. */
  readonly versionsMin: Readonly<Record<string, number>>;
  readonly clock: Clock;
  readonly timers: Timers;
  readonly logger: Logger;
}

const HANDSHAKE_TIMEOUT_MS = 10_000;
const RESPONSE_BYTES_MAX = 128 * 2 ** 20;
const IDLE_MS = 300_000;
/** The fraction of the SASL session's lifetime (KIP-368) after which requests use a new connection. */
const RENEWAL_AT = 0.8;

/** Sends requests to one broker. It connects on demand, and leaves retries to the caller. */
export class KafkaClient {
  readonly #options: KafkaClientOptions;
  readonly #sessions = new Set<Session>();
  #current: Session | undefined;

  constructor(options: KafkaClientOptions) {
    this.#options = options;
  }

  /** @throws KafkaError, which is retriable if the connection failed */
  async send<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    { timeoutMs }: { readonly timeoutMs: number },
  ): Promise<Response> {
    if (!this.#current?.isUsable) {
      for (const old of this.#sessions) if (old.closeIfIdle()) this.#sessions.delete(old);
      this.#current = new Session(this.#options);
      this.#sessions.add(this.#current);
    }
    const session = this.#current;
    await session.ready;
    return session.call(api, request, timeoutMs);
  }

  close(): void {
    for (const session of this.#sessions) session.close('the client is closing');
  }
}

interface Call {
  readonly api: AnyApi;
  readonly version: number;
  readonly correlationId: number;
  readonly timer: Timer;
  readonly resolve: (response: unknown) => void;
  readonly reject: (error: Error) => void;
}

/** One connection. A broker responds in the order of the requests. */
class Session {
  readonly ready: Promise<void>;
  readonly #options: KafkaClientOptions;
  readonly #connection: KafkaConnection;
  readonly #calls: Call[] = [];
  /** Every broker serves version 0 of ApiVersions. */
  #served = new Map([[ApiVersions.key, { minVersion: 0, maxVersion: 0 }]]);
  #correlationId = 0;
  #renewAtMs = Number.POSITIVE_INFINITY;
  #failure: KafkaError | undefined;

  constructor(options: KafkaClientOptions) {
    this.#options = options;
    const { host, port, tls, logger } = options;
    const socket = tls
      ? connectTls({ host, port, ...tls, ...(isIP(host) === 0 && { servername: host }) })
      : connect({ host, port });
    this.#connection = new KafkaConnection(socket, {
      client: { remote: `${host}:${port}`, tls: undefined },
      frameBytesMax: RESPONSE_BYTES_MAX,
      idleTimeoutMs: IDLE_MS,
      logger,
    });
    this.#connection.attach({
      onMessage: ([frame]) => this.#receive(frame as Uint8Array),
      onClose: ({ code, message }) => this.close(message || code),
    });
    this.ready = this.#handshake().catch((error: unknown) => {
      this.close('the handshake failed');
      throw error;
    });
  }

  get isUsable(): boolean {
    return !this.#failure && this.#options.clock.monotonicMs() < this.#renewAtMs;
  }

  call<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    timeoutMs = HANDSHAKE_TIMEOUT_MS,
  ): Promise<Response> {
    const { clientId, timers } = this.#options;
    return new Promise<unknown>((resolve, reject) => {
      if (this.#failure) throw this.#failure;
      const version = this.#versionOf(api as AnyApi);
      this.#correlationId = (this.#correlationId + 1) % 2 ** 31;
      this.#connection.send(encodeKafkaRequest(api, version, this.#correlationId, clientId, request));
      const timer = timers.set(timeoutMs, () =>
        this.close(`no response to ${api.name} within ${timeoutMs} ms`),
      );
      this.#calls.push({
        api: api as AnyApi,
        version,
        correlationId: this.#correlationId,
        timer,
        resolve,
        reject,
      });
    }) as Promise<Response>;
  }

  closeIfIdle(): boolean {
    if (this.#calls.length === 0) this.close('the SASL session ends');
    return this.#calls.length === 0;
  }

  close(reason: string): void {
    this.#failure ??= new KafkaError(
      'NETWORK_EXCEPTION',
      `no connection to ${this.#connection.remote}: ${reason}`,
    );
    this.#connection.close(reason);
    for (const { timer, reject } of this.#calls.splice(0)) {
      this.#options.timers.clear(timer);
      reject(this.#failure);
    }
  }

  async #handshake(): Promise<void> {
    const { login, clock } = this.#options;
    const { errorCode, apiKeys } = await this.call(ApiVersions, {
      clientSoftwareName: null,
      clientSoftwareVersion: null,
      catalogueVersion: 0,
    });
    if (errorCode !== ERROR_CODE.NONE) throw errorFor(errorCode);
    this.#served = new Map(apiKeys.map((range) => [range.apiKey, range]));
    const lifetimeMs = await login?.(
      (api, request) => this.call(api, request),
      (key) => this.#served.has(key),
    );
    if (lifetimeMs) this.#renewAtMs = clock.monotonicMs() + lifetimeMs * RENEWAL_AT;
  }

  #versionOf({ key, name, kafka }: AnyApi): number {
    const { minVersion = 0, maxVersion = -1 } = this.#served.get(key) ?? {};
    const [oldest, newest] = kafka?.versions ?? [0, -1];
    const required = this.#options.versionsMin[name] ?? oldest;
    const version = Math.min(maxVersion, newest);
    if (version >= Math.max(minVersion, required)) return version;
    throw new KafkaError(
      'UNSUPPORTED_VERSION',
      `${this.#connection.remote} serves no version of ${name} from ${required} to ${newest}`,
    );
  }

  #receive(frame: Uint8Array): void {
    const [call] = this.#calls;
    try {
      if (!call) throw new ProtocolError('no request is waiting');
      const { correlationId, body } = decodeKafkaResponse(call.api, call.version, frame);
      if (correlationId !== call.correlationId) throw new ProtocolError('the correlation id is wrong');
      this.#calls.shift();
      this.#options.timers.clear(call.timer);
      call.resolve(body);
    } catch (error) {
      this.close(`it sent an invalid response: ${asError(error).message}`);
    }
  }
}
