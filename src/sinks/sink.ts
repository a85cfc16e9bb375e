/** Reads topics as a member of a group, and writes what it reads to a store: the part that all kinds of sinks share. */

import { isRetriable } from '../client/errors.ts';
import { addTo } from '../client/grouping.ts';
import type { Consumer, Odradek, TopicPartition } from '../client/node.ts';
import { ClientError } from '../client/node.ts';
import { asError } from '../platform/as-error.ts';
import type { Logger, Meter } from '../platform/ports.ts';
import { nodeClock } from '../platform/time/clock.ts';
import { DeadLetters, markOf, shortened } from './dead-letters.ts';
import { Decoder } from './decoding.ts';
import { SinkError } from './errors.ts';
import { SINK_METRICS } from './metrics.ts';
import { isLeftBehind, retrying } from './retrying.ts';
import type { CommonSettings } from './settings.ts';
import type { RejectedRecord, SinkPartition, SinkRecord, Store, Written } from './store.ts';

const POLL_MS = 1_000;
const COMMIT_INTERVAL_MS = 1_000;
/** Memory that waits in front of the store: it need not be more than a batch or two. */
const PREFETCH_BYTES_MAX = 4_194_304;
/** Beyond the time in which a store may be away, a member that does not poll counts as stuck. */
const SPARE_MS = 60_000;
/** A sink runs no handler that could block it, so the partitions of a frozen one can move soon. */
const SESSION_TIMEOUT_MS = 6_000;

type BytesConsumer = Consumer<Uint8Array, Uint8Array>;

/** A partition that this process has now. */
interface Owned extends SinkPartition {
  /** The offset behind the last record that was read. */
  read: number;
  /** Every record before it is stored for good, or rejected. */
  stored: number;
  committed: number;
  /** See `markOf`. */
  mark: string | null;
}

export interface SinkPorts {
  readonly client: Odradek;
  readonly store: Store;
  readonly logger: Logger;
  readonly meter: Meter;
}

export class Sink {
  readonly #settings: CommonSettings;
  readonly #ports: SinkPorts;
  readonly #acceptsPartialRows: boolean;
  readonly #consumer: BytesConsumer;
  readonly #deadLetters: DeadLetters | undefined;
  readonly #owned = new Map<string, Owned>();
  /** The names of all topics that it has read. */
  readonly #topics = new Set<string>();
  readonly #stop = new AbortController();
  #committedAtMs = 0;
  #failure: unknown;

