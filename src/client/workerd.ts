/** The client for Cloudflare Workers, where a connection can be used only by the request that opened it. */

import type { ClientEvents, ClientStatus } from '../core/client/client-events.ts';
import type { CloseOptions } from '../core/client/close-limit.ts';
import { ClientError } from '../core/client/errors.ts';
import type { Checked, OdradekOptions } from '../core/client/options.ts';
import { browserClock, browserRandom } from '../core/platform/browser.ts';
import type { EditionOption } from '../core/platform/editions.ts';
import { zstdOfZlib } from '../core/platform/native-codecs.ts';
import type { Connection, Dialer, Timer } from '../core/platform/ports.ts';
import { currentRequest, workerdTimers } from '../core/platform/workerd.ts';
import { COMPRESSION, type CodecLoader } from '../core/protocol/codecs/compression.ts';
import { javascriptCodecs } from '../core/protocol/codecs/javascript.ts';
import { WebSocketDialer } from '../core/transport/websocket/web-socket-dialer.ts';
import { type ClientPorts, OdradekClient } from './index.ts';

export * from './index.ts';

const FACTORIES = ['producer', 'consumer', 'shareConsumer', 'queue', 'admin', 'subscribe', 'table'] as const;
/** The methods of the client itself that use a connection. */
const CALLS = ['get', 'getLast', 'ping'] as const;
/** The time without a call after which connections are closed. It grows for an object that is then used again. */
const IDLE_MS = { first: 250, factor: 4, max: 600_000 };

/** workerd cannot compile WebAssembly at run time, so zstd compression comes from its `node:zlib`. */
const codecs: CodecLoader = async (id) => {
  const codec = await javascriptCodecs(id);
  if (id !== COMPRESSION.zstd) return codec;
  const zstd = zstdOfZlib(globalThis.process?.getBuiltinModule?.('node:zlib') ?? {});
  if (zstd) return { compress: zstd.compress, decompress: codec.decompress };
  const remedy = 'enable the compatibility flag nodejs_compat, or use another codec';
  return { ...codec, whole: () => Promise.reject(new Error(remedy)) };
};

/** The WebSocket of workerd cannot send a Blob. */
class WorkerdDialer extends WebSocketDialer {
  override connect(...[url, options, handlers]: Parameters<Dialer['connect']>): Connection {
    return super.connect(url, { ...options, blobBytesMin: Number.POSITIVE_INFINITY }, handlers);
  }
}

/**
 * Within the request that created it, this is an ordinary client. In any other request, each producer, queue or other
 * object gets connections of its own, so that the client can be kept at module scope.
 */
export class Odradek<E extends number = number> extends OdradekClient<E> {
  readonly #isOwnRequest = currentRequest();

