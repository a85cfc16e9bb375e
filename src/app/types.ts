/** The types of the handles, and of a running application. */

import type {
  ConsumerOptions,
  CurrentRecord,
  LookupOptions,
  Odradek,
  ProducerRecord,
  RecordMetadata,
  SendOptions,
  SubscribeOptions,
  Subscription,
  Table,
  TableOptions,
} from '../client/node.ts';
import type { OutboxRecord, OutboxTransaction } from '../connectors/outbox/index.ts';
import type { SinkConfig } from '../connectors/sinks/config.ts';
import type { SourceConfig } from '../connectors/sources/config.ts';
import type { Consumer } from '../core/client/consumer/consumer.ts';
import type { Declared, Json, Named, NameOf, OfKind } from '../core/client/declared.ts';
import type { Transaction } from '../core/client/producer/transactional-producer.ts';
import type { CallOptions } from '../core/client/waiting.ts';
import type { Meter } from '../core/platform/ports.ts';
import type { JobOptions } from '../queues/client/adding/add-types.ts';
import type { Queue } from '../queues/client/queue.ts';
import type { Job, JobPriority, WorkerJobContext } from '../queues/client/types.ts';
import type { Stream, Table as StreamTable } from '../streams/dsl/api.ts';
import type { AppModel } from './model.ts';
import type { ConnectOptions } from './options.ts';
import type { RevisionCheck } from './view-revision.ts';

/** The kinds of declared topics. */
export type TopicKind = 'topic' | 'compacted' | 'external topic' | 'external compacted';

/** Rejects a name that one of the resources `D` has. Computed names are checked only at run time. */
export type Unused<D extends Declared, Name> = string extends D['name']
  ? unknown
  : Name extends D['name']
    ? Record<'the name is already declared', Name>
    : unknown;

/** The keys that a template such as `{customer}/{id}` yields. */
export type KeyOfTemplate<T extends string> = T extends `${infer Before}{${string}}${infer After}`
  ? `${Before}${string}${KeyOfTemplate<After>}`
  : T;

/** The output `V` of a schema, in which the fields that its `Input` may omit are optional. */
export type Written<V, Input> = unknown extends Input
  ? V
  : [Input] extends [Shape<V>]
    ? V
    : V | (Input & Sparse<V>);

/** Any value with the required fields of `V`. */
export type Shape<V> = V extends Date
  ? unknown
  : V extends object
    ? { [K in keyof V]: Shape<V[K]> }
    : unknown;

/** `V` with optional fields at any depth. */
export type Sparse<V> = V extends Date ? V : { [K in keyof V]?: Sparse<V[K]> | undefined };

/** A queue that also accepts jobs of the type `W`, without the fields that have defaults. */
export type QueueHandle<V, R, W> = [W] extends [V]
  ? Queue<V, R>
  : Queue<V, R> & Pick<Queue<W, R>, 'add' | 'addMany' | 'addFlow' | 'addChildren' | 'request' | 'schedule'>;

/** Reads a topic, table or view with the client's own objects. Keys are text. */
export interface Reader<V, Key extends string = string> {
  /** Returns the newest record of a key, as `client.get` does. */
  get(
    key: Key,
    options?: Omit<LookupOptions<string, V>, 'key' | 'value'>,
  ): Promise<CurrentRecord<string, V> | undefined>;
  /** Returns a live map of the newest value of each key, as `client.table` does. */
  table(options?: Omit<TableOptions<V>, 'value'>): Table<V>;
  /** Follows the records, as `client.subscribe` does. */
  subscribe(options?: Omit<SubscribeOptions<string, V>, 'key' | 'value'>): Subscription<string, V>;
  /** Returns a consumer that has subscribed as a member of `group`. `apply` grants the groups `APPLICATION.*`. */
  consumer(
    options: Omit<ConsumerOptions<string, V>, 'key' | 'value'> & Record<'group', string>,
  ): Consumer<string, V>;
}

/** The options of a topic's `send`. */
export interface TopicSendOptions extends SendOptions {
  /** Sends the record in this transaction, such as that of a job. */
  readonly transaction?: Transaction;
}

/** Reads and writes a topic. */
export interface TopicHandle<V, W = V> extends Reader<V> {
  /** Sends a record, as `producer.send` does. An invalid value is rejected with `SERIALIZATION_FAILED`. */
  send(record: Omit<ProducerRecord<string, W>, 'topic'>, options?: TopicSendOptions): Promise<RecordMetadata>;
}

/** The outbox of one database transaction. Its calls reject an invalid value with `INVALID_VALUE`. */
export interface AppOutbox<D extends Declared> {
  /** Sends a record if the transaction commits. */
  send<N extends NameOf<D, 'outbox topic'>>(
    record: Omit<OutboxRecord, 'topic' | 'value'> &
      Record<'topic', N> &
      Record<'value', Named<D, N>['written'] | null>,
  ): Promise<void>;
  /** Adds a job if the transaction commits. */
  add<N extends NameOf<D, 'outbox queue'>>(
    queue: N,
    value: Named<D, N>['written'],
    options?: JobOptions<JobPriority | number>,
  ): Promise<void>;
  /** Like `add`, but tracks the job, and returns a receipt for `queue.waitForJob`. */
  addWithReceipt<N extends NameOf<D, 'outbox queue'>>(
    queue: N,
    value: Named<D, N>['written'],
    options?: Omit<JobOptions<JobPriority | number>, 'deduplication' | 'id' | 'deduplicationMs'>,
  ): Promise<string>;
}

