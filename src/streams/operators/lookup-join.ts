/** Joins each record of a stream with a row of a table. The table's changes emit nothing. */

import { idOf } from '../state/keys.ts';
import { lowestTime, NEVER, UNKNOWN } from '../topology/clocks.ts';
import type { Emit, TaskContext } from '../topology/context.ts';
import { bySemantics, DISCARD, type Operator } from '../topology/node.ts';
import { EventClock, type Timing, timed } from './event-clock.ts';
import { OrderedBuffer } from './ordered-buffer.ts';
import { wasRounded } from './rounded-keys.ts';
import type { Joiner, JoinKind } from './stream-join.ts';
import { TableHistory } from './table-history.ts';
import type { KeySelector, Lookup } from './tables.ts';

/** The history that a join keeps for a stream that has nothing to read: about 50,000 versions. */
const IDLE_HISTORY_BYTES_MAX = 10_000_000;
/** The history that a table may build up ahead of a stream that has a backlog. */
const LEAD_HISTORY_BYTES_MAX = IDLE_HISTORY_BYTES_MAX / 2;
/** A row and a record that are sent together go to different leaders, and either can be written first. */
const DEFAULT_WAIT_MS = 250;

/**
 * What orders the records of one key, and thus the versions of a row:
 * - `log`: their offsets in one input partition.
 * - `sorted`: their timestamps, because they have passed `ordered`. Each arrives only after the watermark has passed it.
 * - `timestamps`: they come from several partitions, and arrive in any order.
 * - `timing`: nothing. Which records exist at a time differs between runs, as the running totals after a `groupBy` do.
 */
export type Order = 'log' | 'sorted' | 'timestamps' | 'timing';

interface Join {
  readonly name: string;
  readonly kind: JoinKind;
  readonly table: Lookup;
  readonly joiner: Joiner;
}

/** Returns the value of a row, or null. */
type Find = (key: string, timestamp: number) => unknown;

function streamInput(
  context: TaskContext,
  { name, kind, joiner }: Join,
  emit: Emit,
  find: Find,
  on?: KeySelector,
): Emit {
  const { host } = context;
  return (key, value, timestamp) => {
    if (value === null) return host.dropped('null-value', name);
    const wanted = on ? idOf(on(value, key)) : key;
    if (wanted === null && kind === 'join') return host.dropped('null-key', name);
    const row = wanted === null ? null : find(wanted, timestamp);
    // A global table is joined without a repartition, which reports the rounded keys of other joins.
    if (
      row === null &&
      on &&
      wanted !== null &&
      host.isMigrated &&
      !context.detached &&
      wasRounded(wanted, context.record)
    )
      host.dropped('rounded-key', name);
    if (row === null) host.dropped(kind === 'join' ? 'no-row' : 'joined-null', name);
    if (row !== null || kind !== 'join') emit(key, joiner(value, row, key), timestamp);
  };
}

function versionsIn(
  { host, time }: TaskContext,
  history: TableHistory,
  name: string,
  acceptsNewer: boolean,
): Find {
  const route = time.routeTo(1);
  return (key, timestamp) => {
    const { value, isExact, hasExpired } = history.at(key, timestamp);
    if (isExact) return value;
    // A snapshot shows that a row exists, but not since when. Its first version stands for all earlier ones.
    const snapshotEnd = host.progress?.sourcesOf(route).snapshotEnd ?? UNKNOWN;
    if (!hasExpired && timestamp < snapshotEnd && history.firstTimeOf(key) <= snapshotEnd) return value;
    if (hasExpired) host.dropped('late', name);
    else if (value !== null) host.dropped('newer-row', name);
    return hasExpired || acceptsNewer ? value : null;
  };
}

/** Joins with the current row, as a global table has it. */
export function currentRowJoin(join: Join, on?: KeySelector): Operator {
  return (context, emit) => {
    const get = join.table(context);
    return [streamInput(context, join, emit, (key) => get(key)?.[1] ?? null, on), DISCARD];
  };
}