  constructor(options: Checked<OdradekOptions> & EditionOption<E>) {
    const ports: ClientPorts = {
      dialer: new WorkerdDialer(),
      clock: browserClock,
      timers: workerdTimers,
      random: browserRandom,
      codecs,
      ...(options?.logger && { logger: options.logger }),
    };
    super(options, ports);
    const connect = () => new OdradekClient(options, ports);
    for (const name of FACTORIES) {
      const create = (...args: unknown[]): object => {
        const make = (client: OdradekClient): object =>
          Reflect.apply(OdradekClient.prototype[name], client, args);
        const lease = new Lease(name, this.#isOwnRequest?.() ? undefined : connect, (own) =>
          make(own ?? this),
        );
        if (keepsState(name, args[0])) lease.pin();
        return confine(lease);
      };
      Object.defineProperty(this, name, { value: create });
    }
    // Only the latest request is remembered, which is enough for calls that are made together to share a connection.
    let latest: Lease | undefined;
    for (const name of CALLS) {
      const call = async (...args: unknown[]): Promise<unknown> => {
        if (this.#isOwnRequest?.()) return Reflect.apply(OdradekClient.prototype[name], this, args);
        if (!latest?.isCurrent()) latest = new Lease(name, connect, (own) => own ?? this);
        return latest.call(name, args);
      };
      Object.defineProperty(this, name, { value: call });
    }
  }

  override status(): ClientStatus {
    this.#checkObservable();
    return super.status();
  }

  override on<N extends keyof ClientEvents>(name: N, listener: (event: ClientEvents[N]) => void): () => void {
    if (name === 'status') this.#checkObservable();
    return super.on(name, listener);
  }

  /** A client keeps a connection open for its status, which no other request could use or close. */
  #checkObservable(): void {
    if (!this.#isOwnRequest?.())
      throw new ClientError(
        'INVALID_STATE',
        'a client that is shared between requests has no status; call client.ping()',
      );
  }

  override async close(options?: CloseOptions): Promise<void> {
    if (this.#isOwnRequest?.()) return super.close(options);
    // Resolving would suggest that the records of this request's producers have been sent.
    throw new ClientError(
      'INVALID_STATE',
      'a client that is shared between requests cannot be closed; close its producers, consumers and queues instead',
    );
  }
}

const outsideRequest = (factory: string): ClientError =>
  new ClientError(
    'INVALID_STATE',
    `workerd cannot share a connection between requests; call client.${factory}() inside each request handler`,
  );

/** True for the objects that cannot be replaced between two calls, because they have positions or transactions. */
const keepsState = (factory: (typeof FACTORIES)[number], options: unknown): boolean =>
  factory === 'producer'
    ? Object(options).transactionalId !== undefined
    : factory !== 'queue' && factory !== 'admin';

/**
 * An object that belongs to one request, and the client that was created for it. workerd does not report the end of a
 * request, and keeps its sockets open. So an idle client is closed, and the next call creates both again.
 */
class Lease {
  readonly isCurrent: () => boolean;
  readonly #factory: string;
  readonly #connect: (() => OdradekClient) | undefined;
  readonly #make: (own: OdradekClient | undefined) => object;
  #own: OdradekClient | undefined;
  #made: object | undefined;
  #pendingCalls = 0;
  #isPinned: boolean;
  #idleMs = IDLE_MS.first;
  #idleTimer: Timer | undefined;

  /** @param connect undefined if the object uses a client that the application closes */
  constructor(
    factory: string,
    connect: (() => OdradekClient) | undefined,
    make: (own: OdradekClient | undefined) => object,
  ) {
    const isCurrent = currentRequest();
    if (!isCurrent) throw outsideRequest(factory);
    this.isCurrent = isCurrent;
    this.#factory = factory;
    this.#connect = connect;
    this.#make = make;
    this.#isPinned = !connect;
  }

  get made(): object {
    this.#own ??= this.#connect?.();
    this.#made ??= this.#make(this.#own);
    return this.#made;
  }

  /** Keeps the object and its connections until the application closes it. */
  pin(): void {
    this.#isPinned = true;
  }

  /** Calls a method. In another request, where the method would hang, it throws. */
  call(method: string | symbol, args: unknown[]): unknown {
    if (!this.isCurrent()) throw outsideRequest(this.#factory);
    const { made } = this;
    const result: unknown = Reflect.apply(Reflect.get(made, method), made, args);
    if (this.#own && (method === 'close' || method === Symbol.asyncDispose)) {
      this.pin();
      return Promise.resolve(result).finally(() => this.#own?.close());
    }
    // A listener, a worker or an iterator outlives its call.
    if (!(result instanceof Promise) && method !== 'metrics') this.pin();
    if (this.#isPinned || !(result instanceof Promise)) return result;
    this.#pendingCalls++;
    if (this.#idleTimer) workerdTimers.clear(this.#idleTimer);
    return result.finally(() => {
      if (--this.#pendingCalls === 0) this.#idleTimer = workerdTimers.set(this.#idleMs, () => this.#onIdle());
    });
  }

  #onIdle(): void {
    if (this.#isPinned) return;
    // Every call has already reported its outcome.
    this.#own?.close().catch(() => {});
    this.#own = this.#made = undefined;
    this.#idleMs = Math.min(this.#idleMs * IDLE_MS.factor, IDLE_MS.max);
  }
}

/** Returns a proxy for the current object of a lease. */
function confine(lease: Lease): object {
  return new Proxy(lease.made, {
    get(_, key) {
      const member: unknown = Reflect.get(lease.made, key);
      // A part such as `queue.deadLetters` uses the connections without this proxy.
      if (typeof member === 'object') lease.pin();
      if (typeof member !== 'function' || key === 'constructor') return member;
      return (...args: unknown[]): unknown => lease.call(key, args);
    },
  });
}
