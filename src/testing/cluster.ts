import { mkdtempSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Odradek, type OdradekOptions } from '../client/node.ts';
import { type MetadataImage, NO_LEADER, type PartitionImage } from '../core/cluster/metadata/image.ts';
import { asError } from '../core/platform/as-error.ts';
import type { EditionOption } from '../core/platform/editions.ts';
import { consoleLogger } from '../core/platform/logging/console-logger.ts';
import { nodeClock } from '../core/platform/time/clock.ts';
import { jobTimeMs } from '../core/platform/time/job-time.ts';
import { atMost } from '../core/platform/time/retry.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';
import type { ClusterNode } from './cluster-node.ts';
import type { ClusterOptions } from './cluster-options.ts';
import type { ClusterStorage } from './node-storage.ts';
import type { SkippedTime } from './test-clock.ts';
import { TrackedTimers } from './tracked-timers.ts';
import { waitUntil } from './wait.ts';

/**
 * The time in milliseconds that `stop` gives the cluster's clients to close gracefully. If a node is down,
 * `stop` skips this wait, because the clients may be unable to flush records or commit offsets.
 */
const CLIENTS_TIMEOUT_MS = 1000;
const HEALTHY_TIMEOUT_MS = 30_000;
/** The latest time that a `Date` can hold. */
const DATE_MS_MAX = 8.64e15;

/** A cluster that runs in the current process until `stop` is called. Create one with `startCluster`. */
export class TestCluster<E extends number = number> {
  /** The nodes in the order of their ids: node 1 is `nodes[0]`. */
  readonly nodes: readonly ClusterNode[];
  /** The addresses for an Odradek client: `ws://127.0.0.1:port,...` */
  readonly bootstrap: string;
  /** The addresses for Kafka's own clients: `127.0.0.1:port,...` */
  readonly kafkaBootstrap: string;
  readonly #skipped: SkippedTime;
  readonly #storage: ClusterStorage;
  readonly #clients = new Set<Odradek>();
  readonly #options: ClusterOptions;
  readonly #cleanUps: (() => Promise<void>)[] = [];
  readonly #timers = new TrackedTimers();
  /** Where the streams of this cluster's clients keep their state. It is created on first use. */
  #stateDirectory: string | undefined;
  #stopping: Promise<void> | undefined;

  /** @internal Use `startCluster`. */
  constructor(
    nodes: readonly ClusterNode[],
    storage: ClusterStorage,
    skipped: SkippedTime,
    options: ClusterOptions,
  ) {
    this.#options = options;
    this.#skipped = skipped;
    this.nodes = nodes;
    this.bootstrap = nodes.map(({ url }) => url).join(',');
    this.kafkaBootstrap = nodes.map(({ kafkaAddress }) => kafkaAddress).join(',');
    this.#storage = storage;
  }

  /**
   * Returns the node with this id.
   *
   * @throws Error if there is no such node
   */
  node(id: number): ClusterNode {
    const node = this.nodes.find((each) => each.id === id);
    if (!node) throw new Error(`there is no node ${id}; this cluster has nodes 1 to ${this.nodes.length}`);
    return node;
  }

