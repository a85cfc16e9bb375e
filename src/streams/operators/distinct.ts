/** Drops the records that repeat an ID within a time. */

import { NEVER } from '../topology/clocks.ts';
import type { Emit } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { EventClock, type Timing, timed } from './event-clock.ts';
import { OrderedBuffer } from './ordered-buffer.ts';

/** The input has the ID as its key, and this as its value. */
export type Identified = readonly [key: string | null, value: unknown];

/** @param isOrdered Makes records wait for the watermark, so that the earliest duplicate passes, not the first to arrive */
export function distinct(name: string, withinMs: number, timing: Timing, isOrdered: boolean): Operator {
  return timed((context, emit) => {
    const passed = context.timeline(name, 'd', 'start');
    // The buffer also exists without the option, to release what an earlier version of the application left in it.
    const waiting = new OrderedBuffer(context, name);
    const decide: Emit = (id, record, timestamp) => {
      if (id !== null) {
        if (passed.between(id, timestamp - withinMs, timestamp + withinMs).length > 0) return;
        passed.add(id, timestamp, 0, [timestamp, null]);
      }
      emit(...(record as Identified), timestamp);
    };
    const expiry = (): number => (passed.oldest?.start ?? NEVER) + withinMs + 1;
    const clock = new EventClock(context, name, timing, {
      nextDue: () => Math.min(waiting.held(), expiry()),
      held: () => waiting.held(),
      fire() {
        if (passed.oldest && expiry() <= waiting.held()) passed.remove(passed.oldest);
        else waiting.release(decide);
      },
    });
    return [
      (id, record, timestamp) => {
        clock.observe(timestamp);
        // The record passes, because losing it would be worse than repeating it.
        if (timestamp + withinMs < clock.watermark) context.host.dropped('late', name);
        const mustWait = isOrdered && (timestamp > clock.watermark || waiting.held() <= timestamp);
        if (mustWait && id !== null) waiting.add(id, record, timestamp);
        else decide(id, record, timestamp);
      },
    ];
  });
}
