import { ADDRCONFIG, promises as dns, type LookupAddress } from 'node:dns';
import { isIP, type LookupFunction, type Socket } from 'node:net';
import { platform } from 'node:os';
import { checkServerIdentity, type PeerCertificate } from 'node:tls';
import { WebSocket } from 'ws';
import type { Connection, ConnectionHandlers, Dialer, Timers } from '../../platform/ports.ts';
import type { Slabs } from '../../platform/slabs.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { HostResolver, type LookupProblem } from '../tcp/host-resolver.ts';
import { type Sockets, systemSockets } from '../tcp/sockets.ts';
import type { Pem } from '../tcp/tls.ts';
import { WsConnection } from './ws-connection.ts';
import { fragmentsMax } from './ws-fragments.ts';
import { Heartbeat } from './ws-heartbeat.ts';

/** The time to wait for the peer's close frame before destroying the socket. */
const CLOSE_TIMEOUT_MS = 2000;

/** `ws` options for both clients and servers. Compression is disabled to rule out decompression bombs. */
export const webSocketOptions = (messageBytesMax: number) => ({
  perMessageDeflate: false,
  closeTimeout: CLOSE_TIMEOUT_MS,
  maxPayload: messageBytesMax,
  maxFragments: fragmentsMax(messageBytesMax),
  skipUTF8Validation: true,
});

export interface WsDialerOptions {
  /** Hooks that let tests control the sockets. By default, ordinary system sockets are used. */
  readonly sockets?: Sockets;
  /** The timers that schedule WebSocket pings. */
  readonly timers?: Timers;
  /** The client certificate and trusted CAs for `wss:`. By default the system's CAs are trusted. */
  readonly identity?: { readonly pem: Pem } | undefined;
  /** A node's pool, into which large messages are read. */
  readonly slabs?: Slabs | undefined;
  /** Called after each DNS lookup that was slow or failed. */
  readonly onLookupProblem?: (problem: LookupProblem) => void;
}

/** Uses the same hints as `net.connect`. */
const lookUp = (host: string): Promise<LookupAddress[]> =>
  dns.lookup(host, { all: true, hints: platform() === 'win32' ? 0 : ADDRCONFIG });

/** Returns the arguments for the callback of a `LookupFunction`. */
export function lookupResult(
  addresses: LookupAddress[],
  all?: boolean,
): [string | LookupAddress[], family: number | undefined] {
  const [first] = addresses;
  return [all || !first ? addresses : first.address, first?.family];
}

/** Returns TLS options that verify the certificate against `host`. The types of `ws` declare this option wrongly. */
const certifiedFor = (host: string): object => ({
  checkServerIdentity: (_: string, certificate: PeerCertificate) => checkServerIdentity(host, certificate),
});

/** Opens WebSocket connections from Node.js. */
export class WsDialer implements Dialer {
  protected readonly sockets: Sockets;
  protected readonly timers: Timers;
  protected readonly resolver: HostResolver<LookupAddress[]>;
  readonly #heartbeat: Heartbeat;
  readonly #slabs: Slabs | undefined;
  readonly #identity: { readonly pem: Pem } | undefined;

  constructor(options: WsDialerOptions = {}) {
    const { sockets = systemSockets, timers = nodeTimers, identity, onLookupProblem: onProblem } = options;
    this.resolver = new HostResolver({ lookUp, clock: nodeClock, timers, onProblem });
    this.#identity = identity;
    this.#slabs = options.slabs;
    this.sockets = sockets;
    this.timers = timers;
    this.#heartbeat = new Heartbeat(timers);
  }

  hasMonitoredSince(wallMs: number): boolean {
    return this.#heartbeat.hasRunSince(wallMs);
  }

  prefetch(url: string): void {
    // `connect` reports an invalid URL.
    const host = URL.canParse(url) ? new URL(url).hostname : '';
    if (host !== '' && !host.startsWith('[') && !isIP(host)) this.resolver.prefetch(host);
  }

  expire(url: string): void {
    this.resolver.expire(new URL(url).hostname);
  }

  connect(url: string, options: Parameters<Dialer['connect']>[1], handlers: ConnectionHandlers): Connection {
    const { connectTimeoutMs, certifiedHost } = options;
    let socket: Socket | undefined;
    const startTimeout = (): (() => void) => {
      const timer = this.timers.set(connectTimeoutMs, () =>
        connection.timedOut(`timed out after ${connectTimeoutMs} ms`),
      );
      return () => this.timers.clear(timer);
    };
    let stopWaiting: (() => void) | undefined;
    const lookup: LookupFunction = (host, { all }, done) => {
      stopWaiting?.();
      handlers.onStep?.('lookup');
      stopWaiting = this.resolver.resolve(host, (result) => {
        if ('error' in result) return done(result.error, []);
        stopWaiting = startTimeout();
        handlers.onStep?.('connect');
        done(null, ...lookupResult(result.address, all));
      });
    };
    const ws = new WebSocket(url, {
      ...webSocketOptions(options.messageBytesMax),
      ...this.#identity?.pem,
      lookup,
      ...(certifiedHost && certifiedFor(certifiedHost)),
      // Leave the WebSocket mask at zero, so that neither side has to copy and XOR record batches. This is
      // safe because masking only protects proxies from bytes chosen by browser scripts (RFC 6455 section
      // 10.3), and this client is not a browser.
      generateMask: () => {},
      finishRequest: (request) => {
        request.once('socket', (dialed) => {
          socket = dialed;
          dialed.once('connect', () => handlers.onStep?.('encrypted' in dialed ? 'TLS' : 'response'));
          dialed.once('secureConnect', () => handlers.onStep?.('response'));
          this.sockets.dialed(dialed);
        });
        request.end();
      },
    });
    // An IP address needs no lookup.
    stopWaiting ??= startTimeout();
    const connection = new WsConnection(ws, url, this.#heartbeat);
    connection.attach(handlers);
    ws.once('open', () => {
      stopWaiting?.();
      connection.opened(socket, this.#slabs);
    });
    ws.once('close', () => stopWaiting?.());
    return connection;
  }
}
