/** The messages that subscriptions send to their readers. */

import type { SharedMessage } from '../../core/platform/ports.ts';
import { encodeResponse } from '../../core/protocol/encoding/codec.ts';
import { ERROR_CODE, type KafkaError } from '../../core/protocol/errors/errors.ts';
import { PUSH_CORRELATION_ID, Push, type PushedPartition } from '../../core/protocol/messages/subscribe.ts';
import { lastOffsetOf, readBatchHeader } from '../../core/protocol/records/record-batch.ts';

/** The next offset to read, and the leader epoch of the record before it or -1 (KIP-320). */
export interface Position {
  readonly offset: number;
  readonly leaderEpoch: number;
}

/** The position of a reader whose start is still being looked up. */
export const UNRESOLVED: Position = { offset: -1, leaderEpoch: -1 };

/** Returns the entry that reports a position, and the batches that lead to it. */
export function entryAt(
  partition: number,
  { offset, leaderEpoch }: Position,
  endOffset: number,
  logStartOffset = -1,
  records: readonly Uint8Array[] = [],
): PushedPartition {
  return {
    partition,
    errorCode: ERROR_CODE.NONE,
    divergingEpoch: null,
    nextOffset: offset,
    leaderEpoch,
    endOffset,
    logStartOffset,
    records,
  };
}

const sizeOf = (parts: readonly Uint8Array[]): number => parts.reduce((sum, { length }) => sum + length, 0);

/** One immutable message. All readers with the same position and filter get the same object. */
export class Delivery {
  readonly partitions: PushedPartition[];
  /** The size of the record batches, which is charged to the credit. */
  readonly bytes: number = 0;
  /** The error that has closed the subscription. */
  readonly error: KafkaError | undefined;
  #encoded: Map<number, SharedMessage> | undefined;

  constructor(partitions: PushedPartition[], error?: KafkaError) {
    this.partitions = partitions;
    this.error = error;
    for (const { records } of partitions) this.bytes += sizeOf(records);
  }

  /** Returns the Push message, which is encoded once per subscription id. */
  encode(subscriptionId: number): SharedMessage {
    this.#encoded ??= new Map();
    const known = this.#encoded.get(subscriptionId);
    if (known) return known;
    const body = {
      subscriptionId,
      errorCode: this.error?.errorCode ?? ERROR_CODE.NONE,
      errorMessage: this.error?.message ?? null,
      partitions: this.partitions,
    };
    // Every subscriber can read the version that introduced the message.
    const parts = encodeResponse(Push, PUSH_CORRELATION_ID, body, Push.since);
    const message = { parts, bytes: sizeOf(parts), framed: undefined };
    this.#encoded.set(subscriptionId, message);
    return message;
  }

  /** Truncates the delivery of one partition after the batch that reaches `bytesMax`. */
  limitedTo(bytesMax: number): Delivery {
    const entry = this.partitions[0];
    if (this.bytes <= bytesMax || entry === undefined) return this;
    const { partition, endOffset, logStartOffset, records } = entry;
    let bytes = 0;
    for (const [index, batch] of records.slice(0, -1).entries()) {
      bytes += batch.length;
      if (bytes < bytesMax) continue;
      const header = readBatchHeader(batch);
      const next = { offset: lastOffsetOf(header) + 1, leaderEpoch: header.partitionLeaderEpoch };
      return new Delivery([entryAt(partition, next, endOffset, logStartOffset, records.slice(0, index + 1))]);
    }
    return this;
  }
}

/** Returns the position after the delivery of one partition. */
export function positionAfter({ partitions }: Delivery): Position {
  const { nextOffset, leaderEpoch } = partitions[0] as PushedPartition;
  return { offset: nextOffset, leaderEpoch };
}
