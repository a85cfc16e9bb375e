/** The PostgreSQL source that a `TestDriver` plays: its progress, and the records that wait for it. */

import { stampHeader, type TopicProgress } from '../../protocol/reading/progress.ts';
import type { RecordHeader } from '../../protocol/records/record-batch-builder.ts';
import { TopologyError } from '../errors.ts';
import { isWatermark, UNKNOWN } from '../topology/clocks.ts';
import { ProgressTable } from '../topology/progress-table.ts';
import type { TableWait } from '../topology/time.ts';
import type { RawRecord, Task } from '../topology/types.ts';

export class TestSource<Reader extends { readonly task: Task }> {
  readonly table = new ProgressTable();
  /** The records that wait for the source. */
  readonly parked: [Reader, RawRecord][] = [];
  readonly #entries: Map<string, TopicProgress>;

  constructor(previous: TestSource<Reader> | undefined) {
    this.#entries = new Map(previous ? previous.#entries : []);
    for (const entry of this.#entries.values()) this.table.apply(entry);
  }

  publish(topic: string, ends: readonly number[], state: { time: number } | { snapshot: true }): void {
    const isInSnapshot = 'snapshot' in state;
    const time = isInSnapshot ? UNKNOWN : state.time;
    if (!isInSnapshot && !(time >= 0))
      throw new TopologyError('progress() requires { time } in milliseconds, or { snapshot: true }');
    const known = this.#entries.get(topic)?.source;
    const snapshotEnd = known?.isInSnapshot ? time : (known?.snapshotEnd ?? UNKNOWN);
    const entry = {
      topic,
      task: 0,
      tasks: 1,
      writer: 'test',
      time,
      ends,
      source: { isInSnapshot, snapshotEnd },
    };
    this.#entries.set(topic, entry);
    this.table.apply(entry);
  }

  /** Adds the commit time to the headers of a record, if the source writes its topic. */
  stamped(topic: string, time: number, headers: readonly RecordHeader[]): readonly RecordHeader[] {
    const source = this.#entries.get(topic)?.source;
    if (!source) return headers;
    return [...headers, stampHeader(topic, { time, kind: source.isInSnapshot ? 'snapshot' : 'change' })];
  }

  /** Sets a record aside if the source has yet to write its table, or if an earlier record of its partition waits. */
  park(entry: [Reader, RawRecord]): boolean {
    if (this.#entries.size === 0) return false;
    const [reader, record] = entry;
    const isBehind = this.parked.some(([other, { topic }]) => other === reader && topic === record.topic);
    const mustWait = ({ route, isAsOfRecords }: TableWait): boolean => {
      const { isInSnapshot, time } = this.table.sourcesOf(route);
      const isParked = this.parked.some(([, { topic }]) => route.some((stage) => stage.topic === topic));
      return !isWatermark(record) && (isInSnapshot || isParked || (isAsOfRecords && time < record.timestamp));
    };
    if (!isBehind && !reader.task.times.get(record.topic)?.waits.some(mustWait)) return false;
    this.parked.push(entry);
    return true;
  }

  /** Moves the clocks to the promises that cover no queued or parked record. */
  follow(readers: readonly Reader[], queue: readonly [Reader, RawRecord][]): void {
    if (this.#entries.size === 0) return;
    const unread = [...this.parked, ...queue];
    for (const reader of readers)
      for (const [topic, { writer }] of reader.task.times) {
        const next = unread.find(([other, record]) => other === reader && record.topic === topic);
        writer?.follow(this.table, next?.[1].offset ?? Number.POSITIVE_INFINITY);
      }
  }
}
