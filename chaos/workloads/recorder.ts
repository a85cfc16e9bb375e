import type { RecoveryPreview } from '../../src/core/server/quorum-recovery/plans.ts';
import { CompactHistory } from '../checker/compact-history.ts';
import type { History, Operation, SeenRecord } from '../checker/history.ts';
import type { StartMoved } from '../invariants/log-starts.ts';

/** A record from a consumer or from a replica's log. */
export interface TextRecord {
  readonly topic: string;
  readonly partition: number;
  readonly offset: number;
  readonly value: string | null;
}

type TopicPartition = Pick<TextRecord, 'topic' | 'partition'>;

/** Maps a record to its partition name and value in the history. */
export type Naming = (record: TextRecord) => SeenRecord;

/** The default mapping, for topics in which every value has exactly one permanent offset. */
const plainly: Naming = ({ topic, partition, offset, value }) => ({
  partition: `${topic}-${partition}`,
  offset,
  value: value ?? '',
});

/** Collects the history of one run. */
export class Recorder {
  readonly #operations = new CompactHistory();
  #acknowledged = 0;
  readonly #open = new Set<() => void>();
  readonly #ends = new Map<string, number>();
  /** The highest offset in any DeleteRecords request, by partition. */
  readonly #deletions = new Map<string, number>();
  readonly #written = new Map<string, Naming>();
  readonly #stored = new Map<string, Naming>();
  /** Predicates that exclude partitions from the final history check. */
  readonly leftOut: ((partition: string) => boolean)[] = [];
  /** Errors that no fault can justify. Any entry fails the run. */
  readonly unexpected: Error[] = [];

  /** The number of quorum recoveries so far. */
  recoveries = 0;
  /** The virtual time at which the last of the faults injected so far ends. */
  faultsEndMs = 0;

  /** The operations recorded so far. */
  get history(): History {
    return this.#operations;
  }

  /** The number of acknowledged sends. */
  get acknowledged(): number {
    return this.#acknowledged;
  }

  /** The topics to read in full at the end of the run, each with its mapping. */
  get written(): ReadonlyMap<string, Naming> {
    return this.#written;
  }

  /** Registers a topic that a workload writes to. */
  isWritten(topic: string, naming?: Naming): void {
    this.#written.set(topic, naming ?? this.#written.get(topic) ?? plainly);
  }

  /**
   * Sets a separate mapping for records read from replica logs. A transactional topic needs this, because its
   * logs contain aborted records that consumers never see.
   */
  isStored(topic: string, naming: Naming): void {
    this.#stored.set(topic, naming);
  }

  /** Returns the offset after the last acknowledged record of a partition. */
  endOf(partition: string): number {
    return this.#ends.get(partition) ?? 0;
  }

  /** Maps a consumed record to its form in the history. */
  seen(record: TextRecord): SeenRecord {
    return (this.#written.get(record.topic) ?? plainly)(record);
  }

  /** Maps a record from a replica's log to its form in the history. */
  stored(record: TextRecord): SeenRecord {
    return this.#stored.get(record.topic)?.(record) ?? this.seen(record);
  }

  /** Records that a log start offset advanced legitimately. */
  logStartMoved({ topic, partition, offset, highWatermark, grounds }: StartMoved): void {
    const { partition: name } = this.seen({ topic, partition, offset, value: null });
    this.add({ type: 'logStart', partition: name, offset, highWatermark, grounds });
  }

  /** Records a DeleteRecords request. */
  deletesBefore({ topic, partition }: TopicPartition, offset: number): void {
    const key = `${topic}-${partition}`;
    this.#deletions.set(key, Math.max(offset, this.#deletions.get(key) ?? 0));
  }

  /** Returns the offset below which DeleteRecords may have removed records. */
  deletedBefore({ topic, partition }: TopicPartition): number {
    return this.#deletions.get(`${topic}-${partition}`) ?? 0;
  }

  /** Records a quorum recovery, and the committed offsets that it lowered. */
  quorumRecovered(rewound: RecoveryPreview['rewoundOffsets'], atMs: number): void {
    this.recoveries += 1;
    for (const { groupId: group, topic, partition, to: offset } of rewound)
      this.add({
        type: 'commit',
        group,
        member: 'quorum recovery',
        isReset: true,
        partition: `${topic}-${partition}`,
        offset,
        outcome: 'ok',
        startedAt: atMs,
        endedAt: atMs,
      });
  }

  /** Records that a send was pending during a quorum recovery. */
  resent(record: TextRecord): void {
    for (const value of new Set([this.seen(record).value, this.stored(record).value]))
      this.add({ type: 'resend', value });
  }

  add(operation: Operation): void {
    this.#operations.add(operation);
    if (operation.type === 'send' && operation.outcome === 'ok') this.#acknowledged += 1;
    if (operation.type === 'send') this.#sawEnd(operation.partition, operation.offset ?? 0);
  }

  #sawEnd(partition: string, offset: number): void {
    this.#ends.set(partition, Math.max(offset + 1, this.endOf(partition)));
  }

  /**
   * Registers a pending operation. `abandoned` runs at the end of the run unless the returned function is
   * called.
   */
  began(abandoned: () => void): () => void {
    this.#open.add(abandoned);
    return () => this.#open.delete(abandoned);
  }

  /** Records all pending operations as abandoned and returns the final history. */
  end(): History {
    for (const abandoned of this.#open) abandoned();
    this.#open.clear();
    const isLeftOut = (partition: string) => this.leftOut.some((leavesOut) => leavesOut(partition));
    return this.leftOut.length === 0 ? this.#operations : [...without(isLeftOut, this.#operations)];
  }
}

function* without(isLeftOut: (partition: string) => boolean, operations: History): Iterable<Operation> {
  for (const operation of operations) {
    if (operation.type === 'poll')
      yield { ...operation, records: operation.records.filter(({ partition }) => !isLeftOut(partition)) };
    else if (!('partition' in operation) || !isLeftOut(operation.partition)) yield operation;
  }
}
