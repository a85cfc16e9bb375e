/** The history of a run with subscribers: what each reader asked for and received, and the final logs. */

/** A record matches if it has one of the keys or prefixes. A reader without a filter receives all records. */
export interface Filter {
  readonly keys: readonly string[];
  readonly prefixes: readonly string[];
}

export interface KeyedRecord {
  readonly offset: number;
  readonly key: string | null;
  readonly value: string | null;
  /** The simulator's time at which the record was sent. */
  readonly timestamp: number;
}

export interface LoggedRecord extends KeyedRecord {
  readonly isAborted: boolean;
}

/**
 * A start at a time lies at the first record that was sent at or after `timestamp`. If that record did not exist
 * yet, the start is the end of the log, which had reached at least `endOffsetMin`.
 */
export type Start =
  { readonly offset: number } | { readonly timestamp: number; readonly endOffsetMin: number };

/** What one reader received from one partition. A seek or a restart begins a new reading, but a failover does not. */
export interface Reading {
  readonly reader: string;
  readonly partition: number;
  readonly filter: Filter | undefined;
  readonly isReadCommitted: boolean;
  readonly records: KeyedRecord[];
  start: Start;
  /** The last position that the reader reported, if it reports any. */
  position?: number;
  isOpen: boolean;
}

/** A reader that asked for the last records of the topic. Its readings start at the offsets that it was given. */
export interface LastReading {
  readonly count: number;
  readonly readings: readonly Reading[];
  /** The offsets that the partitions had reached when the reader was created. */
  readonly endOffsetsMin: readonly number[];
  readonly readyMs: number;
}

export interface AcknowledgedSend {
  readonly partition: number;
  readonly offset: number;
  readonly value: string;
}

/** A write to the compacted topic. Values other than tombstones are unique. */
export interface TableWrite {
  readonly key: string;
  readonly value: string | null;
  /** Undefined unless the write was acknowledged. */
  acknowledged?: { readonly offset: number; readonly atMs: number };
  /** True if the write was pending during a quorum recovery, so that a first copy may precede the acknowledged one. */
  isResent?: boolean;
}

/** What one table showed. */
export interface TableReading {
  readonly reader: string;
  readonly filter: Filter | undefined;
  readonly openedMs: number;
  /** The contents when `ready` resolved, and after each later change. */
  readonly snapshots: ReadonlyMap<string, string>[];
  isOpen: boolean;
}

export interface FinalLog {
  readonly records: readonly LoggedRecord[];
  /** Transaction markers carry the leader's time, and a lookup by timestamp finds them too. */
  readonly markers?: readonly Pick<KeyedRecord, 'offset' | 'timestamp'>[];
  readonly endOffset: number;
}

export interface SubscriptionHistory {
  /** The partitions of the topic that `readings` refer to. */
  readonly logs: readonly FinalLog[];
  readonly sends: readonly AcknowledgedSend[];
  /** The values that were pending during a quorum recovery. A resend can duplicate each of them once. */
  readonly resent?: ReadonlySet<string | null>;
  readonly readings: readonly Reading[];
  readonly lastReadings?: readonly LastReading[];
  /** The partitions of the compacted topic. */
  readonly tableLogs: readonly FinalLog[];
  readonly tableWrites: readonly TableWrite[];
  readonly tables: readonly TableReading[];
}

export const SUBSCRIPTION_RULES = [
  'lost write',
  'duplicate',
  'record of another key',
  'record not in the log',
  'aborted record',
  'record repeated',
  'record before the start',
  'gap',
  'not the last records',
  'table ready too early',
  'table goes back',
] as const;

export interface SubscriptionAnomaly {
  readonly rule: (typeof SUBSCRIPTION_RULES)[number];
  readonly message: string;
}

export function matches(filter: Filter | undefined, key: string | null): boolean {
  if (filter === undefined) return true;
  return (
    key !== null && (filter.keys.includes(key) || filter.prefixes.some((prefix) => key.startsWith(prefix)))
  );
}
