/** The join of two streams within a window. Unmatched records wait until their window closes (KIP-633). */

import { copy } from '../state/codec.ts';
import type { Slot } from '../state/timeline.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Emit } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { EventClock, type Timing, timed } from './event-clock.ts';

export type JoinKind = 'join' | 'leftJoin' | 'outerJoin';
export type Joiner = (left: unknown, right: unknown, key: string | null) => unknown;

/** How long before and after a left record its partners may be. */
export type JoinInterval = readonly [beforeMs: number, afterMs: number];

/** The outputs are the results and the records that are too late to be retained. */
export function streamJoin(
  name: string,
  kind: JoinKind,
  joiner: Joiner,
  [beforeMs, afterMs]: JoinInterval,
  timing: Timing,
): Operator {
  // A record whose window is still open can match a partner that is one more window older.
  const retentionMs = Math.max(beforeMs, afterMs) + Math.max(Math.min(beforeMs, afterMs), 1);
  const operator: Operator = (context, emit, late) => {
    const sideOf = (prefix: string, outer: boolean, join: Joiner) => ({
      outer,
      beforeMs: prefix === 'l' ? beforeMs : afterMs,
      afterMs: prefix === 'l' ? afterMs : beforeMs,
      records: context.timeline(name, prefix, 'start'),
      unmatched: context.timeline(name, prefix.toUpperCase(), 'start'),
      newest: context.register(name, prefix, 0),
      emit: context.guard((key, value, timestamp, partner = null) =>
        emit(key, join(copy(value), copy(partner), key), timestamp),
      ),
    });
    const left = sideOf('l', kind !== 'join', joiner);
    const right = sideOf('r', kind === 'outerJoin', (own, other, key) => joiner(other, own, key));
    type Side = typeof left;
    const sequence = context.register(name, 'sequence', 0);
    const oldestOf = (side: Side) => side.unmatched.oldest?.start ?? NEVER;
    const dueOf = (side: Side) => oldestOf(side) + side.afterMs + 1;
    const clock = new EventClock(context, name, timing, {
      nextDue: () => Math.min(dueOf(left), dueOf(right)),
      held: () => Math.min(oldestOf(left), oldestOf(right)),
      fire() {
        const side = dueOf(left) < dueOf(right) ? left : right;
        const slot = side.unmatched.oldest as Slot;
        const [timestamp, value] = side.unmatched.get(slot);
        side.unmatched.remove(slot);
        context.emitDetached(side.emit, slot.key, value, timestamp);
      },
    });
    // As in Kafka Streams, a side expires only by its own records, including tombstones. It also waits for the watermark.
    const expiredOf = (side: Side) =>
      Math.min(side.newest.value - timing.graceMs, clock.watermark) - retentionMs;

    const input =
      (own: Side, other: Side): Emit =>
      (key, value, timestamp) => {
        clock.observe(timestamp);
        if (key !== null) own.newest.value = Math.max(own.newest.value, timestamp);
        const expired = expiredOf(own);
        own.records.removeThrough(expired);
        if (value === null) return context.host.dropped('null-value', name);
        if (key === null)
          return own.outer ? own.emit(key, value, timestamp) : context.host.dropped('null-key', name);
        const row = [timestamp, copy(value)] as const;
        const partners = other.records.between(key, timestamp - own.beforeMs, timestamp + own.afterMs);
        for (const slot of partners) {
          const waiting = other.outer && other.unmatched.find(key, slot.start, slot.end);
          if (waiting) other.unmatched.remove(waiting);
          own.emit(key, value, Math.max(timestamp, slot.start), other.records.get(slot)[1]);
        }
        const number = sequence.value++;
        if (own.outer && partners.length === 0) {
          if (timestamp + own.afterMs < clock.watermark) own.emit(key, value, timestamp);
          else own.unmatched.add(key, timestamp, number, row);
        }
        const mayMissPartners = timestamp - own.beforeMs <= expiredOf(other);
        const mayBeReportedMissing =
          other.outer && partners.length > 0 && partners[0].start + other.afterMs < clock.watermark;
        if (mayMissPartners || mayBeReportedMissing || timestamp <= expired)
          context.host.dropped('late', name);
        if (timestamp > expired) return own.records.add(key, timestamp, number, row);
        late(key, value, timestamp);
      };
    return [input(left, right), input(right, left)];
  };
  return timed(operator, { kind: 'clock', lateOutput: 1 });
}
