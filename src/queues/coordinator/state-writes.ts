/** Validates WriteShareState and turns it into metadata records, as pure functions of the image. */

import { addGroup } from '../../core/cluster/coordinator/transactions/add-to-transaction.ts';
import type { MetadataImage } from '../../core/cluster/metadata/image.ts';
import type { MetadataRecord } from '../../core/cluster/metadata/records.ts';
import { isFrozen } from '../../core/cluster/metadata/sections/freezes.ts';
import { ERROR_CODE, KafkaError } from '../../core/protocol/errors/errors.ts';
import { ARRAY_LENGTH_MAX } from '../../core/protocol/schema.ts';
import {
  type SharePartitionImage,
  sharePartitionOf,
  truncated,
  withPending,
} from '../metadata/sections/share-state.ts';
import { shareConfigOf } from '../metadata/share-config.ts';
import {
  advance,
  areAscending,
  finishedRange,
  lagOf,
  type OffsetRange,
  RANGE_STATE,
  type ShareRange,
  within,
} from '../metadata/share-ranges.ts';
import type {
  WriteShareStateRequest,
  WriteShareStateResponse,
} from '../protocol/messages/write-share-state.ts';
import type { Limiter } from './limiter.ts';

type Write = WriteShareStateRequest['partitions'][number];
type Result = WriteShareStateResponse['partitions'][number];
type Acknowledgement = NonNullable<Write['transactions']>[number];

const STATES: ReadonlySet<number> = new Set(Object.values(RANGE_STATE));

/** The size at which a request continues in another log entry, well below the limit on one entry. */
const ENTRY_BYTES = 1024 * 1024;
/** An upper bound on the encoded size of a range or a write, without its strings. */
const ITEM_BYTES = 80;
/** The stored length of one error text, and of all that one write carries. Longer texts are truncated. */
const ERROR_LENGTH_MAX = 1_024;
const ERRORS_LENGTH_MAX = 512 * 1_024;

/** Splits the writes of a request into lists that each fit into one log entry. There is at least one list. */
export function inEntries(writes: readonly Write[]): Write[][] {
  const entries: Write[][] = [[]];
  let bytes = 0;
  for (const write of writes) {
    const ownBytes = bytesOf(write);
    if (bytes > 0 && bytes + ownBytes > ENTRY_BYTES) {
      entries.push([]);
      bytes = 0;
    }
    entries.at(-1)?.push(write);
    bytes += ownBytes;
  }
  return entries;
}

/** Estimates the encoded size of a write. A UTF-16 code unit needs at most three bytes in UTF-8. */
function bytesOf({ groupId, ranges, transactions = [], keyUsage }: Write): number {
  let bytes = ITEM_BYTES * (1 + (keyUsage?.keys.length ?? 0)) + 3 * groupId.length;
  for (const { error, holder } of ranges) bytes += ITEM_BYTES + 3 * (error ?? holder ?? '').length;
  for (const each of transactions) bytes += 3 * each.transactionalId.length + ITEM_BYTES * each.ranges.length;
  return bytes;
}

/** Collects the records of one log entry. Each write, and each transaction in it, succeeds or fails by itself. */
export class StateWrites {
  /** The records of the accepted writes. */
  readonly records: MetadataRecord[] = [];
  /** The image with this entry's changes to transactions, since one transaction can span several groups. */
  #image: MetadataImage;
  readonly #wallMs: number;
  readonly #written = new Set<SharePartitionImage>();
  readonly #limiter: Limiter;

  constructor(image: MetadataImage, wallMs: number, limiter: Limiter) {
    this.#limiter = limiter;
    this.#image = image;
    this.#wallMs = wallMs;
  }

