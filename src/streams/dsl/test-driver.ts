/** Runs a topology without a cluster, with the same operators, stores and encodings as in production. */

import { type JsonContext, type JsonOptions, jsonOptions } from '../../core/client/json-options.ts';
import { checkedLater, editionRule, integer, ofType, rule } from '../../core/client/option-rules.ts';
import { type Deserializer, forClient, json, type Serializer, string } from '../../core/client/serde.ts';
import { type EditionOption, withEdition } from '../../core/platform/editions.ts';
import { murmur2 } from '../../core/protocol/keys/murmur2.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { KEY_NULL_HEADER, VIEW_HEADER } from '../../values/column-headers.ts';
import type { Semantics } from '../admin/streams-semantics.ts';
import { ProcessingError, TopologyError } from '../errors.ts';
import { SINK_HEADERS } from '../operators/key-headers.ts';
import { keyBytesOf } from '../operators/topics.ts';
import type { KeyedRow } from '../queries/store-view.ts';
import { MemoryBackend, MemoryBudget } from '../state/backend.ts';
import { idOf, type Key, keyFrom, tokenOf } from '../state/keys.ts';
import { unpackState } from '../state/packing.ts';
import { ANOMALIES, noRecordCounts, type RecordCounts } from '../topology/anomalies.ts';
import { UNKNOWN } from '../topology/clocks.ts';
import { savedClocksOf } from '../topology/time.ts';
import type { RawRecord, Subtopology, Task, TaskHost, Topology } from '../topology/types.ts';
import { StreamsBuilder, topologyOf, useClient } from './builder.ts';
import {
  checkOptions,
  type Duration,
  msOf,
  SEMANTICS_RULE,
  VIEW_RULES,
  type ViewOptions,
  viewModeOf,
} from './options.ts';
import { TestInputs } from './test-inputs.ts';
import { TestSource } from './test-source.ts';
import { TestTopics } from './test-topics.ts';

/** The options of a `TestDriver`. */
export interface TestDriverOptions extends ViewOptions, EditionOption {
  /** The partition count of every topic. The default is 1. */
  readonly partitions?: number;
  /** The initial wall clock in milliseconds since the epoch. The default is 0. */
  readonly now?: number;
  /** With `stop`, the default, a failure is thrown. With `skip`, it is added to `errors`. */
  readonly onError?: 'stop' | 'skip';
  /** The memory limit of the state. By default there is none. */
  readonly stateBytesMax?: number;
  /** How far an event time may be ahead of the driver's wall clock. By default there is no limit. */
  readonly timestampAheadMsMax?: number;
  /** The rules for table joins, `toTable` and the partitions of windows, as in `streams()`. The default is 2. */
  readonly semantics?: Semantics;
  /** The defaults of all JSON serdes, as the option `json` of a client sets them. */
  readonly json?: JsonOptions;
  /** A driver whose topics and state this one continues with, as a new version of an application does. */
  readonly previous?: TestDriver;
  /** Discards the state of `previous` and processes its input again, as `odradek streams reset` does. Default false. */
  readonly reset?: boolean;
  /** Keeps all input and output records for a later driver. The default is true with `views`, and else that of `previous`, or false. */
  readonly keepRecords?: boolean;
}

/** A record for `TestDriver.send`. */
export interface TestInput<V> {
  /** The key. Without a serializer, scalars are sent as text, bytes as they are, and objects as JSON. */
  readonly key?: Key;
  /** The value, or null for a tombstone. */
  readonly value: V | null;
  /** The timestamp. The default is the driver's wall clock. */
  readonly timestamp?: number;
  /** The headers. */
  readonly headers?: readonly RecordHeader[];
}

/** A record that a topology has written. */
export interface TestOutput<V, K = string> {
  /** The key. */
  readonly key: K | null;
  /** The value, or null for a tombstone. */
  readonly value: V | null;
  /** The timestamp. */
  readonly timestamp: number;
  /** The headers, if there are any. */
  readonly headers?: readonly RecordHeader[];
}

interface Running {
  readonly subtopology: Subtopology;
  readonly host: TaskHost;
  /** The clocks of each input topic, as they would be committed. */
  readonly saved: Map<string, string | undefined>;
  task: Task;
}

function restore({ backend, rows }: { backend: MemoryBackend; rows: Map<string, Uint8Array> }): void {
  backend.clear();
  for (const [key, value] of rows) backend.put(key, unpackState(value));
}

