import type { Clock, CloseReason, Connection, Dialer, Timer, Timers } from '../platform/ports.ts';
import type { AnyApi, Api } from '../protocol/api.ts';
import {
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
  type ResponseFrame,
} from '../protocol/codec.ts';
import { errorFor } from '../protocol/errors.ts';
import { FEATURE_LEVEL } from '../protocol/feature-levels.ts';
import { ApiVersions, type ApiVersionsResponse } from '../protocol/messages/api-versions.ts';
import { agreedVersion, OLDEST_PROTOCOL_VERSION, PROTOCOL_VERSION } from '../protocol/protocol-version.ts';
import type { Login } from './login.ts';
import { RpcError } from './rpc-error.ts';
import { totalBytes } from './ws-fragments.ts';

export interface RpcSessionOptions {
  readonly dialer: Dialer;
  readonly clock: Clock;
  /** Measures the lifetime of a login, where `clock` may stand still. */
  readonly loginClock?: Clock;
  readonly timers: Timers;
  /** `ws://host:port` */
  readonly url: string;
  readonly clientId: string | null;
  /** Tells the server that this is no node, whatever its client id looks like. */
  readonly isClient?: boolean;
  /** The version of the catalogue to speak; the newest by default. */
  readonly catalogueVersion?: number;
  /** The time for opening the connection and agreeing on versions. */
  readonly connectTimeoutMs?: number;
  readonly responseBytesMax?: number;
  /** The node that must answer there: a connection to any other is closed. Unset, any node may answer. */
  readonly serverId?: number;
  /** Proves who this client is, on each connection. Unset, it is anonymous. */
  readonly login?: Login | undefined;
  /** Called when a connection is open and versions are agreed on. */
  readonly onOpen?: () => void;
}

export const SESSION_DEFAULTS = {
  catalogueVersion: PROTOCOL_VERSION,
  connectTimeoutMs: 5000,
  responseBytesMax: 128 * 2 ** 20,
};

/** The part of a client that has the calls. */
export interface SessionHandlers {
  /** Sends a request of the login, ahead of the calls that wait for it. */
  ask<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
  /** True while a call waits for its answer. */
  awaitsAnswer(): boolean;
  /** Takes an answer. It throws when the answer makes no sense, which ends the session. */
  onResponse(frame: ResponseFrame): void;
  /** More calls may go out than before. */
  onReady(): void;
  onLoginFailed(error: Error): void;
  /** Called once, unless the client itself closes the session. */
  onEnd(reason: CloseReason): void;
}

const SOFTWARE_NAME = 'odradek';
/** The software name of callers that are no nodes. */
export const CLIENT_SOFTWARE_NAME = 'odradek-client';
/** The correlation id of `ApiVersions`, which opens a connection and later asks for signs of life. */
const HELLO_CORRELATION_ID = 0;
/**
 * After this many silent intervals, a connection counts as half-open. The client asks for a sign of life
 * after the first one; the others leave the time to answer.
 */
const SILENT_INTERVALS_MAX = 3;

/** The part of a login's time after which it is renewed, so that it does not end while a request is under way. */
const RENEWAL_AT = 0.85;

/** One connection of a client: agrees on versions, proves who calls, and watches for signs of life. */
export class RpcSession {
  readonly #options: RpcSessionOptions & typeof SESSION_DEFAULTS;
  readonly #handlers: SessionHandlers;
  readonly #connection: Connection;
  /** Ends the attempt to connect when it takes too long. */
  readonly #deadline: Timer;
  /** The versions of each API that the server serves, once it has told them. */
  #served: ReadonlyMap<number, { readonly minVersion: number; readonly maxVersion: number }> | undefined;
  #isOpen = false;
  #ended = false;
  /** The time on the monotonic clock from which on calls wait for another login. */
  #loginDueMs = Number.POSITIVE_INFINITY;
  /** The catalogue version that both ends speak. It is the oldest until the server has told its own. */
  #catalogueVersion = OLDEST_PROTOCOL_VERSION;
  /** Something was received since the last check. */
  #heard = false;
  /** The bytes that the connection buffered at the last check. */
  #bufferedBytes = 0;
  #silentIntervals = 0;
  #largestBytes = 0;
  #largestCorrelationId = HELLO_CORRELATION_ID;

