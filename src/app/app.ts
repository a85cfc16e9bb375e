/** The builder of a declaration. It loads streams and connectors only when they are needed. */

import type { Odradek } from '../client/node.ts';
import type { OutboxTransaction } from '../connectors/outbox/index.ts';
import type { SinkConfig } from '../connectors/sinks/config.ts';
import type { SourceConfig } from '../connectors/sources/config.ts';
import type { Declared, Json, Named, NameOf } from '../core/client/declared.ts';
import { bounded, type CallOptions } from '../core/client/waiting.ts';
import { nodeClock } from '../core/platform/time/clock.ts';
import { nodeTimers } from '../core/platform/time/timers.ts';
import type * as operators from '../streams/dsl/index.ts';
import { sinkConfigOf, sourceConfigOf } from './connector-configs.ts';
import { type Declaration, newDeclaration, type Step, stepsOf, withStep } from './declaration.ts';
import { modelOf } from './describe.ts';
import { AppError } from './errors.ts';
import { clientOf, handlesOf, outboxOf } from './handles.ts';
import type { AppModel, EndUsers } from './model.ts';
import type * as O from './options.ts';
import { ownerGuards } from './owner-check.ts';
import { prefixed } from './prefix.ts';
import type {
  AppOutbox,
  AppRunOptions,
  ConnectedApp,
  Handler,
  KeyOfTemplate,
  RunningApp,
  TopicKind,
  Unused,
  ViewInputs,
  Written,
} from './types.ts';
import type { RevisionCheck } from './view-revision.ts';

/**
 * Starts the declaration of an application. It connects to nothing.
 *
 * ```ts
 * export default defineApp({ name: 'shop', edition: 2027 })
 *   .queue('emails', { value: z.object({ to: z.email() }) })
 *   .worker('emails', (job) => send(job.value.to));
 * ```
 * @throws AppError `INVALID_CONFIG` for an invalid option, as does each further step
 */
export function defineApp(options: O.AppOptions): App<never> {
  return new App(newDeclaration(options), new Set(), new Set());
}

/** A declared application. Each step returns a new one, whose type has the resources `D` that are declared so far. */
export class App<in out D extends Declared> {
  /** The name of the application, with its prefix. */
  readonly name: string;
  /** Carries the types of the resources. It is never set. */
  declare readonly declared: D;
  /** @internal */
  readonly declaration: Declaration;
  /** @internal The variants that `startApp` is running. All steps from one `defineApp` share the set. */
  readonly tests: Set<Declaration>;
  /** @internal The open clients whose cluster comes from the environment. It is shared likewise. */
  readonly connections: Set<object>;

  /** @internal Use `defineApp`. */
  constructor(declaration: Declaration, tests: Set<Declaration>, connections: Set<object>) {
    this.connections = connections;
    this.name = declaration.options.name;
    this.declaration = declaration;
    this.tests = tests;
    // The CLI has its own copy of this class, so it cannot use `instanceof`.
    Object.defineProperty(this, Symbol.for('odradek.app'), { value: true });
  }

  /** Declares a topic with text keys and JSON values. */
  topic<
    N extends string,
    V,
    U extends EndUsers | undefined = undefined,
    C extends boolean = false,
    X extends boolean = false,
    I = V,
  >(
    name: N & NoInfer<Unused<D, N>>,
    options: O.TopicDeclaration<V, U, C, X, I>,
  ): App<
    | D
    | Declared<
        `${X extends true ? 'external ' : ''}${C extends true ? 'compacted' : 'topic'}`,
        N,
        V,
        U,
        string,
        unknown,
        unknown,
        Written<V, I>
      >
  > {
    return this.#with('topic', name, options);
  }

  /** Declares a job queue and its settings. */
  queue<N extends string, V, R = unknown, P = unknown, U extends EndUsers | undefined = undefined, I = V>(
    name: N & NoInfer<Unused<D, N>>,
    options: O.QueueDeclaration<V, R, P, U, I>,
  ): App<D | Declared<'queue', N, V, U, string, R, P, Written<V, I>>> {
    return this.#with('queue', name, options);
  }

  /** Declares a schedule, which adds a job at each tick. */
  schedule<Q extends NameOf<D, 'queue'>>(
    name: string,
    options: O.ScheduleDeclaration<Q, Named<D, Q>['written']>,
  ): App<D> {
    return this.#with('schedule', name, options);
  }

  /**
   * Captures a PostgreSQL table into the topic `name`. Views see a primary key of several columns as an object; state
   * it in `primaryKey` to get that type. A `key` template changes the keys of handles and pages, but not those in views.
   */
  table<
    N extends string,
    V,
    U extends EndUsers | undefined = undefined,
    const K extends (unknown extends V ? string : keyof V & string)[] = [never],
    T extends string = string,
  >(
    name: N & NoInfer<Unused<D, N>>,
    options: Omit<O.TableDeclaration<V, U>, 'primaryKey' | 'key'> &
      Partial<Record<'primaryKey', K> & Record<'key', T>>,
  ): App<
    | D
    | Declared<
        'table',
        N,
        V,
        U,
        K extends [string] ? string : Json<Pick<V, K[number] & keyof V>>,
        unknown,
        unknown,
        never,
        KeyOfTemplate<T>
      >
  > {
    return this.#with('table', name, options);
  }

  /** Lets database transactions write these topics and queues. Further calls add targets. */
  outbox<T extends NameOf<D, 'topic' | 'compacted'> = never, Q extends NameOf<D, 'queue'> = never>(
    options: O.OutboxDeclaration<T, Q>,
  ): App<D | Declared<'outbox topic', T> | Declared<'outbox queue', Q>> {
    return this.#with('outbox', this.name, options);
  }

