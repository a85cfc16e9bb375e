import { boundedLogger } from '../../platform/logging/bounded-logger.ts';
import type { Acceptor, Logger, Meter, Network } from '../../platform/ports.ts';
import { nodeClock } from '../../platform/time/clock.ts';
import { nodeTimers } from '../../platform/time/timers.ts';
import { KafkaNetwork } from '../../transport/kafka/kafka-network.ts';
import { BufferBudget } from '../../transport/limits/buffer-budget.ts';
import { sampleExpiry } from '../../transport/tcp/certificate-expiry.ts';
import { lookupReporter } from '../../transport/tcp/lookup-events.ts';
import { TlsIdentity } from '../../transport/tcp/tls.ts';
import { TrustedProxies } from '../../transport/tcp/trusted-proxies.ts';
import type { WsDialerOptions } from '../../transport/websocket/ws-dialer.ts';
import { WsNetwork } from '../../transport/websocket/ws-network.ts';
import type { NodeConfig } from '../config/config.ts';
import { type ListenerTls, listenerConfigs, NODE_LISTENER } from '../config/listener-config.ts';

type Options = WsDialerOptions & { readonly logger: Logger; readonly meter?: Meter | undefined };

/**
 * Creates a node's WebSocket and Kafka networks on real sockets.
 * @throws Error if the TLS files cannot be read
 */
export function createNetworks(
  config: NodeConfig,
  options: Options,
): { readonly network: Network; readonly kafkaNetwork: Acceptor } {
  const { limits, allowedOrigins } = config;
  const { connectionIdleTimeoutMs: idleTimeoutMs, connectionBuffersBytesMax: bytesMax } = limits;
  const { meter } = options;
  const logger = boundedLogger(options.logger, nodeClock);
  const budget = new BufferBudget({
    bytesMax,
    endUsersBytesMax: limits.endUsersBufferBytesMax,
    logger,
    meter,
  });
  const listeners = listenerConfigs(config);
  const ownNames = listeners.flatMap(({ host, advertisedHost }) => [host, advertisedHost]);
  const identities = new Identities(config.security.tls.caFile, options);
  const acceptances = new Map(
    listeners.map(({ name, tls }) => [name, tls && { ...tls, identity: identities.of(tls) }]),
  );
  const tlsOf = (listener = NODE_LISTENER) => acceptances.get(listener);
  const trustedProxies = new TrustedProxies(config.security.trustedProxies);
  const proxyProtocolOf = (listener: string | undefined) =>
    listeners.find(({ name }) => name === listener)?.proxyProtocol;
  const shared = { ...options, logger, idleTimeoutMs, budget, tlsOf, trustedProxies, proxyProtocolOf };
  return {
    network: new WsNetwork({
      ...shared,
      origins: { allowedOrigins, ownNames },
      identity: tlsOf()?.identity,
      onLookupProblem: lookupReporter({ clock: nodeClock, logger, meter }),
    }),
    kafkaNetwork: new KafkaNetwork(shared),
  };
}

/** Caches a node's TLS identities, so that listeners that share a certificate load it once. */
class Identities {
  readonly #caFile: string | undefined;
  readonly #options: Options;
  readonly #byFile = new Map<string, TlsIdentity>();

  constructor(caFile: string | undefined, options: Options) {
    this.#caFile = caFile;
    this.#options = options;
  }

  of({ certFile, keyFile }: Pick<ListenerTls, 'certFile' | 'keyFile'>): TlsIdentity {
    const known = this.#byFile.get(certFile);
    if (known) return known;
    const { logger, meter, timers = nodeTimers } = this.#options;
    const identity = new TlsIdentity({ certFile, keyFile, caFile: this.#caFile }, logger);
    identity.watch(timers);
    meter?.onScrape((sample) => sampleExpiry(certFile, identity.pem, nodeClock.wallMs(), sample));
    this.#byFile.set(certFile, identity);
    return identity;
  }
}