  /**
   * Creates a client for this cluster. It is closed automatically when the cluster stops.
   *
   * @throws Error if the cluster is stopped
   */
  client<Own extends number = E>(
    options: Omit<OdradekOptions, 'bootstrap'> & EditionOption<Own> = {},
  ): Odradek<Own> {
    if (this.#stopping) throw new Error('the cluster is stopped');
    const edition = (options.edition ?? this.#options.edition) as Own | undefined;
    const cleansUp = edition !== undefined && this.#options.dataDir === undefined;
    const client = new Odradek<Own>(
      { ...options, edition, bootstrap: this.bootstrap },
      {
        timers: this.#timers,
        onClusterDeleted: cleansUp ? (cleanUp) => this.#cleanUps.push(cleanUp) : undefined,
        stateDirectory: cleansUp
          ? () => (this.#stateDirectory ??= mkdtempSync(join(tmpdir(), 'odradek-state-')))
          : undefined,
      },
    );
    this.#clients.add(client);
    return client;
  }

  /** Returns the time that queues use, in milliseconds since the epoch: the real time plus all advances. */
  now(): number {
    return jobTimeMs({ ...nodeClock, timeAdvance: this.#skipped });
  }

  /**
   * Advances the time of delayed jobs, schedules, retry backoffs and deduplication windows. Jobs that become
   * due are then delivered in the background. Sessions, locks, transactions and retention stay on real time.
   *
   * @throws RangeError unless `durationMs` is a non-negative integer that leads to a valid date
   */
  advanceTime(durationMs: number): void {
    const max = DATE_MS_MAX - this.now();
    if (!Number.isInteger(durationMs) || durationMs < 0 || durationMs > max)
      throw new RangeError(
        `advanceTime needs a whole number of milliseconds from 0 to ${max}, not ${durationMs}`,
      );
    this.#skipped.add(durationMs);
  }

  /**
   * The active controller, which leads the metadata quorum and manages topics, partition leaders and groups.
   *
   * @throws Error if there is no active controller
   */
  get controller(): ClusterNode {
    const controller = this.nodes.find((node) => node.isController);
    if (!controller) throw new Error('no node is the active controller now; await untilHealthy() first');
    return controller;
  }

  /**
   * Returns the node that leads a partition, according to the metadata. A node that has just been killed
   * still leads until the others have noticed.
   * @throws Error when there is no such partition, or it has no leader
   */
  leaderOf(topic: string, partition = 0): ClusterNode {
    const found = this.#image()?.topicByName(topic)?.partitions[partition];
    if (!found) throw new Error(`there is no partition ${topic}-${partition}`);
    if (found.leader === NO_LEADER) {
      throw new Error(`${topic}-${partition} has no leader now; await untilHealthy() first`);
    }
    return this.node(found.leader);
  }

  /**
   * Resolves once every node is ready to serve requests.
   *
   * @throws Error if a node is down, or is not ready within `startTimeoutMs`
   */
  async untilReady(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.untilReady()));
  }

  /**
   * Resolves once every node is ready, a controller is active, and every partition has a leader and all
   * replicas in sync.
   *
   * @throws Error after `timeoutMs`, naming the unmet condition
   */
  async untilHealthy({
    timeoutMs = HEALTHY_TIMEOUT_MS,
  }: {
    /** The maximum time to wait, in milliseconds. Default 30,000. */
    readonly timeoutMs?: number;
  } = {}): Promise<void> {
    await waitUntil('the cluster is not healthy', timeoutMs, () => this.#healthProblem());
  }

  /**
   * Closes the clients created by `client`, kills all nodes and deletes their data. No sockets, timers or
   * files stay open. Repeated calls return the same promise.
   *
   * @throws AggregateError if a node is in the `failed` state
   */
  stop(): Promise<void> {
    this.#stopping ??= this.#stop();
    return this.#stopping;
  }

  /** Calls `stop` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.stop();
  }

  async #stop(): Promise<void> {
    const isUp = this.nodes.every(({ waitingFor }) => waitingFor === undefined);
    const timeoutMs = isUp ? CLIENTS_TIMEOUT_MS : 0;
    const closing = Promise.allSettled([...this.#clients].map((client) => client.close({ timeoutMs })));
    // Wait only briefly for the clients to close. A client with a request to an unresponsive node cannot
    // finish closing until that node is killed below.
    await atMost(nodeTimers, timeoutMs, closing);
    const failures = this.nodes.flatMap(({ failure }) => failure ?? []);
    await Promise.all(this.nodes.map((node) => node.dispose()));
    await closing;
    for (const cleanUp of this.#cleanUps)
      await cleanUp().catch((error) =>
        consoleLogger.warn(
          { reason: asError(error).message },
          'The replication slot of a source was not removed',
        ),
      );
    this.#timers.end();
    if (this.#stateDirectory)
      await rm(this.#stateDirectory, { recursive: true, force: true, maxRetries: 3 }).catch((error) =>
        consoleLogger.warn({ reason: asError(error).message }, 'The state of streams was not removed'),
      );
    await this.#storage.close();
    if (failures.length > 0) throw new AggregateError(failures, `a node failed: ${failures[0]?.message}`);
  }

  #image(): MetadataImage | undefined {
    let newest: MetadataImage | undefined;
    for (const { image } of this.nodes) {
      if (image && (!newest || image.index > newest.index)) newest = image;
    }
    return newest;
  }

  #healthProblem(): string | undefined {
    for (const { id, waitingFor } of this.nodes) {
      if (waitingFor !== undefined) return `node ${id} waits for ${waitingFor}`;
    }
    const image = this.#image();
    if (!this.nodes.some((node) => node.isController)) return 'no node is the active controller';
    for (const { name, partitions } of image?.sortedTopics() ?? []) {
      const problem = partitions
        .map((each) => partitionProblem(name, each))
        .find((each) => each !== undefined);
      if (problem) return problem;
    }
    return undefined;
  }
}

function partitionProblem(
  topic: string,
  { partition, leader, isr, replicas }: PartitionImage,
): string | undefined {
  if (leader === NO_LEADER) return `${topic}-${partition} has no leader`;
  if (isr.length === replicas.length) return undefined;
  return `${topic}-${partition} has replicas ${replicas.join(', ')} and only ${isr.join(', ')} in sync`;
}
