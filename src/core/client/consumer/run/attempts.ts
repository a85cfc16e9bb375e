/** Calls the handler of `consumer.run`, and decides what follows a failure: a retry, a dead letter or the end of the run. */

import { asError } from '../../../platform/as-error.ts';
import { backoffMs } from '../../../platform/time/retry.ts';
import type { Cluster } from '../../cluster/cluster.ts';
import { ClientError, isUnrecoverable } from '../../errors.ts';
import type { TopicPartition } from '../../topic-partition.ts';
import type { ConsumerTracer } from '../../tracing.ts';
import type { ConsumerRecord, ConsumerSettings } from '../options.ts';
import type { ConsumerTelemetry } from '../stats.ts';
import { DeadLetterTopic } from './dead-letters.ts';
import type { CallOutput, OutputRecord } from './output.ts';
import type { OutputCommitter } from './output-committer.ts';
import type { Call, Task } from './partition-tasks.ts';
import { type RunSettings, retryDelayMs } from './settings.ts';

type AnyRecord = ConsumerRecord<unknown, unknown>;

/** A handler of any kind. It gets a record or a batch, and the context that the options of `run` imply. */
export type Handler = (input: AnyRecord | AnyRecord[], context: object) => unknown;

export interface AttemptHost {
  readonly cluster: Cluster;
  readonly settings: ConsumerSettings;
  readonly telemetry: ConsumerTelemetry;
  readonly tracer: ConsumerTracer | undefined;
}

const WRITE_BACKOFF_MS = { min: 1_000, max: 30_000 };

/** The second argument of a handler. A getter in an object literal would cost a third of the loop's throughput. */
class Context {
  /** An own property, so that a copy of the context has the signal too. */
  static readonly #signal: PropertyDescriptor = {
    enumerable: true,
    get(this: Context) {
      return this.#call.signal;
    },
  };
  readonly attempt: number;
  readonly #call: Call;

  constructor(call: Call, attempt: number) {
    this.#call = call;
    this.attempt = attempt;
    Object.defineProperty(this, 'signal', Context.#signal);
  }
}

export class Attempts {
  readonly #host: AttemptHost;
  readonly #settings: RunSettings;
  readonly #handler: Handler;
  readonly #committer: OutputCommitter | undefined;
  readonly #deadLetters: DeadLetterTopic | undefined;
  /** The output of the calls that have ended and are about to be marked as handled. */
  readonly #outputs = new WeakMap<Call, readonly OutputRecord[]>();
  /** True once a handler has taken `finish` from its context. */
  #usesFinish = false;

  constructor(
    host: AttemptHost,
    settings: RunSettings,
    handler: Handler,
    committer: OutputCommitter | undefined,
  ) {
    const { cluster, tracer } = host;
    const { deadLetterTopic } = settings;
    this.#host = host;
    this.#settings = settings;
    this.#committer = committer;
    if (deadLetterTopic)
      this.#deadLetters = new DeadLetterTopic(cluster, deadLetterTopic, host.settings.group);
    // The span of a batch continues the trace of its first record.
    const traced: Handler = tracer
      ? (input, context) => tracer.process([input].flat()[0] as AnyRecord, () => handler(input, context))
      : handler;
    // A handler starts when another one ends, and must not inherit its async context.
    const isolate = cluster.runtime.captureContext?.();
    this.#handler = isolate ? (input, context) => isolate(() => traced(input, context)) : traced;
  }

  /** True if a record of this partition can become a dead letter. One of the dead letter topic would circle forever. */
  canBury({ topic }: TopicPartition): boolean {
    return this.#deadLetters !== undefined && this.#deadLetters.name !== topic;
  }

  /** Calls the handler, or writes a dead letter. The caller awaits the result, and reports how that ends. */
  start(call: Call): unknown {
    const first = call.tasks[0] as Task;
    if (first.death) return this.#bury(call, first, first.death.error);
    return this.#committer
      ? this.#callWithOutput(call, this.#committer.newOutput())
      : this.#call(call, undefined);
  }

