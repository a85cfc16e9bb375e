/** The contract between a topology, which is synchronous, and the runtime or test driver that runs it. */

import type { Isolate } from '../../core/platform/ports.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { Semantics } from '../admin/streams-semantics.ts';
import type { ProcessingError } from '../errors.ts';
import type { MemoryBudget, StoreBackend } from '../state/backend.ts';
import type { Anomaly } from './anomalies.ts';
import type { ProgressTable } from './progress-table.ts';
import type { RawRecord } from './raw-record.ts';
import type { Route } from './route.ts';
import type { InputTime, TaskCuts } from './time.ts';

export type { RawRecord };

/** A topic that the application owns. */
export interface InternalTopic {
  readonly name: string;
  /** The partition count, or undefined if the group coordinator derives it. */
  readonly partitions?: number | undefined;
  readonly configs: Readonly<Record<string, string>>;
}

/** Selects one key, or the keys with `from <= key < to`. */
export interface StoreQuery {
  readonly key?: string | undefined;
  readonly from?: string | undefined;
  readonly to?: string | undefined;
  readonly limit: number;
}

/** An entry of a state store. */
export interface StoreRow<V = unknown> {
  /** The record key. */
  readonly key: string;
  /** The current value. */
  readonly value: V;
  /** The event time of the value, in milliseconds since the epoch. */
  readonly timestamp: number;
  /** The start of the window, if the store is windowed. */
  readonly start?: number;
  /** The end of the window, if the store is windowed. */
  readonly end?: number;
}

export interface StoreSpec {
  readonly name: string;
  /** Describes the layout of the state. State that was written under another signature is unusable. */
  readonly signature: string;
  readonly changelog: InternalTopic;
  /** Identifies the state in commits, if the name does not. */
  readonly id?: string;
  /** Set if the store is computed from tables, so it may start empty. With `outdated`, it may also have missed changes. */
  readonly refills?: 'empty' | 'outdated';
  /** True for the memory of an output. Two of them with the same signature write the same rows. */
  readonly isOutput?: boolean;
  /** Reads committed rows in key order. The internal stores of joins have no such method. */
  readonly query?: (backend: StoreBackend, query: StoreQuery) => StoreRow[];
}

/** A table that every instance loads in full from its topic. It has no changelog. */
export interface GlobalTableSpec {
  readonly name: string;
  readonly topic: string;
  /** Returns a promise if a deserializer must load a schema before `apply`. */
  prepare(record: RawRecord): Promise<unknown> | undefined;
  /** @throws ProcessingError if the record cannot be decoded */
  apply(backend: StoreBackend, record: RawRecord): void;
  query(backend: StoreBackend, query: StoreQuery): StoreRow[];
}

/** A partitioned table that is read from a topic. Its methods return keys in one form, so that they can be compared. */
export interface TableInput {
  /** The name of its store. */
  readonly name: string;
  readonly topic: string;
  readonly changelog: string;
  /** Set if the records pass through this topic on their way to the store. */
  readonly repartitionTopic: string | undefined;
  /** True if a key is the text of a record key, so that a tombstone can be made from it. */
  readonly hasTextKeys: boolean;
  /** Returns a promise if a deserializer must load a schema before `keyOf`. */
  prepare(record: RawRecord): Promise<unknown> | undefined;
  keyOf(record: RawRecord): string | undefined;
  /** Decodes a record of the repartition topic. A deletion has no timestamp. */
  changeOf(record: RawRecord): [key: string, timestamp: number | null] | undefined;
  /** Returns the wanted keys whose records a row of the changelog holds. */
  keysOfRow(
    id: string,
    value: Uint8Array,
    isWanted: (key: string) => boolean,
  ): [key: string, timestamp: number][];
}

/** Where the records of a store come from. */
export interface Lineage {
  readonly store: string;
  /** True if the store is computed from tables, so it need not have seen their input. */
  readonly isRefilled: boolean;
  /** Describes the inputs of the store. It ends at the nearest stores, and omits the stateless steps of streams. */
  readonly inputs: string;
  /** The topics whose records reach the store, including repartition topics. */
  readonly topics: ReadonlySet<string>;
  /** The stores whose old values this one subtracts. It is wrong unless it has seen each of their changes. */
  readonly subtracts: readonly string[];
  /** The stores of the tables that this one joins. It can be empty although they have rows. */
  readonly joins: readonly string[];
}

