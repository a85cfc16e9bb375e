import type {
  Clock,
  CloseReason,
  Connection,
  ConnectionStep,
  ConnectionUse,
  Dialer,
  Timer,
  Timers,
} from '../../platform/ports.ts';
import { backoffMs } from '../../platform/time/retry.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import {
  decodeResponseBody,
  decodeResponseHeader,
  encodeRequest,
  type ResponseFrame,
} from '../../protocol/encoding/codec.ts';
import { errorFor } from '../../protocol/errors/errors.ts';
import { FEATURE_LEVEL } from '../../protocol/feature-levels.ts';
import { ApiVersions, type ApiVersionsResponse } from '../../protocol/messages/api-versions.ts';
import {
  ANNOUNCEMENT_CORRELATION_ID,
  Metadata,
  type MetadataResponse,
} from '../../protocol/messages/metadata.ts';
import {
  PUSH_CORRELATION_ID,
  PUSH_KEEPALIVE_MS,
  Push,
  type PushMessage,
  Subscribe,
} from '../../protocol/messages/subscribe.ts';
import {
  negotiatedVersion,
  OLDEST_PROTOCOL_VERSION,
  PROTOCOL_VERSION,
} from '../../protocol/protocol-version.ts';
import { totalBytes } from '../websocket/ws-fragments.ts';
import { RpcError } from './rpc-error.ts';
import type { ClientAuthenticator, CredentialSource, Login, SendRequest } from './sasl-client.ts';

/** What a client adds to the handshake. It rejects a server by closing its `RpcClient`. No method may throw. */
interface ClientHandshake {
  /** Replaces `connectTimeoutMs`. It applies to each round trip, so that a slow link gets the time that it needs. */
  timeoutMs(step: ConnectionStep): number;
  /** No credentials are sent until the result has resolved. */
  onHello(hello: ApiVersionsResponse, call: SendRequest): Promise<void> | undefined;
  /** Called after authentication. Calls stay queued until the result has resolved. */
  verify(call: SendRequest): Promise<void> | undefined;
  onAnnouncement(nodes: MetadataResponse): void;
}

export interface RpcSessionOptions {
  readonly dialer: Dialer;
  readonly clock: Clock;
  /**
   * The clock that determines when to re-authenticate; `clock` by default. Pass a real-time clock if `clock`
   * can be paused, because the SASL session still expires on the server during a pause.
   */
  readonly authenticationClock?: Clock;
  readonly timers: Timers;
  /** The server's URL, such as `ws://host:port`. */
  readonly url: string;
  readonly clientId: string | null;
  /** Declares to the server that this is a client, even if its client id looks like a node's. */
  readonly isClient?: boolean;
  /** Replaces the `clientSoftwareName`. */
  readonly softwareName?: string | undefined;
  /** The protocol version to use. Defaults to the newest. */
  readonly catalogueVersion?: number;
  /** The timeout for connecting and completing the handshake, excluding the lookup and the wait for a `CredentialSource`. */
  readonly connectTimeoutMs?: number;
  readonly responseBytesMax?: number;
  /** The expected node id. If set, the connection is closed when a different node responds. */
  readonly serverId?: number;
  /** Returns the expected cluster id, if it is known. The connection is closed when a node of another cluster responds. */
  readonly serverClusterId?: (() => string | undefined) | undefined;
  readonly handshake?: ClientHandshake;
  /** Authenticates each connection. If omitted, no SASL exchange takes place. */
  readonly login?: Login | undefined;
  /** Returns whether liveness checks may slow down while no call awaits a response. By default they never do. */
  readonly mayIdle?: () => boolean;
  /** Called when the handshake is complete, before any call is sent. `nodeId` is -1 if the server states none. */
  readonly onOpen?: (nodeId: number) => void;
  /** Receives the messages of subscriptions, which last until the connection closes. It must not throw. */
  readonly onPush?: (message: PushMessage) => void;
}

export const SESSION_DEFAULTS = {
  catalogueVersion: PROTOCOL_VERSION,
  connectTimeoutMs: 5000,
  responseBytesMax: 128 * 2 ** 20,
};

/** Callbacks from a session to its `RpcClient`. */
export interface SessionHandlers {
  /** Sends a SASL request ahead of the queued calls. */
  call<Request, Response>(api: Api<Request, Response>, request: Request): Promise<Response>;
  /** Returns whether any call is awaiting a response. */
  awaitsResponse(): boolean;
  /** Handles a response. Throws if it is malformed, which closes the session. */
  onResponse(frame: ResponseFrame): void;
  /** Called when queued calls may have become sendable. */
  onReady(): void;
  onAuthenticationFailed(error: Error): void;
  /** Called once when the connection closes, unless the client itself closed the session. */
  onEnd(reason: CloseReason): void;
}

