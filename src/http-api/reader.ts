/** Turns a push subscription into printed records that a request pulls one by one, and tracks its cursor. */

import { sleep } from '../platform/time/retry.ts';
import { hasCodec, loadCodec } from '../protocol/compression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../protocol/errors.ts';
import { FROM, type PushedPartition, type SubscribeRequest } from '../protocol/messages/subscribe.ts';
import { compressionOf, readBatchHeader, splitBatches } from '../protocol/record-batch.ts';
import { iterateRecords } from '../protocol/record-decoder.ts';
import type { Delivery, Position } from '../subscriptions/delivery.ts';
import { CURSOR_PARTITIONS_MAX, cursorText } from './cursor.ts';
import { badRequest, unavailable } from './errors.ts';
import { type Call, SLICE_MS } from './host.ts';
import type { Format, RecordPrinter } from './record-text.ts';

const START_TIMEOUT_MS = 15_000;
/** Readers at the end of the log get the same small batches, so each of their records is printed only once. */
const SHARED_BYTES_MAX = 2 ** 16;
const shared = new WeakMap<PushedPartition, Map<`${Format} ${number}`, Promise<string>>>();

type ReadRequest = Omit<SubscribeRequest, 'subscriptionId'>;

export class Reader {
  readonly #call: Call;
  readonly #printer: RecordPrinter;
  /** The offset before which reading stops. */
  readonly #endOffset: number;
  readonly #positions = new Map<number, Position>();
  /** The end of each partition when the request began. */
  readonly #ends = new Map<number, number>();
  readonly #deliveries: Delivery[] = [];
  #subscription: { readonly topicId: string; grant(bytes: number): void } | undefined;
  #sliceStartMs = 0;
  #wake: (() => void) | undefined;