  /** Decides the write of one share partition. */
  add(write: Write): Result {
    const { groupId, topicId, partition, leaderEpoch, sequence, startOffset, truncateAt = -1 } = write;
    const { transactions: acknowledgements = [] } = write;
    const rejected = (errorCode: number) => ({
      errorCode,
      transactionErrorCodes: acknowledgements.map(() => errorCode),
    });
    const stored = sharePartitionOf(this.#image, groupId, topicId, partition);
    if (stored?.stateEpoch !== write.stateEpoch) return rejected(ERROR_CODE.FENCED_STATE_EPOCH);
    if (this.#image.partition(topicId, partition)?.leaderEpoch !== leaderEpoch)
      return rejected(ERROR_CODE.FENCED_LEADER_EPOCH);
    if (isFrozen(this.#image, topicId)) return rejected(ERROR_CODE.NOT_LEADER_OR_FOLLOWER);
    const lastSequence = stored.leaderEpoch === leaderEpoch ? stored.sequence : Number.NEGATIVE_INFINITY;
    if (sequence < lastSequence) return rejected(ERROR_CODE.FENCED_STATE_EPOCH);
    if (this.#written.has(stored) || !isWellFormed(write) || !fitsSnapshot(stored, write))
      return rejected(ERROR_CODE.INVALID_REQUEST);
    this.#written.add(stored);

    const isRepeated = sequence === lastSequence;
    const before = isRepeated ? stored : truncated(stored, truncateAt);
    const { transactions, transactionErrorCodes } = this.#acknowledge(before, write, isRepeated);
    const { slotsUsed = 0, slotsWanted = 0 } = write;
    const slots = isRepeated
      ? (stored.slots ?? 0)
      : this.#limiter.allotSlots(groupId, stored.slots ?? 0, slotsUsed, slotsWanted);
    this.records.push({
      type: 'SharePartitionChange',
      groupId,
      topicId,
      partition,
      leaderEpoch,
      sequence,
      startOffset,
      ranges: asStored(write.ranges),
      transactions,
      truncateAt: isRepeated ? -1 : truncateAt,
      slots,
      packs: shareConfigOf(this.#image, groupId).fairness !== undefined,
    });
    if (write.keyUsage) this.records.push({ type: 'ShareKeyUsage', groupId, ...write.keyUsage });
    return {
      errorCode: ERROR_CODE.NONE,
      transactionErrorCodes,
      slotsGranted: Math.max(0, slots - slotsUsed),
    };
  }

  /** Adds the group to each transaction of a write, and returns the ranges that become pending. */
  #acknowledge(stored: SharePartitionImage, write: Write, isRepeated: boolean) {
    const transactions: Pick<Acknowledgement, 'transactionalId' | 'ranges'>[] = [];
    let { pending } = stored;
    const transactionErrorCodes = (write.transactions ?? []).map((acknowledgement) => {
      const { transactionalId } = acknowledgement;
      try {
        const joined = addGroup(this.#image, { ...acknowledgement, groupId: write.groupId }, this.#wallMs);
        const state = { ...stored, pending };
        const ranges = acknowledgement.ranges.flatMap((range) =>
          notYetPending(state, transactionalId, range),
        );
        if (ranges.length === 0) return ERROR_CODE.NONE;
        // The leader may have acted on the first response, so a copy of the request must not change the outcome.
        if (isRepeated) return ERROR_CODE.CONCURRENT_TRANSACTIONS;
        if (joined.length > 0) this.#image = this.#image.apply(joined, this.#image.index + 1);
        this.records.push(...joined);
        transactions.push({ transactionalId, ranges });
        pending = withPending(pending, [{ transactionalId, ranges }]);
        return ERROR_CODE.NONE;
      } catch (error) {
        if (error instanceof KafkaError) return error.errorCode;
        throw error;
      }
    });
    return { transactions, transactionErrorCodes };
  }
}

/**
 * Returns the parts of a range that the transaction has not acknowledged before.
 * @throws KafkaError if a record is finished or belongs to another transaction
 */
function notYetPending(
  stored: SharePartitionImage,
  transactionalId: string,
  range: OffsetRange,
): OffsetRange[] {
  const { firstOffset, lastOffset } = range;
  const pending = within(stored.pending, firstOffset, lastOffset + 1);
  if (
    firstOffset < stored.startOffset ||
    lagOf(stored, firstOffset, lastOffset + 1) <= lastOffset - firstOffset ||
    pending.some((each) => each.transactionalId !== transactionalId)
  )
    throw new KafkaError('INVALID_RECORD_STATE');
  const parts: OffsetRange[] = [];
  let next = firstOffset;
  for (const each of pending) {
    if (next < each.firstOffset) parts.push({ firstOffset: next, lastOffset: each.firstOffset - 1 });
    next = each.lastOffset + 1;
  }
  if (next <= lastOffset) parts.push({ firstOffset: next, lastOffset });
  return parts;
}

function isWellFormed({ startOffset, ranges, transactions = [] }: Write): boolean {
  return (
    startOffset >= 0 &&
    areAscending(ranges) &&
    ranges.every(({ state, deliveryCount }) => STATES.has(state) && deliveryCount >= 0) &&
    transactions.every((each) => areAscending(each.ranges))
  );
}

/**
 * True if the state still fits into one snapshot record after the write. The limit on record locks keeps leaders
 * far below that size. A changed or committed range can split a stored one, and so adds up to two.
 */
function fitsSnapshot(stored: SharePartitionImage, write: Write): boolean {
  const pending = (write.transactions ?? []).reduce(
    (sum, { ranges }) => sum + ranges.length,
    stored.pending.length,
  );
  const room = ARRAY_LENGTH_MAX - 2 * pending;
  return (
    stored.ranges.length + 2 * write.ranges.length <= room || advance(stored, write).ranges.length <= room
  );
}

/** Drops the fields that a range's state does not need, and bounds the error texts. */
function asStored(ranges: readonly ShareRange[]): ShareRange[] {
  const archiving = ranges.filter(({ state }) => state === RANGE_STATE.archiving).length;
  const lengthMax = Math.min(ERROR_LENGTH_MAX, Math.floor(ERRORS_LENGTH_MAX / archiving));
  return ranges.map((range) => {
    const {
      firstOffset,
      lastOffset,
      state,
      deliveryCount,
      retryAtMs,
      holder = null,
      isPostponed = false,
    } = range;
    if (state === RANGE_STATE.finished) return finishedRange(range);
    const text = state === RANGE_STATE.archiving ? range.error : null;
    // Truncating can split a surrogate pair, whose remaining half UTF-8 cannot encode.
    const error = text?.slice(0, lengthMax).replace(/[\uD800-\uDBFF]$/, '') ?? null;
    return {
      firstOffset,
      lastOffset,
      state,
      deliveryCount,
      retryAtMs,
      error,
      holder,
      isPostponed,
      finishedBits: null,
    };
  });
}
