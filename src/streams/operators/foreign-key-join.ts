/**
 * The foreign-key join (KIP-213). A left row subscribes to a right row through one internal topic. The task
 * that holds the right row responds through another, at once and after every change. It responds to the partition
 * that the request came from, because the left topic may have any partitioner.
 */

import { idOf } from '../state/keys.ts';
import type { Emit, TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { JoinMonitor } from './join-monitor.ts';
import type { Joiner, JoinKind } from './stream-join.ts';
import { computeRow, type KeySelector, type Lookup, reapply, resultWriter, selectedKeys } from './tables.ts';

/** `move` and `delete` both end a subscription. Only `delete` gets a response. */
type Request = [action: 'subscribe' | 'move' | 'delete', leftKey: string, partition?: number];
/** The partition is unknown for a subscription that an earlier release made. */
type Response = [foreignKey: string | null, right: unknown, partition?: number | null];

export const partitionOfResponse = (response: unknown): number | undefined =>
  (response as Response)[2] ?? undefined;

/** The approximate memory of a subscription in the index. */
const SUBSCRIPTION_BYTES = 120;
/** A right row with more subscribers than this responds in steps. */
const AT_ONCE_MAX = 1_000;

/**
 * Returns a function that runs a step for each left key, between which the task can yield. The steps end before the
 * next record and the next commit, because earlier releases could not read them from the store.
 */
function stepwise(
  context: TaskContext,
): (leftKeys: ReadonlySet<string>, timestamp: number, step: Emit) => void {
  const queue: { leftKeys: Iterator<string>; timestamp: number; step: Emit }[] = [];
  const run = (): boolean => {
    while (queue.length > 0) {
      const [{ leftKeys, timestamp, step }] = queue;
      const next = leftKeys.next();
      if (next.done) queue.shift();
      else context.emitDetached(step, next.value, null, timestamp);
      if (context.host.shouldYield()) break;
    }
    return queue.length === 0;
  };
  context.on({
    advance: run,
    release() {
      if (run()) return true;
      context.host.wake();
      return false;
    },
  });
  return (leftKeys, timestamp, step) => {
    if (queue.length > 0 || leftKeys.size > AT_ONCE_MAX)
      queue.push({ leftKeys: leftKeys.values(), timestamp, step });
    // Sorting makes the order of results independent of restores.
    else for (const leftKey of [...leftKeys].sort()) step(leftKey, null, timestamp);
  };
}

/** The outputs are the requests, and local responses for rows that refer to no right row. */
export function subscribe(kind: JoinKind, on: KeySelector): Operator {
  return (context, request, respond) => [
    (key, value, timestamp, old) => {
      const [to, from] = selectedKeys(context, on, key, value, timestamp, old);
      const { partition } = context.host;
      // As in Kafka Streams, the tombstone of an inner join is no older than the right row.
      const deletesRemotely = kind === 'join' && from !== null && to === null;
      if (from !== null && from !== to)
        request(from, [deletesRemotely ? 'delete' : 'move', key, partition], timestamp);
      if (to !== null) request(to, ['subscribe', key, partition], timestamp);
      else if (!deletesRemotely) respond(key, [null, null], timestamp);
    },
  ];
}

/** The inputs are the requests and the changes of the right table. */
export function serveSubscriptions(name: string, join: string, right: Lookup): Operator {
  return (context, respond) => {
    const store = context.store<number | null>(name);
    const getRight = right(context);
    const monitor = new JoinMonitor(context, join);
    const forEach = stepwise(context);
    const subscribers = new Map<string, Set<string>>();
    const index = { bytes: 0 };
    context.indexes.push({ store: name, index, chargedBytes: 0 });
    /** Returns true if the index has changed. */
    const track = (foreignKey: string, leftKey: string, subscribed: boolean): boolean => {
      const keys = subscribers.get(foreignKey) ?? new Set();
      if (keys.has(leftKey) === subscribed) return false;
      if (subscribed) subscribers.set(foreignKey, keys.add(leftKey));
      else if (keys.delete(leftKey) && keys.size === 0) subscribers.delete(foreignKey);
      index.bytes += subscribed ? SUBSCRIPTION_BYTES : -SUBSCRIPTION_BYTES;
      return true;
    };
    for (const id of store.committedKeys()) track(...(JSON.parse(id) as [string, string]), true);
    return [
      (key, request, timestamp) => {
        const foreignKey = key as string;
        const [action, leftKey, partition = null] = request as Request;
        const subscribed = action === 'subscribe';
        const id = JSON.stringify([foreignKey, leftKey]);
        if (track(foreignKey, leftKey, subscribed) || (subscribed && store.get(id)?.[1] !== partition))
          store.set(id, subscribed ? [timestamp, partition] : null);
        if (action === 'move') return;
        const row = getRight(foreignKey);
        if (subscribed) monitor.onLeft(foreignKey, row !== null);
        respond(
          leftKey,
          subscribed ? [foreignKey, row?.[1] ?? null, partition] : [null, null, partition],
          Math.max(timestamp, row?.[0] ?? 0),
        );
      },
      (key, value, timestamp) => {
        const leftKeys = subscribers.get(key as string);
        if (value !== null) monitor.onRight(key as string, leftKeys !== undefined);
        if (leftKeys)
          forEach(leftKeys, timestamp, (leftKey) =>
            respond(leftKey, [key, value, store.require(JSON.stringify([key, leftKey]))[1]], timestamp),
          );
      },
    ];
  };
}

/** The inputs are the remote and the local responses. */
export function resolveResponses(
  name: string,
  kind: JoinKind,
  left: Lookup,
  on: KeySelector,
  joiner: Joiner,
): Operator {
  return (context, emit) => {
    const write = resultWriter(context, name, emit);
    const getLeft = left(context);
    const resolve = (key: string | null, response: unknown, timestamp: number): void => {
      const [foreignKey, right] = response as Response;
      const row = getLeft(key as string);
      // The row has changed its foreign key since the request, so another response is on its way or has arrived.
      if (foreignKey !== (row && reapply(() => idOf(on(row[1], key))))) return;
      const exists = row !== null && (right !== null || kind === 'leftJoin');
      write(
        key,
        exists ? computeRow(context, key, row[1], timestamp, () => joiner(row[1], right, key)) : null,
        timestamp,
      );
    };
    return [resolve, resolve];
  };
}
