/** What a task does for its views beside processing records: it re-evaluates its tables, and reads its outputs back. */

import { Consumer } from '../../core/client/consumer/consumer.ts';
import { abortable } from '../../core/client/waiting.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import type { ProgressTable } from '../topology/progress-table.ts';
import type { OutputRead, Task, ViewHost } from '../topology/types.ts';
import { CatchUp } from './catch-up.ts';
import { decodeMetadata, hashOf } from './commit-metadata.ts';
import { type Context, READER_OPTIONS } from './context.ts';
import { isRecoverable, reasonOf } from './failures.ts';
import type { GroupProgress, Signals } from './group-progress.ts';
import type { Input } from './input.ts';
import type { TaskParts } from './takeover.ts';

/** The time between two looks at the progress of other tasks, and between two attempts to read an output. */
const CHECK_MS = 100;
const RETRY_MS = 1_000;

interface Waiting {
  readonly read: OutputRead;
  readonly signal: AbortSignal;
  catchUp?: CatchUp;
  /** The wall-clock time at which all tasks before the output had refreshed. */
  sinceMs?: number;
}

export class ViewUpkeep implements ViewHost {
  readonly isOn: boolean;
  readonly stopsOnError: boolean;
  /** True once the task has re-evaluated all of its rows. */
  isRefreshed = false;
  readonly isUnchanged: boolean;
  readonly #codeId: string | undefined;
  #scans = 0;
  readonly #context: Context;
  readonly #parts: TaskParts;
  readonly #inputs: readonly Input[];
  readonly #group: GroupProgress;
  readonly #signals: Signals;
  readonly #waiting = new Set<Waiting>();
  /** The outputs that have been requested and not yet read. */
  #unread = 0;
  #hasChores: boolean;
  #checkAtMs = 0;

  constructor(
    context: Context,
    parts: TaskParts,
    inputs: readonly Input[],
    group: GroupProgress,
    signals: Signals,
  ) {
    this.isOn = context.topology.views;
    this.stopsOnError = context.settings.onError === 'stop';
    this.#hasChores = this.isOn || parts.subtopology.stores.some(({ refills }) => refills);
    this.#context = context;
    this.#parts = parts;
    this.#inputs = inputs;
    this.#group = group;
    this.#signals = signals;
    this.#codeId = parts.subtopology.stores.some(({ refills }) => refills)
      ? context.codeId(false)
      : undefined;
    this.isUnchanged = this.#codeId !== undefined && inputs.every((input) => this.#wasEvaluated(input));
  }

  /** The ID of the code, once all stored results are its own. */
  get evaluatedBy(): string | undefined {
    return this.#scans === 0 && this.#codeId ? this.#context.codeId(false) : undefined;
  }

  beginScan(): () => void {
    this.#scans++;
    return () => this.#scans--;
  }