/** Joins with a partitioned table. The task holds each record back until the table is ready for it. */
export function tableLookupJoin(
  join: Join,
  order: Order,
  mode: 'as-of' | 'loaded' | undefined,
  grace: number | undefined,
): Operator {
  const graceMs = grace ?? 0;
  const isDefault = mode === undefined && grace === undefined;
  const use = { kind: 'lookup', isDefault, graceMs, waitMs: grace ?? DEFAULT_WAIT_MS } as const;
  if (mode === 'loaded') return timed(currentRowJoin(join), { ...use, isAsOf: false });
  const operator: Operator = (context, emit) => {
    const { host, time } = context;
    // An earlier release joined a record with a newer row, and a running application may depend on that.
    const acceptsNewer = host.isMigrated && mode === undefined;
    const isShuffled = order === 'timestamps' && host.semantics === 2;
    const disorderMs = isShuffled ? NEVER : graceMs;
    const history = new TableHistory(context, time.storeOf(1), join.name, join.table(context), disorderMs);
    if (order === 'timing' && mode === undefined) host.dropped('unrepeatable-table', join.name);
    const route = time.routeTo(0);
    let fullSinceMs = NEVER;
    context.on({
      advance(isTick) {
        // An expired tombstone leaves no trace, so it must stay while an older version can still arrive.
        const tableTime = isShuffled ? lowestTime(time.inputs[1]) : NEVER;
        const watermark = Math.min(lowestTime(time.inputs[0]) - graceMs, tableTime - graceMs);
        for (let oldest = history.oldest(); oldest <= watermark && oldest < NEVER; oldest = history.oldest())
          history.expireOldest();
        time.isFull = history.indexBytes > LEAD_HISTORY_BYTES_MAX;
        if (!isTick) return true;
        fullSinceMs =
          history.indexBytes > IDLE_HISTORY_BYTES_MAX ? Math.min(fullSinceMs, host.wallMs()) : NEVER;
        if (fullSinceMs === NEVER || !host.isCaughtUp(route, fullSinceMs)) return true;
        while (history.indexBytes > IDLE_HISTORY_BYTES_MAX) history.expireOldest();
        fullSinceMs = NEVER;
        return true;
      },
    });
    return [
      streamInput(context, join, emit, versionsIn(context, history, join.name, acceptsNewer)),
      (key, value, timestamp, old = null, oldTimestamp = 0) =>
        history.record(key as string, value, timestamp, old, oldTimestamp),
    ];
  };
  return timed(isDefault ? bySemantics(currentRowJoin(join), operator) : operator, { ...use, isAsOf: true });
}

/**
 * Joins as of event time with a table whose changes wait for the watermark. Pausing the stream for them would stop
 * the time that they wait for, so the records wait in a store, and both sides share a clock as two streams do.
 */
export function sortedTableJoin(join: Join, timing: Timing): Operator {
  const { name } = join;
  return timed((context, emit) => {
    const history = new TableHistory(context, context.time.storeOf(1), name, join.table(context), 0);
    const lookUp = context.guard(streamInput(context, join, emit, versionsIn(context, history, name, false)));
    const waiting = new OrderedBuffer(context, name);
    const clock = new EventClock(context, name, timing, {
      nextDue: () => waiting.nextDue(),
      held: () => waiting.held(),
      fire: () => waiting.release(lookUp),
    });
    context.on({
      advance() {
        const needed = Math.min(clock.watermark, waiting.held());
        while (history.oldest() <= needed) history.expireOldest();
        return true;
      },
    });
    return [
      (key, value, timestamp) => {
        clock.observe(timestamp);
        if (key === null || timestamp < clock.watermark) lookUp(key, value, timestamp);
        else waiting.add(key, value, timestamp);
      },
      (key, value, timestamp, old = null, oldTimestamp = 0) => {
        if (timestamp < clock.watermark) context.host.dropped('late', name);
        history.record(key as string, value, timestamp, old, oldTimestamp);
      },
    ];
  });
}