  /** Connects. @throws Error when the URL is not valid */
  constructor(options: RpcSessionOptions & typeof SESSION_DEFAULTS, handlers: SessionHandlers) {
    this.#options = options;
    this.#handlers = handlers;
    const { dialer, timers, url, connectTimeoutMs, responseBytesMax: messageBytesMax } = options;
    this.#deadline = timers.set(connectTimeoutMs, () => this.#abandon());
    try {
      this.#connection = dialer.connect(
        url,
        { messageBytesMax, connectTimeoutMs },
        {
          onMessage: (parts) => this.#receive(parts),
          onDrain: () => handlers.onReady(),
          onClose: (reason) => {
            timers.clear(this.#deadline);
            this.#end(reason);
          },
        },
      );
    } catch (error) {
      timers.clear(this.#deadline);
      throw error;
    }
    this.#sayHello();
  }

  /** Versions are agreed on, and the server knows who calls. Until then, calls queue up. */
  get isOpen(): boolean {
    return this.#isOpen;
  }

  get bufferedBytes(): number {
    return this.#connection.bufferedBytes;
  }

  /** The correlation id of the largest request that was sent. */
  get largestCorrelationId(): number {
    return this.#largestCorrelationId;
  }

  /** Encodes a request in the newest version that both ends know. @throws RpcError when there is none */
  encode(api: AnyApi, correlationId: number, request: unknown): Uint8Array[] {
    const { url, clientId } = this.#options;
    const range = this.#served?.get(api.key);
    const version = Math.min(api.maxVersion, range?.maxVersion ?? -1);
    if (range === undefined || version < Math.max(api.minVersion, range.minVersion))
      throw new RpcError('unsupported-version', `${url} serves no known version of ${api.name}`);
    return encodeRequest(api, version, correlationId, clientId, request, this.#catalogueVersion);
  }

  send(correlationId: number, parts: readonly Uint8Array[]): void {
    const bytes = totalBytes(parts);
    if (bytes > this.#largestBytes) {
      this.#largestBytes = bytes;
      this.#largestCorrelationId = correlationId;
    }
    this.#connection.send(parts);
  }

  /** Returns true while calls wait for a login, which begins when it is due. */
  awaitsLogin(): boolean {
    if (this.#loginDueMs === Number.POSITIVE_INFINITY) return false;
    const { clock, loginClock = clock, login } = this.#options;
    if (login === undefined || loginClock.monotonicMs() < this.#loginDueMs) return false;
    if (this.#loginDueMs !== Number.NEGATIVE_INFINITY) this.#logIn(login);
    return true;
  }

  close(reason: string): void {
    this.#connection.close(reason);
    this.#ended = true;
  }

  #sayHello(): void {
    const { clientId, catalogueVersion, isClient } = this.#options;
    const hello = {
      clientSoftwareName: isClient ? CLIENT_SOFTWARE_NAME : SOFTWARE_NAME,
      clientSoftwareVersion: String(catalogueVersion),
      catalogueVersion,
    };
    const { maxVersion } = ApiVersions;
    this.#connection.send(
      encodeRequest(ApiVersions, maxVersion, HELLO_CORRELATION_ID, clientId, hello, this.#catalogueVersion),
    );
  }

  #receive(parts: Uint8Array[]): void {
    if (this.#ended) return;
    this.#heard = true;
    try {
      const frame = decodeResponseHeader(parts);
      if (this.#served === undefined) this.#agree(frame);
      else this.#handlers.onResponse(frame);
    } catch (error) {
      const message = `${this.#options.url} answered nonsense: ${(error as Error).message}`;
      this.#drop({ code: 'protocol', message });
      return;
    }
    this.#handlers.onReady();
  }

  /** Takes the answer to `ApiVersions`. It opens the session, unless there is a login to come. */
  #agree(frame: ResponseFrame): void {
    if (frame.correlationId !== HELLO_CORRELATION_ID) throw new Error('no answer to ApiVersions');
    const answer: ApiVersionsResponse = decodeResponseBody(ApiVersions, frame);
    if (answer.errorCode !== 0) throw errorFor(answer.errorCode);
    this.#checkServer(answer.nodeId);
    this.#served = new Map(answer.apiKeys.map((range) => [range.apiKey, range]));
    this.#catalogueVersion = agreedVersion(this.#options.catalogueVersion, answer.catalogueVersion);
    // The hello has no checksum. If it was damaged and the server read an older version in it, the server
    // would leave checksums out of all its answers.
    if (frame.isChecked !== this.#catalogueVersion >= FEATURE_LEVEL.messageChecksums)
      throw new Error('the message was damaged on the way');
    if (this.#options.login === undefined) this.#open();
    else this.#logIn(this.#options.login);
  }

  /** Refuses the wrong node: the address may have been given to another one since. */
  #checkServer(nodeId = -1): void {
    const { serverId } = this.#options;
    if (serverId === undefined || nodeId < 0 || nodeId === serverId) return;
    throw new Error(`node ${nodeId} is there, not node ${serverId}`);
  }

  #logIn(login: Login): void {
    const { clock, loginClock = clock, url } = this.#options;
    this.#loginDueMs = Number.NEGATIVE_INFINITY;
    const ask = <Q, R>(api: Api<Q, R>, request: Q): Promise<R> =>
      this.#ended
        ? Promise.reject(new RpcError('disconnected', `no connection to ${url}`))
        : this.#handlers.ask(api, request);
    login(ask, (apiKey) => this.#served?.has(apiKey) === true).then(
      (lifetimeMs) => {
        if (this.#ended) return;
        this.#loginDueMs =
          lifetimeMs > 0 ? loginClock.monotonicMs() + lifetimeMs * RENEWAL_AT : Number.POSITIVE_INFINITY;
        if (this.#isOpen) this.#handlers.onReady();
        else this.#open();
      },
      (error: Error) => {
        if (this.#ended) return;
        this.#handlers.onLoginFailed(error);
        this.#drop({ code: 'closed', message: `the login failed: ${error.message}` });
      },
    );
  }

  #open(): void {
    const { timers, dialer, onOpen } = this.#options;
    timers.clear(this.#deadline);
    this.#isOpen = true;
    if (dialer.silenceMsMax !== undefined) this.#watch(dialer.silenceMsMax);
    onOpen?.();
    this.#handlers.onReady();
  }

  /** Watches for signs of life while calls wait for answers. Without any, it asks for one, then gives up. */
  #watch(silenceMsMax: number): void {
    this.#options.timers.set(silenceMsMax, () => {
      if (this.#ended) return;
      // A queue that shrinks proves life as well as an answer does.
      const { bufferedBytes } = this.#connection;
      const alive = this.#heard || bufferedBytes < this.#bufferedBytes || !this.#handlers.awaitsAnswer();
      this.#silentIntervals = alive ? 0 : this.#silentIntervals + 1;
      this.#heard = false;
      this.#bufferedBytes = bufferedBytes;
      if (this.#silentIntervals >= SILENT_INTERVALS_MAX) {
        const silentMs = this.#silentIntervals * silenceMsMax;
        this.#drop({ code: 'timeout', message: `nothing heard for ${silentMs} ms` });
        return;
      }
      if (this.#silentIntervals === 1) this.#sayHello();
      this.#watch(silenceMsMax);
    });
  }

  /** Gives up on a server that did not answer `ApiVersions` in time, although the connection may be open. */
  #abandon(): void {
    if (!this.#ended && !this.#isOpen) this.#drop({ code: 'timeout', message: 'no answer to ApiVersions' });
  }

  #drop(reason: CloseReason): void {
    this.#connection.close(reason.message);
    this.#end(reason);
  }

  #end(reason: CloseReason): void {
    if (this.#ended) return;
    this.#ended = true;
    this.#handlers.onEnd(reason);
  }
}
