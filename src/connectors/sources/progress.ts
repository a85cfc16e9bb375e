/** Gives each database transaction a time of its own, and tells readers how far the topics are. It performs no I/O. */

import {
  extendEnds,
  type ProgressRecord,
  progressTopicOf,
  sourceTimeRecord,
  stampHeader,
  topicProgressRecord,
} from '../../core/protocol/reading/progress.ts';
import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';

interface Tracked {
  /** Undefined if the source may not write the progress topic. */
  readonly ends: number[] | undefined;
  hasChanged: boolean;
  wasInSnapshot: boolean;
  last?: { readonly micros: number; readonly isInSnapshot: boolean; readonly header: RecordHeader };
}

export interface TopicState {
  readonly topic: string;
  readonly isInSnapshot: boolean;
  /** The time at which its last snapshot ended. */
  readonly snapshotEndMicros?: number | undefined;
}

export class SourceProgress {
  readonly #name: string;
  readonly #topics = new Map<string, Tracked>();
  /** The time in each progress topic. */
  readonly #published = new Map<string, number>();
  #micros: number;
  #openMicros: number | undefined;
  #limitMicros = Number.POSITIVE_INFINITY;

  /** @param micros The time that was stored with the last commit */
  constructor(name: string, micros = 0) {
    this.#name = name;
    this.#micros = micros;
  }

  /** The watermark: every transaction up to this time has been written in full, and all others get a later one. */
  get micros(): number {
    return this.#micros;
  }

  /** True if the watermark has moved since the last `take`. */
  get hasAdvanced(): boolean {
    return [...this.#published.values()].some((micros) => micros < this.#micros);
  }

  /** True if `take` would publish less than the watermark. */
  get isLimited(): boolean {
    return this.#limitMicros < this.#micros;
  }

  /** Until the next call, `take` publishes no later watermark than the current one. */
  limit(): void {
    this.#limitMicros = this.#micros;
  }

  /** @param ends The end offsets of the topic, or undefined to publish no progress for it */
  track(topic: string, ends: readonly number[] | undefined): void {
    this.#topics.set(topic, { ends: ends && [...ends], hasChanged: true, wasInSnapshot: false });
  }

  has(topic: string): boolean {
    return this.#topics.has(topic);
  }

  /**
   * Starts a database transaction. PostgreSQL reads the clock before it writes the commit record, so commit times are
   * not in commit order. A split transaction gets the same time again after a restart, if no other call precedes this one.
   */
  begin(commitMicros: number): void {
    this.#openMicros = Math.max(commitMicros, this.#micros + 1);
  }

  /** Notes that all records so far belong to complete transactions. */
  end(): void {
    this.#micros = this.#openMicros ?? this.#micros;
    this.#openMicros = undefined;
  }

  /** Moves the watermark between transactions. */
  advance(micros: number): void {
    this.end();
    this.#micros = Math.max(this.#micros, micros);
  }

  /** Returns the header for a record of a tracked topic. Records between transactions form one of their own. */
  headerOf(topic: string, isInSnapshot: boolean): RecordHeader {
    const tracked = this.#topics.get(topic) as Tracked;
    this.#openMicros ??= this.#micros + 1;
    const micros = this.#openMicros;
    if (tracked.last?.micros !== micros || tracked.last.isInSnapshot !== isInSnapshot) {
      const kind = !tracked.ends ? 'unpublished' : isInSnapshot ? 'snapshot' : 'change';
      tracked.last = { micros, isInSnapshot, header: stampHeader(topic, { time: micros / 1000, kind }) };
    }
    return tracked.last.header;
  }

  onDelivered(topic: string, partition: number, offset: number): void {
    const tracked = this.#topics.get(topic);
    if (!tracked?.ends) return;
    extendEnds(tracked.ends, partition, offset);
    tracked.hasChanged = true;
  }

  /** Returns the records for the open transaction of the cluster, whose other records must have been acknowledged. */
  take(states: Iterable<TopicState>): ProgressRecord[] {
    const writer = this.#name;
    const limited = Math.min(this.#micros, this.#limitMicros);
    const time = limited / 1000;
    const records: ProgressRecord[] = [];
    for (const { topic, isInSnapshot, snapshotEndMicros = 0 } of states) {
      const tracked = this.#topics.get(topic);
      if (!tracked?.ends || !(tracked.hasChanged || tracked.wasInSnapshot !== isInSnapshot)) continue;
      tracked.hasChanged = false;
      tracked.wasInSnapshot = isInSnapshot;
      records.push(
        topicProgressRecord({
          topic,
          task: 0,
          tasks: 1,
          writer,
          time: isInSnapshot ? Number.NEGATIVE_INFINITY : time,
          ends: tracked.ends,
          source: { isInSnapshot, snapshotEnd: snapshotEndMicros / 1000 },
        }),
      );
      if (!this.#published.has(progressTopicOf(topic))) this.#published.set(progressTopicOf(topic), -1);
    }
    // A reader applies the time to the offsets that it has, so those come first.
    for (const [topic, micros] of this.#published) {
      if (micros < limited) records.push(sourceTimeRecord(topic, { writer, time }));
      this.#published.set(topic, limited);
    }
    return records;
  }
}