/** Operators that are connected without a topic between them. Each partition number is one task. */
export interface Subtopology {
  /** The name of its first input topic, which unrelated changes to the topology leave alone. */
  readonly id: string;
  readonly sourceTopics: readonly string[];
  readonly repartitionSourceTopics: readonly InternalTopic[];
  readonly repartitionSinkTopics: readonly string[];
  readonly sinkTopics: readonly string[];
  /** The sink topics whose watermarks the application publishes. */
  readonly promisedTopics: readonly string[];
  /** The inputs that feed tables. They go first among records with equal timestamps. */
  readonly tableTopics: readonly string[];
  readonly tables: readonly TableInput[];
  /** Disjoint sets of input topics that must have equal partition counts. */
  readonly copartitionGroups: readonly (readonly string[])[];
  readonly stores: readonly StoreSpec[];
  /** The stores that its records reach, in this subtopology or behind a repartition. */
  readonly feeds: readonly Lineage[];
  /** Creates a task over backends that are fully restored. */
  createTask(host: TaskHost): Task;
}

/** The options `views` and `consistent`, with their defaults. `consistent` implies `views`. */
export interface ViewMode {
  readonly views: boolean;
  readonly consistent: boolean;
}

/** The version of a declared view's query, which its commits record. */
export interface Revision {
  readonly text: string;
  /** The digest of the code, if the text is an older and weaker one. */
  readonly digest?: string | undefined;
}

export interface Topology extends ViewMode {
  readonly revision?: Revision | undefined;
  readonly applicationId: string;
  readonly subtopologies: readonly Subtopology[];
  readonly globalTables: readonly GlobalTableSpec[];
  /** True if any task sends watermarks to another. */
  readonly hasWatermarks: boolean;
  /** The names of the operators whose results depend on an order of arrival that differs between runs. */
  readonly unordered: readonly string[];
  /** The names of the joins whose stream cannot wait for their table. */
  readonly racingJoins: readonly string[];
  /** The repartition topics that the edition has added, so that the stream of a join can wait. */
  readonly waitingTopics: readonly string[];
  /** Returns the topology without some `waitingTopics`. This one must no longer be used. */
  without(topics: readonly string[]): Topology;
  /** The output topics of tables. */
  readonly tableOutputs: readonly string[];
  /** True if a function computes a table from another, so that an edit changes the results of stored rows. */
  readonly queriesTables: boolean;
  /** True if a schema serde takes `logicalTypes` from the client's edition. */
  readonly inheritsLogicalTypes: boolean;
  /** The output topics that may receive the keys of windows. */
  readonly windowTopics: readonly string[];
  /** Lets the serializers of the output topics load their schemas. */
  prepare(): Promise<void>;
}

/** A request to read an output topic, once it reflects all records that have entered a route. */
export interface OutputRead {
  readonly topic: string;
  /** The memory of the output. */
  readonly store: string;
  readonly route: Route;
  /** Set if the output withholds its rows. Once the route is processed, this is called until it has written them all. */
  readonly publish?: (() => boolean) | undefined;
  /** Receives the committed records of each partition in order. After a failure, they start again. */
  visit(record: RawRecord): void;
  end(): void;
}

/** What the views of a task need from its surroundings. */
export interface ViewHost {
  /** The option `views`. */
  readonly isOn: boolean;
  readonly stopsOnError: boolean;
  /** True if the stored results are those of the current functions, so that no row must be evaluated again. */
  readonly isUnchanged?: boolean;
  /** Notes that a scan of stored rows is needed. Returns a function to call at its end. */
  beginScan?(): () => void;
  /** Returns a word that is the same in all tasks, and changes when the application is reset. */
  generationOf(store: string): string;
  /** False if the task has last run without this store. */
  isCurrent(store: string): boolean;
  /** Returns a function that cancels the request. */
  readOutput(read: OutputRead): () => void;
}

