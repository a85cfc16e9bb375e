/** Sorts a stream by event time. */

import { originOf } from '../errors.ts';
import { copy, encodeState } from '../state/codec.ts';
import { idOfToken } from '../state/keys.ts';
import { textOf } from '../state/packing.ts';
import type { Slot } from '../state/timeline.ts';
import { NEVER } from '../topology/clocks.ts';
import type { TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { EventClock, type Timing, timed } from './event-clock.ts';

/**
 * What orders the records of one key that have the same timestamp:
 * - `arrival`: their order of arrival, which is the same in every run.
 * - `origin`: the position of the input record that they stem from, or `value` if there is none.
 * - `value`: their encoded values.
 */
export type TieBreak = 'arrival' | 'origin' | 'value';

type Buffered = readonly [token: string | null, value: unknown, origin: string | null];

/** Returns text that sorts by topic, partition and offset. */
function sortableOriginOf({ detached, record }: TaskContext): string | null {
  const origin = detached ? null : originOf(record);
  return (
    origin &&
    textOf(origin).replace(/ (\d+)/g, (_, n: string) => ` ${String.fromCharCode(96 + n.length)}${n}`)
  );
}

export function ordered(name: string, timing: Timing, tieBreak: TieBreak): Operator {
  return timed((context, emit) => {
    const records = context.timeline<Buffered>(name, 'b', 'start');
    const sequence = context.register(name, 'buffered', 0);
    /** The rest of the records with the oldest key and timestamp, in reverse. The watermark has passed them. */
    let ties: Slot[] = [];
    const sorted = (slots: Slot[]): Slot[] => {
      if (slots.length === 1 || tieBreak === 'arrival') return slots;
      const ranked = slots.map((slot) => {
        const [, value, origin] = records.get(slot)[1];
        return { slot, rank: origin ?? `~${encodeState(value)}` };
      });
      return ranked.sort((a, b) => Number(a.rank > b.rank) - Number(a.rank < b.rank)).map(({ slot }) => slot);
    };
    const oldest = (): number => records.oldest?.start ?? NEVER;
    const clock = new EventClock(context, name, timing, {
      nextDue: () => oldest() + 1,
      held: oldest,
      fire() {
        const { key, start } = records.oldest as Slot;
        if (ties.length === 0) ties = sorted(records.between(key, start, start)).reverse();
        const slot = ties.pop() as Slot;
        const [token, value] = records.get(slot)[1];
        records.remove(slot);
        context.emitDetached(emit, token, copy(value), start);
      },
    });
    return [
      (token, value, timestamp) => {
        clock.observe(timestamp);
        if (timestamp < clock.watermark) {
          context.host.dropped('late', name);
          return emit(token, value, timestamp);
        }
        const origin = tieBreak === 'origin' ? sortableOriginOf(context) : null;
        const row = [timestamp, [token, copy(value), origin]] as const;
        records.add(token === null ? '' : idOfToken(token), timestamp, sequence.value++, row);
      },
    ];
  });
}
