/** Reads the progress topics of the inputs with a long poll, so that a watermark arrives together with its records. */

import { Consumer } from '../../core/client/consumer/consumer.ts';
import type { PolledRecord } from '../../core/client/task-loop.ts';
import { abortable, ChangeSignal } from '../../core/client/waiting.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { KafkaError } from '../../core/protocol/errors/errors.ts';
import {
  parseProgress,
  progressTopicOf,
  type SourceTime,
  type TopicProgress,
} from '../../core/protocol/reading/progress.ts';
import { textOf } from '../state/packing.ts';
import { ProgressTable } from '../topology/progress-table.ts';
import { type Context, READER_OPTIONS } from './context.ts';
import { isRecoverable, reasonOf } from './failures.ts';
import type { Signals } from './group-progress.ts';
import type { Input } from './input.ts';

/** The time between two searches for a progress topic. The nodes log each one that they deny. */
const RETRY_MS = { missing: 2_000, denied: 30_000 };
const POLL_MS = { loading: 20, following: 5_000 };
/** A failover of the writer takes less than this. */
const STALL_MS = 30_000;

type Entry = TopicProgress | SourceTime;

export class InputProgress {
  readonly table = new ProgressTable();
  readonly #context: Context;
  readonly #signals: Signals;
  readonly #topics: ReadonlySet<string>;
  readonly #changes: ChangeSignal;
  /** The progress topics whose first search or load has not finished. */
  readonly #pending: Set<string>;
  /** The previous writer of each topic that has had several. */
  readonly #formerWriters = new Map<string, string>();
  /** The watermark of each input whose progress is missing or comes from a source, and since when it has had it. */
  readonly #stalls = new Map<string, { readonly time: number | undefined; readonly sinceMs: number }>();

