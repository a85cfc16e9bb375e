import { signal } from '@preact/signals';
import { bytes, type ConsumerRecord, type KafkaError, type TopicPartition } from '../../client/index.ts';
import { type LogEnds, type LogPosition, offsetsOf } from '../../core/client/admin/log-position.ts';
import { EndWatch } from '../../core/client/consumer/end-watch.ts';
import { browserTimers } from '../../core/platform/browser.ts';
import { sleep } from '../../core/platform/time/retry.ts';
import { admin, theClient } from '../session.ts';
import { type Row, rowOf, SearchedRecord, type View } from './row.ts';
import { loadSchemas } from './schema-values.ts';
import type { Matches } from './search-expression.ts';

export interface ReadOptions {
  readonly partitions: readonly TopicPartition[];
  readonly start: LogPosition;
  /** If set, each partition is read up to its first record with a later timestamp. */
  readonly untilMs: number | undefined;
  readonly view: View;
  /** If true, the reader keeps following new records after it reaches the end of the log. */
  readonly isLive: boolean;
  readonly matches: Matches | undefined;
  /** The key that all matches have, if it is known. */
  readonly key: string | undefined;
  /**
   * If set, shows at most this many of the newest records, newest first. Otherwise, pages through the log in
   * order.
   */
  readonly newestMax: number | undefined;
}

export interface Progress {
  readonly state: 'reading' | 'paused' | 'following' | 'done' | 'stopped';
  /** The number of records scanned. */
  readonly read: number;
  readonly bytes: number;
  /** The fraction of the offset range that has been scanned, from 0 to 1. */
  readonly share: number;
  readonly perSecond: number;
}

/** The number of rows loaded initially and by each click on "Load more". */
const PAGE = 500;
/** Limits rendering to ten times per second, regardless of the record rate. */
const SHOW_EVERY_MS = 100;
const POLL_RECORDS_MAX = 1_000;
const POLL_MS = 250;
const RETRY_MS = 1_000;
/** Keeps fetch responses small, because decoding one blocks the main thread. */
const FETCH_BYTES_MAX = 2 * 1024 * 1024;
/**
 * The time that a record search may run before it yields to the browser's event loop. The search checks the
 * clock every `RECORDS_PER_CLOCK_CHECK` records.
 */
const WORK_MS_MAX = 10;
const RECORDS_PER_CLOCK_CHECK = 100;

/**
 * Reads a topic for the records tab, without a consumer group. Memory use does not depend on the topic's
 * size.
 */
export class RecordReader {
  readonly rows = signal<readonly Row[]>([]);
  readonly progress = signal<Progress>({ state: 'reading', read: 0, bytes: 0, share: 0, perSecond: 0 });
  readonly error = signal<unknown>(undefined);
  /** How a search for one key is served. */
  readonly keySearch = signal<'index' | 'scan' | undefined>(undefined);
  readonly #wanted: ReadOptions;
  readonly #stopping = new AbortController();
  #found: Row[] = [];
  #rowsMax = PAGE;
  #resume: (() => void) | undefined;
  #read = 0;
  #bytes = 0;
  #startedMs = 0;
  #shownMs = 0;
  #yieldedMs = 0;

  constructor(wanted: ReadOptions) {
    this.#wanted = wanted;
    void this.#start();
  }

  stop(): void {
    if (this.#stopping.signal.aborted) return;
    this.#stopping.abort();
    this.#resume?.();
    this.#show(this.progress.peek().state === 'done' ? 'done' : 'stopped');
  }

  /** Resumes reading for one more page. */
  more(): void {
    this.#rowsMax += PAGE;
    this.#resume?.();
  }

  /** Starts reading, and retries after retriable errors such as a leader election. */
  async #start(): Promise<void> {
    const { signal } = this.#stopping;
    while (!signal.aborted) {
      try {
        return await this.#run();
      } catch (error) {
        if (signal.aborted) return;
        this.error.value = error;
        const isOver = !(error as Partial<KafkaError>).retriable || this.#read > 0;
        this.#show(isOver ? 'stopped' : 'reading');
        if (isOver) return;
        await sleep(browserTimers, RETRY_MS, signal);
      }
    }
  }

