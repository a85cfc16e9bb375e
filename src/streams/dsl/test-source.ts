/**
 * Simulates a PostgreSQL source for a `TestDriver`. A real source publishes its progress, and a task pauses an input
 * until the tables that it joins are complete. Here the test publishes the progress, and such records are *parked*.
 */

import { stampHeader, type TopicProgress } from '../../core/protocol/reading/progress.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import { TopologyError } from '../errors.ts';
import { isWatermark, UNKNOWN } from '../topology/clocks.ts';
import { ProgressTable } from '../topology/progress-table.ts';
import type { TableWait } from '../topology/time.ts';
import type { RawRecord, Task } from '../topology/types.ts';

/** A record, and the reader of its partition that has yet to process it. */
type Unread<Reader> = [reader: Reader, record: RawRecord];

export class TestSource<Reader extends { readonly task: Task }> {
  /** The published progress, as the tasks see it. */
  readonly progress = new ProgressTable();
  /** The latest progress of each topic that the source writes. It is empty if the test simulates no source. */
  readonly #published: Map<string, TopicProgress>;
  readonly #parked: Unread<Reader>[] = [];

  /** `previous` is the source of the driver before a simulated restart, whose progress still applies. */
  constructor(previous: TestSource<Reader> | undefined) {
    this.#published = new Map(previous ? previous.#published : []);
    for (const entry of this.#published.values()) this.progress.apply(entry);
  }

  /** Announces that a topic is in a snapshot, or complete up to `time`. `ends` has the end offset of each partition. */
  publish(topic: string, ends: readonly number[], state: { time: number } | { snapshot: true }): void {
    const isInSnapshot = 'snapshot' in state;
    const time = isInSnapshot ? UNKNOWN : state.time;
    if (!isInSnapshot && !(time >= 0))
      throw new TopologyError('progress() requires { time } in milliseconds, or { snapshot: true }');
    const previous = this.#published.get(topic)?.source;
    // A snapshot ends at the first time that is published after it.
    const snapshotEnd = previous?.isInSnapshot ? time : (previous?.snapshotEnd ?? UNKNOWN);
    const entry = {
      topic,
      task: 0,
      tasks: 1,
      writer: 'test',
      time,
      ends,
      source: { isInSnapshot, snapshotEnd },
    };
    this.#published.set(topic, entry);
    this.progress.apply(entry);
  }

  /** Adds the commit time to the headers of a record, if the source writes its topic. */
  stamped(topic: string, time: number, headers: readonly RecordHeader[]): readonly RecordHeader[] {
    const source = this.#published.get(topic)?.source;
    if (!source) return headers;
    return [...headers, stampHeader(topic, { time, kind: source.isInSnapshot ? 'snapshot' : 'change' })];
  }

  /** Parks a record if it must wait for the source, and returns true in that case. */
  parkIfWaiting(reader: Reader, record: RawRecord): boolean {
    if (this.#published.size === 0 || !this.#mustWait(reader, record)) return false;
    this.#parked.push([reader, record]);
    return true;
  }

  /** Removes and returns the parked records in their order, so that the driver can try them again. */
  takeParked(): RawRecord[] {
    return this.#parked.splice(0).map(([, record]) => record);
  }

  /** Advances the clock of each input to the published progress, but not past a record that is parked or queued. */
  advanceClocks(readers: readonly Reader[], queued: readonly Unread<Reader>[]): void {
    if (this.#published.size === 0) return;
    const unread = [...this.#parked, ...queued];
    for (const reader of readers)
      for (const [topic, { writer: writerClock }] of reader.task.times) {
        const position = firstRecordOf(unread, reader, topic)?.offset ?? Number.POSITIVE_INFINITY;
        writerClock?.follow(this.progress, position);
      }
  }

  #mustWait(reader: Reader, record: RawRecord): boolean {
    // No record may overtake a parked one of its partition.
    if (firstRecordOf(this.#parked, reader, record.topic)) return true;
    if (isWatermark(record)) return false;
    const joins = reader.task.times.get(record.topic)?.waits ?? [];
    return joins.some((join) => this.#isTableBehind(join, record.timestamp));
  }

  /** True if a joined table may still lack rows that a record with this timestamp must see. */
  #isTableBehind({ route, isAsOfRecords }: TableWait, timestamp: number): boolean {
    const { isInSnapshot, time } = this.progress.sourcesOf(route);
    const hasParkedChanges = this.#parked.some(([, { topic }]) =>
      route.some((stage) => stage.topic === topic),
    );
    return isInSnapshot || hasParkedChanges || (isAsOfRecords && time < timestamp);
  }
}

function firstRecordOf<Reader>(
  unread: readonly Unread<Reader>[],
  reader: Reader,
  topic: string,
): RawRecord | undefined {
  return unread.find(([other, record]) => other === reader && record.topic === topic)?.[1];
}
