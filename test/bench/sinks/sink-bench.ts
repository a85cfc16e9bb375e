import type { Odradek } from '../../../src/client/node.ts';

/** The benchmark definition for one store. */
export interface SinkBench {
  readonly kind: string;
  /** Returns the value of the nth record. */
  valueAt(n: number): string;
  readonly records: number;
  /** The target throughput in records per second. */
  readonly goal: number;
  /** The config of the sink, without `topics` and `group`. */
  readonly config: object;
  /** Returns how many records the store has. */
  stored(): Promise<number>;
  /** Runs the baseline without a sink, and resolves once all records are stored. */
  byHand?(client: Odradek, topic: string, records: number): Promise<void>;
  stop(): Promise<void>;
}