  async #run(): Promise<void> {
    const { partitions, isLive, newestMax } = this.#wanted;
    if (!partitions[0]) return this.#show('stopped');
    const { topic } = partitions[0];
    const key = await this.#indexedKey(topic);
    const { signal } = this.#stopping;
    const { starts, ends } = await this.#bounds();
    const begins = await this.#begins(topic, key, { starts, ends });
    const endOf: number[] = [];
    for (const { partition, offset } of ends) endOf[partition] = offset;
    const total = ends.reduce((sum, { partition, offset }) => sum + offset - (begins.get(partition) ?? 0), 0);
    if (signal.aborted) return;
    this.error.value = undefined;
    await using consumer = theClient().consumer({
      autoOffsetReset: 'earliest',
      isolationLevel: 'read_uncommitted',
      pollRecordsMax: POLL_RECORDS_MAX,
      fetchBytesMax: FETCH_BYTES_MAX,
      ...(key !== undefined && { keys: [key] }),
    });
    await consumer.assign(partitions, { signal });
    for (const position of partitions)
      consumer.seek({ ...position, offset: begins.get(position.partition) ?? 0 });
    const end = new EndWatch(consumer, { offsets: endOf, check: async () => {} });
    const reached = new Map(begins);
    this.#startedMs = performance.now();
    let isAtEnd = total === 0;
    while (!signal.aborted && (isLive || !isAtEnd)) {
      const records = await consumer.poll(POLL_MS, { signal });
      await loadSchemas(records);
      for (const [at, record] of records.entries()) {
        if (at % RECORDS_PER_CLOCK_CHECK === 0) await this.#yieldIfDue();
        if (signal.aborted) return;
        reached.set(record.partition, record.offset + 1);
        if (isLive || end.includes(record)) this.#take(record);
      }
      // Stop fetching partitions that are past their end, which an end time can put far before the log's end.
      if (!isLive)
        consumer.pause(ends.filter(({ partition, offset }) => (reached.get(partition) ?? 0) >= offset));
      isAtEnd ||= await end.reached(records.length === 0);
      if (signal.aborted) return;
      const passed = [...reached].reduce(
        (sum, [partition, at]) => sum + at - (begins.get(partition) ?? 0),
        0,
      );
      const state = isAtEnd && isLive ? 'following' : 'reading';
      if (performance.now() - this.#shownMs > SHOW_EVERY_MS || records.length === 0)
        this.#show(state, total === 0 ? 1 : Math.min(1, passed / total));
      if (newestMax === undefined && !isAtEnd && this.#found.length >= this.#rowsMax) await this.#pause();
    }
    if (!signal.aborted) this.#show('done', 1);
  }

  /** Returns the searched key if the nodes can find its records in an index. */
  async #indexedKey(topic: string): Promise<string | undefined> {
    const { key } = this.#wanted;
    if (key === undefined) return undefined;
    const isIndexed = await hasKeyIndex(topic);
    this.keySearch.value = isIndexed ? 'index' : 'scan';
    return isIndexed ? key : undefined;
  }