/** Tests a topology synchronously. Define it on the driver as on an application, then `send` and `read`. */
export class TestDriver<E extends number = number> extends StreamsBuilder<E> {
  /** The failures that `onError: 'skip'` has skipped. */
  readonly errors: ProcessingError[] = [];
  readonly #partitions: number;
  readonly #skips: boolean;
  readonly #continues: boolean;
  readonly #semantics: Semantics;
  readonly #client: JsonContext;
  readonly #budget: MemoryBudget;
  readonly #timestampAheadMsMax: number;
  readonly #counts = noRecordCounts();
  /** The number of queued records in each partition. */
  readonly #lags = new Map<string, number>();
  readonly #backends = new Map<string, MemoryBackend>();
  /** The compacted contents of each changelog partition. */
  readonly #changelogs = new Map<string, { backend: MemoryBackend; rows: Map<string, Uint8Array> }>();
  readonly #topics: TestTopics;
  readonly #outputs = new Map<string, RawRecord[]>();
  readonly #readers = new Map<string, Running>();
  readonly #running: Running[] = [];
  readonly #queue: [Running, RawRecord][] = [];
  readonly #source: TestSource<Running>;
  readonly #inputs: TestInputs;
  readonly #waiting: (() => void)[] = [];
  #topology: Topology | undefined;
  #now: number;

