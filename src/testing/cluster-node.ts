import type { MetadataImage } from '../core/cluster/metadata/image.ts';
import { asError } from '../core/platform/as-error.ts';
import { measureDisk, measureProcess } from '../core/platform/metrics/process-metrics.ts';
import { PrometheusMeter } from '../core/platform/metrics/prometheus.ts';
import type { Logger, TimeAdvance } from '../core/platform/ports.ts';
import { packageRoot } from '../core/platform/process/package.ts';
import { addressText } from '../core/platform/text/address.ts';
import { nodeClock } from '../core/platform/time/clock.ts';
import type { NodeConfig } from '../core/server/config/config.ts';
import { openTieredStore } from '../core/server/config/tiered-storage-config.ts';
import { consoleRoutes } from '../node/console-files.ts';
import { OdradekNode } from '../node/odradek-node.ts';
import { serveRegistry } from '../schemas/registry/serve.ts';
import { type HeldPort, holdPorts } from './node-sockets.ts';
import type { NodeStorage } from './node-storage.ts';
import { VirtualProcess } from './virtual-process.ts';
import { waitUntil } from './wait.ts';

/**
 * The lifecycle state of a test node. `failed` means that it crashed by itself, for example after a disk
 * error.
 */
export type NodeState = 'running' | 'paused' | 'stopping' | 'stopped' | 'killed' | 'failed';

/** The options of `kill`. */
export interface KillOptions {
  /**
   * Whether data that was not fsynced is `kept`, as when a process is killed, or `lost`, as in a power
   * failure. `lost` requires `storage: 'memory'`. Default `kept`.
   */
  readonly unsynced?: 'kept' | 'lost';
}

export interface ClusterNodeOptions {
  readonly config: NodeConfig;
  /** The ports reserved for the config's `port` and `kafka.port`. The node keeps them across restarts. */
  readonly ports: readonly HeldPort[];
  readonly storage: NodeStorage;
  readonly logger: Logger;
  readonly advance: TimeAdvance;
  readonly startTimeoutMs: number;
}

/** A node of a test cluster. It keeps its address and data across restarts. */
export class ClusterNode {
  /** The node id, starting at 1. */
  readonly id: number;
  /** The address for Odradek clients, `ws://127.0.0.1:port`. */
  readonly url: string;
  /** The address for Kafka clients, `127.0.0.1:port`. */
  readonly kafkaAddress: string;
  /** The node's data directory. Undefined with in-memory storage. */
  readonly dataDir: string | undefined;
  /** @internal The node's configuration. Changes take effect at the next start. */
  config: NodeConfig;
  readonly #options: ClusterNodeOptions;
  /**
   * The ports that are kept bound until the node first starts, so that no other process can take them. The
   * list is empty afterwards.
   */
  #held: readonly HeldPort[];
  #state: NodeState = 'stopped';
  #nodeProcess: VirtualProcess | undefined;
  #node: OdradekNode | undefined;
  #failure: Error | undefined;
  /** Resolves once the previous run's sockets and files have been closed. */
  #ending: Promise<void> = Promise.resolve();

  /** @internal Nodes are made by `startCluster`. */
  constructor(options: ClusterNodeOptions) {
    const { nodeId, host, port, kafka } = options.config;
    this.#options = options;
    this.config = options.config;
    this.#held = options.ports;
    this.id = nodeId;
    this.url = `ws://${addressText(host, port)}`;
    this.dataDir = options.storage.isOnDisk ? options.storage.dir : undefined;
    this.kafkaAddress = addressText(host, kafka.port ?? 0);
  }

  /** The state of the node. A `running` node may not be ready to serve requests yet: see `waitingFor`. */
  get state(): NodeState {
    return this.#state;
  }

