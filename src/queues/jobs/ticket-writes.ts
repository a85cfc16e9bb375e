/**
 * Remembers where the relay has recently written tickets, so that the owner can count the jobs that the count of a
 * partition has missed: those whose tickets are unsent, or lie at or beyond the end offset of that count.
 */

import type { TopicImage } from '../../core/cluster/metadata/image.ts';
import type { Clock, Timers } from '../../core/platform/ports.ts';
import { atMost } from '../../core/platform/time/retry.ts';
import type { PartitionEnd } from '../protocol/messages/list-jobs.ts';
import { END } from '../trees/keys.ts';
import type { Ticket } from './tracked-job.ts';
import type { TrackedStore } from './tracked-store.ts';

/** A client gives up on the counts of a queue well before this time. */
const RETENTION_MS = 10_000;

interface WrittenRange {
  readonly baseOffset: number;
  endOffset: number;
  writtenAtMs: number;
}

interface TopicWrites {
  readonly topicId: string;
  /** The highest order of a written ticket. */
  lastOrder: number;
  /** By partition, oldest first. */
  readonly ranges: Map<number, WrittenRange[]>;
}

export class TicketWrites {
  readonly #host: { readonly clock: Clock; readonly timers: Timers };
  readonly #store: TrackedStore;
  readonly #topics = new Map<string, TopicWrites>();
  readonly #inFlight = new Map<Promise<unknown>, readonly Ticket[]>();

  constructor(host: { readonly clock: Clock; readonly timers: Timers }, store: TrackedStore) {
    this.#host = host;
    this.#store = store;
  }

  onSent(write: Promise<unknown>, tickets: readonly Ticket[]): void {
    this.#inFlight.set(write, tickets);
  }

  onSettled(write: Promise<unknown>): void {
    this.#inFlight.delete(write);
  }

  onWritten(
    { id, name }: TopicImage,
    partition: number,
    baseOffset: number,
    tickets: readonly Ticket[],
  ): void {
    const known = this.#topics.get(name);
    const writes: TopicWrites =
      known?.topicId === id ? known : { topicId: id, lastOrder: 0, ranges: new Map() };
    this.#topics.set(name, writes);
    writes.lastOrder = Math.max(writes.lastOrder, tickets.at(-1)?.order ?? 0);
    const ranges = writes.ranges.get(partition) ?? [];
    writes.ranges.set(partition, ranges);
    const written = { endOffset: baseOffset + tickets.length, writtenAtMs: this.#host.clock.monotonicMs() };
    const last = ranges.at(-1);
    if (last?.endOffset === baseOffset) Object.assign(last, written);
    else ranges.push({ baseOffset, ...written });
  }

  /** Forgets the old writes. Call it periodically. */
  expire(): void {
    const beforeMs = this.#host.clock.monotonicMs() - RETENTION_MS;
    for (const { ranges: byPartition } of this.#topics.values())
      for (const [partition, ranges] of byPartition) {
        const expired = ranges.findIndex(({ writtenAtMs }) => writtenAtMs >= beforeMs);
        if (expired < 0) byPartition.delete(partition);
        else ranges.splice(0, expired);
      }
  }

  /** Waits for the responses to the writes in flight, whose tickets a partition may have counted already. */
  async untilSettled(timeoutMs: number): Promise<void> {
    if (this.#inFlight.size > 0)
      await atMost(this.#host.timers, timeoutMs, Promise.allSettled(this.#inFlight.keys()));
  }

  /** Returns the offset after the last recent ticket in each partition of a topic. */
  endsOf(topic: TopicImage): PartitionEnd[] {
    return Array.from(this.#writesTo(topic)?.ranges ?? [], ([partition, ranges]) => ({
      topic: topic.name,
      partition,
      endOffset: ranges.at(-1)?.endOffset ?? 0,
    }));
  }

  /** Counts the tickets for a topic that are not known to be written, and the recent ones at or beyond these offsets. */
  countMissed(topic: TopicImage, counted: readonly PartitionEnd[]): number {
    const writes = this.#writesTo(topic);
    const own = counted.filter((each) => each.topic === topic.name);
    let count = this.#countUnsent(topic.name, writes?.lastOrder ?? 0);
    for (const [partition, from] of new Map(own.map((each) => [each.partition, each.endOffset])))
      for (const { baseOffset, endOffset } of writes?.ranges.get(partition) ?? [])
        count += Math.max(0, endOffset - Math.max(baseOffset, from));
    return count;
  }

  #countUnsent(topic: string, lastWrittenOrder: number): number {
    const { indexes, jobOf } = this.#store;
    const bound = [topic, lastWrittenOrder, END];
    let count = indexes.unsent.rank([topic, END]) - indexes.unsent.rank(bound);
    // A written ticket stays in the index until its position is stored.
    for (const entry of indexes.unsent.walk([topic], bound)) if (jobOf(entry).unsent) count++;
    // A worker can start a job before the response to its write arrives, which takes the ticket out of the index.
    for (const tickets of this.#inFlight.values())
      for (const { job, turn, destination } of tickets)
        if (destination === topic && !job.unsent && job.turn === turn && !job.isFinished) count++;
    return count;
  }

  /** The offsets in a deleted topic say nothing about a new one with the same name. */
  #writesTo({ id, name }: TopicImage): TopicWrites | undefined {
    const writes = this.#topics.get(name);
    return writes?.topicId === id ? writes : undefined;
  }
}
