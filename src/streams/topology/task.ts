/** Runs the operators of one subtopology for one partition. */

import { assert } from '../../core/platform/assert.ts';
import { packState } from '../state/packing.ts';
import { isWatermark, type SourceClock } from './clocks.ts';
import { type Emit, type Hooks, NO_HEADERS, TaskContext, utf8 } from './context.ts';
import { type DecodedRecord, DISCARD, type Node, type Source } from './node.ts';
import { TaskTime } from './task-time.ts';
import type { InputTime } from './time.ts';
import type { TimePlan } from './time-plan.ts';
import type { RawRecord, StoreSpec, Task, TaskHost } from './types.ts';
import { takeStamp, type WriterClock } from './writer-clock.ts';

/** The most rows that one turn re-evaluates, however fast they are. */
const REFRESH_ROWS_MAX = 2_000;

interface Reader {
  readonly source: Source;
  readonly emit: Emit;
  readonly clock: SourceClock | undefined;
  readonly writer: WriterClock | undefined;
  /** The record that `peek` has decoded ahead of `process`. */
  peeked: RawRecord | undefined;
  decoded: DecodedRecord | undefined;
  /** Set if the timestamp of that record is too far ahead. */
  rejection: RangeError | undefined;
}

function fanOut(targets: readonly Emit[]): Emit {
  if (targets.length <= 1) return targets[0] ?? DISCARD;
  return (key, value, timestamp, old, oldTimestamp) => {
    for (const target of targets) target(key, value, timestamp, old, oldTimestamp);
  };
}

/** True if a timestamp outlasts its record in this node, so that one far in the future would do harm. */
const keepsTime = ({ store, sink, operator }: Node): boolean => Boolean(store ?? sink ?? operator.time);

/** That a row is still missing at some time matters to an as-of join, because an older version may yet arrive. */
const needsAbsentRows = ({ derivesTable, operator: { time } }: Node, input: number): boolean =>
  Boolean(derivesTable) || (time?.kind === 'lookup' && time.isAsOf && input === 1);

const ofExistingRows =
  (operator: Emit): Emit =>
  (key, value, timestamp, old, oldTimestamp) => {
    if (value !== null || old !== null) operator(key, value, timestamp, old, oldTimestamp);
  };

/** With semantics 1, no operator sees undefined: a function that returns it has returned null. */
const withoutUndefined =
  (operator: Emit): Emit =>
  (key, value, timestamp, old, oldTimestamp) =>
    operator(key, value ?? null, timestamp, old, oldTimestamp);

/** The time in the stamp replaces the timestamp of the record, which for a source is the time of writing. */
function decodeStamped(source: Source, record: RawRecord): DecodedRecord {
  const timestamp = takeStamp(record)?.time;
  if (timestamp === undefined) return source.decode(record);
  const decoded = source.decode(source.extractsTime ? { ...record, timestamp } : record);
  return source.extractsTime && decoded.value !== null ? decoded : { ...decoded, timestamp };
}

export class OperatorTask implements Task {
  readonly #context: TaskContext;
  readonly #time: TaskTime;
  readonly #readers = new Map<string, Reader[]>();
  /** Each record is looked up three times, and most tasks have one input. */
  #lastTopic = '';
  #lastReaders: readonly Reader[] = [];
  readonly #stores: readonly StoreSpec[];
  readonly #advancing: readonly Hooks[];
  /** Set while a record whose timestamp is too far ahead passes through the stateless operators. */
  #rejection: RangeError | undefined;
  /** A recent reading of the wall clock. */
  #wallMs = 0;