  /** The error that crashed the node, or undefined unless its state is `failed`. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /** A description of what the node needs before it can serve requests, or undefined once it is ready. */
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
   * Kills the node immediately, like SIGKILL. Its ports then refuse connections. Resolves once its files are
   * closed. Does nothing if the node is not running.
   *
   * @throws Error if `unsynced` is `lost` and the storage is not in memory
   */
  async kill({ unsynced = 'kept' }: KillOptions = {}): Promise<void> {
    const { powerLoss } = this.#options.storage;
    if (unsynced === 'lost' && powerLoss === undefined) {
      throw new Error("kill({ unsynced: 'lost' }) needs a cluster with storage: 'memory'");
    }
    if (this.#nodeProcess === undefined) await this.#ending;
    else await this.#end('killed', unsynced === 'lost' ? powerLoss : undefined);
  }

  /**
   * Freezes the node, like SIGSTOP. It stops responding, but its clock keeps running and its connections stay
   * open. Its partitions fail over after `limits.brokerSessionTimeoutMs` (default 1.8 s).
   *
   * @throws Error if the node is not running
   */
  pause(): void {
    if (this.#state !== 'running') throw new Error(`node ${this.id} cannot be paused: it is ${this.#state}`);
    this.#state = 'paused';
    this.#nodeProcess?.pause();
  }

  /**
   * Resumes a paused node, like SIGCONT. It then handles the requests that arrived during the pause.
   *
   * @throws Error if the node is not paused
   */
  resume(): void {
    if (this.#state !== 'paused') throw new Error(`node ${this.id} cannot be resumed: it is ${this.#state}`);
    this.#state = 'running';
    this.#nodeProcess?.resume();
  }

  /**
   * Shuts the node down gracefully, like SIGTERM, after transferring its partition leaderships. Does nothing
   * if the node is not running.
   */
  async stop(): Promise<void> {
    const nodeProcess = this.#nodeProcess;
    const node = this.#node;
    if (this.#state === 'paused') this.resume();
    if (nodeProcess === undefined || this.#state === 'stopping') {
      await (nodeProcess?.exited ?? this.#ending);
      return;
    }
    this.#state = 'stopping';
    if (node !== undefined) await Promise.race([node.stop(), nodeProcess.exited]);
    if (this.#nodeProcess === nodeProcess) await this.#end('stopped');
  }

  /**
   * Starts the node with its previous ports and data. Resolves once it is ready to serve requests.
   *
   * @throws Error if the node is already running, or is not ready within `startTimeoutMs`
   */
  async start(): Promise<void> {
    await this.launch();
    await this.untilReady();
  }

  /** Calls `stop` and then `start`. Resolves once the node is ready to serve requests. */
  async restart(): Promise<void> {
    await this.stop();
    await this.start();
  }

  /**
   * Resolves once the node is ready to serve requests.
   *
   * @throws Error if the node is down, or is not ready within `startTimeoutMs`
   */
  untilReady(): Promise<void> {
    return waitUntil(`node ${this.id} is not ready`, this.#options.startTimeoutMs, () => {
      if (this.#state !== 'running' && this.#state !== 'paused') throw this.#ended();
      return this.waitingFor && `it waits for ${this.waitingFor}`;
    });
  }

  /** @internal Starts the node; resolves once it listens. */
  async launch(): Promise<void> {
    if (this.#nodeProcess !== undefined) throw new Error(`node ${this.id} is ${this.#state} already`);
    const { config } = this;
    const { storage, logger, advance } = this.#options;
    const meter = new PrometheusMeter(nodeClock);
    measureProcess(meter);
    measureDisk(meter, config.dataDir);
    const nodeProcess = new VirtualProcess({
      config,
      disk: storage.disk,
      logger: logger.child({ nodeId: this.id }),
      meter,
      advance,
      onCrash: (error) => this.#fail(nodeProcess, error),
    });
    this.#nodeProcess = nodeProcess;
    this.#state = 'running';
    this.#failure = undefined;
    try {
      await Promise.race([this.#run(nodeProcess), nodeProcess.exited]);
    } catch (error) {
      if (this.#nodeProcess === nodeProcess) await this.#end('stopped');
      throw error;
    }
    if (this.#nodeProcess !== nodeProcess) throw this.#ended();
  }

  /** @internal Kills the node permanently and releases its ports. */
  async dispose(): Promise<void> {
    for (const { server } of this.#held) server.close();
    this.#held = [];
    await this.kill();
  }

  async #run(nodeProcess: VirtualProcess): Promise<void> {
    const { config } = this;
    await this.#ending;
    const held = this.#held;
    this.#held = [];
    await nodeProcess.takePorts(held.length > 0 ? Promise.resolve(held) : this.#holdPorts());
    const store = await openTieredStore(config.tieredStorage, nodeProcess.platform);
    const objectStore = store && nodeProcess.takeObjectStore(store);
    const node = await OdradekNode.open(config, { ...nodeProcess.platform, objectStore });
    node.http.add(...consoleRoutes(`${packageRoot}/dist/console`, () => node.store.image));
    const { joined } = await node.start();
    await serveRegistry(node);
    this.#node = node;
    joined.catch((error: unknown) => {
      if (this.#state !== 'stopping') this.#fail(nodeProcess, asError(error));
    });
  }

  #holdPorts(): Promise<HeldPort[]> {
    const numbers = this.#options.ports.map(({ port }) => port);
    return holdPorts(this.config.host, numbers);
  }

  #fail(nodeProcess: VirtualProcess, error: Error): void {
    if (this.#nodeProcess !== nodeProcess) return;
    this.#failure = error;
    void this.#end('failed');
  }

  #end(state: 'stopped' | 'killed' | 'failed', then?: () => void): Promise<void> {
    const nodeProcess = this.#nodeProcess;
    this.#nodeProcess = undefined;
    this.#node = undefined;
    this.#state = state;
    this.#ending = Promise.resolve(nodeProcess?.end()).then(then);
    return this.#ending;
  }

  #ended(): Error {
    return new Error(`node ${this.id} was ${this.#state}`, this.#failure && { cause: this.#failure });
  }
}