  /** The commit of an input outlasts a version that does not read it, but that version may have changed the stores. */
  #wasEvaluated({ startMetadata }: Input): boolean {
    const commit = decodeMetadata(startMetadata);
    if (!commit || commit.evaluatedBy !== this.#codeId) return false;
    return this.#parts.subtopology.stores.every(({ name, id = name }, i) => {
      const entry = commit.stores.find((store) => store.name === hashOf(id));
      return entry && (this.#parts.replicas[i].checkpoint.changedBelow ?? 0) <= entry.offset;
    });
  }

  get isBusy(): boolean {
    return this.#hasChores || this.#unread > 0;
  }

  /** True while the output topic lacks rows that the task has computed, so that its watermark must not move. */
  withholds(topic: string): boolean {
    for (const { read } of this.#waiting) if (read.publish && read.topic === topic) return true;
    return false;
  }

  generationOf(store: string): string {
    // A reset deletes the changelog, and its successor has another topic id.
    return hashOf(this.#parts.replicas.find(({ name }) => name === store)?.checkpoint.topicId ?? '');
  }

  isCurrent(store: string): boolean {
    const hash = hashOf(store);
    const commits = this.#inputs.flatMap(({ startMetadata }) => decodeMetadata(startMetadata) ?? []);
    // A reset keeps the changelog of a store that the last version did not have.
    return commits.length > 0 && commits.every(({ stores }) => stores.some(({ name }) => name === hash));
  }

  readOutput(read: OutputRead): () => void {
    const controller = new AbortController();
    this.#unread++;
    this.#waiting.add({ read, signal: controller.signal });
    return () => controller.abort();
  }

  /** Works for one turn. Returns false if work is left that needs no waiting. */
  step(task: Task, progress: ProgressTable | undefined): boolean {
    if (this.#waiting.size > 0 && this.isRefreshed && task.cuts?.isShowing !== false)
      this.#checkWaiting(progress);
    this.#hasChores = !task.refresh();
    if (this.#hasChores) return false;
    if (!this.isRefreshed && this.isOn && !this.isUnchanged)
      this.#context.telemetry.info(
        { subtopology: this.#parts.subtopology.id, partition: this.#parts.partition },
        'A task has re-evaluated its tables',
      );
    this.isRefreshed = true;
    return true;
  }

  /** A row that is merely on its way must not be deleted, so all tasks before the output must have done their work. */
  #checkWaiting(progress: ProgressTable | undefined): void {
    const { clock, realTime } = this.#context.cluster.runtime;
    if (realTime.clock.monotonicMs() < this.#checkAtMs) return;
    this.#checkAtMs = realTime.clock.monotonicMs() + CHECK_MS;
    for (const waiting of this.#waiting) {
      const { read, signal } = waiting;
      if (!waiting.catchUp) {
        const lineage = this.#parts.subtopology.feeds.find(({ store }) => store === read.store);
        if (![...(lineage?.topics ?? [])].every((topic) => this.#group.hasRefreshed(topic, read.store)))
          continue;
        const route = read.route.map(({ topic }) => ({ topic, isRemote: true }));
        waiting.catchUp = new CatchUp(
          this.#context,
          this.#group,
          this.#signals,
          route,
          this.#inputs,
          progress,
        );
      }
      waiting.sinceMs ??= clock.wallMs();
      waiting.catchUp.step(true);
      if (!waiting.catchUp.coversTime(waiting.sinceMs)) continue;
      if (read.publish?.() === false) continue;
      this.#waiting.delete(waiting);
      this.#readPersistently(read, signal).catch((error: unknown) => {
        if (!signal.aborted) this.#signals.fail(error);
      });
    }
  }

  async #readPersistently(read: OutputRead, signal: AbortSignal): Promise<void> {
    const { cluster, telemetry } = this.#context;
    const { topic } = read;
    for (;;) {
      try {
        await this.#read(read, signal);
        read.end();
        this.#hasChores = true;
        telemetry.info(
          { topic, partition: this.#parts.partition },
          'A task has compared its output with its table',
        );
        break;
      } catch (error) {
        signal.throwIfAborted();
        const fields = { topic, reason: reasonOf(error) };
        if (error instanceof KafkaError && error.code === 'TOPIC_AUTHORIZATION_FAILED') {
          telemetry.warn(
            fields,
            'The application may not read its output topic, so rows from before a reset stay there. Grant it read access, and restart it',
          );
          break;
        }
        if (!isRecoverable(error)) throw error;
        telemetry.warn(fields, 'An output topic could not be read, and will be read again');
        await sleep(cluster.runtime.timers, RETRY_MS, signal);
        signal.throwIfAborted();
      }
    }
    this.#unread--;
    this.#signals.wake();
  }

  async #read({ topic, visit }: OutputRead, signal: AbortSignal): Promise<void> {
    const { admin, cluster } = this.#context;
    const length = this.#group.partitionCount(topic);
    const partitions = Array.from({ length }, (_, partition) => ({ topic, partition }));
    const endsOf = (isolationLevel: 'read_committed' | 'read_uncommitted') =>
      abortable(admin.listOffsets(partitions, 'latest', { isolationLevel }), signal);
    // Committed rows may follow a transaction that is still open.
    const ends = await endsOf('read_uncommitted');
    while ((await endsOf('read_committed')).some(({ offset }, i) => offset < ends[i].offset)) {
      await sleep(cluster.runtime.timers, CHECK_MS, signal);
      signal.throwIfAborted();
    }
    const consumer = new Consumer(cluster, { ...READER_OPTIONS, autoOffsetReset: 'earliest' });
    const consume = async (): Promise<void> => {
      await consumer.assign(partitions);
      for await (const record of consumer.untilEnd()) {
        signal.throwIfAborted();
        visit(record);
      }
    };
    try {
      await abortable(consume(), signal);
    } finally {
      await consumer.close();
    }
    signal.throwIfAborted();
  }
}
