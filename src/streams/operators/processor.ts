/** The processor API: application code with state and timers for each key. */

import type { RecordHeader } from '../../core/protocol/records/record-batch-builder.ts';
import type { Duration } from '../dsl/options.ts';
import { copy } from '../state/codec.ts';
import type { Slot } from '../state/timeline.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Operator } from '../topology/node.ts';
import { synchronous } from './buffers.ts';
import { EventClock, type Timing, timed } from './event-clock.ts';
import { OrderedBuffer } from './ordered-buffer.ts';
import { timeOf } from './topics.ts';

/** A timer of one key. */
export interface Timer {
  /** When the timer is due, in milliseconds since the epoch. */
  readonly at: number;
  /** Whether the timer follows the timestamps of the records or the wall clock. */
  readonly clock: 'event' | 'wall';
}

/** One call of a processor. Its changes take effect when it returns, and none does if it throws. */
export interface ProcessorContext<S, R, K = string> {
  /** The key of the record or timer. */
  readonly key: K;
  /** The event time of the record, or the time of the timer. */
  readonly timestamp: number;
  /** The wall clock in milliseconds since the epoch. The test driver controls it. */
  readonly now: number;
  /** The headers of the input record. A timer has none. */
  readonly headers: readonly RecordHeader[];
  /** The state of this key. Assign it or change it in place. Undefined deletes it. */
  state: S | undefined;
  /** Emits a value with this key and timestamp. */
  emit(value: R): void;
  /** Sets a timer for this key, by default in event time. Setting the same timer again has no effect. */
  setTimer(at: number | Date, clock?: Timer['clock']): void;
  /** Cancels the timer of this key for that time, if there is one. */
  clearTimer(at: number | Date, clock?: Timer['clock']): void;
}

/** Handles values of type `V` with state of type `S`, and emits values of type `R`. */
export interface Processor<V, S, R, K = string> {
  /** Handles a record, after the event-time timers of its key that are due at its timestamp. */
  readonly onRecord: (value: V, context: ProcessorContext<S, R, K>) => void;
  /** Handles a timer. Timers survive restarts. */
  readonly onTimer?: (timer: Timer, context: ProcessorContext<S, R, K>) => void;
  /** Raise it when the layout of the state changes, so that old state is rejected at start. The default is 1. */
  readonly version?: number;
  /**
   * Delivers records in event-time order, without their headers. Each waits until the watermark has passed it by this
   * much, which may be 0. By default, records are delivered at once, in the order of their arrival.
   */
  readonly grace?: Duration;
  /** After this long without a record, event time advances with the wall clock, as for a window. */
  readonly idle?: Duration;
}

export const STATE_PREFIX = 's';

export function processor(
  name: string,
  handlers: Processor<unknown, unknown, unknown>,
  timing: Timing,
): Operator {
  const isOrdered = handlers.grace !== undefined;
  const operator: Operator = (context, emit) => {
    const { host, time } = context;
    const store = context.store(name);
    const timers = {
      event: context.timeline(name, 'e', 'start'),
      wall: context.timeline(name, 'w', 'start'),
    };

    const invoke = (key: string, timestamp: number, value: unknown, firing?: Timer): void => {
      const id = STATE_PREFIX + key;
      const old = store.get(id);
      const effects: (() => void)[] = [];
      let returned = false;
      const defer = (effect: () => void): void => {
        if (returned)
          throw new TypeError(
            `a context of the processor "${name}" was used after its call returned; use a timer`,
          );
        effects.push(effect);
      };
      const changeTimer =
        (set: boolean) =>
        (time: number | Date, clock: Timer['clock'] = 'event') => {
          const at = timeOf(time);
          if (!Object.hasOwn(timers, clock))
            throw new TypeError("the clock of a timer must be 'event' or 'wall'");
          if (set && !handlers.onTimer)
            throw new TypeError(`the processor "${name}" sets a timer, but has no onTimer`);
          if (set && firing?.clock === clock && at <= firing.at)
            throw new RangeError(
              'a timer that onTimer sets must be later than the one that fired, or it would fire forever',
            );
          defer(() => {
            const slot = timers[clock].find(key, at, 0);
            if (set && !slot) timers[clock].add(key, at, 0, [at, null]);
            if (!set && slot) timers[clock].remove(slot);
          });
        };
      const call: ProcessorContext<unknown, unknown> = {
        key,
        timestamp,
        now: context.host.wallMs(),
        headers: context.headers,
        state: copy(old?.[1]),
        emit(result) {
          const snapshot = copy(result);
          defer(() => emit(key, snapshot, timestamp));
        },
        setTimer: changeTimer(true),
        clearTimer: changeTimer(false),
      };
      try {
        synchronous(firing ? handlers.onTimer?.(firing, call) : handlers.onRecord(value, call));
      } finally {
        returned = true;
      }
      if (!Object.is(call.state, old?.[1]))
        store.set(id, call.state === undefined ? null : [timestamp, copy(call.state)]);
      for (const effect of effects) effect();
    };

    const onTimer = context.guard((key, timer, at) => invoke(key as string, at, null, timer as Timer));
    const onRecord = context.guard((key, value, timestamp) => invoke(key as string, timestamp, value));
    const firstOf = (clock: Timer['clock']): number => timers[clock].oldest?.start ?? NEVER;
    const fire = (clock: Timer['clock'], slot = timers[clock].oldest as Slot): void => {
      timers[clock].remove(slot);
      context.emitDetached(onTimer, slot.key, { at: slot.start, clock }, slot.start);
    };
    // The buffer exists without `grace` too, so that records left by a version with `grace` are still delivered.
    const buffer = new OrderedBuffer(context, name);
    const eventClock = new EventClock(context, name, timing, {
      nextDue: () => Math.min(firstOf('event'), buffer.nextDue()),
      held: () => Math.min(firstOf('event'), firstOf('wall'), buffer.held()),
      fire: () => (buffer.held() < firstOf('event') ? buffer.release(onRecord) : fire('event')),
    });
    const route = time.routeTo();
    const wall = {
      // A record that was written before a timer was due may cancel it, so the timer waits for all such records.
      nextDue: () =>
        firstOf('wall') <= host.wallMs() && host.isCaughtUp(route, firstOf('wall')) ? 0 : NEVER,
      fire: () => fire('wall'),
    };
    context.on({ advance: (isTick) => !isTick || context.fire(wall, 0) });
    return [
      (key, value, timestamp) => {
        if (key === null) return host.dropped('null-key', name);
        eventClock.observe(timestamp);
        if (isOrdered && timestamp >= eventClock.watermark) return buffer.add(key, value, timestamp);
        if (isOrdered) host.dropped('late', name);
        // The watermark may lag behind the partition that this key comes from.
        const own = () => timers.event.of(key).at(0);
        for (let slot = own(); slot && slot.start <= timestamp; slot = own()) fire('event', slot);
        invoke(key, timestamp, value);
      },
    ];
  };
  return isOrdered || handlers.onTimer ? timed(operator) : operator;
}
