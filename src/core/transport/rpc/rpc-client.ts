import type { CloseReason, ConnectionStep } from '../../platform/ports.ts';
import { type Deadline, Deadlines } from '../../platform/time/deadlines.ts';
import type { AnyApi, Api } from '../../protocol/api.ts';
import { decodeResponseBody, type ResponseFrame } from '../../protocol/encoding/codec.ts';
import { errorFor, KafkaError } from '../../protocol/errors/errors.ts';
import { ANNOUNCEMENT_CORRELATION_ID } from '../../protocol/messages/metadata.ts';
import { RpcError, RpcFailure } from './rpc-error.ts';
import { RpcSession, type RpcSessionOptions, SESSION_DEFAULTS } from './rpc-session.ts';

export interface RpcClientOptions extends RpcSessionOptions {
  /** The default timeout of a call, including the time spent queueing and connecting. */
  readonly requestTimeoutMs?: number;
  /** The maximum number of requests awaiting a response. Further calls are queued. */
  readonly inFlightRequestsMax?: number;
  readonly queuedRequestsMax?: number;
  /** The send buffer limit. Calls stay queued while the connection has more unsent bytes than this. */
  readonly bufferedBytesMax?: number;
  /** Called when a connection closes or fails to open. The next call reconnects. */
  readonly onClose?: (reason: CloseReason, wasOpen: boolean) => void;
}

const DEFAULTS = {
  ...SESSION_DEFAULTS,
  requestTimeoutMs: 30_000,
  inFlightRequestsMax: 64,
  queuedRequestsMax: 10_000,
  bufferedBytesMax: 8 * 2 ** 20,
};

const CORRELATION_ID_MAX = ANNOUNCEMENT_CORRELATION_ID - 1;

export interface RpcCallOptions {
  readonly timeoutMs?: number;
  /** Asked just before the request is sent. If it returns true, the call fails instead. */
  readonly isAbandoned?: (() => boolean) | undefined;
}

/** A call that is queued or awaiting its response. */
interface Call {
  readonly api: AnyApi;
  readonly request: unknown;
  readonly expectsResponse: boolean;
  readonly deadline: Deadline;
  readonly resolve: (response: unknown) => void;
  readonly reject: (error: Error) => void;
  readonly isAbandoned: RpcCallOptions['isAbandoned'];
  correlationId: number | undefined;
}

/**
 * An RPC client with one connection to one address. It connects lazily, and reconnects on the next call after
 * a disconnect. Retries are up to the caller. Requests are sent in call order, but responses may arrive in
 * any order.
 */
export class RpcClient {
  readonly url: string;
  readonly #options: RpcClientOptions & typeof DEFAULTS;
  readonly #queue: Call[] = [];
  readonly #inFlight = new Map<number, Call>();
  readonly #deadlines: Deadlines;
  #session: RpcSession | undefined;
  #lastSession: RpcSession | undefined;
  #nextCorrelationId = 1;
  #closed = false;

  constructor(options: RpcClientOptions) {
    this.url = options.url;
    this.#options = { ...DEFAULTS, ...options };
    this.#deadlines = new Deadlines(options.clock, options.timers);
  }

  /** True while the connection is open and the handshake is complete. */
  get connected(): boolean {
    return this.#session?.isOpen === true;
  }

  /** What a pending call is waiting for, or the step at which the last connection ended. */
  get step(): ConnectionStep {
    return this.#lastSession?.step ?? 'connect';
  }

  /** The number of queued and in-flight calls. */
  get pendingRequests(): number {
    return this.#queue.length + this.#inFlight.size;
  }

  /** Sends a request and returns its response. Rejects with `RpcError`, `KafkaError` or `ProtocolError`. */
  call<Request, Response>(
    api: Api<Request, Response>,
    request: Request,
    options?: RpcCallOptions,
  ): Promise<Response> {
    return this.#enqueue(api, request, true, options) as Promise<Response>;
  }

  /** Sends a request that has no response (`acks=0`). Resolves once it is queued on the connection. */
  async send<Request>(api: Api<Request, unknown>, request: Request, options?: RpcCallOptions): Promise<void> {
    await this.#enqueue(api, request, false, options);
  }

