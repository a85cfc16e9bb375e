import { once } from 'node:events';
import { connect, type Socket } from 'node:net';
import { WebSocket } from 'ws';
import type { AnyApi, Api } from '../../../../src/core/protocol/api.ts';
import {
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
} from '../../../../src/core/protocol/encoding/codec.ts';
import {
  decodeKafkaResponse,
  encodeKafkaRequest,
} from '../../../../src/core/protocol/encoding/kafka-codec.ts';
import { ApiVersions } from '../../../../src/core/protocol/messages/api-versions.ts';
import { SaslAuthenticate } from '../../../../src/core/protocol/messages/sasl-authenticate.ts';
import { SaslHandshake } from '../../../../src/core/protocol/messages/sasl-handshake.ts';
import { PUSH_CORRELATION_ID } from '../../../../src/core/protocol/messages/subscribe.ts';
import { PROTOCOL_VERSION } from '../../../../src/core/protocol/protocol-version.ts';
import { BEARER, bearerMessage } from '../../../../src/core/security/token-client.ts';
import { RpcFailure } from '../../../../src/core/transport/rpc/rpc-error.ts';

/** Requests to one API as they appear on the wire. Sending them again costs only a write. */
export interface Encoded {
  readonly api: AnyApi;
  readonly kafkaVersion: number | undefined;
  readonly bytes: Uint8Array;
  /** The number of responses to wait for. */
  readonly responses: number;
}

interface EncodeOptions {
  /** Selects Kafka's encoding instead of that for WebSocket. */
  readonly kafkaVersion?: number | undefined;
  readonly clientId?: string;
}

export function encode<Request>(
  api: Api<Request, unknown>,
  requests: readonly Request[],
  { kafkaVersion, clientId = 'raw' }: EncodeOptions = {},
): Encoded {
  const parts = requests.flatMap((request) =>
    kafkaVersion === undefined
      ? webSocketFrame(encodeRequest(api, api.maxVersion, 1, clientId, request))
      : encodeKafkaRequest(api, kafkaVersion, 1, clientId, request),
  );
  return { api: api as AnyApi, kafkaVersion, bytes: Buffer.concat(parts), responses: requests.length };
}

/** Wraps a message in a binary frame with a mask of zero (RFC 6455, section 5.2). */
export function webSocketFrame(parts: readonly Uint8Array[]): Uint8Array[] {
  const length = parts.reduce((sum, part) => sum + part.length, 0);
  const lengthBytes = length < 126 ? 0 : length < 2 ** 16 ? 2 : 8;
  const header = Buffer.alloc(6 + lengthBytes);
  header.set([0x82, 0x80 | { 0: length, 2: 126, 8: 127 }[lengthBytes]]);
  if (lengthBytes === 2) header.writeUInt16BE(length, 2);
  if (lengthBytes === 8) header.writeUInt32BE(length, 6);
  return [header, ...parts];
}

export interface Failure {
  readonly errorCode: number;
  readonly errorMessage?: string | null;
}

/** Returns the first error at any depth of a response. */
export function failureIn(response: unknown): Failure | undefined {
  if (typeof response !== 'object' || response === null || response instanceof Uint8Array) return undefined;
  if ((response as Failure).errorCode) return response as Failure;
  for (const field of Object.values(response)) {
    const failure = failureIn(field);
    if (failure) return failure;
  }
  return undefined;
}

export interface RawClientOptions {
  readonly localAddress?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly clientId?: string;
  /** Receives every message, including pushes. */
  readonly onMessage?: (message: Uint8Array) => void;
}

/** A connection in either encoding that sends whatever it is given, ignores throttle times and never retries. */
export class RawClient {
  readonly isKafka: boolean;
  readonly closed: Promise<void>;
  readonly #socket: Socket;
  readonly #options: RawClientOptions;
  #isClosed = false;
  #onResponse: ((message: Uint8Array) => void) | undefined;