  constructor(settings: CommonSettings, ports: SinkPorts, acceptsPartialRows = false) {
    this.#acceptsPartialRows = acceptsPartialRows;
    this.#settings = settings;
    this.#ports = ports;
    const { group, batchRecords, retryMs, deadLetterTopic } = settings;
    this.#consumer = ports.client.consumer({
      group,
      // A group that comes back after its records have expired goes on with the first that are left, whatever `from` says.
      autoOffsetReset: 'earliest',
      autoCommit: false,
      sessionTimeoutMs: SESSION_TIMEOUT_MS,
      isolationLevel: 'read_committed',
      pollRecordsMax: batchRecords,
      prefetchBytesMax: PREFETCH_BYTES_MAX,
      maxPollIntervalMs: retryMs + SPARE_MS,
    });
    this.#deadLetters = deadLetterTopic ? new DeadLetters(ports, this.#consumer, deadLetterTopic) : undefined;
    ports.meter.onScrape((sample) => {
      for (const owned of this.#owned.values()) {
        const behind = (this.#consumer.lag(owned) ?? 0) + owned.read - owned.stored;
        sample(SINK_METRICS.lag, behind, owned.topic, String(owned.partition));
      }
    });
  }

  /** Finishes what was read, commits, and leaves the group; `run` then resolves. */
  stop(): void {
    this.#stop.abort();
  }

  /** @throws SinkError when the store, or a record, ends it */
  async run(): Promise<void> {
    const { signal } = this.#stop;
    try {
      const decoder = await Decoder.create(
        this.#settings,
        this.#acceptsPartialRows,
        this.#ports.store.forwardsJson,
      );
      this.#consumer.subscribe(this.#settings.topics, {
        onAssigned: (partitions) => this.#begin(partitions),
        onRevoked: (partitions) => this.#end(partitions),
        onLost: (partitions) => this.#drop(partitions),
      });
      while (!signal.aborted) {
        await this.#take(await this.#poll(), decoder);
        if (nodeClock.monotonicMs() - this.#committedAtMs >= COMMIT_INTERVAL_MS) await this.#commit();
      }
    } catch (error) {
      this.#failure = error;
    }
    await this.#close();
    if (this.#failure && !this.#isStop(this.#failure)) throw this.#failure;
  }

  /** Stopped while the store was away: what it did not take comes again at the next start. */
  #isStop(error: unknown): boolean {
    return this.#stop.signal.aborted && error instanceof ClientError && error.code === 'ABORTED';
  }

  async #close(): Promise<void> {
    try {
      // It calls `onRevoked`, where the last records are stored and committed.
      await this.#consumer.close({ timeoutMs: SPARE_MS });
    } catch (error) {
      this.#failure ??= error;
    }
    await this.#deadLetters?.close();
    await this.#ports.store.close().catch((error: unknown) => {
      this.#ports.logger.warn({ error }, 'The store did not close in good order');
    });
  }

  async #poll(): Promise<SinkRecord['source'][]> {
    try {
      return await this.#consumer.poll(POLL_MS, { signal: this.#stop.signal });
    } catch (error) {
      if (!(error instanceof ClientError)) throw error;
      // Its partitions were given to others, or come back with the next poll.
      if (error.code === 'MAX_POLL_INTERVAL_EXCEEDED') this.#warn(error, 'The sink joins its group again');
      else if (error.code !== 'ABORTED') throw error;
      return [];
    }
  }

  async #begin(assigned: readonly TopicPartition[]): Promise<void> {
    const { logger, store } = this.#ports;
    // A pattern may match the dead-letter topic, and RE2 cannot exclude a name.
    const isDeadLetters = ({ topic }: TopicPartition): boolean => topic === this.#settings.deadLetterTopic;
    this.#consumer.pause(assigned.filter(isDeadLetters));
    const partitions = assigned.filter((partition) => !isDeadLetters(partition));
    const committed = await this.#retrying(() => this.#consumer.committed(partitions));
    const places = partitions.map((partition, index): SinkPartition => {
      const topicId = this.#consumer.topicId(partition);
      const metadata = committed[index]?.metadata ?? null;
      return {
        ...partition,
        topicId,
        metadata,
        commit: (...offset) => this.#commitFor(partition, ...offset),
      };
    });
    const positions = await this.#retrying(() => Promise.all(places.map((at) => store.position?.(at))));
    for (const [index, at] of places.entries()) {
      const { topic, partition } = at;
      const own = positions[index];
      const group = committed[index];
      const mark = markOf(own);
      const isAfterDeadLetters = mark !== null && group?.metadata === mark;
      const offset = isAfterDeadLetters ? group?.offset : (own ?? group?.offset);
      if (offset !== undefined) this.#consumer.seek({ topic, partition, offset });
      // A topic that was made again, or has got more partitions, is read from its start.
      else if (this.#settings.from === 'latest' && !this.#topics.has(topic)) this.#consumer.seekToEnd([at]);
      this.#owned.set(keyOf(at), {
        ...at,
        read: offset ?? 0,
        stored: offset ?? 0,
        committed: group?.offset ?? -1,
        mark: isAfterDeadLetters ? mark : null,
      });
      logger.info({ topic, partition, offset }, 'The sink has a partition');
    }
    for (const { topic } of partitions) this.#topics.add(topic);
  }

  async #end(partitions: readonly TopicPartition[]): Promise<void> {
    try {
      // After a failure, what is held back comes again.
      if (!this.#failure) await all(this.#ownedOf(partitions).map((owned) => this.#finish(owned)));
    } finally {
      await this.#commit().finally(() => this.#drop(partitions));
    }
  }

  async #finish(owned: Owned): Promise<Written | undefined> {
    const { store } = this.#ports;
    const written = store.finish && (await this.#timed(async () => store.finish?.(owned)));
    if (written) owned.stored = Math.max(owned.stored, written.stored);
    return written;
  }

  async #drop(partitions: readonly TopicPartition[]): Promise<void> {
    const dropped = this.#ownedOf(partitions);
    for (const owned of dropped) this.#owned.delete(keyOf(owned));
    await all(dropped.map(async (owned) => this.#ports.store.drop?.(owned)));
  }

  async #take(records: readonly SinkRecord['source'][], decoder: Decoder): Promise<void> {
    const read = new Map<string, SinkRecord['source'][]>();
    for (const record of records) addTo(read, keyOf(record), record);
    await all(
      Array.from(this.#owned.entries(), async ([key, owned]) => {
        const sources = read.get(key) ?? [];
        // A store that holds records back is asked again, also when nothing comes.
        if (sources.length === 0 && owned.stored === owned.read) return;
        const last = sources.at(-1);
        if (last) owned.read = last.offset + 1;
        try {
          await this.#write(owned, await this.#retrying(() => decoder.decode(sources)));
        } catch (error) {
          if (!isLeftBehind(error)) throw error;
          this.#warn(error, 'The group went on without this process, which joins it again');
          await this.#goTo(owned, owned.stored);
        }
      }),
    );
  }

  async #write(owned: Owned, records: readonly (SinkRecord | RejectedRecord)[]): Promise<void> {
    for (let rest = records; ; ) {
      const unreadable = rest.findIndex(isRejected);
      const good = (unreadable < 0 ? rest : rest.slice(0, unreadable)) as readonly SinkRecord[];
      let written = await this.#timed(() => this.#ports.store.write(owned, good));
      if (!written.isOvertaken) this.#count(owned, good, written);
      if (unreadable >= 0 && !written.isOvertaken && !written.rejected?.length) {
        // What is held back has to be stored before an offset behind it is committed with the dead letters.
        written = (await this.#finish(owned)) ?? written;
        if (!written.isOvertaken) written = rejectedFrom(rest.slice(unreadable));
      }
      if (written.isOvertaken) return this.#onOvertaken(owned, written.stored);
      const [first] = written.rejected ?? [];
      owned.stored = Math.max(owned.stored, first?.source.offset ?? written.stored);
      if (!first) return;
      await this.#reject(owned, first, written);
      rest = rest.filter(({ source }) => source.offset >= written.stored);
      if (rest.length === 0) return;
    }
  }

  /** Another process went on with this partition while this one stood still. */
  #onOvertaken(owned: Owned, offset: number): Promise<void> {
    const { logger, meter } = this.#ports;
    const { topic, partition } = owned;
    meter.counter(SINK_METRICS.overtaken).add();
    logger.warn(
      { topic, partition, offset },
      'Another process has written these records: the sink goes on behind them',
    );
    return this.#goTo(owned, offset);
  }

  async #goTo(owned: Owned, offset: number): Promise<void> {
    const { topic, partition } = owned;
    await this.#ports.store.drop?.(owned);
    this.#consumer.seek({ topic, partition, offset });
    Object.assign(owned, { read: offset, stored: offset });
  }

  async #reject(owned: Owned, first: RejectedRecord, written: Written): Promise<void> {
    const { store, logger, meter } = this.#ports;
    const { topic, partition } = owned;
    const { stored, rejected = [] } = written;
    const { offset } = first.source;
    const reason = shortened(first.reason);
    if (!this.#deadLetters)
      throw new SinkError('RECORD_REJECTED', `${topic}-${partition} at offset ${offset}: ${reason}`);
    const { deadLetterTopic } = this.#settings;
    const log = { topic, partition, offset, records: rejected.length, reason, deadLetterTopic };
    logger.warn(log, 'Records were rejected');
    const mark = markOf(await this.#retrying(async () => store.position?.(owned)));
    await this.#retrying(async () => this.#deadLetters?.send(owned, rejected, stored, mark));
    meter.counter(SINK_METRICS.rejected, topic).add(rejected.length);
    Object.assign(owned, { mark, stored, committed: stored });
  }

  #count(owned: Owned, records: readonly SinkRecord[], { stored, rejected }: Written): void {
    const taken = rejected?.length
      ? records.filter(({ offset }) => offset < stored).length - rejected.length
      : records.length;
    if (taken === 0) return;
    this.#ports.meter.counter(SINK_METRICS.records, owned.topic).add(taken);
    owned.mark = null;
    const isTaken = ({ offset }: SinkRecord): boolean =>
      !rejected?.length || (offset < stored && !rejected.some(({ source }) => source.offset === offset));
    const tombstones = records.filter((record) => !record.typedValue && isTaken(record)).length;
    if (tombstones > 0) this.#ports.meter.counter(SINK_METRICS.tombstones, owned.topic).add(tombstones);
  }

  #commitFor(at: TopicPartition, offset: number, metadata: string): Promise<void> {
    const owned = this.#owned.get(keyOf(at));
    // Otherwise this offset could be committed once more, without the metadata.
    if (owned) owned.committed = offset;
    return this.#consumer.commitSync([{ ...at, offset, metadata }]);
  }

  /** The group's offsets tell how far the sink is, and stores without a position of their own go on there. */
  async #commit(): Promise<void> {
    this.#committedAtMs = nodeClock.monotonicMs();
    try {
      const consumed = new Map(
        this.#consumer.consumed().commits.map((commit) => [keyOf(commit), commit.offset]),
      );
      const news = [...this.#owned.values()].flatMap((owned) => {
        const { topic, partition, read, stored, mark } = owned;
        // Behind the last record there may be the end of its transaction.
        const offset = read === stored ? Math.max(stored, consumed.get(keyOf(owned)) ?? 0) : stored;
        return offset > owned.committed ? [{ owned, topic, partition, offset, metadata: mark }] : [];
      });
      if (news.length > 0) await this.#consumer.commitSync(news);
      for (const { owned, offset } of news) owned.committed = offset;
    } catch (error) {
      // The next commit makes up for it, or that of whoever has the partitions by now.
      if (!isLeftBehind(error) && !isRetriable(error)) throw error;
      this.#warn(error, 'The offsets of the group were not committed');
    }
  }

  #ownedOf(partitions: readonly TopicPartition[]): Owned[] {
    return partitions.flatMap((partition) => this.#owned.get(keyOf(partition)) ?? []);
  }

  async #timed<T>(work: () => Promise<T>): Promise<T> {
    const startMs = nodeClock.monotonicMs();
    const done = await this.#retrying(work);
    const seconds = (nodeClock.monotonicMs() - startMs) / 1000;
    this.#ports.meter.histogram(SINK_METRICS.writeSeconds).observe(seconds);
    return done;
  }

  #retrying<T>(work: () => Promise<T>): Promise<T> {
    return retrying(work, this.#settings.retryMs, this.#stop.signal, (error, waitMs) => {
      this.#ports.meter.counter(SINK_METRICS.retries).add();
      this.#ports.logger.warn(
        { error: asError(error), waitMs },
        'The store did not take a batch: the sink tries again',
      );
    });
  }

  #warn(error: unknown, message: string): void {
    this.#ports.logger.warn({ group: this.#settings.group, error: asError(error) }, message);
  }
}

/** Waits until all have ended, so that nothing is under way any more when one has failed. */
async function all(works: readonly Promise<unknown>[]): Promise<void> {
  const failed = (await Promise.allSettled(works)).find(({ status }) => status === 'rejected');
  if (failed?.status === 'rejected') throw failed.reason;
}

const isRejected = (record: SinkRecord | RejectedRecord): record is RejectedRecord => 'reason' in record;

/** The rejected records with which these begin. */
function rejectedFrom(records: readonly (SinkRecord | RejectedRecord)[]): Written {
  const end = records.findIndex((record) => !isRejected(record));
  const rejected = (end < 0 ? records : records.slice(0, end)).filter(isRejected);
  return { stored: (rejected.at(-1)?.source.offset ?? -1) + 1, rejected };
}

const keyOf = ({ topic, partition }: TopicPartition): string => `${topic}/${partition}`;
