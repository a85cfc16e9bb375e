import type { MetadataImage } from '../metadata/image.ts';
import { asError } from '../platform/as-error.ts';
import { measureDisk, measureProcess } from '../platform/metrics/process-metrics.ts';
import { PrometheusMeter } from '../platform/metrics/prometheus.ts';
import type { Logger } from '../platform/ports.ts';
import { packageRoot } from '../platform/process/package.ts';
import { addressText } from '../platform/text/address.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { serveRegistry } from '../registry/serve.ts';
import type { NodeConfig } from '../server/config.ts';
import { consoleRoutes } from '../server/console.ts';
import { OdradekNode } from '../server/odradek-node.ts';
import { Life } from './life.ts';
import { type HeldPort, holdPorts } from './node-sockets.ts';
import type { NodeStorage } from './node-storage.ts';
import { waitUntil } from './wait.ts';

/** `failed`: the node ended itself, as it does when its disk fails. */
export type NodeState = 'running' | 'paused' | 'stopping' | 'stopped' | 'killed' | 'failed';

/** The options of `kill`. */
export interface KillOptions {
  /**
   * Decides about data that was not synced: it is `kept` (the default), as when a process is killed, or
   * `lost`, as when the machine loses its power. `lost` needs a cluster in memory.
   */
  readonly unsynced?: 'kept' | 'lost';
}

export interface ClusterNodeOptions {
  readonly config: NodeConfig;
  /** The held ports for the config's `port` and `kafka.port`. The node keeps these numbers for good. */
  readonly ports: readonly HeldPort[];
  readonly storage: NodeStorage;
  readonly logger: Logger;
  readonly startTimeoutMs: number;
}

/** One node of the cluster. It keeps its address and its data when it is started again. */
export class ClusterNode {
  /** Ids begin at 1. */
  readonly id: number;
  /** `ws://127.0.0.1:port` */
  readonly url: string;
  /** `127.0.0.1:port`, for Kafka's own clients. */
  readonly kafkaAddress: string;
  /** The folder of the node's data, which exists until the cluster stops; undefined when it is in memory. */
  readonly dataDir: string | undefined;
  /** @internal Changes count from the next start on. */
  config: NodeConfig;
  readonly #options: ClusterNodeOptions;
  /** The ports that are held before the first start, and only for it. */
  #held: readonly HeldPort[];
  #state: NodeState = 'stopped';
  #life: Life | undefined;
  #node: OdradekNode | undefined;
  #failure: Error | undefined;
  /** Resolves once the last life has been cleared away. */
  #ending: Promise<void> = Promise.resolve();

  /** @internal Nodes are made by `startCluster`. */
  constructor(options: ClusterNodeOptions) {
    const { nodeId, host, port, kafka } = options.config;
    this.#options = options;
    this.config = options.config;
    this.#held = options.ports;
    this.id = nodeId;
    this.url = `ws://${addressText(host, port)}`;
    this.dataDir = options.storage.isFolder ? options.storage.dir : undefined;
    this.kafkaAddress = addressText(host, kafka.port ?? 0);
  }

  /** The state of the node. A node that is `running` may not serve yet: see `waitingFor`. */
  get state(): NodeState {
    return this.#state;
  }