  constructor(call: Call, printer: RecordPrinter, endOffset = Number.POSITIVE_INFINITY) {
    this.#call = call;
    this.#printer = printer;
    this.#endOffset = endOffset;
    call.from.caller.onClose(() => this.#wake?.());
  }

  /** The position after the last record that `available` has yielded. */
  get cursor(): string {
    return cursorText({ topicId: this.#subscription?.topicId ?? '', positions: this.#positions });
  }

  /** True once all requested records that existed when the request began have been yielded. */
  get isAtEnd(): boolean {
    return [...this.#positions].every(
      ([partition, { offset }]) => offset >= Math.min(this.#ends.get(partition) ?? 0, this.#endOffset),
    );
  }

  /** The positions that were beyond the readable end of their partition when the request began. */
  get beyondEnd(): [partition: number, position: Position][] {
    return [...this.#positions].filter(
      ([partition, { offset }]) => offset > (this.#ends.get(partition) ?? 0),
    );
  }

  /**
   * Subscribes until the request ends. It waits for the start of every partition, because a cursor without one
   * of them could not be resumed.
   */
  async open(request: ReadRequest): Promise<void> {
    const { host, from } = this.#call;
    const { subscribers, clock } = host.context;
    const subscription = await subscribers.open(from, request, (delivery) => this.#receive(delivery));
    this.#subscription = subscription;
    const count = request.from === FROM.listedOnly ? request.partitions.length : subscription.partitionCount;
    if (count > CURSOR_PARTITIONS_MAX)
      throw badRequest(
        `a request can read at most ${CURSOR_PARTITIONS_MAX} partitions; select one with the parameter partition`,
      );
    const deadlineMs = clock.monotonicMs() + START_TIMEOUT_MS;
    for (;;) {
      for (const { error, partitions } of this.#deliveries) {
        if (error) throw error;
        partitions.forEach(checkPartition);
      }
      if (this.#positions.size >= count) return;
      if (from.caller.closed || clock.monotonicMs() >= deadlineMs)
        throw unavailable('a partition of the topic is unavailable');
      await this.#nextDelivery(deadlineMs - clock.monotonicMs());
    }
  }

  /** Waits for records, progress, a keepalive, an error, the end of the request, or the timeout. */
  wait(timeoutMs?: number): Promise<void> | undefined {
    return this.#deliveries.length > 0 || this.#call.from.caller.closed
      ? undefined
      : this.#nextDelivery(timeoutMs);
  }

  /** Yields the records that have arrived. Credit is returned only as they are consumed. */
  async *available(): AsyncGenerator<string> {
    this.#sliceStartMs = this.#call.host.context.clock.monotonicMs();
    for (const { partitions, bytes, error } of this.#deliveries.splice(0)) {
      for (const entry of partitions) {
        checkPartition(entry);
        const { partition, records, nextOffset: offset, leaderEpoch } = entry;
        for (const batch of records.flatMap(splitBatches)) yield* this.#recordsOf(entry, batch, bytes);
        if (offset <= this.#endOffset) this.#positions.set(partition, { offset, leaderEpoch });
        else if (this.#offsetOf(partition) < this.#endOffset)
          this.#positions.set(partition, { offset: this.#endOffset, leaderEpoch: -1 });
      }
      if (error) throw error;
      if (bytes > 0) this.#subscription?.grant(bytes);
    }
  }

  async *#recordsOf(
    entry: PushedPartition,
    batch: Uint8Array,
    deliveredBytes: number,
  ): AsyncGenerator<string> {
    const { clock, timers } = this.#call.host.context;
    const { partition } = entry;
    const compression = compressionOf(batch);
    if (!hasCodec(compression)) await loadCodec(compression);
    if (compression === 0 && deliveredBytes <= SHARED_BYTES_MAX && !shared.has(entry))
      shared.set(entry, new Map());
    const printed = compression === 0 ? shared.get(entry) : undefined;
    const leaderEpoch = readBatchHeader(batch).partitionLeaderEpoch;
    for (const record of iterateRecords(batch)) {
      const { offset } = record;
      if (offset >= this.#endOffset) return;
      if (offset < this.#offsetOf(partition)) continue;
      const key = `${this.#printer.format} ${offset}` as const;
      // The promise is shared, because all readers reach the record before the first has printed it.
      const printing = printed?.get(key) ?? this.#printer.print(partition, record);
      printed?.set(key, printing);
      const text = await printing;
      this.#positions.set(partition, { offset: offset + 1, leaderEpoch });
      yield text;
      if (clock.monotonicMs() - this.#sliceStartMs < SLICE_MS) continue;
      await sleep(timers, 0);
      this.#sliceStartMs = clock.monotonicMs();
    }
  }

  #offsetOf(partition: number): number {
    return this.#positions.get(partition)?.offset ?? 0;
  }

  #receive(delivery: Delivery): void {
    for (const { partition, errorCode, nextOffset: offset, leaderEpoch, endOffset } of delivery.partitions) {
      if (errorCode !== ERROR_CODE.NONE || this.#positions.has(partition)) continue;
      this.#positions.set(partition, { offset, leaderEpoch });
      this.#ends.set(partition, endOffset);
    }
    this.#deliveries.push(delivery);
    this.#wake?.();
  }

  #nextDelivery(timeoutMs: number | undefined): Promise<void> {
    const { timers } = this.#call.host.context;
    return new Promise((resolve) => {
      const timer = timeoutMs === undefined ? undefined : timers.set(timeoutMs, resolve);
      this.#wake = () => {
        if (timer !== undefined) timers.clear(timer);
        this.#wake = undefined;
        resolve();
      };
    });
  }
}

function checkPartition({ partition, errorCode, divergingEpoch, logStartOffset }: PushedPartition): void {
  if (errorCode === ERROR_CODE.NONE) return;
  if (errorCode !== ERROR_CODE.OFFSET_OUT_OF_RANGE)
    throw errorFor(errorCode, `partition ${partition} cannot be read`);
  const cause = divergingEpoch
    ? `was truncated at offset ${divergingEpoch.endOffset}`
    : `starts at offset ${logStartOffset}`;
  throw new KafkaError(
    'OFFSET_OUT_OF_RANGE',
    `the position is outside partition ${partition}, which ${cause}; start again with the parameter from`,
  );
}