  constructor(context: Context, signals: Signals) {
    const { subtopologies, globalTables } = context.topology;
    this.#context = context;
    this.#signals = signals;
    this.#topics = new Set([
      ...subtopologies.flatMap(({ sourceTopics }) => sourceTopics),
      ...globalTables.map(({ topic }) => topic),
    ]);
    this.#pending = new Set([...this.#topics].map(progressTopicOf));
    this.#changes = new ChangeSignal(context.cluster.runtime.realTime);
  }

  async run(signal: AbortSignal): Promise<void> {
    const follow = (name: string) => this.#follow(name, signal).catch((error) => this.#signals.fail(error));
    await Promise.all([...this.#pending].map(follow));
  }

  /** Resolves once the progress that exists has been read, and `topic` is not in a snapshot. */
  async ready(signal: AbortSignal, topic = ''): Promise<void> {
    while (this.#pending.size > 0 || this.table.newestOf(topic)?.source?.isInSnapshot) {
      await this.#changes.next(this.#nowMs() + RETRY_MS.missing);
      signal.throwIfAborted();
    }
  }

  /** Warns of the inputs whose time stands still because of their writer. */
  check(inputs: readonly Input[]): void {
    const { telemetry } = this.#context;
    const nowMs = this.#nowMs();
    for (const topic of new Set(
      inputs.flatMap(({ topic, time }) => (time?.writer?.isPromised ? topic : [])),
    )) {
      const entry = this.table.newestOf(topic);
      // The time of an application also stands still while its inputs are quiet.
      if (entry && entry.source?.isInSnapshot !== false) {
        this.#stalls.delete(topic);
        continue;
      }
      const time = this.table.promisesOf(topic)?.[0].time;
      const stall = this.#stalls.get(topic);
      if (stall && stall.time === time && nowMs < stall.sinceMs + STALL_MS) continue;
      this.#stalls.set(topic, { time, sinceMs: nowMs });
      if (!stall || stall.time !== time) continue;
      telemetry.warn(
        { topic, progressTopic: progressTopicOf(topic), writer: entry?.writer },
        entry
          ? 'Joins and windows wait for a source that has published no progress for 30 s. Check that it runs, and its log'
          : 'Joins and windows wait for a progress topic that is missing or not readable. Start the writer of the ' +
              'input, add the progress topic to the mirror, or grant the role streams again',
      );
    }
  }

  async #follow(name: string, signal: AbortSignal): Promise<void> {
    const { cluster, telemetry } = this.#context;
    while (!signal.aborted) {
      let retryMs = RETRY_MS.missing;
      try {
        await this.#read(name, signal);
      } catch (error) {
        if (signal.aborted) return;
        const code = error instanceof KafkaError ? error.code : undefined;
        if (code === 'TOPIC_AUTHORIZATION_FAILED') retryMs = RETRY_MS.denied;
        if (code === 'TOPIC_AUTHORIZATION_FAILED' || code === 'UNKNOWN_TOPIC_OR_PARTITION')
          this.#onLoaded(name);
        else if (!isRecoverable(error)) throw error;
        else telemetry.warn({ topic: name, reason: reasonOf(error) }, 'A progress topic could not be read');
      }
      await sleep(cluster.runtime.realTime.timers, retryMs, signal);
    }
  }

  /** Returns if the topic is replaced, as a restore does. */
  async #read(topic: string, signal: AbortSignal): Promise<void> {
    const { cluster, admin } = this.#context;
    const partition = { topic, partition: 0 };
    const [{ topicId }] = await abortable(admin.describeTopics([topic]), signal);
    const [end] = await abortable(
      admin.listOffsets([partition], 'latest', { isolationLevel: 'read_committed' }),
      signal,
    );
    const consumer = new Consumer(cluster, READER_OPTIONS);
    try {
      await consumer.assign([partition], { signal });
      // Compaction leaves the older part of the log with times whose offsets are gone, so only the last entries count.
      const newest = new Map<string, PolledRecord>();
      while ((await consumer.position(partition, { signal })) < end.offset)
        for (const record of await consumer.poll(POLL_MS.loading, { signal })) {
          const key = record.key ? textOf(record.key) : '';
          newest.delete(key);
          newest.set(key, record);
        }
      this.#apply(newest.values());
      this.#onLoaded(topic);
      while ((consumer.topicId(partition) ?? topicId) === topicId)
        this.#apply(await consumer.poll(POLL_MS.following, { signal }));
    } finally {
      await consumer.close();
    }
  }

  #onLoaded(name: string): void {
    if (this.#pending.delete(name)) this.#changes.notify();
  }

  #apply(records: Iterable<PolledRecord>): void {
    const { version } = this.table;
    for (const record of records) {
      const entry = this.#parse(record);
      if (entry && 'topic' in entry) {
        if (!this.#topics.has(entry.topic)) continue;
        this.#report(entry);
      }
      if (entry) this.table.apply(entry);
    }
    if (version === this.table.version) return;
    this.#changes.notify();
    this.#signals.wake();
  }

  #parse({ topic, offset, key, value }: PolledRecord): Entry | undefined {
    try {
      return key && value ? parseProgress(textOf(key), textOf(value)) : undefined;
    } catch (error) {
      this.#context.telemetry.warn(
        { topic, offset, reason: reasonOf(error) },
        'A progress record was ignored',
      );
      return undefined;
    }
  }

  #report({ topic, writer, source }: TopicProgress): void {
    const { telemetry } = this.#context;
    const known = this.table.newestOf(topic);
    if ((known?.source?.isInSnapshot ?? false) !== (source?.isInSnapshot ?? false))
      telemetry.info(
        { topic, writer },
        source?.isInSnapshot ? 'Joins and windows wait for the end of a snapshot' : 'A snapshot has ended',
      );
    if (!known || known.writer === writer) return;
    if (this.#formerWriters.get(topic) === writer)
      telemetry.warn(
        { topic, writers: [known.writer, writer] },
        'Two applications publish the watermark of one topic, so records can be late. Give each its own topic, and merge them',
      );
    this.#formerWriters.set(topic, known.writer);
  }

  #nowMs(): number {
    return this.#context.cluster.runtime.realTime.clock.monotonicMs();
  }
}
