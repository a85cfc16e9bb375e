/** The nodes of a topology. They describe operators, and each task creates its own instances from them. */

import type { Emit, TaskContext } from './context.ts';
import type { InternalTopic, RawRecord, StoreSpec } from './types.ts';

/** One output of a node. */
export interface Port {
  readonly node: Node;
  readonly index: number;
}

export interface DecodedRecord {
  readonly key: string | null;
  readonly value: unknown;
  readonly timestamp: number;
}

export interface Source {
  readonly topic: string;
  readonly internal?: InternalTopic;
  /** True for a repartition topic that only delays records, so that adding it leaves all state valid. */
  readonly onlyDelays?: boolean;
  readonly isTable?: boolean;
  /** True if event time comes from the value. The timestamp of a tombstone is then on another time scale. */
  readonly extractsTime?: boolean;
  prepare(record: RawRecord): Promise<unknown> | undefined;
  decode(record: RawRecord): DecodedRecord;
}

/** How an operator takes part in event time. Any other operator passes the time of its inputs on. */
export type TimeUse =
  /** It has an `EventClock`. The records of `lateOutput` are behind the watermark, so that output has none. */
  | { readonly kind: 'clock'; readonly lateOutput?: number }
  /** It delays records, and holds the time back for them. */
  | { readonly kind: 'buffer' }
  /** It joins its first input with the table that is its second. With semantics 1, a default join does not wait. */
  | {
      readonly kind: 'lookup';
      readonly isAsOf: boolean;
      readonly isDefault: boolean;
      readonly graceMs: number;
      readonly waitMs: number;
    };

/** Creates an operator and returns a handler for each input. An output without readers is `DISCARD`. */
export type Operator = ((context: TaskContext, ...outputs: Emit[]) => Emit[]) & { readonly time?: TimeUse };

export interface Node {
  readonly label: string;
  readonly inputs: readonly Port[];
  /** The number of outputs. The default is 1. */
  readonly outputs?: number;
  readonly source?: Source;
  readonly sink?: {
    readonly topic: string;
    readonly internal: boolean;
    readonly hasWindows?: boolean;
    prepare?(): Promise<unknown>;
  };
  readonly store?: StoreSpec;
  /** True if the node reads the store of another node by key, and therefore needs co-partitioned inputs. */
  readonly keyed?: boolean;
  /** True if the node computes the rows of a table from those of another. */
  readonly derivesTable?: boolean;
  /** True if the node subtracts the old values of a table from its store. */
  readonly subtracts?: boolean;
  readonly globalTopic?: string;
  readonly operator: Operator;
}

export const DISCARD: Emit = () => {};

/**
 * Chooses an operator by the semantics of the application, which are known only once it has started. Both must have the
 * same store, and `second` says how they use event time.
 */
export const bySemantics = (first: Operator, second: Operator): Operator =>
  Object.assign<Operator, object>(
    (context, ...outputs) => (context.host.semantics === 1 ? first : second)(context, ...outputs),
    second.time ? { time: second.time } : {},
  );