const SOFTWARE_NAME = 'odradek';
/** The `clientSoftwareName` that distinguishes clients from nodes. */
export const CLIENT_SOFTWARE_NAME = 'odradek-client';
/** The correlation id of ApiVersions, which serves as both handshake and liveness probe. */
const HELLO_CORRELATION_ID = 0;
/**
 * The number of consecutive liveness checks without received data after which a connection is considered
 * half-open. The first such check sends a probe.
 */
const SILENT_INTERVALS_MAX = 3;
/** No usual NAT gateway or proxy forgets a connection sooner. */
const FORGETTABLE_MS = 30_000;

/**
 * The fraction of the SASL session lifetime after which to re-authenticate, so that it does not expire during
 * a request.
 */
const RENEWAL_AT = 0.85;
/** Until this fraction of the lifetime, calls continue while a `CredentialSource` is slow or fails. */
const USABLE_UNTIL = 0.97;
const RENEWAL_BACKOFF_MS = 1_000;
const RENEWAL_BACKOFF_MS_MAX = 10_000;
/** `setTimeout` fires at once for longer delays. */
const TIMER_MS_MAX = 2 ** 31 - 1;

/** The client side of a connection: version negotiation, authentication and liveness checks. */
export class RpcSession {
  /** What the session is waiting for, which errors name. */
  step: ConnectionStep = 'connect';
  readonly #options: RpcSessionOptions & typeof SESSION_DEFAULTS;
  readonly #handlers: SessionHandlers;
  readonly #connection: Connection;
  /** The connect timeout. */
  #deadline: Timer | undefined;
  #nodeId = -1;
  /** The server's supported versions by API key. Undefined until the ApiVersions response arrives. */
  #served: ReadonlyMap<number, { readonly minVersion: number; readonly maxVersion: number }> | undefined;
  #isOpen = false;
  #ended = false;
  /** The monotonic time at which re-authentication is due. It is Infinity if none is, or while one is in progress. */
  #reauthenticateAtMs = Number.POSITIVE_INFINITY;
  /** The monotonic time from which calls wait for re-authentication. It is -Infinity during a SASL exchange. */
  #usableUntilMs = Number.POSITIVE_INFINITY;
  /** Resolves when the authentications that were started so far have ended. */
  #authenticated: Promise<void> = Promise.resolve();
  #renewalFailures = 0;
  /** The negotiated protocol version. The oldest is used until the ApiVersions response arrives. */
  #protocolVersion = OLDEST_PROTOCOL_VERSION;
  /** True if a message has arrived since the last liveness check. */
  #hasReceived = false;
  /** The size of the send buffer at the last liveness check. */
  #bufferedBytes = 0;
  #silentIntervals = 0;
  /** Whether the connection has carried a subscription. It then needs attention even without calls. */
  #hasSubscribed = false;
  /** The use between calls. It changes with the Subscribe request, because the first Push may never arrive. */
  #idleUse: ConnectionUse = 'unused';
  /** The time since the last message, as far as the liveness checks have counted it. */
  #quietMs = 0;
  #renewal: Timer | undefined;
  /** The time of the last request. It is wall-clock time, which advances while a machine is suspended. */
  #usedAtMs = Number.POSITIVE_INFINITY;
  #isProbing = false;
  #largestBytes = 0;
  #largestCorrelationId = HELLO_CORRELATION_ID;