  #call(call: Call, output: CallOutput | undefined): unknown {
    const { tasks } = call;
    const first = tasks[0] as Task;
    const context = new Context(call, first.failures + 1);
    if (output) Object.assign(context, { tx: output.tx });
    if (!this.#settings.batch) return this.#handler(first.record as AnyRecord, context);
    const finish = (records: AnyRecord | readonly AnyRecord[]) => this.#finish(call, records);
    const get = () => {
      this.#usesFinish = !output;
      return finish;
    };
    Object.defineProperty(context, 'finish', { enumerable: true, get });
    return this.#handler(
      tasks.map(({ record }) => record as AnyRecord),
      context,
    );
  }

  async #callWithOutput(call: Call, output: CallOutput): Promise<void> {
    let failure: Error | undefined;
    try {
      await this.#call(call, output);
    } finally {
      call.hasEnded = true;
      failure = await output.end();
    }
    if (failure) throw failure;
    this.#outputs.set(call, output.take());
  }

  #finish(call: Call, records: AnyRecord | readonly AnyRecord[]): void {
    const { tasks } = call;
    const { partition } = tasks[0] as Task;
    const invalid = (why: string) => new ClientError('INVALID_STATE', `finish: ${why}`);
    if (this.#committer)
      throw invalid('a batch commits together with all its output, so it cannot finish in parts');
    if (call.hasEnded || partition.isAbandoned) throw invalid('the handler or its assignment has ended');
    call.finished ??= new Set();
    for (const record of [records].flat()) {
      const isOwn = record?.topic === partition.state.topic && record.partition === partition.state.partition;
      const isIt = (task: Task | undefined) => isOwn && task?.offset === record.offset;
      const index = isIt(tasks[call.finished.size]) ? call.finished.size : tasks.findIndex(isIt);
      if (index < 0) throw invalid('the record is not in this batch');
      call.finished.add(index);
    }
    call.progressAtMs = this.#host.cluster.runtime.realTime.clock.monotonicMs();
    let count = call.handled;
    while (call.finished.has(count)) count++;
    if (count > call.handled) this.#onHandled(call, count, undefined);
  }

  /**
   * Returns the rest of a batch that the handler has left early.
   *
   * @throws ClientError `INVALID_STATE` if it has passed over a record, which is a failed attempt at that record
   */
  onReturned(call: Call): readonly Task[] | undefined {
    const { tasks, finished, handled } = call;
    const { partition, death } = tasks[0] as Task;
    call.hasEnded = true;
    // A handler may return early when its signal fires, so that return does not count as success.
    if (partition.isAbandoned || handled === tasks.length) return undefined;
    // A handler that marks its records may also leave at a shutdown, even before its first one.
    if (this.#usesFinish && partition.phase !== 'active' && !death) return undefined;
    if (finished === undefined) {
      this.#onHandled(call, tasks.length, this.#committer && this.#outputs.get(call));
      return undefined;
    }
    if (handled > 0 && finished.size === handled) return tasks.slice(handled);
    const at = `${partition.state.name} at offset ${tasks[handled]?.offset}`;
    throw new ClientError(
      'INVALID_STATE',
      `the handler returned without passing the record of ${at} to finish`,
    );
  }

  #onHandled(call: Call, count: number, output: readonly OutputRecord[] | undefined): void {
    const first = call.tasks[0] as Task;
    first.partition.onHandled(call, count, output);
    if (!this.#committer) this.onFinished(first.death ? [first] : undefined);
    else if (first.partition.hasOutput) this.#committer.wake();
  }

  /** Notes that records are finished, and reports those among `tasks` that have become dead letters. */
  onFinished(tasks: readonly Task[] | undefined): void {
    const { cluster, telemetry, settings } = this.#host;
    if (tasks?.length !== 0) telemetry.progress.atMs = cluster.runtime.realTime.clock.monotonicMs();
    for (const { death, offset, partition: owner } of tasks ?? []) {
      if (!death) continue;
      const { topic, partition } = owner.state;
      const { error } = death;
      telemetry.stats.deadLetters++;
      const hasListener = telemetry.events.emit('deadLetter', { topic, partition, offset, error });
      cluster.runtime[hasListener ? 'logger' : 'warnings'].warn(
        {
          group: settings.group,
          topic,
          partition,
          offset,
          deadLetterTopic: this.#deadLetters?.name,
          err: error,
        },
        'A record failed permanently and was moved to the dead letter topic',
      );
    }
  }

  /** Returns the tasks to try again, or undefined if the run must end with the error. */
  onThrown(call: Call, thrown: unknown): readonly Task[] | undefined {
    call.hasEnded = true;
    const { attempts, backoff } = this.#settings;
    const { random, realTime } = this.#host.cluster.runtime;
    const { partition } = call.tasks[0] as Task;
    if (partition.isAbandoned) return [];
    for (const index of call.finished ?? []) partition.unfinished.delete(call.tasks[index] as Task);
    const tasks = call.tasks.filter((task, index) => task.state === 'running' && !call.finished?.has(index));
    const [first] = tasks;
    // The handler finished all its records before it threw, so there is nothing to retry. The error must still show.
    if (first === undefined) return undefined;
    const error = asError(thrown);
    first.error = error;
    first.dueAtMs = realTime.clock.monotonicMs();
    if (first.death) {
      first.dueAtMs += backoffMs(++first.death.failedWrites, WRITE_BACKOFF_MS.min, WRITE_BACKOFF_MS.max);
      this.#warnOfWrite(first, error);
    } else if (++first.failures < attempts && !isUnrecoverable(error)) {
      const delayMs = retryDelayMs(backoff, first.failures, random.float());
      first.dueAtMs += delayMs;
      this.#onRetry(first, error, delayMs);
    } else if (!this.canBury(partition.state)) {
      if (this.#deadLetters)
        this.#host.cluster.warnOnce(
          'run: a record of the deadLetterTopic itself has failed; do not subscribe to that topic',
        );
      return undefined;
    } else if (tasks.length > 1) {
      this.#onRetry(first, error, 0);
      first.failures = 0;
      for (const task of tasks) Object.assign(task, { isAlone: true, dueAtMs: 0 });
    } else {
      first.death = { error, failedWrites: 0 };
      first.isAlone = true;
      // A drain cancels the tasks that have an error, but this one can still be finished.
      first.error = undefined;
    }
    return tasks;
  }

  /** Replaces output that the cluster has rejected with a dead letter, or with a shorter one. Returns false if it cannot. */
  async replaceOutput(task: Task, error: Error): Promise<boolean> {
    const { death } = task;
    if (death) {
      if (death.isFitted) return false;
      task.output = await this.#deadLetters?.fittedOutput(task, death.error);
      death.isFitted = true;
      return true;
    }
    // The output of a batch cannot be attributed to one of its records.
    if (this.#settings.batch || !this.canBury(task.partition.state)) return false;
    task.failures++;
    task.output = await this.#deadLetters?.output(task, error);
    task.death = { error, failedWrites: 0 };
    return true;
  }

  async close(): Promise<void> {
    await this.#deadLetters?.close();
  }

  async #bury(call: Call, task: Task, error: Error): Promise<void> {
    const topic = this.#deadLetters as DeadLetterTopic;
    if (this.#committer) this.#outputs.set(call, await topic.output(task, error));
    else await topic.send(task, error, call.signal);
  }

  #onRetry({ offset, failures: attempts, partition: owner }: Task, error: Error, delayMs: number): void {
    const { cluster, telemetry, settings } = this.#host;
    const { topic, partition } = owner.state;
    telemetry.stats.handlerRetries++;
    const hasListener = telemetry.events.emit('handlerRetry', {
      topic,
      partition,
      offset,
      error,
      attempts,
      delayMs,
    });
    cluster.runtime[hasListener ? 'logger' : 'warnings'].warn(
      { group: settings.group, topic, partition, offset, attempts, delayMs, err: error },
      'A handler failed, and its record will be tried again',
    );
  }

  #warnOfWrite({ offset, partition: owner }: Task, error: Error): void {
    const { cluster, settings } = this.#host;
    const { topic, partition } = owner.state;
    cluster.runtime.warnings.warn(
      {
        group: settings.group,
        topic,
        partition,
        offset,
        deadLetterTopic: this.#deadLetters?.name,
        err: error,
      },
      'A dead letter cannot be written; its record waits, and the write will be repeated',
    );
  }
}