  /**
   * Declares a view: a compacted topic that is kept equal to the table that `query` returns. The query receives the
   * earlier topics, tables and views, and the aggregates and windows of `odradek/streams`. It may be called repeatedly.
   */
  view<N extends string, V, K, U extends EndUsers | undefined = undefined>(
    name: N & NoInfer<Unused<D, N>>,
    query: (inputs: ViewInputs<D>, streams: typeof operators) => operators.Table<V, K>,
    options?: O.ViewDeclaration<U>,
  ): App<D | Declared<'view', N, Json<V>, U, string>> {
    return this.#with('view', name, { ...options, query });
  }

  /** Copies the records of a topic, or the current rows of a table or view, to a store. `name` is its default table or index. */
  sink<N extends string>(
    name: N & NoInfer<Unused<D, N>>,
    options: O.SinkDeclaration<NameOf<D, TopicKind | 'table' | 'view'>, NameOf<D, 'topic'>> & O.SomeStore,
  ): App<D | Declared<'sink', N>> {
    return this.#with('sink', name, options);
  }

  /** Declares the worker of a queue. */
  worker<Q extends NameOf<D, 'queue'>>(
    queue: Q,
    handler: NoInfer<Handler<D, Named<D, Q>>>,
    options?: O.WorkerDeclaration,
  ): App<D> {
    return this.#with('worker', queue, { ...options, handler });
  }

  /** Adds the steps of another file, which must continue from the same `defineApp`. Shared steps count once. */
  include<Other extends Declared>(other: App<Other>): App<D | Other> {
    if (other?.declaration?.options !== this.declaration.options)
      throw new AppError(
        'INVALID_CONFIG',
        'include: both parts must continue from the same call of defineApp',
      );
    const added = other.declaration.steps.filter((step) => !this.declaration.steps.includes(step));
    return new App(added.reduce(withStep, this.declaration), this.tests, this.connections);
  }

  /** Returns the declaration as plain data, without secrets. It calls the queries of the views to find their inputs. */
  describe(options?: CallOptions): Promise<AppModel> {
    const runtime = { clock: nodeClock, timers: nodeTimers };
    return bounded({ runtime }, options, () => modelOf(this.declaration));
  }

  /** @internal For `apply`. The CLI has its own copy of the library, which must not build the application's queries. */
  async viewRevisions(): Promise<RevisionCheck[]> {
    const views = stepsOf(this.declaration, 'view');
    if (views.length === 0) return [];
    const loaded = await import('./view-revision.ts');
    return views.map((view) => new loaded.ViewRevision(this.declaration, view));
  }

  /** Returns the config of the source, for functions such as `resyncSource`. Its `url` is empty if no database is set. */
  sourceConfig(): SourceConfig | undefined {
    return sourceConfigOf(this.declaration);
  }

  /** Returns the configs of the sinks, for functions such as `preview`. */
  sinkConfigs(): SinkConfig[] {
    return stepsOf(this.declaration, 'sink').map((step) => sinkConfigOf(this.declaration, step));
  }

  /** Returns the outbox of an open database transaction. It needs no connection to the cluster. */
  outboxOf(transaction: OutboxTransaction): AppOutbox<D> {
    return outboxOf(this.#current(), transaction);
  }

  /**
   * Returns the handles on a new client, which connects on its first request. Call it once, and reuse the result.
   * A write rejects with `NOT_APPLIED` if its topic or queue belongs to another application.
   */
  connect(options?: O.ConnectOptions): ConnectedApp<D> {
    const declaration = this.#current();
    const client = this.#clientOf(declaration, options);
    return {
      ...handlesOf<D>(declaration, client, declaration.testId ? undefined : ownerGuards(declaration, client)),
      close: ({ timeoutMs, signal } = {}) =>
        client.close({ signal, ...(timeoutMs !== undefined && { timeoutMs }) }),
      [Symbol.asyncDispose]: () => client.close(),
    };
  }

  /**
   * Runs the workers, the source, the views and the sinks in this process, and resolves once all have started.
   * Several processes share the work.
   * @throws AppError `NOT_APPLIED` if the cluster lacks a declared resource, `PART_FAILED` if a part cannot start
   */
  async run(options: AppRunOptions<NameOf<D, 'queue' | 'view' | 'sink'>> = {}): Promise<RunningApp<D>> {
    const declaration = this.#current();
    const { runApp } = await import('./run/run.ts');
    return runApp(declaration, this.#clientOf(declaration, options.client), options);
  }

  #clientOf(declaration: Declaration, options: O.ConnectOptions | undefined): Odradek<2027> {
    const client = clientOf(declaration, options);
    if (!declaration.testId && !options?.bootstrap) {
      this.connections.add(client);
      client.attach({ closed: false, close: async () => void this.connections.delete(client) });
    }
    return client;
  }

  #with<Next extends Declared>(kind: Step['kind'], name: string, options: object): App<Next> {
    return new App(
      withStep(this.declaration, prefixed(this.declaration, { kind, name, options: { ...options } } as Step)),
      this.tests,
      this.connections,
    );
  }

  /** During a test, the code under test uses the test's cluster and outbox table. */
  #current(): Declaration {
    const [test, another] = this.tests;
    if (another)
      throw new AppError(
        'INVALID_CONFIG',
        `several tests are running ${this.name} in this process; use the handles that startApp returns, or stop each test's application before the next starts`,
      );
    return { ...(test ?? this.declaration), steps: this.declaration.steps };
  }
}
