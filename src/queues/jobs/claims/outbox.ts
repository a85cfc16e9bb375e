/**
 * The messages that the jobs of a flow have for other queues. Clients carry them, so ACLs apply as to any other call.
 * The receiver remembers the stamp of the last message from each queue, so each takes effect once and in order.
 */

import { firstIndex } from '../../../core/platform/binary-search.ts';
import { type FlowMessage, flowMessage, type JobChangeResults } from '../../protocol/job-calls.ts';
import { END } from '../../trees/keys.ts';
import { StoredMap, type StoredMaps } from './stored-maps.ts';

/**
 * A delivered message is deleted only after this long. A backup reads the end of each topic at a slightly different
 * time, so it could otherwise have neither the message nor its effect.
 */
const KEPT_MS = 5_000;
/** After this long, the client that caused a message may have died, so others are asked to deliver it. */
const OVERDUE_MS = 2_000;
const PAGE = { count: 1_000, bytes: 2 ** 20 };

interface Line {
  /** The stamp of the last message that was delivered. */
  delivered: number;
  /** The monotonic time since which the next message has waited. */
  sinceMs: number;
  /** The deliveries whose messages are still stored, oldest first. */
  readonly deliveries: { readonly stamp: number; readonly atMs: number }[];
}

export class Outbox {
  /** The receivers of the messages of the current request. */
  readonly touched = new Set<string>();
  /** By the receiver, a space, and the stamp. */
  readonly #messages: StoredMap<FlowMessage>;
  readonly #lines = new Map<string, Line>();
  readonly #monotonicMs: () => number;

  constructor(maps: StoredMaps, monotonicMs: () => number) {
    this.#messages = new StoredMap(maps, 'message', flowMessage, {
      orderOf(key) {
        const [, to, stamp] = /^([\w.-]{1,200}) (\d{1,16})$/.exec(key) ?? [];
        return to === undefined ? undefined : [to, Number(stamp)];
      },
    });
    this.#monotonicMs = monotonicMs;
  }

  /** A new owner does not know which messages were delivered, so it offers all of them. */
  takeOver(): void {
    for (const to of this.#messages.places.groups()) this.#lineOf(to);
  }

  add(to: string, stamp: number, message: FlowMessage): void {
    const line = this.#lineOf(to);
    if (this.#lastStamp(to) <= line.delivered) line.sinceMs = this.#monotonicMs();
    this.#messages.set(`${to} ${stamp}`, message);
    this.touched.add(to);
  }

  /** Notes how far the messages for a queue are delivered, and returns the next ones. */
  next(to: string, deliveredStamp: number): JobChangeResults['outbox'] {
    const line = this.#lines.get(to);
    if (!line) return { messages: [], lastStamp: 0 };
    const lastStamp = this.#lastStamp(to);
    const stamp = Math.min(deliveredStamp, lastStamp);
    if (stamp > line.delivered) {
      line.delivered = stamp;
      line.sinceMs = this.#monotonicMs();
      line.deliveries.push({ stamp, atMs: line.sinceMs });
    }
    const page: [number, FlowMessage][] = [];
    let bytes = 0;
    let hasRemovals = false;
    const orphans = new Set<string | undefined>();
    for (const { key } of this.#messages.places.walk([to, line.delivered, END], [to, END], 'keys')) {
      const message = this.#messages.valueAt(key) as FlowMessage;
      bytes += JSON.stringify(message).length;
      if (page.length === PAGE.count || (bytes > PAGE.bytes && page.length > 0)) break;
      // The receiver may need several slices for a removal, and a new job with the same id must not overtake that.
      if (message.type === 'add' && (hasRemovals || message.jobs.some(({ id }) => orphans.has(id)))) break;
      if (message.type === 'parent') {
        if (message.change === 'orphaned') for (const id of message.ids) orphans.add(id);
        else hasRemovals = true;
      }
      page.push([key[1] as number, message]);
    }
    return { messages: page, lastStamp };
  }

  /** Returns the queues that have undelivered messages: any, or only overdue ones. */
  receivers(onlyOverdue: boolean): string[] {
    const untilMs = onlyOverdue ? this.#monotonicMs() - OVERDUE_MS : Number.POSITIVE_INFINITY;
    return [...this.#lines].flatMap(([to, { sinceMs, delivered }]) =>
      sinceMs < untilMs && delivered < this.#lastStamp(to) ? to : [],
    );
  }

  /** Deletes delivered messages until `isSpent`. */
  expire(isSpent: () => boolean): void {
    const untilMs = this.#monotonicMs() - KEPT_MS;
    for (const [to, { deliveries }] of this.#lines) {
      const count = firstIndex(deliveries, ({ atMs }) => atMs > untilMs);
      for (const key of this.#messages.keys([to], [to, deliveries[count - 1]?.stamp ?? 0, END])) {
        if (isSpent()) return;
        this.#messages.delete(key);
      }
      deliveries.splice(0, count);
      if (this.#lastStamp(to) === 0) this.#lines.delete(to);
    }
  }

  #lastStamp(to: string): number {
    const [receiver, stamp] = this.#messages.placeAt(this.#messages.places.rank([to, END]) - 1) ?? [];
    return receiver === to ? Number(stamp) : 0;
  }

  #lineOf(to: string): Line {
    const line = this.#lines.get(to) ?? { delivered: 0, sinceMs: this.#monotonicMs(), deliveries: [] };
    this.#lines.set(to, line);
    return line;
  }
}
