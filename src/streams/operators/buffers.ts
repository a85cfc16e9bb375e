/** Operators that hold records in memory. They are empty at every commit, so they need no store. */

import { assert } from '../../core/platform/assert.ts';
import { NEVER, type Progress } from '../topology/clocks.ts';
import type { Emit, TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import type { RawRecord } from '../topology/types.ts';
import { timed } from './event-clock.ts';

/** The number of keys at which `coalesce` emits without waiting for the commit. */
const COALESCED_KEYS_MAX = 10_000;

/** Holds the time of the following operators back at the oldest record in a buffer. */
function holdAt(output: Progress, timestamp: number): void {
  output.time = timestamp;
  output.held = timestamp;
}

function coalescing(context: TaskContext, emit: Emit, keepsNewest: boolean): Emit[] {
  const { output } = context.time;
  const held = new Map<string, { value: unknown; timestamp: number }>();
  /** The keys that an interrupted release has yet to emit, the newest first. */
  let keys: string[] = [];
  const release = (mayYield: boolean): boolean => {
    while (held.size > 0) {
      if (keys.length === 0)
        keys = [...held]
          .sort((a, b) => a[1].timestamp - b[1].timestamp)
          .map(([key]) => key)
          .reverse();
      const key = keys.pop() as string;
      const { value, timestamp } = held.get(key) as { value: unknown; timestamp: number };
      held.delete(key);
      context.released++;
      context.emitDetached(emit, key, value, timestamp);
      if (!mayYield || held.size === 0 || !context.host.shouldYield()) continue;
      context.host.wake();
      return false;
    }
    holdAt(output, NEVER);
    return true;
  };
  context.on({ release: () => release(true) });
  return [
    (key, value, timestamp) => {
      if (key === null) return emit(key, value, timestamp);
      if (keepsNewest && timestamp < (held.get(key)?.timestamp ?? 0)) return;
      holdAt(output, Math.min(output.held, timestamp));
      if (held.set(key, { value, timestamp }).size >= COALESCED_KEYS_MAX) release(false);
    },
  ];
}

/** @param keepsNewest Keeps the record with the newest event time instead of the last one */
export const coalesce = (keepsNewest: boolean): Operator =>
  timed((context, emit) => coalescing(context, emit, keepsNewest), { kind: 'buffer' });

interface Call {
  readonly key: string | null;
  readonly value: unknown;
  readonly timestamp: number;
  readonly record: RawRecord;
  readonly detached: boolean;
  outcome?: { result: unknown } | { error: unknown };
  next?: Call;
}

export type AsyncMapper = (
  value: unknown,
  key: string | null,
  call: { timestamp: number; signal: AbortSignal },
) => unknown;

/** One input can fan out into more records than `concurrency`. Those wait in the queue without being started. */
export function mapAsync(map: AsyncMapper, concurrency: number): Operator {
  const operator: Operator = (context, emit) => {
    const { output } = context.time;
    // Each call has its own signal, because Node.js warns about more than ten listeners on one.
    const running = new Set<AbortController>();
    let head: Call | undefined;
    let tail: Call | undefined;
    let unstarted: Call | undefined;
    let length = 0;
    const resize = (by: number): void => {
      context.fullOperators += Number(length + by >= concurrency) - Number(length >= concurrency);
      context.pending += by;
      length += by;
      assert(length >= 0 && context.fullOperators >= 0, 'mapAsync releases each record once');
    };
    const run = async (call: Call): Promise<void> => {
      const controller = new AbortController();
      running.add(controller);
      const { key, value, timestamp } = call;
      call.outcome = await new Promise((resolve) =>
        resolve(map(value, key, { timestamp, signal: controller.signal })),
      ).then(
        (result) => ({ result }),
        (error: unknown) => ({ error }),
      );
      running.delete(controller);
      start();
      if (call === head) context.host.wake();
    };
    // A call may be started or emitted while another record's span is active.
    const inTraceOf = (call: Call, action: (call: Call) => void): void => {
      const { inTrace } = context.host;
      if (inTrace) inTrace(call.detached ? [] : call.record.headers, () => action(call));
      else action(call);
    };
    // A call starts when another one ends, and must not inherit its async context.
    const { isolate = (action: () => void) => action() } = context.host;
    const runNext = (): void => inTraceOf(unstarted as Call, run);
    const start = (): void => {
      for (; unstarted && running.size < concurrency; unstarted = unstarted.next) isolate(runNext);
    };
    context.on({
      resume() {
        if (!head?.outcome) return;
        const latest = context.record;
        while (head?.outcome) {
          const call = head;
          const { key, value, timestamp, outcome } = head;
          context.record = head.record;
          context.detached = head.detached;
          head = head.next;
          resize(-1);
          context.released++;
          if ('error' in outcome) context.operatorFailed(outcome.error, key, value, timestamp);
          else inTraceOf(call, () => emit(key, outcome.result, timestamp));
          if (context.host.shouldYield()) break;
        }
        if (head?.outcome) context.host.wake();
        let oldest = NEVER;
        for (let call = head; call; call = call.next) oldest = Math.min(oldest, call.timestamp);
        holdAt(output, oldest);
        context.record = latest;
        context.detached = false;
      },
      close() {
        head = undefined;
        unstarted = undefined;
        for (const controller of running) controller.abort();
      },
    });
    return [
      (key, value, timestamp) => {
        const call: Call = { key, value, timestamp, record: context.record, detached: context.detached };
        if (head && tail) tail.next = call;
        tail = call;
        head ??= call;
        unstarted ??= call;
        resize(1);
        holdAt(output, Math.min(output.held, timestamp));
        start();
      },
    ];
  };
  return timed(operator, { kind: 'buffer' });
}

/** Rejects the result of an async function where a synchronous one is required. Its work would escape the commit. */
export function synchronous<T>(result: T): T {
  if (!(result instanceof Promise)) return result;
  // The error below reports the mistake, so a later rejection must not crash the application as well.
  result.catch(() => {});
  throw new TypeError(
    'the function returned a promise, but this operator is synchronous; use mapAsync for asynchronous work',
  );
}