  /** @param nodes Each node comes after its inputs, so the first is a source. */
  constructor(nodes: readonly Node[], plan: TimePlan, host: TaskHost) {
    const context = new TaskContext(host, (nodes[0].source as Source).topic);
    this.#context = context;
    this.#time = new TaskTime(nodes, plan, host);
    this.#stores = nodes.flatMap((node) => node.store ?? []);
    const targets = new Map(
      nodes.map((node) => [node, Array.from({ length: node.outputs ?? 1 }, (): Emit[] => [])]),
    );
    for (const node of nodes.toReversed()) {
      context.time = this.#time.of(node);
      const handlers = node.operator(context, ...(targets.get(node) ?? []).map(fanOut));
      for (const [i, port] of [...node.inputs.entries()].reverse()) {
        const skipsAbsent = port.node.derivesTable && !needsAbsentRows(node, i);
        const handler = this.#guard(node, skipsAbsent ? ofExistingRows(handlers[i]) : handlers[i]);
        targets
          .get(port.node)
          ?.[port.index].unshift(host.semantics === 1 ? withoutUndefined(handler) : handler);
      }
      const { source } = node;
      if (source === undefined) continue;
      const later = this.#readers.get(source.topic) ?? [];
      const clock = this.times.get(source.topic)?.sources.at(-1 - later.length)?.clock;
      const reader = {
        source,
        emit: handlers[0],
        clock,
        writer: this.times.get(source.topic)?.writer,
        peeked: undefined,
        decoded: undefined,
        rejection: undefined,
      };
      this.#readers.set(source.topic, [reader, ...later]);
    }
    this.#advancing = context.hooks.filter((hooks) => hooks.advance);
  }

  get times(): ReadonlyMap<string, InputTime> {
    return this.#time.inputs;
  }

  get released(): number {
    return this.#context.released;
  }

  get pending(): number {
    return this.#context.pending;
  }

  get blocked(): boolean {
    return this.#context.fullOperators > 0;
  }

