/** Generates topologies of up to five operators, and inputs whose disorder stays within their grace periods. */

import { string } from '../../../src/client/index.ts';
import { murmur2 } from '../../../src/core/protocol/keys/murmur2.ts';
import type { Prng } from '../../sim/prng.ts';

/** A record. `at` is its event time. */
export interface Event {
  readonly key: string;
  readonly n: number;
  readonly at: number;
}

/** A second input. If `isRekeyed`, its topic has other keys, so that it needs a repartition topic. */
export interface Side {
  readonly topic: string;
  readonly isRekeyed: boolean;
}

export type WindowKind = 'tumbling' | 'hopping' | 'sliding' | 'session';

export type Step =
  | { readonly op: 'keyBy'; readonly keys: number }
  | { readonly op: 'filter' | 'coalesce' }
  | { readonly op: 'mapAsync'; readonly concurrency: number }
  | { readonly op: 'merge'; readonly side: Side }
  | { readonly op: 'window'; readonly kind: WindowKind; readonly ms: number; readonly grace: number }
  | { readonly op: 'process'; readonly ms: number; readonly grace: number }
  /** The updates of an aggregate that depends on the order of its values. */
  | { readonly op: 'running'; readonly grace: number }
  /** An as-of join with such an aggregate of a second stream. */
  | { readonly op: 'asOfRunning'; readonly side: Side; readonly sideGrace: number; readonly grace: number }
  /** The value of each window that has the largest remainder, which often ties. */
  | { readonly op: 'maxBy'; readonly ms: number; readonly grace: number }
  | {
      readonly op: 'join' | 'leftJoin' | 'outerJoin';
      readonly side: Side;
      readonly ms: number;
      readonly grace: number;
    }
  | { readonly op: 'asOf' | 'loaded'; readonly side: Side; readonly grace: number };

export interface Topic {
  readonly name: string;
  readonly kind: 'stream' | 'asOf' | 'loaded';
  readonly isRekeyed: boolean;
  /** In the order in which they are written. In a table, a negative `n` deletes the row. */
  readonly events: readonly Event[];
}

export interface Case {
  readonly partitions: number;
  readonly steps: readonly Step[];
  /** The first is the main input. */
  readonly topics: readonly Topic[];
}

export const START_AT = 1_000;
export const SPAN_MS = 600;
/** Closes all windows, and has no result. */
export const END: Event = { key: '', n: 0, at: 100_000 };
const STEPS_MAX = 5;
const KEYS = 5;

const OPS = [
  'keyBy',
  'keyBy',
  'filter',
  'mapAsync',
  'merge',
  'window',
  'window',
  'process',
  'join',
  'leftJoin',
  'outerJoin',
  'asOf',
  'loaded',
] as const;

/** Random choices rarely put a window directly behind an operator that has to hold back its watermark. */
const OPENINGS: readonly (readonly Step['op'][])[] = [
  [],
  ['keyBy'],
  ['loaded'],
  ['outerJoin'],
  ['keyBy', 'window'],
  ['keyBy', 'asOf'],
  ['window', 'window'],
  ['leftJoin', 'window'],
  ['coalesce', 'window'],
  ['mapAsync', 'window'],
  ['process', 'mapAsync', 'window'],
  ['merge', 'process'],
];

/** These depend on the order of records, which only `ordered` or a tie-break makes repeatable. */
const ORDER_OPS = ['running', 'asOfRunning', 'maxBy'] as const;
const ORDER_OPENINGS: typeof OPENINGS = [
  ['keyBy', 'running', 'mapAsync', 'window'],
  ['asOfRunning', 'mapAsync', 'window'],
  ['keyBy', 'asOfRunning'],
  ['keyBy', 'maxBy'],
];

/** Consecutive numbers use the openings in turn. */
export function caseOf(random: Prng, number: number, dependsOnOrder: boolean): Case {
  const disorder = random.pick([0, 0, 7, 40]);
  const openings = dependsOnOrder ? ORDER_OPENINGS : OPENINGS;
  const choices = dependsOnOrder ? [...OPS, ...ORDER_OPS] : OPS;
  const ops = [...openings[number % openings.length]];
  for (const length = random.between(1, STEPS_MAX); ops.length < length;) ops.push(random.pick(choices));
  const topics: Topic[] = [];
  const addTopic = (kind: Topic['kind'], isRekeyed: boolean): Side => {
    const name = `in${topics.length}`;
    // `coalesce` has a defined result only if no key repeats.
    const hasUniqueKeys = topics.length === 0 && ops[0] === 'coalesce';
    topics.push({ name, kind, isRekeyed, events: eventsOf(random, kind, disorder, hasUniqueKeys) });
    return { topic: name, isRekeyed };
  };
  addTopic('stream', false);
  // An operator with a clock absorbs the disorder, so the next one must do without a grace period.
  let grace = disorder;
  const absorb = (): number => {
    const needed = grace;
    grace = 0;
    return needed;
  };
  const sideStream = (): Side => {
    grace = disorder;
    return addTopic('stream', random.chance(0.5));
  };
  const steps = ops.map((op): Step => {
    const ms = 2 * random.between(2, 30);
    switch (op) {
      case 'keyBy':
        return { op, keys: random.between(1, KEYS) };
      case 'filter':
      case 'coalesce':
        return { op };
      case 'mapAsync':
        return { op, concurrency: random.pick([1, 4, 16]) };
      case 'merge':
        return { op, side: sideStream() };
      case 'window':
        return { op, kind: random.pick(['tumbling', 'hopping', 'sliding', 'session']), ms, grace: absorb() };
      case 'process':
      case 'maxBy':
        return { op, ms, grace: absorb() };
      case 'running':
        return { op, grace: absorb() };
      case 'asOfRunning':
        return { op, side: addTopic('stream', random.chance(0.7)), sideGrace: disorder, grace: absorb() };
      case 'asOf':
      case 'loaded':
        return { op, side: addTopic(op, random.chance(0.5)), grace: op === 'asOf' ? disorder : 0 };
      default:
        return { op, side: sideStream(), ms: ms / 2, grace: absorb() };
    }
  });
  return { partitions: random.between(1, 4), steps, topics };
}

function eventsOf(random: Prng, kind: Topic['kind'], disorder: number, hasUniqueKeys: boolean): Event[] {
  const count = random.between(20, 50);
  return Array.from({ length: count }, () => random.between(START_AT, START_AT + SPAN_MS))
    .sort((a, b) => a - b)
    .map((at, i) => ({
      key: `k${hasUniqueKeys ? i : random.between(0, KEYS - 1)}`,
      n: kind !== 'stream' && random.chance(0.15) ? -1 : random.between(1, 999),
      at: at - random.between(0, disorder),
    }));
}

export const partitionOf = (key: string, partitions: number): number =>
  (murmur2(string.serialize(key, '')) & 0x7fffffff) % partitions;

/** Combines the values of a join, so that a wrong partner changes the result. */
export const combine = (left: number | null, right: number | null): number =>
  ((left ?? 0) * 31 + (right ?? 0) * 17 + 1) % 100_003;
