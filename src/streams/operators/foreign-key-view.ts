/**
 * The foreign-key join of `views`. A left row travels to the task of its right row, which stores and joins it, and the
 * result travels on by the left row's key. No record returns to an earlier operator, so watermarks pass through.
 */

import { copy } from '../state/codec.ts';
import { digestOfValue } from '../state/digest.ts';
import { idOf, idOfToken } from '../state/keys.ts';
import { MemberLists } from '../state/member-lists.ts';
import { NEVER } from '../topology/clocks.ts';
import type { Schedule, TaskContext } from '../topology/context.ts';
import type { Operator } from '../topology/node.ts';
import { ClaimedRows, type Move, type Origin } from './claimed-rows.ts';
import { timed } from './event-clock.ts';
import { JoinMonitor } from './join-monitor.ts';
import type { Joiner, JoinKind } from './stream-join.ts';
import { computeRow, type KeySelector, type Lookup } from './tables.ts';

/** A null row ends the reference. Without a foreign key, the record has the key of the left row. */
type Reference = readonly [leftToken: string, row: unknown, move: Move, hasForeignKey: boolean];
type Result = readonly [foreignKey: Origin, value: unknown, move: Move];

/** A right row with more left rows than this is joined in steps, between which the task can commit. */
const AT_ONCE_MAX = 100;
/** The smallest difference between two commit times. */
const MICROSECOND_MS = 0.001;

/** Remembers what it has sent of each left row, so that it ends exactly that reference, and skips an unchanged row. */
export function sendLeftRows(
  name: string,
  kind: JoinKind,
  on: KeySelector,
  tokenOf: (id: string) => string,
): Operator {
  return (context, emit) => {
    const store = context.store<readonly [foreignKey: Origin, digest: string]>(name);
    return [
      (key, value, timestamp) => {
        const id = key as string;
        const send = (to: Origin, row: unknown, move: Move): void =>
          emit(to ?? id, [tokenOf(id), row, move, to !== null] satisfies Reference, timestamp);
        const [from, digest] = store.get(id)?.[1] ?? [];
        const selected =
          value === null
            ? null
            : computeRow(
                context,
                id,
                value,
                timestamp,
                () => [idOf(on(value, id)), digestOfValue(value)] as const,
              );
        const to = kind === 'join' ? (selected?.[0] ?? undefined) : selected?.[0];
        if (from === to && (to === undefined || digest === selected?.[1])) return;
        store.set(id, selected && to !== undefined ? [timestamp, [to, selected[1]]] : null);
        const moves = from !== to && from !== undefined && to !== undefined;
        if (from !== to && from !== undefined) send(from, null, moves ? 1 : 0);
        if (to !== undefined) send(to, value, moves ? -1 : 0);
      },
    ];
  };
}

/** The right rows whose left rows are still to be joined again. They are stored, so the work survives a restart. */
class FanOuts implements Schedule {
  readonly #context: TaskContext;
  readonly #name: string;
  readonly #step: (foreignKey: string, remaining: number, timestamp: number) => number;
  readonly #output: TaskContext['time']['output'];
  readonly #head: { value: number };
  readonly #tail: { value: number };
  readonly #oldest: { value: number };

  /** @param step Joins one left row, and returns how many remain */
  constructor(
    context: TaskContext,
    name: string,
    step: (foreignKey: string, remaining: number, timestamp: number) => number,
  ) {
    this.#context = context;
    this.#name = name;
    this.#step = step;
    this.#output = context.time.output;
    this.#head = context.register(name, 'head', 0);
    this.#tail = context.register(name, 'tail', 0);
    this.#oldest = context.register(name, 'oldest', 0);
    this.#holdTime();
    context.on({ advance: () => context.fire(this, 0) });
  }

  add(foreignKey: string, size: number, timestamp: number): void {
    this.#oldest.value = this.nextDue() === NEVER ? timestamp : Math.min(this.#oldest.value, timestamp);
    this.#context.store(this.#name).set(`q${this.#tail.value++}`, [timestamp, [foreignKey, size]]);
    this.#holdTime();
  }

  nextDue(): number {
    return this.#head.value < this.#tail.value ? 0 : NEVER;
  }

  fire(): void {
    const store = this.#context.store<[foreignKey: string, remaining: number]>(this.#name);
    const key = `q${this.#head.value}`;
    const [timestamp, [foreignKey, before]] = store.require(key);
    const remaining = this.#step(foreignKey, before, timestamp);
    store.set(key, remaining > 0 ? [timestamp, [foreignKey, remaining]] : null);
    if (remaining > 0) return;
    this.#head.value++;
    this.#holdTime();
  }

