/** What the stream chain and the table chain share: the traits of their records, and the handling of keys. */

import { synchronous } from '../operators/buffers.ts';
import { toIds, toTokens } from '../operators/key-conversion.ts';
import type { Order } from '../operators/lookup-join.ts';
import { repartition } from '../operators/repartition.ts';
import type { Joiner, JoinKind } from '../operators/stream-join.ts';
import type { KeySelector } from '../operators/tables.ts';
import { type Key, KeyTypes, keyFrom } from '../state/keys.ts';
import { checkName, type Graph, HIDDEN } from '../topology/graph.ts';
import type { Operator, Port } from '../topology/node.ts';
import { checkFunction } from './options.ts';

export type RowFunction<R = unknown> = (value: unknown, key: unknown) => R;
export type JoinArguments = [
  name: string,
  other: unknown,
  joiner: (left: unknown, right: unknown, key: unknown) => unknown,
  options?: { on?: RowFunction<Key> },
];

/** What is known about the records of a stream. */
export interface Traits {
  /** True if each record is in the partition of its key. */
  readonly partitioned: boolean;
  /** False if all keys are strings. */
  readonly typed: boolean;
  /** True if keys may be those of windows. */
  readonly windows: boolean;
  /** True if the values have passed a filter since they were computed. */
  readonly filtered: boolean;
  readonly order: Order;
  /** True if the records of one key arrive in an order that differs between runs. */
  readonly isShuffled: boolean;
  /** True if the records themselves differ between runs, as the running totals of a shuffled stream do. */
  readonly isUnstable: boolean;
  /** False if it depends on timing which input record a record stems from, as for the result of a stream join. */
  readonly hasOrigins: boolean;
  /** True if tombstones have the timestamp of their record, while other records have an extracted event time. */
  readonly untimedTombstones: boolean;
}

/** The traits of all records that come straight from a topic. */
export const SOURCE_TRAITS = {
  windows: false,
  filtered: false,
  order: 'log',
  isShuffled: false,
  isUnstable: false,
  hasOrigins: true,
} as const satisfies Partial<Traits>;

/** A point in a graph at which the records of a stream pass. */
export interface Flow {
  readonly graph: Graph;
  readonly port: Port;
  readonly traits: Traits;
}

/** Returns the order of records that come together from several partitions. */
export const shuffled = (...orders: Order[]): Order =>
  orders.some((order) => order === 'timing' || order === 'sorted') ? 'timing' : 'timestamps';
/** Returns the order of results that depend on all earlier records of their key. */
export const accumulated = (order: Order): Order => (order === 'timestamps' ? 'timing' : order);

export const output = ({ node }: Port, index: number): Port => ({ node, index });
export const forward: Operator = (_, emit) => [emit, emit];
export const step = (graph: Graph, input: Port, operator: Operator): Port =>
  graph.add({ label: HIDDEN, inputs: [input], operator });

/** Returns the key that application code sees inside a stateful operator. */
export const keyIn = (types: KeyTypes | undefined, id: string | null): unknown =>
  types ? types.restoreKey(id) : keyFrom(id);

export function checkJoin(kind: JoinKind, ...[name, , joiner, options]: JoinArguments): void {
  checkName(`the name of a ${kind}`, name);
  checkFunction(kind, joiner);
  if (options?.on !== undefined) checkFunction('the option on', options.on);
}

export const joinerOf =
  (types: KeyTypes | undefined, [, , joiner]: JoinArguments): Joiner =>
  (left, right, id) =>
    synchronous(joiner(left, right, keyIn(types, id)));

export const selectorOf =
  (types: KeyTypes | undefined, select: RowFunction<Key>): KeySelector =>
  (value, id) =>
    synchronous(select(value, keyIn(types, id)));

export const typesOf = ({ traits }: Flow): KeyTypes | undefined =>
  traits.typed ? new KeyTypes() : undefined;

/** Returns the input of a stateful operator: records with IDs, through a repartition topic if necessary. */
export function byKey(
  { graph, port, traits }: Flow,
  name: string,
  types: KeyTypes | undefined,
  store?: string,
): Port {
  return step(graph, traits.partitioned ? port : repartition(graph, port, name), toIds(types, store));
}

/** Returns an output of a stateful operator whose input is `flow`. */
export function resultOf(
  { graph, traits }: Flow,
  port: Port,
  types: KeyTypes | undefined,
  changes: Partial<Traits> = {},
): Flow {
  return {
    graph,
    port: types ? step(graph, port, toTokens(types)) : port,
    traits: { ...traits, partitioned: true, typed: types !== undefined, filtered: false, ...changes },
  };
}