  /** Creates a driver with an empty topology. */
  constructor(options: TestDriverOptions & EditionOption<E> = {}) {
    const { edition } = options;
    const mode = withEdition(edition, 'streams', options);
    super('test', mode);
    checkOptions('TestDriver', options, {
      partitions: (value, path) => integer(1)(value ?? 1, path),
      now: checkedLater,
      onError: checkedLater,
      stateBytesMax: checkedLater,
      timestampAheadMsMax: integer(0),
      semantics: SEMANTICS_RULE,
      json: jsonOptions,
      edition: editionRule,
      previous: rule('a TestDriver', (value) => value instanceof TestDriver),
      reset: ofType('boolean'),
      keepRecords: ofType('boolean'),
      ...VIEW_RULES,
    });
    this.#client = { edition, json: withEdition(edition, 'json', options.json), ignoresPlace: true };
    useClient(this, this.#client);
    this.#semantics = options.semantics ?? 2;
    const { previous, reset = false, keepRecords } = options;
    const { views } = viewModeOf(mode);
    if (previous) previous.#saveClocks();
    this.#partitions = options.partitions ?? (previous ? previous.#partitions : 1);
    this.#now = options.now ?? (previous ? previous.#now : 0);
    this.#timestampAheadMsMax = options.timestampAheadMsMax ?? Number.POSITIVE_INFINITY;
    this.#skips = options.onError === 'skip';
    this.#source = new TestSource(previous ? previous.#source : undefined);
    this.#inputs = new TestInputs(previous && !reset ? previous.#inputs : undefined);
    this.#topics = new TestTopics(
      { partitions: this.#partitions, views, skips: this.#skips, reset, keepRecords },
      previous ? previous.#topics : undefined,
    );
    this.#continues = previous !== undefined;
    this.#budget = new MemoryBudget(options.stateBytesMax ?? Number.POSITIVE_INFINITY);
  }

  /**
   * Processes one record or several, and then commits. Values are encoded as JSON by default. Several records are a
   * backlog, in which each partition holds back the watermark. A partition without records is idle at once.
   */
  send<V>(
    topic: string,
    records: TestInput<V> | TestInput<V>[],
    serdes: { key?: Serializer<never>; value?: Serializer<V> } = {},
  ): void {
    this.#checkInput(topic);
    const defaults = forClient(json(), this.#client);
    const keys = forClient(serdes.key, this.#client);
    const values = forClient(serdes.value, this.#client) ?? defaults;
    for (const { key, value, timestamp = this.#now, headers = [] } of [records].flat()) {
      const token = tokenOf(key);
      const keyBytes =
        token === null ? null : (keys?.serialize(key as never, topic) ?? keyBytesOf(token, topic, defaults));
      const bytes = value === null ? null : values.serialize(value, topic);
      this.#append(topic, keyBytes, bytes, timestamp, this.#source.stamped(topic, timestamp, headers));
    }
    this.#run();
  }

  /**
   * Plays the source that writes these topics, for an application with `views`. `time` promises that all transactions
   * up to that commit time have been sent. `snapshot` starts a snapshot, which the next `time` ends. After the first
   * call, the timestamps of `send` are commit times, and must not decrease.
   */
  progress(topics: string | readonly string[], state: { time: number } | { snapshot: true }): void {
    if (!this.#start().views) throw new TopologyError('progress() requires the option views');
    for (const topic of [topics].flat()) {
      this.#checkInput(topic);
      const endOf = (_: unknown, partition: number) => this.#topics.offsets.get(`${topic}/${partition}`) ?? 0;
      this.#source.publish(topic, Array.from({ length: this.#partitions }, endOf), state);
    }
    this.#run();
  }

  /** Returns the records written to a topic since the last call. Values are decoded as JSON by default. */
  read<V = unknown, K = string>(
    topic: string,
    serdes?: { key?: Deserializer<K>; value?: Deserializer<V> },
  ): TestOutput<V, K>[];
  /** Returns records whose value type is given, but not their key type. */
  read<V>(
    topic: string,
    serdes: { key: Deserializer<unknown>; value?: Deserializer<V> },
  ): TestOutput<V, unknown>[];
  read<V>(
    topic: string,
    serdes: { key?: Deserializer<unknown>; value?: Deserializer<V> } = {},
  ): TestOutput<V, unknown>[] {
    this.#start();
    const records = this.#outputs.get(topic);
    if (!records) throw new TopologyError(`the topology does not write the topic ${JSON.stringify(topic)}`);
    const keys = forClient(serdes.key ?? string, this.#client);
    const values = forClient(serdes.value ?? json<V>(), this.#client);
    const unmarked = records.splice(0).map((record) => ({
      ...record,
      headers: record.headers.filter(
        ({ key }) => key !== VIEW_HEADER && key !== KEY_NULL_HEADER && !SINK_HEADERS.includes(key),
      ),
    }));
    return unmarked.map(({ key, value, timestamp, headers }) => ({
      key: key && keys.deserialize(key, topic, headers),
      value: value && values.deserialize(value, topic, headers),
      timestamp,
      ...(headers.length > 0 && { headers }),
    }));
  }

  /** Returns the rows of a store in key order: all, those of one key, or those with `from <= key < to`. */
  rows<V = unknown, K = string>(
    store: string,
    keys: { key?: Key; from?: string; to?: string } = {},
  ): KeyedRow<V, K>[] {
    const { subtopologies, globalTables } = this.#start();
    const query = [...subtopologies.flatMap(({ stores }) => stores), ...globalTables].find(
      ({ name }) => name === store,
    )?.query;
    if (!query) throw new TopologyError(`the topology has no queryable store ${JSON.stringify(store)}`);
    const backends = new Set(
      Array.from({ length: this.#partitions }, (_, partition) => this.#backend(store, partition)),
    );
    const rows = [...backends].flatMap((backend) =>
      query(backend, { ...keys, key: idOf(keys.key) ?? undefined, limit: Number.POSITIVE_INFINITY }),
    );
    rows.sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key));
    return rows.map((row) => ({ ...row, key: keyFrom(row.key) })) as KeyedRow<V, K>[];
  }

  /** Returns the numbers of late and ignored records, join misses and misplaced keys. */
  metrics(): RecordCounts {
    return { ...this.#counts };
  }

  /** Advances the wall clock, which fires wall-clock timers and closes idle windows. */
  advance(duration: Duration): void {
    this.#start();
    // The first tick marks the time of the records sent so far.
    for (const ms of [0, msOf('advance', duration)]) {
      this.#now += ms;
      for (const { task } of this.#running) task.tick();
      this.#run();
    }
  }

  /** Waits until all calls of `mapAsync` have finished and their results are processed. */
  async settle(): Promise<void> {
    for (this.#run(); this.#isPending(); this.#run())
      await new Promise<void>((wake) => this.#waiting.push(wake));
  }

  /** Discards all state and restores it from the changelogs, as another instance would after a crash. */
  restart(): void {
    if (this.#isPending())
      throw new TopologyError('calls of mapAsync are pending; await settle() before restart()');
    for (const changelog of this.#changelogs.values()) restore(changelog);
    this.#saveClocks();
    for (const running of this.#running) {
      running.task.close();
      running.task = running.subtopology.createTask(running.host);
    }
  }

  #saveClocks(): void {
    for (const { task, saved, host } of this.#running)
      for (const [topic, time] of task.times) {
        saved.set(topic, savedClocksOf(time));
        this.#topics.clocks.set(`${topic}/${host.partition}`, saved.get(topic));
      }
  }

  #checkInput(topic: string): void {
    const { globalTables } = this.#start();
    if (!this.#readers.has(`${topic}/0`) && !globalTables.some((table) => table.topic === topic))
      throw new TopologyError(`the topology does not read the topic ${JSON.stringify(topic)}`);
  }

  /** True if the outputs have all rows of their tables. */
  #isComplete(): boolean {
    return !this.#isPending() && this.#running.every(({ task }) => task.cuts?.isShowing !== false);
  }

  #isPending(): boolean {
    return this.#running.some(({ task }) => task.pending > 0);
  }

  #start(): Topology {
    if (this.#topology) return this.#topology;
    this.#topology = topologyOf(this);
    for (const subtopology of this.#topology.subtopologies) {
      for (const topic of subtopology.sinkTopics) this.#outputs.set(topic, []);
      for (let partition = 0; partition < this.#partitions; partition++) {
        const topics = [
          ...subtopology.sourceTopics,
          ...subtopology.repartitionSourceTopics.map(({ name }) => name),
        ];
        for (const store of subtopology.stores) {
          const changelog = {
            backend: this.#backend(store.name, partition),
            rows: this.#topics.changelogOf(store, partition),
          };
          this.#changelogs.set(`${store.changelog.name}/${partition}`, changelog);
          restore(changelog);
        }
        const saved = new Map(
          topics.map((topic) => [topic, this.#topics.clocks.get(`${topic}/${partition}`)]),
        );
        const host = this.#hostOf(partition, saved);
        const running = { subtopology, host, saved, task: subtopology.createTask(host) };
        this.#running.push(running);
        for (const topic of topics) this.#readers.set(`${topic}/${partition}`, running);
      }
    }
    if (this.#continues) this.#catchUp(this.#topology);
    return this.#topology;
  }

  #catchUp({ globalTables, subtopologies }: Topology): void {
    for (const { topic } of globalTables)
      for (const record of this.#topics.recordsOf(topic)) this.#applyGlobally(record);
    for (const { tableTopics, sourceTopics } of subtopologies)
      for (const topic of new Set([...tableTopics, ...sourceTopics]))
        for (const record of this.#topics.takeBacklog(topic)) this.#enqueue(record);
    this.#run();
  }

  #hostOf(partition: number, inputs: TaskHost['inputs']): TaskHost {
    return {
      partition,
      inputs,
      semantics: this.#semantics,
      views: this.#topics,
      isMigrated: false,
      timestampAheadMsMax: this.#timestampAheadMsMax,
      partitionCount: () => this.#partitions,
      shouldYield: () => false,
      progress: this.#source.progress,
      isCaughtUp: (route) => !this.#source.progress.sourcesOf(route).isInSnapshot,
      budget: this.#budget,
      backend: (store) => this.#backend(store, partition),
      wallMs: () => this.#now,
      send: (topic, key, value, timestamp, headers, target) => {
        const changelog = this.#changelogs.get(`${topic}/${target}`)?.rows;
        if (changelog && key) {
          if (value) changelog.set(string.deserialize(key, topic), value);
          else changelog.delete(string.deserialize(key, topic));
          return;
        }
        const record = this.#append(topic, key, value, timestamp, headers, target);
        this.#outputs.get(topic)?.push(record);
      },
      fail: (error) => this.#fail(error),
      dropped: (reason) => {
        const { counter } = ANOMALIES[reason];
        if (counter) this.#counts[counter]++;
      },
      wake: () => {
        for (const wake of this.#waiting.splice(0)) wake();
      },
    };
  }

  #fail(error: unknown): void {
    if (!this.#skips || !(error instanceof ProcessingError)) throw error;
    this.errors.push(error);
  }

  #backend(store: string, partition: number): MemoryBackend {
    const id = this.#start().globalTables.some(({ name }) => name === store)
      ? store
      : `${store}/${partition}`;
    if (!this.#backends.has(id)) this.#backends.set(id, new MemoryBackend(store, this.#budget));
    return this.#backends.get(id) as MemoryBackend;
  }

  #append(...[topic, key, value, timestamp, headers, target]: Parameters<TaskHost['send']>): RawRecord {
    const partition = target ?? (key === null ? 0 : (murmur2(key) & 0x7fffffff) % this.#partitions);
    const id = `${topic}/${partition}`;
    const record = {
      topic,
      partition,
      offset: this.#topics.offsets.get(id) ?? 0,
      timestamp,
      key,
      value,
      headers,
    };
    this.#topics.offsets.set(id, record.offset + 1);
    const reader = this.#readers.get(id);
    if (!reader?.subtopology.repartitionSourceTopics.some(({ name }) => name === topic))
      this.#topics.append(record, reader !== undefined);
    this.#applyGlobally(record);
    this.#enqueue(record);
    return record;
  }

  #applyGlobally(record: RawRecord): void {
    for (const table of this.#start().globalTables) {
      try {
        if (table.topic === record.topic) table.apply(this.#backend(table.name, 0), record);
      } catch (error) {
        this.#fail(error);
      }
    }
  }

  #enqueue(record: RawRecord): void {
    const id = `${record.topic}/${record.partition}`;
    const reader = this.#readers.get(id);
    if (!reader) return;
    this.#queue.push([reader, record]);
    this.#lags.set(id, (this.#lags.get(id) ?? 0) + 1);
  }

  #run(): void {
    try {
      for (const { task } of this.#running) task.resume();
      const fresh = this.#queue.splice(0);
      for (const record of this.#source.takeParked()) this.#enqueue(record);
      for (const entry of fresh) this.#queue.push(entry);
      this.#source.advanceClocks(this.#running, this.#queue);
      let isRefreshed: boolean;
      do {
        isRefreshed = true;
        for (const { task } of this.#running) if (!task.blocked && !task.refresh()) isRefreshed = false;
        for (const [running, record] of this.#takeQueue())
          if (running.task.cuts) this.#inputs.add(record);
          else this.#process(running, record);
        for (const { task, host } of this.#running) if (task.cuts) this.#inputs.feed(task, host.partition);
        this.#source.advanceClocks(this.#running, this.#queue);
        this.#followPeers();
        for (const { task } of this.#running) if (task.advance() && task.flush(true)) task.committed();
      } while (this.#queue.length > 0 || !isRefreshed || (this.#isComplete() && this.#topics.serveReads()));
      this.#topics.onCommitted();
    } finally {
      this.#lags.clear();
    }
    this.#budget.check();
  }

  /** Takes the queued records, except those that wait for a table which other queued records may change. */
  #takeQueue(): [Running, RawRecord][] {
    const queued = this.#queue.splice(0).filter((entry) => !this.#source.parkIfWaiting(...entry));
    const topics = new Set(queued.map(([, { topic }]) => topic));
    const waits = ([{ task }, { topic }]: [Running, RawRecord]): boolean =>
      task.times.get(topic)?.waits.some(({ route }) => route.some((stage) => topics.has(stage.topic))) ??
      false;
    for (const entry of queued) if (waits(entry)) this.#queue.push(entry);
    return queued.filter((entry) => !waits(entry));
  }

  #process({ task }: Running, record: RawRecord): void {
    const id = `${record.topic}/${record.partition}`;
    task.peek(record);
    if (task.times.get(record.topic)?.sources.some(Boolean)) this.#followPeers();
    task.advance();
    task.process(record);
    this.#lags.set(id, (this.#lags.get(id) ?? 1) - 1);
  }

  /** Lets each partition without queued records adopt the highest time among its peers. */
  #followPeers(): void {
    const newestOf = (topic: string, reader: number, partition: number): number =>
      this.#readers.get(`${topic}/${partition}`)?.task.times.get(topic)?.sources[reader]?.clock.newest ??
      UNKNOWN;
    for (const { task, host } of this.#running)
      for (const [topic, { sources }] of task.times) {
        if (this.#lags.get(`${topic}/${host.partition}`)) continue;
        for (const source of sources)
          for (const peer of source?.peers ?? [])
            for (let partition = 0; partition < this.#partitions; partition++)
              if (peer.leadsQuiet || partition === host.partition)
                source?.clock.follow(newestOf(peer.topic, peer.reader, partition));
      }
  }
}
