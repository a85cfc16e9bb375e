/**
 * The messages that the jobs of a flow have for other queues. Clients carry them, so ACLs apply as to any other call.
 * The receiver remembers the stamp of the last message from each queue, so each takes effect once and in order.
 */

import { firstIndex } from '../../../platform/binary-search.ts';
import { type FlowMessage, flowMessage, type JobChangeResults } from '../../../protocol/job-calls.ts';
import type { LoadSteps } from '../load-steps.ts';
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
  /** The stamps of the stored messages, oldest first, and the monotonic time at which each was added or delivered. */
  readonly entries: { readonly stamp: number; atMs: number }[];
  delivered: number;
}

export class Outbox {
  /** The receivers of the messages of the current request. */
  readonly touched = new Set<string>();
  /** By the receiver, a space, and the stamp. */
  readonly #messages: StoredMap<FlowMessage>;
  readonly #lines = new Map<string, Line>();
  readonly #monotonicMs: () => number;

  constructor(maps: StoredMaps, monotonicMs: () => number) {
    this.#messages = new StoredMap(maps, 'message', flowMessage);
    this.#monotonicMs = monotonicMs;
  }

  *load(): LoadSteps {
    yield* this.#messages.load();
    for (const [key] of this.#messages.entries()) {
      yield 0;
      const [, to, stamp] = /^([\w.-]{1,200}) (\d{1,16})$/.exec(key) ?? [];
      if (to) this.#list(to, Number(stamp));
    }
  }

  add(to: string, stamp: number, message: FlowMessage): void {
    this.#messages.set(`${to} ${stamp}`, message);
    this.#list(to, stamp);
    this.touched.add(to);
  }

  /** Notes how far the messages for a queue are delivered, and returns the next ones. */
  next(to: string, deliveredStamp: number): JobChangeResults['outbox'] {
    const line = this.#lines.get(to);
    if (!line) return { messages: [], lastStamp: 0 };
    const end = firstIndex(line.entries, ({ stamp }) => stamp > deliveredStamp);
    for (const entry of line.entries.slice(line.delivered, end)) entry.atMs = this.#monotonicMs();
    line.delivered = Math.max(line.delivered, end);
    const page: [number, FlowMessage][] = [];
    let bytes = 0;
    for (const { stamp } of line.entries.slice(line.delivered, line.delivered + PAGE.count)) {
      const message = this.#messages.get(`${to} ${stamp}`) as FlowMessage;
      bytes += JSON.stringify(message).length;
      if (bytes > PAGE.bytes && page.length > 0) break;
      page.push([stamp, message]);
    }
    return { messages: page, lastStamp: line.entries.at(-1)?.stamp ?? 0 };
  }

  /** Returns the queues that have undelivered messages: any, or only overdue ones. */
  receivers(onlyOverdue: boolean): string[] {
    const untilMs = onlyOverdue ? this.#monotonicMs() - OVERDUE_MS : Number.POSITIVE_INFINITY;
    return [...this.#lines].flatMap(([to, { entries, delivered }]) =>
      (entries[delivered]?.atMs ?? untilMs) < untilMs ? to : [],
    );
  }

  expire(): void {
    const untilMs = this.#monotonicMs() - KEPT_MS;
    for (const [to, line] of this.#lines) {
      const kept = line.entries.findIndex(({ atMs }, at) => at === line.delivered || atMs > untilMs);
      const expired = line.entries.splice(0, kept < 0 ? line.delivered : kept);
      for (const { stamp } of expired) this.#messages.delete(`${to} ${stamp}`);
      line.delivered -= expired.length;
      if (line.entries.length === 0) this.#lines.delete(to);
    }
  }

  #list(to: string, stamp: number): void {
    const line = this.#lines.get(to) ?? { entries: [], delivered: 0 };
    this.#lines.set(to, line);
    line.entries.push({ stamp, atMs: this.#monotonicMs() });
  }
}