  /**
   * Opens the connection and sends ApiVersions.
   * @throws Error if the URL is not valid
   */
  constructor(options: RpcSessionOptions & typeof SESSION_DEFAULTS, handlers: SessionHandlers) {
    this.#options = options;
    this.#handlers = handlers;
    const { dialer, url, responseBytesMax: messageBytesMax } = options;
    const connectTimeoutMs = this.#timeoutMs('response');
    this.#connection = dialer.connect(
      url,
      { messageBytesMax, connectTimeoutMs },
      {
        onStep: (step) => {
          this.step = step;
          // A lookup has its own timeout.
          if (step === 'lookup' || step === 'connect') this.#setDeadline(step === 'connect');
          else this.#onProgress();
        },
        onOpen: () => {
          this.step = 'response';
          this.#onProgress();
        },
        onMessage: (parts) => this.#receive(parts),
        onDrain: () => handlers.onReady(),
        use: () => this.#use(),
        onClose: (reason) => this.#end(reason),
      },
    );
    this.#setDeadline(this.step === 'connect');
    this.#sendApiVersions();
  }

  /** True once version negotiation and authentication are complete. Until then, calls are queued. */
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

  /**
   * Encodes a request in the newest API version that both sides support.
   * @throws RpcError if they have no version in common
   */
  encode(api: AnyApi, correlationId: number, request: unknown): Uint8Array[] {
    const { url, clientId } = this.#options;
    const range = this.#served?.get(api.key);
    const version = Math.min(api.maxVersion, range?.maxVersion ?? -1);
    if (range === undefined || version < Math.max(api.minVersion, range.minVersion))
      throw new RpcError('unsupported-version', `${url} serves no known version of ${api.name}`);
    if (api.key === Subscribe.key) this.#idleUse = 'subscribed';
    return encodeRequest(api, version, correlationId, clientId, request, this.#protocolVersion);
  }

  send(correlationId: number, parts: readonly Uint8Array[]): void {
    const bytes = totalBytes(parts);
    if (bytes > this.#largestBytes) {
      this.#largestBytes = bytes;
      this.#largestCorrelationId = correlationId;
    }
    this.#connection.send(parts);
  }

  /**
   * Probes a connection that the network may have forgotten while the process was frozen, and returns whether calls
   * must wait for that. A write to a dead connection would have an unknown outcome.
   */
  awaitsProbe(): boolean {
    const { clock, dialer, handshake } = this.#options;
    if (!handshake || this.#isProbing) return this.#isProbing;
    const usedAtMs = this.#usedAtMs;
    this.#usedAtMs = clock.wallMs();
    // A server may stop reading until it has responded to earlier calls.
    if (this.#usedAtMs - usedAtMs < FORGETTABLE_MS || this.#handlers.awaitsResponse()) return false;
    if (dialer.hasMonitoredSince?.(usedAtMs)) return false;
    this.#isProbing = true;
    this.#setDeadline(true);
    this.#sendApiVersions();
    return true;
  }

  /** Starts re-authentication if it is due, and returns whether calls must wait for it. */
  awaitsAuthentication(): boolean {
    if (Math.min(this.#reauthenticateAtMs, this.#usableUntilMs) === Number.POSITIVE_INFINITY) return false;
    const nowMs = this.#authenticationMs();
    if (nowMs >= this.#reauthenticateAtMs) void this.renew();
    return nowMs >= this.#usableUntilMs;
  }

  /** Authenticates as soon as earlier authentications have ended. The caller does not have to await the result. */
  renew(): Promise<void> {
    this.#reauthenticateAtMs = Number.POSITIVE_INFINITY;
    if (typeof this.#options.login === 'function') this.#usableUntilMs = Number.NEGATIVE_INFINITY;
    const result = this.#authenticated.then(() => this.#authenticate());
    this.#authenticated = result.catch(() => {});
    return result;
  }

  close(reason: string): void {
    this.#connection.close(reason);
    this.#stop();
  }

  #use(): ConnectionUse {
    const isIdle = this.#isOpen && !this.#handlers.awaitsResponse() && this.#options.mayIdle?.();
    return isIdle ? this.#idleUse : 'active';
  }

  #sendApiVersions(): void {
    const { clientId, catalogueVersion, isClient, softwareName } = this.#options;
    const hello = {
      clientSoftwareName: softwareName ?? (isClient ? CLIENT_SOFTWARE_NAME : SOFTWARE_NAME),
      clientSoftwareVersion: String(catalogueVersion),
      catalogueVersion,
    };
    const { maxVersion } = ApiVersions;
    this.#connection.send(
      encodeRequest(ApiVersions, maxVersion, HELLO_CORRELATION_ID, clientId, hello, this.#protocolVersion),
    );
  }

  #receive(parts: Uint8Array[]): void {
    if (this.#ended) return;
    this.#hasReceived = true;
    this.#onProgress();
    try {
      const frame = decodeResponseHeader(parts);
      if (this.#served === undefined) this.#onApiVersions(frame);
      else if (frame.correlationId === PUSH_CORRELATION_ID) this.#onPush(frame);
      else if (frame.correlationId === ANNOUNCEMENT_CORRELATION_ID)
        this.#options.handshake?.onAnnouncement(decodeResponseBody(Metadata, frame));
      else if (frame.correlationId === HELLO_CORRELATION_ID && this.#isProbing) {
        this.#isProbing = false;
        this.#setDeadline(false);
      } else this.#handlers.onResponse(frame);
    } catch (error) {
      const message = `${this.#options.url} sent an invalid response: ${(error as Error).message}`;
      this.#drop({ code: 'protocol', message });
      return;
    }
    this.#handlers.onReady();
  }

  #onPush(frame: ResponseFrame): void {
    if (!this.#hasSubscribed) {
      this.#hasSubscribed = true;
      this.#scheduleRenewal();
    }
    this.#options.onPush?.(decodeResponseBody(Push, frame));
  }

  /** Sets or clears the re-authentication timer of a subscriber, which may make no call before its session expires. */
  #scheduleRenewal(): void {
    const { timers } = this.#options;
    if (this.#renewal) timers.clear(this.#renewal);
    if (this.#ended || !this.#hasSubscribed || !Number.isFinite(this.#reauthenticateAtMs)) return;
    const leftMs = Math.max(1, this.#reauthenticateAtMs - this.#authenticationMs());
    this.#renewal = timers.set(Math.min(leftMs, TIMER_MS_MAX), () => {
      this.awaitsAuthentication();
      this.#scheduleRenewal();
    });
  }

  /** Handles the ApiVersions response, then authenticates if necessary and opens the session. */
  #onApiVersions(frame: ResponseFrame): void {
    if (frame.correlationId !== HELLO_CORRELATION_ID) throw new Error('no response to ApiVersions');
    const response: ApiVersionsResponse = decodeResponseBody(ApiVersions, frame);
    if (response.errorCode !== 0) throw errorFor(response.errorCode);
    this.#checkServer(response);
    this.#served = new Map(response.apiKeys.map((range) => [range.apiKey, range]));
    this.#protocolVersion = negotiatedVersion(this.#options.catalogueVersion, response.catalogueVersion);
    // Check that the response has a checksum exactly if the negotiated version requires one. The ApiVersions
    // request itself has none, so corruption could have lowered the version in it unnoticed. The server would
    // then omit checksums for the whole connection.
    if (frame.hasChecksum !== this.#protocolVersion >= FEATURE_LEVEL.messageChecksums)
      throw new Error('the message was corrupted in transit');
    const accepted = this.#options.handshake?.onHello(response, this.#handlers.call);
    if (accepted) void accepted.then(() => this.#onAccepted());
    else this.#onAccepted();
  }

  #onAccepted(): void {
    const { login } = this.#options;
    if (this.#ended) return;
    if (typeof login === 'object') login.sessions.add(this);
    this.step = 'authentication';
    if (login === undefined) void this.#verify();
    else void this.renew();
  }

  /** Verifies the node id and the cluster id, since the address may have been reassigned to another node. */
  #checkServer({ nodeId = -1, clusterId }: ApiVersionsResponse): void {
    const { serverId, serverClusterId, dialer, url } = this.#options;
    this.#nodeId = nodeId;
    const expected = serverClusterId?.();
    const isForeign = expected && clusterId && clusterId !== expected;
    if (!isForeign && (serverId === undefined || nodeId < 0 || nodeId === serverId)) return;
    dialer.expire?.(url);
    const owner = isForeign
      ? `the cluster ${clusterId}, not ${expected}`
      : `node ${nodeId}, not node ${serverId}`;
    throw new Error(`the address belongs to ${owner}`);
  }

  async #authenticate(): Promise<void> {
    const { login, url } = this.#options;
    if (this.#ended || login === undefined) return;
    const call = <Q, R>(api: Api<Q, R>, request: Q): Promise<R> =>
      this.#ended
        ? Promise.reject(new RpcError('disconnected', `no connection to ${url}`))
        : this.#handlers.call(api, request);
    this.#reauthenticateAtMs = Number.POSITIVE_INFINITY;
    const usableUntilMs = this.#usableUntilMs;
    let lifetimeMs: number;
    try {
      const authenticator = typeof login === 'function' ? login : await this.#obtain(login);
      // The token stays available for the next connection.
      if (this.#ended) return;
      this.#usableUntilMs = Number.NEGATIVE_INFINITY;
      lifetimeMs = await authenticator(call, (apiKey) => this.#served?.has(apiKey) === true);
    } catch (error) {
      // The next connection authenticates with new credentials anyway.
      if (this.#ended) return;
      // Without a response, the state of the exchange is unknown.
      if (!(error instanceof RpcError)) this.#usableUntilMs = usableUntilMs;
      this.#onAuthenticationFailed(error as Error);
      throw error;
    }
    if (this.#ended) return;
    const nowMs = this.#authenticationMs();
    this.#reauthenticateAtMs = nowMs + (lifetimeMs > 0 ? lifetimeMs * RENEWAL_AT : Number.POSITIVE_INFINITY);
    this.#usableUntilMs = nowMs + (lifetimeMs > 0 ? lifetimeMs * USABLE_UNTIL : Number.POSITIVE_INFINITY);
    this.#renewalFailures = 0;
    this.#scheduleRenewal();
    if (this.#isOpen) this.#handlers.onReady();
    else await this.#verify();
  }

  #verify(): Promise<void> | void {
    const verified = this.#options.handshake?.verify(this.#handlers.call);
    return verified ? verified.then(() => this.#open()) : this.#open();
  }

  /** Suspends the connect timeout while the source works, because the server is not to blame for that time. */
  async #obtain(source: CredentialSource): Promise<ClientAuthenticator> {
    if (this.#isOpen) return source.obtain();
    this.#setDeadline(false);
    const authenticator = await source.obtain();
    this.#setDeadline(true);
    return authenticator;
  }

  /** Closes the connection, unless its current credentials are still valid and a later attempt may succeed. */
  #onAuthenticationFailed(error: Error & { readonly retriable?: boolean }): void {
    const nowMs = this.#authenticationMs();
    if (this.#isOpen && error.retriable && nowMs < this.#usableUntilMs) {
      const delayMs = backoffMs(++this.#renewalFailures, RENEWAL_BACKOFF_MS, RENEWAL_BACKOFF_MS_MAX);
      this.#reauthenticateAtMs = Math.min(nowMs + delayMs, this.#usableUntilMs);
      this.#scheduleRenewal();
      this.#handlers.onReady();
      return;
    }
    this.#handlers.onAuthenticationFailed(error);
    this.#drop({ code: 'closed', message: `authentication failed: ${error.message}` });
  }

  #authenticationMs(): number {
    const { clock, authenticationClock = clock } = this.#options;
    return authenticationClock.monotonicMs();
  }

  #open(): void {
    if (this.#ended) return;
    const { dialer, onOpen } = this.#options;
    this.#setDeadline(false);
    this.#isOpen = true;
    this.step = 'response';
    if (dialer.silenceMsMax !== undefined) this.#watch(dialer.silenceMsMax);
    onOpen?.(this.#nodeId);
    this.#handlers.onReady();
  }

  /** Checks liveness while a response or keepalive is due. A silent server is first probed and then disconnected. */
  #watch(silenceMsMax: number): void {
    this.#options.timers.set(silenceMsMax, () => {
      if (this.#ended) return;
      // A shrinking send buffer also shows that the server is alive.
      const { bufferedBytes } = this.#connection;
      this.#quietMs = this.#hasReceived ? 0 : this.#quietMs + silenceMsMax;
      const isKeepaliveLate = this.#hasSubscribed && this.#quietMs > 1.25 * PUSH_KEEPALIVE_MS;
      const expectsData = isKeepaliveLate || this.#handlers.awaitsResponse();
      const alive = this.#hasReceived || bufferedBytes < this.#bufferedBytes || !expectsData;
      this.#silentIntervals = alive ? 0 : this.#silentIntervals + 1;
      this.#hasReceived = false;
      this.#bufferedBytes = bufferedBytes;
      if (this.#silentIntervals >= SILENT_INTERVALS_MAX) {
        const silentMs = this.#silentIntervals * silenceMsMax;
        this.#drop({ code: 'timeout', message: `nothing received for ${silentMs} ms` });
        return;
      }
      if (this.#silentIntervals === 1) this.#sendApiVersions();
      this.#watch(silenceMsMax);
    });
  }

  #onProgress(): void {
    if (this.#isProbing || (!this.#isOpen && this.#options.handshake)) this.#setDeadline(true);
  }

  #timeoutMs(step: ConnectionStep): number {
    return this.#options.handshake?.timeoutMs(step) ?? this.#options.connectTimeoutMs;
  }

  /** Stops the timeout of the handshake or of a probe, or starts it again. */
  #setDeadline(isRunning: boolean): void {
    const { timers } = this.#options;
    // A failed probe must leave the caller time to reconnect.
    const connectTimeoutMs = this.#timeoutMs(this.step) / (this.#isProbing ? 2 : 1);
    if (this.#deadline) timers.clear(this.#deadline);
    if (isRunning && !this.#ended)
      this.#deadline = timers.set(connectTimeoutMs, () =>
        this.#drop({ code: 'timeout', message: `timed out after ${connectTimeoutMs} ms` }),
      );
  }

  #drop(reason: CloseReason): void {
    this.#connection.close(reason.message);
    this.#end(reason);
  }

  #end(reason: CloseReason): void {
    if (this.#ended) return;
    this.#stop();
    this.#handlers.onEnd(reason);
  }

  #stop(): void {
    const { login } = this.#options;
    this.#ended = true;
    this.#setDeadline(false);
    this.#scheduleRenewal();
    if (typeof login === 'object') login.sessions.delete(this);
  }
}
