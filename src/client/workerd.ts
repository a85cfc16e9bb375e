/** The client for Cloudflare Workers, where a connection can be used only by the request that opened it. */

import { browserClock, browserRandom } from '../platform/browser.ts';
import type { EditionOption } from '../platform/editions.ts';
import { zstdOfZlib } from '../platform/native-codecs.ts';
import type { Connection, Dialer } from '../platform/ports.ts';
import { currentRequest, workerdTimers } from '../platform/workerd.ts';
import { javascriptCodecs } from '../protocol/codecs/javascript.ts';
import { COMPRESSION, type CodecLoader } from '../protocol/compression.ts';
import { WebSocketDialer } from '../transport/websocket/web-socket-dialer.ts';
import { ClientError } from './errors.ts';
import { type ClientPorts, OdradekClient } from './index.ts';
import type { OdradekOptions } from './options.ts';

export * from './index.ts';

const FACTORIES = ['producer', 'consumer', 'shareConsumer', 'queue', 'admin', 'subscribe', 'table'] as const;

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

  constructor(options: OdradekOptions & EditionOption<E>) {
    const ports: ClientPorts = {
      dialer: new WorkerdDialer(),
      clock: browserClock,
      timers: workerdTimers,
      random: browserRandom,
      codecs,
      ...(options?.logger && { logger: options.logger }),
    };
    super(options, ports);
    for (const name of FACTORIES) {
      const create = (...args: unknown[]): object => {
        const isCurrent = currentRequest();
        if (!isCurrent) throw outsideRequest(name);
        const own = this.#isOwnRequest?.() ? undefined : new OdradekClient(options, ports);
        return confine(Reflect.apply(OdradekClient.prototype[name], own ?? this, args), name, isCurrent, own);
      };
      Object.defineProperty(this, name, { value: create });
    }
  }

  override async close(options?: { readonly timeoutMs?: number }): Promise<void> {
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

/** Makes the methods of `made` throw in another request, where they would hang. Closing it also closes `own`. */
function confine(
  made: object,
  factory: string,
  isCurrent: () => boolean,
  own: OdradekClient | undefined,
): object {
  return new Proxy(made, {
    get(target, key) {
      const member: unknown = Reflect.get(target, key);
      if (typeof member !== 'function' || key === 'constructor') return member;
      return (...args: unknown[]): unknown => {
        if (!isCurrent()) throw outsideRequest(factory);
        const result: unknown = member.apply(target, args);
        const isClosing = key === 'close' || key === Symbol.asyncDispose;
        return own && isClosing ? Promise.resolve(result).finally(() => own.close()) : result;
      };
    },
  });
}
