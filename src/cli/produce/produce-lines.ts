import { setImmediate } from 'node:timers/promises';
import type { RecordMetadata } from '../../core/client/producer/record.ts';
import { asError } from '../../core/platform/as-error.ts';
import { LatencyHistogram } from './latency-histogram.ts';
import {
  type Batches,
  describePosition,
  type LineRecord,
  type Position,
  type Positioned,
} from './line-record.ts';

const LINES_PER_TURN = 1000;

/** The producer methods that the `produce` command uses. */
export interface LineProducer {
  send(record: LineRecord & { readonly topic: string }): Promise<Pick<RecordMetadata, 'offset'>>;
  ready(): Promise<void>;
  flush(): Promise<void>;
}

/** The figures that `produce` prints as its last line. */
export interface ProduceSummary {
  readonly records: number;
  readonly bytes: number;
  readonly seconds: number;
  readonly recordsPerSecond: number;
  readonly p50Ms: number | null;
  readonly p99Ms: number | null;
}

/** Reads the whole input without sending it, so that an invalid file fails before any record is sent. */
export async function checkAll(input: Batches<LineRecord>): Promise<void> {
  try {
    for await (const _ of input);
  } catch (error) {
    if (isAbort(error)) return;
    throw new Error(`${asError(error).message}; ${sentUpTo(undefined)}`, { cause: error });
  }
}

/** Sends records and collects statistics, which count only acknowledged records. */
export class LineSender {
  readonly #producer: LineProducer;
  readonly #topic: string;
  readonly #partition: number | undefined;
  readonly #latencies = new LatencyHistogram();
  #lastSent: Position | undefined;
  #bytes = 0;
  #startedMs: number | undefined;
  #lastAckMs = 0;
  /** The first record that was rejected, or got no response. */
  #failure: { readonly position: Position; readonly error: Error } | undefined;

  /** `partition` is the default for records that do not specify one. */
  constructor(producer: LineProducer, topic: string, partition?: number) {
    this.#producer = producer;
    this.#topic = topic;
    this.#partition = partition;
  }

  /**
   * Sends all records and waits for their acknowledgements. An abort is treated as the end of the input. A
   * batch of lines is sent only if all of its lines are valid.
   * @throws Error that gives the line from which to resume
   */
  async sendAll(input: Batches<LineRecord>): Promise<void> {
    let inputError: unknown;
    try {
      for await (const batch of input) await this.#sendBatch(batch);
    } catch (error) {
      if (!isAbort(error)) inputError = error;
    } finally {
      await this.#producer.flush();
      // Let the callbacks of the flushed records run before checking for a failure.
      await Promise.resolve();
    }
    if (this.#failure) {
      const { position, error } = this.#failure;
      const message = `records from ${describePosition(position)} onward were not all acknowledged: ${error.message}`;
      throw new Error(message, { cause: error });
    }
    if (inputError)
      throw new Error(`${asError(inputError).message}; ${sentUpTo(this.#lastSent)}`, { cause: inputError });
  }

  get summary(): ProduceSummary {
    const seconds = this.#startedMs === undefined ? 0 : Math.max(0, this.#lastAckMs - this.#startedMs) / 1000;
    const records = this.#latencies.count;
    return {
      records,
      bytes: this.#bytes,
      seconds: rounded(seconds),
      recordsPerSecond: seconds > 0 ? Math.round(records / seconds) : 0,
      p50Ms: rounded(this.#latencies.percentile(50)),
      p99Ms: rounded(this.#latencies.percentile(99)),
    };
  }

  async #sendBatch(batch: readonly Positioned<LineRecord>[]): Promise<void> {
    // Yield to the event loop so that produce responses are handled. Node.js reads up to 32 chunks from a
    // pipe before it serves other sockets, and each chunk may hold tens of thousands of lines, so responses
    // could otherwise wait for seconds.
    await setImmediate();
    let count = 0;
    for (const each of batch) {
      if (++count % LINES_PER_TURN === 0) await setImmediate();
      // Apply backpressure while the producer's buffer is full.
      await this.#producer.ready();
      if (this.#failure) throw this.#failure.error;
      this.#send(each.record, each);
    }
  }

  #send(record: LineRecord, position: Position): void {
    this.#lastSent = position;
    const { key, value } = record;
    const partition = record.partition ?? this.#partition;
    const sentMs = performance.now();
    this.#startedMs ??= sentMs;
    const bytes = (value?.length ?? 0) + (key?.length ?? 0);
    this.#producer
      .send({ ...record, topic: this.#topic, ...(partition !== undefined && { partition }) })
      .then(
        () => {
          this.#lastAckMs = performance.now();
          this.#latencies.add(this.#lastAckMs - sentMs);
          this.#bytes += bytes;
        },
        (error: Error) => {
          if (!this.#failure || position.number < this.#failure.position.number)
            this.#failure = { position, error };
        },
      );
  }
}

export const isAbort = (error: unknown): boolean => error instanceof Error && error.name === 'AbortError';

/** Describes which lines were already sent, so that the user can resume without duplicates. */
function sentUpTo(last: Position | undefined): string {
  if (!last) return 'nothing was sent';
  const { unit, number } = last;
  return `${unit}s 1 to ${number} were sent: resume from ${unit} ${number + 1} to avoid duplicates`;
}

function rounded<T extends number | null>(value: T): T {
  return (value === null ? null : Math.round(value * 1000) / 1000) as T;
}