  /** A writer's watermark includes its own time, so the time stays just before the unfinished change. */
  #holdTime(): void {
    const held = this.nextDue() === NEVER ? NEVER : this.#oldest.value;
    this.#output.held = held;
    this.#output.time = Math.max(0, held - MICROSECOND_MS);
  }
}

/** A row without a foreign key is alone in a list that has its own key. */
const listOf = (key: string | null, hasForeignKey = true): string => `${hasForeignKey ? '+' : '-'}${key}`;
const foreignKeyOf = (list: string): Origin => (list.startsWith('+') ? list.slice(1) : null);

/**
 * The inputs are the references and the changes of the right table. A third handler joins the left row again that a
 * key of the store stands for. `joiner` gets the token of the left key.
 */
export function joinLeftRows(
  store: string,
  name: string,
  kind: JoinKind,
  right: Lookup,
  joiner: Joiner,
): Operator {
  const operator: Operator = (context, emit) => {
    const lefts = new MemberLists<readonly [token: string, row: unknown]>(context.store(store));
    const monitor = new JoinMonitor(context, name);
    const getRight = right(context);
    const join = (
      list: string,
      id: string,
      token: string,
      left: unknown,
      timestamp: number,
      move: Move,
    ): void => {
      const foreignKey = foreignKeyOf(list);
      const row = foreignKey === null ? null : getRight(foreignKey);
      if (foreignKey !== null) monitor.onLeft(foreignKey, row !== null);
      // The digest also rejects a result that cannot be sent, so that a skipped row still reports its move.
      const compute = (): [unknown, string] | null => {
        try {
          const value = joiner(left, row?.[1] ?? null, token) ?? null;
          return [value, digestOfValue(value)];
        } catch (error) {
          // After a deployment, the left row may still have the form of the previous version.
          if (!context.isRefreshing) throw error;
          context.host.dropped('failed-row', name, { error });
          return null;
        }
      };
      const exists = row !== null || kind === 'leftJoin';
      const [value, digest] = (exists && computeRow(context, id, left, timestamp, compute)) || [null, ''];
      if (lefts.note(list, id, digest) || move !== 0)
        emit(token, [foreignKey, value, move] satisfies Result, Math.max(timestamp, row?.[0] ?? 0));
    };
    const joinAt = (list: string | null, position: unknown, timestamp: number): void => {
      const [leftTime, [id, [token, left]]] = lefts.at(list as string, position as number);
      join(list as string, id, token, copy(left), Math.max(timestamp, leftTime), 0);
    };
    const fanOuts = new FanOuts(context, store, (foreignKey, remaining, timestamp) => {
      const position = Math.min(remaining, lefts.sizeOf(listOf(foreignKey))) - 1;
      if (position >= 0) context.emitDetached(joinAt, listOf(foreignKey), position, timestamp);
      return position;
    });
    return [
      (key, reference, timestamp) => {
        const [token, left, move, hasForeignKey] = reference as Reference;
        const [list, id] = [listOf(key, hasForeignKey), idOfToken(token)];
        if (left === null) {
          lefts.delete(list, id);
          return emit(token, [foreignKeyOf(list), null, move] satisfies Result, timestamp);
        }
        lefts.set(list, id, timestamp, [token, copy(left)]);
        join(list, id, token, left, timestamp, move);
      },
      (key, value, timestamp) => {
        const size = lefts.sizeOf(listOf(key));
        if (value !== null) monitor.onRight(key as string, size > 0);
        if (size > AT_ONCE_MAX) fanOuts.add(key as string, size, timestamp);
        else for (let position = 0; position < size; position++) joinAt(listOf(key), position, timestamp);
      },
      (key) => {
        const member = lefts.memberOf(key as string);
        if (member) joinAt(...member, 0);
      },
    ];
  };
  return timed(operator, { kind: 'buffer' });
}

/** Keeps the results, which come from two tasks while a row changes its foreign key. */
export function collectResults(name: string): Operator {
  return (context, emit) => {
    const rows = new ClaimedRows(context, name, emit);
    return [
      (key, result, timestamp) => {
        const [foreignKey, value, move] = result as Result;
        rows.claim(key as string, foreignKey, value, timestamp, move);
      },
    ];
  };
}
