/** The interface between a share partition and the code that moves its records to other topics. */

import type { ReplicaLog } from '../../core/storage/replication/types.ts';
import type { TransactionProducer } from '../scheduler/transactional-writer.ts';

/** The destination of a move: the dead-letter topic, or the queue's delay topic for a long backoff. */
export type MoveKind = 'dead' | 'delay';

/** A record that waits to be moved. */
export interface MovableRecord {
  readonly offset: number;
  /** All attempts so far, including those before the record last passed through the delay topic. */
  readonly deliveryCount: number;
  /** The reason for the last failure, if it is known. */
  readonly error: string | null;
  /** The end of the backoff in job time, or 0 for a dead letter. */
  readonly dueMs: number;
}

/** One group's state of one partition, for as long as this node leads it under the same epochs. */
export interface MoveSource {
  readonly groupId: string;
  readonly topicId: string;
  readonly partition: number;
  readonly log: ReplicaLog;
  /** True once this node must stop moving records. The next leader finds them in the durable state. */
  readonly isClosed: boolean;
  /** Lists records that wait to be moved, in offset order. It changes nothing. */
  movable(kind: MoveKind, countMax: number, fromOffset?: number): MovableRecord[];
  /**
   * Adds the acknowledgement of these ascending offsets to an open transaction. A commit finishes the records,
   * and an abort makes them movable again. If the promise rejects, for example because a backoff has ended,
   * the caller must abort the transaction.
   */
  acknowledgeMoved(kind: MoveKind, offsets: readonly number[], producer: TransactionProducer): Promise<void>;
}

/** Moves dead letters and long backoffs out of share partitions. */
export interface RecordMover {
  /** Called when the source opens, when it may have new movable records, and when it closes. */
  wake(source: MoveSource): void;
}