  #begins(topic: string, key: string | undefined, bounds: LogEnds): Promise<ReadonlyMap<number, number>> {
    const { start, untilMs, newestMax } = this.#wanted;
    if (key === undefined) return offsetsOf(admin(), start, bounds);
    // A lookup counts from the end of the log. Before an end time, all records of the key are read and trimmed.
    return keyOffsets(topic, key, untilMs !== undefined && newestMax ? 'earliest' : start, bounds);
  }

  async #bounds(): Promise<LogEnds> {
    const { partitions, untilMs } = this.#wanted;
    const [starts, ends] = await Promise.all([
      admin().listOffsets(partitions, 'earliest'),
      admin().listOffsets(partitions, 'latest'),
    ]);
    if (untilMs === undefined) return { starts, ends };
    const stops = await offsetsOf(admin(), { timestamp: untilMs + 1 }, { starts, ends });
    return { starts, ends: ends.map((end) => ({ ...end, offset: stops.get(end.partition) ?? end.offset })) };
  }

  async #yieldIfDue(): Promise<void> {
    if (performance.now() - this.#yieldedMs < WORK_MS_MAX) return;
    await yieldToBrowser();
    this.#yieldedMs = performance.now();
  }

  #take(record: ConsumerRecord<Uint8Array, Uint8Array>): void {
    this.#read += 1;
    this.#bytes += (record.key?.length ?? 0) + (record.value?.length ?? 0);
    const { matches, newestMax = Number.POSITIVE_INFINITY } = this.#wanted;
    if (matches && !matches(new SearchedRecord(record))) return;
    this.#found.push(rowOf(record, this.#wanted.view));
    // Sort and trim the list only when it reaches twice the row limit, to avoid sorting after every record.
    if (this.#found.length >= 2 * newestMax) this.#found = this.#newest(newestMax);
  }

  #newest(count: number): Row[] {
    const found = this.#found.toSorted((a, b) => b.timestamp - a.timestamp || b.offset - a.offset);
    // Keep the `count` newest rows, and return them oldest first.
    return found.slice(0, count).reverse();
  }

  async #pause(): Promise<void> {
    this.#show('paused');
    await new Promise<void>((resolve) => {
      this.#resume = resolve;
    });
    this.#resume = undefined;
  }

  #show(state: Progress['state'], share = this.progress.peek().share): void {
    this.#shownMs = performance.now();
    const seconds = Math.max(this.#shownMs - this.#startedMs, 1) / 1000;
    const perSecond = this.#startedMs === 0 ? 0 : this.#read / seconds;
    this.progress.value = { state, share, perSecond, read: this.#read, bytes: this.#bytes };
    const { newestMax } = this.#wanted;
    if (newestMax !== undefined) this.#found = this.#newest(newestMax);
    this.rows.value = newestMax === undefined ? this.#found.slice() : this.#found.toReversed();
  }
}

/** Yields to the browser's event loop. A MessageChannel avoids the minimum delay of `setTimeout`. */
const yieldToBrowser = (): Promise<void> =>
  new Promise((resolve) => {
    const { port1, port2 } = new MessageChannel();
    port1.onmessage = () => {
      port1.close();
      resolve();
    };
    port2.postMessage(undefined);
  });

const ONE_TIMEOUT_MS = 8_000;

/** Reads the record at an offset. Returns undefined if it was deleted or compacted away. */
export async function readOne(
  position: TopicPartition & { readonly offset: number },
): Promise<ConsumerRecord<Uint8Array, Uint8Array> | undefined> {
  const [[start], [end]] = await Promise.all([
    admin().listOffsets([position], 'earliest'),
    admin().listOffsets([position], 'latest'),
  ]);
  if (!start || !end || position.offset < start.offset || position.offset >= end.offset) return undefined;
  await using consumer = theClient().consumer({
    autoOffsetReset: 'earliest',
    isolationLevel: 'read_uncommitted',
    pollRecordsMax: 1,
  });
  await consumer.assign([position]);
  consumer.seek(position);
  const [record] = await consumer.poll(ONE_TIMEOUT_MS);
  if (!record || record.offset !== position.offset) return undefined;
  await loadSchemas([record]);
  return record;
}

/**
 * Returns whether a topic has a key index, which serves a search for one key, so that the browser does not have to
 * scan the topic. It is false if the user may not read the topic's configs.
 */
async function hasKeyIndex(topic: string): Promise<boolean> {
  const configs = await admin()
    .describeConfigs({ topic })
    .catch(() => []);
  return configs.some(({ name, value }) => name === 'key.index.enable' && value === 'true');
}

/** Returns each partition's start offset for one key. `last` counts the records of the key, however old they are. */
async function keyOffsets(
  topic: string,
  key: string,
  start: LogPosition,
  bounds: LogEnds,
): Promise<ReadonlyMap<number, number>> {
  if (typeof start !== 'object' || !('last' in start)) return offsetsOf(admin(), start, bounds);
  const offsets = new Map(bounds.ends.map(({ partition, offset }) => [partition, offset]));
  const options = { value: bytes, isolationLevel: 'read_uncommitted' } as const;
  for (const { partition, offset } of await theClient().getLast(topic, key, start.last, options))
    if (offset < (offsets.get(partition) ?? 0)) offsets.set(partition, offset);
  return offsets;
}
