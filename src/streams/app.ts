/** A stream processing application: a topology, and the methods that run and query it. */

import { Admin } from '../client/admin/admin.ts';
import type { OdradekClient } from '../client/index.ts';
import { type CloseOptions, closeWithin, warnUnconfirmed } from '../core/client/close-limit.ts';
import type { Cluster } from '../core/client/cluster/cluster.ts';
import { ClientError, closedError } from '../core/client/errors.ts';
import { atMostUntil } from '../core/client/waiting.ts';
import { StreamsBuilder, tableCodeOf, topologyOf, useClient } from './dsl/builder.ts';
import { QueryRouter } from './queries/router.ts';
import { StoreView } from './queries/store-view.ts';
import { codeIdentifier } from './runtime/code-id.ts';
import type { Context } from './runtime/context.ts';
import { DeadLetters } from './runtime/dead-letters.ts';
import { StreamsError } from './runtime/failures.ts';
import { Instance } from './runtime/instance.ts';
import { checkOption, type Settings, type StreamsOptions, settingsOf } from './runtime/options.ts';
import { stateLimitWarner } from './runtime/state-limits.ts';
import { LocalState } from './runtime/storage.ts';
import { openStorage } from './runtime/storages.ts';
import { type StreamsEvents, type StreamsMetrics, Telemetry } from './runtime/telemetry.ts';

/**
 * Creates a stream processing application. Define its topology, then call `run`. Processes with the same
 * `applicationId` share the work.
 *
 * @throws ClientError `INVALID_CONFIG` for an invalid option
 */
export function streams<E extends number = number>(
  client: OdradekClient<E>,
  options: StreamsOptions,
): StreamsApp<E> {
  checkOption(typeof client?.attach === 'function', 'the first argument must be an Odradek client');
  return new StreamsApp(client, settingsOf(options, client.edition));
}

/** One instance of a stream processing application. Create it with `streams()`. */
export class StreamsApp<E extends number = number> extends StreamsBuilder<E> {
  readonly #cluster: Cluster;
  readonly #settings: Settings;
  readonly #telemetry: Telemetry;
  readonly #state: LocalState;
  readonly #stop = new AbortController();
  #instance: Instance | undefined;
  #router: QueryRouter | undefined;
  #hasWarned = false;
  #running: Promise<void> | undefined;

  /** @internal Use `streams()`. */
  constructor(client: OdradekClient, settings: Settings) {
    super(settings.applicationId, settings);
    this.#settings = settings;
    this.#cluster = client.attach(this);
    useClient(this, this.#cluster.runtime);
    this.#telemetry = new Telemetry(this.#cluster.runtime, settings.applicationId);
    this.#state = new LocalState(settings.stateBytesMax);
  }

  /** True once the instance has stopped. */
  get closed(): boolean {
    return this.#telemetry.state === 'stopped';
  }

  /**
   * Processes records exactly once until `signal` fires or the application or its client is closed. It then commits,
   * leaves the group and resolves. Broker failures and rebalances are handled internally. Call it only once.
   *
   * @throws ProcessingError if a record fails and `onError` is `stop`
   * @throws StateLimitError if the state exceeds `stateBytesMax`
   * @throws StreamsError if the topology does not fit the topics or the existing state
   * @throws KafkaError or ClientError for a permanent failure, such as a missing ACL or an oversized result
   */
  async run({
    signal,
  }: {
    /** Starts a graceful shutdown. */
    readonly signal?: AbortSignal | undefined;
  } = {}): Promise<void> {
    if (this.closed) throw closedError('application');
    if (this.#running) throw new ClientError('INVALID_STATE', 'the application is already running');
    const stop = (): void => this.#stop.abort();
    if (signal?.aborted) stop();
    signal?.addEventListener('abort', stop);
    this.#running = this.#run().finally(() => {
      signal?.removeEventListener('abort', stop);
      this.#telemetry.setState('stopped');
    });
    return this.#running;
  }

  /**
   * Shuts down gracefully, and resolves once `run` has settled. Errors are reported by `run`. If the wait ends early,
   * the shutdown continues until the client is closed.
   */
  async close(options: CloseOptions = {}): Promise<void> {
    const { runtime } = this.#cluster;
    const { applicationId } = this.#settings;
    this.#stop.abort();
    const stopped = this.#running?.catch(() => {});
    if (!stopped) return this.#telemetry.setState('stopped');
    const deadlineMs = runtime.clock.monotonicMs() + (options.timeoutMs ?? Number.POSITIVE_INFINITY);
    await closeWithin(this.#cluster, options, (signal) => atMostUntil(runtime, deadlineMs, stopped, signal));
    if (this.closed || this.#hasWarned) return;
    this.#hasWarned = true;
    warnUnconfirmed(
      this.#cluster,
      { applicationId },
      `the last commit of ${applicationId}; uncommitted input is processed again`,
    );
  }

  /** Calls `close` at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  /** Returns a view for querying a table, aggregation or processor state by its name, while the application runs. */
  store<V = unknown, K = string>(name: string): StoreView<V, K> {
    return new StoreView((query, options) => {
      if (!this.#router || this.closed)
        throw new StreamsError('STORE_UNAVAILABLE', 'the application is not running');
      return this.#router.query(name, query, options);
    }, this.#settings.queryRowsMax);
  }

  /** Adds a listener for an event (see `StreamsEvents`). Returns a function that removes it. */
  on<N extends keyof StreamsEvents>(name: N, listener: (event: StreamsEvents[N]) => void): () => void {
    return this.#telemetry.events.on(name, listener);
  }

  /** Returns a snapshot of this instance's counters, tasks and lag. */
  metrics(): StreamsMetrics {
    const { state, counts } = this.#telemetry;
    const disk = this.#state.diskUsage();
    return {
      state,
      ...counts,
      stateBytes: this.#state.budget.usedBytes,
      ...(disk && { stateDiskBytes: disk.bytes }),
      tasks: this.#instance?.session?.tasks() ?? [],
    };
  }

  async #run(): Promise<void> {
    const { queries, onError } = this.#settings;
    const admin = new Admin(this.#cluster);
    const context: Context = {
      cluster: this.#cluster,
      admin,
      settings: this.#settings,
      topology: topologyOf(this),
      state: this.#state,
      telemetry: this.#telemetry,
      deadLetters: typeof onError === 'object' ? new DeadLetters(admin, onError.deadLetterTopic) : undefined,
      semantics: 2,
      codeId: codeIdentifier(tableCodeOf(this), this.#settings, this.#telemetry),
    };
    this.#instance = new Instance(context, this.#stop);
    this.#router = new QueryRouter(context, this.#instance);
    this.on('commit', stateLimitWarner(context));
    this.#telemetry.setState('starting');
    try {
      if (context.topology.waitingTopics.length > 0) await this.#instance.fitTopology();
      const opened = await openStorage(context);
      if (opened) this.#state.useStorage(opened, context.topology.subtopologies);
      this.#router.channel = await queries?.listen(this.#router);
      await this.#instance.run(this.#router.channel?.endpoint ?? null);
    } finally {
      await Promise.all([this.#router.channel?.close(), this.#state.close()]);
    }
  }
}