/** The resources of an application, on one client. */
export interface Handles<D extends Declared> {
  /** The client, for everything that is not declared. */
  readonly client: Odradek<2027>;
  /** The topics, by name. External ones can only be read. */
  readonly topics: {
    readonly [R in OfKind<D, TopicKind> as R['name']]: R['kind'] extends `external ${string}`
      ? Reader<R['value']>
      : TopicHandle<R['value'], R['written']>;
  };
  /** The queues, by name. */
  readonly queues: {
    readonly [R in OfKind<D, 'queue'> as R['name']]: QueueHandle<R['value'], Json<R['result']>, R['written']>;
  };
  /** The captured tables, by name. */
  readonly tables: { readonly [R in OfKind<D, 'table'> as R['name']]: Reader<R['value'], R['recordKey']> };
  /** The views, by name. */
  readonly views: { readonly [R in OfKind<D, 'view'> as R['name']]: Reader<R['value']> };
  /** Returns the outbox of an open database transaction. */
  outboxOf(transaction: OutboxTransaction): AppOutbox<D>;
}

/** The result of `app.connect()`. */
export interface ConnectedApp<D extends Declared = never> extends Handles<D> {
  /** Shuts down gracefully, and closes the client. `timeoutMs` limits the whole shutdown. */
  close(options?: CallOptions): Promise<void>;
  /** Shuts down at the end of an `await using` scope. */
  [Symbol.asyncDispose](): Promise<void>;
}

/** What a view can read: each earlier topic as a stream, and each compacted topic, table and view as a table. */
export type ViewInputs<D extends Declared> = {
  readonly [R in OfKind<D, TopicKind | 'table' | 'view'> as R['name']]: R['kind'] extends
    | 'topic'
    | 'external topic'
    ? Stream<R['value']>
    : StreamTable<R['value'], R['key']>;
};

/** The second argument of a declared worker's handler. */
export interface AppJobContext<D extends Declared, V, P>
  extends Omit<WorkerJobContext, 'progress' | 'update'> {
  /** The handles of the application. */
  readonly app: Handles<D>;
  /** Stores the progress of a tracked job. An invalid value throws at once, so the call need not be awaited. */
  readonly progress: (value: P, options?: CallOptions) => Promise<void>;
  /** Replaces the value of a tracked job for its later attempts. */
  readonly update: (value: V, options?: CallOptions) => Promise<void>;
}

/** The handler of the queue `Q` among the resources `D`. */
export type Handler<D extends Declared, Q extends Declared> = (
  job: Job<Q['value']>,
  context: AppJobContext<D, Q['value'], Q['progress']>,
) => Q['result'] | Promise<Q['result']>;

/** The type of a handler in a file of its own: `HandlerOf<typeof resources, 'invoices'>`. */
export type HandlerOf<
  A extends Record<'declared', Declared>,
  N extends NameOf<A['declared'], 'queue'>,
> = Handler<A['declared'], Named<A['declared'], N>>;

/** The options of `app.run`. */
export interface AppRunOptions<Name = string> {
  /** The parts to run, by kind or by the name of their queue, view or sink. By default, all run. */
  readonly only?: readonly ('workers' | 'source' | 'views' | 'sinks' | Name)[] | undefined;
  /** Starts a graceful shutdown. During the start, it makes `run` reject with `ABORTED`. */
  readonly signal?: AbortSignal | undefined;
  /** Limits the start: `run` then stops all parts, and rejects with `TIMED_OUT`. */
  readonly timeoutMs?: number | undefined;
  /** Overrides the declared client options. All parts log to its `logger`. */
  readonly client?: ConnectOptions | undefined;
  /** Receives the metrics of the source and the sinks. */
  readonly meter?: Meter | undefined;
}

/** The state of one part in this process. */
export interface PartHealth {
  /** The kind of part. */
  readonly kind: 'worker' | 'source' | 'view' | 'sink';
  /** The name of its queue, view or sink. The source has that of the application. */
  readonly name: string;
  /** A `standby` source waits for another instance to stop, and a `standby` view for those of another version. */
  readonly state: 'starting' | 'running' | 'standby' | 'retrying' | 'failed' | 'stopped';
  /** The reason for which the part waits, retries or has failed. After 10 s of retries, its state is `retrying`. */
  readonly problem?: string;
}

/** The result of `running.health()`. */
export interface AppHealth {
  /** True if the cluster is reachable, each part is running or a standby, and no shutdown has begun. */
  readonly ok: boolean;
  /** The state of the client. */
  readonly connection: 'connecting' | 'ready' | 'unavailable' | 'closed';
  /** The parts that this process runs. */
  readonly parts: readonly PartHealth[];
}

/** The result of `app.run()`. */
export interface RunningApp<D extends Declared = never> extends ConnectedApp<D> {
  /** Resolves after a shutdown. Rejects with `PART_FAILED` once a part has failed permanently; the others run until `close`. */
  readonly done: Promise<void>;
  /** Returns the state of all parts, without a request. */
  health(): AppHealth;
}

/** An application with any resources, as a tool sees it. */
export interface AnyApp {
  /** The name of the application. */
  readonly name: string;
  /** See `App.describe`. */
  describe(options?: CallOptions): Promise<AppModel>;
  /** @internal See `App.viewRevisions`. An application of release 1.0.0 lacks it. */
  viewRevisions?(): Promise<RevisionCheck[]>;
  /** See `App.sourceConfig`. */
  sourceConfig(): SourceConfig | undefined;
  /** See `App.sinkConfigs`. */
  sinkConfigs(): SinkConfig[];
  /** See `App.run`. */
  run(options?: AppRunOptions): Promise<Pick<RunningApp, 'client' | 'done' | 'health' | 'close'>>;
}
