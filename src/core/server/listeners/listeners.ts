import type { MetadataImage } from '../../cluster/metadata/image.ts';
import type { Listener, ListenOptions, Platform } from '../../platform/ports.ts';
import { addressText, isLoopback } from '../../platform/text/address.ts';
import { kafkaWire } from '../../transport/kafka/kafka-wire.ts';
import { msgpackWire } from '../../transport/rpc/msgpack-wire.ts';
import type { RpcServer } from '../../transport/rpc/rpc-server.ts';
import type { NodeConfig } from '../config/config.ts';
import { type ListenerConfig, listenerConfigs, NODE_LISTENER } from '../config/listener-config.ts';
import {
  openListeners,
  plaintextCredentialListeners,
  warnOfIsolation,
  warnOfSharedNames,
} from '../config/security-settings.ts';
import type { ListenerHttpHandler } from './http-api.ts';

type HttpOptions = Pick<ListenOptions, 'onHttp' | 'clusterAddresses'>;

/** Opens and tracks a node's configured listeners. */
export class Listeners {
  readonly #server: RpcServer;
  readonly #config: NodeConfig;
  readonly #configs: readonly ListenerConfig[];
  readonly #platform: Pick<Platform, 'kafkaNetwork' | 'logger'>;
  /** The open listeners by name. */
  readonly #open = new Map<string, Listener>();

  constructor(server: RpcServer, config: NodeConfig, platform: Pick<Platform, 'kafkaNetwork' | 'logger'>) {
    this.#server = server;
    this.#config = config;
    this.#configs = listenerConfigs(config);
    this.#platform = platform;
  }

  /** The port for other nodes, WebSocket clients and HTTP. */
  get port(): number {
    return this.#open.get(NODE_LISTENER)?.port ?? this.#config.port;
  }

  /** Opens all listeners, or none if one fails. @throws Error if a port cannot be bound */
  async open({
    onHttp,
    ...options
  }: Omit<HttpOptions, 'onHttp'> & { onHttp?: ListenerHttpHandler }): Promise<void> {
    try {
      for (const config of this.#configs) {
        const { name, encoding, host } = config;
        const listener = await this.#listen(config, {
          ...options,
          ...(onHttp && { onHttp: (request) => onHttp(request, name) }),
        });
        this.#open.set(name, listener);
        this.#platform.logger.info({ listener: name, encoding, host, port: listener.port }, 'Listening');
      }
      const listeners = openListeners(this.#config);
      if (listeners.length > 0)
        this.#platform.logger.warn(
          { listeners, configKey: 'security' },
          'This node is reachable from other machines and does not require authentication',
        );
      warnOfSharedNames(this.#config, this.#platform.logger);
      warnOfIsolation(this.#config, this.#platform.logger);
      const plaintext = plaintextCredentialListeners(this.#config);
      if (plaintext.length > 0)
        this.#platform.logger.warn(
          { listeners: plaintext, configKey: 'allowPlaintextCredentials' },
          'This node accepts passwords and tokens without TLS',
        );
    } catch (error) {
      await this.#server.close();
      throw error;
    }
  }

  #listen({ name, encoding, host, port, portKey }: ListenerConfig, options: HttpOptions): Promise<Listener> {
    if (encoding === 'websocket')
      return this.#server.listen({ name, host, port, wire: msgpackWire, ...options });
    const { kafkaNetwork: network } = this.#platform;
    if (!network) throw new Error(`this platform has no TCP listener for Kafka clients (${portKey})`);
    return this.#server.listen({ name, host, port, wire: kafkaWire, network });
  }

  /** The address at which other nodes reach this one; undefined before it listens. */
  get endpoint(): { host: string; port: number } | undefined {
    const own = this.advertised().find(({ name }) => name === NODE_LISTENER);
    return own && { host: own.host, port: own.port };
  }

  /**
   * Warns about each newly registered broker that lacks one of this node's listeners. Clients of that
   * listener cannot discover the broker, so its partitions appear leaderless to them.
   */
  compare(before: MetadataImage, after: MetadataImage): void {
    for (const { id, epoch, listeners } of after.brokers.values()) {
      if (before.brokers.get(id)?.epoch === epoch) continue;
      const names = new Set(listeners.map(({ name }) => name));
      const missing = this.#configs.map(({ name }) => name).filter((name) => !names.has(name));
      if (missing.length === 0) continue;
      const fields = { brokerId: id, listeners: missing };
      this.#platform.logger.warn(fields, 'A broker lacks these listeners, so their clients cannot reach it');
    }
  }

  /** The addresses that the node registers, at which clients and other nodes reach it. */
  advertised(): { name: string; host: string; port: number }[] {
    return this.#configs.flatMap(({ name, advertisedHost: host, advertisedPort }) => {
      const listener = this.#open.get(name);
      return listener ? [{ name, host, port: advertisedPort ?? listener.port }] : [];
    });
  }
}

/** Yields the cluster's advertised addresses. Pages served from them may connect without `allowedOrigins`. */
export function* addressesIn({ brokers }: MetadataImage): Iterable<string> {
  for (const { listeners } of brokers.values())
    for (const { host, port } of listeners) {
      yield addressText(host, port);
      if (isLoopback(host)) yield `localhost:${port}`;
    }
}