/** What a task needs from its surroundings. An exception from any method is fatal to the task. */
export interface TaskHost {
  readonly partition: number;
  readonly semantics: Semantics;
  readonly views: ViewHost;
  readonly budget: MemoryBudget;
  /** The topics of which the task has a partition, with the clocks that were saved with their offsets. */
  readonly inputs: ReadonlyMap<string, string | undefined>;
  /** True if the task has run under a release without watermarks since the application was last reset. */
  readonly isMigrated: boolean;
  readonly timestampAheadMsMax: number;
  /** Returns the partition count of a topic that the task reads or writes. */
  readonly partitionCount: (topic: string) => number;
  /** With `views`, what the writers of the source topics have published. */
  readonly progress?: ProgressTable | undefined;
  /** Publishes the watermark of one of the `promisedTopics` with the next commit. */
  readonly promise?: ((topic: string, time: number) => void) | undefined;
  /** True if the task's turn is over. */
  shouldYield(): boolean;
  /**
   * True if the task has processed every record that entered the route before the wall-clock time `sinceMs`.
   * If that is not known yet, the host finds out and ticks the task.
   */
  isCaughtUp(route: Route, sinceMs: number): boolean;
  /** In a consistent application: true while the tables of the task are in a state that the database had. */
  readonly isAtCut?: () => boolean;
  /** Returns this partition of a store, or a global table. */
  backend(store: string): StoreBackend;
  wallMs(): number;
  /** Writes a record. Without `partition`, the default partitioner applies. The timestamp may have a fraction. */
  send(
    topic: string,
    key: Uint8Array | null,
    value: Uint8Array | null,
    timestamp: number,
    headers: readonly RecordHeader[],
    partition?: number,
  ): void;
  /** Applies the error policy: throws to stop, or returns to continue. `record` is the dead letter. */
  fail(error: ProcessingError, record: RawRecord): void;
  /** Counts a record that an operator has ignored or could not fully use. `details` go into the warning. */
  dropped(reason: Anomaly, operator: string, details?: object): void;
  /** Reports that an asynchronous call has settled, so `resume` has work to do. */
  wake(): void;
  /** If the client traces, calls `action` in the trace context of these headers. */
  readonly inTrace?: ((headers: readonly RecordHeader[], action: () => void) => void) | undefined;
  /** Calls `action` in an async context of its own, on platforms that have one. */
  readonly isolate?: Isolate | undefined;
}

/** One partition of a subtopology. After an exception or an aborted transaction, close it and create another. */
export interface Task {
  /** The number of records inside `mapAsync` operators. */
  readonly pending: number;
  /** True while a `mapAsync` operator is full. Do not call `process` then. */
  readonly blocked: boolean;
  /** The number of records that have left `mapAsync` and `coalesce`. */
  readonly released: number;
  /** The clocks of each input topic. */
  readonly times: ReadonlyMap<string, InputTime>;
  /** Set in a consistent application. */
  readonly cuts?: TaskCuts;
  /** The number of keys changed since the last flush. */
  readonly dirtyKeys: number;
  /** Returns a promise if a deserializer must load a schema before it can decode the record. */
  prepare(record: RawRecord): Promise<unknown> | undefined;
  /**
   * Moves the clock of an input to its next record, and returns the event time of that record, or -1 if it has none.
   * Call it once for each record, and then `advance`. `process` reuses the decoded record.
   */
  peek(record: RawRecord): number;
  /** Closes windows and fires timers that are due. Do not call `process` until it has returned true. */
  advance(): boolean;
  /** Returns false for a watermark. */
  process(record: RawRecord): boolean;
  /** Re-evaluates stored rows for one turn, and returns false if some are left. Call it only when `process` may be called. */
  refresh(): boolean;
  /** Forwards the settled results of `mapAsync` in input order. */
  resume(): void;
  /** Makes the next `advance` fire wall-clock timers and close idle windows. */
  tick(): void;
  /**
   * Sends held results, then watermarks if `withWatermarks`, then changelog records. Returns false, before any
   * watermark, while records are pending: wait for `wake`, call `resume` and try again.
   * @throws StateLimitError
   */
  flush(withWatermarks: boolean): boolean;
  /** Writes the flushed changes to the backends. Call it when their transaction has committed. */
  committed(): void;
  /** Discards uncommitted state and cancels asynchronous calls. The backends stay valid. */
  close(): void;
}
