/** Turns a push subscription into printed records that a request pulls one by one, and tracks its cursor. */

import { DECOMPRESSED_BYTES_MAX, hasCodec, loadCodec } from '../core/protocol/codecs/compression.ts';
import { DecompressionLimitError } from '../core/protocol/codecs/corrupt.ts';
import { decompressWithin } from '../core/protocol/codecs/decompression.ts';
import { ERROR_CODE, errorFor, KafkaError } from '../core/protocol/errors/errors.ts';
import { FROM, type PushedPartition, type SubscribeRequest } from '../core/protocol/messages/subscribe.ts';
import { compressionOf, readBatchHeader, splitBatches } from '../core/protocol/records/record-batch.ts';
import { DEFAULT_DECODE_LIMITS, RecordDecoder } from '../core/protocol/records/record-decoder.ts';
import type { Delivery, Position } from '../live/subscriptions/delivery.ts';
import { CURSOR_PARTITIONS_MAX, type Cursor } from './cursor.ts';
import { badRequest, unavailable } from './errors.ts';
import type { Call } from './host.ts';
import type { RecordPrinter } from './record-text.ts';

const START_TIMEOUT_MS = 15_000;
/** Thousands of end users may catch up at once, within `limits.endUsersBufferBytesMax`. */
const END_USER_CREDIT_BYTES = 2 ** 15;
/** Readers at the end of the log get the same small batches, so each of their records is printed only once. */
const SHARED_BYTES_MAX = 2 ** 16;
const SHARED_CHARS_MAX = 2 ** 20;
const shared = new WeakMap<PushedPartition, { readonly texts: Map<string, string>; chars: number }>();
/** A batch that decompresses to more than this needs a reservation, because its reader may keep it for long. */
const UNRESERVED_BYTES_MAX = 2 * 2 ** 20;

interface Printed {
  readonly partition: number;
  readonly text: string;
}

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
  /** The size of the deliveries that have not been yielded completely. */
  #unreadBytes = 0;
  #pageBytes = 0;
  #wake: (() => void) | undefined;

  constructor(call: Call, printer: RecordPrinter, endOffset = Number.POSITIVE_INFINITY) {
    this.#call = call;
    this.#printer = printer;
    this.#endOffset = endOffset;
    call.from.caller.onClose(() => this.#wake?.());
  }

  /** The position after the last record that `available` has yielded. */
  get cursor(): Cursor {
    return { topicId: this.#subscription?.topicId ?? '', positions: this.#positions };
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
    const { host, from, budget } = this.#call;
    const { subscribers, clock } = host.context;
    const creditBytes =
      budget.endUser === undefined
        ? request.creditBytes
        : Math.min(request.creditBytes, END_USER_CREDIT_BYTES);
    const subscription = await subscribers.open(from, { ...request, creditBytes }, (delivery) =>
      this.#receive(delivery),
    );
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

  /** Counts the records that the caller has collected for its response. */
  keep(bytes: number): void {
    this.#pageBytes = bytes;
    this.#retain();
  }

  /** Yields the records that have arrived. Credit is returned only as they are consumed. */
  async *available(): AsyncGenerator<Printed> {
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
      this.#unreadBytes -= bytes;
      this.#retain();
      if (bytes > 0) this.#subscription?.grant(bytes);
    }
  }

  async *#recordsOf(
    entry: PushedPartition,
    batch: Uint8Array,
    deliveredBytes: number,
  ): AsyncGenerator<Printed> {
    const { partition } = entry;
    const isCompressed = compressionOf(batch) !== 0;
    if (!isCompressed && deliveredBytes <= SHARED_BYTES_MAX && !shared.has(entry))
      shared.set(entry, { texts: new Map(), chars: 0 });
    const leaderEpoch = readBatchHeader(batch).partitionLeaderEpoch;
    const decoder = isCompressed
      ? await this.#decompress(batch)
      : new RecordDecoder(batch, DEFAULT_DECODE_LIMITS);
    for (;;) {
      const next = await this.#printer.run(() => this.#printNext(entry, decoder));
      if (!next) break;
      const text = await next.text;
      this.#positions.set(partition, { offset: next.offset + 1, leaderEpoch });
      yield { partition, text };
    }
    this.#call.budget.resizeMemory(0);
  }

  async #decompress(batch: Uint8Array): Promise<RecordDecoder> {
    const { budget } = this.#call;
    if (!hasCodec(compressionOf(batch))) await loadCodec(compressionOf(batch));
    const open = (bytesMax: number) =>
      this.#printer.run(
        () =>
          new RecordDecoder(batch, DEFAULT_DECODE_LIMITS, (compression, body) => {
            const { records } = decompressWithin(compression, body, bytesMax);
            if (bytesMax > UNRESERVED_BYTES_MAX) budget.resizeMemory(records.length);
            return records;
          }),
      );
    try {
      return await open(UNRESERVED_BYTES_MAX);
    } catch (error) {
      if (!(error instanceof DecompressionLimitError)) throw error;
    }
    await budget.reserveMemory(DECOMPRESSED_BYTES_MAX);
    return await open(DECOMPRESSED_BYTES_MAX);
  }

  /** The decoded record stays local to this call, because its headers can need 100 times their size. */
  #printNext(
    entry: PushedPartition,
    decoder: RecordDecoder,
  ): { offset: number; text: string | Promise<string> } | undefined {
    const { partition } = entry;
    let record = decoder.next();
    while (record && record.offset < this.#offsetOf(partition)) record = decoder.next();
    if (!record || record.offset >= this.#endOffset) return undefined;
    const { offset } = record;
    const cache = shared.get(entry);
    const key = `${this.#printer.variant} ${offset}`;
    const text = cache?.texts.get(key) ?? this.#printer.print(partition, record);
    if (cache && typeof text === 'string' && !cache.texts.has(key)) {
      cache.chars += text.length;
      if (cache.chars <= SHARED_CHARS_MAX) cache.texts.set(key, text);
    }
    return { offset, text };
  }

  /** The credit bounds one reader, but end users are too many for that to bound them all. */
  #retain(): void {
    const { budget, request } = this.#call;
    if (budget.endUser !== undefined) request.retain?.(this.#unreadBytes + this.#pageBytes);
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
    this.#unreadBytes += delivery.bytes;
    this.#retain();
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