  /** The error that made the node `failed`. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** The next thing that the node waits for before it serves, or undefined once it serves. */
  get waitingFor(): string | undefined {
    if (this.#state === 'paused') return 'resume()';
    if (this.#state !== 'running') return `start(): it is ${this.#state}`;
    return this.#node === undefined ? 'its logs to be opened' : this.#node.waitingFor;
  }

  /** @internal The cluster's metadata as this node knows it; undefined while it is not running. */
  get image(): MetadataImage | undefined {
    return this.#state === 'running' ? this.#node?.store.image : undefined;
  }

  /** @internal True when this node is the active controller. */
  get isController(): boolean {
    return this.#state === 'running' && this.#node?.controller.active === true;
  }

  /**
   * Ends the node as SIGKILL would: at once, and without notice to anybody. Its port refuses connections from
   * then on. Resolves once its files are closed, too. Does nothing when the node is not running.
   */
  async kill({ unsynced = 'kept' }: KillOptions = {}): Promise<void> {
    const { powerLoss } = this.#options.storage;
    if (unsynced === 'lost' && powerLoss === undefined) {
      throw new Error("kill({ unsynced: 'lost' }) needs a cluster with storage: 'memory'");
    }
    if (this.#life === undefined) await this.#ending;
    else await this.#end('killed', unsynced === 'lost' ? powerLoss : undefined);
  }

  /**
   * Freezes the node as SIGSTOP would: it does nothing and answers nothing, but its clock goes on, and its
   * connections stay open. Others lead its partitions after `limits.brokerSessionTimeoutMs` (1.8 s by
   * default).
   */
  pause(): void {
    if (this.#state !== 'running') throw new Error(`node ${this.id} cannot be paused: it is ${this.#state}`);
    this.#state = 'paused';
    this.#life?.pause();
  }

  /** Lets a paused node go on, as SIGCONT would. It then handles everything that reached it meanwhile. */
  resume(): void {
    if (this.#state !== 'paused') throw new Error(`node ${this.id} cannot be resumed: it is ${this.#state}`);
    this.#state = 'running';
    this.#life?.resume();
  }

  /**
   * Stops the node as SIGTERM would: other nodes first take over as leaders of its partitions. Does nothing
   * when the node is not running.
   */
  async stop(): Promise<void> {
    const life = this.#life;
    const node = this.#node;
    if (this.#state === 'paused') this.resume();
    if (life === undefined || this.#state === 'stopping') {
      await (life?.over ?? this.#ending);
      return;
    }
    this.#state = 'stopping';
    if (node !== undefined) await Promise.race([node.stop(), life.over]);
    if (this.#life === life) await this.#end('stopped');
  }

  /** Starts a node that is not running, on its old port and with its old data. Resolves once it serves. */
  async start(): Promise<void> {
    await this.launch();
    await this.untilReady();
  }

  /** Stops the node if it is running, and starts it again. Resolves once it serves. */
  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  /**
   * Resolves once the node serves.
   * @throws Error after `startTimeoutMs`, with what the node still waits for
   */
  untilReady(): Promise<void> {
    return waitUntil(`node ${this.id} does not serve`, this.#options.startTimeoutMs, () => {
      if (this.#state !== 'running' && this.#state !== 'paused') throw this.#ended();
      return this.waitingFor && `it waits for ${this.waitingFor}`;
    });
  }

  /** @internal Starts the node; resolves once it listens. */
  async launch(): Promise<void> {
    if (this.#life !== undefined) throw new Error(`node ${this.id} is ${this.#state} already`);
    const { config } = this;
    const { storage, logger } = this.#options;
    const meter = new PrometheusMeter(nodeClock);
    measureProcess(meter);
    measureDisk(meter, config.dataDir);
    const life = new Life({
      config,
      disk: storage.disk,
      logger: logger.child({ nodeId: this.id }),
      meter,
      onCrash: (error) => this.#fail(life, error),
    });
    this.#life = life;
    this.#state = 'running';
    this.#failure = undefined;
    try {
      await Promise.race([this.#run(life), life.over]);
    } catch (error) {
      if (this.#life === life) await this.#end('stopped');
      throw error;
    }
    if (this.#life !== life) throw this.#ended();
  }

  /** @internal Ends the node for good and frees its ports. */
  async dispose(): Promise<void> {
    for (const { server } of this.#held) server.close();
    this.#held = [];
    await this.kill();
  }

  async #run(life: Life): Promise<void> {
    const { config } = this;
    await this.#ending;
    const held = this.#held;
    this.#held = [];
    await life.takePorts(held.length > 0 ? Promise.resolve(held) : this.#holdPorts());
    const node = await OdradekNode.open(config, life.platform);
    node.http.add(...consoleRoutes(`${packageRoot}/dist/console`, () => node.store.image));
    const { joined } = await node.start();
    await serveRegistry(node);
    this.#node = node;
    joined.catch((error: unknown) => {
      if (this.#state !== 'stopping') this.#fail(life, asError(error));
    });
  }

  #holdPorts(): Promise<HeldPort[]> {
    const numbers = this.#options.ports.map(({ port }) => port);
    return holdPorts(this.config.host, numbers);
  }

  #fail(life: Life, error: Error): void {
    if (this.#life !== life) return;
    this.#failure = error;
    void this.#end('failed');
  }

  #end(state: 'stopped' | 'killed' | 'failed', then?: () => void): Promise<void> {
    const life = this.#life;
    this.#life = undefined;
    this.#node = undefined;
    this.#state = state;
    this.#ending = Promise.resolve(life?.end()).then(then);
    return this.#ending;
  }

  #ended(): Error {
    return new Error(`node ${this.id} was ${this.#state}`, this.#failure && { cause: this.#failure });
  }
}
