/** The events, counters and log lines of an instance. */

import type { ClientRuntime } from '../../core/client/cluster/rpc.ts';
import { Emitter } from '../../core/client/emitter.ts';
import type { ProcessingError } from '../errors.ts';
import { ANOMALIES, type Anomaly, noRecordCounts, type RecordCounts } from '../topology/anomalies.ts';

/** The state of an instance. It is `running` once all of its active tasks process records. */
export type StreamsState = 'created' | 'starting' | 'restoring' | 'running' | 'stopped';

/** The events of `app.on()`. */
export type StreamsEvents = {
  /** The state of the instance has changed. */
  state: {
    /** The new state. */
    readonly state: StreamsState;
  };
  /** The instance has applied an assignment. */
  assigned: {
    /** All tasks that it now has. */
    readonly tasks: readonly TaskMetrics[];
  };
  /** A store or global table is loading. Emitted at the start, every second, and at the end. */
  restore: {
    /** The name of the store. */
    readonly store: string;
    /** The partition of the store. */
    readonly partition: number;
    /** The changelog offset that has been reached. */
    readonly offset: number;
    /** The offset at which the restore is complete. */
    readonly endOffset: number;
  };
  /** A transaction has committed. */
  commit: {
    /** The number of input records that it covers. */
    readonly records: number;
    /** The duration of the commit, in milliseconds. */
    readonly durationMs: number;
  };
  /** The instance has discarded its uncommitted work, and continues from its last commit. */
  recovery: {
    /** The cause. */
    readonly error: Error;
  };
  /** A record was skipped or sent to the dead letter topic. The event may repeat after a recovery. */
  recordFailed: {
    /** The cause, with topic, partition and offset. */
    readonly error: ProcessingError;
  };
};

/** The progress of a task of a consistent application. */
export interface ViewMetrics {
  /** The commit time of the state that the task's outputs show, in milliseconds since the epoch. Undefined before the first. */
  readonly time: number | undefined;
  /** The milliseconds since the task last advanced. The watermarks of an idle source keep it near 1,000 or below. */
  readonly stalledMs: number;
  /** The input topic that is furthest behind. */
  readonly slowestInput: string;
  /** The number of records that wait in the task's stores for a slower input. */
  readonly buffered: number;
}

/** The progress of one task. */
export interface TaskMetrics {
  /** The subtopology and the partition, such as `flights_3`. */
  readonly id: string;
  /** Only an active task processes records. The others follow its changelogs. */
  readonly role: 'active' | 'standby' | 'warmup';
  /** The number of input offsets left to process, or undefined until the task has fetched its inputs. */
  readonly lag: number | undefined;
  /** The lowest event time of the inputs that feed time-based operators, or undefined while one of them has none. */
  readonly eventTime?: number | undefined;
  /** True until a task that has started has re-evaluated its tables, and compared them with their output topics. */
  readonly isRefreshing?: boolean;
  /** The progress of an active task of a consistent application. */
  readonly view?: ViewMetrics;
  /** The number of changelog offsets left to restore, or undefined while it is unknown. */
  readonly restoreLag: number | undefined;
}

/** The result of `app.metrics()`. */
export interface StreamsMetrics extends RecordCounts {
  /** The state of the instance. */
  state: StreamsState;
  /** The records of source and repartition topics whose results have been committed. */
  recordsProcessed: number;
  /** The records loaded from changelogs and global tables. */
  recordsRestored: number;
  /** The records that were skipped or sent to the dead letter topic. */
  recordsFailed: number;
  /** The number of committed transactions. */
  commits: number;
  /** The number of `recovery` events. */
  recoveries: number;
  /** The requests to this instance's query endpoint that were unauthenticated or invalid. */
  queriesRejected: number;
  /** The estimated size of the state in memory, which `stateBytesMax` limits. */
  stateBytes: number;
  /** The size of the files of `onDisk()`. It is absent with another storage. */
  stateDiskBytes?: number;
  /** The tasks of this instance. */
  tasks: TaskMetrics[];
}

const WARNING_INTERVAL_MS = 10_000;

export class Telemetry {
  readonly events: Emitter<StreamsEvents>;
  readonly counts = {
    recordsProcessed: 0,
    recordsRestored: 0,
    recordsFailed: 0,
    ...noRecordCounts(),
    commits: 0,
    recoveries: 0,
    queriesRejected: 0,
  };
  state: StreamsState = 'created';
  readonly #runtime: ClientRuntime;
  readonly #applicationId: string;
  readonly #warnings = new Map<string, { readonly untilMs: number; suppressed: number; fields: object }>();

  constructor(runtime: ClientRuntime, applicationId: string) {
    this.#runtime = runtime;
    this.#applicationId = applicationId;
    this.events = new Emitter(runtime.warnings);
  }

  setState(state: StreamsState): void {
    if (state === this.state) return;
    this.state = state;
    if (state === 'stopped') this.flushWarnings(Number.POSITIVE_INFINITY);
    this.info({ state }, 'The application changed its state');
    this.events.emit('state', { state });
  }

  countAnomaly(reason: Anomaly, operator: string, details?: object): void {
    const { counter, warning } = ANOMALIES[reason];
    const count = counter && { [counter]: ++this.counts[counter] };
    if (warning) this.warn({ reason, operator, ...details, ...count }, warning);
  }

  info(fields: object, message: string): void {
    this.#runtime.logger.info({ applicationId: this.#applicationId, ...fields }, message);
  }

  /** Logs a rate-limited warning, to the console if the client has no logger. `message` must be a constant. */
  warn(fields: object, message: string): void {
    const nowMs = this.#runtime.realTime.clock.monotonicMs();
    const last = this.#warnings.get(message);
    if (last && nowMs < last.untilMs) {
      last.suppressed++;
      last.fields = fields;
    } else this.#log(fields, message, last?.suppressed ?? 0);
  }

  /** Logs the last suppressed warning of each interval that ends by `nowMs`. Otherwise a burst would look like one record. */
  flushWarnings(nowMs: number): void {
    for (const [message, { untilMs, suppressed, fields }] of this.#warnings)
      if (suppressed > 0 && untilMs <= nowMs) this.#log(fields, message, suppressed - 1);
  }

  #log(fields: object, message: string, suppressed: number): void {
    const untilMs = this.#runtime.realTime.clock.monotonicMs() + WARNING_INTERVAL_MS;
    this.#warnings.set(message, { untilMs, suppressed: 0, fields });
    const repeats = suppressed > 0 ? { suppressed } : {};
    this.#runtime.warnings.warn({ applicationId: this.#applicationId, ...fields, ...repeats }, message);
  }
}