  get dirtyKeys(): number {
    let keys = 0;
    for (const store of this.#context.stores.values()) keys += store.dirtyKeys;
    return keys;
  }

  prepare(record: RawRecord): Promise<unknown> | undefined {
    let all: Promise<unknown> | undefined;
    for (const { source } of this.#readersOf(record)) {
      const loading = source.prepare(record);
      if (loading) all = Promise.all([all, loading]);
    }
    return all;
  }

  peek(record: RawRecord): number {
    const readers = this.#readersOf(record);
    if (readers[0].source.internal && isWatermark(record)) return -1;
    readers[0].writer?.observe(takeStamp(record), record.offset);
    let newest = -1;
    for (const reader of readers) {
      try {
        const { value, timestamp } = this.#decode(reader, record);
        if (reader.rejection) continue;
        const hasEventTime = value !== null || !reader.source.extractsTime;
        if (hasEventTime) reader.clock?.observe(timestamp, record);
        // With semantics 1, a tombstone takes its turn among the inputs by the timestamp of its record.
        if (hasEventTime || this.#context.host.semantics === 1) newest = Math.max(newest, timestamp);
      } catch {
        // `process` reports the error.
      }
    }
    return newest;
  }

  advance(): boolean {
    const context = this.#context;
    let isDone = true;
    do {
      const isTick = context.tickAgain && context.mayFire;
      if (isTick) context.tickAgain = false;
      for (const hooks of this.#advancing) if (!hooks.advance?.(isTick)) isDone = false;
      if (!isTick) continue;
      for (const hooks of context.hooks) hooks.tick?.();
      if (!isDone) context.tickAgain = true;
    } while (context.tickAgain && context.mayFire && isDone);
    context.throwIfAborted();
    return isDone;
  }

  process(record: RawRecord): boolean {
    const context = this.#context;
    const readers = this.#readersOf(record);
    if (readers[0].source.internal && isWatermark(record)) {
      this.#applyWatermark(record);
      return false;
    }
    context.record = record;
    for (const reader of readers) {
      let decoded: DecodedRecord;
      try {
        decoded = this.#decode(reader, record);
      } catch (error) {
        context.fail('DESERIALIZATION_FAILED', error, record);
        continue;
      }
      reader.peeked = undefined;
      this.#rejection = reader.rejection;
      reader.emit(decoded.key, decoded.value, decoded.timestamp);
      this.#rejection = undefined;
    }
    context.throwIfAborted();
    return true;
  }

  refresh(): boolean {
    const context = this.#context;
    const { chores, host } = context;
    context.detached = context.isRefreshing = true;
    for (let rows = 0; chores.length > 0 && rows < REFRESH_ROWS_MAX && !this.blocked; rows++) {
      if (chores[0].next().done) chores.shift();
      else if (host.shouldYield()) break;
    }
    context.detached = context.isRefreshing = false;
    context.throwIfAborted();
    return chores.length === 0;
  }

  resume(): void {
    for (const hooks of this.#context.hooks) hooks.resume?.();
  }

  tick(): void {
    this.#context.tickAgain = true;
  }

  flush(withWatermarks: boolean): boolean {
    const context = this.#context;
    const { host } = context;
    const isEmpty = context.hooks.every((hooks) => this.pending === 0 && hooks.release?.() !== false);
    context.throwIfAborted();
    if (!isEmpty || this.pending > 0) return false;
    context.mayFire = false;
    this.advance();
    context.mayFire = true;
    assert(this.pending === 0, 'no record is inside mapAsync when watermarks and state are written');
    if (withWatermarks) this.#time.sendWatermarks();
    this.#time.promiseOutputs();
    for (const hooks of context.hooks) hooks.save?.();
    for (const entry of context.indexes) {
      host.budget.charge(entry.store, entry.index.bytes - entry.chargedBytes);
      entry.chargedBytes = entry.index.bytes;
    }
    host.budget.check();
    const now = Math.floor(host.wallMs());
    for (const { name, changelog } of this.#stores)
      context
        .store(name)
        .flush((key, text) =>
          host.send(
            changelog.name,
            utf8(key),
            text === undefined ? null : packState(text),
            now,
            NO_HEADERS,
            host.partition,
          ),
        );
    return true;
  }

  committed(): void {
    for (const store of this.#context.stores.values()) store.committed();
  }

  close(): void {
    const { hooks, indexes, host } = this.#context;
    for (const operator of hooks.splice(0)) operator.close?.();
    for (const { store, chargedBytes } of indexes.splice(0)) host.budget.charge(store, -chargedBytes);
  }

  #decode(reader: Reader, record: RawRecord): DecodedRecord {
    if (reader.peeked !== record) {
      const { source } = reader;
      reader.decoded = reader.writer ? decodeStamped(source, record) : source.decode(record);
      reader.peeked = record;
      reader.rejection = source.internal ? undefined : this.#rejectionOf(reader.decoded.timestamp, record);
    }
    return reader.decoded as DecodedRecord;
  }

  /** The record's own timestamp counts too, so that a replay rejects what a live run has rejected. */
  #rejectionOf(timestamp: number, record: RawRecord): RangeError | undefined {
    const { host } = this.#context;
    const aheadMsMax = host.timestampAheadMsMax;
    if (timestamp > this.#wallMs + aheadMsMax) this.#wallMs = host.wallMs();
    const usesRecord = record.timestamp > 0 && record.timestamp < this.#wallMs && !host.isMigrated;
    if (timestamp <= (usesRecord ? record.timestamp : this.#wallMs) + aheadMsMax) return undefined;
    return new RangeError(
      `the event time ${new Date(timestamp).toISOString()} is more than timestampAheadMsMax (${aheadMsMax}) after ` +
        `${usesRecord ? 'the timestamp of its record' : 'the current time'}. Filter such records out, set onError, ` +
        'or raise timestampAheadMsMax',
    );
  }

  /** Like `TaskContext.guard`, but also stops a timestamp that is too far ahead at a node that would keep it. */
  #guard(node: Node, operator: Emit): Emit {
    const context = this.#context;
    if (!keepsTime(node)) return context.guard(operator);
    return (key, value, timestamp, old, oldTimestamp) => {
      try {
        if (this.#rejection) throw this.#rejection;
        operator(key, value, timestamp, old, oldTimestamp);
      } catch (error) {
        context.operatorFailed(error, key, value, timestamp);
      }
    };
  }

  #applyWatermark(record: RawRecord): void {
    try {
      // A new version of the application may no longer need the watermarks that its predecessor has sent.
      this.times.get(record.topic)?.repartition?.apply(record);
    } catch (error) {
      this.#context.fail('DESERIALIZATION_FAILED', error, record);
    }
  }

  #readersOf({ topic }: RawRecord): readonly Reader[] {
    if (topic === this.#lastTopic) return this.#lastReaders;
    const readers = this.#readers.get(topic);
    assert(readers, 'a task receives only records of its input topics', { topic });
    this.#lastTopic = topic;
    this.#lastReaders = readers;
    return readers;
  }
}
