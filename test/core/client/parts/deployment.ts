/**
 * An application with one bootstrap address, a simulated cluster of three nodes, and a peer. The peer is another
 * program next to the nodes, which plays the other side of each part and has none of the application's faults.
 */

// A module that loads on demand would race virtual time.
import '../../../../src/queues/client/admin/queues.ts';
import '../../../../src/core/client/consumer/run/runner.ts';
import '../../../../src/queues/client/engine.ts';
import '../../../../src/core/client/security.ts';
import '../../../../src/schemas/registry/formats/avro/index.ts';
import '../../../../src/schemas/registry/registry.ts';
import { SimCluster } from '../../../../chaos/cluster/sim-cluster.ts';
import { SimWorld } from '../../../../chaos/sim/world.ts';
import { type ClientOptions, type ClientPorts, OdradekClient } from '../../../../src/client/index.ts';
import { silentLogger } from '../../../../src/core/client/cluster/rpc.ts';
import { LoopClock, RunningTime } from '../../../../src/core/client/running-time.ts';
import { nodeDigests } from '../../../../src/core/platform/crypto/digests.ts';
import type { NodeConfigInput } from '../../../../src/core/server/config/config.ts';
import { LiveClient } from '../../../../src/live/client/live-client.ts';
import { serveRegistry } from '../../../../src/schemas/registry/serve.ts';

/** A node accepts tokens without TLS only from a loopback address. */
const APP = '127.0.0.2';
const PORT = 7001;
export const TOPIC = 'items';
/** Longer than the longest backoff plus a failover. */
const RECOVERY_MS = 30_000;
const CONFIG: Partial<NodeConfigInput> = {
  topicDefaults: { replicationFactor: 3 },
  security: {
    oauthBearer: { secret: 'a secret of at least thirty-two characters', expectedAudience: ['odradek'] },
  },
};

export class Deployment {
  readonly world = new SimWorld({ seed: 1 });
  cluster = this.newCluster('n');
  /** The host of the application's bootstrap address. */
  host = 'n1';
  oneAddress = false;
  isRegistryDown = false;
  /** The full client authenticates with the password, and the live client with the token. */
  credentials: { readonly password: string; token: string } | undefined;
  /** Returns the machine that the application reaches under a host name. */
  route = (host: string): string => host;
  /** The warnings of the application's clients. */
  readonly warnings: string[] = [];
  /** The errors with which long-running parts have ended. */
  readonly failures: unknown[] = [];
  #client: OdradekClient | undefined;
  #live: LiveClient | undefined;
  #peer: OdradekClient | undefined;
  #peers = 0;

  get client(): OdradekClient {
    const sasl = this.credentials && { username: 'app', password: this.credentials.password };
    this.#client ??= new OdradekClient({ ...this.#options, ...(sasl && { sasl }) }, this.#appPorts());
    return this.#client;
  }

  get live(): LiveClient {
    const { credentials } = this;
    const sasl = credentials && { token: () => credentials.token };
    this.#live ??= new LiveClient({ ...this.#options, ...(sasl && { sasl }) }, this.#appPorts());
    return this.#live;
  }

  get peer(): OdradekClient {
    this.#peer ??= this.clientOf(this.cluster, `peer-${this.#peers}`);
    return this.#peer;
  }

  /** The registry at the application's bootstrap address. */
  get registry() {
    return this.#registryAt(this.host, (host) => (this.isRegistryDown ? 'nowhere' : this.route(host)));
  }

  get peerRegistry() {
    return this.#registryAt(this.cluster.member(2).machine.name, (host) => host);
  }

  newCluster(hostPrefix: string): SimCluster {
    const cluster = new SimCluster(this.world, 3, CONFIG, hostPrefix);
    cluster.onOpened.push((_, node) => void serveRegistry(node));
    return cluster;
  }

  clientOf({ bootstrap }: SimCluster, machine: string): OdradekClient {
    return new OdradekClient({ edition: 2027, bootstrap }, this.#portsOf(machine));
  }

  async start(cluster = this.cluster): Promise<void> {
    cluster.startAll();
    await this.until('the cluster is ready', () => cluster.isReady);
  }

  async createTopics(client = this.peer): Promise<void> {
    await this.run(client.admin().createTopic({ name: TOPIC, partitions: 3 }));
  }

  /** Kills the peer. Its next use starts another. */
  killPeer(): void {
    this.world.node(`peer-${this.#peers++}`).processCrash();
    this.#peer = undefined;
  }

  disconnect(): void {
    for (const { machine } of this.cluster.nodes) this.world.network.resetConnections(APP, machine.name);
  }

  /** Records the end of a part that should run until it is closed. */
  background(running: Promise<unknown>): void {
    running.catch((error: unknown) => this.failures.push(error));
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.world.settle(promise, RECOVERY_MS);
  }

  wait(durationMs: number): Promise<void> {
    return this.world.run(this.world.nowMs + durationMs);
  }

  async until(what: string, condition: () => boolean): Promise<void> {
    const isMet = await this.world.runUntil(() => this.failures.length > 0 || condition(), RECOVERY_MS);
    if (this.failures.length > 0) throw this.failures[0];
    if (!isMet) throw new Error(`timed out waiting until ${what}; warnings: ${this.warnings.join('; ')}`);
  }

  async close(): Promise<void> {
    await Promise.all([this.#client?.close(), this.#live?.close()]);
  }

  get #options() {
    const bootstrap = `ws://${this.host}:${PORT}`;
    return { edition: 2027, bootstrap, ...(this.oneAddress && { oneAddress: true }) } satisfies ClientOptions;
  }

  #portsOf(machine: string): ClientPorts {
    const { network: dialer, clock, timers, random } = this.world.node(machine).platform;
    const runningTime = new RunningTime(new LoopClock({ clock, timers }));
    const ports = { dialer, clock, timers, random, runningTime, digests: nodeDigests, logger: silentLogger };
    // Virtual time does not wait for real files.
    return { ...ports, stateDirectory: () => undefined };
  }

  #appPorts(): ClientPorts {
    const ports = this.#portsOf(APP);
    const routed = (url: string) => url.replace(/(?<=\/\/)[^:]+/, (host) => this.route(host));
    return {
      ...ports,
      dialer: { connect: (url, ...rest) => ports.dialer.connect(routed(url), ...rest) },
      logger: { ...silentLogger, warn: (_, message) => this.warnings.push(message) },
    };
  }

  #registryAt(host: string, route: (host: string) => string) {
    const fetch = async (
      url: string,
      { method = 'GET', headers, body, signal }: RequestInit,
    ): Promise<Response> => {
      const { hostname, port, pathname, search } = new URL(url);
      const name = route(hostname);
      if ([...this.world.nodes].some((machine) => machine.name === name && machine.paused))
        await new Promise((_, reject) => signal?.addEventListener('abort', () => reject(signal.reason)));
      const response = await this.world.network.http(name, Number(port), {
        method,
        url: pathname + search,
        headers: headers as Record<string, string>,
        body: Buffer.from(String(body ?? '')),
      });
      return new Response(response.body as string, {
        status: response.status,
        headers: { ...response.headers },
      });
    };
    return { url: `http://${host}:${PORT}/registry`, fetch };
  }
}