  private constructor(socket: Socket, isKafka: boolean, options: RawClientOptions) {
    this.#socket = socket;
    this.isKafka = isKafka;
    this.#options = options;
    this.closed = new Promise((resolve) =>
      socket.on('close', () => {
        this.#isClosed = true;
        resolve();
      }),
    );
  }

  /** Connects to a `ws://` or `kafka://` URL, and sends ApiVersions. @throws Error if the node refuses the connection */
  static async open(url: string, options: RawClientOptions = {}): Promise<RawClient> {
    const client = await (url.startsWith('kafka:')
      ? RawClient.#overTcp(new URL(url), options)
      : RawClient.#overWebSocket(url, options));
    await client.call(ApiVersions, {
      clientSoftwareName: 'raw',
      clientSoftwareVersion: '1',
      catalogueVersion: PROTOCOL_VERSION,
    });
    return client;
  }

  static async #overTcp({ hostname: host, port }: URL, options: RawClientOptions): Promise<RawClient> {
    const { localAddress = host } = options;
    const socket = connect({ host, port: Number(port), localAddress, noDelay: true }).on('error', () => {});
    const client = new RawClient(socket, true, options);
    let unread: Buffer = Buffer.alloc(0);
    socket.on('data', (chunk: Buffer) => {
      unread = Buffer.concat([unread, chunk]);
      while (unread.length >= 4 && unread.length >= 4 + unread.readInt32BE()) {
        const frame = unread.subarray(4, 4 + unread.readInt32BE());
        unread = unread.subarray(4 + frame.length);
        client.#receive(frame);
      }
    });
    await once(socket, 'connect');
    return client;
  }

  static #overWebSocket(url: string, options: RawClientOptions): Promise<RawClient> {
    const { localAddress, headers } = options;
    return new Promise((resolve, reject) => {
      const webSocket = new WebSocket(url, { localAddress, headers }).on('error', reject);
      webSocket.on('upgrade', ({ socket }) => {
        const client = new RawClient(socket, false, options);
        webSocket.on('message', (message: Buffer) => client.#receive(message));
        webSocket.on('open', () => resolve(client));
      });
    });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Returns the error with which the node rejects the token, if it does. */
  async authenticate(token: string): Promise<Failure | undefined> {
    const authBytes = bearerMessage(`Bearer ${token}`);
    return (
      failureIn(await this.call(SaslHandshake, { mechanism: BEARER })) ??
      failureIn(await this.call(SaslAuthenticate, { authBytes }))
    );
  }

  /** Sends one request in the newest version. @throws Error if the connection closes first */
  async call<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response | Failure> {
    const kafkaVersion = this.isKafka ? api.kafka?.served[1] : undefined;
    const { clientId = 'raw' } = this.#options;
    let response: unknown;
    await this.exchange(encode(api, [request], { kafkaVersion, clientId }), (each) => {
      response = each;
    });
    if (response === undefined) throw new Error('connection closed');
    return response as Response | Failure;
  }

  /** Sends the requests at once. Resolves after the last response, or when the connection closes. */
  exchange({ api, kafkaVersion, bytes, responses }: Encoded, onResponse: (response: unknown) => void) {
    return new Promise<void>((resolve) => {
      let awaited = responses;
      const end = () => {
        this.#onResponse = undefined;
        this.#socket.off('close', end);
        resolve();
      };
      this.#socket.on('close', end).write(bytes);
      this.#onResponse = (message) => {
        if (kafkaVersion === undefined) {
          const frame = decodeResponseHeader([message]);
          if (frame.correlationId === PUSH_CORRELATION_ID) return;
          onResponse(decodeResponseBody(frame.correlationId < 0 ? RpcFailure : api, frame));
        } else onResponse(decodeKafkaResponse(api, kafkaVersion, message).body);
        if (--awaited === 0) end();
      };
      if (awaited === 0 || this.#isClosed) end();
    });
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(message: Uint8Array): void {
    this.#options.onMessage?.(message);
    this.#onResponse?.(message);
  }
}