  /** Closes the connection and rejects all pending calls. */
  close(message = `the client of ${this.url} is closed`): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#session?.close('the client is closing');
    this.#session = undefined;
    this.#failAll((sent) => new RpcError('closed', message, sent));
  }

  #enqueue(api: AnyApi, request: unknown, expectsResponse: boolean, options: RpcCallOptions | undefined) {
    return new Promise<unknown>((resolve, reject) => {
      if (this.#closed) throw new RpcError('closed', `the client of ${this.url} is closed`);
      if (this.#queue.length >= this.#options.queuedRequestsMax) {
        throw new RpcError(
          'overloaded',
          `the request queue for ${this.url} is full (${this.#queue.length} calls)`,
        );
      }
      this.#queue.push(this.#callOf(api, request, expectsResponse, resolve, reject, options));
      if (this.#session === undefined) this.#connect();
      this.#pump();
    });
  }

  #callOf(
    api: AnyApi,
    request: unknown,
    expectsResponse: boolean,
    resolve: Call['resolve'],
    reject: Call['reject'],
    options?: RpcCallOptions,
  ): Call {
    const timeoutMs = options?.timeoutMs ?? this.#options.requestTimeoutMs;
    const deadline = this.#deadlines.set(timeoutMs, () => this.#expire(call, timeoutMs));
    const call: Call = {
      api,
      request,
      expectsResponse,
      resolve,
      reject,
      deadline,
      isAbandoned: options?.isAbandoned,
      correlationId: undefined,
    };
    return call;
  }

  #connect(): void {
    try {
      const session: RpcSession = new RpcSession(this.#options, {
        call: (api, request) => this.#callAheadOfQueue(session, api, request),
        awaitsResponse: () => this.#inFlight.size > 0,
        onResponse: (frame) => this.#onResponse(frame),
        onReady: () => this.#pump(),
        onAuthenticationFailed: (error) => {
          // Fail the queued calls with the authentication error.
          for (const call of this.#queue.splice(0)) this.#fail(call, error);
        },
        onEnd: (reason) => this.#disconnected(reason),
      });
      this.#session = this.#lastSession = session;
    } catch (error) {
      // The URL is not valid, so no dialer would ever connect to it.
      this.#disconnected({ code: 'unreachable', message: (error as Error).message });
    }
  }

  /** Sends queued calls as far as the limits allow. */
  #pump(): void {
    const { inFlightRequestsMax, bufferedBytesMax } = this.#options;
    const session = this.#session;
    while (session?.isOpen && session === this.#session) {
      if (this.#inFlight.size >= inFlightRequestsMax || session.bufferedBytes > bufferedBytesMax) return;
      if (this.#queue.length > 0 && session.awaitsProbe()) return;
      if (session.awaitsAuthentication()) return;
      const call = this.#queue.shift();
      if (call === undefined) return;
      if (call.isAbandoned?.())
        this.#fail(call, new RpcError('abandoned', `${call.api.name} to ${this.url} was given up unsent`));
      else this.#transmit(session, call);
    }
  }

  /** Sends a request ahead of the queue. */
  #callAheadOfQueue<Q, R>(session: RpcSession, api: Api<Q, R>, request: Q): Promise<R> {
    return new Promise<unknown>((resolve, reject) => {
      this.#transmit(session, this.#callOf(api as AnyApi, request, true, resolve, reject));
    }) as Promise<R>;
  }

  #transmit(session: RpcSession, call: Call): void {
    const correlationId = this.#nextCorrelationId;
    this.#nextCorrelationId = correlationId === CORRELATION_ID_MAX ? 1 : correlationId + 1;
    let parts: Uint8Array[];
    try {
      parts = session.encode(call.api, correlationId, call.request);
    } catch (error) {
      this.#fail(call, error as Error);
      return;
    }
    if (call.expectsResponse) {
      call.correlationId = correlationId;
      this.#inFlight.set(correlationId, call);
    }
    session.send(correlationId, parts);
    if (!call.expectsResponse) this.#complete(call, undefined);
  }

  #onResponse(frame: ResponseFrame): void {
    const isFailure = frame.correlationId < 0;
    const call = this.#take(isFailure ? ~frame.correlationId : frame.correlationId);
    // Ignore a late response to a call that has timed out.
    if (call === undefined) return;
    try {
      if (isFailure) {
        const { errorCode, errorMessage } = decodeResponseBody(RpcFailure, frame);
        this.#fail(call, errorFor(errorCode, errorMessage));
      } else {
        this.#complete(call, decodeResponseBody(call.api, frame));
      }
    } catch (error) {
      this.#fail(call, error as Error);
      throw error;
    }
  }

  #take(correlationId: number): Call | undefined {
    const call = this.#inFlight.get(correlationId);
    this.#inFlight.delete(correlationId);
    return call;
  }

  #expire(call: Call, timeoutMs: number): void {
    const sent = call.correlationId !== undefined;
    if (call.correlationId !== undefined) this.#inFlight.delete(call.correlationId);
    else this.#queue.splice(this.#queue.indexOf(call), 1);
    const message = `${call.api.name} to ${this.url} took longer than ${timeoutMs} ms (step: ${this.step})`;
    call.reject(new RpcError('timeout', message, sent));
    this.#pump();
  }

  #disconnected(reason: CloseReason): void {
    const { isOpen = false, largestCorrelationId = -1 } = this.#session ?? {};
    this.#session = undefined;
    // The server may have closed the connection because a request was too large, without saying which. In
    // that case the largest request sent is certainly over the limit and was not processed. Fail it as
    // non-retriable, since a retry would close the next connection too.
    const oversized = reason.code === 'oversized' ? this.#take(largestCorrelationId) : undefined;
    if (oversized) this.#fail(oversized, new KafkaError('MESSAGE_TOO_LARGE', reason.message));
    const message = `no connection to ${this.url}: ${reason.message} (${reason.code}, step: ${this.step})`;
    this.#failAll((sent) => new RpcError('disconnected', message, sent, reason));
    if (!this.#closed) this.#options.onClose?.(reason, isOpen);
  }

  #failAll(errorOf: (sent: boolean) => RpcError): void {
    this.#deadlines.clear();
    const sent = [...this.#inFlight.values()];
    this.#inFlight.clear();
    for (const call of sent) call.reject(errorOf(true));
    for (const call of this.#queue.splice(0)) call.reject(errorOf(false));
  }

  #complete(call: Call, response: unknown): void {
    this.#deadlines.cancel(call.deadline);
    call.resolve(response);
  }

  #fail(call: Call, error: Error): void {
    this.#deadlines.cancel(call.deadline);
    call.reject(error);
  }
}
